//! Sums up the reports of a cluster that has ended.

use std::time::SystemTime;

use hdrhistogram::Histogram;
use quorumbench_config::spec::{Fault, Point};
use quorumbench_machines::host::{self, Interference};
use quorumbench_machines::packets::PacketsReport;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::remote::HostsReport;
use quorumbench_node::measure::{OperationRecording, Outage, Recording, Staleness};
use quorumbench_node::replica::node::NodeStats;

use super::conductor::Conducted;
use super::faults::downtime::{Downtime, LongestWait};
use super::faults::outcome::ClusterReport;
use super::faults::{FaultPlan, FaultReport, Offer};
use super::nodes::layout::CpuLayout;
use super::real::sharing::{MachineUse, QuotaUse};
use super::reports::connections::Connection;
use super::reports::control::Control;
use super::reports::event::{Event, EventKind};
use super::reports::node_report::{Memory, NodeReport, Timings, Usage};
use super::reports::peer_traffic::PeerTraffic;
use super::reports::regions::RegionTimes;
use super::reports::stages::Stages;
use super::reports::stalls::{Stall, Stalls};
use super::reports::system::SystemReport;
use super::reports::utilisation::NodeUses;
use super::reports::work::Work;
use crate::check::witness::Trace;

/// All results of one run of one point.
#[derive(Debug)]
pub struct Measured {
    /// Merged recordings of all clients.
    pub recording: Recording,
    /// Resources that all replicas used in the window.
    pub replicas: Usage,
    /// Resources that all clients used in the window.
    pub clients: Usage,
    /// CPU time that all participating processes used in the window, whichever thread used it. The last moments of a killed
    /// process are missing.
    pub process_cpu_ns: u64,
    /// Time that other processes took on the cores in the window; `None` in virtual time, and where the kernel does not say.
    pub interference: Option<Interference>,
    /// Peak memory of the nodes' processes.
    pub memory: Memory,
    /// Statistics in the window of the replica that delivered most commands. With `cluster.cores`, each core counts as one.
    pub busiest: NodeStats,
    /// Statistics of all replicas in the window, added up.
    pub together: NodeStats,
    /// Statistics of each replica from its start to the end of the point.
    pub totals: Vec<NodeStats>,
    /// Consensus groups that each replica led when the window opened, and when it closed; 0 while it was down.
    pub groups_led: Vec<[u32; 2]>,
    /// Durations of all log writes to disk in the window; empty without any.
    pub log_writes: Histogram<u64>,
    /// Lateness of frames or packets that emulated links released, in nanoseconds: of each frame in the whole point, or of
    /// each packet in the window. Empty without emulation.
    pub lateness: Histogram<u64>,
    /// Staleness of replicas that merge; `None` for other protocols.
    pub staleness: Option<Staleness>,
    /// Statistics of emulated links that carry real packets; `None` without any.
    pub packets: Option<PacketsReport>,
    /// Events, in order of time.
    pub events: Vec<Event>,
    /// Effects of each fault, in the order in which the faults were given.
    pub faults: Vec<FaultReport>,
    /// Number of cores that the threads shared.
    pub cores: usize,
    /// Length of the warm-up.
    pub warmup_ns: u64,
    /// Length of the window.
    pub window_ns: u64,
    /// Time when the window closed; in virtual time, when it was simulated.
    pub window_closed: SystemTime,
    /// Every request, answer and applied command; empty unless the run was traced.
    pub trace: Trace,
    /// The slots that all groups decided in the window.
    pub slots: u64,
    /// `None` unless the point ran over several hosts.
    pub hosts: Option<HostsReport>,
    pub stalls: Vec<Stall>,
    /// `None` if no command was due.
    pub stages: Option<Stages>,
    pub nodes: NodeUses,
    /// Empty unless the nodes crossed a real network, or one that emulates packets.
    pub connections: Vec<Connection>,
    /// `None` unless the point pinned its threads on this machine.
    pub layout: Option<CpuLayout>,
    /// `None` unless a CPU quota throttled this machine's nodes.
    pub quota: Option<QuotaUse>,
    /// The work of each replica, with its CPU time without polling.
    pub work: Vec<(Work, u64)>,
    pub regions: Vec<RegionTimes>,
    /// `None` for a load without keys.
    pub operations: Option<OperationRecording>,
    /// The longest outage that no fault began.
    pub other_outage: Option<Outage>,
    /// `None` for a point that can have no faults.
    pub longest_wait: Option<LongestWait>,
    /// The measurements of each node that only its family reads.
    pub notes: Vec<Vec<u8>>,
    /// The protocol's own counters, for each node.
    pub counts: Vec<quorumbench_node::replica::node::Counts>,
    /// The elections that replicas won in the window, in all groups, since their last restart.
    pub elections: u64,
    /// The events of a simulation, which measure its work on any machine; 0 in real time.
    pub simulated_events: u64,
    pub(crate) peer_traffic: PeerTraffic,
    /// `None` unless the point's protocol is a system.
    pub system: Option<SystemReport>,
    /// The error for which these results are only partial. Only a drill, which cannot be repeated, or a rolling restart has one.
    pub failure: Option<DriveError>,
}

