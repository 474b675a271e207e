//! Results of one run of one point.

use std::time::SystemTime;

use hdrhistogram::Histogram;
use quorumbench_node::measure::{OperationRecording, Recording, Staleness, Timeline, Window};
use quorumbench_node::replica::node::NodeStats;
use quorumbench_protocols::NodeId;

use super::{Evidence, FaultPlan, FaultReport, Offer, observed, reports};
use crate::check::witness::Trace;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::event::Event;
use crate::cluster::reports::node_report::{Memory, NodeReport, Timings, Usage};
use crate::cluster::reports::system::SystemReport;
use crate::host::Interference;
use crate::packets::PacketsReport;
use crate::process::error::DriveError;
use crate::remote::HostsReport;
use crate::spec::Point;

/// Results of one run of one point.
#[derive(Clone, Debug)]
pub struct Outcome {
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
    /// Length of the window.
    pub window_ns: u64,
    /// Time when the window closed; in virtual time, when it was simulated.
    pub window_closed: SystemTime,
}

impl Outcome {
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
    pub fn client_core_wait(&self) -> Option<f64> {
        self.clients.core_wait_ns.map(|waited_ns| waited_ns as f64 / self.window_ns as f64)
    }
}

/// Results of all nodes of a cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterReport {
    /// Reports by node id.
    pub(crate) nodes: Vec<NodeReport>,
    /// CPU time of all other processes in the window.
    pub(crate) elsewhere_cpu_ns: u64,
    /// Observations on other hosts, if the nodes ran there.
    pub(crate) hosts: Option<HostsReport>,
    /// Statistics and lateness of emulated links that carry real packets.
    pub(crate) packets: Option<(PacketsReport, Histogram<u64>)>,
    pub(crate) system: Option<SystemReport>,
    /// An error that has left the measurements intact.
    pub(crate) failure: Option<DriveError>,
    /// The longest wait of a client, or for a member. [`Self::outcome`] finds it, if the point has a timeline.
    pub(crate) longest_wait_ns: u64,
}

impl ClusterReport {
    pub(crate) fn elections(&self) -> u64 {
        self.nodes.iter().flat_map(|node| &node.leading).map(|leading| leading.elections).sum()
    }

    /// Returns the slots that all groups decided in the window. If no replica has all groups, they follow from the slots of all
    /// copies, and are too few by those that a replica missed while it was down.
    pub(crate) fn slots(&self, point: &Point) -> u64 {
        let of_nodes = self.nodes.iter().take(point.replica_nodes()).map(|node| node.stats).enumerate();
        let replicas = point.by_replica(of_nodes, NodeStats::plus);
        if point.has_partial_replicas() {
            return replicas.iter().map(|stats| stats.slots).sum::<u64>() / point.copies() as u64;
        }
        replicas.iter().max_by_key(|stats| stats.commands).map_or(0, |stats| stats.slots)
    }

    /// Returns the outcome of `point` in virtual time, and the trace; `None` if no client began. On a real machine, the
    /// caller replaces the figures that it has measured there.
    pub(crate) fn outcome(&mut self, point: &Point, plan: FaultPlan, control: &Control) -> Option<(Outcome, Trace)> {
        let window = control.window()?;
        let events = control.events(&plan.events);
        let mut recordings = self.nodes.iter_mut().filter_map(|node| node.recording.take());
        let mut recording = recordings.next()?;
        recordings.for_each(|more| recording.merge(&more));
        let mut recording = recording.with(control.past().within(window));
        let timeline = recording.timeline.as_deref_mut();
        let faults = timeline.map(|timeline| self.faults(point, plan, window, timeline, &events));
        let timings: Timings = self.nodes.iter().flat_map(|node| &node.timings).sum();
        let (packets, packet_lateness) = self.packets.take().unzip();
        let (replicas, clients) = self.nodes.split_at(point.replica_nodes());
        let stats = replicas.iter().map(|node| node.stats);
        let outcome = Outcome {
            recording,
            replicas: usage(replicas),
            clients: usage(clients),
            process_cpu_ns: usage(&self.nodes).cpu_ns,
            interference: None,
            memory: Memory { replica_rss_bytes: peak_rss_bytes(replicas), client_rss_bytes: peak_rss_bytes(clients) },
            busiest: stats.clone().max_by_key(|stats| stats.commands)?,
            together: stats.reduce(NodeStats::plus)?,
            totals: replicas.iter().map(|node| node.total).collect(),
            groups_led: replicas.iter().map(|node| node.groups_led).collect(),
            log_writes: timings.log_writes,
            lateness: packet_lateness.unwrap_or(timings.lateness),
            staleness: timings.staleness.map(|staleness| *staleness),
            packets,
            events,
            faults: faults.unwrap_or_default(),
            // Each node has a virtual core of its own.
            cores: usize::MAX,
            window_ns: window.length_ns(),
            window_closed: SystemTime::now(),
        };
        let mut trace = Trace::default();
        for (id, node) in (0..).zip(&mut self.nodes) {
            trace.add_replica(NodeId(id), std::mem::take(&mut node.applied));
            trace.clients.append(&mut node.asked);
        }
        if let Some(hosts) = &self.hosts {
            trace.allow_clock_errors(hosts.client_clock_error_ns);
        }
        Some((outcome, trace))
    }

    /// Merges the clients' recordings of operations; `None` for a load without keys.
    pub(crate) fn take_operations(&mut self) -> Option<OperationRecording> {
        let mut recordings = self.nodes.iter_mut().filter_map(|node| node.operations.take());
        let mut all = *recordings.next()?;
        recordings.for_each(|more| all.merge(&more));
        Some(all)
    }

    /// Returns the reports of a plan's faults, and adds the service after each to the timeline.
    fn faults(
        &mut self,
        point: &Point,
        plan: FaultPlan,
        window: Window,
        timeline: &mut Timeline,
        events: &[Event],
    ) -> Vec<FaultReport> {
        let done = plan.into_done();
        let clock_error_ns = self.hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns);
        let faults = reports(&done, point, window, timeline, events, clock_error_ns);
        let offer = Offer::of(point, &faults);
        let writes: Vec<&[u64]> = self.nodes[..point.replica_nodes()].iter().map(|node| &node.writes[..]).collect();
        let evidence = Evidence {
            point,
            window,
            timeline,
            events,
            faults: &faults,
            done: &done,
            offer: offer.as_ref(),
            writes: &writes,
        };
        let (effects, others) = evidence.effects();
        let faults = (0..faults.len()).map(|index| evidence.with_recovery(index, &effects, &others)).collect();
        self.longest_wait_ns = evidence.longest_wait_ns();
        (timeline.effects, timeline.other_outages) = (effects, others);
        match &self.system {
            Some(system) if point.observes_faults() => {
                let waits = system.by_member.waits.iter().map(|wait| wait.length_within(window));
                self.longest_wait_ns = waits.fold(self.longest_wait_ns, u64::max);
                observed::of(system, window, timeline)
            }
            _ => faults,
        }
    }
}

fn usage(nodes: &[NodeReport]) -> Usage {
    nodes.iter().map(|node| node.usage).fold(Usage::default(), Usage::plus)
}

fn peak_rss_bytes(nodes: &[NodeReport]) -> Option<u64> {
    nodes.iter().filter_map(|node| node.peak_rss_bytes).max()
}
