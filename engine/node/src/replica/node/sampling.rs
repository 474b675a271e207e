//! The moments in a node's turn at which it times its sampled batches.

use std::ops::Range;

use quorumbench_protocols::{Nanos, Protocol};

use super::admission::Admission;
use super::stages::{LeaderTimes, Leading, StageTimer};
use super::{Counts, Node};
use crate::load::batch::BatchHead;
use crate::load::samples::BatchId;
use crate::replica::machine::Machine;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Samples the batches that arrive from the window's beginning on, and reads the protocol's counters at its ends. The node is one of so many `groups` of its replica.
    pub fn sample_during(&mut self, window: Range<Nanos>, groups: usize) {
        self.counters.count_during(window.clone());
        self.timer.window = window;
        self.timer.leading.samples.sharers = groups as u64;
    }

    /// Adds the increase of the protocol's own counters in the window.
    pub fn add_counts(&self, counts: &mut Counts) {
        self.counters.add_to(counts, &self.protocol);
    }

    /// Returns whether the last turn has applied a sampled batch, and so needs [`end_turn`](Self::end_turn).
    pub fn awaits_end(&self) -> bool {
        self.timer.answered < self.timer.applied
    }

    /// Notes the time at which the answers of the last turn have left.
    pub fn end_turn(&mut self, now: Nanos) {
        let StageTimer { leading, applied, answered, .. } = &mut self.timer;
        leading.samples.all[*answered..*applied].iter_mut().for_each(|(_, times)| times.answered = now);
        *answered = *applied;
    }

    /// Ends the measurements. Batches that still wait have done so until the last turn.
    pub fn take_leading(&mut self) -> Leading {
        let now = self.turn_start.0;
        self.timer.set_full(now, false);
        let StageTimer { mut leading, applied, syncs, .. } = std::mem::take(&mut self.timer);
        leading.sync_waits = syncs.waits;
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

    /// Notes a client's batch at its leader. `ahead` earlier batches have yet to join the queue before it.
    #[inline(always)]
    pub(super) fn on_received(&mut self, head: &BatchHead, ahead: usize) {
        let id = BatchId { group: self.group, client: head.client, sequence: head.sequence };
        if self.timer.leading.samples.takes(id) && head.commands > 0 {
            self.sample(head.client, head.sequence, ahead);
        }
    }

    /// Samples a batch, unless it is a copy.
    #[cold]
    #[inline(never)]
    fn sample(&mut self, client: u32, sequence: u64, ahead: usize) {
        let is_queued = self.service.admission.as_ref().is_some_and(|admission| admission.has_taken(client, sequence));
        if !is_queued && self.service.sessions.is_new(client, sequence) {
            self.timer.add(
                self.turn_start.0,
                BatchId { group: self.group, client, sequence },
                self.service.waiting.len() + ahead,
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
