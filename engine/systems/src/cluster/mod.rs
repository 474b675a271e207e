//! A cluster of a [system](super): members that the run starts, or that a user's `endpoints` name, and a thread for each
//! client.

use std::io::{self, ErrorKind};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Fault, Placement, Point, Run};
use quorumbench_config::text::console::note;
use quorumbench_harness::cluster::faults::ActiveFaults;
use quorumbench_harness::cluster::faults::outcome::ClusterReport;
use quorumbench_harness::cluster::faults::running::Cluster;
use quorumbench_harness::cluster::nodes::setup::NodeSetup;
use quorumbench_harness::cluster::real::endpoint::fresh_run;
use quorumbench_harness::cluster::reports::control::{Begun, Control};
use quorumbench_harness::cluster::reports::event::EventKind;
use quorumbench_harness::cluster::reports::node_report::NodeReport;
use quorumbench_harness::cluster::reports::system::{MemberLog, ReadBack, SystemReport, TrialFindings, WarmUp};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::process::syncs::{BlindSpot, SyncFilter};
use quorumbench_node::measure::Staleness;
use quorumbench_protocols::{Nanos, NodeId, PeerSet};

use crate::adapter::growth::Growth;
use crate::info::SystemInfo;

mod after_load;
mod attach;
mod board;
mod client_host;
mod clients;
mod faults;
mod followers;
mod formation;
mod further_nodes;
mod gateway;
mod guard;
mod hosted_clients;
pub(crate) mod logs;
mod members;
mod promotions;
mod read_back;
mod readings;
mod recovery;
pub(crate) mod removal;
mod restarts;
mod rolling;
mod service;
mod sharing;
mod staleness;
pub(crate) mod trial;
mod upkeep;
mod warm_up;
mod watchers;
mod write_samples;

pub(crate) use attach::check_plaintext;
use client_host::ToClients;
pub use client_host::clients;
use clients::ClientThreads;
use hosted_clients::HostedClients;
pub(crate) use members::check_members;
use members::{Drivers, DriversReading, StartedMembers, THROUGH_DRIVER};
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
    /// These two are dropped first, so that they do not see their members fail.
    hosted_clients: HostedClients,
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
    /// The members that were asked to stop, and still run.
    stopping: PeerSet,
    rolling: RollingRestart,
    clients: ClientThreads,
    /// The CPU time of the drivers on hosts, and that of their busiest thread.
    hosted_driver_ns: Option<[u64; 2]>,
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

struct MembersReading {
    cpu_ns: Vec<u64>,
    drivers: Option<DriversReading>,
    /// The endpoint that leads, and the one that stands for the leader if none does.
    leader: Option<usize>,
    elected: Option<usize>,
}

#[derive(Default)]
struct RollingRestart {
    /// True if stopped members return with the build of the upgrade.
    is_upgrade: bool,
    /// The start of the commands of `upgrade`, while they run.
    preparing_since: Option<Instant>,
    returning: Option<Returning>,
}

/// A restarted member that is not back yet.
struct Returning {
    member: usize,
    restarted_at: Nanos,
    /// Its applied index, and the time at which that last grew.
    progress: (u64, Instant),
}

