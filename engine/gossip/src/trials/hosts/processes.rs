//! Hosts that are processes: children of this one, or of the agents on the machines of `--hosts`.
//!
//! A child runs this program as `quorumbench trials`, and ends with its connection to the conductor.

use std::borrow::Cow;
use std::ffi::CString;
use std::io;
use std::net::SocketAddr;
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

use quorumbench_config::spec::{Placement, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_harness::cluster::real::endpoint::{self, EndpointConfig};
use quorumbench_harness::cluster::real::loops;
use quorumbench_harness::cluster::{DriveError, NodeFailure, Process};
use quorumbench_machines::host::{NodeCpus, cpus};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child::{self, ChildError};
use quorumbench_machines::process::ports::{self, ReservedPort};
use quorumbench_machines::remote::PointHosts;
use quorumbench_transports::Clock;
use serde::{Deserialize, Serialize};

use super::event_loop;
use super::family::Hosted;
use super::message::{FromHost, ToHost};

/// The processes of all hosts. Dropping it kills them.
pub(super) struct HostProcesses {
    children: Vec<HostProcess>,
    _ports: Vec<ReservedPort>,
    pub(super) machines: Option<PointHosts>,
}

struct HostProcess {
    name: String,
    process: Process,
    outlet: Outlet,
    /// Thread that passes the child's messages on until its end, and returns its failure if it told of one.
    reader: Option<JoinHandle<Option<NodeFailure>>>,
}

/// The first message to a child.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct HostAssignment<'a> {
    id: u32,
    point: Cow<'a, Point>,
    endpoint: EndpointConfig,
    address: SocketAddr,
    cpus: NodeCpus,
    epoch_ns: u64,
}

