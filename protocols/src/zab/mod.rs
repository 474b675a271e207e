//! ZAB (Junqueira, Reed & Serafini, *Zab: High-performance broadcast for primary-backup systems*, DSN
//! 2011: "DSN 2011" or "paper" here; Medeiros, *`ZooKeeper`'s atomic broadcast protocol: theory and
//! practice*, Aalto 2012: "report").
//!
//! A primary broadcasts transactions to its backups. They deliver them in the order in which they were broadcast, even
//! when primaries change. An epoch has at most one primary, and a [`Zxid`] is an epoch and a counter. A slot holds one
//! batch, which is one transaction.
//!
//! The phases are the paper's, each in a file with both sides of it: `election` (phase 0), `discovery` (1),
//! `synchronization` (2) and `broadcast` (3). `leader` and `follower` are the two ends of a channel, `reads` is
//! `ZooKeeper`'s `sync`, `replica` holds the state that a node has in every role, and `recovery` restores it after a
//! restart.
//!
//! Safety rests on two rules. *Nothing is promised before it is durable*: a node accepts an epoch, acknowledges a
//! transaction and acknowledges NEWLEADER only then. *A channel keeps order or is broken*: a follower that misses a
//! message leaves, and synchronizes anew.
//!
//! Members are fixed: `ZooKeeper`'s reconfiguration is a protocol of its own (Shraer et al., *Dynamic Reconfiguration
//! of Primary/Backup Clusters*, ATC 2012), and neither paper has one.

mod broadcast;
mod discovery;
mod election;
mod follower;
mod leader;
pub mod message;
mod reads;
mod recovery;
mod replica;
mod synchronization;
mod zxid;

use std::collections::VecDeque;
use std::vec::Drain;

use self::election::Election;
use self::follower::Follower;
use self::leader::Leader;
use self::message::Message;
pub use self::message::Standing;
use self::replica::Replica;
pub use self::zxid::Zxid;
use crate::feature::Feature;
use crate::io::{
    Config, Deliver, Input, Leadership, Outbox, Protocol, ReadAnswer, ReadMode, ReadOutcome, Record, Refusal,
    flush_halves,
};
use crate::log::{LogSize, SlotLog};
use crate::mutant::Mutant;
use crate::reads::Reads;
use crate::settings::{SettingError, Settings};
use crate::snapshots::replay_joined;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, PeerSet, Slot};

/// A node of a ZAB cluster.
///
/// [`Protocol`] explains how to drive it. Submit batches to the node whose [`room`](Protocol::room) is above zero;
/// [`leader`](Protocol::leader) hints at which one that is. The other getters are for tests, checkers and metrics: they
/// change nothing, and the protocol itself does not use them.
#[derive(Clone, Debug)]
pub struct Zab {
    replica: Replica,
    state: State,
    reads: Reads,
}

#[derive(Clone, Debug)]
enum State {
    Looking(Election),
    /// Includes observers, which are followers that no quorum counts.
    Following(Follower),
    Leading(Leader),
}

impl Zab {
    /// Last epoch that this node has accepted: it follows no older one.
    pub fn accepted_epoch(&self) -> u64 {
        self.replica.accepted
    }

    /// Leader that proposed the accepted epoch.
    pub fn accepted_of(&self) -> Option<NodeId> {
        self.replica.accepted_of
    }

    /// Last epoch whose history this node has taken on.
    pub fn current_epoch(&self) -> u64 {
        self.replica.current
    }

    /// Current role of the node.
    pub fn standing(&self) -> Standing {
        match &self.state {
            State::Looking(_) => Standing::Looking,
            State::Following(_) if !self.replica.votes() => Standing::Observing,
            State::Following(_) => Standing::Following,
            State::Leading(_) => Standing::Leading,
        }
    }

    /// Returns whether this node leads, and a quorum has taken on its epoch and its history.
    pub fn is_established(&self) -> bool {
        matches!(&self.state, State::Leading(leader) if leader.is_established())
    }

    /// Last slot known to be committed.
    pub fn committed(&self) -> Slot {
        self.replica.committed
    }

    /// Last slot that is durable on this node.
    pub fn durable(&self) -> Slot {
        self.replica.journal.slot()
    }

    /// The history, without its trimmed beginning. Stamps are [`Zxid`]s.
    pub fn log(&self) -> &SlotLog {
        &self.replica.log
    }

