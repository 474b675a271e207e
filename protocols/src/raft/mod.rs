//! Raft (Ongaro & Ousterhout, *In Search of an Understandable Consensus Algorithm*, USENIX ATC 2014;
//! "paper" here; Ongaro, *Consensus: Bridging Theory and Practice*, Stanford 2014: "thesis").
//!
//! This module has elections with pre-vote and check-quorum; replication in a window, repair with hints; leadership
//! transfer; changes of membership, one node at a time or through a joint configuration; snapshots, which trim the log
//! and bring up a follower that is too far behind; reads by index and by lease; and recovery from the journal. A slot is
//! a batch, so an append carries exactly one entry.
//!
//! Two rules make it safe. *Nothing is promised before it is durable*: votes and acknowledgements wait for
//! [`Input::Durable`], and a leader counts itself only once its own journal is durable. *Nothing is assumed of a log's
//! end*: a follower acknowledges and commits only slots that it saw match its leader's log in the current term.
//!
//! The roles are in `leader` (with `reconfigure`), `follower` and `election`. The state common to all roles is in
//! `replica`, and a leader's knowledge of each follower in `progress`. `snapshot` and [`membership`] hold what their
//! names say.

mod election;
mod follower;
mod leader;
pub mod membership;
pub mod message;
mod progress;
mod reconfigure;
mod replica;
mod snapshot;

use std::collections::VecDeque;
use std::vec::Drain;

use self::election::{Campaign, Stage};
use self::follower::{Follower, contradicts};
use self::leader::Leader;
use self::membership::RaftMembers;
use self::message::{Append, Chunk, Message, Probe};
use self::replica::Replica;
use crate::feature::Feature;
use crate::follower_reads::{FollowerReads, IndexRequest};
use crate::io::{Config, Deliver, Input, Leadership, Outbox, Protocol, Record, Refusal, Snapshot, flush_halves};
use crate::log::{LogSize, SlotLog};
use crate::mutant::Mutant;
use crate::reads::Reads;
use crate::settings::{SettingError, Settings};
use crate::snapshots::replay_joined;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// A node of a Raft cluster.
///
/// Drive it as described in [`Protocol`]. Submit to the node whose [`room`](Protocol::room) is above zero;
/// [`leader`](Protocol::leader) hints at which one that is. The other getters are for tests, checkers and metrics, and
/// the protocol does not depend on them.
#[derive(Clone, Debug)]
pub struct Raft {
    replica: Replica,
    state: State,
    reads: Reads,
    follower_reads: Option<Box<FollowerReads>>,
}

#[derive(Clone, Debug)]
enum State {
    Follower(Follower),
    Campaign(Campaign),
    Leader(Leader),
}

/// The present role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader or waits for one.
    Follower,
    /// Asks whether a campaign could succeed (pre-vote).
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads its term.
    Leader,
}

impl Raft {
    /// The latest term that this node knows of.
    pub fn term(&self) -> u64 {
        self.replica.term
    }

    /// The candidate to which this node gave its vote in this term.
    pub fn voted_for(&self) -> Option<NodeId> {
        self.replica.voted_for
    }

