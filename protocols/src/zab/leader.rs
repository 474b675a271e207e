//! A leader's side: its epoch, and a channel to each follower and observer.

use std::collections::VecDeque;

use super::reads::SyncPoint;
use super::replica::Replica;
use super::zxid::Zxid;
use crate::io::Outbox;
use crate::quorum::{self, Recount};
use crate::reads::Reads;
use crate::transfer::Transfer;
use crate::window::Window;
use crate::wire::{Nanos, NodeId, PeerSet, Slot};

#[derive(Clone, Debug)]
pub(super) struct Leader {
    /// The epoch that it proposes; 0 until a quorum has reported the epochs accepted before.
    pub(super) epoch: u64,
    pub(super) phase: Phase,
    /// Channels by node id; this node's own is not used.
    pub(super) channels: Vec<Channel>,
    /// Voters that have reported their accepted epoch.
    pub(super) informed: PeerSet,
    /// Highest accepted epoch reported.
    pub(super) highest: u64,
    /// Voters that have accepted this leader's epoch, durably.
    pub(super) promised: PeerSet,
    /// Last slot of the history with which the epoch begins: its end when this node was elected.
    pub(super) initial: Slot,
    /// Set when this node cannot lead, for example because a voter knows more, or no quorum is there.
    pub(super) resigns: bool,
    /// Deadline for a quorum to accept the epoch.
    pub(super) give_up_at: Nanos,
    pub(super) heartbeat_at: Nanos,
    /// Pings to all are due in the next flush.
    pub(super) ping_due: bool,
    /// Number of the last round of pings.
    pub(super) round: u64,
    /// Nodes that are being synchronized, and need more than transactions.
    pub(super) syncing: PeerSet,
    /// Nodes that wait for the answer to a SYNC.
    pub(super) asking: PeerSet,
    pub(super) recount: Recount,
    /// Scratch space for finding the majority's slot.
    pub(super) sorted: Vec<u64>,
}

/// The protocol's phases (DSN 2011, section IV; report, chapter 3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Phase {
    /// Phase 1: finds an epoch that a quorum accepts.
    Discovery,
    /// Phase 2: a quorum takes on this leader's history.
    Synchronization,
    /// Phase 3: the leader is established, and broadcasts.
    Broadcast,
}

/// State of a follower or observer, as the leader knows it.
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Clone, Debug)]
pub(super) struct Channel {
    /// Number of the follower's connection; 0 for none.
    pub(super) session: u64,
    pub(super) heard_at: Nanos,
    /// LEADERINFO is due.
    pub(super) info_due: bool,
    pub(super) flow: Flow,
    /// Transactions in flight, and the next slot to send.
    pub(super) window: Window,
    /// Last slot that the follower holds durably.
    pub(super) acknowledged: Slot,
    /// NEWLEADER is sent after this slot, and later transactions after NEWLEADER.
    pub(super) sync_point: Slot,
    pub(super) new_leader_sent: bool,
    /// Set by the acknowledgement of NEWLEADER: history and epoch are durable at the follower.
    pub(super) synchronized: bool,
    pub(super) up_to_date_sent: bool,
    /// Last commit sent to the follower.
    pub(super) told: Slot,
    /// Last round of pings that the follower answered.
    pub(super) round: u64,
    /// The follower's last SYNC.
    pub(super) sync: SyncPoint,
    /// The follower's SYNCs that wait for an answer, oldest first.
    pub(super) open_syncs: VecDeque<SyncPoint>,
}

/// Kind of data that a follower is sent.
#[derive(Clone, Debug)]
pub(super) enum Flow {
    /// Nothing: the follower has not accepted the epoch.
    Closed,
    /// Nothing yet: the follower has accepted the epoch, and its history ends with this transaction.
    Accepted(Zxid),
    /// Nothing yet: the follower lacks trimmed transactions, and waits for a snapshot that is recent enough.
    Lacking,
    /// A snapshot.
    Snap(Transfer),
    /// Transactions.
    Stream,
}

impl Channel {
    pub(super) fn new(session: u64, window: usize, now: Nanos) -> Self {
        Self {
            session,
            heard_at: now,
            info_due: false,
            flow: Flow::Closed,
            window: Window::of_follower(window, Slot::ZERO),
            acknowledged: Slot::ZERO,
            sync_point: Slot::ZERO,
            new_leader_sent: false,
            synchronized: false,
            up_to_date_sent: false,
            told: Slot::ZERO,
            round: 0,
            sync: SyncPoint::default(),
            open_syncs: VecDeque::new(),
        }
    }

