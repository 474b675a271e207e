//! Collects the messages of a node's process into a report.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::message::{Failure, Recorded, ToConductor};
use crate::check::witness::{Asked, ClientTrace, ReplicaTrace, Served};
use crate::cluster::control::Control;
use crate::cluster::node_report::{NodeReport, Timings};
use crate::cluster::orders::{AppliedSlots, StatusSlot};
use crate::cluster::outcome::ClusterReport;
use crate::cluster::setup::NodeSetup;
use crate::measure::live::Slot;
use crate::process::channel::Inlet;
use crate::spec::Point;

/// State of a child during the run, as it last reported.
#[derive(Debug, Default)]
pub(super) struct Shown {
    /// True once the child is set up to end with this process.
    pub(super) attached: AtomicBool,
    /// True once the replica listens.
    pub(super) listening: AtomicBool,
    /// Latest status of the replica.
    pub(super) status_slot: StatusSlot,
    /// Live counters of the client, if they are displayed.
    pub(super) slot: Option<Arc<Slot>>,
}

/// The combined messages of one process.
#[derive(Debug, Default)]
pub(super) struct ChildReport {
    pub(super) failure: Option<Failure>,
    /// Final report and peak memory in bytes, if the process ended in good order.
    pub(super) report: Option<(NodeReport, u64)>,
    /// Latest partial report, used if the process is killed.
    so_far: NodeReport,
    /// Slots delivered by then; `None` if the replica never began.
    applied_slots: Option<AppliedSlots>,
    timings: Timings,
    /// True once the final timings have arrived.
    is_timed: bool,
    recorded: Option<Box<Recorded>>,
    /// Applied commands by group.
    applied: Vec<ReplicaTrace>,
    /// Commands and reads of a client, with their outcomes, by group.
    asked: BTreeMap<u16, (Vec<Asked>, Vec<Served>)>,
}

/// Reports of the earlier lives of a killed node, as far as they arrived.
#[derive(Debug, Default)]
pub(super) struct Past {
    report: Option<NodeReport>,
    /// Slots delivered in all lives; `None` if the replica never began.
    pub(super) reached: Option<AppliedSlots>,
    timings: Timings,
    rss_bytes: Option<u64>,
    /// Applied commands, if traces are kept.
    applied: Vec<ReplicaTrace>,
}

impl Past {
    /// Adds one more life, whose process had a peak memory of `rss_bytes`.
    pub(super) fn add(&mut self, heard: ChildReport, rss_bytes: u64) {
        self.report = Some(self.report.map_or(heard.so_far, |before| before.followed_by(heard.so_far)));
        if let Some(applied_slots) = &heard.applied_slots {
            self.reached.get_or_insert_default().add(applied_slots);
        }
        self.timings.add(&heard.timings);
        self.rss_bytes = self.rss_bytes.max(Some(rss_bytes));
        self.applied.extend(heard.applied);
    }
}

