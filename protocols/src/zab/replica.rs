//! State that a node has in every role: its history, its epochs and its vote.

use super::message::{EPOCHS, Message, NOBODY, Notification, PROPOSE, Propose, Standing, Vote};
use super::zxid::Zxid;
use crate::burst::{Batches, Burst};
use crate::io::{Config, DeliveryKind, Outbox};
use crate::journal::Journal;
use crate::log::{Entry, SlotLog};
use crate::mutant::{Mutant, Switch};
use crate::prng::Prng;
use crate::settings::CommitNotice;
use crate::snapshots::Snapshots;
use crate::wire::{Head, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Replica {
    pub(super) id: NodeId,
    pub(super) group: u16,
    /// Members that vote and count in quorums.
    pub(super) voters: PeerSet,
    /// Winner among equal votes. After it rank the ids below it, in descending order, then the others from the highest
    /// on.
    pub(super) first_leader: Option<NodeId>,
    /// All other members: voters and observers.
    pub(super) others: PeerSet,
    pub(super) window: usize,
    pub(super) commit_notice: CommitNotice,
    /// True if a follower gives up its leader as soon as their connection closes.
    pub(super) elects_on_disconnect: bool,
    /// True if followers and observers serve linearizable reads.
    pub(super) follower_reads: bool,
    pub(super) heartbeat: u64,
    /// Silence after which a node counts as gone, in nanoseconds.
    pub(super) patience: u64,
    /// Last epoch of which it has accepted a proposal: it follows no older one (`f.p` in the paper, acceptedEpoch in
    /// `ZooKeeper`).
    pub(super) accepted: u64,
    /// Proposer of the accepted epoch. A node accepts an epoch from one leader only, so at most one can be established
    /// in it.
    pub(super) accepted_of: Option<NodeId>,
    /// Last epoch whose history it has taken on (`f.a` in the paper, currentEpoch in `ZooKeeper`).
    pub(super) current: u64,
    /// The history. Stamps are transaction ids.
    pub(super) log: SlotLog,
    pub(super) journal: Journal,
    pub(super) snapshots: Snapshots,
    pub(super) committed: Slot,
    pub(super) delivered: Slot,
    /// Number of its last election (the report's logical clock).
    pub(super) round: u64,
    /// Vote for another node or itself; later, the leader that it follows. An observer that looks has no vote.
    pub(super) vote: Option<Vote>,
    /// Time of the last election message of each node, by node id.
    heard: Vec<Option<Nanos>>,
    /// Nodes that said in that message that they hear this one.
    heard_by: PeerSet,
    /// Nodes to notify of the vote in the next flush.
    pub(super) notify: PeerSet,
    prng: Prng,
    pub(super) mutant: Switch,
}

impl Replica {
    pub(super) fn new(config: &Config, seed: u64) -> Self {
        Self {
            id: config.id,
            group: config.group,
            voters: config.voters,
            first_leader: config.first_leader,
            others: (config.voters | config.observers).without(config.id),
            window: config.window,
            commit_notice: CommitNotice::Immediate,
            elects_on_disconnect: true,
            follower_reads: true,
            heartbeat: config.heartbeat.0.max(1),
            patience: config.election_timeout.0.max(1),
            accepted: 0,
            accepted_of: None,
            current: 0,
            log: SlotLog::default(),
            journal: Journal::new(config),
            snapshots: Snapshots::new(config, 0),
            committed: Slot::ZERO,
            delivered: Slot::ZERO,
            round: 0,
            vote: None,
            heard: vec![None; PeerSet::CAPACITY],
            heard_by: PeerSet::EMPTY,
            notify: PeerSet::EMPTY,
            prng: Prng::new(seed),
            mutant: config.mutant,
        }
    }

    /// Returns whether this node is a voter.
    pub(super) fn votes(&self) -> bool {
        self.voters.contains(self.id)
    }

    /// Last transaction of the history.
    pub(super) fn last_zxid(&self) -> Zxid {
        Zxid(self.log.last_stamp())
    }

    /// Transaction in a slot that is kept, or in the last one trimmed.
    pub(super) fn zxid(&self, slot: Slot) -> Option<Zxid> {
        self.log.stamp(slot).map(Zxid)
    }

    /// Returns whether `slot` is known to hold another transaction than `zxid`.
    pub(super) fn contradicts(&self, slot: Slot, zxid: Zxid) -> bool {
        self.zxid(slot).is_some_and(|stands| stands != zxid)
    }

    /// Accepts `leader`'s proposal of an epoch, and follows no older one from now on.
    pub(super) fn accept_epoch(&mut self, epoch: u64, leader: NodeId, out: &mut Outbox) {
        (self.accepted, self.accepted_of) = (epoch, Some(leader));
        self.record_epochs(out);
    }

    /// Takes on the history of the accepted epoch. The record comes after those of the history that it vouches for, and
    /// records become durable in order (ZOOKEEPER-4643).
    pub(super) fn enter_epoch(&mut self, out: &mut Outbox) {
        self.current = self.accepted;
        self.record_epochs(out);
    }

    /// Records the epochs together with the end of the history, so that a TRUNC survives a restart even if nothing
    /// follows it.
    fn record_epochs(&mut self, out: &mut Outbox) {
        let words = [self.accepted, self.accepted_word(), self.current, self.log.last().0, 0, 0];
        self.journal.record_hard_state(self.journal.head(EPOCHS, words), out);
    }

    /// Proposer of the accepted epoch, encoded for a record.
    pub(super) fn accepted_word(&self) -> u64 {
        self.accepted_of.map_or(NOBODY, |id| u64::from(id.0))
    }

    /// Cuts the transactions that the leader's history does not have.
    pub(super) fn truncate_after(&mut self, slot: Slot, out: &mut Outbox) {
        self.log.truncate_after(slot);
        self.journal.truncate_after(slot);
        if !self.mutant.is(Mutant::Z6) {
            self.record_epochs(out);
        }
    }

    /// Appends a transaction, and records it under the head that it has on the wire.
    #[inline(always)]
    pub(super) fn write(&mut self, zxid: Zxid, head: Head, body: Payload, out: &mut Outbox) {
        self.journal.record_slot(self.log.last() + 1, head, &body, out);
        self.log.append(Entry { stamp: zxid.0, kind: DeliveryKind::Batch, body });
    }

    /// Appends and records a burst of transactions that continue the epoch of the last one.
    #[inline(always)]
    pub(super) fn write_burst(&mut self, burst: Burst<'_, impl Batches>, out: &mut Outbox) {
        self.journal.record_slots(self.log.last() + 1, &burst, out);
        let first = self.last_zxid().0 + 1;
        burst.append_to(&mut self.log, move |index| first + index);
    }

    /// The message that proposes a slot's transaction to a follower; `None` if the slot was trimmed.
    pub(super) fn proposal(&self, slot: Slot) -> Option<(Head, Payload)> {
        let (entry, prev) = (self.log.get(slot)?, self.zxid(slot - 1)?);
        Some((self.proposal_head(slot, entry, prev), entry.body.clone()))
    }

    #[inline]
    pub(super) fn proposal_head(&self, slot: Slot, entry: &Entry, prev: Zxid) -> Head {
        self.journal.head(PROPOSE, Propose { epoch: self.accepted, slot, zxid: Zxid(entry.stamp), prev }.words())
    }

    pub(super) fn head(&self, message: Message) -> Head {
        Head { group: self.group, from: self.id, ..message.head() }
    }

    pub(super) fn send(&self, to: Recipients, message: Message, out: &mut Outbox) {
        out.transmit(to, self.head(message), Payload::EMPTY);
    }

    /// Draws a connection's number, which is practically unique, even after a restart with the same seed.
    pub(super) fn draw_session(&mut self, now: Nanos) -> u64 {
        self.prng = self.prng.fork(now.0);
        1 + self.prng.below(1 << 61)
    }

    /// Draws how long this node leads without a quorum of followers before it gives up. The time is random, as Raft's
    /// election timeouts are (Raft paper, section 5.2). Otherwise two nodes that are elected in turn, by quorums that
    /// do not hear each other, would give up in step, and never be there for the voters that both need.
    pub(super) fn draw_discovery_time(&mut self, now: Nanos) -> u64 {
        self.prng = self.prng.fork(now.0);
        2 * self.patience + self.prng.below(self.patience)
    }

    /// Records that `from` was heard in an election, and whether it hears this node. Returns whether anything changed.
    pub(super) fn hear(&mut self, from: NodeId, now: Nanos, hears_this: bool) -> bool {
        let before = (self.hears(now).contains(from), self.heard_by.contains(from));
        self.heard[from.0 as usize] = Some(now);
        self.heard_by = if hears_this { self.heard_by.with(from) } else { self.heard_by.without(from) };
        before != (true, hears_this)
    }

    /// Nodes heard in an election recently.
    pub(super) fn hears(&self, now: Nanos) -> PeerSet {
        let late = |heard: &Nanos| now.saturating_since(*heard) < self.patience;
        self.others.iter().filter(|id| self.heard[id.0 as usize].as_ref().is_some_and(late)).collect()
    }

    /// Sends this node's role and vote to the nodes that are to be notified.
    pub(super) fn send_notifications(&mut self, standing: Standing, followers: PeerSet, now: Nanos, out: &mut Outbox) {
        let to = std::mem::take(&mut self.notify);
        let hears = self.hears(now);
        let connected = hears.iter().filter(|&id| self.heard_by.contains(id)).collect::<PeerSet>() | followers;
        let notification = Notification { round: self.round, standing, vote: self.vote, hears, connected };
        self.send(Recipients::Peers(to), Message::Notification(notification), out);
    }
}
