//! The leader's queue of client batches, which keeps each client's order.
//!
//! A connection preserves that order. It is lost when a connection breaks, when a batch is resent, and when a client learns
//! of a new leader with several batches in flight. A batch that overtook its predecessor is kept until the predecessor is
//! queued or applied.
//!
//! The leader thus submits each client's batches in order. In protocols whose leaders extend a single log, they are then
//! chosen in order too: the Zab paper calls this primary order (DSN 2011, section II.B). Where slots are decided
//! independently (*Paxos Made Simple*, section 3) this does not hold: a new leader may find a client's second batch without
//! the first.

use std::collections::{BTreeMap, VecDeque};

use quorumbench_protocols::{Nanos, Payload};

use super::streak::Streak;
use crate::load::batch::BatchHead;
use crate::replica::session::Sessions;

/// Batches that the leader has accepted from clients, and those that arrived early.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// Batches waiting for the window or in flight.
    taken: Sessions,
    /// Batches that arrived before their predecessor, by client and the predecessor's sequence.
    early: BTreeMap<(u32, u64), (BatchHead, Payload)>,
    /// The batch whose time in the window is being measured, and the time of its submission. One batch is timed at
    /// a time, as TCP traditionally times one segment (RFC 6298, section 3).
    timed: Option<(BatchHead, Nanos)>,
    /// Moving average of the time that a batch spends in the window.
    commit_ns: u64,
    /// The last such time. It follows a growing queue sooner than the average does.
    pub(super) last_commit_ns: u64,
    /// The shortest such time of a batch with commands.
    pub(super) min_commit_ns: Option<u64>,
}

impl Admission {
    /// Returns whether the batch was accepted, or needs no answer any more.
    #[inline]
    pub(super) fn has(&self, head: &BatchHead) -> bool {
        self.has_taken(head.client, head.sequence)
    }

    #[inline]
    pub(super) fn has_taken(&self, client: u32, sequence: u64) -> bool {
        !self.taken.is_new(client, sequence)
    }

    /// The number of batches that arrived early.
    pub(super) fn early(&self) -> usize {
        self.early.len()
    }

    /// Accepts a batch if it directly follows the last one accepted from its client, as nearly all do, and nothing is early.
    /// The caller then queues it.
    #[inline(always)]
    pub(super) fn take_next(&mut self, head: &BatchHead) -> bool {
        head.after <= 1 && self.early.is_empty() && self.taken.mark_next(head)
    }

    /// Accepts a streak that continues a batch which [`take_next`](Self::take_next) has just accepted.
    pub(super) fn take_streak(&mut self, streak: &Streak) {
        self.taken.mark_all(streak.client, &streak.sequences, streak.settled);
    }

    /// Notes that a streak was applied while no batch was early.
    pub(super) fn on_streak_applied(&mut self, now: Nanos, streak: &Streak) {
        if let Some((head, _)) = self.timed
            && head.client == streak.client
            && streak.sequences.contains(&head.sequence)
        {
            self.take_time(now, &head);
        }
    }

    /// Appends a batch to `line`, followed by the early batches that continue it. If its predecessor was neither accepted
    /// nor applied, the batch is kept instead, and the predecessor's sequence returned for the client to resend, unless the
    /// predecessor is kept as well.
    #[inline(never)]
    pub(super) fn take(
        &mut self,
        head: &BatchHead,
        batch: Payload,
        applied: &Sessions,
        line: &mut VecDeque<Payload>,
    ) -> Option<u64> {
        match head.predecessor() {
            Some(before) if self.taken.is_new(head.client, before) && applied.is_new(head.client, before) => {
                self.keep_early(head, batch, before, line)
            }
            _ => {
                self.enter(head, batch, line);
                None
            }
        }
    }

    #[cold]
    fn keep_early(
        &mut self,
        head: &BatchHead,
        batch: Payload,
        before: u64,
        line: &mut VecDeque<Payload>,
    ) -> Option<u64> {
        self.early.insert((head.client, before), (*head, batch));
        self.skip_settled(head, line);
        Some(before).filter(|&before| !self.has(head) && !self.is_early(head.client, before))
    }

    /// Stops waiting for the batches that the client of `latest` no longer awaits. One that it gave up may never arrive, and
    /// would hold back all later ones.
    fn skip_settled(&mut self, latest: &BatchHead, line: &mut VecDeque<Payload>) {
        self.taken.settle(latest);
        let settled = (latest.client, 0)..(latest.client, latest.settled());
        while let Some(&key) = self.early.range(settled.clone()).map(|(key, _)| key).next() {
            if let Some((head, batch)) = self.early.remove(&key).filter(|(head, _)| !self.has(head)) {
                self.enter(&head, batch, line);
            }
        }
    }

    /// Returns whether this batch is kept. Entries are ordered by predecessor, so only the last one below `sequence` can be
    /// it.
    fn is_early(&self, client: u32, sequence: u64) -> bool {
        let last = self.early.range((client, 0)..(client, sequence)).next_back();
        last.is_some_and(|(_, (head, _))| head.sequence == sequence)
    }

    /// Appends the early batch that waited for this one to be applied.
    #[inline]
    pub(super) fn on_applied(&mut self, now: Nanos, head: &BatchHead, line: &mut VecDeque<Payload>) {
        self.take_time(now, head);
        if !self.early.is_empty() {
            self.enter_early(*head, line);
        }
    }

    /// Starts timing the submitted batch, if no other is being timed.
    #[inline]
    pub(super) fn on_submitted(&mut self, now: Nanos, body: &Payload) {
        if self.timed.is_none()
            && let Some(head) = BatchHead::read(body)
        {
            self.timed = Some((head, now));
        }
    }