impl ChildReport {
    /// Reads messages until the final report, the end of the process, or an invalid message.
    pub(super) fn all(mut inlet: Inlet, control: &Control, shown: &Shown) -> Self {
        let mut heard = Self::default();
        while heard.report.is_none() {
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

    fn take(&mut self, message: ToConductor<'_>, control: &Control, shown: &Shown) {
        match message {
            ToConductor::Attached => shown.attached.store(true, Ordering::Relaxed),
            ToConductor::Listening => shown.listening.store(true, Ordering::Relaxed),
            ToConductor::Begins => self.applied_slots = Some(AppliedSlots::default()),
            ToConductor::ReplicaStatus(status) => shown.status_slot.write(status),
            // The final timings include all log writes, also those of partial reports that arrive later.
            ToConductor::PartialStats(so_far) => {
                (self.so_far, self.applied_slots) = (so_far.report, Some(so_far.applied_slots));
                if !self.is_timed {
                    self.timings.wrote(&so_far.log_writes);
                }
            }
            ToConductor::Seen(seen) => shown.slot.iter().for_each(|slot| slot.write(&seen)),
            ToConductor::Notice(notice) => control.hear(notice),
            ToConductor::Failed(failure) => self.failure = Some(failure),
            ToConductor::Timings(timings) => (self.timings, self.is_timed) = (timings.into_owned(), true),
            ToConductor::Recorded(recorded) => self.recorded = Some(recorded),
            ToConductor::Transcript(piece) => {
                if let Some(recorded) = self.recorded.as_mut().and_then(|recorded| recorded.transactions.as_mut()) {
                    recorded.transcript.extend_from_slice(&piece);
                }
            }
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
            ToConductor::NodeReport { report, peak_rss_bytes } => self.report = Some((*report, peak_rss_bytes)),
        }
    }

    /// Adds the results of `setup`'s node to `ended`: this life's and those of its `past` lives.
    pub(super) fn add_to(mut self, past: Past, ended: &mut ClusterReport, setup: NodeSetup, point: &Point) {
        let (last, rss) = self.report.unzip();
        let last = last.unwrap_or_default();
        let mut report = past.report.map_or(last, |past| past.followed_by(last));
        // The process belongs to this node alone, so count all of its threads, and the kernel's work for them.
        report.usage.cpu_ns = report.process_cpu_ns.saturating_sub(report.usage.counters.polling_cpu_ns);
        ended.elsewhere_cpu_ns += report.process_cpu_ns;
        if setup.is_replica(point) {
            ended.memory.replica_rss_bytes = ended.memory.replica_rss_bytes.max(rss).max(past.rss_bytes);
            self.timings.add(&past.timings);
            if setup.record.trace {
                // Groups in which the replica applied nothing have an empty trace.
                for group in point.groups_of(setup.id()) {
                    ReplicaTrace::of_group(&mut self.applied, group);
                }
            }
            self.applied.extend(past.applied);
            ended.add_replica(setup.id(), &report, &self.timings, self.applied);
        } else {
            ended.memory.client_rss_bytes = ended.memory.client_rss_bytes.max(rss);
            let recording = self.recorded.map(|recorded| (*recorded).into());
            // The client's commands are drawn again from its seed; only their outcomes were sent.
            let begun = setup.client(point).take_traces().into_iter();
            let traces = begun.map(|trace| {
                let (asked, served) = self.asked.remove(&trace.group).unwrap_or_default();
                ClientTrace { asked, served, ..trace }
            });
            ended.add_client(&report, &self.timings, recording, traces.collect());
        }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_transports::{Clock, Counters};

    use super::super::super::{RecordOptions, Usage};
    use super::*;
    use crate::cluster::orders::PartialStats;
    use crate::replica::node::NodeStats;
    use crate::spec::Spec;

    /// Returns a report in which each figure follows from `much`.
    fn report(much: u64, groups_led: [u32; 2]) -> NodeReport {
        let counters = Counters { file_syncs: much, ..Counters::default() };
        let stats = NodeStats { slots: much, ..NodeStats::default() };
        let usage = Usage { cpu_ns: much, busiest_cpu_ns: much, core_wait_ns: None, counters };
        NodeReport { usage, process_cpu_ns: 10 * much, stats, total: stats, groups_led }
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

    /// Returns the report on a replica after killed lives and a last one.
    fn ended(killed: &[&[u64]], last: ChildReport) -> ClusterReport {
        let spec = Spec::parse("name = 'lives'", "lives.toml", &[]).expect("a valid config");
        let point = &spec.points()[0];
        let setup = NodeSetup::all(point, 1, RecordOptions { timeline: true, ..RecordOptions::default() })[0];
        let (mut past, mut ended) = (Past::default(), ClusterReport::default());
        killed.iter().for_each(|said| past.add(heard(said), 7));
        last.add_to(past, &mut ended, setup, point);
        ended
    }

    #[test]
    fn all_lives_of_a_replica_count() {
        let last = ChildReport { report: Some((report(100, [0, 1]), 6)), ..heard(&[90]) };
        let ended = ended(&[&[3, 5], &[], &[20]], last);
        assert_eq!((ended.replicas.counters.file_syncs, ended.together.slots, ended.totals[0].slots), (125, 125, 125));
        assert_eq!((ended.replicas.cpu_ns, ended.elsewhere_cpu_ns), (1250, 1250), "all threads of its processes");
        assert_eq!((ended.groups_led[0], ended.memory.replica_rss_bytes), ([1, 1], Some(7)));
        assert_eq!(ended.timings.log_writes.len(), 8);
    }

    #[test]
    fn who_did_not_begin_has_no_log_and_keeps_what_it_had() {
        let control = Control::new(Clock::start());
        let (mut past, mut began) = (Past::default(), ChildReport::default());
        past.add(ChildReport::default(), 7);
        assert_eq!(past.reached, None);
        began.take(ToConductor::Begins, &control, &Shown::default());
        past.add(began, 7);
        past.add(ChildReport::default(), 7);
        assert_eq!(past.reached, Some(AppliedSlots::default()));
    }

    #[test]
    fn who_is_killed_for_good_has_done_what_it_said() {
        let ended = ended(&[&[3, 5]], ChildReport::default());
        assert_eq!((ended.replicas.counters.file_syncs, ended.replicas.cpu_ns), (5, 50));
        assert_eq!((ended.groups_led[0], ended.timings.log_writes.len()), ([1, 0], 4));
    }
}
