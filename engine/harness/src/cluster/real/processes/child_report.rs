//! Collects the messages of a node's process into a report.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::BytesMut;
use parking_lot::Mutex;
use quorumbench_config::spec::Point;
use quorumbench_machines::process::channel::Inlet;
use quorumbench_machines::remote::HeldMessages;
use quorumbench_node::load::command::DrawnCommand;
use quorumbench_node::measure::live::Slot;

use super::message::{NodeFailure, ToConductor};
use crate::check::witness::{Asked, ReplicaTrace, Served};
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::Control;
use crate::cluster::reports::node_report::NodeReport;
use crate::cluster::reports::orders::{AppliedSlots, ReplicaStatus};

/// State of a child during the run, as it last reported.
#[derive(Debug, Default)]
pub(super) struct Shown {
    /// True once the child is set up to end with this process.
    pub(super) attached: AtomicBool,
    /// True once the replica listens.
    pub(super) listening: AtomicBool,
    /// Latest status of the replica.
    pub(super) status: Mutex<ReplicaStatus>,
    /// Live counters of the client, if they are displayed.
    pub(super) slot: Option<Arc<Slot>>,
}

/// The combined messages of one process.
#[derive(Debug, Default)]
pub(super) struct ChildReport {
    pub(super) failure: Option<NodeFailure>,
    /// The latest report, without its long parts.
    pub(super) report: NodeReport,
    /// True if the process ended in good order, with its final report.
    pub(super) is_final: bool,
    /// Slots delivered by the latest partial report; `None` if the replica never began.
    pub(super) applied_slots: Option<AppliedSlots>,
    /// Traces that the agent on another host still holds.
    pub(super) held: Option<HeldMessages>,
    transcript: BytesMut,
    notes: Vec<u8>,
    /// Applied commands by group.
    applied: Vec<ReplicaTrace>,
    /// Commands and reads of a client, with their outcomes, by group.
    asked: BTreeMap<u16, (Vec<Asked>, Vec<Served>)>,
    /// The commands of a client that its seed does not determine, by group.
    scripts: BTreeMap<u16, VecDeque<DrawnCommand>>,
}

