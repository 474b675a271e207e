//! Reports of single nodes and of a whole cluster.

use std::time::SystemTime;

use hdrhistogram::Histogram;
use quorumbench_protocols::NodeId;

use super::faults::{self, FaultPlan};
use super::hosts::HostsReport;
use super::node_report::{NodeReport, Timings};
use super::packets::PacketsReport;
use super::{Event, Memory, Outcome, Usage};
use crate::check::witness::{ClientTrace, ReplicaTrace, Trace};
use crate::measure::{Past, Recording, Window};
use crate::replica::node::NodeStats;
use crate::spec::Point;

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
