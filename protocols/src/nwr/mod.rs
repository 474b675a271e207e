//! Quorum replication: W of N replicas take a write, and R answer a read (*Dynamo*, SOSP 2007, section 4.5).
//!
//! A client's replica coordinates, and counts its own copy. Writes travel as [deltas](crate::deltas), whose digests
//! acknowledge them, and whose pulls do the work of hinted handoff. A read merges the versions of R - 1 peers into the own
//! copy, and answers from that.
//!
//! R + W > N makes a read see every finished write. It does not make reads linearizable: one may see an unfinished write,
//! and the next miss it. [`Confirm`] has two cures. Both take the order of writes from the replicas' clocks.

use std::collections::BTreeMap;

use crate::deltas::{Delta, DeltaExchange};
use crate::io::{Config, Outbox};
use crate::mutant::{Mutant, Switch};
use crate::quorum::reached_by;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, PeerSet, Recipients};

mod message;
mod metadata;
mod reading;

use message::Message;
use metadata::{Metadata, SERVICE};
use reading::Read;

/// A replica's part in the quorums. In each turn, pass it the clients' [`write`](Self::write)s and
/// [`read`](Self::read)s and the peers' frames, then [`flush`](Self::flush), and answer what is done.
#[derive(Clone, Debug)]
pub struct Nwr {
    id: NodeId,
    group: u16,
    peers: PeerSet,
    rules: NwrRules,
    heartbeat_ns: u64,
    /// Origins of the deltas that came since the last flush.
    unacknowledged: PeerSet,
    /// The number up to which W replicas have this replica's deltas.
    replicated: u64,
    metadata: Option<Metadata>,
    /// Unfinished reads, by their numbers.
    reads: BTreeMap<u64, Read>,
    last_read: u64,
    /// The last time that requests were repeated to each peer, by id.
    repeated_at: Vec<Nanos>,
    finished_reads: Vec<(u64, Payload)>,
}

/// The sizes of the quorums, and the cure for inverted reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NwrRules {
    /// W, the replicas that must have a write before it is answered.
    pub write: usize,
    /// R, the replicas whose versions a read merges.
    pub read: usize,
    /// The cure.
    pub confirm: Confirm,
    /// The planted bug, if any.
    pub mutant: Switch,
}

crate::names! {
    /// The way in which reads become linearizable. Both cures need R + W > N.
        Confirm {
        None = "none": "a read returns the latest version among its responses",
        /// Attiya, Bar-Noy & Dolev, *Sharing Memory Robustly in Message-Passing Systems*, JACM 1995, section 4.
        WriteBack = "write-back": "a read returns once its version is on as many replicas as a write needs",
        Metadata = "metadata": "replica 0 knows which writes are committed, and only these can be read",
    }
}

/// The data of a replica, which the protocol never looks into.
pub trait LocalCopy {
    /// Makes a delta's writes visible. The deltas of this replica come in the order in which they were written.
    fn apply(&mut self, delta: &Delta);

    /// Returns the timestamps and values for a batch of reads; `None` if it is malformed. Equal versions are equal bytes.
    fn versions(&mut self, reads: &Payload) -> Option<Payload>;

    /// Keeps those of these versions that are later than its own; `None` if they are malformed.
    fn merge(&mut self, versions: &Payload) -> Option<()>;
}

/// The parts of a replica that a step works on.
#[derive(Debug)]
pub struct NwrStep<'a, C> {
    now: Nanos,
    exchange: &'a mut DeltaExchange,
    copy: &'a mut C,
    out: &'a mut Outbox,
}

impl<'a, C> NwrStep<'a, C> {
    /// Joins the parts. The exchange must [broadcast](crate::deltas::Propagation::Broadcast).
    pub fn new(now: Nanos, exchange: &'a mut DeltaExchange, copy: &'a mut C, out: &'a mut Outbox) -> Self {
        Self { now, exchange, copy, out }
    }
}

