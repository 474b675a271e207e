//! Sums up the reports of a cluster that has ended.

use std::time::SystemTime;

use quorumbench_node::measure::{OperationRecording, Outage};

use super::conductor::Conducted;
use super::faults::downtime::LongestWait;
use super::faults::outcome::{ClusterReport, Outcome};
use super::nodes::layout::CpuLayout;
use super::real::sharing::{MachineUse, QuotaUse};
use super::reports::connections::Connection;
use super::reports::control::Control;
use super::reports::event::EventKind;
use super::reports::peer_traffic::PeerTraffic;
use super::reports::regions::RegionTimes;
use super::reports::stages::Stages;
use super::reports::stalls::{Stall, Stalls};
use super::reports::system::SystemReport;
use super::reports::utilisation::NodeUses;
use super::reports::work::Work;
use crate::check::witness::Trace;
use crate::host;
use crate::process::error::DriveError;
use crate::remote::HostsReport;
use crate::spec::{Fault, Point};

/// All results of one run of one point.
pub struct Measured {
    pub outcome: Outcome,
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
    pub(crate) notes: Vec<Vec<u8>>,
    /// The protocol's own counters, for each node.
    pub counts: Vec<quorumbench_node::replica::node::Counts>,
    /// The elections that replicas won in the window, in all groups, since their last restart.
    pub(crate) elections: u64,
    pub(crate) peer_traffic: PeerTraffic,
    /// `None` unless the point's protocol is a system.
    pub(crate) system: Option<SystemReport>,
    /// The error for which these results are only partial.
    pub failure: Option<DriveError>,
}

impl Measured {
    /// Returns the error of the last command in the window that a system has failed, if there was any.
    pub(crate) fn server_error(&self) -> Option<&str> {
        self.system.as_ref()?.last_error.as_deref().filter(|_| self.outcome.recording.tally.unanswered > 0)
    }

    pub(super) fn of(
        point: &Point,
        faults: &[Fault],
        mut report: ClusterReport,
        Conducted { machine, window_closed, plan, is_cut_short }: Conducted,
        control: &Control,
        layout: Option<CpuLayout>,
    ) -> Result<Self, DriveError> {
        let failure = match report.failure.take() {
            Some(error) if !point.observes_faults() => return Err(error),
            None if is_cut_short && !point.lasts_until_stopped() => Some(DriveError::Interrupted),
            failure => failure,
        };
        let longest_wait = control.longest_wait().zip(control.window());
        // These read the clients' recordings, which the outcome then takes.
        let regions = RegionTimes::all(point, &report.nodes);
        let operations = report.take_operations();
        let (outcome, trace) = report.outcome(point, plan, control).ok_or(DriveError::Interrupted)?;
        let has_election = outcome.events.iter().any(|event| event.kind == EventKind::Leader && event.at_ns >= 0);
        let Stalls(stalls) = report.nodes.iter().map(|node| &node.stalls).collect();
        let clock_error_ns = report.hosts.as_ref().map_or(0, |hosts| hosts.clock_error_ns);
        let replicas = report.nodes.iter().take(point.replica_nodes());
        let mut measured = Self {
            slots: report.slots(point),
            stages: Stages::of(point, &report.nodes, &outcome.recording, faults.is_empty() && !has_election),
            nodes: NodeUses::of(point, &report.nodes, outcome.window_ns),
            connections: Connection::all(point, &report.nodes, clock_error_ns),
            work: replicas.map(|node| (Work::of(node), node.usage.cpu_ns)).collect(),
            other_outage: outcome
                .other_outage(point, longest_wait)
                .filter(|outage| !waits_for_lost_requests(point, report.system.as_ref(), outage)),
            longest_wait: outcome.longest_wait(point, report.longest_wait_ns),
            notes: report.nodes.iter_mut().map(|node| std::mem::take(&mut node.notes)).collect(),
            counts: report.nodes.iter().map(|node| node.counts.clone()).collect(),
            elections: report.elections(),
            peer_traffic: report
                .nodes
                .iter()
                .map(|node| node.peer_traffic)
                .reduce(PeerTraffic::plus)
                .unwrap_or_default(),
            hosts: report.hosts,
            system: report.system,
            quota: None,
            outcome,
            trace,
            layout,
            stalls,
            regions,
            operations,
            failure,
        };
        if !point.is_virtual() {
            measured.add_machine(point, &machine, report.elsewhere_cpu_ns, window_closed);
        }
        Ok(measured)
    }

    /// Replaces the figures of virtual time by those that were measured on real machines.
    fn add_machine(&mut self, point: &Point, machine: &MachineUse, elsewhere_cpu_ns: u64, window_closed: SystemTime) {
        let Self { outcome, hosts, layout, nodes, quota, .. } = self;
        // This process may run on none of the hosts.
        let has_no_node = hosts.is_some() && !point.cluster.protocol.info().has_clients_here;
        outcome.process_cpu_ns = if has_no_node { 0 } else { machine.process_cpu_ns } + elsewhere_cpu_ns;
        outcome.window_closed = window_closed;
        if let Some(hosts) = hosts {
            (outcome.interference, outcome.cores) = (hosts.interference, hosts.cores);
            return;
        }
        let mover_cpu_ns =
            outcome.packets.as_ref().and_then(|packets| packets.effort).map_or(0, |effort| effort.cpu_ns);
        outcome.interference = machine.interference(layout.as_ref(), nodes, outcome.process_cpu_ns + mover_cpu_ns);
        outcome.cores = host::core_ids().len();
        *quota = machine.quota(outcome.process_cpu_ns, outcome.window_ns);
    }
}

/// Returns whether a closed loop was only silent because each of its users waited for a request that the system had lost.
fn waits_for_lost_requests(point: &Point, system: Option<&SystemReport>, outage: &Outage) -> bool {
    let Some(lost_after) = system.and_then(|system| system.trial.warm_up.lost_after) else { return false };
    let timeout = point.load.timeout.unwrap_or(lost_after);
    !point.load.arrival.is_open() && u128::from(outage.length_ns) <= 2 * timeout.as_nanos()
}