    #[inline(never)]
    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let from = frame.head.from;
        frame.check_sender(self.replica.group, self.replica.others)?;
        let message = Message::read(frame)?;
        if let Message::Notification(notification) = &message {
            self.on_notification(now, from, notification);
            return Ok(());
        }
        match &mut self.state {
            State::Looking(election) => {
                if let Message::FollowerInfo { accepted, session } = message {
                    election.on_follower_info(from, accepted, session);
                }
                Ok(())
            }
            State::Following(follower) => follower.on_message(&mut self.replica, now, &message, frame, out),
            State::Leading(leader) => leader.on_message(&mut self.replica, now, from, &message, out),
        }
        .map_err(|what| Malformed { kind: frame.head.kind, what })
    }

    fn on_read(&mut self, id: u64, mode: ReadMode, out: &mut Outbox) {
        match (mode, &self.state) {
            (ReadMode::Stale, _) => {
                out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(self.replica.delivered) });
            }
            (ReadMode::Index, State::Leading(leader)) if leader.is_established() => {
                self.reads.ask(leader.epoch, id, mode, out);
            }
            (ReadMode::Index, State::Following(follower)) if follower.up_to_date && self.replica.follower_reads => {
                if self.replica.mutant.is(Mutant::ZS) {
                    out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(self.replica.delivered) });
                } else {
                    self.reads.ask(follower.session, id, mode, out);
                }
            }
            // ZAB has no leases, and a node without an established leader cannot say what is committed.
            _ => out.reads.push(ReadAnswer { id, outcome: ReadOutcome::Refused }),
        }
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        match &mut self.state {
            State::Looking(_) => self.on_election_timeout(now, out),
            State::Following(follower) => follower.on_timeout(&self.replica, now),
            State::Leading(leader) => leader.on_timeout(&self.replica, now),
        }
    }

    /// Returns to phase 0 if this node is a follower with a broken channel, or a leader that cannot lead.
    fn leave(&mut self, now: Nanos) {
        let leaves = match &self.state {
            State::Looking(_) => false,
            State::Following(follower) => follower.leaves,
            State::Leading(leader) => leader.resigns,
        };
        if leaves {
            self.look(now);
        }
    }
}

impl Follower {
    /// Handles messages of this node's leader, and ignores all others as outdated.
    fn on_message(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        message: &Message,
        frame: &Frame,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        let (from, epoch) = (frame.head.from, frame.head.words[0]);
        if let Message::LeaderInfo { epoch, session } = *message {
            self.on_leader_info(replica, now, from, epoch, session, out);
            return Ok(());
        }
        // Only a leader's messages are signs of life: otherwise two nodes could follow each other for ever.
        if message.is_followers() || !self.is_led_by(replica, from, epoch) {
            return Ok(());
        }
        if self.heeds(replica, epoch) {
            self.on_leaders_message(replica, now, message, frame, out)?;
        }
        self.heard_at = now;
        Ok(())
    }

    fn on_leaders_message(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        message: &Message,
        frame: &Frame,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        match message {
            Message::Propose(propose) => self.on_propose(replica, propose, frame, out),
            Message::Commit { slot, zxid, trim, .. } => self.on_commit(replica, *slot, *zxid, *trim),
            Message::Ping(ping) => self.on_ping(replica, ping),
            Message::Sync(sync) => self.on_sync(replica, sync, out),
            Message::Chunk(chunk) => self.on_chunk(replica, now, chunk, frame, out),
            Message::NewLeader(point) => self.on_new_leader(replica, point, out),
            Message::UpToDate(point) => self.on_up_to_date(replica, point),
            Message::Synced { session, number, slot, .. } => self.on_synced(*session, *number, *slot),
            _ => Ok(()),
        }
    }
}

impl Leader {
    fn on_message(
        &mut self,
        replica: &mut Replica,
        now: Nanos,
        from: NodeId,
        message: &Message,
        out: &mut Outbox,
    ) -> Result<(), &'static str> {
        match message {
            Message::FollowerInfo { accepted, session } => {
                self.on_follower_info(replica, now, from, *accepted, *session, out);
            }
            Message::AckEpoch(ack) => self.on_ack_epoch(replica, now, from, ack, out),
            Message::AckNewLeader(point) => self.on_ack_new_leader(replica, now, from, point),
            Message::Ack(ack) => return self.on_ack(replica, now, from, ack, out),
            Message::Received { epoch, session, slot, offset } => {
                return self.on_received(replica, now, from, (*epoch, *session, *slot, *offset));
            }
            Message::SyncRequest { epoch, session, number } => {
                self.on_sync_request(replica, now, from, (*epoch, *session, *number));
            }
            // Messages of other leaders, from a time when this node followed.
            _ => {}
        }
        Ok(())
    }
}

