//! The core of Raft: figure 2 of Ongaro and Ousterhout, *In Search of an Understandable Consensus Algorithm* (2014).
//!
//! Every message waits until all records before it are durable. A node sends its own vote and its own
//! acknowledgements to itself, so they wait too.

use std::collections::VecDeque;

use quorumbench::protocols::{
    Config, Delivery, DeliveryKind, Head, Input, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, PeerSet, Prng,
    Protocol, Recipients, Record, SettingError, Settings, Slot,
};

// Kinds of messages. The first word of each is the sender's term; the comments name the others.
/// The term and the slot of the candidate's last entry.
const ASK_VOTE: u8 = 1;
const VOTE: u8 = 2;
/// The slot before, its term, the entry's term (0 in a heartbeat), the commit, and the last slot that all nodes have.
const APPEND: u8 = 3;
/// The last slot that matches the leader's log.
const ACK: u8 = 4;
/// The follower's commit.
const REJECT: u8 = 5;

// Kinds of records.
/// The term, and the id voted for plus one.
const TERM_RECORD: u8 = 6;
/// The slot and its term. The body is the batch, or empty in a no-op.
const ENTRY_RECORD: u8 = 7;

/// A node of the protocol.
#[derive(Debug)]
pub(crate) struct Tiny {
    config: Config,
    prng: Prng,
    ahead: u64,
    is_careless: bool,
    term: u64,
    voted_for: Option<NodeId>,
    votes: PeerSet,
    leader: Option<NodeId>,
    /// A leader's view of each node, by id.
    followers: Vec<Follower>,
    /// The entries from the slot `trimmed` on. The first is kept only for its term.
    log: VecDeque<Entry>,
    trimmed: u64,
    /// The last slot that all nodes have.
    everywhere: u64,
    committed: u64,
    delivered: u64,
    /// The slot to acknowledge in the next flush.
    matched: Option<u64>,
    written: Lsn,
    durable: Lsn,
    /// Messages, each with the record that it waits for.
    held: VecDeque<(Lsn, NodeId, Head, Payload)>,
    deadline: Nanos,
    elections: u64,
}

#[derive(Debug)]
struct Entry {
    term: u64,
    batch: Payload,
}

#[derive(Clone, Copy, Debug)]
struct Follower {
    sent: u64,
    matched: u64,
    /// True if its entries were sent again since the last heartbeat.
    was_resent: bool,
}

impl Protocol for Tiny {
    const SNAPSHOT_RECORD: Option<u8> = None;

    fn new(config: &Config, seed: u64) -> Self {
        Self {
            config: config.clone(),
            prng: Prng::new(seed),
            ahead: 1,
            is_careless: false,
            term: 0,
            voted_for: None,
            votes: PeerSet::EMPTY,
            leader: None,
            followers: Vec::new(),
            log: VecDeque::from([Entry { term: 0, batch: Payload::EMPTY }]),
            trimmed: 0,
            everywhere: 0,
            committed: 0,
            delivered: 0,
            matched: None,
            written: Lsn::ZERO,
            durable: Lsn::ZERO,
            held: VecDeque::new(),
            deadline: Nanos::ZERO,
            elections: 0,
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut node = Self::new(config, seed);
        for Record { lsn, head, body } in records {
            match (head.kind, head.words) {
                (TERM_RECORD, [term, vote, ..]) => {
                    node.term = term;
                    node.voted_for = vote.checked_sub(1).map(|id| NodeId(id as u32));
                }
                (ENTRY_RECORD, [slot, term, ..]) => node.put(slot, Entry { term, batch: body.clone() }),
                (kind, _) => return Err(Malformed { kind, what: "no record has this kind" }),
            }
            node.written = *lsn;
        }
        node.durable = node.written;
        Ok(node)
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.ahead = settings.count("ahead")?;
        self.is_careless = settings.switch("careless")?;
        if self.ahead == 0 { Err(SettingError::new("ahead", "must be at least 1")) } else { Ok(()) }
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => return self.receive(now, &frame.head, &frame.body, out),
            Input::Submit(batch) if self.room() > 0 => self.propose(batch.clone(), out),
            Input::Durable(lsn) => self.durable = lsn,
            Input::Timeout => self.on_timeout(now, out),
            // The protocol lists no features, so it gets no reads. It may ignore the rest.
            _ => {}
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.release(now, out);
        if self.leads() {
            self.replicate();
            self.commit();
        }
        if let (Some(leader), Some(slot)) = (self.leader, self.matched.take()) {
            self.send(leader, ACK, &[slot], Payload::EMPTY);
        }
        while self.delivered < self.committed {
            self.delivered += 1;
            let body = self.entry(self.delivered).batch.clone();
            let kind = if body.is_empty() { DeliveryKind::Noop } else { DeliveryKind::Batch };
            out.deliveries.push(Delivery { slot: Slot(self.delivered), kind, body });
        }
        while self.trimmed < self.everywhere.min(self.delivered) {
            self.log.pop_front();
            self.trimmed += 1;
        }
        self.release(now, out);
    }

    fn deadline(&self) -> Nanos {
        self.deadline
    }

    fn room(&self) -> usize {
        let in_flight = (self.last() - self.committed) as usize;
        if self.leads() { self.config.window.saturating_sub(in_flight) } else { 0 }
    }

    fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        vec![("elections", self.elections), ("records", self.written.0)]
    }
}

