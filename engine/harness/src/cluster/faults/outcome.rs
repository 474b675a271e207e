//! The reports of all nodes of a cluster that has ended.

use hdrhistogram::Histogram;
use quorumbench_config::spec::Point;
use quorumbench_machines::packets::PacketsReport;
use quorumbench_machines::process::error::DriveError;
use quorumbench_machines::remote::HostsReport;
use quorumbench_node::measure::{OperationRecording, Recording, Timeline, Window};
use quorumbench_node::replica::node::NodeStats;
use quorumbench_protocols::NodeId;

use super::{Evidence, FaultPlan, FaultReport, Offer, observed, report};
use crate::check::witness::Trace;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::event::Event;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::system::SystemReport;

/// Results of all nodes of a cluster.
#[derive(Debug, Default)]
pub struct ClusterReport {
    /// Reports by node id.
    pub nodes: Vec<NodeReport>,
    /// CPU time of all other processes in the window.
    pub elsewhere_cpu_ns: u64,
    /// Observations on other hosts, if the nodes ran there.
    pub hosts: Option<HostsReport>,
    /// Statistics and lateness of emulated links that carry real packets.
    pub packets: Option<(PacketsReport, Histogram<u64>)>,
    pub system: Option<SystemReport>,
    /// An error that has left the measurements intact.
    pub failure: Option<DriveError>,
    /// The longest outage, however short. [`Self::faults`] finds it, if the point has a timeline.
    pub longest_wait_ns: u64,
    /// The events of a simulation; 0 in real time.
    pub simulated_events: u64,
}

impl ClusterReport {
    pub fn elections(&self) -> u64 {
        self.nodes.iter().flat_map(|node| &node.leading).map(|leading| leading.elections).sum()
    }

    /// Returns the slots that all groups decided in the window. If no replica has all groups, they follow from the slots of all
    /// copies, and are too few by those that a replica missed while it was down.
    pub fn slots(&self, point: &Point) -> u64 {
        let of_nodes = self.nodes.iter().take(point.replica_nodes()).map(|node| node.stats).enumerate();
        let replicas = point.by_replica(of_nodes, NodeStats::plus);
        if point.has_partial_replicas() {
            return replicas.iter().map(|stats| stats.slots).sum::<u64>() / point.copies() as u64;
        }
        replicas.iter().max_by_key(|stats| stats.commands).map_or(0, |stats| stats.slots)
    }

    /// Merges the clients' recordings; `None` if no client began.
    pub(crate) fn take_recording(&mut self, control: &Control) -> Option<Recording> {
        let window = control.window()?;
        let mut recordings = self.nodes.iter_mut().filter_map(|node| node.recording.take());
        let mut recording = recordings.next()?;
        recordings.for_each(|more| recording.merge(&more));
        Some(recording.with(control.past().within(window)))
    }

    pub(crate) fn take_trace(&mut self) -> Trace {
        let mut trace = Trace::default();
        for (id, node) in (0..).zip(&mut self.nodes) {
            trace.add_replica(NodeId(id), std::mem::take(&mut node.applied));
            trace.clients.append(&mut node.asked);
        }
        if let Some(hosts) = &self.hosts {
            trace.allow_clock_errors(hosts.client_clock_error_ns);
        }
        trace
    }

    /// Merges the clients' recordings of operations; `None` for a load without keys.
    pub(crate) fn take_operations(&mut self) -> Option<OperationRecording> {
        let mut recordings = self.nodes.iter_mut().filter_map(|node| node.operations.take());
        let mut all = *recordings.next()?;
        recordings.for_each(|more| all.merge(&more));
        Some(all)
    }

    /// Returns the reports of a plan's faults, and adds the service after each to the timeline.
    pub fn faults(
        &mut self,
        point: &Point,
        plan: FaultPlan,
        window: Window,
        timeline: &mut Timeline,
        events: &[Event],
    ) -> Vec<FaultReport> {
        let done = plan.into_done();
        let clock_error_ns = self.hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns);
        let faults = report::of(&done, point, window, timeline, events, clock_error_ns);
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
        let (effects, others, longest_wait_ns) = evidence.effects();
        let faults = (0..faults.len()).map(|index| evidence.with_recovery(index, &effects, &others)).collect();
        self.longest_wait_ns = longest_wait_ns;
        (timeline.effects, timeline.other_outages) = (effects, others);
        match &self.system {
            Some(system) if point.observes_faults() => observed::of(system, window, timeline),
            _ => faults,
        }
    }
}
