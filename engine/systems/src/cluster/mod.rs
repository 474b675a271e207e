//! A cluster of a [system](super): members that the run starts, or that a user's `endpoints` name, and a thread for each
//! client.

use std::io::{self, ErrorKind};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant, SystemTime};

use quorumbench_config::spec::{Point, Run};
use quorumbench_config::text::console::note;
use quorumbench_harness::cluster::faults::ActiveFaults;
use quorumbench_harness::cluster::faults::outcome::ClusterReport;
use quorumbench_harness::cluster::faults::running::Cluster;
use quorumbench_harness::cluster::nodes::setup::{NodeSetup, RecordOptions};
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_harness::cluster::real::loops;
use quorumbench_harness::cluster::reports::control::{Begun, Control};
use quorumbench_harness::cluster::reports::event::EventKind;
use quorumbench_harness::cluster::reports::node_report::{NodeReport, Usage};
use quorumbench_harness::cluster::reports::orders::Shared;
use quorumbench_harness::cluster::reports::system::{
    MemberLog, MemberRecords, ReadBack, SystemReport, TrialFindings, WarmUp,
};
use quorumbench_machines::host::NodeCpus;
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::process::syncs::{BlindSpot, SyncFilter};
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::Transport;

use crate::adapter::address::MemberAddress;
use crate::adapter::growth::Growth;
use crate::info::SystemInfo;

mod after_load;
mod attach;
mod board;
mod faults;
mod followers;
mod formation;
mod further_nodes;
mod gateway;
mod guard;
pub(crate) mod logs;
mod members;
mod promotions;
mod read_back;
mod recovery;
pub(crate) mod removal;
mod restarts;
mod service;
mod sharing;
mod staleness;
pub(crate) mod trial;
mod upkeep;
mod warm_up;
mod watchers;
mod write_samples;

pub(crate) use attach::check_plaintext;
use board::SILENT;
use gateway::Gateway;
pub(crate) use members::check_slow_disk;
use members::{Drivers, DriversReading, StartedMembers};
pub use members::{keeper, try_hosts};
use service::Service;
pub use sharing::SharedClusters;
use sharing::WarmCluster;
use staleness::StalenessReaders;
use trial::Trial;
use upkeep::{Upkeep, first_writes};
use warm_up::Goal;
use watchers::Watchers;

/// A system with its clients.
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub(crate) struct SystemCluster {
    service: Arc<Service>,
    /// Dropped first, so that they do not see their members fail.
    drivers: Option<Drivers>,
    /// `None` for a user's own cluster.
    members: Option<StartedMembers>,
    /// The id in the names of the keys and folders.
    run: u64,
    faults: Vec<ActiveFaults>,
    /// For each member that is paused or killed, the time at which none of its threads ran any more.
    stopped_since: Vec<Option<Nanos>>,
    /// The last member that a fault has restarted.
    restarted: Option<usize>,
    /// True once a fault has made links lose packets.
    has_loss: bool,
    /// The first member whose syncs were to be delayed, but which made none in that time.
    never_delayed: Option<usize>,
    clients: Vec<JoinHandle<io::Result<NodeReport>>>,
    /// State shared with each client.
    shared: Vec<Arc<Shared>>,
    /// The threads that ask for the status of the members.
    pollers: Vec<JoinHandle<()>>,
    watchers: Watchers,
    staleness: StalenessReaders,
    /// The bytes that the point may write, and their limit in words.
    allowance: Option<(u64, String)>,
    /// Readings from the start and the end of the window, as far as these have passed.
    readings: Vec<MembersReading>,
    trial: TrialFindings,
    /// `None` until started members are warm.
    warm_up: Option<WarmUp>,
    /// True if the next point of the curve may use the members.
    is_shared: bool,
    /// The estimated bytes that earlier points have written to them.
    written_bytes: u64,
    is_checked: bool,
    /// True if this run has created the parent of the keys of all runs.
    has_root: bool,
    /// The last time after the load that a member served, or else the end of the load.
    served_at: Option<Instant>,
    /// The start of the wait for deposed leaders, which reading back and cleaning up share.
    awaits_step_down_since: Option<Instant>,
    network: Network,
}

/// The members of an earlier point, or the id for new keys and folders.
enum Origin {
    Warm(Box<WarmCluster>),
    Fresh(u64),
}