impl ChildReport {
    /// Reads messages until the final report, the end of the process, or an invalid message.
    pub(super) fn all(mut inlet: Inlet, control: &Control, shown: &Shown) -> Self {
        let mut heard = Self::default();
        while !heard.is_final {
            match inlet.receive() {
                Ok(Some(message)) => heard.take(message, control, shown),
                Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                    heard.failure = Some(error.into());
                    break;
                }
                // The process has ended, perhaps in the middle of a message.
                Ok(None) | Err(_) => break,
            }
        }
        heard
    }

    /// Adds the traces that the agent holds. Call it after the window, and after the end of the process.
    pub(super) fn fetch_held(&mut self, control: &Control) -> io::Result<()> {
        let Some(held) = self.held.take() else { return Ok(()) };
        held.fetch(|inlet| self.applied = Self::all(inlet, control, &Shown::default()).applied)
    }

    fn take(&mut self, message: ToConductor<'_>, control: &Control, shown: &Shown) {
        match message {
            ToConductor::Attached => shown.attached.store(true, Ordering::Relaxed),
            ToConductor::Listening => shown.listening.store(true, Ordering::Relaxed),
            ToConductor::Begins => self.applied_slots = Some(AppliedSlots::default()),
            ToConductor::ReplicaStatus(status) => *shown.status.lock() = status,
            ToConductor::PartialStats(so_far) => {
                self.report = NodeReport { timings: self.report.timings.take(), ..so_far.report };
                self.report.timings.get_or_insert_default().wrote(&so_far.log_writes);
                self.applied_slots = Some(so_far.applied_slots);
            }
            ToConductor::Seen(seen) => shown.slot.iter().for_each(|slot| slot.write(&seen)),
            ToConductor::Notice(notice) => control.hear(notice),
            ToConductor::Failed(failure) => self.failure = Some(failure),
            ToConductor::Transcript(piece) => self.transcript.extend_from_slice(&piece),
            ToConductor::Notes(piece) => self.notes.extend_from_slice(&piece),
            ToConductor::Past(past) => control.add_past(*past),
            ToConductor::Applied(group, piece) => {
                ReplicaTrace::of_group(&mut self.applied, group).applied.extend_from_slice(&piece);
            }
            ToConductor::Skipped(group, piece) => {
                ReplicaTrace::of_group(&mut self.applied, group).skipped.extend_from_slice(&piece);
            }
            ToConductor::Stored(group, piece) => {
                ReplicaTrace::of_group(&mut self.applied, group).stored.extend_from_slice(&piece);
            }
            ToConductor::Asked(group, piece) => self.asked.entry(group).or_default().0.extend_from_slice(&piece),
            ToConductor::Served(group, piece) => self.asked.entry(group).or_default().1.extend_from_slice(&piece),
            ToConductor::Script(group, piece) => self.scripts.entry(group).or_default().extend(&*piece),
            ToConductor::NodeReport(report) => (self.report, self.is_final) = (*report, true),
        }
    }

    /// Returns the report of `setup`'s node, with its long parts, and with that of its `earlier` incarnations.
    pub(super) fn into_report(mut self, earlier: Option<NodeReport>, setup: NodeSetup, point: &Point) -> NodeReport {
        let mut report = NodeReport { applied: self.applied, notes: self.notes, ..self.report };
        // The process belongs to this node alone, so count all of its threads, and the kernel's work for them.
        report.usage.cpu_ns = report.process_cpu_ns.saturating_sub(report.usage.counters.polling_cpu_ns);
        if let Some(transactions) = report.recording.as_mut().and_then(|recording| recording.transactions.as_mut()) {
            transactions.transcript = self.transcript;
        }
        if !setup.is_replica(point) {
            // The client's commands are drawn again from its seed; only their outcomes were sent.
            report.asked = setup.client(point).take_traces();
            for trace in &mut report.asked {
                (trace.asked, trace.served) = self.asked.remove(&trace.group).unwrap_or_default();
                trace.commands.script = self.scripts.remove(&trace.group).unwrap_or_default();
            }
        } else if setup.record.trace {
            // Groups in which the replica applied nothing have an empty trace.
            for group in point.groups_of(setup.id()) {
                ReplicaTrace::of_group(&mut report.applied, group);
            }
        }
        match earlier {
            Some(earlier) => earlier.followed_by(report),
            None => report,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;
    use quorumbench_node::replica::node::NodeStats;
    use quorumbench_transports::{Clock, Counters};

    use super::*;
    use crate::cluster::reports::orders::PartialStats;
    use crate::cluster::{RecordOptions, Usage};

    /// Returns a report in which each figure follows from `much`.
    fn report(much: u64, groups_led: [u32; 2]) -> NodeReport {
        let counters = Counters { file_syncs: much, ..Counters::default() };
        let stats = NodeStats { slots: much, ..NodeStats::default() };
        let usage = Usage { cpu_ns: much, busiest_cpu_ns: much, core_wait_ns: None, counters };
        NodeReport {
            usage,
            process_cpu_ns: 10 * much,
            stats,
            total: stats,
            groups_led,
            peak_rss_bytes: Some(much),
            ..NodeReport::default()
        }
    }

    /// Returns the report of a killed process that had sent these partial figures.
    fn heard(said: &[u64]) -> ChildReport {
        let control = Control::new(Clock::start());
        let mut heard = ChildReport::default();
        for &much in said {
            let report = self::report(much, [1, 0]);
            let so_far = PartialStats { report, applied_slots: AppliedSlots::default(), log_writes: vec![much; 2] };
            heard.take(ToConductor::PartialStats(Box::new(so_far)), &control, &Shown::default());
        }
        heard
    }

    /// Returns the report on a replica after these incarnations.
    fn ended(incarnations: Vec<ChildReport>) -> NodeReport {
        let spec = Spec::parse("name = 'incarnations'", "incarnations.toml", &[]).expect("a valid config");
        let point = &spec.points()[0];
        let setup =
            NodeSetup::all(point, 1, RecordOptions::default(), &crate::cluster::nodes::layout::CpuLayout::default())[0];
        incarnations
            .into_iter()
            .fold(None, |earlier, incarnation| Some(incarnation.into_report(earlier, setup, point)))
            .expect("it lived")
    }

    #[test]
    fn all_lives_of_a_replica_count() {
        let last = ChildReport { report: report(20, [0, 1]), ..ChildReport::default() };
        let ended = ended(vec![heard(&[3, 5]), heard(&[]), heard(&[100]), last]);
        assert_eq!((ended.usage.counters.file_syncs, ended.stats.slots, ended.total.slots), (125, 125, 125));
        assert_eq!((ended.usage.cpu_ns, ended.process_cpu_ns), (1250, 1250), "all threads of its processes");
        assert_eq!((ended.groups_led, ended.peak_rss_bytes), ([1, 1], Some(100)));
        assert_eq!(ended.timings.expect("it wrote").log_writes.len(), 6);
    }

    #[test]
    fn a_killed_node_keeps_its_last_published_counters() {
        let ended = ended(vec![heard(&[3, 5]), ChildReport::default()]);
        assert_eq!((ended.usage.counters.file_syncs, ended.usage.cpu_ns, ended.groups_led), (5, 50, [1, 0]));
    }
}