    /// The average time of a batch in the window in nanoseconds; 0 before the first measurement.
    pub(super) fn commit_ns(&self) -> u64 {
        self.commit_ns
    }

    /// Stops the timer if this batch is the timed one. A single long time, as after a stall, changes the average little.
    #[inline]
    fn take_time(&mut self, now: Nanos, head: &BatchHead) {
        if let Some((BatchHead { client, sequence, .. }, submitted)) = self.timed
            && (client, sequence) == (head.client, head.sequence)
        {
            self.stop_timer(now.saturating_since(submitted), head.commands);
        }
    }

    #[inline(never)]
    fn stop_timer(&mut self, took_ns: u64, commands: u32) {
        self.timed = None;
        self.last_commit_ns = took_ns;
        let before_ns = if self.commit_ns == 0 { took_ns } else { self.commit_ns };
        self.commit_ns = (3 * before_ns + took_ns.min(2 * before_ns)) / 4;
        if commands > 0 && self.min_commit_ns.is_none_or(|min_ns| took_ns < min_ns) {
            self.min_commit_ns = Some(took_ns);
        }
    }

    fn enter(&mut self, head: &BatchHead, batch: Payload, line: &mut VecDeque<Payload>) {
        self.taken.mark_new(head);
        line.push_back(batch);
        if !self.early.is_empty() {
            self.enter_early(*head, line);
        }
    }

    /// Appends the early batches that continue `last`.
    #[cold]
    fn enter_early(&mut self, mut last: BatchHead, line: &mut VecDeque<Payload>) {
        while let Some((head, batch)) = self.early.remove(&(last.client, last.sequence)) {
            self.taken.mark_new(&head);
            line.push_back(batch);
            last = head;
        }
    }

    /// Returns the early batches, to redirect them when leadership is lost.
    pub(super) fn into_early(self) -> impl Iterator<Item = Payload> {
        self.early.into_values().map(|(_, batch)| batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn take(admission: &mut Admission, applied: &Sessions, line: &mut VecDeque<Payload>, sequence: u64) -> Option<u64> {
        let head = BatchHead::next(7, sequence, 0, sequence.checked_sub(1));
        admission.take(&head, Bytes::from(vec![sequence as u8]).into(), applied, line)
    }

    fn sequences(line: &VecDeque<Payload>) -> Vec<u64> {
        line.iter().map(|batch| u64::from(batch.pieces()[0][0])).collect()
    }

    #[test]
    fn an_early_batch_waits_for_its_predecessors() {
        let (mut admission, applied, mut line) = (Admission::default(), Sessions::default(), VecDeque::new());
        for (sequence, asked_for) in [(2, Some(1)), (0, None), (3, None), (2, Some(1)), (5, Some(4))] {
            assert_eq!(take(&mut admission, &applied, &mut line, sequence), asked_for);
        }
        assert_eq!((sequences(&line), admission.early()), (vec![0], 3));
        take(&mut admission, &applied, &mut line, 1);
        assert_eq!((sequences(&line), admission.early()), (vec![0, 1, 2, 3], 1));
        assert_eq!(sequences(&admission.into_early().collect()), [5]);
    }

    #[test]
    fn a_batch_that_was_given_up_holds_back_no_other() {
        let (mut admission, applied, mut line) = (Admission::default(), Sessions::default(), VecDeque::new());
        for sequence in 1..4 {
            take(&mut admission, &applied, &mut line, sequence);
        }
        let batch = Bytes::from(vec![4]).into();
        assert_eq!(admission.take(&BatchHead::next(7, 4, 2, Some(3)), batch, &applied, &mut line), None);
        assert_eq!((sequences(&line), admission.early()), (vec![2, 3, 4], 0));
    }

    /// Batch 0 is in the log that the new leader inherited.
    #[test]
    fn a_batch_of_an_earlier_leader_counts_once_it_is_applied() {
        let (mut admission, mut applied, mut line) = (Admission::default(), Sessions::default(), VecDeque::new());
        let first = BatchHead::next(7, 0, 0, None);
        take(&mut admission, &applied, &mut line, 1);
        assert_eq!(sequences(&line), [0; 0]);
        applied.apply(&first, Bytes::new());
        admission.on_applied(Nanos(9), &first, &mut line);
        assert_eq!(sequences(&line), [1]);
        let mut later = Admission::default();
        take(&mut later, &applied, &mut line, 1);
        assert_eq!(sequences(&line), [1, 1], "applied before it led");
    }

    #[test]
    fn one_batch_at_a_time_is_timed_and_a_single_slow_one_says_little() {
        let (mut admission, mut line) = (Admission::default(), VecDeque::new());
        let mut pass = |sequence, submitted, applied| {
            let head = BatchHead::next(7, sequence, 0, None);
            let body = Payload::from(Bytes::copy_from_slice(zerocopy::IntoBytes::as_bytes(&head)));
            admission.on_submitted(Nanos(submitted), &body);
            admission.on_submitted(Nanos(submitted + 1), &Payload::EMPTY);
            admission.on_applied(Nanos(applied), &head, &mut line);
            admission.commit_ns()
        };
        assert_eq!(pass(0, 100, 500), 400);
        assert_eq!(pass(1, 600, 1000), 400);
        assert_eq!(pass(2, 1000, 1_000_000), 500, "a stall");
        assert_eq!(pass(3, 1_000_000, 1_000_100), 400);
    }
}