/// The members of an earlier point, or the id for new keys and folders.
enum Origin {
    Warm(Box<WarmCluster>),
    Fresh(u64),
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
        let prepared = prepared.and_then(|()| cluster.start_clients(setups, goes_on));
        prepared.map_err(|error| if goes_on() { cluster.failed(error) } else { DriveError::Interrupted })?;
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
        let (mut members, mut drivers) = if let Origin::Warm(warm) = origin {
            (Some(warm.members), warm.drivers)
        } else {
            let members =
                (!point.is_attached()).then(|| StartedMembers::new(point, run, &network, filter)).transpose()?;
            let hosts = members.as_ref().and_then(|members| members.hosts.as_ref());
            // The conductor needs a driver for its own requests.
            let is_alone = hosts.is_some_and(|hosts| !hosts.clients_by_host(point).is_empty());
            (members, Drivers::of(point, info, run, if is_alone { 1 } else { point.load.clients }, &network)?)
        };
        let mut addresses = members.as_ref().map_or_else(|| attach::reach(point, info), StartedMembers::addresses)?;
        if let Some(drivers) = &drivers {
            drivers.route(&mut addresses, if members.is_some() { THROUGH_DRIVER } else { "" });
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
            stopping: PeerSet::EMPTY,
            rolling: RollingRestart::default(),
            clients: ClientThreads::default(),
            hosted_clients: HostedClients::default(),
            hosted_driver_ns: None,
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

    /// Starts the clients on their hosts, or else here.
    fn start_clients(&mut self, setups: &[NodeSetup], goes_on: &mut dyn FnMut() -> bool) -> io::Result<()> {
        let service = self.service.clone();
        let point = &service.point;
        let cuts_off_clients =
            point.cluster.placement == Placement::Hosts && point.faults().iter().any(Fault::cuts_off_clients);
        if cuts_off_clients && service.board.lock().is_routed {
            return Err(io::Error::other(
                "on hosts, the clients of a sharded cluster cannot be cut off; cut only links between members",
            ));
        }
        if let Some(members) = &self.members {
            self.hosted_clients.start(&service, members, setups, self.run, self.trial)?;
        }
        if !self.hosted_clients.is_empty() {
            let have_started =
                |cluster: &Self| service.failure().map_or(Ok(cluster.hosted_clients.have_started()), Err);
            return self.wait_until(&have_started, goes_on);
        }
        self.staleness.start(&service, &self.network)?;
        let latency = self.trial.warm_up.latency;
        setups[point.replica_nodes()..]
            .iter()
            .try_for_each(|&setup| self.clients.start(&service, setup, latency, &self.network))
    }

    /// Stops the clients, and returns their reports. The service has their other records afterwards.
    fn end_clients(&mut self) -> Result<(Vec<NodeReport>, Option<Staleness>), DriveError> {
        let (service, mut staleness) = (self.service.clone(), self.staleness.end());
        let mut nodes = self.clients.join()?;
        let hosts = self.hosted_clients.end().ok_or_else(|| self.failed(service.failure().expect("it was noted")))?;
        for host in hosts {
            nodes.extend(host.nodes);
            service.history.lock().extend(host.history);
            service
                .foreign_values
                .lock()
                .extend(host.foreign_values.into_iter().map(|(hash, value)| (hash, value.into())));
            service.counts.lock().add(host.counts);
            let mut last_error = service.last_error.lock();
            *last_error = host.last_error.or(last_error.take());
            staleness = staleness.or(host.staleness);
            if let Some([cpu_ns, busiest_ns]) = host.driver_ns {
                let [all_ns, most_ns] = self.hosted_driver_ns.unwrap_or_default();
                self.hosted_driver_ns = Some([all_ns + cpu_ns, most_ns.max(busiest_ns)]);
            }
        }
        nodes.shared_sort_by_key(|(id, _)| *id);
        Ok((nodes.into_iter().map(|(_, report)| report).collect(), staleness))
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
        self.hosted_clients.tell(&ToClients::Begin(begun));
        self.network.begin(begun.window);
        self.members.iter().for_each(|members| members.begin(begun.window, self.service.control.clock()));
    }

    fn check(&mut self) -> Result<(), DriveError> {
        self.read_members();
        match self.look(&mut || true) {
            // The drill of a running cluster keeps its result.
            Err(error) if self.members.is_none() => self.service.fail(&error),
            looked => looked.or_else(|error| self.give_up_member(error)).map_err(|error| self.failed(error))?,
        }
        self.check_stopped_members().map_err(|error| self.failed(error))?;
        self.check_return();
        if let Some(error) = self.service.failure()
            && (self.load_stopped_at().is_none() || self.hosted_clients.has_lost_host())
        {
            return Err(self.failed(error));
        }
        self.clients.check()?;
        for id in 0..self.faults.len() {
            if !self.faults[id].behind.is_empty() {
                self.service.hurry();
                let status = self.service.board.lock().members[id].status.clone();
                // A leader lacks nothing, although its index may have begun anew.
                let applied =
                    if status.leads && self.service.point.has_rolling_restart() { u64::MAX } else { status.applied };
                let reached = if status.serves { self.faults[id].catch_up(applied, 0) } else { Vec::new() };
                reached.into_iter().for_each(|kind| self.note(kind, id));
            }
        }
        self.network.check()
    }

    fn load_stopped_at(&self) -> Option<Nanos> {
        // The command that met the failure was due a moment before it, and is no error of the cluster.
        let at = Nanos(self.service.failed_at()?.0.saturating_sub(FAILURE_MARGIN_NS));
        let keeps_results = self.members.is_none() || self.service.point.has_rolling_restart();
        (keeps_results && at > self.service.control.window()?.from + FAILURE_MARGIN_NS).then_some(at)
    }

    fn end(mut self: Box<Self>) -> Result<ClusterReport, DriveError> {
        self.read_members();
        self.service.control.stop();
        let mut nodes: Vec<_> = (0..self.faults.len()).map(|id| self.member_report(id)).collect();
        let elsewhere = if self.hosted_clients.is_empty() { nodes.len() } else { self.service.point.nodes() };
        let (clients, staleness) = self.end_clients()?;
        nodes.extend(clients);
        let elsewhere_cpu_ns =
            nodes[..elsewhere].iter().map(|node| node.usage.cpu_ns).chain(self.driver_ns().map(|it| it[0])).sum();
        let hosts = self.members.as_mut().map_or(Ok(None), |members| members.hosts_report(&self.service.point, &nodes));
        let hosts = hosts.map_err(|error| self.failed(error))?;
        (0..self.faults.len()).for_each(|id| self.end_sync_delay(id));
        let mut history = std::mem::take(&mut *self.service.history.lock());
        // Each operation may have begun and ended this much outside of its recorded times.
        let clock_error_ns = hosts.as_ref().map_or(0, |hosts| hosts.client_clock_error_ns);
        for operation in &mut history {
            operation.sent_ns = operation.sent_ns.saturating_sub(clock_error_ns);
            operation.answered_ns = operation.answered_ns.map(|ns| ns + clock_error_ns);
        }
        let report = SystemReport { staleness, ..self.report() };
        let (mut read_back, read_error) =
            match self.service.failure().map_or_else(|| self.check_still_serving(), |_| Ok(())) {
                Ok(()) if self.is_checked => self.read_back(&mut history),
                served => (ReadBack::default(), served.err()),
            };
        let watchers = self.watchers.end(&self.service, &history);
        if read_back.reads.is_some()
            && self.service.failure().is_none()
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
        drop(self.clients.join());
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