impl Measured {
    /// Returns the number of threads that the nodes of `point` shared; `None` if each had its own.
    pub fn shared_threads(&self, point: &Point) -> Option<usize> {
        let had_faults = self.recording.timeline.is_some();
        (!had_faults && point.shares_threads()).then(|| self.cores.min(point.nodes()))
    }

    /// Returns the mean rate that an open loop offered in the window.
    pub fn offered_per_s(&self, point: &Point) -> Option<f64> {
        Offer::of(point, &self.faults).map(|offer| offer.per_second(0..self.window_ns))
    }

    /// Returns the commands due in the window that a leader turned away for good. They alone have no response time.
    pub fn shed(&self, point: &Point) -> u64 {
        if point.sheds() { self.recording.tally.intended - self.recording.response.len() } else { 0 }
    }

    /// Returns the longest wait of a client's thread for a core, as a share of the window.
    pub(crate) fn client_core_wait(&self) -> Option<f64> {
        self.clients.core_wait_ns.map(|waited_ns| waited_ns as f64 / self.window_ns as f64)
    }

    /// Returns the error of the last command in the window that a system has failed, if there was any.
    pub fn server_error(&self) -> Option<&str> {
        self.system.as_ref()?.last_error.as_deref().filter(|_| self.recording.tally.unanswered > 0)
    }

    pub(super) fn of(
        point: &Point,
        faults: &[Fault],
        mut report: ClusterReport,
        Conducted { machine, window_closed, plan, is_cut_short }: Conducted,
        control: &Control,
        layout: Option<CpuLayout>,
    ) -> Result<Self, DriveError> {
        let [finished, steps] = plan.rolling_steps();
        let failure = match report.failure.take() {
            Some(error) if !point.observes_faults() && steps == 0 => return Err(error),
            None if finished < steps => Some(DriveError::at("the rolling restart")(std::io::Error::other(format!(
                "only {finished} of its {steps} steps had finished when the window closed; leave out `run.duration`, or lower the \
                 load so that replicas can catch up"
            )))),
            None if is_cut_short && !point.lasts_until_stopped() => Some(DriveError::Interrupted),
            failure => failure,
        };
        let mut measured =
            Self::of_reports(point, faults, &mut report, plan, control).ok_or(DriveError::Interrupted)?;
        measured.failure = failure;
        measured.layout = layout;
        if !point.is_virtual() {
            measured.add_machine(&machine, report.elsewhere_cpu_ns, window_closed);
        }
        Ok(measured)
    }

