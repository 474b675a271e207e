//! Operation-based reconciliation over causal broadcast.

use std::collections::{BTreeMap, VecDeque};

use super::{Letter, LetterKind, Merged, Replica, open};
use crate::crdt::{Crdt, Dot, Encoded, EncodedPart, Operations, Reader, Writer};
use crate::wire::{Malformed, NodeId, reject};

/// A replica that stores operations and forwards them, with vector clocks, until each neighbour has reported their
/// delivery. An operation that arrives before its causes has to wait (Shapiro et al. 2011, section 2.2; causal
/// broadcast after Birman, Schiper, Stephenson, *Lightweight causal and atomic group multicast*, 1991).
///
/// A new neighbour gets the whole state, with the clock of the operations in it.
#[derive(Clone, Debug)]
pub struct ByOperation<C: Crdt> {
    id: NodeId,
    state: C::Operations,
    /// Operations of each replica that are in the state.
    delivered: Clock,
    /// Operations that a neighbour may lack, in the order of their delivery: causes first.
    log: VecDeque<Caused<Operation<C>>>,
    /// Last operation of each replica that may be missing from the log.
    trimmed: Clock,
    /// Operations whose causes have not arrived.
    waiting: BTreeMap<Dot, Caused<Operation<C>>>,
    /// Operations that each neighbour is known to have delivered.
    neighbours: BTreeMap<NodeId, Clock>,
}

type Operation<C> = <<C as Crdt>::Operations as Operations<<C as Crdt>::Update>>::Operation;

/// An operation with its id, and the clock of its replica just before it.
#[derive(Clone, Debug)]
struct Caused<O> {
    id: Dot,
    after: Clock,
    operation: O,
}

/// A vector clock: the number of operations of each replica. No count is zero.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Clock {
    counts: BTreeMap<NodeId, u64>,
}

impl Clock {
    fn of(&self, node: NodeId) -> u64 {
        self.counts.get(&node).copied().unwrap_or_default()
    }

    fn has(&self, dot: Dot) -> bool {
        dot.count <= self.of(dot.node)
    }

    fn raise(&mut self, dot: Dot) {
        let count = self.counts.entry(dot.node).or_default();
        *count = dot.count.max(*count);
    }

    fn join(&mut self, other: &Self) {
        other.counts.iter().for_each(|(&node, &count)| self.raise(Dot { node, count }));
    }

    fn is_below(&self, other: &Self) -> bool {
        self.counts.iter().all(|(&node, &count)| other.has(Dot { node, count }))
    }

    fn write(&self, part: EncodedPart, to: &mut Writer) {
        to.count_of(part, self.counts.len());
        for (&node, &count) in &self.counts {
            to.node(part, node);
            to.number(part, count);
        }
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        let mut counts = BTreeMap::new();
        for _ in 0..from.count()? {
            let node = from.node()?;
            reject(counts.last_key_value().is_some_and(|(&last, _)| last >= node), "entries are out of order")?;
            counts.insert(node, from.positive()?);
        }
        Ok(Self { counts })
    }
}

impl<O: Encoded> Encoded for Caused<O> {
    fn write(&self, to: &mut Writer) {
        self.id.write(to);
        self.after.write(EncodedPart::Metadata, to);
        self.operation.write(to);
    }

    fn read(from: &mut Reader<'_>) -> Result<Self, &'static str> {
        let (id, after) = (Dot::read(from)?, Clock::read(from)?);
        reject(after.of(id.node) + 1 != id.count, "the operation is not the next of its replica")?;
        Ok(Self { id, after, operation: O::read(from)? })
    }
}

impl<C: Crdt> ByOperation<C> {
    /// Creates a replica with an empty state and no neighbours.
    pub fn new(id: NodeId) -> Self {
        Self {
            id,
            state: C::Operations::default(),
            delivered: Clock::default(),
            log: VecDeque::new(),
            trimmed: Clock::default(),
            waiting: BTreeMap::new(),
            neighbours: BTreeMap::new(),
        }
    }

    fn deliver(&mut self, caused: Caused<Operation<C>>) {
        self.state.apply(caused.id, &caused.operation);
        self.delivered.raise(caused.id);
        self.log.push_back(caused);
    }

    /// Delivers a new operation, or keeps it until its causes arrive. Returns whether it was new.
    fn accept(&mut self, caused: Caused<Operation<C>>) -> bool {
        let is_news = !self.delivered.has(caused.id) && !self.waiting.contains_key(&caused.id);
        if is_news && caused.after.is_below(&self.delivered) {
            self.deliver(caused);
        } else if is_news {
            self.waiting.insert(caused.id, caused);
        }
        is_news
    }

