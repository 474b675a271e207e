//! A cluster in one process: starts, kills, restarts and joins the threads of its nodes.

use std::io;
use std::sync::Arc;
use std::thread::JoinHandle;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Durability, FaultKind, Point};
use quorumbench_machines::packets::{LinkLoss, Network};
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::process::ports::{ReservedPort, bind_again};
use quorumbench_node::replica::node::StorageMode;

use super::core_thread::{self, CoreThread, NodeParts};
use super::endpoint::{self, Endpoint, EndpointConfig};
use super::loops::{self, ReplicaEnd};
use super::turns::{RunningNode, RunningReplica};
use crate::check::witness::ReplicaTrace;
use crate::cluster::faults::FaultTarget;
use crate::cluster::faults::outcome::ClusterReport;
use crate::cluster::faults::running::Cluster;
use crate::cluster::nodes::build::{self, Incarnations, ReplicaWithLog};
use crate::cluster::nodes::log::LogFolder;
use crate::cluster::nodes::replica::Replica;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::{Begun, Control, IDLE_LOOK_NS};
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::meter::Meter;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{Order, ReplicaStatus, Shared};

/// A cluster with its clients, with a thread for each node or for each core.
pub(crate) struct Threads {
    control: Control,
    point: Arc<Point>,
    run: u64,
    /// State shared with each node, replicas first.
    shared: Vec<Arc<Shared>>,
    replicas: Vec<ReplicaThread>,
    clients: Vec<JoinHandle<io::Result<NodeReport>>>,
    /// Threads that run all nodes, instead of `replicas` and `clients`. No fault is injected then.
    cores: Vec<CoreThread>,
    network: Network,
    /// Ports reserved for replicas that restart; none on `mem`.
    _ports: Vec<ReservedPort>,
    /// Removed last, when no thread writes to it any more.
    _logs: Option<LogFolder>,
}

struct ReplicaThread {
    setup: NodeSetup,
    /// Settings of its socket endpoint; `None` on `mem`, whose endpoint is kept instead.
    config: Option<EndpointConfig>,
    running: Option<JoinHandle<io::Result<ReplicaEnd>>>,
    /// True if the replica has lost its power. Its thread stands still until the restart, so that its connections stay open.
    is_off: bool,
    /// Remains of the replica while it is down.
    ended: Option<ReplicaEnd>,
    incarnations: Incarnations,
    /// Commands applied in earlier incarnations, if traces are kept. The restarted replica has forgotten them, but clients may have
    /// seen their effects, so they are verified too.
    past: Vec<ReplicaTrace>,
}

impl Threads {
    /// Starts every thread of `point`.
    pub(crate) fn start(
        point: &Point,
        setups: &[NodeSetup],
        control: &Control,
        network: Network,
    ) -> Result<Self, DriveError> {
        let run = endpoint::fresh_run();
        let failed = DriveError::at(point.cluster.transport.name());
        let (ports, endpoints) = endpoint::endpoints(point, run, control.clock(), &network).map_err(failed)?;
        let mut threads = Self {
            control: control.clone(),
            point: Arc::new(point.clone()),
            run,
            shared: setups.iter().map(|&setup| Shared::new(point, setup, control.clone())).collect(),
            replicas: Vec::new(),
            clients: Vec::new(),
            cores: Vec::new(),
            network,
            _ports: ports,
            _logs: LogFolder::of(point, run),
        };
        let has_faults = setups.iter().any(|setup| setup.record.timeline);
        if !has_faults && point.shares_threads() {
            let nodes = setups.iter().zip(endpoints).zip(&threads.shared);
            let nodes = nodes.map(|((&setup, (endpoint, _)), shared)| NodeParts {
                setup,
                endpoint,
                shared: Arc::clone(shared),
            });
            threads.cores = core_thread::start(&threads.point, run, nodes.collect(), control);
            return Ok(threads);
        }
        for (index, (&setup, (endpoint, config))) in setups.iter().zip(endpoints).enumerate() {
            if setup.is_replica(point) {
                let incarnations = Incarnations::default();
                let thread = ReplicaThread {
                    setup,
                    config,
                    running: None,
                    is_off: false,
                    ended: None,
                    incarnations,
                    past: Vec::new(),
                };
                threads.replicas.push(thread);
                threads.run_replica(index, None, Meter::default(), endpoint)?;
            } else {
                let body = loops::client_body(point, setup, || endpoint.join(), threads.shared[index].clone());
                threads.clients.push(threads.spawn(setup, body)?);
            }
        }
        Ok(threads)
    }

    /// Starts a replica's thread. `memory` has the replica, and whether it leads already, if it restarts without a log.
    fn run_replica(
        &mut self,
        index: usize,
        memory: Option<(Box<dyn Replica>, bool)>,
        meter: Meter,
        endpoint: Endpoint,
    ) -> Result<(), DriveError> {
        let ReplicaThread { setup, ref incarnations, .. } = self.replicas[index];
        let (point, run, incarnations, shared) =
            (self.point.clone(), self.run, incarnations.clone(), self.shared[index].clone());
        let thread = self.spawn(setup, move || {
            let (replica, led) = match memory {
                Some((mut replica, led)) => {
                    if !point.cluster.protocol.lives_in_memory() {
                        build::preload(&point, setup.id(), &mut *replica, &mut |keys| shared.control.preloaded(keys));
                    }
                    (ReplicaWithLog { replica, log: None }, led)
                }
                None => (ReplicaWithLog::make(setup, &point, run, &incarnations, &shared.control)?, false),
            };
            shared.control.await_replicas(1, point.replica_nodes());
            let node = RunningReplica::new(&point, replica, meter, led, setup.id(), shared.clone());
            loops::run_replica(node, endpoint, setup.id(), &shared)
        })?;
        self.replicas[index].running = Some(thread);
        Ok(())
    }

