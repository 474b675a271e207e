//! Basic Paxos (Lamport, *Paxos Made Simple*, SIGACT News 2001), slot after slot.
//!
//! Slots are independent instances of the protocol. They are decided one at a time, each in both phases: *prepare* and
//! its promises, then *accept* and its acceptances; after that the others learn the value. There is no leader. Every node
//! proposes its clients' batches in its first undecided slot, and tries the next slot if another value is chosen there.
//! This protocol serves to measure the cost of a single decision, and of competition between proposers. Section 3 of the
//! paper then avoids the first phase.
//!
//! The roles have the paper's names, each in its own file: proposer, acceptor and learner. A node plays all three. Since
//! the learner remembers the decisions, the acceptor only needs to remember one slot. A request for an older slot is
//! answered with the chosen value; one for a later slot shows that this node is behind. Two rules make it safe. *Nothing
//! is promised or accepted before it is durable.* *A ballot is durable before it is used*: a proposer asks its own
//! acceptor first.
//!
//! A proposer may die after some node has accepted its value. Nobody can know whether that value is chosen, so a node
//! that has accepted it and hears nothing more for a while proposes it again.
//!
//! Observers ([`Config::observers`]) are only learners (section 2.3). They see neither phase, and get each chosen value from its
//! proposer in one message, whereas an acceptor costs five messages per slot.

mod acceptor;
mod ballot;
mod learner;
pub mod message;
mod proposer;
mod snapshot;

use self::acceptor::{Acceptor, Answer};
pub use self::ballot::{Accepted, Ballot};
use self::learner::Learner;
use self::message::{Chosen, Message, PROMISED, Promise, Proposal, Refuse, SNAPSHOT};
use self::proposer::Proposer;
use crate::feature::Feature;
use crate::io::{Config, DeliveryKind, Input, Outbox, Protocol, ReadMode, Record, Refusal};
use crate::journal::Journal;
use crate::log::{LogSize, SlotLog};
use crate::mutant::{Mutant, Switch};
use crate::reads;
use crate::timer::ElectionTimer;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

/// A node that runs basic Paxos, slot after slot.
///
/// Drive it as described in [`Protocol`]. Any node takes batches, one at a time. The other getters are for tests,
/// checkers and metrics, and change nothing.
#[derive(Clone, Debug)]
pub struct Paxos {
    site: Site,
    proposer: Proposer,
    acceptor: Acceptor,
    learner: Learner,
    journal: Journal,
    /// The timeout for missing answers, and for another node's unfinished proposal.
    timer: ElectionTimer,
    /// Set after that timeout, if this node must propose again the value that its acceptor has accepted.
    finishes: bool,
    heartbeat: u64,
    heartbeat_at: Nanos,
}

/// The ids of this node and the others.
#[derive(Clone, Debug)]
struct Site {
    id: NodeId,
    group: u16,
    voters: PeerSet,
    /// All other nodes, observers included.
    peers: PeerSet,
    mutant: Switch,
}

impl Site {
    fn is_voter(&self) -> bool {
        self.voters.contains(self.id)
    }

    fn other_voters(&self) -> Recipients {
        Recipients::Peers(self.voters.without(self.id))
    }

    fn head(&self, message: Message) -> Head {
        Head { group: self.group, from: self.id, ..message.head() }
    }

    fn send(&self, to: Recipients, message: Message, body: Payload, out: &mut Outbox) {
        if to != Recipients::Peers(PeerSet::EMPTY) {
            out.transmit(to, self.head(message), body);
        }
    }
}

impl Paxos {
    /// The slot in which the node takes part: the first one not known to be decided.
    pub fn slot(&self) -> Slot {
        self.learner.next()
    }

    /// The ballot that the acceptor has promised in that slot; [`Ballot::ZERO`] for none.
    pub fn promised(&self) -> Ballot {
        self.acceptor.promised()
    }

    /// The value that the acceptor has accepted in that slot.
    pub fn accepted(&self) -> Option<&Accepted> {
        self.acceptor.accepted()
    }

    /// The proposer's current ballot, if it is trying one.
    pub fn proposes(&self) -> Option<Ballot> {
        self.proposer.ballot()
    }

    /// The chosen values, except the trimmed ones. An entry's stamp is the word of a ballot under which its value was
    /// chosen. The same value may be chosen under several ballots, and nodes need not agree on which.
    pub fn log(&self) -> &SlotLog {
        &self.learner.log
    }