    /// The node's present role.
    pub fn role(&self) -> Role {
        match &self.state {
            State::Follower(_) => Role::Follower,
            State::Campaign(campaign) if campaign.stage == Stage::PreVote => Role::PreCandidate,
            State::Campaign(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// The last slot known to be committed.
    pub fn committed(&self) -> Slot {
        self.replica.committed
    }

    /// The last slot of the log's durable part on this node.
    pub fn durable(&self) -> Slot {
        self.replica.journal.slot()
    }

    /// The log, without the trimmed slots.
    pub fn log(&self) -> &SlotLog {
        &self.replica.log
    }

    /// The membership in force: the last one in the log, committed or not.
    pub fn members(&self) -> RaftMembers {
        self.replica.members
    }

    /// The slot of the membership in force, or of the snapshot that it came with; zero for the initial one.
    pub fn members_slot(&self) -> Slot {
        self.replica.memberships.slot()
    }

    /// The last snapshot, taken here or received. Its body begins with the membership.
    pub fn snapshot(&self) -> Option<&Snapshot> {
        self.replica.snapshots.last()
    }

    #[inline(never)]
    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let from = frame.head.from;
        let malformed = |what| Malformed { kind: frame.head.kind, what };
        // Accepts senders outside the known membership: they may have joined since, and even lead (thesis, section 4.1).
        frame.check_sender(self.replica.group, PeerSet::first(PeerSet::CAPACITY).without(self.replica.id))?;
        let message = Message::read(frame)?;
        let ours = message.term() == self.replica.term && self.replica.peers.contains(from);
        if message.is_request() && message.term() < self.replica.term {
            self.answer_stale(from, out);
            return Ok(());
        }
        match message {
            Message::Append(append) => self.on_append(now, &append, frame, out).map_err(malformed)?,
            Message::Probe(probe) => self.on_probe(now, from, &probe, out).map_err(malformed)?,
            Message::Accept(accept) => {
                if let Some(leader) = self.state.leads(ours) {
                    leader.on_accept(&self.replica, now, from, &accept).map_err(malformed)?;
                }
            }
            Message::Reject(reject) => {
                if let Some(leader) = self.state.leads(ours) {
                    leader.on_reject(&self.replica, now, from, &reject).map_err(malformed)?;
                }
            }
            Message::Chunk(chunk) => self.on_chunk(now, &chunk, frame, out).map_err(malformed)?,
            Message::Received(received) => {
                if let Some(leader) = self.state.leads(ours) {
                    leader.on_received(now, from, &received).map_err(malformed)?;
                }
            }
            Message::PreVote(candidacy) => self.on_pre_vote(now, from, &candidacy, out),
            Message::Vote(candidacy) => self.on_vote(now, from, &candidacy, out),
            Message::PreGrant { term } => self.on_pre_grant(now, from, term, out),
            Message::Grant { term } => self.on_grant(now, from, term, out),
            Message::TimeoutNow { term } => self.on_timeout_now(now, from, term, out),
            Message::Stale { term } => self.on_stale(now, term, out),
            Message::ReadIndex { term, ticket, lease } => {
                if ours && self.role() == Role::Leader {
                    self.reads.ask_for(term, from, ticket, lease, out);
                }
            }
            Message::ReadAt { term, ticket, slot } => self.on_read_at(term, ticket, slot, out),
        }
        Ok(())
    }

    fn on_append(&mut self, now: Nanos, append: &Append, frame: &Frame, out: &mut Outbox) -> Result<(), &'static str> {
        let settled = self.may_follow(append.term, frame.head.from)?;
        if contradicts(&self.replica, settled, append.slot, append.entry_term)
            || contradicts(&self.replica, settled, append.slot - 1, append.prev_term)
        {
            return Err("the entry overwrites a committed slot");
        }
        let (follower, replica) = self.follow(now, append.term, frame.head.from, out);
        follower.on_append(replica, append, frame, out);
        Ok(())
    }

    fn on_probe(&mut self, now: Nanos, from: NodeId, probe: &Probe, out: &mut Outbox) -> Result<(), &'static str> {
        let settled = self.may_follow(probe.term, from)?;
        if contradicts(&self.replica, settled, probe.prev, probe.prev_term) {
            return Err("the leader's log conflicts with a committed slot");
        }
        let (follower, replica) = self.follow(now, probe.term, from, out);
        follower.on_probe(replica, probe);
        Ok(())
    }