impl NwrRules {
    /// Creates the rules for W, R and a cure.
    pub fn new(write: usize, read: usize, confirm: Confirm) -> Self {
        Self { write, read, confirm, mutant: Switch::default() }
    }
}

impl Nwr {
    /// Creates a replica among [`Config::voters`].
    ///
    /// # Panics
    /// If a quorum is empty, or larger than the cluster.
    pub fn new(config: &Config, rules: NwrRules) -> Self {
        let replicas = config.voters.with(config.id).end();
        assert!([rules.write, rules.read].iter().all(|size| (1..=replicas).contains(size)), "no such quorum");
        Self {
            id: config.id,
            group: config.group,
            peers: config.peers(),
            rules,
            heartbeat_ns: config.heartbeat.0,
            unacknowledged: PeerSet::EMPTY,
            replicated: 0,
            metadata: (rules.confirm == Confirm::Metadata).then(|| Metadata::new(replicas, rules.mutant)),
            reads: BTreeMap::new(),
            last_read: 0,
            repeated_at: vec![Nanos::ZERO; replicas],
            finished_reads: Vec::new(),
        }
    }

    /// Begins a write, whose timestamp is from [`DeltaExchange::stamp`]. Returns its number, for [`written`](Self::written).
    pub fn write(&mut self, delta: Delta, step: &mut NwrStep<'_, impl LocalCopy>) -> u64 {
        let number = step.exchange.published() + 1;
        self.take(number, &delta, step.copy);
        step.exchange.publish(delta, step.out);
        number
    }

    /// Handles a peer's frame. Returns its delta if that is new here.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends.
    pub fn receive(
        &mut self,
        frame: &Frame,
        step: &mut NwrStep<'_, impl LocalCopy>,
    ) -> Result<Option<Delta>, Malformed> {
        let Head { from, kind, .. } = frame.head;
        if kind < Message::FIRST_KIND {
            let Some((number, delta)) = step.exchange.receive_numbered(step.now, frame, step.out)? else {
                return Ok(None);
            };
            self.unacknowledged = self.unacknowledged.with(delta.stamp.node);
            self.take(number, &delta, step.copy);
            return Ok(Some(delta));
        }
        frame.check_sender(self.group, self.peers)?;
        let origins = self.metadata.as_ref().map_or(0, |metadata| metadata.committed().len());
        let message = Message::read(frame, origins).map_err(|what| Malformed { kind, what })?;
        self.on_message(from, message, step)
            .ok_or(Malformed { kind, what: "the message does not fit this replica" })?;
        Ok(None)
    }

    /// Ends a turn: acknowledges deltas, counts acknowledgements, and looks for losses if a round of the exchange is due. Tick the
    /// exchange afterwards.
    pub fn flush(&mut self, step: &mut NwrStep<'_, impl LocalCopy>) {
        let origins = std::mem::take(&mut self.unacknowledged).without(self.id);
        if self.rules.write > 1 && !origins.is_empty() {
            step.exchange.acknowledge(origins, step.out);
        }
        let is_round = step.now >= step.exchange.deadline();
        let has_advanced = self.count_acknowledgements(step.exchange);
        if has_advanced || is_round {
            self.report(is_round, step);
        }
        if is_round {
            self.ping_if_overdue(step);
        }
    }

    /// Takes the reads that may be answered: each number with its versions.
    pub fn finished_reads(&mut self) -> impl Iterator<Item = (u64, Payload)> {
        self.finished_reads.drain(..)
    }

    /// The number up to which this replica's writes may be answered.
    pub fn written(&self) -> u64 {
        let metadata = self.metadata.as_ref().filter(|_| !self.rules.mutant.is(Mutant::N6));
        metadata.map_or(self.replicated, |metadata| metadata.committed()[self.id.0 as usize])
    }

