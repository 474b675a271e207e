//! A follower's or observer's side of its connection to a leader.
//!
//! The paper's channels lose nothing and keep order (DSN 2011, section III.A). The transports here may do neither, so a
//! follower looks for gaps: a transaction that is not the next one, a COMMIT of one that it lacks, or a ping that
//! counts more than has arrived. A gap breaks the channel, as if a connection were closed: the follower leaves, looks
//! for a leader and synchronizes anew. Duplicates are tolerated.

use super::message::{Message, Point};
use super::replica::Replica;
use crate::io::Outbox;
use crate::reads::Reads;
use crate::transfer::Arriving;
use crate::wire::{Nanos, NodeId, Recipients, Slot};

#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
#[derive(Clone, Debug)]
pub(super) struct Follower {
    pub(super) leader: NodeId,
    /// Number of this connection, different from all earlier ones.
    pub(super) session: u64,
    pub(super) stage: Stage,
    /// Set when the channel is broken.
    pub(super) leaves: bool,
    /// Time of the last message from the leader.
    pub(super) heard_at: Nanos,
    /// Time to repeat the open question: first, from which slot on transactions follow; later, how far this node must
    /// be before it can serve its reads.
    pub(super) ask_at: Nanos,
    /// A question is due in the next flush.
    pub(super) ask_due: bool,
    /// Snapshot that is arriving.
    pub(super) arriving: Arriving,
    /// NEWLEADER, once received: the end of the history with which the epoch begins.
    pub(super) new_leader: Option<Point>,
    /// An acknowledgement of NEWLEADER is due.
    pub(super) ack_new_leader_due: bool,
    /// UPTODATE has been received.
    pub(super) up_to_date: bool,
    /// Last slot whose COMMIT came before UPTODATE.
    pub(super) early_commit: Slot,
    /// Last slot acknowledged on this connection.
    pub(super) told: Slot,
    /// Number of the leader's last round of pings.
    pub(super) round: u64,
    /// An acknowledgement is due, even without new transactions.
    pub(super) ack_due: bool,
    /// Number of the last SYNC.
    pub(super) sync: u64,
    /// True while that SYNC is unanswered.
    pub(super) syncing: bool,
    /// The latest SYNC that was answered since the last flush, and its answer.
    pub(super) synced: Option<(u64, Slot)>,
}

/// Progress of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// Connects, and waits for an epoch.
    Connecting,
    /// Accepted the epoch, and waits to learn where the two histories diverge.
    Accepted,
    /// Holds a prefix of the leader's history, and receives the rest.
    Streaming,
}

impl Follower {
    pub(super) fn new(replica: &mut Replica, leader: NodeId, now: Nanos) -> Self {
        Self {
            leader,
            session: replica.draw_session(now),
            stage: Stage::Connecting,
            leaves: false,
            heard_at: now,
            ask_at: now.later(replica.heartbeat),
            ask_due: true,
            arriving: Arriving::default(),
            new_leader: None,
            ack_new_leader_due: false,
            up_to_date: false,
            early_commit: Slot::ZERO,
            told: Slot::ZERO,
            round: 0,
            ack_due: false,
            sync: 0,
            syncing: false,
            synced: None,
        }
    }

    pub(super) fn deadline(&self, replica: &Replica) -> Nanos {
        let patience = self.heard_at.later(replica.patience);
        if self.asks() { patience.min(self.ask_at) } else { patience }
    }

    /// Returns whether it waits for an answer, and repeats its question.
    fn asks(&self) -> bool {
        self.stage != Stage::Streaming || self.syncing
    }

    /// Repeats the open question, or leaves a silent leader.
    pub(super) fn on_timeout(&mut self, replica: &Replica, now: Nanos) {
        if now >= self.heard_at.later(replica.patience) {
            self.leaves = true;
        } else if self.asks() && now >= self.ask_at {
            self.ask_at = now.later(replica.heartbeat);
            self.ask_due = true;
        }
    }

    /// Returns whether a frame of `epoch` comes from this node's leader, and not from an epoch that it has left behind.
    pub(super) fn is_led_by(&self, replica: &Replica, from: NodeId, epoch: u64) -> bool {
        from == self.leader && epoch >= replica.accepted
    }

    /// Returns whether `epoch` is the one that this node has accepted. A newer one shows that the leader was elected
    /// again, and that this connection belongs to its earlier epoch: the node leaves.
    pub(super) fn heeds(&mut self, replica: &Replica, epoch: u64) -> bool {
        let connected = self.stage != Stage::Connecting;
        self.leaves |= connected && epoch > replica.accepted;
        connected && epoch == replica.accepted
    }

    pub(super) fn flush(&mut self, replica: &Replica, reads: &mut Reads, now: Nanos, out: &mut Outbox) {
        let to = Recipients::One(self.leader);
        self.flush_discovery(replica, out);
        self.flush_synchronization(replica, to, out);
        self.flush_acknowledgement(replica, to, out);
        if !reads.is_empty() {
            self.flush_sync(replica, reads, now, out);
        }
    }

    /// Sends the question that is due on this connection.
    pub(super) fn ask(&mut self, replica: &Replica, message: Message, out: &mut Outbox) {
        self.ask_due = false;
        replica.send(Recipients::One(self.leader), message, out);
    }
}
