//! A cluster with a process for each replica and client, all of them children of this one, or of agents on other hosts.
//!
//! A child runs this program as `quorumbench node`. Its standard input is one end of a pair of sockets, over which it
//! receives its assignment ([`message`]) and reports events and results. The nodes talk to each other only over the
//! transport that is measured.
//!
//! A child that ends closes its socket, whatever the cause, and the next [`check`](Cluster::check) names it. The kernel
//! kills all children if this process ends.
//!
//! Faults reach a process as signals: `kill` sends SIGKILL, and `pause` sends SIGSTOP. `power-off` sends SIGSTOP, which
//! leaves the connections open, and SIGKILL just before the restart. It therefore loses no data that has reached the
//! kernel.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{io, mem};

use quorumbench_config::spec::{FaultKind, Placement, Point};
use quorumbench_config::threading::spawn_named;
use quorumbench_machines::packets::{LinkLoss, Network};
use quorumbench_machines::process::channel::{Inlet, Outlet};
use quorumbench_machines::process::child;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::process::ports::ReservedPort;
use quorumbench_machines::remote::{HeldMessages, PointHosts, Stamp};
use quorumbench_protocols::NodeId;
use rustix::process::Signal;

use super::endpoint::{self, EndpointConfig};
use crate::cluster::faults::FaultTarget;
use crate::cluster::faults::outcome::ClusterReport;
use crate::cluster::faults::running::{Cluster, LEAD_NS};
use crate::cluster::nodes::build::Incarnations;
use crate::cluster::nodes::log::LogFolder;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::{Begun, Control, Notice};
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{Order, ReplicaStatus};

mod child_report;
mod message;
mod node;
mod process;

use child_report::{ChildReport, Shown};
pub use message::NodeFailure;
use message::{Assignment, ToNode};
pub use node::node;
pub use process::Process;

/// A cluster with its clients, one process for each node.
#[derive(Debug)]
pub(crate) struct Processes {
    control: Control,
    point: Point,
    /// Settings of each node's endpoint.
    endpoints: Vec<EndpointConfig>,
    /// Addresses on which replicas listen.
    listen: Vec<SocketAddr>,
    /// Ports of replicas on this machine, reserved for those that restart.
    _ports: Vec<ReservedPort>,
    /// True once all nodes have been told to join the replicas.
    introduced: bool,
    /// All nodes, replicas first.
    nodes: Vec<NodeProcess>,
    network: Network,
    /// Removed last, when no process writes to it any more.
    _logs: Option<LogFolder>,
    /// Hosts of the nodes, if they are not on this machine alone.
    hosts: Option<PointHosts>,
    /// Events whose times the hosts have noted, with the index of each one's node.
    stamped: Vec<(Stamp, EventKind, usize)>,
}

/// Time between two checks whether a process has attached, about as long as one takes to start.
const ATTACHES: Duration = Duration::from_micros(500);

/// A child process that runs one node.
#[derive(Debug)]
struct NodeProcess {
    setup: NodeSetup,
    name: String,
    process: Process,
    outlet: Outlet,
    shown: Arc<Shown>,
    /// Thread that reads the child's messages; `None` once it has been joined.
    reader: Option<JoinHandle<ChildReport>>,
    /// True if the node is down, and its process is waited for only at the restart. It has lost its power and is stopped, so
    /// that its connections stay open; or it was killed on another host, whose answer must not hold up the next fault.
    is_off: bool,
    /// Incarnations that were ended by a kill, and their reports as far as they arrived.
    incarnations: Incarnations,
    past: Vec<ChildReport>,
}

