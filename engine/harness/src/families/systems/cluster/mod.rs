//! A cluster of a [system](super): members that the run starts, or that a user's `endpoints` name, and a thread for each
//! client.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorumbench_protocols::quorum::majority;
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Transport;
use rustix::process::Signal;

use crate::cluster::faults::outcome::ClusterReport;
use crate::cluster::faults::running::Cluster;
use crate::cluster::faults::{ActiveFaults, FaultTarget};
use crate::cluster::nodes::setup::{NodeSetup, RecordOptions};
use crate::cluster::real::endpoint::fresh_run;
use crate::cluster::real::loops;
use crate::cluster::reports::control::{Begun, Control};
use crate::cluster::reports::event::EventKind;
use crate::cluster::reports::node_report::{NodeReport, Usage};
use crate::cluster::reports::orders::{Order, ReplicaStatus, Shared};
use crate::cluster::reports::system::{RecordedOperation, SystemReport, TrialFindings, first_writes};
use crate::families::systems::adapter::growth::Growth;
use crate::host::NodeCpus;
use crate::packets::{LinkFault, LinkLoss, Network};
use crate::process::error::DriveError;
use crate::spec::{Point, Run};
use crate::text::console::note;

mod attach;
mod board;
mod followers;
mod formation;
mod gateway;
mod guard;
mod members;
mod service;
mod trial;
mod upkeep;
mod watchers;

use gateway::Gateway;
use members::{Driver, StartedMembers};
pub use members::{keeper, try_hosts};
use service::Service;
pub use trial::{start_time, try_described};
use upkeep::Upkeep;
use watchers::Watchers;

/// A system with its clients.
pub(crate) struct SystemCluster {
    service: Arc<Service>,
    /// `None` for a user's own cluster.
    members: Option<StartedMembers>,
    faults: Vec<ActiveFaults>,
    clients: Vec<JoinHandle<io::Result<NodeReport>>>,
    /// State shared with each client.
    shared: Vec<Arc<Shared>>,
    /// The threads that ask for the status of the members.
    pollers: Vec<JoinHandle<()>>,
    watchers: Watchers,
    /// The bytes that the point may write, and their limit in words.
    allowance: Option<(u64, String)>,
    /// Readings from the start and the end of the window, as far as these have passed.
    readings: Vec<MembersReading>,
    trial: TrialFindings,
    is_checked: bool,
    /// True if this run has created the parent of the keys of all runs.
    has_root: bool,
    /// The last time after the load that a member served, or else the end of the load.
    served_at: Option<Instant>,
    network: Network,
}

struct MembersReading {
    cpu_ns: Vec<u64>,
    driver_cpu_ns: Option<u64>,
    /// The endpoint that leads, and the one that stands for the leader if none does.
    leader: Option<usize>,
    elected: Option<usize>,
}

