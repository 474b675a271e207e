//! A cluster of a few nodes as one value, with the events that are possible next and their results.
//!
//! Time is a small number. Only timeouts advance it, to the deadline of the node in question, so the other nodes may be
//! late but never early. Nothing depends on chance or on a clock: the next frame, a slow disk, a crash or a timeout is an
//! [`Action`], and all of them are tried.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Debug};
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::{
    Config, Delivery, DeliveryKind, Frame, Input, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, Record, Slot,
};

use crate::print::{Printed, print};
use crate::support::cluster::Scripted;

/// A protocol that can be checked here.
pub trait Checked: Scripted + Clone + Debug + Send + Sync + 'static {
    /// The term, ballot or epoch that the node leads, if any. No other node may ever lead the same one.
    fn leads(&self) -> Option<u64>;
}

/// The settings of a search.
#[derive(Clone, Copy, Debug)]
pub struct Case {
    pub nodes: usize,
    pub bounds: Bounds,
    pub disks: Disks,
    pub mutant: Switch,
    /// Rounds after which a node is not followed any further, because two proposers of Paxos can outbid each other for
    /// ever without a timeout.
    pub rounds: u64,
    /// Steps taken before the search, which do not count towards `bounds`.
    pub begin: &'static [Prelude],
}

/// The number of events of each kind that may still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Bounds {
    pub commands: u8,
    pub timeouts: u8,
    pub crashes: u8,
    /// Losses of the next frame on a link.
    pub losses: u8,
    /// Duplicates of the next frame on a link.
    pub duplicates: u8,
    /// Frames that arrive before an earlier one on the same link. Without any, links keep the order. [`Bounds::ANY`] for
    /// no limit.
    pub overtakes: u8,
}

impl Bounds {
    /// No limit.
    pub const ANY: u8 = u8::MAX;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disks {
    /// Records are durable before anything else happens.
    Instant,
    /// Each record becomes durable by an action, and a crash loses the others.
    Slow,
}

/// A step taken before the search begins.
#[derive(Clone, Copy, Debug)]
pub enum Prelude {
    Timeout(u32),
    Submit(u32),
    Crash(u32),
    /// Delivers the next frame from the first node to the second.
    Carry(u32, u32),
    /// Delivers the next frame from the first node to the second, and then the next one back.
    Ask(u32, u32),
    /// Makes the node's oldest pending record durable.
    Sync(u32),
    /// Delivers all frames between these nodes, and makes their records durable. All other frames are lost.
    Settle(&'static [u32]),
}

impl Prelude {
    /// Loses all frames in flight.
    pub const LOSE: Self = Self::Settle(&[]);
}

/// An event that may happen next. Frames are given by their position in `flight`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Deliver(usize),
    /// Delivers a frame, and keeps a copy in flight.
    Duplicate(usize),
    Lose(usize),
    Submit(NodeId),
    Timeout(NodeId),
    /// Makes the node's oldest pending record durable.
    Sync(NodeId),
    /// Stops the node, and starts it again from its durable records. Frames that it sent stay in flight.
    Crash(NodeId),
}

/// A state of the whole cluster.
pub struct World<P> {
    pub nodes: Vec<Arc<Printed<Node<P>>>>,
    /// The frames in flight, sorted by link, and in the order of sending on each.
    pub flight: Vec<Arc<Printed<Sent>>>,
    pub left: Bounds,
    pub submitted: u8,
    pub now: Nanos,
    /// The first delivery in each slot on any node. A crash does not undo it.
    pub decided: BTreeMap<Slot, Said>,
    /// All leaders seen so far, with their terms.
    pub leaders: BTreeSet<(u64, NodeId)>,
}

/// A node with its disk and its state machine.
#[derive(Clone, Debug)]
pub struct Node<P> {
    id: NodeId,
    pub protocol: P,
    journal: Vec<Record>,
    /// Records that are not durable yet.
    unsynced: Vec<Record>,
    /// Deliveries since the last start.
    pub delivered: Vec<(Slot, Said)>,
    /// The first frame that the node rejected as malformed.
    pub malformed: Option<Malformed>,
}

/// A frame in flight.
#[derive(Debug)]
pub struct Sent {
    pub from: NodeId,
    pub to: NodeId,
    pub frame: Frame,
}

/// The result of an event at a node. It depends only on the node and the time.
pub struct Outcome<P> {
    node: Arc<Printed<Node<P>>>,
    sent: Vec<Arc<Printed<Sent>>>,
    delivered: Vec<(Slot, Said)>,
}

/// An event at a single node.
#[derive(Clone)]
pub enum Event {
    Frame(Arc<Printed<Sent>>),
    Submit(Payload),
    Timeout,
    Sync,
    Crash,
}

impl Event {
    /// The fingerprint of the event alone.
    pub fn print(&self) -> u128 {
        match self {
            Self::Frame(sent) => sent.print,
            Self::Submit(body) => print(body),
            Self::Timeout => 1,
            Self::Sync => 2,
            Self::Crash => 3,
        }
    }
}

impl Case {
    /// Three nodes that have just started, with fast disks.
    pub fn fresh(bounds: Bounds) -> Self {
        Self { nodes: 3, bounds, disks: Disks::Instant, mutant: Switch::default(), rounds: u64::MAX, begin: &[] }
    }