    /// Returns the figures as they are in virtual time; `None` if no client began.
    fn of_reports(
        point: &Point,
        faults: &[Fault],
        report: &mut ClusterReport,
        plan: FaultPlan,
        control: &Control,
    ) -> Option<Self> {
        let window = control.window()?;
        let longest_wait = control.longest_wait().map(|wait| (wait, window));
        // This reads the clients' recordings, so it comes before they are taken.
        let regions = RegionTimes::all(point, &report.nodes);
        let events = control.events(&plan.events);
        let mut recording = report.take_recording(control)?;
        let timeline = recording.timeline.as_deref_mut();
        let fault_reports = timeline.map(|timeline| report.faults(point, plan, window, timeline, &events));
        let trace = report.take_trace();
        let operations = report.take_operations();
        let notes = report.nodes.iter_mut().map(|node| std::mem::take(&mut node.notes)).collect();
        let timings: Timings = report.nodes.iter().flat_map(|node| &node.timings).sum();
        let (packets, packet_lateness) = report.packets.take().unzip();
        let (replicas, clients) = report.nodes.split_at(point.replica_nodes());
        let stats = replicas.iter().map(|node| node.stats);
        let has_election = events.iter().any(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
        let Stalls(stalls) = report.nodes.iter().map(|node| &node.stalls).collect();
        let clock_error_ns = report.hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns);
        let downtime = Downtime { point, recording: &recording, events: &events };
        Some(Self {
            replicas: usage(replicas),
            clients: usage(clients),
            process_cpu_ns: usage(&report.nodes).cpu_ns,
            interference: None,
            memory: Memory { replica_rss_bytes: peak_rss_bytes(replicas), client_rss_bytes: peak_rss_bytes(clients) },
            busiest: stats.clone().max_by_key(|stats| stats.commands)?,
            together: stats.reduce(NodeStats::plus)?,
            totals: replicas.iter().map(|node| node.total).collect(),
            groups_led: replicas.iter().map(|node| node.groups_led).collect(),
            log_writes: timings.log_writes,
            lateness: packet_lateness.unwrap_or(timings.lateness),
            staleness: timings.staleness.map(|it| *it).or_else(|| report.system.as_mut()?.staleness.take()),
            faults: fault_reports.unwrap_or_default(),
            // Each node has a virtual core of its own.
            cores: usize::MAX,
            warmup_ns: control.begun().map_or(0, |begun| window.from.saturating_since(begun.load_from)),
            window_ns: window.length_ns(),
            window_closed: SystemTime::now(),
            slots: report.slots(point),
            stages: Stages::of(point, &report.nodes, &recording, faults.is_empty() && !has_election),
            nodes: NodeUses::of(point, &report.nodes, window.length_ns()),
            connections: Connection::all(point, &report.nodes, clock_error_ns),
            work: replicas.iter().map(|node| (Work::of(node), node.usage.cpu_ns)).collect(),
            other_outage: downtime
                .other_outage(longest_wait)
                .filter(|outage| !waits_for_lost_requests(point, report.system.as_ref(), outage)),
            longest_wait: downtime.longest_wait(report.longest_wait_ns),
            counts: report.nodes.iter().map(|node| node.counts.clone()).collect(),
            elections: report.elections(),
            simulated_events: report.simulated_events,
            peer_traffic: report
                .nodes
                .iter()
                .map(|node| node.peer_traffic)
                .reduce(PeerTraffic::plus)
                .unwrap_or_default(),
            hosts: report.hosts.take(),
            system: report.system.take(),
            layout: None,
            quota: None,
            failure: None,
            recording,
            packets,
            events,
            trace,
            stalls,
            regions,
            operations,
            notes,
        })
    }

    /// Replaces the figures of virtual time by those that were measured on real machines.
    fn add_machine(&mut self, machine: &MachineUse, elsewhere_cpu_ns: u64, window_closed: SystemTime) {
        // This process may run on none of the hosts.
        let has_no_node = self.hosts.as_ref().is_some_and(|hosts| !hosts.has_clients_here);
        self.process_cpu_ns = if has_no_node { 0 } else { machine.process_cpu_ns } + elsewhere_cpu_ns;
        self.window_closed = window_closed;
        if let Some(hosts) = &self.hosts {
            (self.interference, self.cores) = (hosts.interference, hosts.cores);
            return;
        }
        let mover_cpu_ns = self.packets.as_ref().and_then(|packets| packets.effort).map_or(0, |effort| effort.cpu_ns);
        self.interference = machine.interference(self.layout.as_ref(), &self.nodes, self.process_cpu_ns + mover_cpu_ns);
        self.cores = host::core_ids().len();
        self.quota = machine.quota(self.process_cpu_ns, self.window_ns);
    }
}

fn usage(nodes: &[NodeReport]) -> Usage {
    nodes.iter().map(|node| node.usage).fold(Usage::default(), Usage::plus)
}

fn peak_rss_bytes(nodes: &[NodeReport]) -> Option<u64> {
    nodes.iter().filter_map(|node| node.peak_rss_bytes).max()
}

/// Returns whether a closed loop was only silent because each of its users waited for a request that the system had lost.
fn waits_for_lost_requests(point: &Point, system: Option<&SystemReport>, outage: &Outage) -> bool {
    let Some(lost_after) = system.and_then(|system| system.trial.warm_up.lost_after) else { return false };
    let timeout = point.load.timeout.unwrap_or(lost_after);
    !point.load.arrival.is_open() && u128::from(outage.length_ns) <= 2 * timeout.as_nanos()
}
