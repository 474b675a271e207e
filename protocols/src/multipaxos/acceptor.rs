//! The acceptor: promises ballots and accepts values, and answers once that is durable (*Paxos Made Simple*, section 2.2;
//! PMMC, figure 4).

use std::collections::VecDeque;
use std::sync::OnceLock;
use std::{fmt, iter};

use super::message::{Accept, Message, PROMISED, Promise, Report, Votes};
use super::replica::Replica;
use super::teacher::stamp;
use crate::burst::{Batches, Burst};
use crate::io::{DeliveryKind, Outbox};
use crate::log::{Entry, SlotLog};
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::wire::{Head, Lsn, Payload, Recipients, Slot};

/// The state of the slots after the decided part of the log. Their values are the log's undecided entries, each stamped with its
/// ballot. Some of these slots may be [`EMPTY`].
#[derive(Clone, Debug, Default)]
pub(super) struct Acceptor {
    /// The record of each undecided entry.
    records: VecDeque<Lsn>,
    /// All slots after this one hold a value with the stamp `newest`, so they need not be checked one by one.
    mixed_until: Slot,
    newest: u64,
    listed: ListedValues,
    /// Slots to acknowledge under the promised ballot, each once its record is durable.
    due: VecDeque<Due>,
}

/// Consecutive slots with consecutive records.
#[derive(Clone, Copy, Debug)]
struct Due {
    lsn: Lsn,
    slot: Slot,
    len: u64,
}

/// Cache for [`MultiPaxos::accepted`](super::MultiPaxos::accepted), which returns references. It is filled only on demand.
#[derive(Default)]
struct ListedValues(OnceLock<Vec<(Slot, Accepted)>>);

// A cache is not part of the state that a model checker copies and compares.
impl Clone for ListedValues {
    fn clone(&self) -> Self {
        Self::default()
    }
}

impl fmt::Debug for ListedValues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("..")
    }
}

/// The stamp of a slot without a value. No node proposes under this ballot.
const EMPTY: u64 = Ballot::ZERO.word();

impl Acceptor {
    /// The slot to acknowledge next, once its record is durable.
    pub(super) fn next_due(&self) -> Option<Slot> {
        self.due.front().map(|due| due.slot)
    }

    /// Decides up to `slots` slots, and returns how many. Stops at the first one that is empty or not accepted under `ballot`, if
    /// that is given.
    #[inline]
    pub(super) fn decide(&mut self, log: &mut SlotLog, slots: u64, ballot: Option<Ballot>) -> usize {
        let fits = |stamp: u64| stamp != EMPTY && ballot.is_none_or(|ballot| stamp == ballot.word());
        let mut len = self.records.len().min(slots as usize);
        if log.last() < self.mixed_until || !fits(self.newest) {
            len = log.undecided().take(len).take_while(|(_, entry)| fits(entry.stamp)).count();
        }
        if len > 0 {
            log.decide(len);
            self.forget(len);
        }
        len
    }

    /// Decides the next slot with a value that another node has sent, whatever was accepted in it.
    pub(super) fn learn(&mut self, log: &mut SlotLog, entry: Entry) {
        if self.records.is_empty() {
            log.append(entry);
        } else {
            log.replace_undecided(log.last() + 1, entry);
            log.decide(1);
            self.forget(1);
        }
    }

    /// Replaces the slots up to `slot`, which is not decided here, by a snapshot.
    pub(super) fn skip_to(&mut self, log: &mut SlotLog, slot: Slot, stamp: u64) {
        self.forget(slot.min(log.end()).saturating_since(log.last()) as usize);
        log.skip_to(slot, stamp);
    }

    /// # Panics
    /// If the slot was decided before.
    #[inline(always)]
    pub(super) fn put(&mut self, log: &mut SlotLog, slot: Slot, accepted: Accepted, lsn: Lsn) {
        let entry = Entry { stamp: accepted.ballot.word(), kind: accepted.kind, body: accepted.body };
        if slot == log.end() + 1 {
            self.continue_with(log, entry.stamp);
            log.extend_undecided(iter::once(entry));
            self.records.push_back(lsn);
        } else {
            self.put_out_of_order(log, slot, entry, lsn);
        }
    }