    /// The last slot sent.
    pub(super) fn sent(&self) -> Slot {
        self.window.next() - 1
    }

    pub(super) fn streams(&self) -> bool {
        matches!(self.flow, Flow::Stream)
    }
}

impl Leader {
    pub(super) fn new(replica: &mut Replica, now: Nanos, out: &mut Outbox) -> Self {
        let mut leader = Self {
            epoch: 0,
            phase: Phase::Discovery,
            channels: (0..PeerSet::CAPACITY).map(|_| Channel::new(0, replica.window, now)).collect(),
            informed: PeerSet::EMPTY.with(replica.id),
            highest: replica.accepted,
            promised: PeerSet::EMPTY,
            initial: replica.log.last(),
            resigns: false,
            give_up_at: now.later(replica.draw_discovery_time(now)),
            heartbeat_at: now.later(replica.heartbeat),
            ping_due: false,
            round: 0,
            syncing: PeerSet::EMPTY,
            asking: PeerSet::EMPTY,
            recount: Recount::new(),
            sorted: Vec::with_capacity(PeerSet::CAPACITY),
        };
        leader.propose_epoch(replica, out);
        leader
    }

    /// Returns whether a quorum has taken on its history (DSN 2011, definition IV.4).
    pub(super) fn is_established(&self) -> bool {
        self.phase == Phase::Broadcast
    }

    pub(super) fn channel(&mut self, id: NodeId) -> &mut Channel {
        &mut self.channels[id.0 as usize]
    }

    /// The followers and observers that have a connection.
    pub(super) fn connected(&self, replica: &Replica) -> PeerSet {
        replica.others.iter().filter(|id| self.channels[id.0 as usize].session != 0).collect()
    }

    /// The channel to `from`, if it is open and both epoch and connection match.
    pub(super) fn open(&mut self, from: NodeId, epoch: u64, session: u64) -> Option<&mut Channel> {
        let ours = epoch == self.epoch;
        self.channels.get_mut(from.0 as usize).filter(|channel| ours && channel.session == session)
    }

    pub(super) fn deadline(&self) -> Nanos {
        if self.phase == Phase::Discovery { self.heartbeat_at.min(self.give_up_at) } else { self.heartbeat_at }
    }

    pub(super) fn on_timeout(&mut self, replica: &Replica, now: Nanos) {
        if self.phase == Phase::Discovery && now >= self.give_up_at {
            self.resigns = true;
        }
        if now < self.heartbeat_at {
            return;
        }
        self.heartbeat_at = now.later(replica.heartbeat);
        self.ping_due = true;
        self.resume_snapshots(replica, now);
        if self.phase > Phase::Discovery && !self.hears_quorum(replica, now) {
            self.resigns = true;
        }
    }

    /// Closes the connection of a follower that looks for another leader. Its earlier acknowledgements may have just arrived, after
    /// a pause of this node, and must not count as signs of life.
    pub(super) fn on_lost_follower(&mut self, replica: &Replica, now: Nanos, id: NodeId) {
        self.close(id);
        self.resigns |= self.phase > Phase::Discovery && !self.hears_quorum(replica, now);
    }

    /// Returns whether a quorum of followers was heard recently. A leader without one goes back to phase 0 (DSN 2011,
    /// section IV.C).
    fn hears_quorum(&self, replica: &Replica, now: Nanos) -> bool {
        quorum::is_majority(self.heard(replica, now).with(replica.id), replica.voters)
    }

    /// The connected followers and observers that were heard recently.
    pub(super) fn heard(&self, replica: &Replica, now: Nanos) -> PeerSet {
        let is_heard = |id: &NodeId| now.saturating_since(self.channels[id.0 as usize].heard_at) <= replica.patience;
        self.connected(replica).iter().filter(is_heard).collect()
    }

    pub(super) fn flush(&mut self, replica: &mut Replica, reads: &mut Reads, out: &mut Outbox) {
        if self.phase < Phase::Broadcast {
            self.flush_discovery(replica, out);
            self.establish(replica);
        } else if !self.syncing.is_empty() {
            self.flush_discovery(replica, out);
        }
        self.advance_commit(replica);
        replica.snapshots.follow_receivers(|id| Some(self.channels[id.0 as usize].acknowledged));
        if !reads.is_empty() {
            self.serve(replica, reads, out);
        }
        let reached = self.stream(replica, out);
        self.announce_commit(replica, reached, out);
        if !self.asking.is_empty() {
            self.answer_syncs(replica, out);
        }
        self.ping(replica, out);
    }
}