impl Protocol for Zab {
    const SNAPSHOT_RECORD: Option<u8> = Some(message::SNAPSHOT);
    const FEATURES: &'static [Feature] = &[
        Feature::IndexReads,
        Feature::StaleReads,
        Feature::FollowerReads,
        Feature::Observers,
        Feature::PartialLinks,
        Feature::CommitNotice,
        Feature::OnDisconnect,
    ];

    fn new(config: &Config, seed: u64) -> Self {
        Self { replica: Replica::new(config, seed), state: State::Looking(Election::new()), reads: Reads::default() }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut zab = Self::new(config, seed);
        replay_joined(records, message::SNAPSHOT, |record| zab.replica.replay(record))?;
        Ok(zab)
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.replica.snapshots.configure(settings);
        self.replica.commit_notice = settings.commit_notice().unwrap_or(self.replica.commit_notice);
        self.replica.elects_on_disconnect = settings.elects_on_disconnect().unwrap_or(true);
        self.replica.follower_reads = settings.follower_reads().unwrap_or(true);
        Ok(())
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match (input, &mut self.state) {
            (Input::Frame(frame), _) => return self.step_frame(now, &frame.head, frame.body.clone(), out),
            (Input::Submit(batch), _) => return self.step_batch(now, batch.clone(), out),
            (Input::Durable(lsn), _) => self.replica.journal.on_durable(lsn),
            (Input::Timeout, _) => self.on_timeout(now, out),
            (Input::Read { id, mode }, _) => self.on_read(id, mode, out),
            (Input::Snapshot { slot, body }, _) => self.replica.take_snapshot(slot, body, out),
            (Input::Reconfigure(change), _) => {
                out.refused.push(Refusal { change, why: "ZAB does not support changes of membership" });
            }
            // ZAB cannot transfer leadership: the best placed voter wins the next election.
            (Input::Transfer(_), _) => {}
        }
        Ok(())
    }

    /// A follower leaves a leader whose connection has closed (DSN 2011, section IV.C), and an election forgets such a voter.
    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, _out: &mut Outbox) {
        match &mut self.state {
            _ if !self.replica.others.contains(peer) => {}
            State::Looking(election) => election.on_connection(&mut self.replica, now, peer, up),
            State::Following(follower) => {
                follower.leaves |= !up && follower.leader == peer && self.replica.elects_on_disconnect;
            }
            State::Leading(_) => {}
        }
    }

    fn leadership(&self) -> Leadership {
        match &self.state {
            State::Looking(_) => Leadership::None,
            State::Following(follower) => Leadership::Follows(follower.leader),
            State::Leading(leader) => Leadership::Leads(leader.connected(&self.replica)),
        }
    }

    fn on_heartbeat(&mut self, now: Nanos, peer: NodeId) {
        match &mut self.state {
            State::Looking(_) => {}
            State::Following(follower) => follower.heard_at = now,
            State::Leading(leader) => leader.channel(peer).heard_at = now,
        }
    }

    #[inline(always)]
    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        match &mut self.state {
            State::Following(follower) if follower.is_next(&self.replica, head, &body) => {
                follower.on_next(&mut self.replica, now, head, body, out);
                Ok(())
            }
            _ => self.on_frame(now, &Frame { head: *head, body }, out),
        }
    }

    #[inline(always)]
    fn step_batch(&mut self, _now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        if let State::Leading(leader) = &self.state {
            leader.on_submit(&mut self.replica, batch, out);
        }
        Ok(())
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        if let State::Following(follower) = &mut self.state {
            follower.on_burst(&mut self.replica, now, frames, out);
        }
    }

    fn step_batches(&mut self, _now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if let State::Leading(leader) = &self.state {
            leader.on_burst(&mut self.replica, batches, out);
        }
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.leave(now);
        match &mut self.state {
            State::Looking(_) => {}
            State::Following(follower) => follower.flush(&self.replica, &mut self.reads, now, out),
            State::Leading(leader) => leader.flush(&mut self.replica, &mut self.reads, out),
        }
        self.leave(now);
        if self.leader().is_none() {
            self.reads.refuse_all(out);
        }
        if !self.replica.notify.is_empty() {
            let followers = match &self.state {
                State::Leading(leader) => leader.heard(&self.replica, now),
                State::Looking(_) | State::Following(_) => PeerSet::EMPTY,
            };
            self.replica.send_notifications(self.standing(), followers, now, out);
        }
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let replica = &mut self.replica;
        let upto = replica.committed;
        let Replica { snapshots, log, journal, delivered, .. } = replica;
        snapshots.flush(log, journal, delivered, upto, &mut out.release, machine);
    }

    fn deadline(&self) -> Nanos {
        match &self.state {
            State::Looking(election) => election.deadline(&self.replica),
            State::Following(follower) if follower.leaves => Nanos::ZERO,
            State::Following(follower) => follower.deadline(&self.replica),
            State::Leading(leader) => leader.deadline(),
        }
    }

    #[inline]
    fn room(&self) -> usize {
        if let State::Leading(leader) = &self.state { leader.room(&self.replica) } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        match &self.state {
            State::Following(follower) if follower.up_to_date => Some(follower.leader),
            State::Leading(leader) if leader.is_established() => Some(self.replica.id),
            _ => None,
        }
    }

    fn wants_snapshot(&self) -> bool {
        matches!(&self.state, State::Leading(leader) if leader.wants_snapshot(&self.replica))
    }

    fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        self.replica.begin_snapshot(slot, out)
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.replica.snapshots.taking = slot;
        true
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        self.log().bodies_after(self.committed())
    }

    fn kept(&self) -> LogSize {
        self.replica.log.size()
    }
}