    /// Delivers the waiting operations whose causes have all arrived.
    fn deliver_waiting(&mut self) {
        let delivered = &self.delivered;
        self.waiting.retain(|&id, _| !delivered.has(id));
        let due = |this: &Self| {
            this.waiting.values().find(|caused| caused.after.is_below(&this.delivered)).map(|caused| caused.id)
        };
        while let Some(id) = due(self) {
            let caused = self.waiting.remove(&id).expect("the dormant certificate was looked up above");
            self.deliver(caused);
        }
    }

    /// Adopts a snapshot, and applies the operations again that it lacks. Returns false for a snapshot without news, or
    /// an old one that lacks operations no longer in the log.
    fn restore(&mut self, snapshot: C::Operations, clock: &Clock) -> bool {
        if clock.is_below(&self.delivered) || !self.trimmed.is_below(clock) {
            return false;
        }
        self.state = snapshot;
        for caused in self.log.iter().filter(|caused| !clock.has(caused.id)) {
            self.state.apply(caused.id, &caused.operation);
        }
        self.delivered.join(clock);
        self.trimmed.join(clock);
        self.deliver_waiting();
        true
    }

    /// Drops the operations that all neighbours have delivered.
    fn trim(&mut self) {
        let (neighbours, trimmed) = (&self.neighbours, &mut self.trimmed);
        self.log.retain(|caused| {
            let is_missing = neighbours.values().any(|known| !known.has(caused.id));
            if !is_missing {
                trimmed.raise(caused.id);
            }
            is_missing
        });
    }

    fn heard(&mut self, neighbour: NodeId, clock: &Clock) {
        if let Some(known) = self.neighbours.get_mut(&neighbour) {
            known.join(clock);
        }
        self.trim();
    }
}

enum Content<C: Crdt> {
    Operations(Vec<Caused<Operation<C>>>),
    Heard(Clock),
    Snapshot(C::Operations, Clock),
}

impl<C: Crdt> Content<C> {
    fn read(kind: LetterKind, from: &mut Reader<'_>) -> Result<Self, &'static str> {
        match kind {
            LetterKind::Operations => {
                let count = from.count()?;
                (0..count).map(|_| Caused::read(from)).collect::<Result<_, _>>().map(Self::Operations)
            }
            LetterKind::OperationsHeard => Clock::read(from).map(Self::Heard),
            LetterKind::Snapshot => Ok(Self::Snapshot(C::Operations::read(from)?, Clock::read(from)?)),
            _ => Err("the letter does not belong to synchronization by operations"),
        }
    }
}

impl<C: Crdt> Replica for ByOperation<C> {
    type Update = C::Update;
    type Value = C::Value;

    fn connect(&mut self, neighbour: NodeId) {
        self.neighbours.entry(neighbour).or_default();
    }

    fn update(&mut self, update: &C::Update) -> bool {
        let Some(operation) = self.state.prepare(self.id, update) else { return false };
        let id = Dot { node: self.id, count: self.delivered.of(self.id) + 1 };
        self.deliver(Caused { id, after: self.delivered.clone(), operation });
        true
    }

    fn tick(&mut self, _: u64, out: &mut Vec<Letter>) {
        self.trim();
        for (&to, known) in &self.neighbours {
            if !self.trimmed.is_below(known) {
                out.push(Letter::new(to, LetterKind::Snapshot, 1, |writer| {
                    self.state.write(writer);
                    self.delivered.write(EncodedPart::Metadata, writer);
                }));
                continue;
            }
            let news: Vec<_> = self.log.iter().filter(|caused| !known.has(caused.id)).collect();
            if !news.is_empty() {
                out.push(Letter::new(to, LetterKind::Operations, news.len() as u64, |writer| {
                    writer.count_of(EncodedPart::Metadata, news.len());
                    news.iter().for_each(|caused| caused.write(writer));
                }));
            }
        }
    }

    fn receive(&mut self, from: NodeId, letter: &[u8], out: &mut Vec<Letter>) -> Result<Merged, Malformed> {
        let merged = match open(letter, Content::<C>::read)? {
            Content::Heard(clock) => {
                self.heard(from, &clock);
                return Ok(Merged::default());
            }
            Content::Operations(operations) => {
                let elements = operations.len() as u64;
                let mut theirs = Clock::default();
                let mut news = 0;
                for caused in operations {
                    theirs.raise(caused.id);
                    news += u64::from(self.accept(caused));
                }
                self.deliver_waiting();
                self.heard(from, &theirs);
                Merged { elements, news }
            }
            Content::Snapshot(state, clock) => {
                let news = u64::from(self.restore(state, &clock));
                self.heard(from, &clock);
                Merged { elements: 1, news }
            }
        };
        let delivered = &self.delivered;
        out.push(Letter::new(from, LetterKind::OperationsHeard, 0, |writer| {
            delivered.write(EncodedPart::Digest, writer);
        }));
        Ok(merged)
    }

    fn agrees_with(&self, other: &Self) -> bool {
        self.delivered == other.delivered && self.state == other.state
    }

    fn value(&self) -> C::Value {
        self.state.value()
    }
}