    #[cold]
    fn put_out_of_order(&mut self, log: &mut SlotLog, slot: Slot, entry: Entry, lsn: Lsn) {
        let missing = slot.saturating_since(log.end()) as usize;
        log.extend_undecided(iter::repeat_n(
            Entry { stamp: EMPTY, kind: DeliveryKind::Noop, body: Payload::EMPTY },
            missing,
        ));
        log.replace_undecided(slot, entry);
        self.records.extend(iter::repeat_n(Lsn::ZERO, missing));
        self.records[slot.saturating_since(log.last() + 1) as usize] = lsn;
        self.mixed_until = log.end();
        self.listed.0.take();
    }

    /// Notes that values with this stamp are about to be appended.
    #[inline(always)]
    fn continue_with(&mut self, log: &SlotLog, stamp: u64) {
        if stamp != self.newest {
            self.newest = stamp;
            self.mixed_until = log.end();
        }
        self.listed.0.take();
    }

    /// Notes that the first slots are no longer undecided.
    #[inline(always)]
    fn forget(&mut self, slots: usize) {
        if slots == self.records.len() {
            self.records.clear();
        } else {
            self.records.drain(..slots);
        }
        self.listed.0.take();
    }

    /// Notes that `len` slots from `slot` on are to be acknowledged once their records are durable, the first of which is `lsn`.
    #[inline(always)]
    fn owe(&mut self, lsn: Lsn, slot: Slot, len: u64) {
        match self.due.back_mut() {
            Some(due) if (due.lsn + due.len, due.slot + due.len) == (lsn, slot) => due.len += len,
            _ => self.due.push_back(Due { lsn, slot, len }),
        }
    }

    /// Removes the next run of slots whose records are among those up to `durable`, and returns its first and last slot.
    fn take_due(&mut self, durable: Lsn) -> Option<(Slot, Slot)> {
        let due = self.due.front_mut().filter(|due| due.lsn <= durable)?;
        let (first, len) = (due.slot, due.len.min(durable.0 - due.lsn.0 + 1));
        *due = Due { lsn: due.lsn + len, slot: due.slot + len, len: due.len - len };
        if due.len == 0 {
            self.due.pop_front();
        }
        Some((first, first + (len - 1)))
    }
}

impl Replica {
    /// The slot after the last one with an accepted or decided value.
    #[inline]
    pub(super) fn next_slot(&self) -> Slot {
        self.log.end() + 1
    }

    /// The value that is accepted or decided in a slot.
    pub(super) fn value(&self, slot: Slot) -> Option<&Entry> {
        self.log.stored(slot).filter(|entry| entry.stamp != EMPTY)
    }

    /// Lists the undecided slots that have an accepted value.
    pub(super) fn accepted(&self) -> impl Iterator<Item = (Slot, Accepted)> {
        let values = self.log.undecided().filter(|(_, entry)| entry.stamp != EMPTY);
        values.map(|(slot, entry)| {
            (slot, Accepted { ballot: stamp(entry.stamp), kind: entry.kind, body: entry.body.clone() })
        })
    }

    /// Returns [`accepted`](Self::accepted) as a cached slice.
    pub(super) fn listed_values(&self) -> &[(Slot, Accepted)] {
        self.acceptor.listed.0.get_or_init(|| self.accepted().collect())
    }

    /// Promises to accept nothing below `ballot`, and records the promise.
    pub(super) fn promise(&mut self, ballot: Ballot, out: &mut Outbox) {
        self.promised = ballot;
        self.promise_due = None;
        self.ask_anew();
        if !self.mutant.is(Mutant::P6) {
            self.acceptor.due.clear();
        }
        let head = self.journal.head(PROMISED, [ballot.word(), 0, 0, 0, 0, 0]);
        self.journal.record_hard_state(head, out);
    }