impl Processes {
    /// Starts a process for each node. The calling thread must outlive them, or the kernel kills them.
    pub(crate) fn start(
        point: &Point,
        setups: &[NodeSetup],
        control: &Control,
        network: Network,
    ) -> Result<Self, DriveError> {
        let (control, point) = (control.clone(), point.clone());
        let run = endpoint::fresh_run();
        let failed = DriveError::at(point.cluster.transport.name());
        let hosts = (point.cluster.placement == Placement::Hosts).then(|| PointHosts::of(&point)).transpose();
        let hosts = hosts.map_err(lost_host)?;
        let (logs, ports, [listen, dial]) = if let Some(hosts) = &hosts {
            (None, Vec::new(), hosts.reserve(&point).map_err(lost_host)?)
        } else {
            let ports = endpoint::hold(&point, &network).map_err(failed)?;
            let addresses: Vec<_> = ports.iter().map(|port| port.address).collect();
            (LogFolder::of(&point, run), ports, [addresses.clone(), addresses])
        };
        let endpoints = EndpointConfig::all(&point, run, &dial).map_err(failed)?;
        let mut cluster = Self {
            control,
            point,
            endpoints,
            listen,
            _ports: ports,
            introduced: false,
            nodes: Vec::new(),
            network,
            _logs: logs,
            hosts,
            stamped: Vec::new(),
        };
        for &setup in setups {
            cluster.nodes.push(cluster.spawn(setup, Incarnations::default())?);
        }
        Ok(cluster)
    }

    fn spawn(&self, mut setup: NodeSetup, incarnations: Incarnations) -> Result<NodeProcess, DriveError> {
        let (mut name, index) = (setup.name(&self.point), setup.id().0 as usize);
        let (mut point, mut epoch_ns) = (Cow::Borrowed(&self.point), self.control.clock().epoch_ns());
        if let Some(hosts) = &self.hosts {
            hosts.adapt(index, &mut setup.cpus, point.to_mut());
            epoch_ns = hosts.epoch_ns(index, self.control.clock());
            name = format!("{name} on {}", hosts.name(index));
        }
        let endpoint = self.endpoints[index].clone();
        let address = self.listen.get(index).copied();
        let assignment = Assignment { point, setup, endpoint, incarnations, epoch_ns, address };
        let start = || Process::start(child::NODE, index, self.hosts.as_ref());
        let spawned = self.network.at(setup.id(), start).flatten();
        let spawned = spawned.and_then(|process| NodeProcess::spawn(process, name.clone(), assignment, &self.control));
        spawned.map_err(|error| DriveError::unstarted(name, &error))
    }

    fn tell_all(&self, message: &ToNode<'_>) {
        self.nodes.iter().for_each(|node| node.tell(message));
    }

    /// Records an event of a node. On another host it has the time at which the agent gets to this point of its orders.
    fn note(&mut self, kind: EventKind, index: usize) {
        match &self.hosts {
            None => self.control.note(kind, NodeId(index as u32)),
            Some(hosts) => self.stamped.push((hosts.stamp(index), kind, index)),
        }
    }

    /// Records the events whose times have arrived from the hosts, or waits for `all` of them.
    fn hear_stamps(&mut self, all: bool) -> Result<(), DriveError> {
        let Some(hosts) = &self.hosts else { return Ok(()) };
        for (stamp, kind, index) in self.stamped.extract_if(.., |(stamp, ..)| all || hosts.has_arrived(stamp)) {
            let at = hosts.time_of(stamp, self.control.clock()).map_err(lost_host)?;
            self.control.hear(Notice::Event { at, kind, node: NodeId(index as u32) });
        }
        Ok(())
    }

    /// Waits for the end of all nodes, and returns the report of each over all its incarnations.
    fn reports(&mut self) -> Result<Vec<NodeReport>, DriveError> {
        for node in &mut self.nodes {
            let last = node.wait()?.unwrap_or_default();
            node.past.push(last);
        }
        let (point, control) = (&self.point, &self.control);
        let report = |node: &mut NodeProcess| {
            let mut report = None;
            for mut heard in mem::take(&mut node.past) {
                heard.fetch_held(control)?;
                report = Some(heard.into_report(report, node.setup, point));
            }
            Ok(report.unwrap_or_default())
        };
        let reports: io::Result<_> = thread::scope(|scope| {
            let threads: Vec<_> = self.nodes.iter_mut().map(|node| scope.spawn(|| report(node))).collect();
            threads.into_iter().map(|thread| thread.join().expect("the thread does not panic")).collect()
        });
        reports.map_err(lost_host)
    }

    /// Tells all nodes to join the replicas once these all listen.
    fn introduce(&mut self) {
        let mut replicas = self.nodes[..self.listen.len()].iter();
        if !self.introduced && replicas.all(|node| node.shown.listening.load(Ordering::Relaxed)) {
            self.tell_all(&ToNode::Join);
            self.introduced = true;
        }
    }
}

