//! The learner: the chosen values, slot by slot, and the catch-up after a loss (*Paxos Made Simple*, section 2.3).
//!
//! The proposer that counts a majority tells the others: each is the distinguished learner of its own proposals. "Because
//! of message loss, a value could be chosen with no learner ever finding out". So each node regularly tells another one
//! up to which slot it knows the chosen values, and a node that is behind asks.

use super::Site;
use super::ballot::{Accepted, Ballot};
use super::message::{Chosen, Message, Proposal};
use crate::io::{Config, DeliveryKind, Outbox};
use crate::journal::Journal;
use crate::log::{Entry, SlotLog};
use crate::snapshots::Snapshots;
use crate::transfer::{Arriving, Transfer};
use crate::window::MAX_SLOTS_TAUGHT;
use crate::wire::{Nanos, NodeId, Payload, PeerSet, Recipients, Slot};

#[derive(Clone, Debug)]
pub(super) struct Learner {
    pub(super) log: SlotLog,
    pub(super) delivered: Slot,
    pub(super) snapshots: Snapshots,
    pub(super) arriving: Arriving,
    /// Heartbeats since the last new part of the snapshot being received.
    pub(super) stalled: u32,
    /// The other learners by node id.
    pub(super) others: Vec<Other>,
    /// Nodes that lack trimmed slots, and wait for a snapshot.
    pub(super) lacking: PeerSet,
    /// Nodes to which a snapshot is being sent.
    pub(super) sending: PeerSet,
    /// The last slot known to be chosen beyond this node's log, and the node that said so.
    ahead: Option<(Slot, NodeId)>,
    asked: Asked,
    /// The last node to which this one sent its progress.
    told: NodeId,
    heartbeat: u64,
    window: usize,
}

/// The last question: a request for all slots up to `upto`.
#[derive(Clone, Debug)]
struct Asked {
    whom: NodeId,
    upto: Slot,
    /// The last slot that this node had when it asked, or has got since.
    had: Slot,
    /// The time to ask again if no further slot comes.
    again_at: Nanos,
    /// The wait for a slot, in heartbeats. It doubles with each question in vain, whose answer may only be slow.
    patience: u64,
}

/// The view of another learner.
#[derive(Clone, Debug, Default)]
pub(super) struct Other {
    /// The slot up to which the node durably knows the chosen values.
    durable: Slot,
    /// The progress last sent to this node as an answer since the last heartbeat.
    answered: Slot,
    /// The slot that the node last asked for.
    asked: Slot,
    /// The last slot sent in answer to that.
    sent: Slot,
    /// The snapshot being sent to the node.
    pub(super) transfer: Option<Transfer>,
    /// Heartbeats since the node last acknowledged a part of the snapshot.
    pub(super) silent: u32,
}

