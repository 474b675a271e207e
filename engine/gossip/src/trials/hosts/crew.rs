//! The hosts of a point, as threads or as processes, and the conductor's lines to them.

use std::io;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::JoinHandle;
use std::time::Duration;

use quorumbench_config::spec::{Placement, Point};
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::cluster::real::endpoint::{self, NodeEndpoint};
use quorumbench_harness::cluster::real::loops;
use quorumbench_machines::host::{NodeCpus, cpus};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::ports::ReservedPort;
use quorumbench_machines::remote::PointHosts;
use quorumbench_transports::Clock;

use super::event_loop;
use super::family::Hosted;
use super::message::{FromHost, ToHost};
use super::processes::{self, HostProcesses};

/// All hosts of a point. Dropping it ends them.
pub(super) struct Crew<F: Hosted> {
    placed: Placed,
    /// Messages of the hosts, each with its sender.
    heard: Receiver<(usize, FromHost<F>)>,
}

enum Placed {
    Threads(HostThreads),
    Processes(HostProcesses),
}

impl<F: Hosted> Crew<F> {
    pub(super) fn start(point: &Point, clock: Clock) -> Result<Self, DriveError> {
        let (sender, heard) = mpsc::channel();
        let placed = if point.cluster.placement == Placement::Threads {
            Placed::Threads(HostThreads::start(point, clock, &sender)?)
        } else {
            Placed::Processes(HostProcesses::start(point, clock, &sender)?)
        };
        Ok(Self { placed, heard })
    }

    /// Waits for the next message, at most for `patience`.
    ///
    /// # Errors
    /// A host has failed, or its machine is lost.
    pub(super) fn hear(&mut self, patience: Duration) -> Result<Option<(usize, FromHost<F>)>, DriveError> {
        match &mut self.placed {
            Placed::Threads(threads) => threads.check()?,
            Placed::Processes(processes) => processes.check()?,
        }
        Ok(self.heard.recv_timeout(patience).ok())
    }

    /// Sends an order to all hosts. If one has ended, the next [`hear`](Self::hear) says why.
    pub(super) fn tell(&self, order: ToHost) {
        match &self.placed {
            Placed::Threads(threads) => threads.orders.iter().for_each(|orders| _ = orders.send(order)),
            Placed::Processes(processes) => processes.tell(&order),
        }
    }

    /// Returns the machines of `--hosts`, if the hosts run there.
    pub(super) fn machines(&self) -> Option<&PointHosts> {
        match &self.placed {
            Placed::Threads(_) => None,
            Placed::Processes(processes) => processes.machines.as_ref(),
        }
    }

    pub(super) fn name(&self, host: usize) -> String {
        processes::name(host, self.machines())
    }
}

/// Hosts that are threads of this process.
struct HostThreads {
    orders: Vec<Sender<ToHost>>,
    threads: Vec<JoinHandle<io::Result<()>>>,
    _ports: Vec<ReservedPort>,
}

impl HostThreads {
    fn start<F: Hosted>(point: &Point, clock: Clock, heard: &Sender<(usize, FromHost<F>)>) -> Result<Self, DriveError> {
        let failed = DriveError::at(point.cluster.transport.name());
        let network = Network::of(point, 0, clock)?;
        let (ports, endpoints) = endpoint::endpoints(point, endpoint::fresh_run(), clock, &network).map_err(failed)?;
        let cores = cpus::choose(point.cluster.workers);
        let start = |(id, (endpoint, _)): (usize, NodeEndpoint)| {
            let (sender, orders) = mpsc::channel();
            let (point, heard) = (point.clone(), heard.clone());
            let body = move || {
                let tell = |message| drop(heard.send((id, message)));
                event_loop::run(id as u32, &point, clock, &mut *endpoint.join()?, &orders, &tell)
            };
            (sender, loops::spawn(processes::name(id, None), NodeCpus::of_thread(cores[id % cores.len()]), body))
        };
        let (orders, threads) = endpoints.into_iter().enumerate().map(start).unzip();
        Ok(Self { orders, threads, _ports: ports })
    }

    fn check(&mut self) -> Result<(), DriveError> {
        let ended = self.threads.iter().position(JoinHandle::is_finished);
        ended.map_or(Ok(()), |ended| loops::join(self.threads.swap_remove(ended)))
    }
}

impl Drop for HostThreads {
    fn drop(&mut self) {
        self.orders.clear();
        // Errors of the threads are ignored, because the caller has all results, or reports an earlier error.
        self.threads.drain(..).for_each(|thread| drop(loops::join(thread)));
    }
}