    /// Three nodes, of which node 0 leads, and the others know it.
    pub fn led(bounds: Bounds) -> Self {
        Self { begin: &[Prelude::Timeout(0), Prelude::Settle(&[0, 1, 2])], ..Self::fresh(bounds) }
    }

    fn config(&self, id: NodeId) -> Config {
        Config {
            // A timeout is one tick: drawn from `[1, 2)`, it is always the same. The actions decide whose timeout passes
            // first, and the generator decides nothing, see `Print`.
            election_timeout: Nanos(1),
            heartbeat: Nanos(1),
            backoff: Nanos::ZERO,
            mutant: self.mutant,
            ..Config::new(id, self.nodes)
        }
    }

    /// Returns the cluster right after the start.
    pub fn start<P: Checked>(&self) -> World<P> {
        let start = Nanos(1);
        let ids = (0..self.nodes as u32).map(NodeId);
        let mut world = World {
            nodes: Vec::new(),
            flight: Vec::new(),
            left: self.bounds,
            submitted: 0,
            now: start,
            decided: BTreeMap::new(),
            leaders: BTreeSet::new(),
        };
        for id in ids {
            let outcome = self.started(id, start, P::new(&self.config(id), u64::from(id.0)), Vec::new());
            world.nodes.push(outcome.node.clone());
            world.absorb(id, &outcome);
        }
        world
    }

    /// Starts a new node, whose first deadline has passed.
    fn started<P: Checked>(&self, id: NodeId, now: Nanos, protocol: P, journal: Vec<Record>) -> Outcome<P> {
        let node = Node { id, protocol, journal, unsynced: Vec::new(), delivered: Vec::new(), malformed: None };
        self.happen(now, &node, &Event::Timeout)
    }

    /// Applies an event to a node.
    pub fn happen<P: Checked>(&self, now: Nanos, node: &Node<P>, event: &Event) -> Outcome<P> {
        let mut node = node.clone();
        let id = node.id;
        let mut out = Outbox::default();
        match event {
            Event::Frame(sent) => node.turn(now, Input::Frame(&sent.frame), &mut out),
            Event::Submit(body) => node.turn(now, Input::Submit(body), &mut out),
            Event::Timeout => node.turn(now, Input::Timeout, &mut out),
            Event::Sync => node.sync(now, &mut out),
            Event::Crash => {
                let protocol = P::recover(&self.config(id), u64::from(id.0), &node.journal).expect("its own journal");
                return self.started(id, now, protocol, node.journal);
            }
        }
        while self.disks == Disks::Instant && !node.unsynced.is_empty() {
            node.sync(now, &mut out);
        }
        let delivered: Vec<_> = out.deliveries.iter().map(|it| (it.slot, Said::of(it))).collect();
        node.delivered.extend(delivered.iter().copied());
        let mut sent = Vec::new();
        for transmit in out.transmits {
            let frame = Frame { head: transmit.head, body: transmit.body };
            sent.extend(transmit.to.iter().map(|to| Printed::new(Sent { from: id, to, frame: frame.clone() })));
        }
        Outcome { node: Printed::new(node), sent, delivered }
    }
}

impl<P: Checked> Node<P> {
    fn turn(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) {
        self.malformed = self.malformed.or(self.protocol.step(now, input, out).err());
        self.protocol.flush(now, out);
        self.unsynced.append(&mut out.records);
        if let Some(lsn) = out.release.take() {
            self.journal.retain(|record| record.lsn >= lsn);
        }
    }

    fn sync(&mut self, now: Nanos, out: &mut Outbox) {
        let record = self.unsynced.remove(0);
        let lsn: Lsn = record.lsn;
        self.journal.push(record);
        self.turn(now, Input::Durable(lsn), out);
    }
}

impl<P: Checked> World<P> {
    pub fn ids(&self) -> impl Iterator<Item = NodeId> + use<P> {
        (0..self.nodes.len() as u32).map(NodeId)
    }

    pub fn node(&self, id: NodeId) -> &Printed<Node<P>> {
        &self.nodes[id.0 as usize]
    }

    /// All deliveries since the last start of each node.
    pub fn delivered(&self) -> impl Iterator<Item = &(Slot, Said)> {
        self.nodes.iter().flat_map(|node| &node.delivered)
    }

