//! The scout: phase 1, once for all slots (*Paxos Made Simple*, section 3; PMMC, figure 6b).

use std::collections::{BTreeMap, BTreeSet};

use super::message::{Message, Prepare, Promise, Report, as_reminder};
use super::replica::Replica;
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::wire::{Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// A candidate's phase 1 for one ballot. It repeats its question under the same ballot until it is preempted, so that a
/// node which nobody hears does not raise its ballot all the time.
#[derive(Clone, Debug)]
pub(super) struct Scout {
    ballot: Ballot,
    /// Set if the leader asked for this election.
    transfer: bool,
    /// Set once the missing answers were asked for; that waits for this node's own promise to be durable.
    asked: bool,
    retry_at: Nanos,
    /// Number of times that the candidate asked.
    tries: usize,
    /// The reports and decided slots that the candidate had when it last announced its progress.
    progress: u64,
    /// False while no quorum responds to heartbeats. The acceptors must then be free to campaign.
    pub(super) hears_quorum: bool,
    /// The answers by node id.
    answers: Vec<Answer>,
    /// The value of the highest ballot in each slot.
    adopted: BTreeMap<Slot, Accepted>,
}

#[derive(Clone, Debug, Default)]
struct Answer {
    promise: Option<Promise>,
    reported: BTreeSet<Slot>,
    /// Set if a new report came since the last question. Another question would bring all of them again.
    is_arriving: bool,
    /// Set if a promise came since the last question.
    has_ended: bool,
    /// The acceptor's last response to a heartbeat, or else the start of phase 1.
    heard_at: Nanos,
}

impl Answer {
    /// Returns whether all reports counted by the promise have arrived. Slots decided since an earlier answer are not
    /// missed. Reports of slots before the promise's first one do not count, or they would hide the loss of another
    /// report.
    fn is_complete(&self) -> bool {
        self.promise.is_some_and(|promise| {
            let first = promise.from.max(promise.decided + 1);
            self.reported.range(first..).count() as u64 >= promise.count
        })
    }

    /// Returns whether the answer is incomplete, and has not grown since the last call.
    fn take_silence(&mut self) -> bool {
        !std::mem::take(&mut self.is_arriving) && !self.is_complete()
    }
}

impl Scout {
    pub(super) fn new(replica: &Replica, transfer: bool, now: Nanos) -> Self {
        Self {
            ballot: replica.promised,
            transfer,
            asked: false,
            retry_at: now.later(replica.heartbeat),
            tries: 0,
            progress: replica.log.last().0,
            hears_quorum: true,
            answers: vec![Answer { heard_at: now, ..Answer::default() }; replica.voters.end()],
            adopted: BTreeMap::new(),
        }
    }

    pub(super) fn on_report(&mut self, replica: &Replica, from: NodeId, report: &Report, body: &Payload) {
        // The slot is reported again once this node has learned those before it.
        let too_far = report.slot.saturating_since(replica.log.last()) > replica.most_adopted();
        if (report.ballot != self.ballot && !replica.mutant.is(Mutant::MP4)) || too_far {
            return;
        }
        let answer = &mut self.answers[from.0 as usize];
        answer.is_arriving |= answer.reported.insert(report.slot);
        let accepted = Accepted { ballot: report.accepted, kind: report.kind, body: body.clone() };
        self.adopt(replica, report.slot, accepted);
    }

    fn adopt(&mut self, replica: &Replica, slot: Slot, accepted: Accepted) {
        if slot <= replica.log.last() {
            return;
        }
        let mut best = self.adopted.remove(&slot);
        if replica.mutant.is(Mutant::P5a) {
            best = best.or(Some(accepted));
        } else {
            Accepted::keep_highest(&mut best, accepted);
        }
        self.adopted.extend(best.map(|best| (slot, best)));
    }

    pub(super) fn on_promise(&mut self, replica: &mut Replica, from: NodeId, promise: &Promise) {
        if promise.ballot == self.ballot || replica.mutant.is(Mutant::MP4) {
            let answer = &mut self.answers[from.0 as usize];
            answer.promise = Some(*promise);
            answer.has_ended = true;
            replica.hear_of(promise.decided);
        }
    }

    pub(super) fn on_heartbeat(&mut self, now: Nanos, from: NodeId) {
        self.answers[from.0 as usize].heard_at = now;
    }

    pub(super) fn retry_at(&self) -> Nanos {
        self.retry_at
    }

    /// Asks again the nodes whose answers are missing or incomplete.
    pub(super) fn on_timeout(&mut self, replica: &mut Replica, now: Nanos) {
        if now >= self.retry_at {
            self.retry_at = now.later(replica.heartbeat);
            self.asked = false;
            let is_heard = |id: &NodeId| now < self.answers[id.0 as usize].heard_at.later(replica.timer.shortest());
            self.hears_quorum = 1 + replica.peers.iter().filter(is_heard).count() >= replica.quorums.phase1();
            // Each request for decided slots brings all of them, and a large one takes longer than a heartbeat.
            if (self.tries as u64).is_multiple_of(heartbeats_of_patience(replica)) {
                replica.lose_patience();
            }
        }
    }

    /// Sends the question once this node's own promise is durable, and only then counts that promise. Otherwise a
    /// candidate could forget it in a crash, and accept a value under a lower ballot without this phase 1 noticing.
    /// Returns whether phase 1 is complete.
    #[must_use]
    pub(super) fn flush(&mut self, replica: &mut Replica, out: &mut Outbox) -> bool {
        if !replica.journal.holds_hard_state() && !replica.mutant.is(Mutant::MP3) {
            return false;
        }
        if !std::mem::replace(&mut self.asked, true) {
            self.tries += 1;
            self.prepare(replica, out);
            self.announce_progress(replica, out);
        }
        self.is_promised(replica) || self.catch_up(replica, out)
    }

    /// Asks the acceptors whose answers are incomplete, and have stopped arriving. A clock cannot tell lost reports from large ones,
    /// but a promise comes after its reports. So only an acceptor whose promise has arrived is asked for the reports again.
    fn prepare(&mut self, replica: &Replica, out: &mut Outbox) {
        let silent: PeerSet = replica.peers.iter().filter(|id| self.answers[id.0 as usize].take_silence()).collect();
        let unheard: PeerSet =
            silent.iter().filter(|id| !std::mem::take(&mut self.answers[id.0 as usize].has_ended)).collect();
        // An acceptor may forget in a crash what it knew to be decided. It then cannot teach those slots, and must report them.
        let reminded = unheard | self.teachers(replica).minus(silent);
        let prepare = Prepare { ballot: self.ballot, from: replica.log.last() + 1, transfer: self.transfer };
        let head = replica.head(Message::Prepare(prepare));
        for (to, head) in [(reminded, as_reminder(head)), (silent.minus(unheard), head)] {
            if !to.is_empty() {
                out.transmit(Recipients::Peers(to), head, Payload::EMPTY);
            }
        }
    }

    /// Keeps the acceptors from campaigning in a long phase 1, for as long as values arrive. Large values take longer than an
    /// election timeout, and each new candidate would be sent all of them again. The message is this node's own promise.
    fn announce_progress(&mut self, replica: &Replica, out: &mut Outbox) {
        let reports: usize = self.answers.iter().map(|answer| answer.reported.len()).sum();
        let progress = replica.log.last().0 + reports as u64;
        let is_long =
            self.tries > 1 && replica.heartbeat.saturating_mul(self.tries as u64) > replica.timer.shortest() / 2;
        if is_long && progress > self.progress {
            self.progress = progress;
            let (decided, from) = (replica.log.last(), replica.next_slot());
            let promise = Promise { ballot: self.ballot, decided, from, count: 0 };
            replica.send(Recipients::Peers(replica.peers), Message::Promise(promise), out);
        }
    }

    /// Returns whether a quorum has promised, and this node has everything that they know to be decided. Their reports
    /// then include every other value that may have been chosen.
    fn is_promised(&self, replica: &Replica) -> bool {
        let others = replica.peers.iter().map(|id| &self.answers[id.0 as usize]);
        let known = |answer: &Answer| answer.promise.is_some_and(|promise| promise.decided <= replica.log.last());
        1 + others.filter(|answer| answer.is_complete() && known(answer)).count() >= replica.quorums.phase1()
    }

    /// Asks a node that promised for the decided slots that this node lacks. Each time it asks another one, because a
    /// node may be gone.
    fn catch_up(&self, replica: &mut Replica, out: &mut Outbox) -> bool {
        let teachers = self.teachers(replica);
        let turn = self.tries.div_ceil(heartbeats_of_patience(replica) as usize);
        if let Some(teacher) = teachers.iter().nth(turn % teachers.len().max(1)) {
            replica.ask(teacher, out);
        }
        false
    }

    /// Returns the acceptors whose promises tell of decided slots that this node lacks.
    fn teachers(&self, replica: &Replica) -> PeerSet {
        let more = |id: &NodeId| {
            let promise = self.answers[id.0 as usize].promise;
            promise.is_some_and(|promise| promise.decided > replica.log.last())
        };
        replica.peers.iter().filter(more).collect()
    }

    /// The values that the new leader must propose, from its first undecided slot on. In each slot it is the value of the
    /// highest ballot among all reports and this node's own acceptances. Without a value nothing can have been chosen,
    /// and a no-op fills the hole.
    pub(super) fn adopted(mut self, replica: &Replica) -> BTreeMap<Slot, Accepted> {
        for (slot, accepted) in replica.accepted() {
            self.adopt(replica, slot, accepted);
        }
        self.adopted
    }
}

/// Returns the heartbeats for which a candidate waits for a decided slot before it asks again: half an election timeout.
fn heartbeats_of_patience(replica: &Replica) -> u64 {
    (replica.timer.shortest() / 2 / replica.heartbeat).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_of_an_earlier_answer_does_not_stand_in_for_one_that_was_lost() {
        let promise = |from, count| Promise { ballot: Ballot::ZERO, decided: Slot(28), from: Slot(from), count };
        let reported = [38, 39, 40, 42].map(Slot).into_iter().collect();
        let mut answer = Answer { promise: Some(promise(38, 5)), reported, ..Answer::default() };
        assert!(!answer.is_complete());
        answer.promise = Some(promise(39, 4));
        assert!(!answer.is_complete(), "41 is missing, and 38 was not asked for again");
        answer.reported.insert(Slot(41));
        assert!(answer.is_complete());
    }
}