    /// Returns whether the replicas that were heard within an election timeout suffice for reads and writes.
    pub fn has_quorums(&self, now: Nanos, exchange: &DeltaExchange) -> bool {
        let reached = exchange.heard(now).with(self.id);
        reached.len() >= self.rules.write.max(self.rules.read) && (self.metadata.is_none() || reached.contains(SERVICE))
    }

    /// Applies a delta, or holds it back until it is committed.
    fn take(&mut self, number: u64, delta: &Delta, copy: &mut impl LocalCopy) {
        match &mut self.metadata {
            Some(metadata) => metadata.hold(number, delta, copy),
            None => copy.apply(delta),
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, step: &mut NwrStep<'_, impl LocalCopy>) -> Option<()> {
        let reply = match message {
            Message::Report { number } => {
                self.service()?.commit(from, number, step.copy);
                Message::Committed { read: 0, committed: self.service()?.committed().into() }
            }
            Message::Fetch { read } => Message::Committed { read, committed: self.service()?.committed().into() },
            Message::Committed { read, committed } => {
                self.metadata.as_mut()?.learn(&committed, step.copy);
                self.on_fetched(read, step);
                return Some(());
            }
            Message::Ask { read, committed, reads } => {
                self.metadata.iter_mut().for_each(|metadata| metadata.learn(&committed, step.copy));
                Message::Versions { read, versions: step.copy.versions(&reads)? }
            }
            Message::Versions { read, versions } => return self.on_versions(from, read, versions, step),
            Message::WriteBack { read, versions } => {
                step.copy.merge(&versions)?;
                Message::WrittenBack { read }
            }
            Message::WrittenBack { read } => {
                self.on_holder(from, read);
                return Some(());
            }
            Message::Ping { sent } => Message::Echo { sent },
            Message::Echo { sent } => {
                self.on_echo(from, sent, step);
                return Some(());
            }
        };
        self.send(PeerSet::EMPTY.with(from), reply, step.out);
        Some(())
    }

    /// Returns whether more of this replica's deltas are on W replicas than before.
    fn count_acknowledgements(&mut self, exchange: &DeltaExchange) -> bool {
        let published = exchange.published();
        if self.replicated == published {
            return false;
        }
        let mut numbers = [published; PeerSet::CAPACITY];
        for (number, peer) in numbers[1..].iter_mut().zip(self.peers.iter()) {
            *number = exchange.acknowledged_by(peer).min(published);
        }
        let reached = reached_by(self.quorum(self.rules.write), &mut numbers[..=self.peers.len()]);
        std::mem::replace(&mut self.replicated, reached) < reached
    }

    /// Tells the service which deltas are replicated. In each round the service tells all, so that they hold nothing for long.
    fn report(&mut self, is_round: bool, step: &mut NwrStep<'_, impl LocalCopy>) {
        let Some(metadata) = &mut self.metadata else { return };
        if self.id == SERVICE {
            metadata.commit(self.id, self.replicated, step.copy);
            if is_round {
                let committed = metadata.committed().into();
                self.send(self.peers, Message::Committed { read: 0, committed }, step.out);
            }
        } else if metadata.committed()[self.id.0 as usize] < self.replicated {
            self.send(PeerSet::EMPTY.with(SERVICE), Message::Report { number: self.replicated }, step.out);
        }
    }

    /// Returns the metadata, if this replica is their service.
    fn service(&mut self) -> Option<&mut Metadata> {
        self.metadata.as_mut().filter(|_| self.id == SERVICE)
    }

    /// Returns the size of a quorum, as this replica counts it.
    fn quorum(&self, size: usize) -> usize {
        size - usize::from(self.rules.mutant.is(Mutant::N1) && size > 1)
    }

    fn send(&self, to: PeerSet, message: Message, out: &mut Outbox) {
        if !to.is_empty() {
            let (head, body) = message.encode();
            out.transmit(Recipients::Peers(to), Head { from: self.id, group: self.group, ..head }, body);
        }
    }
}