    /// Phase 2b, for the ballot that this node has promised. A repeated accept is acknowledged again. So is one for a
    /// slot known to be decided, without another record: the ballot's value is then the chosen one (P2c), and this node
    /// answers any later phase 1 that the slot is decided.
    pub(super) fn on_accept(&mut self, accept: &Accept, body: &Payload, out: &mut Outbox) {
        if accept.slot <= self.log.last() {
            self.acceptor.owe(Lsn::ZERO, accept.slot, 1);
        } else if self.value(accept.slot).is_some_and(|held| held.stamp == accept.ballot.word()) {
            let lsn = self.acceptor.records[accept.slot.saturating_since(self.log.last() + 1) as usize];
            self.acceptor.owe(lsn, accept.slot, 1);
        } else if accept.slot.saturating_since(self.log.last()) <= self.most_ahead() {
            // Slots further ahead are dropped, as the network might have done: this node has to catch up first.
            let accepted = Accepted { ballot: accept.ballot, kind: accept.kind, body: body.clone() };
            self.accept(accept.slot, accepted, out);
        }
    }

    /// Accepts a value under its ballot. The record also says up to which slot this node knew everything to be decided,
    /// so a crash loses little of that knowledge, and it needs no record of its own.
    #[inline(always)]
    pub(super) fn accept(&mut self, slot: Slot, accepted: Accepted, out: &mut Outbox) {
        let head = self.record_head(slot, &accepted);
        self.journal.record_slot(self.log.last(), head, &accepted.body, out);
        let lsn = self.journal.last();
        self.acceptor.put(&mut self.log, slot, accepted, lsn);
        self.acceptor.owe(lsn, slot, 1);
    }

    /// Accepts a burst under the promised ballot, in the slots after the last one accepted.
    #[inline(always)]
    pub(super) fn accept_burst(&mut self, burst: Burst<'_, impl Batches>, out: &mut Outbox) {
        let lsn = self.journal.record_burst(&burst, out);
        self.journal.await_slot(self.log.last(), lsn);
        self.acceptor.owe(lsn, self.next_slot(), burst.len as u64);
        let stamp = self.promised.word();
        self.acceptor.continue_with(&self.log, stamp);
        self.acceptor.records.extend((0..burst.len).map(move |index| lsn + index as u64));
        self.log.extend_undecided(burst.into_entries(move |_| stamp));
    }

    /// The head under which the first batch of a burst is recorded.
    pub(super) fn next_record_head(&self) -> Head {
        let accepted = Accepted { ballot: self.promised, kind: DeliveryKind::Batch, body: Payload::EMPTY };
        self.record_head(self.next_slot(), &accepted)
    }

    /// The head under which an accepted value is recorded: that of the accept which brings the value.
    #[inline]
    pub(super) fn record_head(&self, slot: Slot, accepted: &Accepted) -> Head {
        let Accepted { ballot, kind, .. } = *accepted;
        let accept = Accept { ballot, slot, decided: self.log.last(), trim: Slot::ZERO, kind };
        accept.head(self.group, ballot.node)
    }

    /// Calls `range` for each run of slots that may be acknowledged now. An acceptance must wait until its record, and
    /// the promise that it implies, would survive a crash.
    pub(super) fn acknowledge(&mut self, mut range: impl FnMut(&mut Self, Slot, Slot)) {
        if self.acceptor.due.is_empty() || !self.journal.holds_hard_state() {
            return;
        }
        let mut run: Option<(Slot, Slot)> = None;
        while let Some((from, to)) = self.acceptor.take_due(self.journal.durable()) {
            run = match run {
                Some((first, last)) if from == last + 1 => Some((first, to)),
                Some((first, last)) => {
                    range(self, first, last);
                    Some((from, to))
                }
                None => Some((from, to)),
            };
        }
        if let Some((first, last)) = run {
            range(self, first, last);
        }
    }