    /// The slot up to which the node durably knows the chosen values.
    pub fn durable(&self) -> Slot {
        self.journal.slot()
    }

    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        let from = frame.head.from;
        let malformed = |what| Malformed { kind: frame.head.kind, what };
        frame.check_sender(self.site.group, self.site.peers)?;
        let message = Message::read(frame)?;
        if message.answers().is_some_and(|id| id != self.site.id) {
            return Err(malformed("the response is for another node's ballot"));
        }
        let is_of_round = matches!(message, Message::Prepare(_) | Message::Accept(_)) || message.answers().is_some();
        if is_of_round && !(self.site.is_voter() && self.site.voters.contains(from)) {
            return Err(malformed("an observer takes no part in rounds"));
        }
        match message {
            Message::Prepare(proposal) => {
                if self.is_at(from, proposal.slot, out) {
                    self.acceptor.on_prepare(&self.site, proposal, &mut self.journal, out);
                    self.give_way(now);
                }
            }
            Message::Accept(proposal) => {
                if self.is_at(from, proposal.slot, out) {
                    self.acceptor.on_accept(&self.site, proposal, &frame.body, &mut self.journal, out);
                    self.give_way(now);
                    self.timer.rearm(now);
                }
            }
            Message::Promise(promise) => self.on_promise(now, from, &promise, &frame.body, out),
            Message::Accepted(proposal) => self.on_accepted(from, proposal, out),
            Message::Refuse(Refuse { slot, ballot, promised }) => {
                if slot == self.slot() {
                    self.proposer.on_overtaken(now, ballot, promised);
                }
            }
            Message::Chosen(chosen) => self.on_chosen(from, &chosen, out),
            Message::Ask(slot) => self.learner.on_ask(&self.site, from, slot, out),
            Message::Learn(Proposal { slot, ballot }) => {
                if slot == self.slot() {
                    self.learn(ballot, &frame.body, out);
                } else if slot < self.slot() {
                    self.learner.on_copy(now);
                } else if !self.site.is_voter() {
                    self.learner.hear(from, slot);
                }
            }
            Message::Chunk(chunk) => {
                if self.learner.on_chunk(&self.site, from, &chunk, &frame.body, &mut self.journal, out) {
                    self.next_slot(None);
                }
            }
            Message::Received { slot, offset } => {
                self.learner.on_received(from, slot, offset).map_err(malformed)?;
            }
        }
        Ok(())
    }

    /// Returns whether this node takes part in `slot`. Otherwise one of the two nodes has missed a decision, and is
    /// helped to catch up.
    fn is_at(&mut self, from: NodeId, slot: Slot, out: &mut Outbox) -> bool {
        if slot < self.slot() {
            self.site.send(Recipients::One(from), self.learner.standing(&self.journal), Payload::EMPTY, out);
        } else if slot > self.slot() {
            self.learner.hear(from, slot - 1);
        }
        slot == self.slot()
    }

    /// Ends the proposer's round if this node's acceptor has promised a higher ballot.
    fn give_way(&mut self, now: Nanos) {
        let promised = self.acceptor.promised();
        if let Some(ballot) = self.proposer.ballot().filter(|&ballot| ballot < promised) {
            self.proposer.on_overtaken(now, ballot, promised);
        }
    }

    fn on_promise(&mut self, now: Nanos, from: NodeId, promise: &Promise, body: &Payload, out: &mut Outbox) {
        let &Promise { slot, ballot, accepted } = promise;
        if slot != self.slot() {
            return;
        }
        let accepted = accepted.map(|ballot| Accepted { ballot, kind: DeliveryKind::Batch, body: body.clone() });
        if let Some((ballot, value)) = self.proposer.on_promise(from, ballot, accepted, self.site.voters) {
            let proposal = Proposal { slot, ballot };
            self.site.send(self.site.other_voters(), Message::Accept(proposal), value.clone(), out);
            self.acceptor.on_accept(&self.site, proposal, &value, &mut self.journal, out);
            self.timer.rearm(now);
        }
    }

    fn on_accepted(&mut self, from: NodeId, Proposal { slot, ballot }: Proposal, out: &mut Outbox) {
        if slot != self.slot() {
            return;
        }
        if let Some(value) = self.proposer.on_accepted(from, ballot, self.site.voters) {
            self.learn(ballot, &value, out);
            let standing = self.learner.standing(&self.journal);
            self.site.send(self.site.other_voters(), standing, Payload::EMPTY, out);
            let observers = Recipients::Peers(self.site.peers.minus(self.site.voters));
            self.site.send(observers, Message::Learn(Proposal { slot, ballot }), value, out);
        }
    }

    fn on_chosen(&mut self, from: NodeId, chosen: &Chosen, out: &mut Outbox) {
        let accepted = self.acceptor.accepted().filter(|accepted| accepted.ballot == chosen.ballot);
        if chosen.slot == self.slot()
            && let Some(body) = accepted.map(|accepted| accepted.body.clone())
        {
            self.learn(chosen.ballot, &body, out);
        }
        self.learner.on_standing(from, chosen);
        if chosen.slot < self.learner.log.last() {
            self.learner.answer(&self.site, &self.journal, from, out);
        }
    }

    fn learn(&mut self, ballot: Ballot, body: &Payload, out: &mut Outbox) {
        self.learner.learn(&self.site, ballot, body, self.acceptor.accepted(), &mut self.journal, out);
        self.next_slot(Some(body));
    }

    fn next_slot(&mut self, decided: Option<&Payload>) {
        self.acceptor.on_decided();
        self.proposer.on_decided(decided);
        self.finishes = false;
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        if now >= self.heartbeat_at {
            // The first timeout only tells the time.
            if std::mem::replace(&mut self.heartbeat_at, now.later(self.heartbeat)) > Nanos::ZERO {
                self.learner.on_heartbeat(&self.site, &self.journal, out);
            }
        }
        if self.is_waiting() && now >= self.timer.at() {
            if self.timer.is_armed() {
                self.proposer.give_up();
                self.finishes = self.acceptor.accepted().is_some();
            }
            self.timer.rearm(now);
        }
    }

    /// Returns whether a proposal in this slot is unfinished.
    fn is_waiting(&self) -> bool {
        self.proposer.is_busy() || self.acceptor.accepted().is_some()
    }

    fn begin(&mut self, now: Nanos, out: &mut Outbox) {
        if self.proposer.is_busy() || !(self.finishes || now >= self.proposer.begins_at()) {
            return;
        }
        self.finishes = false;
        self.timer.rearm(now);
        let ballot = self.proposer.begin(self.site.id, self.acceptor.promised());
        let proposal = Proposal { slot: self.slot(), ballot };
        self.acceptor.on_prepare(&self.site, proposal, &mut self.journal, out);
        if self.site.mutant.is(Mutant::P3) {
            self.answer_all(now, out);
        }
    }

    fn answer_all(&mut self, now: Nanos, out: &mut Outbox) {
        while let Some(answer) = self.acceptor.next_answer(&self.site, &self.journal) {
            self.answer(now, answer, out);
        }
    }

    /// Sends an acceptor's durable answer, or passes it to this node's own proposer, which may now use its ballot.
    fn answer(&mut self, now: Nanos, answer: Answer, out: &mut Outbox) {
        let Answer { to, message, body, .. } = answer;
        if to != self.site.id {
            self.site.send(Recipients::One(to), message, body, out);
            return;
        }
        match message {
            Message::Promise(promise) if self.proposer.ballot() == Some(promise.ballot) => {
                let prepare = Message::Prepare(Proposal { slot: promise.slot, ballot: promise.ballot });
                self.site.send(self.site.other_voters(), prepare, Payload::EMPTY, out);
                self.on_promise(now, to, &promise, &body, out);
            }
            Message::Accepted(proposal) => self.on_accepted(to, proposal, out),
            _ => {}
        }
    }

    #[cold]
    fn take_snapshot(&mut self, slot: Slot, body: &Payload, out: &mut Outbox) {
        let accepted = self.acceptor.records(&self.site, self.slot(), &self.journal);
        self.learner.take_snapshot(&self.site, slot, body, accepted, &mut self.journal, out);
    }

    /// Replays a record of this node's journal. Values recorded again after a snapshot change nothing.
    fn replay(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: record.head.kind, what };
        self.journal.continues(record, SNAPSHOT)?;
        let [slot, ballot, ..] = record.head.words;
        match record.head.kind {
            SNAPSHOT => {
                let news = self.learner.replay_snapshot(Slot(slot), ballot, &record.body);
                if news.ok_or(malformed("the record is not a valid snapshot"))? {
                    self.next_slot(None);
                }
            }
            PROMISED if Slot(slot) == self.slot() => {
                self.acceptor
                    .replay_promise(Ballot::read(ballot).ok_or(malformed("the record is not a valid promise"))?);
            }
            PROMISED => return Err(malformed("the record's slot is out of order")),
            _ => self.replay_message(record)?,
        }
        self.journal.replay(record.lsn, self.learner.log.last());
        Ok(())
    }

    fn replay_message(&mut self, record: &Record) -> Result<(), Malformed> {
        let malformed = |what| Malformed { kind: record.head.kind, what };
        let frame = Frame { head: record.head, body: record.body.clone() };
        let next = self.slot();
        let (ballot, body) = match Message::read(&frame)? {
            Message::Accept(Proposal { slot, ballot }) if slot == next => {
                self.acceptor.replay_accepted(ballot, &frame.body);
                return Ok(());
            }
            Message::Learn(Proposal { slot, ballot }) if slot == next => (ballot, frame.body),
            Message::Learn(Proposal { slot, .. }) if slot < next && slot > self.learner.log.trimmed() => return Ok(()),
            Message::Chosen(Chosen { slot, ballot, .. }) if slot == next => {
                let accepted = self.acceptor.accepted().filter(|accepted| accepted.ballot == ballot);
                (ballot, accepted.ok_or(malformed("the chosen value was never accepted"))?.body.clone())
            }
            Message::Accept(_) | Message::Learn(_) | Message::Chosen(_) => {
                return Err(malformed("the record's slot is out of order"));
            }
            _ => return Err(malformed("not a record of Paxos")),
        };
        self.learner.append(ballot, &body);
        self.next_slot(Some(&body));
        Ok(())
    }
}