    #[cold]
    fn on_chunk(&mut self, now: Nanos, chunk: &Chunk, frame: &Frame, out: &mut Outbox) -> Result<(), &'static str> {
        let settled = self.may_follow(chunk.term, frame.head.from)?;
        if contradicts(&self.replica, settled, chunk.slot, chunk.stamp) {
            return Err("the leader's log conflicts with a committed slot");
        }
        let (follower, replica) = self.follow(now, chunk.term, frame.head.from, out);
        follower.on_chunk(replica, chunk, frame, out);
        Ok(())
    }

    /// Checks that `from` can be the leader of `term`. Returns the slot up to which this node's log is then known to
    /// match the leader's.
    fn may_follow(&self, term: u64, from: NodeId) -> Result<Slot, &'static str> {
        if term > self.replica.term {
            return Ok(self.replica.committed);
        }
        match &self.state {
            State::Leader(_) => Err("the sender claims to lead a term that this node leads"),
            State::Follower(follower) if follower.leader.is_some_and(|leader| leader != from) => {
                Err("the term already has another leader")
            }
            State::Follower(follower) => Ok(follower.matched()),
            State::Campaign(_) => Ok(self.replica.committed),
        }
    }

    /// Follows `from` as the leader of `term`, and notes that it was heard now.
    fn follow(&mut self, now: Nanos, term: u64, from: NodeId, out: &mut Outbox) -> (&mut Follower, &mut Replica) {
        let known = term == self.replica.term && matches!(&self.state, State::Follower(f) if f.leader.is_some());
        if term > self.replica.term {
            self.replica.enter_term(term, None, out);
        }
        if !known {
            self.state = State::Follower(Follower::new(Some(from), now, self.replica.committed));
        }
        self.replica.timer.rearm(now);
        let State::Follower(follower) = &mut self.state else { unreachable!("the node became a follower above") };
        follower.heard_at = now;
        (follower, &mut self.replica)
    }

    /// Follows no leader, in the term just entered. The election timer of a follower runs on: only a message from a
    /// leader or a granted vote restarts it (paper, section 5.2).
    fn become_follower(&mut self, now: Nanos) {
        if self.role() == Role::Leader {
            self.replica.timer.rearm(now);
        }
        self.state = State::Follower(Follower::new(None, now, self.replica.committed));
    }

    /// Answers a node of an older term with the present term, so that it steps down or catches up. Without an answer, a
    /// node with the newer log could wait for ever. The answer need not wait until the term is durable here, because it
    /// promises nothing, unlike votes and acknowledgements.
    fn answer_stale(&self, to: NodeId, out: &mut Outbox) {
        if self.replica.mutant.is(Mutant::R14a) {
            return;
        }
        self.replica.send(Recipients::One(to), Message::Stale { term: self.replica.term }, out);
    }

    fn on_stale(&mut self, now: Nanos, term: u64, out: &mut Outbox) {
        if term > self.replica.term {
            if let State::Follower(follower) = &self.state
                && follower.hears_leader(now, &self.replica)
            {
                // Remembers the old term's leader for a while: it may hold a lease and not know of the new term.
                self.replica.timer.be_quiet(follower.heard_at);
            }
            self.replica.enter_term(term, None, out);
            self.become_follower(now);
        }
    }

    #[inline(never)]
    fn ask_read_index(&mut self, now: Nanos, out: &mut Outbox) {
        let leader = self.leader().filter(|&leader| leader != self.replica.id);
        let request = self.follower_reads.as_mut().and_then(|reads| reads.flush(now, leader, out));
        if let Some(IndexRequest { leader, ticket, lease }) = request {
            let message = Message::ReadIndex { term: self.replica.term, ticket, lease };
            self.replica.send(Recipients::One(leader), message, out);
        }
    }

    /// Handles a read index. It also tells of a commit, for which the reads would otherwise wait until the next heartbeat.
    #[inline(never)]
    fn on_read_at(&mut self, term: u64, ticket: u64, slot: Slot, out: &mut Outbox) {
        let (Some(reads), State::Follower(follower)) = (&mut self.follower_reads, &self.state) else { return };
        reads.on_index(ticket, slot, out);
        if term == self.replica.term {
            follower.learn(&mut self.replica, slot, Slot::ZERO);
        }
    }

    fn on_timeout(&mut self, now: Nanos) {
        match &mut self.state {
            State::Leader(leader) => {
                if !leader.on_timeout(&self.replica, now) {
                    self.become_follower(now);
                }
            }
            State::Follower(_) | State::Campaign(_) if now < self.replica.timer.at() => {}
            State::Follower(_) if !self.replica.timer.is_armed() => self.replica.await_leader(now),
            // This node may not campaign, but it too gives up a leader that it no longer hears (paper, section 5.2).
            // Otherwise a removed node would send clients to its last leader for ever.
            _ if !self.replica.may_campaign() => {
                self.replica.timer.rearm(now);
                self.become_follower(now);
            }
            State::Follower(_) | State::Campaign(_) => self.pre_campaign(now),
        }
    }
}

impl State {
    /// The leader's state, if this node leads and `still` is true.
    fn leads(&mut self, still: bool) -> Option<&mut Leader> {
        if let Self::Leader(leader) = self { still.then_some(leader) } else { None }
    }
}

