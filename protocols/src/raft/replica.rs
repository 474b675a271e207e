//! The state common to all roles: log, term and vote, membership, and election timer.

use super::membership::{Memberships, RaftMembers};
use super::message::{Append, Candidacy, HARD_STATE, Message, NO_VOTE, SNAPSHOT};
use crate::burst::{Batches, Burst};
use crate::io::{Config, DeliveryKind, Outbox, Record};
use crate::journal::Journal;
use crate::log::{Entry, SlotLog};
use crate::mutant::{Mutant, Switch};
use crate::settings::CommitNotice;
use crate::snapshots::{Snapshots, is_whole};
use crate::timer::ElectionTimer;
use crate::wire::{Frame, Head, Lsn, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) id: NodeId,
    pub(super) group: u16,
    /// The membership in force.
    pub(super) members: RaftMembers,
    /// All members except this node.
    pub(super) peers: PeerSet,
    pub(super) memberships: Memberships,
    pub(super) window: usize,
    pub(super) commit_notice: CommitNotice,
    pub(super) clock_drift: u32,
    pub(super) heartbeat: u64,
    pub(super) term: u64,
    pub(super) voted_for: Option<NodeId>,
    pub(super) log: SlotLog,
    pub(super) journal: Journal,
    pub(super) snapshots: Snapshots,
    pub(super) committed: Slot,
    pub(super) delivered: Slot,
    /// The election timer of a follower or candidate.
    pub(super) timer: ElectionTimer,
    /// Set if a vote was given in this term, and the candidate has not been told.
    pub(super) vote_due: bool,
    pub(super) mutant: Switch,
}

impl Replica {
    pub(super) fn new(config: &Config, seed: u64) -> Self {
        let members = RaftMembers { learners: config.observers.minus(config.voters), ..RaftMembers::of(config.voters) };
        Self {
            id: config.id,
            group: config.group,
            members,
            peers: members.all().without(config.id),
            memberships: Memberships::new(Slot::ZERO, members),
            window: config.window,
            commit_notice: CommitNotice::Piggyback,
            clock_drift: config.clock_drift,
            heartbeat: config.heartbeat.0.max(1),
            term: 0,
            voted_for: None,
            log: SlotLog::default(),
            journal: Journal::new(config),
            snapshots: Snapshots::new(config, RaftMembers::BYTES),
            committed: Slot::ZERO,
            delivered: Slot::ZERO,
            timer: ElectionTimer::new(config.election_timeout, seed).of_first_leader(config),
            vote_due: false,
            mutant: config.mutant,
        }
    }