impl Tiny {
    fn receive(&mut self, now: Nanos, head: &Head, body: &Payload, out: &mut Outbox) -> Result<(), Malformed> {
        let Head { kind, from, words: [term, words @ ..], .. } = *head;
        if !(ASK_VOTE..=REJECT).contains(&kind) || !self.config.voters.contains(from) {
            return Err(Malformed { kind, what: "no voter sends this" });
        }
        if term > self.term {
            if self.leads() {
                self.wait_for_leader(now);
            }
            self.enter(term, None, out);
        }
        match kind {
            // The answer tells a deposed leader of the later term.
            APPEND if term < self.term => self.send(from, REJECT, &[self.committed], Payload::EMPTY),
            _ if term < self.term => {}
            ASK_VOTE => self.on_ask_vote(now, from, (words[0], words[1]), out),
            VOTE => self.on_vote(now, from, out),
            APPEND => self.on_append(now, from, words, body, out),
            _ if self.leads() => self.on_answer(from, words[0], kind == REJECT),
            _ => {}
        }
        Ok(())
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        if self.leads() {
            self.deadline = now + self.config.heartbeat.0;
            for id in self.config.peers().iter() {
                let follower = &mut self.followers[id.0 as usize];
                follower.was_resent = false;
                let sent = follower.sent;
                self.append(id, sent, 0, Payload::EMPTY);
            }
            return;
        }
        let has_just_started = self.deadline == Nanos::ZERO;
        self.wait_for_leader(now);
        if has_just_started && (self.term > 0 || self.config.first_leader != Some(self.config.id)) {
            return;
        }
        self.elections += 1;
        self.enter(self.term + 1, Some(self.config.id), out);
        self.send(self.config.id, VOTE, &[], Payload::EMPTY);
        for id in self.config.peers().iter() {
            self.send(id, ASK_VOTE, &[self.entry(self.last()).term, self.last()], Payload::EMPTY);
        }
    }

    /// Votes for a candidate whose log is at least as recent as this one (section 5.4.1).
    fn on_ask_vote(&mut self, now: Nanos, candidate: NodeId, its_end: (u64, u64), out: &mut Outbox) {
        let is_recent = its_end >= (self.entry(self.last()).term, self.last());
        if self.voted_for.is_none() && (is_recent || self.is_careless) {
            self.enter(self.term, Some(candidate), out);
            self.wait_for_leader(now);
            self.send(candidate, VOTE, &[], Payload::EMPTY);
        }
    }

    fn on_vote(&mut self, now: Nanos, voter: NodeId, out: &mut Outbox) {
        self.votes = self.votes.with(voter);
        if self.leader.is_none() && 2 * self.votes.len() > self.config.voters.len() {
            self.leader = Some(self.config.id);
            let ids = self.config.voters.iter().last().map_or(0, |last| last.0 as usize + 1);
            self.followers = vec![Follower { sent: self.last(), matched: self.trimmed, was_resent: false }; ids];
            // Only an entry of its own term commits those before it (section 5.4.2).
            self.propose(Payload::EMPTY, out);
            self.on_timeout(now, out);
        }
    }

    fn on_append(&mut self, now: Nanos, leader: NodeId, words: [u64; 5], batch: &Payload, out: &mut Outbox) {
        let [before, term_before, term, committed, everywhere] = words;
        self.leader = Some(leader);
        self.wait_for_leader(now);
        if !self.has(before, term_before) {
            return self.send(leader, REJECT, &[self.committed], Payload::EMPTY);
        }
        let slot = before + u64::from(term > 0);
        if term > 0 && !self.has(slot, term) {
            self.write(slot, Entry { term, batch: batch.clone() }, out);
        }
        self.matched = self.matched.max(Some(slot));
        self.committed = self.committed.max(committed.min(slot));
        self.everywhere = self.everywhere.max(everywhere);
    }

