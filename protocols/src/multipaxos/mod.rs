//! Multi-Paxos (Lamport, *Paxos Made Simple*, 2001, section 3; Chandra, Griesemer & Redstone, *Paxos Made Live*, PODC
//! 2007; Van Renesse & Altinbuken, *Paxos Made Moderately Complex*, ACM Computing Surveys 2015: "PMMC").
//!
//! Each slot is an instance of Paxos, and one leader serves all of them. It runs phase 1 once for all future slots, and
//! then phase 2 for as many slots at once as the window allows. **Slots are decided in any order and delivered in
//! ascending order**: an acceptor accepts a slot even if it lacks those before. A new leader asks a quorum for the values
//! that it has accepted. It proposes these again under its own ballot, for each slot the value of the highest ballot, and
//! fills the holes with no-ops. Quorums need not be majorities (Howard, Malkhi & Spiegelman, *Flexible Paxos*, OPODIS
//! 2016).
//!
//! Three rules make it safe. *Nothing is promised or accepted before it is durable*: phases 1b and 2b wait for
//! [`Input::Durable`], and a leader counts itself only once its own record is durable. *An acceptance counts only for its
//! own ballot.* *A node learns that a slot is decided, and with which value, only from a leader under whose ballot it
//! accepted the value, or from a node that sends the value.*
//!
//! Observers ([`Config::observers`]) are learners (*Paxos Made Simple*, section 2.3). They get accepts and answer them like
//! any follower, so that the leader knows their progress, but count in no quorum and take no part in phase 1.
//!
//! The roles are in `scout` (phase 1), `leader` and `commander` (phase 2), `acceptor`, `learner`, `teacher` (which helps
//! nodes that missed something) and `election`. The state common to all roles is in `replica`, and recovery after a crash
//! in `recovery`.

mod acceptor;
mod commander;
mod election;
mod leader;
mod learner;
pub mod message;
mod recovery;
mod replica;
mod scout;
mod teacher;

use std::collections::VecDeque;
use std::ops::Range;
use std::vec::Drain;

use self::leader::Leader;
use self::message::{ACCEPT, Accept, Decided, Learned, Message, PreVote};
use self::replica::Replica;
use self::scout::Scout;
use crate::burst::Burst;
use crate::feature::Feature;
use crate::follower_reads::{FollowerReads, IndexRequest};
use crate::io::{Config, Deliver, DeliveryKind, Input, Leadership, Outbox, Protocol, Record, Refusal, flush_halves};
use crate::log::{LogSize, SlotLog};
use crate::mutant::Mutant;
use crate::paxos::{Accepted, Ballot};
use crate::reads::Reads;
use crate::settings::{SettingError, Settings};
use crate::snapshots::replay_joined;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// A node of a Multi-Paxos cluster.
///
/// Drive it as described in [`Protocol`]. Submit to the node whose [`room`](Protocol::room) is above zero;
/// [`leader`](Protocol::leader) hints at which one that is. The other getters are for tests, checkers and metrics, and
/// the protocol does not depend on them.
#[derive(Clone, Debug)]
pub struct MultiPaxos {
    replica: Replica,
    state: State,
    reads: Reads,
    follower_reads: Option<Box<FollowerReads>>,
}

#[derive(Clone, Debug)]
enum State {
    Follower(Follower),
    Scout(Box<Scout>),
    Leader(Box<Leader>),
}

/// A node that only accepts and learns.
#[derive(Clone, Debug)]
struct Follower {
    /// The leader of the promised ballot, once it was heard.
    leader: Option<NodeId>,
    /// The time at which the leader was last heard.
    heard_at: Nanos,
    /// The latest round of the leader's heartbeats.
    round: u64,
    /// Set if the leader must get an answer, even without news.
    answer_due: bool,
    /// The nodes that would promise this node's next ballot; empty unless it has asked them.
    pre_votes: PeerSet,
}

impl Follower {
    fn new(leader: Option<NodeId>, now: Nanos) -> Self {
        Self { leader, heard_at: now, round: 0, answer_due: false, pre_votes: PeerSet::EMPTY }
    }

    /// Returns whether the frame is this leader's accept of a batch, in the slot after the last one accepted.
    #[inline(always)]
    fn is_next(&self, replica: &Replica, head: &Head, body: &Payload) -> bool {
        let [ballot, slot, decided, trim, ..] = head.words;
        head.is_plain(body, ACCEPT, replica.group, self.leader)
            && (ballot, head.from) == (replica.promised.word(), replica.promised.node)
            && Slot(slot) == replica.next_slot()
            && (1..=replica.most_ahead()).contains(&Slot(slot).saturating_since(replica.log.last()))
            && (trim..slot).contains(&decided)
    }

