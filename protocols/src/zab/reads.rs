//! Linearizable reads at any node: the leader serves its own, and the others use `ZooKeeper`'s `sync`.
//!
//! A follower sends SYNC on the channel that brings its transactions. The answer is a slot, and the follower serves its
//! reads once it has delivered everything up to there.
//!
//! `ZooKeeper`'s leader answers after all transactions proposed by then, and does not check that it still leads
//! (`Leader.processSync`; ZOOKEEPER-1675, "Make sync a quorum operation"). A deposed leader that does not know it yet
//! lets its followers read old data, so `sync` is not strictly linearizable. The leader here asks a quorum first, in
//! the round of pings that its own reads share. It answers with the last *committed* slot, because no client has been
//! told of more.

use super::follower::Follower;
use super::leader::Leader;
use super::message::Message;
use super::replica::Replica;
use crate::io::Outbox;
use crate::mutant::Mutant;
use crate::reads::Reads;
use crate::wire::{Nanos, NodeId, Recipients, Slot};

/// A follower's SYNC.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct SyncPoint {
    number: u64,
    /// Last committed slot when the SYNC came.
    slot: Slot,
    /// First round of pings sent after the SYNC came.
    round: u64,
}

impl Leader {
    /// Serves the leader's own reads. Those that came since the last flush share a round of pings, sent in this flush,
    /// and are answered once a quorum has answered that round.
    pub(super) fn serve(&mut self, replica: &Replica, reads: &mut Reads, out: &mut Outbox) {
        reads.enter(self.epoch, out);
        if !self.is_established() {
            return;
        }
        self.ping_due |= reads.index(replica.committed, self.round + 1, false, out);
        reads.confirm(self.confirmed(replica), out);
    }

    /// Last round of pings that a quorum has answered: this node still led when it was sent.
    fn confirmed(&mut self, replica: &Replica) -> u64 {
        let round = |leader: &Self, id: NodeId| {
            if id == replica.id || replica.mutant.is(Mutant::ZQ) {
                u64::MAX
            } else {
                leader.channels[id.0 as usize].round
            }
        };
        self.by_majority(replica, round)
    }

    /// Handles SYNC. A repeated one belongs to reads that have waited since the first, so it gets the same answer.
    pub(super) fn on_sync_request(&mut self, replica: &Replica, now: Nanos, from: NodeId, sync: (u64, u64, u64)) {
        let (epoch, session, number) = sync;
        let (established, round) = (self.is_established(), self.round + 1);
        let Some(channel) = self.open(from, epoch, session).filter(|channel| established && channel.streams()) else {
            return;
        };
        channel.heard_at = now;
        let is_new = number > channel.sync.number;
        if is_new {
            channel.sync = SyncPoint { number, slot: replica.committed, round };
        }
        if is_new || number == channel.sync.number && channel.open_syncs.is_empty() {
            channel.open_syncs.push_back(channel.sync);
            self.asking = self.asking.with(from);
        }
        self.ping_due |= is_new;
    }

    /// Answers each SYNC whose round a quorum has answered, after the COMMITs of this flush.
    pub(super) fn answer_syncs(&mut self, replica: &Replica, out: &mut Outbox) {
        let (epoch, confirmed) = (self.epoch, self.confirmed(replica));
        for id in self.asking.iter() {
            let channel = self.channel(id);
            let session = channel.session;
            let ready = channel.open_syncs.partition_point(|sync| sync.round <= confirmed);
            // An answer holds for all earlier SYNCs too.
            if let Some(SyncPoint { number, slot, .. }) = channel.open_syncs.drain(..ready).next_back() {
                replica.send(Recipients::One(id), Message::Synced { epoch, session, number, slot }, out);
            }
            if channel.open_syncs.is_empty() {
                self.asking = self.asking.without(id);
            }
        }
    }
}

impl Follower {
    /// Handles the answer to a SYNC.
    pub(super) fn on_synced(&mut self, session: u64, number: u64, slot: Slot) -> Result<(), &'static str> {
        if session != self.session {
            return Ok(());
        }
        if number > self.sync {
            return Err("the answered SYNC was never sent");
        }
        if self.syncing {
            self.synced = self.synced.max(Some((number, slot)));
        }
        Ok(())
    }

    /// Sends a SYNC for all reads that came since the last flush, without waiting for earlier ones, as a follower of Raft asks for
    /// its read index. Repeats the last one until it is answered. Waiting reads are refused when the connection ends.
    pub(super) fn flush_sync(&mut self, replica: &Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) {
        reads.enter(self.session, out);
        if let Some((number, slot)) = self.synced.take() {
            self.syncing = number < self.sync;
            reads.confirm_at(number, slot, out);
        }
        if reads.index(Slot::ZERO, self.sync + 1, false, out) {
            (self.sync, self.syncing) = (self.sync + 1, true);
            (self.ask_due, self.ask_at) = (true, now.later(replica.heartbeat));
        }
        if self.syncing && self.ask_due {
            let (epoch, session, number) = (replica.accepted, self.session, self.sync);
            self.ask(replica, Message::SyncRequest { epoch, session, number }, out);
        }
    }
}