fn lost_host(source: io::Error) -> DriveError {
    DriveError::Transport { node: Placement::Hosts.name().into(), source }
}

impl Cluster for Processes {
    fn lead_ns(&self) -> u64 {
        LEAD_NS + self.hosts.as_ref().map_or(0, PointHosts::notice_ns)
    }

    fn begin(&mut self, begun: Begun) {
        self.control.begin(begun);
        self.network.begin(begun.window);
        self.tell_all(&ToNode::Begin(begun));
        self.hosts.iter().for_each(|hosts| hosts.begin(begun.window, self.control.clock()));
    }

    fn check(&mut self) -> Result<(), DriveError> {
        // Nodes of a host that is lost seem to have died, and the host is the reason.
        self.hosts.as_ref().map_or(Ok(()), PointHosts::check).map_err(lost_host)?;
        for node in &mut self.nodes {
            if !node.is_off && node.reader.as_ref().is_some_and(JoinHandle::is_finished) {
                node.wait()?;
            }
        }
        self.hear_stamps(false)?;
        self.introduce();
        self.network.check()
    }

    fn end(mut self: Box<Self>) -> Result<ClusterReport, DriveError> {
        for node in &mut self.nodes {
            if node.is_off {
                node.end_incarnation();
            }
            node.signal(Signal::CONT);
            node.tell(&ToNode::Stop);
        }
        let nodes = self.reports()?;
        let cpu_ns: Vec<u64> = nodes.iter().map(|node| node.process_cpu_ns).collect();
        self.hear_stamps(true)?;
        let datagram_bytes = nodes.iter().filter_map(|node| node.datagram_bytes).min();
        let hosts = self.hosts.as_ref().map(|hosts| hosts.report(&self.point, &cpu_ns, datagram_bytes));
        let hosts = hosts.transpose().map_err(lost_host)?;
        let elsewhere_cpu_ns = cpu_ns.iter().sum();
        Ok(ClusterReport { nodes, elsewhere_cpu_ns, hosts, packets: self.network.end()?, ..ClusterReport::default() })
    }
}

impl FaultTarget for Processes {
    fn control(&self) -> &Control {
        &self.control
    }

    /// Returns a status that is a few milliseconds old.
    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        let node = &self.nodes[index];
        node.setup.record.timeline.then(|| *node.shown.status.lock())
    }

    fn way_ns(&self) -> u64 {
        self.hosts.as_ref().map_or(0, PointHosts::way_ns)
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        let node = &mut self.nodes[index];
        if !node.is_off && node.reader.is_some() && node.process.has_ended() {
            return node.wait().map(drop);
        }
        if self.hosts.is_some() {
            node.signal(Signal::KILL);
            node.is_off = true;
        } else {
            node.end_incarnation();
        }
        self.note(EventKind::Killed, index);
        Ok(())
    }

    fn power_off(&mut self, index: usize) {
        let node = &mut self.nodes[index];
        node.wait_until_attached();
        node.signal(Signal::STOP);
        node.is_off = true;
        self.note(EventKind::Killed, index);
    }

    fn set_loss(&mut self, links: &[LinkLoss]) {
        self.network.set_loss(links);
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        if self.nodes[index].is_off {
            self.nodes[index].end_incarnation();
        }
        if self.nodes[index].reader.is_some() {
            return Ok(());
        }
        self.note(EventKind::Restarted, index);
        let node = &mut self.nodes[index];
        let (setup, incarnations, past) = (node.setup, node.incarnations.clone(), mem::take(&mut node.past));
        self.nodes[index] = NodeProcess { past, ..self.spawn(setup, incarnations)? };
        self.nodes[index].tell(&ToNode::Join);
        if let Some(begun) = self.control.begun() {
            self.nodes[index].tell(&ToNode::Begin(begun));
        }
        Ok(())
    }

    fn order(&mut self, index: usize, order: Order) {
        let node = &self.nodes[index];
        let paused = match order {
            Order::Fault { kind: FaultKind::Pause, on: true } => Some((Signal::STOP, EventKind::Paused)),
            Order::Fault { kind: FaultKind::Pause, on: false } => Some((Signal::CONT, EventKind::Resumed)),
            _ => None,
        };
        if let Some((signal, kind)) = paused.filter(|_| node.reader.is_some() && !node.is_off) {
            if signal == Signal::STOP {
                node.wait_until_attached();
            }
            node.signal(signal);
            self.note(kind, index);
        }
        // A stopped process gets no order to pause: it would carry it out only after the pause.
        if order != (Order::Fault { kind: FaultKind::Pause, on: true }) {
            self.nodes[index].tell(&ToNode::Order(order));
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        self.nodes.iter().for_each(|node| node.signal(Signal::KILL));
        self.nodes.iter_mut().for_each(|node| drop(node.kill()));
    }
}