    /// Handles an accept for which [`is_next`](Self::is_next) holds.
    #[inline(always)]
    fn on_next(&mut self, replica: &mut Replica, now: Nanos, head: &Head, body: Payload, out: &mut Outbox) {
        let [_, slot, decided, trim, ..] = head.words.map(Slot);
        replica.timer.rearm(now);
        self.heard_at = now;
        // Deciding first puts the last decided slot into this slot's record, so all nodes can trim their logs a round trip earlier.
        replica.hear(decided, trim);
        replica.learn_accepted();
        replica.accept(slot, Accepted { ballot: replica.promised, kind: DeliveryKind::Batch, body }, out);
    }

    /// Handles a burst of such accepts.
    fn on_burst(&mut self, replica: &mut Replica, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        // If their decision has overtaken these accepts, each slot is decided before the next is recorded.
        if replica.heard() >= replica.next_slot() {
            return;
        }
        let Some(mut burst) = Burst::of_frames(frames, Accept::STEPS, |head, body| self.is_next(replica, head, body))
        else {
            return;
        };
        let [_, first, decided, trim, ..] = burst.head.words.map(Slot);
        replica.hear(decided, trim);
        replica.learn_accepted();
        let room = (replica.log.last() + replica.most_ahead() + 1).saturating_since(first);
        burst.len = burst.len.min(room as usize);
        burst.head = replica.next_record_head();
        replica.timer.rearm_times(now, burst.len);
        self.heard_at = now;
        replica.accept_burst(burst, out);
    }

    /// Returns whether an election would disturb a live leader: it was heard within the shortest election timeout.
    fn hears_leader(&self, now: Nanos, replica: &Replica) -> bool {
        self.leader.is_some() && now.saturating_since(self.heard_at) < replica.timer.shortest()
    }

    /// Sends one acknowledgement for each run of slots; there is only one run unless frames were lost. Waits until the
    /// ballot is durable, because a node must not follow a leader that it could forget.
    fn flush(&mut self, replica: &mut Replica, out: &mut Outbox) {
        replica.learn_accepted();
        let Some(leader) = self.leader else { return };
        let (round, to) = (self.round, Recipients::One(leader));
        let mut answered = false;
        replica.acknowledge(|replica, first, last| {
            answered = true;
            replica.send(to, replica.vote(first, last, round), out);
        });
        if answered {
            self.answer_due = false;
        } else if self.answer_due && replica.journal.holds_hard_state() {
            self.answer_due = false;
            replica.send(to, replica.vote(Slot::ZERO, replica.acceptor.next_due().unwrap_or(Slot::ZERO), round), out);
        }
        if replica.log.last() < replica.heard() {
            replica.ask(leader, out);
        }
    }
}

/// The present role of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader or waits for one.
    Follower,
    /// Runs phase 1.
    Candidate,
    /// Leads under its ballot.
    Leader,
}

impl MultiPaxos {
    /// The highest ballot that this node has promised.
    pub fn promised(&self) -> Ballot {
        self.replica.promised
    }

    /// The node's present role.
    pub fn role(&self) -> Role {
        match &self.state {
            State::Follower(_) => Role::Follower,
            State::Scout(_) => Role::Candidate,
            State::Leader(_) => Role::Leader,
        }
    }

    /// The decided slots without gaps, except the trimmed ones.
    pub fn log(&self) -> &SlotLog {
        &self.replica.log
    }

    /// The values accepted in later slots, in ascending order.
    pub fn accepted(&self) -> impl Iterator<Item = (Slot, &Accepted)> {
        self.replica.listed_values().iter().map(|(slot, accepted)| (*slot, accepted))
    }

    /// The slot up to which everything is decided, and is still known to be after a crash.
    pub fn durable(&self) -> Slot {
        self.replica.journal.slot()
    }

