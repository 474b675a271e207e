//! Results of one run of one point.

use std::time::SystemTime;

use hdrhistogram::Histogram;
use quorumbench_protocols::NodeId;

use super::control::Event;
use super::faults::{self, FaultPlan, FaultReport};
use super::node_report::{Memory, NodeReport, Timings, Usage};
use crate::check::witness::{ClientTrace, ReplicaTrace, Trace};
use crate::host::Interference;
use crate::measure::{Past, Recording, Staleness, Window};
use crate::packets::PacketsReport;
use crate::remote::HostsReport;
use crate::replica::node::NodeStats;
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
    /// Statistics in the window of the replica that delivered most commands.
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
    /// Time when the window closed; in virtual time, when it was computed.
    pub window_closed: SystemTime,
}

impl Outcome {
    /// Returns the longest wait of a client's thread for a core, as a share of the window.
    pub fn client_core_wait(&self) -> Option<f64> {
        self.clients.core_wait_ns.map(|waited_ns| waited_ns as f64 / self.window_ns as f64)
    }
}

/// Results of all nodes of a cluster.
#[derive(Debug, Default)]
pub(super) struct ClusterReport {
    /// Merged recordings of the clients; `None` if no client began.
    pub(super) recording: Option<Recording>,
    pub(super) replicas: Usage,
    pub(super) clients: Usage,
    pub(super) busiest: NodeStats,
    pub(super) together: NodeStats,
    pub(super) totals: Vec<NodeStats>,
    /// Consensus groups led when the window opened and when it closed, by replica.
    pub(super) groups_led: Vec<[u32; 2]>,
    /// Durations measured by all nodes.
    pub(super) timings: Timings,
    /// CPU time of all other processes in the window.
    pub(super) elsewhere_cpu_ns: u64,
    pub(super) memory: Memory,
    /// Observations on other hosts, if the nodes ran there.
    pub(super) hosts: Option<HostsReport>,
    /// Statistics of emulated links that carry real packets; `None` without any.
    pub(super) packets: Option<PacketsReport>,
    /// Empty unless traces were kept.
    pub(super) trace: Trace,
}

impl ClusterReport {
    /// Adds replica `id`, with a trace for each group and life.
    pub(super) fn add_replica(
        &mut self,
        id: NodeId,
        report: &NodeReport,
        timings: &Timings,
        traces: impl IntoIterator<Item = ReplicaTrace>,
    ) {
        self.timings.add(timings);
        self.replicas = self.replicas.plus(report.usage);
        self.busiest = std::cmp::max_by_key(self.busiest, report.stats, |stats| stats.commands);
        self.together = self.together.plus(report.stats);
        self.totals.push(report.total);
        self.groups_led.push(report.groups_led);
        self.trace.add_replica(id, traces);
    }

    /// Adds the statistics of links that carried packets.
    pub(super) fn add_packets(&mut self, packets: Option<(PacketsReport, Histogram<u64>)>) {
        if let Some((packets, lateness)) = packets {
            self.packets = Some(packets);
            self.timings.lateness.add(&lateness).expect("all have the same bounds");
        }
    }

    pub(super) fn add_client(
        &mut self,
        report: &NodeReport,
        timings: &Timings,
        recording: Option<Recording>,
        traces: Vec<ClientTrace>,
    ) {
        self.timings.add(timings);
        self.clients = self.clients.plus(report.usage);
        self.trace.clients.extend(traces);
        match (&mut self.recording, recording) {
            (Some(sum), Some(more)) => sum.merge(&more),
            (none, first) => *none = none.take().or(first),
        }
    }

    /// Returns the outcome of `point` in virtual time, and the trace; `None` if no client began. On a real machine, the
    /// caller replaces the figures that it has measured there.
    pub(super) fn outcome(
        self,
        point: &Point,
        window: Window,
        plan: FaultPlan,
        past: Past,
        mut events: Vec<Event>,
    ) -> Option<(Outcome, Trace)> {
        events.extend(plan.events.iter().map(|&event| Event::new(event, window.from)));
        events.sort_by_key(|event| event.at_ns);
        let recording = self.recording?.with(past);
        let timeline = recording.timeline.as_deref();
        let faults = timeline.map(|timeline| faults::reports(plan, point, window, timeline, &events));
        let outcome = Outcome {
            recording,
            replicas: self.replicas,
            clients: self.clients,
            process_cpu_ns: self.replicas.cpu_ns + self.clients.cpu_ns,
            interference: None,
            memory: self.memory,
            busiest: self.busiest,
            together: self.together,
            totals: self.totals,
            groups_led: self.groups_led,
            log_writes: self.timings.log_writes,
            lateness: self.timings.lateness,
            staleness: self.timings.staleness.map(|staleness| *staleness),
            packets: self.packets,
            events,
            faults: faults.unwrap_or_default(),
            // Each node has a virtual core of its own.
            cores: usize::MAX,
            window_ns: window.length_ns(),
            window_closed: SystemTime::now(),
        };
        Some((outcome, self.trace))
    }
}
