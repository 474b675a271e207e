//! The acceptor: promises ballots and accepts values, and answers once that is durable (*Paxos Made Simple*, section 2.2;
//! PMMC, figure 4).

use std::collections::VecDeque;

use super::message::{Accept, Message, PROMISED, Promise, Report, Votes};
use super::replica::Replica;
use crate::burst::{Batches, Burst};
use crate::io::{DeliveryKind, Outbox};
use crate::log::{Entry, SlotLog};
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::wire::{Head, Lsn, Payload, Recipients, Slot};

/// Accepted values in the slots after the decided part of the log. Some of these slots may be empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Acceptor {
    slots: VecDeque<Option<Held>>,
    /// The slot before the first one in `slots`.
    before: Slot,
    /// All slots after this one hold a value of the ballot `newest`, so they need not be checked one by one.
    mixed_until: Slot,
    newest: Ballot,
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

/// An accepted value and its record.
#[derive(Clone, Debug)]
pub(super) struct Held {
    pub(super) accepted: Accepted,
    lsn: Lsn,
}

impl Acceptor {
    pub(super) fn get(&self, slot: Slot) -> Option<&Accepted> {
        let at = slot.0.checked_sub(self.before.0 + 1)?;
        self.slots.get(usize::try_from(at).ok()?)?.as_ref().map(|held| &held.accepted)
    }

    /// The slot after the last one with an accepted or decided value.
    pub(super) fn next(&self) -> Slot {
        self.before + self.slots.len() as u64 + 1
    }

    /// The slot to acknowledge next, once its record is durable.
    pub(super) fn next_due(&self) -> Option<Slot> {
        self.due.front().map(|due| due.slot)
    }

    /// All slots with an accepted value.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Slot, &Accepted)> {
        let slots = (self.before.0 + 1..).map(Slot).zip(&self.slots);
        slots.filter_map(|(slot, held)| Some((slot, &held.as_ref()?.accepted)))
    }

    /// The values from `slot` on, which must be neither decided nor empty.
    #[inline(always)]
    pub(super) fn values_from(&self, slot: Slot) -> impl Iterator<Item = &Accepted> {
        let slots = self.slots.range(slot.saturating_since(self.before + 1) as usize..);
        slots.map(|held| &held.as_ref().expect("these slots hold values").accepted)
    }

    /// Moves up to `slots` slots from the front to the log, because they were decided, and returns how many. Stops at the first
    /// one that is empty or not accepted under `ballot`, if that is given.
    #[inline]
    pub(super) fn move_to(&mut self, log: &mut SlotLog, slots: u64, ballot: Option<Ballot>) -> usize {
        let fits = |accepted_under: Ballot| ballot.is_none_or(|ballot| accepted_under == ballot);
        let mut len = self.slots.len().min(slots as usize);
        if self.before < self.mixed_until || !fits(self.newest) {
            let is_decided = |held: &&Option<Held>| held.as_ref().is_some_and(|held| fits(held.accepted.ballot));
            len = self.slots.range(..len).take_while(is_decided).count();
        }
        let entry = |held: Option<Accepted>| {
            let Accepted { ballot, kind, body } = held.expect("a decided slot holds a value");
            Entry { stamp: ballot.word(), kind, body }
        };
        if len == 1 {
            log.append(entry(self.pop()));
            return 1;
        }
        // Entries are made from slices, which takes half as many instructions as draining a ring.
        let (front, back) = self.slots.as_mut_slices();
        let in_front = front.len().min(len);
        for values in
            [&mut front[..in_front], &mut back[..len - in_front]].into_iter().filter(|values| !values.is_empty())
        {
            log.extend(values.iter_mut().map(|held| entry(held.take().map(|held| held.accepted))));
        }
        self.slots.drain(..len);
        self.before += len as u64;
        len
    }

    /// Removes the first slot, because it was decided, and returns the value accepted in it.
    pub(super) fn pop(&mut self) -> Option<Accepted> {
        self.before += 1;
        self.slots.pop_front().flatten().map(|held| held.accepted)
    }

    /// Removes the slots up to `slot`, because they were decided.
    pub(super) fn forget_to(&mut self, slot: Slot) {
        while self.before < slot && !self.slots.is_empty() {
            self.pop();
        }
        self.before = self.before.max(slot);
    }

    /// # Panics
    /// If the slot was decided before.
    #[inline(always)]
    pub(super) fn put(&mut self, slot: Slot, accepted: Accepted, lsn: Lsn) {
        let at = (slot.0 - self.before.0 - 1) as usize;
        if at == self.slots.len() {
            self.continue_with(accepted.ballot);
            self.slots.push_back(Some(Held { accepted, lsn }));
        } else {
            self.put_out_of_order(at, Held { accepted, lsn });
        }
    }

    #[cold]
    fn put_out_of_order(&mut self, at: usize, held: Held) {
        if at > self.slots.len() {
            self.slots.resize_with(at + 1, || None);
        }
        self.slots[at] = Some(held);
        self.mixed_until = self.next() - 1;
    }

    /// Notes that values of `ballot` are about to be appended.
    #[inline(always)]
    fn continue_with(&mut self, ballot: Ballot) {
        if ballot != self.newest {
            self.newest = ballot;
            self.mixed_until = self.next() - 1;
        }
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

    fn lsn(&self, slot: Slot) -> Option<Lsn> {
        let at = slot.0.checked_sub(self.before.0 + 1)?;
        self.slots.get(usize::try_from(at).ok()?)?.as_ref().map(|held| held.lsn)
    }
}