impl Learner {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            log: SlotLog::default(),
            delivered: Slot::ZERO,
            snapshots: Snapshots::new(config, 0),
            arriving: Arriving::default(),
            stalled: 0,
            others: (0..(config.voters | config.observers).end()).map(|_| Other::default()).collect(),
            lacking: PeerSet::EMPTY,
            sending: PeerSet::EMPTY,
            ahead: None,
            asked: Asked { whom: config.id, upto: Slot::ZERO, had: Slot::ZERO, again_at: Nanos::ZERO, patience: 1 },
            told: config.id,
            heartbeat: config.heartbeat.0.max(1),
            window: config.window.min(MAX_SLOTS_TAUGHT),
        }
    }

    /// The first slot not known to be decided.
    pub(super) fn next(&self) -> Slot {
        self.log.last() + 1
    }

    /// A message with this learner's progress.
    pub(super) fn standing(&self, journal: &Journal) -> Message {
        let ballot = Ballot::read(self.log.last_stamp()).unwrap_or(Ballot::ZERO);
        Message::Chosen(Chosen { slot: self.log.last(), ballot, durable: journal.slot() })
    }

    /// Tells a node that is further behind about this learner's progress, but only if there was progress since the last
    /// such answer or a heartbeat in between. Two nodes that answered every message would never stop, and on a network
    /// that duplicates frames they would send more and more. An explicit request is always answered.
    pub(super) fn answer(&mut self, site: &Site, journal: &Journal, to: NodeId, out: &mut Outbox) {
        let last = self.log.last();
        if std::mem::replace(&mut self.others[to.0 as usize].answered, last) < last {
            site.send(Recipients::One(to), self.standing(journal), Payload::EMPTY, out);
        }
    }

    /// Learns the value of the next slot. If this node's acceptor has `accepted` the very same proposal, the journal
    /// already holds the value, and the new record omits it.
    pub(super) fn learn(
        &mut self,
        site: &Site,
        ballot: Ballot,
        body: &Payload,
        accepted: Option<&Accepted>,
        journal: &mut Journal,
        out: &mut Outbox,
    ) {
        let slot = self.next();
        let known = accepted.is_some_and(|accepted| accepted.ballot == ballot);
        let (message, value) = if known {
            // Only a node that takes part again is sure to have caught up: what it hears of the others may be old.
            self.asked.patience = 1;
            (Message::Chosen(Chosen { slot, ballot, durable: Slot::ZERO }), Payload::EMPTY)
        } else {
            (Message::Learn(Proposal { slot, ballot }), body.clone())
        };
        journal.record_slot(slot, site.head(message), &value, out);
        self.append(ballot, body);
    }

    /// Like [`learn`](Self::learn), for a value that is recorded already.
    pub(super) fn append(&mut self, ballot: Ballot, body: &Payload) {
        self.log.append(Entry { stamp: ballot.word(), kind: DeliveryKind::Batch, body: body.clone() });
    }

    /// Notes that `from` knows all slots up to `slot` to be decided. That node is asked next, unless it was asked last
    /// and has no news: it may be able to send but not to receive.
    pub(super) fn hear(&mut self, from: NodeId, slot: Slot) {
        let news = |(known, _)| slot > known || from != self.asked.whom;
        if slot > self.log.last() && self.ahead.is_none_or(news) {
            self.ahead = Some((slot, from));
        }
    }

    /// Notes the arrival of a slot that this node has already. It has asked too soon, and the next answer queues behind such copies.
    pub(super) fn on_copy(&mut self, now: Nanos) {
        self.asked.patience = MAX_PATIENCE;
        self.asked.again_at = now.later(MAX_PATIENCE * self.heartbeat);
    }

    pub(super) fn on_standing(&mut self, from: NodeId, chosen: &Chosen) {
        let other = &mut self.others[from.0 as usize];
        other.durable = other.durable.max(chosen.durable);
        self.snapshots.follow_receivers(|id| (id == from).then_some(chosen.slot));
        if other.transfer.take_if(|transfer| transfer.snapshot.slot <= chosen.slot).is_some() {
            self.sending = self.sending.without(from);
        }
        self.hear(from, chosen.slot);
    }

    /// Sends a window of slots with their values.
    ///
    /// A node that has made progress since its last request may still be receiving the answer, so it gets only what follows that.
    /// If a slot was lost, it asks for the same one again.
    pub(super) fn on_ask(&mut self, site: &Site, from: NodeId, slot: Slot, out: &mut Outbox) {
        let other = &mut self.others[from.0 as usize];
        other.silent = 0;
        if slot <= self.log.trimmed() {
            // The node already holds these slots durably, so this request is an old one.
            if slot > other.durable && other.transfer.is_none() {
                self.lacking = self.lacking.with(from);
            }
            return;
        }
        other.transfer = None;
        (self.sending, self.lacking) = (self.sending.without(from), self.lacking.without(from));
        let last = self.log.last().0.min(slot.0 + self.window as u64 - 1);
        let first = if slot > other.asked { slot.max(other.sent + 1) } else { slot };
        (other.asked, other.sent) = (slot, Slot(last));
        for slot in (first.0..=last).map(Slot) {
            let Some(entry) = self.log.get(slot) else { return };
            let Some(ballot) = Ballot::read(entry.stamp) else { return };
            site.send(Recipients::One(from), Message::Learn(Proposal { slot, ballot }), entry.body.clone(), out);
        }
    }

    /// Sends this learner's progress to the next of the other nodes in turn, so that no node stays behind for long.
    pub(super) fn on_heartbeat(&mut self, site: &Site, journal: &Journal, out: &mut Outbox) {
        self.on_silence();
        self.others.iter_mut().for_each(|other| other.answered = Slot::ZERO);
        let next = site.peers.iter().find(|&id| id > self.told).or_else(|| site.peers.iter().next());
        if let Some(next) = next {
            self.told = next;
            site.send(Recipients::One(next), self.standing(journal), Payload::EMPTY, out);
        }
    }

    /// Asks for missing slots, delivers, and trims the log.
    pub(super) fn flush(&mut self, site: &Site, now: Nanos, journal: &Journal, out: &mut Outbox) {
        self.ask(site, now, out);
        self.send_snapshots(site, out);
        let durable = site.peers.iter().map(|id| self.others[id.0 as usize].durable).min();
        let last = self.log.last();
        self.snapshots.agree(durable.unwrap_or(last));
        self.snapshots.flush(&mut self.log, journal, &mut self.delivered, last, &mut out.release, &mut out.deliveries);
    }

    fn ask(&mut self, site: &Site, now: Nanos, out: &mut Outbox) {
        let last = self.log.last();
        let Some((slot, whom)) = self.ahead.filter(|&(slot, _)| slot > last) else {
            self.ahead = None;
            return;
        };
        let asked = &mut self.asked;
        if std::mem::replace(&mut asked.had, last) < last {
            asked.again_at = now.later(asked.patience * self.heartbeat);
        }
        if last >= asked.upto || now >= asked.again_at {
            if last < asked.upto {
                asked.patience = (2 * asked.patience).min(MAX_PATIENCE);
            }
            (asked.whom, asked.upto) = (whom, slot.min(last + self.window as u64));
            asked.again_at = now.later(asked.patience * self.heartbeat);
            site.send(Recipients::One(whom), Message::Ask(last + 1), Payload::EMPTY, out);
        }
    }
}

/// The longest wait for an answer, in heartbeats.
const MAX_PATIENCE: u64 = 8;