    /// Builds the message of phase 2b.
    pub(super) fn vote(&self, first: Slot, last: Slot, round: u64) -> Message {
        let (decided, durable) = (self.log.last(), self.journal.slot().min(self.log.last()));
        Message::Accepted(Votes { ballot: self.promised, first, last, round, decided, durable })
    }

    /// Phase 1b, sent once the promise is durable. It reports the value accepted in each slot that is not known to be
    /// decided, and then their number, so that the candidate notices a loss. Decided slots are learned separately: a
    /// candidate that lacks them would otherwise be sent the whole log.
    pub(super) fn answer_prepare(&mut self, out: &mut Outbox) {
        if !self.journal.holds_hard_state() {
            return;
        }
        let Some(from) = self.promise_due.take() else { return };
        let (ballot, to) = (self.promised, Recipients::One(self.promised.node));
        let owes_reports = std::mem::take(&mut self.owes_reports);
        let mut count = 0;
        for (slot, accepted) in self.accepted().filter(|&(slot, _)| slot >= from) {
            if owes_reports {
                let report = Report { ballot, slot, accepted: accepted.ballot, kind: accepted.kind };
                out.transmit(to, self.head(Message::Report(report)), accepted.body);
            }
            count += 1;
        }
        self.send(to, Message::Promise(Promise { ballot, decided: self.log.last(), from, count }), out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::Config;
    use crate::wire::NodeId;

    fn accepted(round: u64) -> Accepted {
        Accepted { ballot: Ballot { round, node: NodeId(0) }, kind: DeliveryKind::Batch, body: Payload::EMPTY }
    }

    #[test]
    fn a_run_of_slots_is_acknowledged_only_as_far_as_it_is_durable() {
        let mut acceptor = Acceptor::default();
        for (lsn, slot) in [(4, 1), (5, 2), (6, 3), (8, 4)] {
            acceptor.owe(Lsn(lsn), Slot(slot), 1);
        }
        let taken = [3, 5, 5, 9, 9, 9].map(|durable| acceptor.take_due(Lsn(durable)).map(|(from, to)| (from.0, to.0)));
        assert_eq!(taken, [None, Some((1, 2)), None, Some((3, 3)), Some((4, 4)), None]);
    }

    #[test]
    fn slots_may_be_missing_until_they_are_decided() {
        let mut replica = Replica::new(&Config::new(NodeId(0), 3), 1);
        let listed = |replica: &Replica| -> Vec<_> {
            replica.listed_values().iter().map(|(slot, accepted)| (slot.0, accepted.ballot.round)).collect()
        };
        for (slot, round, lsn) in [(1, 1, 1), (4, 1, 2), (3, 2, 3)] {
            replica.acceptor.put(&mut replica.log, Slot(slot), accepted(round), Lsn(lsn));
            assert!(listed(&replica).contains(&(slot, round)));
        }
        assert_eq!(listed(&replica), [(1, 1), (3, 2), (4, 1)]);
        assert_eq!((replica.decide(4, None), listed(&replica)), (1, vec![(3, 2), (4, 1)]));
        let learned = replica.value(Slot(1)).expect("a decided slot").clone();
        replica.acceptor.learn(&mut replica.log, learned);
        assert_eq!((replica.decide(2, Some(accepted(2).ballot)), listed(&replica)), (1, vec![(4, 1)]));
        assert_eq!(replica.acceptor.records, [Lsn(2)]);
        replica.acceptor.skip_to(&mut replica.log, Slot(9), accepted(2).ballot.word());
        assert_eq!(listed(&replica), []);
        replica.acceptor.put(&mut replica.log, Slot(10), accepted(3), Lsn(4));
        assert_eq!((listed(&replica), replica.acceptor.records), (vec![(10, 3)], [Lsn(4)].into()));
    }
}