impl SystemCluster {
    /// Starts or finds the members, waits until they serve, and starts the clients. `goes_on` is called every few milliseconds.
    pub(crate) fn start(
        point: &Point,
        timing: Run,
        setups: &[NodeSetup],
        control: &Control,
        network: Network,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Result<Box<dyn Cluster>, DriveError> {
        let failed = DriveError::at(point.cluster.protocol.name());
        let trial = trial::findings(point, goes_on)?;
        let mut cluster = Self::new(point, control, network).map_err(failed)?;
        cluster.trial = trial;
        cluster.is_checked = setups.iter().any(|setup| setup.record.trace);
        let prepared = cluster.prepare(Growth::of(point, cluster.service.info, timing), goes_on);
        prepared.map_err(|error| if goes_on() { failed(error) } else { DriveError::Interrupted })?;
        setups[point.replica_nodes()..].iter().try_for_each(|&setup| cluster.start_client(setup)).map_err(failed)?;
        Ok(Box::new(cluster))
    }

    /// Finds the members, or reserves their ports and folders.
    fn new(point: &Point, control: &Control, network: Network) -> io::Result<Self> {
        let info = point.cluster.protocol.info().system.expect("the protocol is a system");
        let run = fresh_run();
        let members =
            (!point.is_attached()).then(|| StartedMembers::new(point, info.adapter, run, &network)).transpose()?;
        let addresses =
            members.as_ref().map_or_else(|| attach::reach(point, info), |members| Ok(members.addresses()))?;
        let mut service = Service::new(point, info, addresses, run, control);
        if let Some(members) = &members {
            service.settings.cluster.clone_from(&members.ports);
            service.settings.driver = members.driver.as_ref().map(Driver::address);
        }
        Ok(Self {
            service: Arc::new(service),
            members,
            faults: (0..point.servers()).map(|_| ActiveFaults::default()).collect(),
            clients: Vec::new(),
            shared: Vec::new(),
            pollers: Vec::new(),
            watchers: Watchers::default(),
            allowance: None,
            readings: Vec::new(),
            trial: TrialFindings::default(),
            is_checked: false,
            has_root: false,
            served_at: None,
            network,
        })
    }

    fn prepare(&mut self, growth: Growth, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let service = self.service.clone();
        let first = service.settings.first_leader;
        self.form(goes_on)?;
        service.guard.admit(growth)?;
        self.allowance = service.guard.allowance();
        if self.members.is_none() {
            attach::tell_limit(&service, growth);
        }
        let Self { members, network, has_root, .. } = self;
        let look = &mut || look(members, goes_on);
        let mut upkeep = Upkeep::new(&service, network, look);
        *has_root = upkeep.create_root()?;
        upkeep.prepare()?;
        drop(upkeep);
        let hands_over = self.members.is_some() && service.point.cluster.protocol.hands_over();
        let has_settled = |cluster: &Self| {
            let other = service.entry().0.filter(|&leader| hands_over && leader != first);
            other.iter().for_each(|&leader| service.hand_over(leader, first));
            Ok(other.is_none() && cluster.serves()?)
        };
        self.wait_until(&has_settled, goes_on)?;
        self.start_watchers(goes_on)
    }

    fn start_watchers(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        self.watchers.start(&self.service, &self.network)?;
        let began = Instant::now();
        while !self.watchers.are_ready(&self.service) {
            look(&mut self.members, goes_on)?;
            self.service.failure().map_or(Ok(()), Err)?;
            if began.elapsed() > START_PATIENCE {
                let prefixes = self.service.layout.folders;
                return Err(io::Error::other(format!(
                    "a member does not confirm {prefixes} watches on one connection; it may allow fewer streams, so lower `prefixes`"
                )));
            }
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    fn start_member(&mut self, id: usize) -> io::Result<()> {
        self.members.as_mut().map_or(Ok(()), |members| members.start(id, &self.network))
    }

    fn start_client(&mut self, setup: NodeSetup) -> io::Result<()> {
        let (service, is_checked) = (self.service.clone(), self.is_checked);
        let Service { point, control, .. } = &*self.service;
        // The gateway keeps the history.
        let mut setup = setup;
        setup.record = RecordOptions { trace: false, ..setup.record };
        let shared = Shared::new(point, setup, control.clone());
        let join = move || {
            Ok(Box::new(Gateway::new(service, setup.id(), setup.seed, is_checked, setup.record.timeline))
                as Box<dyn Transport>)
        };
        let body = loops::client_body(point, setup, join, shared.clone());
        let name = format!("{}, {}", point.cluster.protocol, setup.name(point));
        self.clients.push(self.network.at(setup.id(), || loops::spawn(name, NodeCpus::default(), body))?);
        self.shared.push(shared);
        Ok(())
    }

    /// Takes the readings that are due.
    fn read_members(&mut self) {
        let Some(window) = self.service.control.window() else { return };
        while [window.from, window.until].get(self.readings.len()).is_some_and(|&edge| self.now() >= edge) {
            let cpu_ns = |id| self.members.as_ref().map_or(0, |members| members.cpu_ns(id));
            let cpu_ns = (0..self.faults.len()).map(cpu_ns).collect();
            let driver_cpu_ns = self.members.as_ref().and_then(|members| Some(members.driver.as_ref()?.cpu_ns()));
            let board = self.service.board.lock();
            self.readings.push(MembersReading {
                cpu_ns,
                driver_cpu_ns,
                leader: board.leader,
                elected: board.elected(),
            });
        }
    }

    /// Tells the mover which links the faults of the members cut or slow down.
    fn update_links(&self) {
        let nodes = (0..self.service.point.nodes() as u32).map(NodeId);
        let at = |node: NodeId| self.faults.get(node.0 as usize);
        let fault = |(from, to)| LinkFault {
            is_cut: [from, to].into_iter().filter_map(at).any(|faults| faults.loses(from, to)),
            extra_ns: at(from).map_or(0, |faults| faults.slowdowns.link.as_nanos() as u64),
        };
        let pairs = nodes.clone().flat_map(|from| nodes.clone().map(move |to| (from, to)));
        self.network.set_faults(pairs.map(fault).collect());
    }

    /// Ends all faults that keep a majority from serving, and reads the written keys.
    fn read_back(&mut self, history: &mut Vec<RecordedOperation>) -> io::Result<Vec<RecordedOperation>> {
        if let Some(members) = &mut self.members {
            let ids = 0..self.faults.len();
            ids.clone().filter(|&id| self.faults[id].is_off).for_each(|id| members.kill(id));
            ids.clone().for_each(|id| members.signal(id, Signal::CONT));
            let down: Vec<usize> = ids.filter(|&id| !members.is_up(id)).collect();
            if self.faults.len() - down.len() < majority(self.faults.len()) {
                down.into_iter().try_for_each(|id| members.start(id, &self.network))?;
            }
        }
        self.faults.fill_with(ActiveFaults::default);
        self.update_links();
        let Self { service, members, network, served_at, .. } = self;
        let look = &mut || members.as_mut().map_or_else(|| check_serving(service, served_at), StartedMembers::check);
        let read = Upkeep::new(service, network, look).read_back(history);
        read.map_err(|error| io::Error::other(format!("the check cannot read the keys back: {error}")))
    }

    /// Removes the run's keys from a user's cluster.
    fn remove_keys(&mut self) -> io::Result<()> {
        if self.members.is_some() {
            return Ok(());
        }
        let has_root = std::mem::take(&mut self.has_root);
        let look = &mut || check_serving(&self.service, &mut self.served_at);
        let removed = Upkeep::new(&self.service, &self.network, look).remove(has_root);
        let prefix = self.service.layout.prefix.trim_end_matches('/');
        let remedy = self.service.info.removal_below(prefix).map(|command| format!("; `{command}` removes them"));
        removed.map_err(|error| {
            io::Error::other(format!(
                "the keys below {prefix} could not be removed: {error}{}",
                remedy.unwrap_or_default()
            ))
        })
    }

    /// Returns the findings that need no history.
    fn report(&self) -> SystemReport {
        let Service { board, addresses, counts, control, .. } = &*self.service;
        let board = board.lock();
        let versions = board.versions.clone();
        let report =
            SystemReport { versions, counts: *counts.lock(), window: control.window(), ..SystemReport::default() };
        if let Some(members) = &self.members {
            return SystemReport {
                last_error: self.service.last_error.lock().clone(),
                command: members.command.clone(),
                trial: self.trial,
                tells_applied: board.members.iter().any(|member| member.status.applied > 0),
                driver_cpu_ns: self.driver_cpu_ns(),
                ..report
            };
        }
        let proxies: Vec<usize> = (0..addresses.len()).filter(|&id| board.members[id].is_shared).collect();
        let is_denied = board.members.iter().any(|member| member.status.is_denied);
        SystemReport {
            endpoints: addresses.iter().map(|address| address.name.clone()).collect(),
            elections: board.elections.clone(),
            absences: board.absences(control.clock().now()),
            is_forwarded: proxies.is_empty()
                && !is_denied
                && self.readings.iter().all(|reading| reading.leader.is_none()),
            proxies,
            is_denied,
            allowance: self.allowance.clone(),
            by_member: std::mem::take(&mut self.service.by_member.lock()),
            ..report
        }
    }

    fn driver_cpu_ns(&self) -> Option<u64> {
        let [before, after] = &self.readings[..] else { return None };
        Some(after.driver_cpu_ns?.saturating_sub(before.driver_cpu_ns?))
    }

    fn member_report(&self, id: usize) -> NodeReport {
        let [before, after] = &self.readings[..] else { return NodeReport::default() };
        let cpu_ns = after.cpu_ns[id].saturating_sub(before.cpu_ns[id]);
        NodeReport {
            usage: Usage { cpu_ns, ..Usage::default() },
            groups_led: [before, after].map(|reading| (reading.elected == Some(id)).into()),
            peak_rss_bytes: self.members.as_ref().map(|members| members.peak_rss_bytes(id)),
            ..NodeReport::default()
        }
    }

    fn failed(&self, error: io::Error) -> DriveError {
        DriveError::at(self.service.point.cluster.protocol.name())(error)
    }

    fn note(&self, kind: EventKind, id: usize) {
        self.service.control.note(kind, NodeId(id as u32));
    }
}

impl Cluster for SystemCluster {
    fn begin(&mut self, begun: Begun) {
        self.service.control.begin(begun);
        self.network.begin(begun.window);
        self.members.iter().for_each(|members| members.begin(begun.window, self.service.control.clock()));
    }

    fn check(&mut self) -> Result<(), DriveError> {
        self.read_members();
        look(&mut self.members, &mut || true).map_err(|error| self.failed(error))?;
        if let Some(error) = self.service.failure()
            && self.load_stopped_at().is_none()
        {
            return Err(self.failed(error));
        }
        if let Some(failed) = self.clients.iter().position(JoinHandle::is_finished) {
            loops::join(self.clients.remove(failed))?;
        }
        for id in 0..self.faults.len() {
            if !self.faults[id].behind.is_empty() {
                self.service.hurry();
                let status = self.service.board.lock().members[id].status.clone();
                let reached = if status.serves { self.faults[id].catch_up(status.applied, 0) } else { Vec::new() };
                reached.into_iter().for_each(|kind| self.note(kind, id));
            }
        }
        self.network.check()
    }

    fn load_stopped_at(&self) -> Option<Nanos> {
        // The command that met the failure was due a moment before it, and is no error of the cluster.
        let at = Nanos(self.service.failed_at()?.0.saturating_sub(FAILURE_MARGIN_NS));
        (self.members.is_none() && at > self.service.control.window()?.from + FAILURE_MARGIN_NS).then_some(at)
    }

    fn end(mut self: Box<Self>) -> Result<ClusterReport, DriveError> {
        self.read_members();
        self.service.control.stop();
        let clients: Vec<_> = self.clients.drain(..).map(loops::join).collect();
        let mut nodes: Vec<_> = (0..self.faults.len()).map(|id| self.member_report(id)).collect();
        let elsewhere_cpu_ns = nodes.iter().map(|node| node.usage.cpu_ns).chain(self.driver_cpu_ns()).sum();
        nodes.extend(clients.into_iter().collect::<Result<Vec<_>, _>>()?);
        let hosts = self.members.as_mut().map_or(Ok(None), |members| members.hosts_report(&self.service.point, &nodes));
        let hosts = hosts.map_err(|error| self.failed(error))?;
        let mut history = std::mem::take(&mut *self.service.history.lock());
        let report = self.report();
        let last_reads = if self.is_checked { self.read_back(&mut history) } else { Ok(Vec::new()) };
        let watchers = self.watchers.end(&self.service, &history);
        let (last_reads, read_error) = match last_reads {
            Ok(reads) => (reads, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let removal_error = self.remove_keys().err();
        let report = SystemReport {
            lacks_last_reads: read_error.is_some(),
            keys_left: removal_error.as_ref().map(ToString::to_string),
            ..report
        };
        let failure = self.service.failure().or(removal_error).or(read_error).map(|error| self.failed(error));
        let system = Some(SystemReport {
            first_writes: self.service.point.preload().map(|it| first_writes(&it, &history)).unwrap_or_default(),
            history,
            last_reads,
            watchers: watchers.map_err(|error| self.failed(error))?,
            ..report
        });
        let packets = self.network.end()?;
        Ok(ClusterReport { nodes, elsewhere_cpu_ns, hosts, packets, system, failure, ..ClusterReport::default() })
    }
}

impl FaultTarget for SystemCluster {
    fn control(&self) -> &Control {
        &self.service.control
    }

    fn status(&self, index: usize) -> Option<ReplicaStatus> {
        let delivered = self.service.board.lock().members[index].status.applied;
        Some(ReplicaStatus { delivered, ..ReplicaStatus::default() })
    }

    fn kill(&mut self, index: usize) -> Result<(), DriveError> {
        look(&mut self.members, &mut || true).map_err(|error| self.failed(error))?;
        self.note(EventKind::Killed, index);
        self.members.iter_mut().for_each(|members| members.kill(index));
        self.service.note(index, Err(ErrorKind::ConnectionRefused.into()));
        Ok(())
    }

    fn power_off(&mut self, index: usize) {
        self.members.iter().for_each(|members| members.signal(index, Signal::STOP));
        self.faults[index].is_off = true;
        self.note(EventKind::Killed, index);
    }

    fn set_loss(&mut self, links: &[LinkLoss]) {
        self.network.set_loss(links);
    }

    fn restart(&mut self, index: usize) -> Result<(), DriveError> {
        let Some(members) = self.members.as_mut().filter(|members| self.faults[index].is_off || !members.is_up(index))
        else {
            return Ok(());
        };
        members.kill(index);
        self.faults[index] = ActiveFaults::default();
        self.update_links();
        self.note(EventKind::Restarted, index);
        self.start_member(index).map_err(|error| self.failed(error))
    }

    fn order(&mut self, index: usize, order: Order) {
        let Some(faults) = self.faults.get_mut(index) else {
            return self.shared[index - self.faults.len()].orders.send(order);
        };
        let was_paused = faults.paused;
        let event = faults.take(order, NodeId(index as u32), 0);
        if faults.paused != was_paused {
            let signal = if was_paused { Signal::CONT } else { Signal::STOP };
            self.members.iter().for_each(|members| members.signal(index, signal));
        }
        match order {
            Order::Transfer { to } => self.service.hand_over(index, to as usize),
            // Only a status from after the fault shows that the member has caught up.
            Order::CatchUp { .. } => self.service.board.lock().members[index].status.serves = false,
            _ => {}
        }
        self.update_links();
        event.into_iter().for_each(|kind| self.note(kind, index));
    }
}

impl Drop for SystemCluster {
    fn drop(&mut self) {
        self.service.control.stop();
        self.clients.drain(..).for_each(|client| drop(loops::join(client)));
        // The caller has an error already.
        let _ = self.watchers.end(&self.service, &[]);
        if let Err(error) = self.remove_keys() {
            note(&format!("warning: {}: {error}", self.service.point.cluster.protocol));
        }
        self.service.close();
        self.pollers.drain(..).for_each(|poller| drop(poller.join()));
    }
}

/// Fails once no member has served for a long time. Reading back and cleaning up share that wait.
fn check_serving(service: &Service, served_at: &mut Option<Instant>) -> io::Result<()> {
    if service.board.lock().serving().next().is_some() {
        *served_at = None;
    }
    if served_at.get_or_insert_with(Instant::now).elapsed() > LEADERLESS_PATIENCE {
        return Err(io::Error::other("no member is the leader"));
    }
    Ok(())
}

/// Fails if a member has ended unasked, or the run does not go on.
fn look(members: &mut Option<StartedMembers>, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
    if goes_on() { members.as_mut().map_or(Ok(()), StartedMembers::check) } else { Err(ErrorKind::Interrupted.into()) }
}

const START_PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(10);
const FAILURE_MARGIN_NS: u64 = 50_000_000;
/// The longest wait, after the load, for a user's cluster in which no member serves.
const LEADERLESS_PATIENCE: Duration = Duration::from_secs(15);
