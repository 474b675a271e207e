//! The times of sampled batches at a leader, and the time for which its window is full.

use std::ops::Range;

use quorumbench_protocols::{Nanos, Protocol};
use serde::{Deserialize, Serialize};

use super::Node;
use super::admission::Admission;
use crate::load::batch::BatchHead;
use crate::load::samples::{BatchId, Samples};
use crate::replica::machine::Machine;

/// The measurements of a replica while it led one consensus group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Leading {
    /// Samples in the order of the queue.
    pub(crate) samples: Samples<LeaderTimes>,
    /// The time in the measured window for which the protocol had no room.
    pub(crate) full_ns: u64,
    /// The mean commit of the samples that were applied, or else of the last batches.
    pub(crate) commit_ns: Option<u64>,
    /// The shortest commit of a batch with commands, those of the warm-up included.
    pub(crate) min_commit_ns: Option<u64>,
}

/// The moments of a batch, on the leader's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct LeaderTimes {
    /// The number of batches that leave the queue before this one.
    pub(crate) place: u64,
    /// The beginnings of the turns that received it, gave it to the protocol, and applied it.
    pub(crate) received: Nanos,
    pub(crate) admitted: Nanos,
    pub(crate) applied: Nanos,
    /// The end of the last of these turns.
    pub(crate) answered: Nanos,
}

/// Follows the samples through their stages.
#[derive(Debug, Default)]
pub(super) struct StageTimer {
    leading: Leading,
    window: Range<Nanos>,
    /// Batches that have left the queue.
    pub(super) dequeued: u64,
    /// The numbers of samples that have come so far.
    admitted: usize,
    applied: usize,
    answered: usize,
    full_since: Option<Nanos>,
}

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Samples the batches that arrive from the window's beginning on. The node is one of so many `groups` of its replica.
    pub(crate) fn sample_during(&mut self, window: Range<Nanos>, groups: usize) {
        self.timer.window = window;
        self.timer.leading.samples.sharers = groups as u64;
    }

    /// Returns whether the last turn has applied a sampled batch, and so needs [`end_turn`](Self::end_turn).
    pub(crate) fn awaits_end(&self) -> bool {
        self.timer.answered < self.timer.applied
    }

    /// Notes the time at which the answers of the last turn have left.
    pub(crate) fn end_turn(&mut self, now: Nanos) {
        let StageTimer { leading, applied, answered, .. } = &mut self.timer;
        leading.samples.all[*answered..*applied].iter_mut().for_each(|(_, times)| times.answered = now);
        *answered = *applied;
    }

    /// Ends the measurements. Batches that still wait have done so until the last turn.
    pub(crate) fn take_leading(&mut self) -> Leading {
        let now = self.turn_start.0;
        self.timer.set_full(now, false);
        let StageTimer { mut leading, applied, .. } = std::mem::take(&mut self.timer);
        let commits =
            leading.samples.all[..applied].iter().map(|(_, times)| times.applied.saturating_since(times.admitted));
        let latest_ns = self.service.admission.as_ref().map(Admission::commit_ns);
        leading.commit_ns = commits.sum::<u64>().checked_div(applied as u64).or(latest_ns);
        for (_, LeaderTimes { admitted, applied, answered, .. }) in &mut leading.samples.all {
            if *answered == Nanos::NEVER {
                (*admitted, *applied, *answered) = (now.min(*admitted), now.min(*applied), now.min(*applied));
            }
        }
        leading.min_commit_ns = self.service.admission.as_ref().and_then(|admission| admission.min_commit_ns);
        leading
    }

    /// Notes a client's batch at its leader.
    #[inline(always)]
    pub(super) fn on_received(&mut self, head: &BatchHead) {
        let id = BatchId { group: self.group, client: head.client, sequence: head.sequence };
        if self.timer.leading.samples.takes(id) && head.commands > 0 {
            self.sample(head.client, head.sequence);
        }
    }

    /// Samples a batch, unless it is a copy.
    #[cold]
    #[inline(never)]
    fn sample(&mut self, client: u32, sequence: u64) {
        let is_queued = self.service.admission.as_ref().is_some_and(|admission| admission.has_taken(client, sequence));
        if !is_queued && self.service.sessions.is_new(client, sequence) {
            self.timer.add(
                self.turn_start.0,
                BatchId { group: self.group, client, sequence },
                self.service.waiting.len(),
            );
        }
    }

    /// Notes the stages that samples have reached in this turn.
    #[inline(always)]
    pub(super) fn time_stages(&mut self, now: Nanos) {
        if self.service.admission.is_none() {
            return;
        }
        let timer = &mut self.timer;
        timer.set_full(now, self.protocol.room() == 0);
        let samples = &mut timer.leading.samples.all;
        while let Some((_, times)) = samples.get_mut(timer.admitted).filter(|(_, times)| times.place < timer.dequeued) {
            times.admitted = now;
            timer.admitted += 1;
        }
        let is_applied = |id: BatchId| !self.service.sessions.is_new(id.client, id.sequence);
        while timer.applied < timer.admitted && is_applied(samples[timer.applied].0) {
            samples[timer.applied].1.applied = now;
            timer.applied += 1;
        }
    }
}

impl StageTimer {
    /// Drops the samples that were not applied, because the leadership is lost.
    pub(super) fn abandon(&mut self, now: Nanos) {
        self.leading.samples.all.truncate(self.applied);
        self.admitted = self.applied;
        self.set_full(now, false);
    }

    fn add(&mut self, now: Nanos, id: BatchId, waiting: usize) {
        let samples = &mut self.leading.samples;
        samples.begin(now);
        if now < self.window.start || self.window.is_empty() {
            return;
        }
        let (place, never) = (self.dequeued + waiting as u64, Nanos::NEVER);
        if samples.add(now, id, LeaderTimes { place, received: now, admitted: never, applied: never, answered: never })
        {
            self.admitted = samples.all.partition_point(|(_, times)| times.admitted < never);
            self.applied = samples.all.partition_point(|(_, times)| times.applied < never);
            self.answered = samples.all.partition_point(|(_, times)| times.answered < never);
        }
    }

    #[inline(always)]
    fn set_full(&mut self, now: Nanos, is_full: bool) {
        match self.full_since {
            None if is_full => self.full_since = Some(now),
            Some(since) if !is_full => {
                self.leading.full_ns += now.min(self.window.end).saturating_since(since.max(self.window.start));
                self.full_since = None;
            }
            _ => {}
        }
    }
}