impl Replica {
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
        } else if self.acceptor.get(accept.slot).is_some_and(|held| held.ballot == accept.ballot) {
            let lsn = self.acceptor.lsn(accept.slot).unwrap_or(Lsn::ZERO);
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
        self.acceptor.put(slot, accepted, lsn);
        self.acceptor.owe(lsn, slot, 1);
    }

    /// Accepts a burst under the promised ballot, in the slots after the last one accepted.
    #[inline(always)]
    pub(super) fn accept_burst(&mut self, mut burst: Burst<'_, impl Batches>, out: &mut Outbox) {
        let lsn = self.journal.record_burst(&burst, out);
        self.journal.await_slot(self.log.last(), lsn);
        self.acceptor.owe(lsn, self.acceptor.next(), burst.len as u64);
        let ballot = self.promised;
        self.acceptor.continue_with(ballot);
        self.acceptor.slots.extend((0..burst.len).map(move |index| {
            let accepted = Accepted { ballot, kind: DeliveryKind::Batch, body: burst.take() };
            Some(Held { accepted, lsn: lsn + index as u64 })
        }));
    }

    /// The head under which the first batch of a burst is recorded.
    pub(super) fn next_record_head(&self) -> Head {
        let accepted = Accepted { ballot: self.promised, kind: DeliveryKind::Batch, body: Payload::EMPTY };
        self.record_head(self.acceptor.next(), &accepted)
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
        for (slot, accepted) in self.acceptor.iter().filter(|&(slot, _)| slot >= from) {
            if owes_reports {
                let report = Report { ballot, slot, accepted: accepted.ballot, kind: accepted.kind };
                out.transmit(to, self.head(Message::Report(report)), accepted.body.clone());
            }
            count += 1;
        }
        self.send(to, Message::Promise(Promise { ballot, decided: self.log.last(), from, count }), out);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::DeliveryKind;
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
        let mut acceptor = Acceptor::default();
        acceptor.put(Slot(1), accepted(1), Lsn(1));
        acceptor.put(Slot(4), accepted(1), Lsn(2));
        acceptor.put(Slot(3), accepted(2), Lsn(3));
        let slots: Vec<_> = acceptor.iter().map(|(slot, accepted)| (slot.0, accepted.ballot.round)).collect();
        assert_eq!(slots, [(1, 1), (3, 2), (4, 1)]);
        assert_eq!((acceptor.pop(), acceptor.pop()), (Some(accepted(1)), None));
        assert_eq!((acceptor.get(Slot(1)), acceptor.get(Slot(3))), (None, Some(&accepted(2))));
        acceptor.forget_to(Slot(9));
        assert_eq!(acceptor.iter().count(), 0);
        acceptor.put(Slot(10), accepted(3), Lsn(4));
        assert_eq!(acceptor.lsn(Slot(10)), Some(Lsn(4)));
    }
}