    /// Lists all actions that are possible next.
    pub fn actions(&self, actions: &mut Vec<Action>) {
        let Bounds { commands, timeouts, crashes, losses, duplicates, overtakes } = self.left;
        for at in 0..self.flight.len() {
            if self.is_next(at) {
                actions.push(Action::Deliver(at));
                actions.extend((losses > 0).then_some(Action::Lose(at)));
                actions.extend((duplicates > 0).then_some(Action::Duplicate(at)));
            } else if overtakes > 0 {
                actions.push(Action::Deliver(at));
            }
        }
        for id in self.ids() {
            let node = self.node(id);
            actions.extend((commands > 0 && node.protocol.room() > 0).then_some(Action::Submit(id)));
            let sleeps = timeouts > 0 && node.protocol.deadline() < Nanos::NEVER;
            actions.extend(sleeps.then_some(Action::Timeout(id)));
            actions.extend((!node.unsynced.is_empty()).then_some(Action::Sync(id)));
            actions.extend((crashes > 0).then_some(Action::Crash(id)));
        }
    }

    /// Returns whether a frame in flight is the next one on its link.
    fn is_next(&self, at: usize) -> bool {
        let link = |at: usize| (self.flight[at].from, self.flight[at].to);
        at == 0 || link(at - 1) != link(at)
    }

    /// Applies the part of an action outside the nodes. Returns the event that remains for a node, if any.
    pub fn begin(&mut self, action: Action) -> Option<(NodeId, Event)> {
        Some(match action {
            Action::Deliver(at) => {
                if !self.is_next(at) && self.left.overtakes != Bounds::ANY {
                    self.left.overtakes -= 1;
                }
                let sent = self.flight.remove(at);
                (sent.to, Event::Frame(sent))
            }
            Action::Duplicate(at) => {
                self.left.duplicates -= 1;
                let sent = self.flight[at].clone();
                (sent.to, Event::Frame(sent))
            }
            Action::Lose(at) => {
                self.left.losses -= 1;
                self.flight.remove(at);
                return None;
            }
            Action::Submit(id) => {
                self.left.commands -= 1;
                self.submitted += 1;
                (id, Event::Submit(command(self.submitted)))
            }
            Action::Timeout(id) => {
                self.left.timeouts -= 1;
                self.now = self.now.max(self.node(id).protocol.deadline());
                (id, Event::Timeout)
            }
            Action::Sync(id) => (id, Event::Sync),
            Action::Crash(id) => {
                self.left.crashes -= 1;
                (id, Event::Crash)
            }
        })
    }

    /// Applies the outcome of an event at node `id`.
    pub fn absorb(&mut self, id: NodeId, outcome: &Outcome<P>) {
        self.nodes[id.0 as usize] = outcome.node.clone();
        self.flight.extend(outcome.sent.iter().cloned());
        self.flight.sort_by_key(|sent| (sent.from, sent.to));
        for (slot, said) in &outcome.delivered {
            self.decided.entry(*slot).or_insert(*said);
        }
        self.leaders.extend(outcome.node.protocol.leads().map(|term| (term, id)));
    }

    /// Describes an action for a reader.
    pub fn describe(&self, action: Action) -> String {
        let frame = |at: usize| {
            let Sent { from, to, frame } = &**self.flight[at];
            format!("{from} -> {to}: {}", P::describe(frame))
        };
        match action {
            Action::Deliver(at) => frame(at),
            Action::Duplicate(at) => format!("{}, and a copy stays", frame(at)),
            Action::Lose(at) => format!("{}, which is lost", frame(at)),
            other => format!("{other:?}"),
        }
    }

    /// The parts by which states are compared. The number of submitted commands is not needed, since it follows from the
    /// number left.
    fn key(&self) -> impl Hash + PartialEq {
        (&self.nodes, &self.flight, self.left, self.now, &self.decided, &self.leaders)
    }
}

impl<P> Clone for World<P> {
    fn clone(&self) -> Self {
        Self {
            nodes: self.nodes.clone(),
            flight: self.flight.clone(),
            left: self.left,
            submitted: self.submitted,
            now: self.now,
            decided: self.decided.clone(),
            leaders: self.leaders.clone(),
        }
    }
}

impl<P: Checked> PartialEq for World<P> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl<P: Checked> Hash for World<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl<P: Checked> Debug for World<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (id, node) in self.ids().zip(&self.nodes) {
            writeln!(f, "  {id}: {}, delivered {:?}", node.protocol.summary(), node.delivered)?;
        }
        Ok(())
    }
}

/// The body of the command with this number.
fn command(number: u8) -> Payload {
    Bytes::from(vec![number]).into()
}

/// The content of a delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Said {
    /// A no-op of the protocol.
    Noop,
    /// A submitted command, by its number from 1.
    Command(u8),
    /// Anything that was never submitted.
    Foreign,
}

impl Said {
    fn of(delivery: &Delivery) -> Self {
        let bytes: Vec<u8> = delivery.body.pieces().iter().flatten().copied().collect();
        match (delivery.kind, &bytes[..]) {
            (DeliveryKind::Noop, []) => Self::Noop,
            (DeliveryKind::Batch, &[number]) => Self::Command(number),
            _ => Self::Foreign,
        }
    }
}