/// Runs the host of a family in a child, given its assignment and its connection to the conductor.
pub(crate) type ServeHost = fn(HostAssignment<'_>, Inlet, &Outlet) -> Result<(), ChildError>;

/// Subcommand of a child.
const SUBCOMMAND: &str = "trials";

impl HostProcesses {
    /// Starts a process for each host. The calling thread must outlive them, or the kernel kills them.
    pub(super) fn start<F: Hosted>(
        point: &Point,
        clock: Clock,
        heard: &Sender<(usize, FromHost<F>)>,
    ) -> Result<Self, DriveError> {
        let failed = DriveError::at(point.cluster.transport.name());
        let machines = (point.cluster.placement == Placement::Hosts).then(|| PointHosts::of(point)).transpose();
        let machines = machines.map_err(lost_machine)?;
        let (ports, [listen, dial]) = if let Some(machines) = &machines {
            (Vec::new(), machines.reserve(point).map_err(lost_machine)?)
        } else {
            let ports = endpoint::hold(point, &Network::of(point, 0, clock)?).map_err(failed)?;
            let addresses: Vec<_> = ports.iter().map(|port| port.address).collect();
            (ports, [addresses.clone(), addresses])
        };
        let endpoints = EndpointConfig::all(point, endpoint::fresh_run(), &dial).map_err(failed)?;
        let cores = cpus::choose(point.cluster.workers);
        let mut all = Self { children: Vec::new(), _ports: ports, machines };
        for (id, (endpoint, address)) in endpoints.into_iter().zip(listen).enumerate() {
            let mut assignment = HostAssignment {
                id: id as u32,
                point: Cow::Borrowed(point),
                endpoint,
                address,
                cpus: NodeCpus::of_thread(cores[id % cores.len()]),
                epoch_ns: clock.epoch_ns(),
            };
            if let Some(machines) = &all.machines {
                machines.adapt(id, &mut assignment.cpus, assignment.point.to_mut());
                assignment.epoch_ns = machines.epoch_ns(id, clock);
            }
            let started = all.add(&assignment, heard.clone());
            started.map_err(|error| DriveError::unstarted(name(id, all.machines.as_ref()), &error))?;
        }
        Ok(all)
    }

    /// Finds a host that has ended, or whose machine is lost.
    pub(super) fn check(&mut self) -> Result<(), DriveError> {
        // The processes of a lost machine seem to have died, and the machine is the reason.
        self.machines.as_ref().map_or(Ok(()), PointHosts::check).map_err(lost_machine)?;
        for HostProcess { name, process, outlet, reader } in &mut self.children {
            let Some(reader) = reader.take_if(|reader| reader.is_finished()) else { continue };
            outlet.close();
            let node = name.clone();
            return Err(match (reader.join().unwrap_or_default(), process.wait()) {
                (Some(failure), _) => failure.of(node),
                (None, Ok(status)) => DriveError::Died { node, process: process.id(), status },
                (None, Err(source)) => DriveError::Transport { node, source },
            });
        }
        Ok(())
    }

    pub(super) fn tell(&self, message: &impl Serialize) {
        self.children.iter().for_each(|child| drop(child.outlet.send(message)));
    }

    fn add<F: Hosted>(
        &mut self,
        assignment: &HostAssignment<'_>,
        heard: Sender<(usize, FromHost<F>)>,
    ) -> io::Result<()> {
        let id = assignment.id as usize;
        let (process, stream) = Process::start(SUBCOMMAND, id, self.machines.as_ref())?;
        let name = name(id, self.machines.as_ref());
        let outlet = Outlet::new(stream.try_clone()?);
        // If the child has died, its reader finds out.
        let _ = outlet.send(assignment);
        let mut inlet = Inlet::new(stream);
        let read = move || {
            loop {
                match inlet.receive_in_pieces().ok()?? {
                    Ok(message) => heard.send((id, message)).ok()?,
                    Err(failure) => return Some(failure),
                }
            }
        };
        let reader = spawn_named(format!("reader for {name}"), read);
        self.children.push(HostProcess { name, process, outlet, reader: None });
        self.children[id].reader = Some(reader?);
        Ok(())
    }
}

impl Drop for HostProcesses {
    fn drop(&mut self) {
        thread::scope(|scope| self.children.iter_mut().for_each(|child| drop(scope.spawn(|| child.process.kill()))));
        self.children.iter_mut().filter_map(|child| child.reader.take()).for_each(|reader| drop(reader.join()));
    }
}

/// Returns the name of a host in messages.
pub(super) fn name(id: usize, machines: Option<&PointHosts>) -> String {
    machines.map_or_else(|| format!("host {id}"), |machines| format!("host {id} on {}", machines.name(id)))
}

pub(super) fn lost_machine(source: io::Error) -> DriveError {
    DriveError::at(Placement::Hosts.name())(source)
}

/// Runs the host that the run at the other end of standard input assigns.
pub(crate) fn child(serve_of: fn(&Point) -> ServeHost) -> Result<(), ChildError> {
    let setting = ["cluster.placement", Placement::Processes.name()];
    let by_hand = || ChildError::ByHand { subcommand: SUBCOMMAND, setting };
    let stream = child::parent()?.ok_or_else(by_hand)?;
    let outlet = Outlet::new(stream.try_clone()?);
    let mut inlet = Inlet::new(stream);
    let assignment: HostAssignment<'_> = inlet.receive().ok().flatten().ok_or_else(by_hand)?;
    inlet.wait_for_ever();
    // The name is shown by `top` and `ps`.
    let _ = rustix::thread::set_name(&CString::new(name(assignment.id as usize, None)).unwrap_or_default());
    serve_of(&assignment.point)(assignment, inlet, &outlet)
}

/// Runs a host of the family `F` in this process, until the conductor is gone.
pub(crate) fn serve<F: Hosted>(
    HostAssignment { id, point, endpoint, address, cpus, epoch_ns }: HostAssignment<'_>,
    mut inlet: Inlet,
    outlet: &Outlet,
) -> Result<(), ChildError> {
    let (sender, orders) = mpsc::channel::<ToHost>();
    let listen = move || while inlet.receive().ok().flatten().is_some_and(|order| sender.send(order).is_ok()) {};
    spawn_named("control", listen)?;
    let (point, clock, messages) = (point.into_owned(), Clock::since(epoch_ns), outlet.clone());
    let body = move || {
        let mut transport = endpoint.endpoint(&point, clock, Some(ports::bind(address)?)).join()?;
        // If the conductor is gone, the orders end too.
        let tell = |message| drop(messages.send_in_pieces(&Ok::<FromHost<F>, NodeFailure>(message)));
        event_loop::run(id, &point, clock, &mut *transport, &orders, &tell)
    };
    loops::join(loops::spawn(name(id as usize, None), cpus, body)).map_err(|error| {
        let _ = outlet.send_in_pieces(&Err::<FromHost<F>, NodeFailure>(error.into()));
        ChildError::Failed
    })
}