    /// Replays a record of this node's journal. A slot's record replaces that slot and everything after it, as the
    /// original write did. If the log already holds the same slot, it was only recorded again after a snapshot, and
    /// nothing changes.
    pub(super) fn replay(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: record.head.kind, what };
        self.journal.continues(record, SNAPSHOT)?;
        if record.head.kind == SNAPSHOT && !is_whole(record) {
            self.journal.replay(record.lsn, self.log.last());
            return Ok(());
        }
        if record.head.kind == SNAPSHOT {
            return self.replay_snapshot(record).ok_or(malformed("the record is not a valid snapshot"));
        }
        if record.head.kind == HARD_STATE {
            let [term, vote, ..] = record.head.words;
            self.take_hard_state(term, vote);
            self.journal.replay(record.lsn, self.log.last());
            return Ok(());
        }
        let frame = Frame { head: record.head, body: record.body.clone() };
        let Message::Append(append) = Message::read(&frame)? else { return Err(malformed("not a record of Raft")) };
        if append.slot > self.log.last() + 1 || append.slot <= self.log.trimmed() {
            return Err(malformed("the record's slot is out of order"));
        }
        if self.log.stamp(append.slot) != Some(append.entry_term) {
            self.truncate_after(append.slot - 1);
            self.append(Entry { stamp: append.entry_term, kind: append.kind, body: frame.body });
        }
        self.journal.replay(record.lsn, self.log.last());
        Ok(())
    }

    pub(super) fn take_hard_state(&mut self, term: u64, vote: u64) {
        self.term = term;
        self.voted_for = u32::try_from(vote).ok().map(NodeId);
    }

    /// Starts waiting for a leader at `now`. Before the first term, a preferred first leader asks for pre-votes once a
    /// heartbeat, and the others wait some timeouts. A pre-vote promises nothing, so frequent ones disturb nobody then.
    pub(super) fn await_leader(&mut self, now: Nanos) {
        if self.term > 0 && self.members.voters | self.members.outgoing == PeerSet::EMPTY.with(self.id) {
            return self.timer.expire(now);
        }
        self.timer.await_leader(now, self.term == 0);
    }

    /// The vote of this term, as encoded in a record.
    pub(super) fn vote_word(&self) -> u64 {
        self.voted_for.map_or(NO_VOTE, |id| u64::from(id.0))
    }

    /// Enters a term with a vote, if any, and records both at once.
    pub(super) fn enter_term(&mut self, term: u64, vote: Option<NodeId>, out: &mut Outbox) {
        (self.term, self.voted_for, self.vote_due) = (term, vote, false);
        let unrecorded = self.mutant.is(Mutant::R3a) || self.mutant.is(Mutant::R3c);
        let head = self.hard_state(if unrecorded { NO_VOTE } else { self.vote_word() });
        self.journal.record_hard_state(head, out);
    }

    fn hard_state(&self, vote: u64) -> Head {
        self.journal.head(HARD_STATE, [self.term, vote, 0, 0, 0, 0])
    }

    /// Notes that everything up to and with `lsn` is durable.
    pub(super) fn on_durable(&mut self, lsn: Lsn, out: &mut Outbox) {
        let held = self.journal.holds_hard_state();
        self.journal.on_durable(lsn);
        if self.mutant.is(Mutant::R3c) && !held && self.journal.holds_hard_state() {
            self.journal.record_other(self.hard_state(self.vote_word()), Payload::EMPTY, out);
        }
    }

    /// Returns whether a candidate's log holds everything that this node's log does (paper, section 5.4.1).
    pub(super) fn is_up_to_date(&self, candidacy: &Candidacy) -> bool {
        self.mutant.is(Mutant::Q1) || (candidacy.last_term, candidacy.last) >= self.last_entry()
    }

    /// The term and slot that votes compare: those of the log's last entry, committed or not.
    pub(super) fn last_entry(&self) -> (u64, Slot) {
        if self.mutant.is(Mutant::R19) {
            return (self.log.stamp(self.committed).unwrap_or(0), self.committed);
        }
        (self.log.last_stamp(), self.log.last())
    }

    /// Returns whether this node may campaign. Learners and removed nodes may not. But while a node's removal is not
    /// known to be committed, it may be the only one that can be elected and complete the removal (thesis, section
    /// 4.2.2); it then does not count itself.
    pub(super) fn may_campaign(&self) -> bool {
        let written = self.memberships.slot();
        self.members.votes(self.id)
            || (self.mutant.is(Mutant::R15c) && self.members.learners.contains(self.id))
            || (written > self.committed && self.memberships.at(Slot(written.0 - 1)).votes(self.id))
    }

    /// The membership whose majorities decide.
    pub(super) fn electorate(&self) -> RaftMembers {
        let RaftMembers { voters, outgoing, .. } = self.members;
        if self.mutant.is(Mutant::R15a) { RaftMembers::of(voters | outgoing) } else { self.members }
    }

    /// Returns whether a slot of this term is committed. Only then does a leader know how much of its log is (paper,
    /// section 8).
    pub(super) fn has_committed_in_term(&self) -> bool {
        self.log.stamp(self.committed) == Some(self.term)
    }

    /// Appends an entry, and records it with `head` as sent on the wire.
    pub(super) fn write(&mut self, entry: Entry, head: Head, out: &mut Outbox) -> Slot {
        self.journal.record_slot(self.log.last() + 1, head, &entry.body, out);
        self.append(entry)
    }

    /// Appends an entry. A membership is in force as soon as it is in the log (paper, section 6).
    fn append(&mut self, entry: Entry) -> Slot {
        let members = (entry.kind == DeliveryKind::Config).then(|| RaftMembers::read(&entry.body)).flatten();
        let slot = self.log.append(entry);
        if let Some(members) = members {
            self.memberships.write(slot, members);
            self.adopt_members();
        }
        slot
    }

    /// Applies the last membership in the log.
    pub(super) fn adopt_members(&mut self) {
        self.members = self.memberships.current();
        self.peers = self.members.all().without(self.id);
    }

    /// Removes the slots that a newer leader replaces. The journal needs no record of it: the record of the new slot
    /// implies it.
    pub(super) fn truncate_after(&mut self, slot: Slot) {
        self.log.truncate_after(slot);
        self.journal.truncate_after(slot);
        if self.memberships.slot() > slot {
            self.memberships.truncate_after(slot);
            self.adopt_members();
        }
    }

    pub(super) fn head(&self, message: Message) -> Head {
        Head { group: self.group, from: self.id, ..message.head() }
    }

    pub(super) fn send(&self, to: Recipients, message: Message, out: &mut Outbox) {
        out.transmit(to, self.head(message), Payload::EMPTY);
    }

    /// The message that brings a slot to a follower; `None` if the slot was trimmed.
    pub(super) fn append_of(&self, slot: Slot) -> Option<(Head, Payload)> {
        let entry = self.log.get(slot)?;
        Some((self.append_head(slot, entry.stamp, self.log.stamp(slot - 1)?, entry.kind), entry.body.clone()))
    }

    #[inline]
    pub(super) fn append_head(&self, slot: Slot, entry_term: u64, prev_term: u64, kind: DeliveryKind) -> Head {
        let trim = self.snapshots.agreed();
        let append = Append { term: self.term, slot, entry_term, prev_term, commit: self.committed, trim, kind };
        Head { group: self.group, from: self.id, ..append.head() }
    }

    /// Writes a client's batch as the next slot of this term.
    #[inline(always)]
    pub(super) fn write_batch(&mut self, head: Head, body: Payload, out: &mut Outbox) -> Slot {
        self.journal.record_slot(self.log.last() + 1, head, &body, out);
        self.log.append(Entry { stamp: self.term, kind: DeliveryKind::Batch, body })
    }

    /// Writes a burst as the next slots of this term.
    #[inline(always)]
    pub(super) fn write_burst(&mut self, burst: Burst<'_, impl Batches>, out: &mut Outbox) {
        self.journal.record_slots(self.log.last() + 1, &burst, out);
        let term = self.term;
        burst.append_to(&mut self.log, move |_| term);
    }

    /// Sends the vote once it is durable: it is a promise that must survive a crash (paper, section 5.2).
    pub(super) fn answer_vote(&mut self, out: &mut Outbox) {
        if self.vote_due
            && (self.journal.holds_hard_state() || self.mutant.is(Mutant::R3b))
            && let Some(candidate) = self.voted_for
        {
            self.vote_due = false;
            self.send(Recipients::One(candidate), Message::Grant { term: self.term }, out);
        }
    }
}