struct MembersReading {
    cpu_ns: Vec<u64>,
    drivers: Option<DriversReading>,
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
        let trial = trial::findings(point, timing, goes_on)?;
        let is_shared = sharing::is_allowed(point, setups);
        let warm = sharing::take(point).filter(|_| is_shared);
        let origin = warm.map_or_else(|| Origin::Fresh(fresh_run()), |warm| Origin::Warm(Box::new(warm)));
        let can_filter = trial.missed_log != Some(BlindSpot::NoFilter);
        let filter = (point.has_slow_disk() && can_filter).then_some(SyncFilter::Syncs);
        let mut cluster = Self::new(point, control, network, trial, origin, filter).map_err(failed)?;
        cluster.is_shared = is_shared;
        cluster.is_checked = setups.iter().any(|setup| setup.record.trace);
        let prepared = cluster.prepare(Growth::of(point, cluster.service.info, timing), goes_on);
        prepared.map_err(|error| if goes_on() { cluster.failed(error) } else { DriveError::Interrupted })?;
        setups[point.replica_nodes()..].iter().try_for_each(|&setup| cluster.start_client(setup)).map_err(failed)?;
        Ok(Box::new(cluster))
    }

    /// Takes over warm members, or finds a user's, or reserves the ports and folders of new ones.
    fn new(
        point: &Point,
        control: &Control,
        network: Network,
        trial: TrialFindings,
        origin: Origin,
        filter: Option<SyncFilter>,
    ) -> io::Result<Self> {
        let info = SystemInfo::of(point.cluster.protocol).expect("the protocol is a system");
        let (run, warm_up, written_bytes) = match &origin {
            Origin::Warm(warm) => (warm.run, warm.warm_up, warm.written_bytes),
            Origin::Fresh(run) => (*run, None, 0),
        };
        let (mut members, mut drivers) = match origin {
            Origin::Warm(warm) => (Some(warm.members), warm.drivers),
            Origin::Fresh(_) if point.is_attached() => (None, Drivers::of(point, info, run, &network)?),
            Origin::Fresh(_) => (
                Some(StartedMembers::new(point, info.adapter, run, &network, filter)?),
                Drivers::of(point, info, run, &network)?,
            ),
        };
        let mut addresses = members.as_ref().map_or_else(|| attach::reach(point, info), StartedMembers::addresses)?;
        if let Some(drivers) = &drivers {
            let route = if members.is_some() { " (through the driver)" } else { "" };
            for address in &mut addresses {
                *address = MemberAddress::fixed(format!("{}{route}", address.name), drivers.addresses[0]);
            }
        }
        let mut service = Service::new(point, info, addresses, run, control);
        service.settings.drivers = drivers.as_ref().map(|it| it.addresses.clone()).unwrap_or_default();
        if let Some(members) = &mut members {
            service.lost_after = trial.warm_up.lost_after.map(OnceLock::from).unwrap_or_default();
            service.settings = service.settings.with_plan(&members.plan);
            if trial.needs_free_ports {
                members.release_ports();
            }
        }
        // No trial has shown whether the driver of a running cluster can listen on a reserved port.
        if trial.needs_free_ports || members.is_none() {
            drivers.iter_mut().for_each(Drivers::release_ports);
        }
        Ok(Self {
            service: Arc::new(service),
            drivers,
            members,
            run,
            faults: (0..point.cluster.replicas).map(|_| ActiveFaults::default()).collect(),
            stopped_since: vec![None; point.cluster.replicas],
            restarted: None,
            has_loss: false,
            never_delayed: None,
            clients: Vec::new(),
            shared: Vec::new(),
            pollers: Vec::new(),
            watchers: Watchers::default(),
            staleness: StalenessReaders::default(),
            allowance: None,
            readings: Vec::new(),
            trial,
            warm_up,
            is_shared: false,
            written_bytes,
            is_checked: false,
            has_root: false,
            served_at: None,
            awaits_step_down_since: None,
            network,
        })
    }

    fn prepare(&mut self, growth: Growth, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let service = self.service.clone();
        let first = service.settings.first_leader;
        self.form(goes_on)?;
        service.ask_further_owners()?;
        service.guard.admit(growth)?;
        self.allowance = service.guard.allowance();
        if self.members.is_none() {
            attach::tell_limit(&service, growth);
            if service.key_numbers.is_some() {
                removal::announce(&service, growth);
                Trial::new(self, goes_on).try_endpoints()?;
            }
            let has_root = self.upkeep(goes_on).create_root()?;
            self.has_root = has_root;
            self.upkeep(goes_on).prepare()?;
        } else if self.warm_up.is_none() {
            self.prepare_fresh_members(goes_on)?;
        }
        let hands_over = self.members.is_some() && service.point.cluster.protocol.hands_over();
        let has_settled = |cluster: &Self| {
            let other = service.entry().0.filter(|&leader| hands_over && leader != first);
            other.iter().for_each(|&leader| service.hand_over(leader, first));
            Ok(other.is_none() && cluster.serves()?)
        };
        self.wait_until(&has_settled, goes_on)?;
        self.staleness.start(&service, &self.network)?;
        self.start_watchers(goes_on)
    }

    fn prepare_fresh_members(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        self.upkeep(goes_on).create_scratch_keys()?;
        if self.trial.has_late_votes {
            let mut trial = Trial::new(self, goes_on);
            trial.await_replication()?;
            self.trial.is_unreplicated = trial.findings.is_unreplicated;
        }
        self.warm_up = Some(self.warm_up(Goal::after(self.trial.warm_up), goes_on)?);
        self.upkeep(goes_on).prepare()
    }

    fn upkeep<'a>(&'a mut self, goes_on: &'a mut dyn FnMut() -> bool) -> Upkeep<'a> {
        let Self { service, drivers, members, network, .. } = self;
        Upkeep::new(service, network, || look(members, drivers, goes_on))
    }

    fn look(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        look(&mut self.members, &mut self.drivers, goes_on)
    }

    fn start_watchers(&mut self, goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        self.watchers.start(&self.service, &self.network)?;
        let began = Instant::now();
        while !self.watchers.are_ready(&self.service) {
            self.look(goes_on)?;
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

    fn start_client(&mut self, setup: NodeSetup) -> io::Result<()> {
        let (service, is_checked) = (self.service.clone(), self.is_checked);
        let control = &self.service.control;
        let point = &mut self.service.point.clone();
        // A command that takes as long as usual is not to be sent again.
        point.load.resend = point.load.resend.max(2 * self.trial.warm_up.latency);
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
            let drivers = self.drivers.as_ref().map(Drivers::read);
            let board = self.service.board.lock();
            self.readings.push(MembersReading { cpu_ns, drivers, leader: board.leader, elected: board.elected() });
        }
    }

    /// Returns the findings that need no history.
    fn report(&self) -> SystemReport {
        let Service { board, addresses, counts, control, .. } = &*self.service;
        let board = board.lock();
        let versions = board.versions.clone();
        let report = SystemReport {
            versions,
            counts: *counts.lock(),
            last_error: self.service.last_error.lock().clone(),
            window: control.window(),
            driver_cpu_ns: self.driver_cpu_ns(),
            busiest_driver_ns: self.driver_readings().map(|[before, after]| after.busiest_ns_since(before)),
            ..SystemReport::default()
        };
        if let Some(members) = &self.members {
            return SystemReport {
                command: members.command.clone(),
                trial: self.trial,
                warm_up: self.warm_up,
                tells_applied: board.members.iter().any(|member| member.status.applied > 0),
                never_delayed: self.never_delayed,
                ..report
            };
        }
        let proxies: Vec<usize> = (0..addresses.len()).filter(|&id| board.members[id].is_shared).collect();
        let is_denied = board.members.iter().any(|member| member.status.is_denied)
            || self.service.info.description.is_some_and(|description| !description.tells_running_leader());
        let mut by_member = std::mem::take(&mut *self.service.by_member.lock());
        let mut absences = board.absences(control.clock().now());
        if self.drivers.is_some() {
            absences
                .iter_mut()
                .filter(|it| it.cause == SILENT)
                .for_each(|it| it.cause = "the driver is silent or overloaded".into());
        }
        // Drivers and routers do not tell which member has got a command.
        if self.drivers.is_some() || board.is_routed {
            by_member = MemberRecords { unknown: by_member.unknown, ..MemberRecords::default() };
        }
        SystemReport {
            endpoints: addresses.iter().map(|address| address.name.clone()).collect(),
            began_at: control
                .window()
                .map(|it| SystemTime::now() - Duration::from_nanos(self.now().saturating_since(it.from))),
            elections: board.elections.clone(),
            absences,
            is_forwarded: proxies.is_empty()
                && !is_denied
                && self.drivers.is_none()
                && !board.is_routed
                && self.readings.iter().all(|reading| reading.leader.is_none()),
            proxies,
            is_denied,
            allowance: self.allowance.clone(),
            by_member,
            removal: removal::command(&self.service, self.service.written_keys()),
            ..report
        }
    }

    fn driver_cpu_ns(&self) -> Option<u64> {
        self.driver_readings().map(|[before, after]| after.cpu_ns.saturating_sub(before.cpu_ns))
    }

    fn driver_readings(&self) -> Option<[&DriversReading; 2]> {
        let [before, after] = &self.readings[..] else { return None };
        Some([before.drivers.as_ref()?, after.drivers.as_ref()?])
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
        DriveError::at(self.service.point.cluster.protocol.name())(self.with_logs(error))
    }

    /// Keeps the logs of started members, and adds their place to an error.
    fn with_logs(&self, error: io::Error) -> io::Error {
        if self.members.is_none() {
            return error;
        }
        io::Error::new(error.kind(), format!("{error}{}", logs::hint(logs::save(&self.logs()).as_deref())))
    }

    fn logs(&self) -> Vec<MemberLog> {
        self.members.iter().flat_map(StartedMembers::logs).chain(self.drivers.iter().flat_map(Drivers::logs)).collect()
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
        match self.look(&mut || true) {
            // The drill of a running cluster keeps its result.
            Err(error) if self.members.is_none() => self.service.fail(&error),
            looked => looked.map_err(|error| self.failed(error))?,
        }
        self.check_stopped_members().map_err(|error| self.failed(error))?;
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
        (0..self.faults.len()).for_each(|id| self.end_sync_delay(id));
        let mut history = std::mem::take(&mut *self.service.history.lock());
        let report = self.report();
        let report = SystemReport { staleness: self.staleness.end(), ..report };
        let (mut read_back, read_error) =
            match self.service.failure().map_or_else(|| self.check_still_serving(), |_| Ok(())) {
                Ok(()) if self.is_checked => self.read_back(&mut history),
                served => (ReadBack::default(), served.err()),
            };
        let watchers = self.watchers.end(&self.service, &history);
        if read_back.reads.is_some()
            && let Err(error) = self.check_recovery(&mut history, &mut read_back)
        {
            read_back.gap = Some(self.with_logs(error).to_string().replace("\n  ", "; "));
        }
        let removal_error = self.remove_keys().err();
        let report = SystemReport { keys_left: removal_error.as_ref().map(ToString::to_string), ..report };
        let failure = self.service.failure().or(removal_error).or(read_error).map(|error| self.failed(error));
        let has_use_for_logs = self.is_checked || logs::is_requested();
        let logs = if has_use_for_logs { self.logs() } else { Vec::new() };
        let system = Some(SystemReport {
            logs_folder: if logs::is_requested() && failure.is_none() { logs::save(&logs) } else { None },
            logs,
            first_writes: self.service.point.preload().map(|it| first_writes(&it, &history)).unwrap_or_default(),
            history,
            read_back,
            foreign_values: std::mem::take(&mut self.service.foreign_values.lock()),
            watchers: watchers.map_err(|error| self.failed(error))?,
            ..report
        });
        if self.is_shared && failure.is_none() {
            self.share_members();
        }
        let packets = self.network.end()?;
        Ok(ClusterReport { nodes, elsewhere_cpu_ns, hosts, packets, system, failure, ..ClusterReport::default() })
    }
}

impl Drop for SystemCluster {
    fn drop(&mut self) {
        self.service.control.stop();
        self.clients.drain(..).for_each(|client| drop(loops::join(client)));
        self.staleness.end();
        // The caller has an error already.
        let _ = self.watchers.end(&self.service, &[]);
        if let Err(error) = self.remove_keys() {
            note(&format!("warning: {}: {error}", self.service.point.cluster.protocol));
        }
        self.service.close();
        self.pollers.drain(..).for_each(|poller| drop(poller.join()));
    }
}

/// Fails if a member or a driver has ended unasked, or the run does not go on.
fn look(
    members: &mut Option<StartedMembers>,
    drivers: &mut Option<Drivers>,
    goes_on: &mut dyn FnMut() -> bool,
) -> io::Result<()> {
    if !goes_on() {
        return Err(ErrorKind::Interrupted.into());
    }
    members.as_mut().map_or(Ok(()), StartedMembers::check)?;
    drivers.as_mut().map_or(Ok(()), Drivers::check)
}

const START_PATIENCE: Duration = Duration::from_secs(60);
const PAUSE: Duration = Duration::from_millis(10);
const FAILURE_MARGIN_NS: u64 = 50_000_000;
