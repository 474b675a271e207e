//! The measurements of a host whose nodes push blindly: those of a trial, or of a stream's window.

use std::ops::Range;

use hdrhistogram::Histogram;
use quorumbench_config::spec::Rounds;
use quorumbench_machines::host::thread_cpu_ns;
use quorumbench_node::measure::histogram;
use quorumbench_node::virtual_time::nics::{RECEIVING, SENDING, nic_ns};
use quorumbench_protocols::gossip::broadcast::{BroadcastUpdate, Broadcaster};
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Head, Nanos};
use serde::{Deserialize, Serialize};

use crate::gossip::broadcast::Broadcast;
use crate::gossip::epidemic::together;
use crate::gossip::population::{EpidemicTrial, Members, PARTS, Timings};

/// The measurements of the hosts. A stream has no trial, and a trial no stream.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    pub(super) trial: EpidemicTrial,
    pub(super) timings: Timings,
    pub(super) stream: StreamCounts,
}

/// The counts of a stream. A *copy* is an update in a message, whether or not its recipient has it already.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StreamCounts {
    /// Updates that were due in the window, and were published.
    pub(crate) published: u64,
    /// Updates that an overloaded host had not published when the stream ended.
    pub(crate) unpublished: u64,
    /// Copies of the published updates that were received, at any time.
    pub(crate) copies: u64,
    /// The latencies of their arrivals, each with its count.
    pub(crate) latencies: Vec<(u64, u64)>,
    /// Copies of any update that were received in the window.
    pub(crate) window_copies: u64,
    /// The messages with those.
    pub(crate) window_messages: u64,
    /// The bytes of all messages that were received in the window.
    pub(crate) window_bytes: u64,
    /// The time that the busiest NIC took to send its part of these messages, or in a mesh to receive it.
    pub(crate) nic_ns: u64,
    /// The longest time that a node of a mesh took to receive its copies of the published updates.
    pub(crate) receiving_ns: u64,
    /// The CPU time of all messages, validations and signatures that ended in the window.
    pub(crate) work_ns: u64,
    /// Copies of any update that should have arrived, and had not at the end. One host's count may be negative.
    pub(crate) outstanding: i64,
    /// The highest share of the window in which a host's thread ran.
    pub(crate) cpu_share: f64,
}

pub(super) enum Meter {
    Trial(TrialMeter),
    Stream(StreamMeter),
}

pub(super) struct TrialMeter {
    start: Nanos,
    /// The length of the parts of a round in which arrivals are counted; `None` if they are counted by their hops.
    ///
    /// Eager push has no rounds, so its metric `rounds` counts hops.
    part_ns: Option<u64>,
    updates: Vec<EpidemicTrial>,
    timings: Timings,
}

pub(super) struct StreamMeter {
    pub(super) window: Range<Nanos>,
    pub(super) counts: StreamCounts,
    latencies: Box<Histogram<u64>>,
    /// The bandwidth of a NIC, and the busy times of each node's ports.
    nics: Option<(usize, Vec<[u64; 2]>)>,
    /// The time that each node took to receive its copies of the window's updates; empty without a mesh. There, a node that
    /// falls behind gets a copy from every peer, and so receives more than any node sends.
    receiving_ns: Box<[u64]>,
    /// The clock and the thread's CPU time when the window began.
    cpu_before: Option<(Nanos, u64)>,
}

impl Observed {
    /// Combines the measurements of two hosts.
    pub(super) fn plus(&self, other: &Self) -> Self {
        let (own, others) = (&self.stream, &other.stream);
        let stream = StreamCounts {
            published: own.published + others.published,
            unpublished: own.unpublished + others.unpublished,
            copies: own.copies + others.copies,
            latencies: [&own.latencies[..], &others.latencies].concat(),
            window_copies: own.window_copies + others.window_copies,
            window_messages: own.window_messages + others.window_messages,
            window_bytes: own.window_bytes + others.window_bytes,
            nic_ns: own.nic_ns.max(others.nic_ns),
            receiving_ns: own.receiving_ns.max(others.receiving_ns),
            work_ns: own.work_ns + others.work_ns,
            outstanding: own.outstanding + others.outstanding,
            cpu_share: own.cpu_share.max(others.cpu_share),
        };
        Self { trial: together(&self.trial, &other.trial), timings: self.timings.plus(&other.timings), stream }
    }
}

impl Meter {
    pub(super) fn new(broadcast: &Broadcast<'_>, start: Nanos) -> Self {
        let Broadcast { point, gossip, .. } = broadcast;
        if broadcast.rate.is_none() {
            let parts = if gossip.rounds == Rounds::Asynchronous { PARTS as u64 } else { 1 };
            return Self::Trial(TrialMeter {
                start,
                part_ns: (!broadcast.is_eager()).then(|| (gossip.interval.as_nanos() as u64).div_ceil(parts)),
                updates: vec![EpidemicTrial { parts, ..EpidemicTrial::default() }; gossip.rumors],
                timings: Timings::new(gossip.rumors),
            });
        }
        let phases = broadcast.phases();
        let from = start + phases.warmup.as_nanos() as u64;
        Self::Stream(StreamMeter {
            window: from..from + phases.window.as_nanos() as u64,
            counts: StreamCounts::default(),
            latencies: histogram().into(),
            nics: point.nic().map(|nic| (nic, vec![[0; 2]; point.cluster.nodes])),
            receiving_ns: vec![0; if broadcast.is_mesh() { point.cluster.nodes } else { 0 }].into(),
            cpu_before: None,
        })
    }