    /// Takes an acknowledgement or a rejection. Either names a slot up to which the follower has this log.
    fn on_answer(&mut self, id: NodeId, slot: u64, is_rejection: bool) {
        let slot = slot.min(self.last());
        let follower = &mut self.followers[id.0 as usize];
        follower.matched = follower.matched.max(slot);
        follower.sent = follower.sent.max(follower.matched);
        if is_rejection && !std::mem::replace(&mut follower.was_resent, true) {
            follower.sent = follower.matched;
        }
    }

    fn propose(&mut self, batch: Payload, out: &mut Outbox) {
        self.write(self.last() + 1, Entry { term: self.term, batch }, out);
        self.matched = Some(self.last());
    }

    fn replicate(&mut self) {
        for id in self.config.peers().iter() {
            let Follower { sent, matched, .. } = self.followers[id.0 as usize];
            let until = self.last().min(matched + self.ahead).max(sent);
            for before in sent..until {
                let Entry { term, batch } = self.entry(before + 1);
                self.append(id, before, *term, batch.clone());
            }
            self.followers[id.0 as usize].sent = until;
        }
    }

    /// Commits the last slot of this term that a majority has (section 5.3).
    fn commit(&mut self) {
        let voters = self.config.voters;
        let slots = || voters.iter().map(|id| self.followers[id.0 as usize].matched);
        let has_majority = |&slot: &u64| 2 * slots().filter(|&each| each >= slot).count() > voters.len();
        let slot = slots().filter(has_majority).max().unwrap_or(0);
        if slot > self.committed && self.entry(slot).term == self.term {
            self.committed = slot;
        }
        self.everywhere = slots().min().unwrap_or(0).min(self.committed);
    }

    fn append(&mut self, to: NodeId, before: u64, term: u64, batch: Payload) {
        self.send(to, APPEND, &[before, self.entry(before).term, term, self.committed, self.everywhere], batch);
    }

    /// Records a term and the vote in it.
    fn enter(&mut self, term: u64, voted_for: Option<NodeId>, out: &mut Outbox) {
        if term > self.term {
            self.leader = None;
            self.votes = PeerSet::EMPTY;
            self.matched = None;
        }
        self.term = term;
        self.voted_for = voted_for;
        self.record(TERM_RECORD, [term, voted_for.map_or(0, |id| u64::from(id.0) + 1)], Payload::EMPTY, out);
    }

    fn wait_for_leader(&mut self, now: Nanos) {
        let timeout = self.config.election_timeout.0;
        self.deadline = now + timeout + self.prng.below(timeout);
    }

    fn write(&mut self, slot: u64, entry: Entry, out: &mut Outbox) {
        self.record(ENTRY_RECORD, [slot, entry.term], entry.batch.clone(), out);
        self.put(slot, entry);
    }

    /// Puts an entry into the log, in place of those from its slot on.
    fn put(&mut self, slot: u64, entry: Entry) {
        self.log.truncate((slot - self.trimmed) as usize);
        self.log.push_back(entry);
    }

    fn record(&mut self, kind: u8, words: [u64; 2], body: Payload, out: &mut Outbox) {
        self.written += 1;
        let head = Head { body_len: body.len() as u32, ..self.head(kind, &words) };
        out.records.push(Record { lsn: self.written, head, body });
    }

    fn send(&mut self, to: NodeId, kind: u8, words: &[u64], body: Payload) {
        let mut head = self.head(kind, words);
        head.words.rotate_right(1);
        head.words[0] = self.term;
        self.held.push_back((self.written, to, head, body));
    }

    /// Sends the messages whose records are durable.
    fn release(&mut self, now: Nanos, out: &mut Outbox) {
        while self.held.front().is_some_and(|&(lsn, ..)| lsn <= self.durable) {
            let Some((_, to, head, body)) = self.held.pop_front() else { return };
            if to == self.config.id {
                self.receive(now, &head, &body, out).expect("its own message is valid");
            } else {
                out.transmit(Recipients::One(to), head, body);
            }
        }
    }

    fn head(&self, kind: u8, words: &[u64]) -> Head {
        let mut head = Head { kind, group: self.config.group, from: self.config.id, ..Head::default() };
        head.words[..words.len()].copy_from_slice(words);
        head
    }

    fn leads(&self) -> bool {
        self.leader == Some(self.config.id)
    }

    fn last(&self) -> u64 {
        self.trimmed + self.log.len() as u64 - 1
    }

    fn entry(&self, slot: u64) -> &Entry {
        &self.log[(slot - self.trimmed) as usize]
    }

    /// Returns whether the log has this term in this slot. A trimmed slot is the same on all nodes.
    fn has(&self, slot: u64, term: u64) -> bool {
        slot < self.trimmed || slot <= self.last() && self.entry(slot).term == term
    }
}