impl Protocol for Raft {
    const SNAPSHOT_RECORD: Option<u8> = Some(message::SNAPSHOT);
    const FEATURES: &'static [Feature] = &[
        Feature::IndexReads,
        Feature::LeaseReads,
        Feature::StaleReads,
        Feature::FollowerReads,
        Feature::Transfer,
        Feature::Members,
        Feature::Observers,
        Feature::PartialLinks,
        Feature::CommitNotice,
        Feature::OnDisconnect,
    ];

    fn new(config: &Config, seed: u64) -> Self {
        Self {
            replica: Replica::new(config, seed),
            state: State::Follower(Follower::new(None, Nanos::ZERO, Slot::ZERO)),
            reads: Reads::default(),
            follower_reads: FollowerReads::new(config, seed),
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut raft = Self::new(config, seed);
        replay_joined(records, message::SNAPSHOT, |record| raft.replica.replay(record))?;
        if config.mutant.is(Mutant::Q4) {
            raft.replica.committed = raft.replica.log.last();
        }
        raft.state = State::Follower(Follower::new(None, Nanos::ZERO, raft.replica.committed));
        raft.replica.timer.recover();
        Ok(raft)
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.replica.snapshots.configure(settings);
        self.replica.commit_notice = settings.commit_notice().unwrap_or(self.replica.commit_notice);
        self.replica.timer.elects_on_disconnect = settings.elects_on_disconnect().unwrap_or(false);
        Ok(())
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, _out: &mut Outbox) {
        if !up && self.replica.timer.elects_on_disconnect && self.leader() == Some(peer) {
            self.become_follower(now);
            self.replica.timer.hurry(now, self.replica.heartbeat);
        }
    }

    fn leadership(&self) -> Leadership {
        match &self.state {
            State::Leader(_) => Leadership::Leads(self.replica.peers),
            _ => self.leader().map_or(Leadership::None, Leadership::Follows),
        }
    }

    fn on_heartbeat(&mut self, now: Nanos, peer: NodeId) {
        match &mut self.state {
            State::Leader(leader) => leader.progress[peer.0 as usize].heard_at = now,
            State::Follower(follower) => {
                follower.heard_at = now;
                self.replica.timer.rearm(now);
            }
            State::Campaign(_) => {}
        }
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.replica.timer.on_step(now);
        match (input, &mut self.state) {
            (Input::Frame(frame), _) => return self.step_frame(now, &frame.head, frame.body.clone(), out),
            (Input::Submit(batch), _) => return self.step_batch(now, batch.clone(), out),
            (Input::Durable(lsn), _) => self.replica.on_durable(lsn, out),
            (Input::Timeout, _) => self.on_timeout(now),
            (Input::Read { id, mode }, state) => {
                let leads = matches!(state, State::Leader(_)).then_some(self.replica.term);
                match &mut self.follower_reads {
                    Some(reads) if leads.is_none() => reads.take(id, mode, self.replica.delivered, out),
                    _ => self.reads.take(id, mode, self.replica.delivered, leads, out),
                }
            }
            (Input::Snapshot { slot, body }, _) => self.replica.take_snapshot(slot, body, out),
            (Input::Reconfigure(change), state) => {
                let done = match state {
                    State::Leader(leader) => leader.on_reconfigure(&mut self.replica, now, change, out),
                    _ => Err("this node is not the leader"),
                };
                out.refused.extend(done.err().map(|why| Refusal { change, why }));
            }
            (Input::Transfer(target), State::Leader(leader)) => leader.on_transfer(&self.replica, now, target),
            (Input::Transfer(_), _) => {}
        }
        Ok(())
    }

    #[inline(always)]
    fn step_frame(&mut self, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.replica.timer.on_step(now);
        match &mut self.state {
            State::Follower(follower) if follower.is_next(&self.replica, head, &body) => {
                follower.on_next(&mut self.replica, now, head, body, out);
                Ok(())
            }
            _ => self.on_frame(now, &Frame { head: *head, body }, out),
        }
    }

    #[inline(always)]
    fn step_batch(&mut self, now: Nanos, batch: Payload, out: &mut Outbox) -> Result<(), Malformed> {
        self.replica.timer.on_step(now);
        if let State::Leader(leader) = &self.state {
            leader.on_submit(&mut self.replica, batch, out);
        }
        Ok(())
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        if let State::Follower(follower) = &mut self.state {
            follower.on_burst(&mut self.replica, now, frames, out);
        }
    }

    fn step_batches(&mut self, _now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if let State::Leader(leader) = &self.state {
            leader.on_burst(&mut self.replica, batches, out);
        }
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.flush_campaign(now, out);
        let leads = match &mut self.state {
            State::Leader(leader) => leader.flush(&mut self.replica, &mut self.reads, now, out),
            State::Follower(follower) => {
                follower.flush(&self.replica, out);
                false
            }
            State::Campaign(_) => false,
        };
        if !leads {
            self.reads.refuse_all(out);
            if matches!(self.state, State::Leader(_)) {
                self.become_follower(now);
            }
        }
        if self.follower_reads.is_some() {
            self.ask_read_index(now, out);
        }
        self.replica.answer_vote(out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let replica = &mut self.replica;
        let upto = if replica.mutant.is(Mutant::Q3) { replica.journal.slot() } else { replica.committed };
        let Replica { snapshots, log, journal, delivered, .. } = replica;
        snapshots.flush(log, journal, delivered, upto, &mut out.release, machine);
        replica.memberships.trim_to(log.trimmed());
    }

    #[inline]
    fn deadline(&self) -> Nanos {
        if let State::Leader(leader) = &self.state { leader.deadline() } else { self.replica.timer.at() }
    }

    fn room(&self) -> usize {
        if let State::Leader(leader) = &self.state { leader.room(&self.replica) } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        match &self.state {
            State::Follower(follower) => follower.leader,
            State::Campaign(_) => None,
            State::Leader(_) => Some(self.replica.id),
        }
    }

    fn wants_snapshot(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.wants_snapshot(&self.replica))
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

    fn committed_members(&self) -> Option<(PeerSet, PeerSet)> {
        let RaftMembers { voters, outgoing, learners } = self.members();
        (outgoing.is_empty() && self.members_slot() <= self.committed()).then_some((voters, learners))
    }

    fn kept(&self) -> LogSize {
        self.replica.log.size()
    }
}