    pub(super) fn sent(&mut self, head: &Head) {
        if let Self::Trial(trial) = self {
            // Only the sum over all updates is reported.
            trial.updates[0].sent += Broadcaster::updates_in(head);
            trial.timings.bytes += message_bytes(head);
        }
    }

    /// Takes back a message that never left its sender.
    pub(super) fn withdrawn(&mut self, head: &Head) {
        if let Self::Trial(trial) = self {
            trial.updates[0].sent -= Broadcaster::updates_in(head);
            trial.timings.bytes -= message_bytes(head);
        }
    }

    /// Records a message that is past any emulated link, and so should arrive.
    pub(super) fn carried(&mut self, head: &Head) {
        if let Self::Stream(stream) = self {
            stream.counts.outstanding += Broadcaster::updates_in(head).cast_signed();
        }
    }

    /// Records CPU time of a node that has ended now.
    pub(super) fn worked(&mut self, now: Nanos, work_ns: u64) {
        if let Self::Stream(stream) = self
            && stream.window.contains(&now)
        {
            stream.counts.work_ns += work_ns;
        }
    }

    pub(super) fn received(&mut self, now: Nanos, head: &Head, copies: &[BroadcastUpdate]) {
        match self {
            Self::Trial(trial) => {
                trial.timings.end_ns = now.saturating_since(trial.start).next_multiple_of(trial.part_ns.unwrap_or(1));
            }
            Self::Stream(StreamMeter { window, counts, nics, receiving_ns, .. }) => {
                counts.outstanding -= copies.len().cast_signed() as i64;
                let of_window = copies.iter().filter(|copy| window.contains(&copy.due)).count() as u64;
                counts.copies += of_window;
                if let Some(((nic, _), ns)) =
                    nics.as_ref().zip(receiving_ns.get_mut(Message::recipient(head).0 as usize))
                {
                    *ns += of_window * nic_ns(message_bytes(head), *nic);
                }
                if window.contains(&now) {
                    counts.window_copies += copies.len() as u64;
                    counts.window_messages += u64::from(!copies.is_empty());
                    counts.window_bytes += message_bytes(head);
                    if let Some((nic, busy_ns)) = nics {
                        let ns = nic_ns(message_bytes(head), *nic);
                        busy_ns[Message::sender(head).0 as usize][SENDING] += ns;
                        busy_ns[Message::recipient(head).0 as usize][RECEIVING] +=
                            if receiving_ns.is_empty() { 0 } else { ns };
                    }
                }
            }
        }
    }

    /// Records that a node has a new update, after it has validated or signed it.
    pub(super) fn accepted(&mut self, now: Nanos, update: &BroadcastUpdate) {
        match self {
            Self::Trial(_) if update.is_at_origin() => {}
            Self::Trial(trial) => {
                // A frame may claim any due time, but all updates of a trial are due at its start.
                let after = now.saturating_since(trial.start);
                let part = trial.part_ns.map_or(update.hops.saturating_sub(1).into(), |ns| after / ns) as usize;
                let arrivals = &mut trial.updates[update.number as usize].arrivals;
                arrivals.resize(arrivals.len().max(part + 1), 0);
                arrivals[part] += 1;
                trial.timings.arrivals_ns[update.number as usize].push(after);
            }
            Self::Stream(stream) => {
                if stream.window.contains(&update.due) && !update.is_at_origin() {
                    stream.latencies.saturating_record(now.saturating_since(update.due));
                }
            }
        }
    }

    /// Returns the measurements so far. So many copies are `unsent`, or on an emulated link.
    pub(super) fn observed(&self, overlay: &Members, unsent: i64) -> Observed {
        match self {
            Self::Trial(trial) => Observed {
                trial: overlay.finish(trial.updates.iter().cloned()),
                timings: trial.timings.clone(),
                ..Observed::default()
            },
            Self::Stream(meter) => {
                let recorded = meter.latencies.iter_recorded();
                let stream = StreamCounts {
                    latencies: recorded.map(|step| (step.value_iterated_to(), step.count_at_value())).collect(),
                    nic_ns: meter
                        .nics
                        .iter()
                        .flat_map(|(_, busy_ns)| busy_ns.as_flattened())
                        .copied()
                        .max()
                        .unwrap_or_default(),
                    receiving_ns: meter.receiving_ns.iter().copied().max().unwrap_or_default(),
                    outstanding: meter.counts.outstanding + unsent,
                    ..meter.counts
                };
                Observed { stream, ..Observed::default() }
            }
        }
    }
}

impl StreamMeter {
    /// Reads the thread's CPU time, if the window has just begun or ended.
    pub(super) fn watch_cpu(&mut self, now: Nanos) {
        match self.cpu_before {
            None if self.window.contains(&now) => self.cpu_before = Some((now, thread_cpu_ns())),
            Some((began, before_ns)) if now >= self.window.end => {
                self.counts.cpu_share = (thread_cpu_ns() - before_ns) as f64 / now.saturating_since(began) as f64;
                self.cpu_before = None;
            }
            _ => {}
        }
    }
}

fn message_bytes(head: &Head) -> u64 {
    Head::BYTES as u64 + u64::from(head.body_len)
}