impl NodeProcess {
    fn spawn(
        (mut process, stream): (Process, UnixStream),
        name: String,
        assignment: Assignment<'_>,
        control: &Control,
    ) -> io::Result<Self> {
        let (outlet, inlet) = (Outlet::new(stream.try_clone()?), Inlet::new(stream));
        let shown = Arc::new(Shown { slot: control.slot(), ..Shown::default() });
        let reader = {
            let (control, shown) = (control.clone(), Arc::clone(&shown));
            let body = move || ChildReport::all(inlet, &control, &shown);
            spawn_named(format!("reader for {name}"), body)
        };
        let reader = Some(reader.inspect_err(|_| _ = process.kill())?);
        let incarnations = assignment.incarnations.clone();
        let setup = assignment.setup;
        let node = Self { setup, name, process, outlet, shown, reader, is_off: false, incarnations, past: Vec::new() };
        node.tell(&ToNode::Assignment(Box::new(assignment)));
        Ok(node)
    }

    /// Sends a message. If the child has died, its reader thread finds out.
    fn tell(&self, message: &ToNode<'_>) {
        let _ = self.outlet.send(message);
    }

    /// Waits until the child is set up to end with this process, which it does first. Stopped before that, it could outlive
    /// this process. If the child dies instead, its reader thread finds out.
    fn wait_until_attached(&self) {
        let is_gone = || self.reader.as_ref().is_none_or(JoinHandle::is_finished);
        let begin = Instant::now();
        while !self.shown.attached.load(Ordering::Relaxed) && !is_gone() && begin.elapsed() < child::PATIENCE {
            thread::sleep(ATTACHES);
        }
    }

    /// Sends a signal, unless the child has been waited for: its process id may belong to another process by then.
    fn signal(&self, signal: Signal) {
        if self.reader.is_some() {
            self.process.signal(signal);
        }
    }

    /// Kills the child, and keeps what it had reported.
    fn end_incarnation(&mut self) {
        if let Some(heard) = self.kill() {
            self.incarnations.add(heard.applied_slots.as_ref());
            self.past.push(heard);
        }
    }

    /// Kills the child. Returns what it had reported, unless that was returned before.
    fn kill(&mut self) -> Option<ChildReport> {
        // The child may be dead already. Without a reader thread, it has been waited for.
        let rss_bytes = self.process.kill();
        let mut heard = self.reader.take()?.join().ok()?;
        heard.report.peak_rss_bytes = Some(rss_bytes);
        heard.held = self.held();
        Some(heard)
    }

    /// Returns the means to get the traces that an agent holds, if the node records any on another host.
    fn held(&self) -> Option<HeldMessages> {
        match &self.process {
            Process::Remote(process) if self.setup.record.trace => Some(process.held()),
            _ => None,
        }
    }

    /// Waits for the child's end and returns its report; `None` if it was waited for before.
    fn wait(&mut self) -> Result<Option<ChildReport>, DriveError> {
        let Some(reader) = self.reader.take() else { return Ok(None) };
        let mut heard = reader.join().unwrap_or_default();
        heard.held = self.held();
        // A child whose messages are no longer understood ends when its socket closes.
        self.outlet.close();
        let status = self.process.wait();
        let name = self.name.clone();
        match (heard.failure.take(), status) {
            (Some(failure), _) => Err(failure.of(name)),
            (None, Err(source)) => Err(DriveError::Transport { node: name, source }),
            (None, Ok(status)) if !heard.is_final => {
                Err(DriveError::Died { node: name, process: self.process.id(), status })
            }
            (None, Ok(_)) => Ok(Some(heard)),
        }
    }
}