impl Protocol for Paxos {
    const LEADERLESS: bool = true;
    const SNAPSHOT_RECORD: Option<u8> = Some(SNAPSHOT);
    const FEATURES: &'static [Feature] = &[Feature::StaleReads, Feature::Observers, Feature::PartialLinks];

    fn new(config: &Config, seed: u64) -> Self {
        Self {
            site: Site {
                id: config.id,
                group: config.group,
                voters: config.voters,
                peers: (config.voters | config.observers).without(config.id),
                mutant: config.mutant,
            },
            proposer: Proposer::new(config, seed),
            acceptor: Acceptor::default(),
            learner: Learner::new(config),
            journal: Journal::new(config),
            timer: ElectionTimer::new(config.election_timeout, seed),
            finishes: false,
            heartbeat: config.heartbeat.0.max(1),
            heartbeat_at: Nanos::ZERO,
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut paxos = Self::new(config, seed);
        records.iter().try_for_each(|record| paxos.replay(record))?;
        paxos.acceptor.forget(config.mutant);
        Ok(paxos)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => return self.on_frame(now, frame, out),
            Input::Submit(value) if self.site.is_voter() => self.proposer.submit(value),
            Input::Durable(lsn) => self.journal.on_durable(lsn),
            Input::Timeout => self.on_timeout(now, out),
            Input::Snapshot { slot, body } => self.take_snapshot(slot, body, out),
            // Without a leader, only a new slot could show what was chosen before the read, so other modes are refused.
            Input::Read { id, mode: ReadMode::Stale } => reads::serve(id, self.learner.delivered, out),
            Input::Read { id, .. } => reads::refuse(id, out),
            Input::Reconfigure(change) => {
                out.refused.push(Refusal { change, why: "Paxos does not support changes of membership" });
            }
            Input::Submit(_) | Input::Transfer(_) => {}
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.answer_all(now, out);
        self.begin(now, out);
        self.learner.flush(&self.site, now, &self.journal, out);
    }

    fn deadline(&self) -> Nanos {
        let patience = if self.is_waiting() { self.timer.at() } else { Nanos::NEVER };
        self.heartbeat_at.min(self.proposer.begins_at()).min(patience)
    }

    fn room(&self) -> usize {
        usize::from(self.proposer.has_room() && self.site.is_voter())
    }

    /// This node, because every voter proposes; `None` at an observer.
    fn leader(&self) -> Option<NodeId> {
        self.site.is_voter().then_some(self.site.id)
    }

    fn wants_snapshot(&self) -> bool {
        self.learner.wants_snapshot()
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.learner.snapshots.taking = slot;
        true
    }

    fn uncommitted(&self) -> Vec<(Slot, Payload)> {
        Vec::from_iter(self.accepted().map(|accepted| (self.slot(), accepted.body.clone())))
    }

    fn kept(&self) -> LogSize {
        self.learner.log.size()
    }

    fn rounds(&self) -> u64 {
        self.proposer.rounds()
    }
}
