//! Phase 3, broadcast (DSN 2011, section IV.C; report, section 3.4): a two-phase commit in which nobody says no. The
//! leader proposes each transaction to all, and followers acknowledge it once it is durable. When a quorum has
//! acknowledged, the leader sends a separate COMMIT.
//!
//! Proposals are sent one by one, as batches arrive. Acknowledgements and COMMITs are cumulative, since channels keep
//! order: a flush sends at most one of each. With [`CommitNotice::Piggyback`], a COMMIT waits for the next proposal or ping.

use std::collections::VecDeque;
use std::vec::Drain;

use super::follower::{Follower, Stage};
use super::leader::{Channel, Leader};
use super::message::{Ack, Message, PROPOSE, Ping, Propose};
use super::replica::Replica;
use super::zxid::Zxid;
use crate::burst::Burst;
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::quorum;
use crate::settings::CommitNotice;
use crate::window::last_of_flush;
use crate::wire::{Frame, Head, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

impl Leader {
    /// Batches that may still be submitted: limited by the window, and by the epoch's counter. When that is full,
    /// nothing more is accepted before the next epoch.
    pub(super) fn room(&self, replica: &Replica) -> usize {
        if !self.is_established() || self.resigns {
            return 0;
        }
        let in_flight = replica.log.last().saturating_since(replica.committed);
        (replica.window as u64).saturating_sub(in_flight).min(replica.last_zxid().room(self.epoch)) as usize
    }

    /// Turns a client's batch into a transaction. Its record is written now, and the proposal is sent in the same
    /// turn's flush, so the leader's disk works at the same time as its followers'.
    #[inline(always)]
    pub(super) fn on_submit(&self, replica: &mut Replica, body: Payload, out: &mut Outbox) {
        let (slot, prev) = (replica.log.last() + 1, replica.last_zxid());
        if self.room(replica) == 0 {
            return;
        }
        let Some(zxid) = prev.next(self.epoch) else { return };
        let propose = Propose { epoch: self.epoch, slot, zxid, prev };
        replica.write(zxid, replica.journal.head(PROPOSE, propose.words()), body, out);
    }

    pub(super) fn on_burst(&self, replica: &mut Replica, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        let prev = replica.last_zxid();
        // The first zxid of an epoch is not the previous one plus 1.
        if prev.epoch() != self.epoch {
            return;
        }
        let propose = Propose { epoch: self.epoch, slot: replica.log.last() + 1, zxid: Zxid(prev.0 + 1), prev };
        let head = replica.journal.head(PROPOSE, propose.words());
        if let Some(burst) = Burst::of_batches(batches, self.room(replica), head, Propose::STEPS) {
            replica.write_burst(burst, out);
        }
    }

    pub(super) fn on_ack(
        &mut self,
        replica: &Replica,
        now: Nanos,
        from: NodeId,
        ack: &Ack,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        if ack.epoch != self.epoch {
            return Ok(());
        }
        if ack.received > replica.log.last() || replica.contradicts(ack.durable, ack.zxid) {
            return Err("the acknowledged transaction was never sent");
        }
        if ack.round > self.round {
            return Err("the answered ping was never sent");
        }
        // A follower's history only grows within an epoch, so an acknowledgement from an older connection holds, too.
        let channel = self.channel(from);
        if channel.streams() {
            channel.heard_at = now;
            channel.acknowledged = channel.acknowledged.max(ack.durable);
            channel.round = channel.round.max(ack.round);
            channel.window.acknowledge(channel.acknowledged);
            self.recount.due = true;
        }
        self.compare_connections(replica, from, ack.session, out);
        Ok(())
    }

    /// Commits what a quorum holds durably. This node counts only as far as its own journal is durable. Observers do
    /// not count, nor do followers that have not taken on the epoch.
    pub(super) fn advance_commit(&mut self, replica: &mut Replica) {
        let own = replica.journal.slot();
        if !self.is_established() || !self.recount.take(own) {
            return;
        }
        let reached = self.by_majority(replica, |leader, id| {
            let channel = &leader.channels[id.0 as usize];
            if id == replica.id {
                own.0
            } else if channel.synchronized {
                channel.acknowledged.0
            } else {
                0
            }
        });
        replica.committed = replica.committed.max(Slot(reached));
        let acknowledged = replica.others.iter().map(|id| self.channels[id.0 as usize].acknowledged).min();
        let slowest = acknowledged.unwrap_or(own).min(own).min(replica.committed);
        replica.snapshots.agree(slowest);
        if replica.last_zxid().room(self.epoch) == 0 && replica.committed == replica.log.last() {
            // The counter is full: only a new epoch can go on.
            self.resigns = true;
        }
    }

    /// Highest value that a quorum of the voters has reached.
    pub(super) fn by_majority(&mut self, replica: &Replica, value: impl Fn(&Self, NodeId) -> u64) -> u64 {
        let mut sorted = std::mem::take(&mut self.sorted);
        sorted.clear();
        let all = if replica.mutant.is(Mutant::ZO) { replica.others.with(replica.id) } else { replica.voters };
        sorted.extend(all.iter().map(|id| value(self, id)));
        let reached = quorum::reached_by_majority(&mut sorted);
        self.sorted = sorted;
        reached
    }

    /// Sends each follower the part of the history that it lacks. Returns those that got a transaction.
    pub(super) fn stream(&mut self, replica: &mut Replica, out: &mut Outbox) -> PeerSet {
        if self.syncing.is_empty() {
            return self.propose(replica, out);
        }
        self.synchronize(replica, out);
        let reached = self.propose(replica, out);
        // NEWLEADER follows the history, and transactions proposed meanwhile follow NEWLEADER.
        self.synchronize(replica, out);
        reached | self.propose(replica, out)
    }

    /// Proposes transactions, with one transmit for all followers that need the same one next. Returns those that got any.
    fn propose(&mut self, replica: &Replica, out: &mut Outbox) -> PeerSet {
        let last = replica.log.last();
        let (mut open, mut reached) = (replica.others, PeerSet::EMPTY);
        while let Some(first) = open.iter().filter_map(|id| self.next(id, last)).min() {
            let (to, upto) = self.alike(open, first, last);
            if first <= replica.log.trimmed() {
                // These followers need a snapshot.
                to.iter().for_each(|id| self.close(id));
                continue;
            }
            let limit = last_of_flush(first, replica.committed, last);
            let upto = upto.min(limit);
            replica.log.send(first, upto, Recipients::Peers(to), out, |slot, entry, prev| {
                replica.proposal_head(slot, entry, Zxid(prev))
            });
            to.iter().for_each(|id| self.channel(id).window.send_many(upto.0 + 1 - first.0));
            reached = reached | to;
            if upto == limit {
                open = open.minus(to);
            }
        }
        reached
    }

    /// Those of some followers that need `first` next, and the last slot up to which the same transactions go to all of
    /// them and to no other.
    fn alike(&self, followers: PeerSet, first: Slot, last: Slot) -> (PeerSet, Slot) {
        let (mut to, mut upto) = (PeerSet::EMPTY, last);
        for id in followers.iter() {
            match self.next(id, last) {
                Some(next) if next == first => {
                    to = to.with(id);
                    upto = upto.min(self.furthest(id, last));
                }
                Some(next) => upto = upto.min(next - 1),
                None => {}
            }
        }
        (to, upto)
    }

    /// The slot to send next to a follower, if it may be sent now.
    fn next(&self, id: NodeId, last: Slot) -> Option<Slot> {
        let channel = &self.channels[id.0 as usize];
        let next = channel.window.next();
        (channel.streams() && next <= self.furthest(id, last)).then_some(next)
    }

    /// Last slot that a follower may be sent now. NEWLEADER has to be sent between the history and later transactions.
    fn furthest(&self, id: NodeId, last: Slot) -> Slot {
        let Channel { new_leader_sent, sync_point, window, .. } = &self.channels[id.0 as usize];
        let last = if *new_leader_sent { last } else { *sync_point };
        last.min(window.next() - 1 + window.room() as u64)
    }

    /// Sends COMMIT, with one transmit for all followers that get the same. It covers only slots that a follower was
    /// sent. The followers in `reached` got a transaction in this flush.
    pub(super) fn announce_commit(&mut self, replica: &Replica, reached: PeerSet, out: &mut Outbox) {
        if !self.is_established() {
            return;
        }
        let tells_all = replica.commit_notice == CommitNotice::Immediate || self.ping_due;
        let mut due = if tells_all { replica.others } else { reached };
        while let Some(first) = due.iter().next() {
            let due_to = |leader: &Self, id: NodeId| {
                let channel = &leader.channels[id.0 as usize];
                let slot = replica.committed.min(channel.sent());
                (channel.up_to_date_sent && channel.streams() && slot > channel.told).then_some(slot)
            };
            let slot = due_to(self, first);
            let to: PeerSet = due.iter().filter(|&id| due_to(self, id) == slot).collect();
            due = due.minus(to);
            let Some(slot) = slot else { continue };
            to.iter().for_each(|id| self.channel(id).told = slot);
            let Some(zxid) = replica.zxid(slot) else { continue };
            let commit = Message::Commit { epoch: self.epoch, slot, zxid, trim: replica.snapshots.agreed() };
            replica.send(Recipients::Peers(to), commit, out);
        }
    }

    /// Pings all followers with the end of their streams, with one transmit for equal pings.
    pub(super) fn ping(&mut self, replica: &Replica, out: &mut Outbox) {
        if !std::mem::take(&mut self.ping_due) || self.may_forget_epoch(replica) {
            return;
        }
        for id in replica.others.iter() {
            if self.channels[id.0 as usize].streams() && self.channels[id.0 as usize].sent() < replica.log.trimmed() {
                // Lost transactions could not be sent again, because they were trimmed: this follower needs a snapshot.
                self.close(id);
            }
        }
        self.round += 1;
        let mut due = self.connected(replica);
        while let Some(first) = due.iter().next() {
            let ping = self.ping_of(replica, first);
            let to: PeerSet = due.iter().filter(|&id| self.ping_of(replica, id) == ping).collect();
            due = due.minus(to);
            replica.send(Recipients::Peers(to), Message::Ping(ping), out);
        }
    }

    fn ping_of(&self, replica: &Replica, id: NodeId) -> Ping {
        let channel = &self.channels[id.0 as usize];
        let (epoch, trim, round) = (self.epoch, replica.snapshots.agreed(), self.round);
        let sent = Some(channel.sent()).filter(|_| channel.streams());
        let (last, zxid) = sent.and_then(|slot| Some((slot, replica.zxid(slot)?))).unwrap_or_default();
        let commit = if channel.up_to_date_sent { channel.told.min(last) } else { Slot::ZERO };
        let (new_leader, up_to_date) = (channel.new_leader_sent, channel.up_to_date_sent);
        Ping { epoch, last, zxid, commit, trim, round, new_leader, up_to_date }
    }
}

impl Follower {
    /// Returns whether the frame is this leader's proposal of the transaction that continues the history within this epoch.
    #[inline(always)]
    pub(super) fn is_next(&self, replica: &Replica, head: &Head, body: &Payload) -> bool {
        let [epoch, slot, zxid, prev, ..] = head.words;
        let last = replica.last_zxid();
        head.is_plain(body, PROPOSE, replica.group, Some(self.leader))
            && self.stage == Stage::Streaming
            && (epoch, last.epoch()) == (replica.accepted, replica.accepted)
            && (Slot(slot), Zxid(prev), Some(Zxid(zxid))) == (replica.log.last() + 1, last, last.next(epoch))
    }

    /// Handles a proposal for which [`is_next`](Self::is_next) holds.
    #[inline(always)]
    pub(super) fn on_next(&mut self, replica: &mut Replica, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) {
        let [_, _, zxid, ..] = head.words;
        self.heard_at = now;
        replica.write(Zxid(zxid), *head, body, out);
    }

    /// Handles a burst of such proposals.
    pub(super) fn on_burst(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        frames: &mut Drain<'_, Frame>,
        out: &mut Outbox,
    ) {
        let Some(mut burst) = Burst::of_frames(frames, Propose::STEPS, |head, body| self.is_next(replica, head, body))
        else {
            return;
        };
        // The counter must not overflow into the epoch.
        burst.len = burst.len.min(replica.last_zxid().room(replica.accepted) as usize);
        self.heard_at = now;
        replica.write_burst(burst, out);
    }

    /// Handles a transaction: the next one, or a duplicate.
    pub(super) fn on_propose(
        &mut self,
        replica: &mut Replica,
        propose: &Propose,
        frame: &Frame,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        let Propose { slot, zxid, prev, .. } = *propose;
        if self.stage != Stage::Streaming {
            return Ok(());
        }
        if replica.contradicts(slot, zxid) || replica.contradicts(slot - 1, prev) {
            return Err("the leader's history conflicts with this node's");
        }
        match replica.log.last() + 1 {
            next if slot > next && replica.mutant.is(Mutant::Z4) && !self.up_to_date => {
                replica.write(zxid, frame.head, frame.body.clone(), out);
            }
            next if slot > next => self.leaves = true,
            next if slot == next => {
                replica.write(zxid, frame.head, frame.body.clone(), out);
            }
            _ if replica.mutant.is(Mutant::Z8b) => return Err("the proposal is a duplicate"),
            _ => self.ack_due = true,
        }
        Ok(())
    }

    /// Handles COMMIT. Before UPTODATE the slot is only remembered, because UPTODATE may not cover it (ZOOKEEPER-4394).
    pub(super) fn on_commit(
        &mut self,
        replica: &mut Replica,
        slot: Slot,
        zxid: Zxid,
        trim: Slot,
    ) -> Result<(), &'static str> {
        if self.stage != Stage::Streaming {
            return Ok(());
        }
        if replica.contradicts(slot, zxid) {
            return Err("the leader's history conflicts with this node's");
        }
        if slot > replica.log.last() {
            self.leaves = true;
            return Ok(());
        }
        self.learn(replica, slot, trim);
        Ok(())
    }

    fn learn(&mut self, replica: &mut Replica, commit: Slot, trim: Slot) {
        if self.up_to_date {
            replica.committed = replica.committed.max(commit);
        } else if replica.mutant.is(Mutant::Z5) && commit > replica.committed {
            (replica.committed, replica.delivered) = (commit, commit - 1);
        } else {
            self.early_commit = self.early_commit.max(commit);
        }
        replica.snapshots.agree(trim.min(replica.committed));
    }

    /// Handles a ping. Channels keep order, so whatever it lists has arrived by now, or never will.
    pub(super) fn on_ping(&mut self, replica: &mut Replica, ping: &Ping) -> Result<(), &'static str> {
        if self.stage != Stage::Streaming {
            // The stream has begun, so the DIFF or TRUNC before it was lost.
            self.leaves |= ping.last > Slot::ZERO || ping.new_leader;
            return Ok(());
        }
        if replica.contradicts(ping.last, ping.zxid) {
            return Err("the leader's history conflicts with this node's");
        }
        let lacks = ping.last > replica.log.last()
            || (ping.new_leader && self.new_leader.is_none())
            || (ping.up_to_date && !self.up_to_date);
        if lacks {
            self.leaves = true;
            return Ok(());
        }
        // A lost COMMIT does no harm: the next one covers it, and so does this ping.
        self.learn(replica, ping.commit, ping.trim);
        self.round = self.round.max(ping.round);
        self.ack_due = true;
        // Until UPTODATE comes, the acknowledgement of NEWLEADER may have been lost.
        self.ack_new_leader_due |= self.new_leader.is_some() && !self.up_to_date;
        Ok(())
    }

    /// Sends one acknowledgement for all transactions that came. It waits until the epoch is durable, because a node
    /// must not follow in an epoch that it could forget.
    pub(super) fn flush_acknowledgement(&mut self, replica: &Replica, to: Recipients, out: &mut Outbox) {
        let durable = replica.log.last().min(replica.journal.slot());
        if self.stage != Stage::Streaming
            || !replica.journal.holds_hard_state()
            || (durable <= self.told && !self.ack_due)
        {
            return;
        }
        let Some(zxid) = replica.zxid(durable) else { return };
        (self.told, self.ack_due) = (durable, false);
        let (epoch, received, round) = (replica.accepted, replica.log.last(), self.round);
        replica.send(to, Message::Ack(Ack { epoch, durable, zxid, received, round, session: self.session }), out);
    }
}