    #[inline(never)]
    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let from = frame.head.from;
        let malformed = |what| Malformed { kind: frame.head.kind, what };
        if let Err(error) = frame.check_sender(self.replica.group, self.replica.peers) {
            frame.check_sender(self.replica.group, self.replica.learners)?;
            if !message::OF_OBSERVERS.contains(&frame.head.kind) {
                return Err(error);
            }
        }
        if let Some(pre_vote) = PreVote::read(frame)? {
            self.on_pre_vote(now, from, pre_vote, out);
            return Ok(());
        }
        match Message::read(frame)? {
            Message::Accept(accept) => self.on_accept(now, &accept, frame, out),
            Message::Accepted(votes) => {
                if let State::Leader(leader) = &mut self.state {
                    leader.on_votes(&self.replica, now, from, &votes).map_err(malformed)?;
                }
            }
            Message::Decided(decided) => self.on_decided(now, &decided, out),
            Message::Prepare(prepare) => self.on_prepare(now, &prepare, message::is_reminder(&frame.head), out),
            Message::Report(report) => match &mut self.state {
                State::Scout(scout) => scout.on_report(&self.replica, from, &report, &frame.body),
                State::Leader(leader) => leader.on_late_report(&self.replica, now, from, report.ballot),
                State::Follower(_) => {}
            },
            Message::Promise(promise) => self.on_promise(now, from, &promise),
            Message::Preempted { ballot, led } => {
                self.replica.seen = self.replica.seen.max(ballot);
                self.on_preempted(now, ballot, led, out);
            }
            Message::Learn { from: first } => self.on_learn(now, from, first..message::end_of_gap(&frame.head), out),
            // A leader ignores these: it knows all that is decided, and proposes the rest itself.
            Message::Learned(learned) => {
                if self.role() != Role::Leader {
                    self.on_catch_up(now, from);
                    self.replica.on_learned(&learned, &frame.body, out);
                    self.report_caught_up(&learned);
                }
            }
            Message::Chunk(chunk) => {
                if self.role() != Role::Leader {
                    self.on_catch_up(now, from);
                    self.replica.on_chunk(from, &chunk, frame, out);
                }
            }
            Message::Received { slot, offset } => {
                self.replica.on_received(now, from, slot, offset).map_err(malformed)?;
            }
            Message::Yield { ballot } => self.on_yield(now, ballot, out),
            Message::ReadIndex { ballot, ticket, lease } => {
                if ballot == self.replica.promised && self.role() == Role::Leader {
                    self.reads.ask_for(ballot.word(), from, ticket, lease, out);
                }
            }
            Message::ReadAt { ballot, ticket, slot } => self.on_read_at(ballot, ticket, slot, out),
        }
        Ok(())
    }

    fn on_accept(&mut self, now: Nanos, accept: &Accept, frame: &Frame, out: &mut Outbox) {
        if self.follow(now, accept.ballot, out).is_some() {
            self.replica.on_accept(accept, &frame.body, out);
            self.replica.hear(accept.decided, accept.trim);
        }
    }

    /// Handles a request for decided slots, which a follower repeats with each heartbeat until they come.
    fn on_learn(&mut self, now: Nanos, from: NodeId, gap: Range<Slot>, out: &mut Outbox) {
        let first = gap.start;
        let slots = match &mut self.state {
            State::Leader(leader) if first > self.replica.log.trimmed() => {
                leader.begin_teaching(&self.replica, from, gap)
            }
            _ => Some(first..gap.end.min(first + self.replica.slots_taught() as u64)),
        };
        if let Some(slots) = slots {
            self.replica.on_learn(now, from, first, slots, out);
        }
    }

    /// Counts a decided slot or a snapshot chunk from the leader as a heartbeat, because the real heartbeats queue behind them. The
    /// leader in turn needs a response now and then, or it would miss this node in its quorum.
    fn on_catch_up(&mut self, now: Nanos, from: NodeId) {
        if let State::Follower(follower) = &mut self.state
            && follower.leader == Some(from)
            && now >= follower.heard_at.later(self.replica.heartbeat)
            && !self.replica.mutant.is(Mutant::MPC)
        {
            self.replica.timer.rearm(now);
            follower.heard_at = now;
            follower.answer_due = true;
        }
    }

    /// Tells the leader that this node has learned all decided slots, unless it has accepts to acknowledge anyway. The leader sends
    /// no accepts to a node that is far behind, and by the next heartbeat this one may be far behind again.
    fn report_caught_up(&mut self, learned: &Learned) {
        if let State::Follower(follower) = &mut self.state
            && learned.slot == learned.decided
            && self.replica.next_slot() == learned.slot + 1
        {
            follower.answer_due = true;
        }
    }

    fn on_decided(&mut self, now: Nanos, decided: &Decided, out: &mut Outbox) {
        let Some(follower) = self.follow(now, decided.ballot, out) else { return };
        if decided.round > 0 {
            follower.round = follower.round.max(decided.round);
            follower.answer_due = true;
            self.replica.lose_patience();
        }
        self.replica.hear(decided.decided, decided.trim);
    }

    /// Follows the leader of `ballot`, and notes that it was heard now. Returns `None` if a higher ballot was promised.
    /// Accepting a ballot also promises it (*Paxos Made Simple*, section 2.2: P1a holds for every ballot that this node
    /// took part in).
    fn follow(&mut self, now: Nanos, ballot: Ballot, out: &mut Outbox) -> Option<&mut Follower> {
        if ballot < self.replica.promised {
            self.replica.preempt_due = self.replica.preempt_due.with(ballot.node);
            return None;
        }
        let known = matches!(&self.state, State::Follower(follower) if follower.leader == Some(ballot.node));
        if ballot > self.replica.promised {
            self.replica.promise(ballot, out);
            self.replica.seen = self.replica.seen.max(ballot);
            self.state = State::Follower(Follower::new(Some(ballot.node), now));
        } else if !known {
            self.replica.promise_due = None;
            self.state = State::Follower(Follower::new(Some(ballot.node), now));
        }
        self.replica.timer.rearm(now);
        let State::Follower(follower) = &mut self.state else { unreachable!("the node became a follower above") };
        follower.heard_at = now;
        Some(follower)
    }

    /// Follows no leader, and restarts the election timer.
    fn become_follower(&mut self, now: Nanos) {
        self.replica.timer.rearm(now);
        self.state = State::Follower(Follower::new(None, now));
    }

    #[inline(never)]
    fn ask_read_index(&mut self, now: Nanos, out: &mut Outbox) {
        let leader = self.leader().filter(|&leader| leader != self.replica.id);
        let request = self.follower_reads.as_mut().and_then(|reads| reads.flush(now, leader, out));
        if let Some(IndexRequest { leader, ticket, lease }) = request {
            let message = Message::ReadIndex { ballot: self.replica.promised, ticket, lease };
            self.replica.send(Recipients::One(leader), message, out);
        }
    }

    /// Handles a read index. It also tells of a commit, for which the reads would otherwise wait until the next heartbeat.
    #[inline(never)]
    fn on_read_at(&mut self, ballot: Ballot, ticket: u64, slot: Slot, out: &mut Outbox) {
        let (Some(reads), State::Follower(_)) = (&mut self.follower_reads, &self.state) else { return };
        reads.on_index(ticket, slot, out);
        if ballot == self.replica.promised {
            self.replica.hear(slot, Slot::ZERO);
        }
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        match &mut self.state {
            State::Leader(leader) => {
                if !leader.on_timeout(&self.replica, now) {
                    self.become_follower(now);
                }
            }
            State::Scout(scout) => scout.on_timeout(&mut self.replica, now),
            State::Follower(_) if now < self.replica.timer.at() => {}
            State::Follower(_) if !self.replica.timer.is_armed() => self.replica.await_leader(now),
            // An observer gives up a silent leader too, so that its clients look elsewhere.
            State::Follower(_) if !self.replica.votes() => self.become_follower(now),
            State::Follower(_) => self.pre_campaign(now, out),
        }
    }
}

