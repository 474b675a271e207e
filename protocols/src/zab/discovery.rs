//! Phase 1, discovery (DSN 2011, section IV.A; report, section 3.2): a quorum accepts a new epoch, and with it promises
//! to follow no older one.
//!
//! In the paper, the leader then adopts the latest history of the quorum. Here, as in `ZooKeeper` (report, section
//! 4.2), the election has already chosen the node that has it. The leader only checks this, and resigns if any voter of
//! the quorum knows more.

use super::follower::{Follower, Stage};
use super::leader::{Channel, Flow, Leader, Phase};
use super::message::{AckEpoch, EPOCHS_END, Message};
use super::replica::Replica;
use crate::io::Outbox;
use crate::quorum;
use crate::wire::{Nanos, NodeId, Recipients};

impl Leader {
    /// Handles FOLLOWERINFO: a follower or observer connects, or reconnects.
    pub(super) fn on_follower_info(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        from: NodeId,
        accepted: u64,
        session: u64,
        out: &mut Outbox,
    ) {
        if self.epoch > 0 && accepted > self.epoch {
            // A node that has accepted a newer epoch could never follow in this one. (`ZooKeeper`'s leader goes on, and
            // that follower keeps trying.)
            self.resigns = true;
            return;
        }
        if self.channel(from).session != session {
            *self.channel(from) = Channel::new(session, replica.window, now);
            self.asking = self.asking.without(from);
        }
        let channel = self.channel(from);
        (channel.info_due, channel.heard_at) = (true, now);
        self.syncing = self.syncing.with(from);
        if replica.voters.contains(from) {
            self.informed = self.informed.with(from);
            self.highest = self.highest.max(accepted);
            self.propose_epoch(replica, out);
        }
    }

    /// Proposes an epoch above all that a quorum has accepted. This node accepts it as any other does.
    pub(super) fn propose_epoch(&mut self, replica: &mut Replica, out: &mut Outbox) {
        if self.epoch > 0 || !quorum::is_majority(self.informed, replica.voters) {
            return;
        }
        if self.highest + 1 >= EPOCHS_END - 1 {
            self.resigns = true;
            return;
        }
        self.epoch = self.highest + 1;
        replica.accept_epoch(self.epoch, replica.id, out);
    }

    /// Handles ACKEPOCH.
    pub(super) fn on_ack_epoch(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        from: NodeId,
        ack: &AckEpoch,
        out: &mut Outbox,
    ) {
        let votes = replica.voters.contains(from);
        if ack.epoch != self.epoch {
            return;
        }
        let Some(channel) = self.open(from, ack.epoch, ack.session) else {
            return self.compare_connections(replica, from, ack.session, out);
        };
        channel.heard_at = now;
        match &channel.flow {
            // A late repetition: the follower has been synchronized since.
            Flow::Stream if channel.synchronized => return,
            // The follower repeats ACKEPOCH with each heartbeat, while the answer may wait in a long queue. Lost parts of a snapshot
            // are resent anyway, and the next ping shows the follower that a DIFF was lost.
            Flow::Lacking | Flow::Snap(_) | Flow::Stream => {}
            Flow::Closed | Flow::Accepted(_) => channel.flow = Flow::Accepted(ack.last),
        }
        self.syncing = self.syncing.with(from);
        if !votes || self.phase > Phase::Discovery {
            return;
        }
        if (ack.current, ack.last) > (replica.current, replica.last_zxid()) {
            self.resigns = true;
        } else if ack.promised {
            self.promised = self.promised.with(from);
        }
    }

    /// Compares the connection that a follower uses with the one that this node knows. A late frame can reopen an old
    /// connection here, and only the follower knows which of the two is newer. It is told of this node's, and
    /// reconnects.
    ///
    /// A connection that was closed and then reopened like that has lost all that was sent on it. It is closed again,
    /// and its follower hears nothing more.
    pub(super) fn compare_connections(&mut self, replica: &Replica, id: NodeId, spoken: u64, out: &mut Outbox) {
        let (epoch, channel) = (self.epoch, self.channel(id));
        match (channel.session, &channel.flow) {
            (0, _) => {}
            (session, Flow::Closed) if session == spoken => self.close(id),
            (session, _) if session == spoken => {}
            (session, _) => replica.send(Recipients::One(id), Message::LeaderInfo { epoch, session }, out),
        }
    }

    /// Returns whether this node has no epoch yet, or one that a crash would erase. After such a crash it might lead an
    /// epoch of the same number, and messages of the first would be taken for messages of the second.
    pub(super) fn may_forget_epoch(&self, replica: &Replica) -> bool {
        self.epoch == 0 || (self.phase == Phase::Discovery && !replica.journal.holds_hard_state())
    }

    /// Proposes the epoch to connected nodes, once it is durable here. The phase ends with the promises of a quorum.
    pub(super) fn flush_discovery(&mut self, replica: &mut Replica, out: &mut Outbox) {
        if self.may_forget_epoch(replica) {
            return;
        }
        for id in self.syncing.iter() {
            let (epoch, channel) = (self.epoch, self.channel(id));
            if std::mem::take(&mut channel.info_due) && matches!(channel.flow, Flow::Closed) {
                let session = channel.session;
                replica.send(Recipients::One(id), Message::LeaderInfo { epoch, session }, out);
            }
        }
        self.promised = self.promised.with(replica.id);
        if self.phase == Phase::Discovery && !self.resigns && quorum::is_majority(self.promised, replica.voters) {
            self.phase = Phase::Synchronization;
            replica.enter_epoch(out);
        }
    }
}

impl Follower {
    /// Handles LEADERINFO: accepts an epoch that is newer than all before, or the same one from the same leader.
    pub(super) fn on_leader_info(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        from: NodeId,
        epoch: u64,
        session: u64,
        out: &mut Outbox,
    ) {
        if from == self.leader && session != self.session {
            // Either this message is older than the connection, or the leader takes an older connection for the newest
            // one. Only in the second case does this node leave.
            self.leaves |= self.stage != Stage::Connecting && epoch == replica.accepted;
            return;
        }
        if from != self.leader || self.stage == Stage::Streaming {
            return;
        }
        self.heard_at = now;
        if epoch < replica.accepted {
            self.leaves = true;
            return;
        }
        if epoch > replica.accepted {
            replica.accept_epoch(epoch, from, out);
        }
        (self.stage, self.ask_due) = (Stage::Accepted, true);
    }

    /// Connects to the leader, or reports this node's history to it once the promise is durable.
    pub(super) fn flush_discovery(&mut self, replica: &Replica, out: &mut Outbox) {
        if !self.ask_due {
            return;
        }
        let (session, epoch) = (self.session, replica.accepted);
        match self.stage {
            Stage::Connecting => self.ask(replica, Message::FollowerInfo { accepted: epoch, session }, out),
            Stage::Accepted if replica.journal.holds_hard_state() => {
                let (current, last) = (replica.current, replica.last_zxid());
                let promised = replica.accepted_of == Some(self.leader);
                self.ask(replica, Message::AckEpoch(AckEpoch { epoch, session, current, last, promised }), out);
            }
            Stage::Accepted | Stage::Streaming => {}
        }
    }
}