    /// Starts a node's thread in the node's network.
    fn spawn<T: Send + 'static>(
        &self,
        setup: NodeSetup,
        body: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> Result<JoinHandle<io::Result<T>>, DriveError> {
        let name = setup.name(&self.point);
        self.network.at(setup.id(), || loops::spawn(name.clone(), setup.cpus, body)).map_err(DriveError::at(&name))
    }
}

impl Cluster for Threads {
    fn first_lead_ns(&self) -> u64 {
        3 * IDLE_LOOK_NS
    }

    fn begin(&mut self, begun: Begun) {
        self.control.begin(begun);
        self.network.begin(begun.window);
    }

    fn check(&mut self) -> Result<(), DriveError> {
        for thread in &mut self.replicas {
            if thread.running.as_ref().is_some_and(JoinHandle::is_finished) {
                thread.wait()?;
            }
        }
        // A client's thread ends before the point only if it has failed.
        if let Some(failed) = self.clients.iter().position(JoinHandle::is_finished) {
            loops::join(self.clients.remove(failed))?;
        }
        if let Some(failed) = self.cores.iter().position(JoinHandle::is_finished) {
            core_thread::join(self.cores.remove(failed))?;
        }
        self.network.check()
    }

    fn end(mut self: Box<Self>) -> Result<ClusterReport, DriveError> {
        self.control.stop();
        // All threads end before any replica is dropped with its endpoint.
        self.replicas.iter_mut().try_for_each(ReplicaThread::wait)?;
        let clients: Vec<_> = self.clients.drain(..).map(loops::join).collect();
        let mut nodes = Vec::new();
        for thread in &mut self.replicas {
            let mut report = thread.ended.take().map(|end| end.node.report()).unwrap_or_default();
            report.applied.append(&mut thread.past);
            nodes.push(report);
        }
        for client in clients {
            nodes.push(client?);
        }
        let cores: Vec<_> = self.cores.drain(..).map(core_thread::join).collect();
        let mut sharing = Vec::new();
        for core in cores {
            sharing.extend(core?);
        }
        sharing.shared_sort_by_key(|&(id, _)| id);
        nodes.extend(sharing.into_iter().map(|(_, report)| report));
        Ok(ClusterReport { nodes, packets: self.network.end()?, ..ClusterReport::default() })
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        self.control.stop();
        // The caller has an error already.
        self.replicas.iter_mut().for_each(|thread| drop(thread.wait()));
        self.clients.drain(..).for_each(|client| drop(loops::join(client)));
        self.cores.drain(..).for_each(|core| drop(core_thread::join(core)));
    }
}

impl FaultTarget for Threads {
    fn control(&self) -> &Control {
        &self.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        self.shared[index].status.as_ref().map(|status| *status.lock())
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        self.order(index, Order::Die);
        self.replicas[index].wait()
    }

    fn power_off(&mut self, index: usize) {
        self.replicas[index].is_off = true;
        self.order(index, Order::Fault { kind: FaultKind::PowerOff, on: true });
    }

    fn set_loss(&mut self, links: &[LinkLoss]) {
        self.network.set_loss(links);
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        if std::mem::take(&mut self.replicas[index].is_off) {
            self.kill(index)?;
        }
        let thread = &mut self.replicas[index];
        let Some(ReplicaEnd { node, mut endpoint }) = thread.ended.take() else { return Ok(()) };
        let RunningReplica { mut replica, mut meter, led, .. } = *node;
        if let Some(config) = &thread.config {
            let listener = self.network.at(thread.setup.id(), || bind_again(config.replicas[index])).flatten();
            let listener = listener.map_err(DriveError::at(&thread.setup.name(&self.point)))?;
            endpoint = Some(config.endpoint(&self.point, self.control.clock(), Some(listener)));
        }
        let mut endpoint = endpoint.expect("a thread without a socket config keeps its endpoint");
        let (setup, name) = (thread.setup, thread.setup.name(&self.point));
        self.control.note(EventKind::Restarted, setup.id());
        if let Endpoint::Mem(mem) = &mut endpoint {
            mem.set_connected(true);
        }
        let mut next = None;
        if self.point.storage.durability == Durability::None {
            let (last, storage) = (&mut *replica, StorageMode::Immediate);
            next = build::restart_from_memory(
                &self.point,
                setup.id(),
                setup.seed,
                storage,
                last,
                &mut thread.incarnations,
            )
            .map_err(DriveError::at(&name))?;
            if next.is_none() {
                return self.run_replica(index, Some((replica, led)), meter, endpoint);
            }
        } else {
            thread.incarnations.add(Some(&replica.applied_slots()));
        }
        meter.carry_stats(replica.stats());
        thread.past.extend(replica.take_traces());
        next.iter_mut().filter(|_| setup.record.trace).for_each(|next| next.keep_trace());
        self.run_replica(index, next.map(|next| (next, false)), meter, endpoint)
    }

    fn order(&mut self, index: usize, order: Order) {
        self.shared[index].orders.send(order);
    }
}

impl ReplicaThread {
    /// Waits until the thread has ended.
    fn wait(&mut self) -> Result<(), DriveError> {
        if let Some(thread) = self.running.take() {
            self.ended = Some(loops::join(thread)?);
        }
        Ok(())
    }
}