impl Protocol for MultiPaxos {
    const SNAPSHOT_RECORD: Option<u8> = Some(message::SNAPSHOT);
    const FEATURES: &'static [Feature] = &[
        Feature::IndexReads,
        Feature::LeaseReads,
        Feature::StaleReads,
        Feature::FollowerReads,
        Feature::Transfer,
        Feature::Observers,
        Feature::Quorums,
        Feature::PartialLinks,
        Feature::CommitNotice,
        Feature::OnDisconnect,
    ];

    fn new(config: &Config, seed: u64) -> Self {
        Self {
            replica: Replica::new(config, seed),
            state: State::Follower(Follower::new(None, Nanos::ZERO)),
            reads: Reads::default(),
            follower_reads: FollowerReads::new(config, seed),
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut paxos = Self::new(config, seed);
        replay_joined(records, message::SNAPSHOT, |record| paxos.replica.replay(record))?;
        paxos.replica.timer.recover();
        Ok(paxos)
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

    /// A candidate and the acceptors that have promised count too, because a single report may take longer than a timeout.
    fn leadership(&self) -> Leadership {
        let promised = self.replica.promised;
        match &self.state {
            State::Leader(_) => Leadership::Leads(self.replica.learners),
            State::Scout(scout) if scout.hears_quorum => Leadership::Leads(self.replica.peers),
            State::Follower(Follower { leader: Some(leader), .. }) => Leadership::Follows(*leader),
            State::Follower(follower)
                if follower.pre_votes.is_empty() && promised != Ballot::ZERO && promised.node != self.replica.id =>
            {
                Leadership::Follows(promised.node)
            }
            State::Scout(_) | State::Follower(_) => Leadership::None,
        }
    }

    fn on_heartbeat(&mut self, now: Nanos, peer: NodeId) {
        match &mut self.state {
            State::Leader(leader) => leader.on_heartbeat(now, peer),
            State::Follower(follower) => {
                follower.heard_at = now;
                self.replica.timer.rearm(now);
            }
            State::Scout(scout) => scout.on_heartbeat(now, peer),
        }
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        self.replica.timer.on_step(now);
        match (input, &mut self.state) {
            (Input::Frame(frame), _) => return self.step_frame(now, &frame.head, frame.body.clone(), out),
            (Input::Submit(batch), _) => return self.step_batch(now, batch.clone(), out),
            (Input::Durable(lsn), _) => self.replica.journal.on_durable(lsn),
            (Input::Timeout, _) => self.on_timeout(now, out),
            (Input::Read { id, mode }, state) => {
                let leads = matches!(state, State::Leader(_)).then_some(self.replica.promised.word());
                match &mut self.follower_reads {
                    Some(reads) if leads.is_none() => reads.take(id, mode, self.replica.delivered, out),
                    _ => self.reads.take(id, mode, self.replica.delivered, leads, out),
                }
            }
            (Input::Snapshot { slot, body }, _) => self.replica.take_snapshot(slot, body, out),
            (Input::Reconfigure(change), _) => {
                out.refused.push(Refusal { change, why: "Multi-Paxos does not support changes of membership" });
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
        if let State::Leader(leader) = &mut self.state {
            leader.on_submit(&mut self.replica, batch, out);
        }
        Ok(())
    }

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        let State::Follower(follower) = &mut self.state else { return };
        follower.on_burst(&mut self.replica, now, frames, out);
        if let Some(leader) = follower.leader
            && self.replica.on_learned_burst(leader, frames, out)
        {
            self.on_catch_up(now, leader);
        }
    }

    fn step_batches(&mut self, _now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if let State::Leader(leader) = &mut self.state {
            leader.on_burst(&mut self.replica, batches, out);
        }
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        flush_halves(self, now, out);
    }

    fn begin_flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.flush_scout(now, out);
        if let State::Leader(leader) = &mut self.state {
            leader.flush(&mut self.replica, &mut self.reads, now, out);
        } else {
            self.reads.refuse_all(out);
            if let State::Follower(follower) = &mut self.state {
                follower.flush(&mut self.replica, out);
            }
        }
        if self.follower_reads.is_some() {
            self.ask_read_index(now, out);
        }
        self.replica.answer_chunks(out);
        let led = !self.replica.preempt_due.is_empty() && self.is_led(now);
        self.replica.flush(now, led, out);
    }

    fn end_flush(&mut self, out: &mut Outbox, machine: &mut impl Deliver) {
        let replica = &mut self.replica;
        let upto = replica.log.last();
        let Replica { snapshots, log, journal, delivered, .. } = replica;
        snapshots.flush(log, journal, delivered, upto, &mut out.release, machine);
    }

    fn deadline(&self) -> Nanos {
        match &self.state {
            State::Follower(_) => self.replica.timer.at(),
            State::Scout(scout) => scout.retry_at(),
            State::Leader(leader) => leader.deadline(),
        }
    }

    fn room(&self) -> usize {
        if let State::Leader(leader) = &self.state { leader.room(&self.replica) } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        match &self.state {
            State::Follower(follower) => follower.leader,
            State::Scout(_) => None,
            State::Leader(_) => Some(self.replica.id),
        }
    }

    fn wants_snapshot(&self) -> bool {
        self.replica.wants_snapshot()
    }

    fn begin_snapshot(&mut self, slot: Slot, out: &mut Outbox) -> bool {
        self.replica.begin_snapshot(slot, out)
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.replica.snapshots.taking = slot;
        true
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        self.replica.accepted().map(|(slot, accepted)| (slot, accepted.body)).collect()
    }

    fn kept(&self) -> LogSize {
        self.replica.log.size()
    }
}
