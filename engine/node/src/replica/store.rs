//! A replica that answers its clients alone, and merges the writes of others in the background.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};
use quorumbench_protocols::crdt::Stamp;
use quorumbench_protocols::deltas::{Delta, DeltaExchange, Propagation};
use quorumbench_protocols::{
    Config, Frame, Head, LogSize, Nanos, NodeId, Outbox, Payload, PeerSet, Recipients, Slot, Transmit,
};

use crate::load::KvCommand;
use crate::load::batch::{BatchHead, Commands, Writer};
use crate::load::probe::{Inquiry, LeaderProbe, PING};
use crate::load::request::Request;
use crate::replica::machine::{Registers, SplitWrites};
use crate::replica::node::{NodeStats, TurnWork};
use crate::replica::session::{Seen, Sessions};
use crate::settings::MachineName;

/// A replica of a last-writer-wins map. It is driven like a [`Node`](super::node::Node), by the same clients.
///
/// A client stays with one replica for as long as that replica responds.
#[derive(Debug)]
pub struct Store {
    /// Frames received since the last turn, which empties the list.
    pub inbox: Vec<Frame>,
    id: NodeId,
    pub exchange: DeltaExchange,
    pub contents: Contents,
    /// Batches that clients sent to this replica. One that is resent to another replica is written again there.
    pub sessions: Sessions,
    /// Size of the deltas kept for peers at which clients are told "busy".
    limit: LogSize,
    pub outbox: Outbox,
}

/// The data of a store, and the counts of its work on them.
#[derive(Debug, Default)]
pub struct Contents {
    /// `None` for the null machine, whose commands all count as writes.
    pub registers: Option<Registers>,
    /// Scratch space for results and deltas.
    pub buffer: BytesMut,
    merges: Vec<Merge>,
    pub stats: NodeStats,
    pub work: TurnWork,
}

/// A family's own way for a store to handle batches and peers' frames.
pub trait Coordination: Send {
    /// Takes a batch of writes that is not answered yet. It may be a copy of an earlier one.
    fn on_write(&mut self, store: &mut Store, now: Nanos, head: &BatchHead, body: &Payload);
    /// Handles a peer's frame; `None` if it is malformed.
    fn on_message(&mut self, store: &mut Store, now: Nanos, frame: &Frame) -> Option<()>;
    fn end_turn(&mut self, store: &mut Store, now: Nanos);
    /// Measures the commands that begin in `window`.
    fn measure(&mut self, window: Range<Nanos>);
    /// Returns those measurements, which only its family reads.
    fn take_notes(&mut self) -> Vec<u8>;

    /// Takes a batch of reads, which only clients of a coordinated store send apart.
    fn on_read(&mut self, store: &mut Store, _: Nanos, _: &BatchHead, _: &Payload) {
        store.contents.stats.malformed += 1;
    }

    /// Returns whether it reaches enough replicas. Otherwise its clients try another.
    fn can_answer(&self, _: &Store, _: Nanos) -> bool {
        true
    }

    /// Returns whether a client's batch waits for other replicas.
    fn is_working_on(&self, _client: NodeId, _sequence: u64) -> bool {
        false
    }

    fn unanswered_writes(&self) -> u64 {
        0
    }
}

/// Writes that became visible at a replica.
#[derive(Clone, Copy, Debug)]
pub struct Merge {
    /// The replica that accepted them.
    pub origin: NodeId,
    /// The time at which it did.
    pub accepted_at: Nanos,
    /// Number of commands.
    pub writes: u32,
}

impl Store {
    /// Creates an empty replica, which takes no more batches while it keeps deltas of the size `limit` for its peers.
    pub fn new(config: &Config, propagation: Propagation, machine: MachineName, limit: LogSize, seed: u64) -> Self {
        Self {
            inbox: Vec::new(),
            id: config.id,
            exchange: DeltaExchange::new(config, propagation, seed),
            contents: Contents {
                registers: (machine == MachineName::Kv).then(Registers::default),
                ..Contents::default()
            },
            sessions: Sessions::default(),
            limit,
            outbox: Outbox::default(),
        }
    }

    /// Answers clients, merges deltas, and begins a round if one is due. `coordination`, if there is one,
    /// handles the batches and the peers' frames.
    pub fn turn(&mut self, now: Nanos, mut coordination: Option<&mut (dyn Coordination + 'static)>) {
        self.contents.stats.turns += 1;
        self.contents.work = TurnWork { began: now, ..TurnWork::default() };
        self.contents.merges.clear();
        let mut inbox = std::mem::take(&mut self.inbox);
        for frame in inbox.drain(..) {
            let handled = match coordination.as_deref_mut() {
                coordination if frame.head.kind >= Head::FIRST_FOREIGN_KIND => {
                    self.on_request(now, &frame, coordination)
                }
                Some(coordination) => coordination.on_message(self, now, &frame),
                None => self.on_message(now, &frame),
            };
            self.contents.stats.malformed += u64::from(handled.is_none());
        }
        self.inbox = inbox;
        if let Some(coordination) = coordination {
            coordination.end_turn(self, now);
        }
        self.exchange.tick(now, &mut self.outbox);
        self.contents.stats.count_messages(&self.outbox.transmits);
    }

    /// Frames to send after the last turn. The transport empties the list.
    pub fn transmits(&mut self) -> &mut Vec<Transmit> {
        &mut self.outbox.transmits
    }

    /// Writes that became visible in the last turn, local ones included.
    pub fn merges(&self) -> &[Merge] {
        &self.contents.merges
    }

    /// The exchange of deltas, for its deadline and its progress.
    pub fn exchange(&self) -> &DeltaExchange {
        &self.exchange
    }

    /// The counters so far. Each delta counts as a slot.
    pub fn stats(&self) -> NodeStats {
        self.contents.stats
    }

    /// Begins to count the writes that the merge after a split drops. `side` has the replicas that this one reaches.
    pub fn begin_split(&mut self, now: Nanos, side: PeerSet) {
        if let Some(registers) = &mut self.contents.registers {
            registers.split = Some(SplitWrites { side, during: now.0..u64::MAX, dropped: 0 });
        }
    }

    pub fn end_split(&mut self, now: Nanos) {
        if let Some(split) = self.contents.registers.as_mut().and_then(|registers| registers.split.as_mut()) {
            split.during.end = now.0;
        }
    }

    /// Returns the number of keys whose last write on this side of the last split was dropped.
    pub fn dropped_writes(&self) -> u64 {
        self.contents.registers.as_ref().and_then(|registers| registers.split.as_ref()).map_or(0, |split| split.dropped)
    }

    pub fn answer(&mut self, batch: &BatchHead, answer: Request, results: Bytes) {
        self.outbox.transmit(Recipients::One(NodeId(batch.client)), answer.head(self.id), results.into());
    }

    /// Answers a client's batch, ping or probe; `None` if it is malformed.
    fn on_request(
        &mut self,
        now: Nanos,
        frame: &Frame,
        coordination: Option<&mut (dyn Coordination + 'static)>,
    ) -> Option<()> {
        let client = frame.head.from;
        if frame.head.kind == PING {
            let has = |inquiry: Inquiry| coordination.is_some_and(|it| it.is_working_on(client, inquiry.sequence));
            self.outbox.transmit(Recipients::One(client), Inquiry::echo(&frame.head, self.id, has), Payload::EMPTY);
            return Some(());
        } else if frame.head.kind == LeaderProbe::QUESTION {
            if coordination.is_none_or(|coordination| coordination.can_answer(self, now)) {
                let claim = Head { kind: LeaderProbe::CLAIM, from: self.id, ..frame.head };
                self.outbox.transmit(Recipients::One(client), claim, Payload::EMPTY);
            }
            return Some(());
        }
        let body = &frame.body;
        let head = BatchHead::read(body).filter(|head| head.client == frame.head.from.0)?;
        let sequence = head.sequence;
        // Slots mean nothing to another replica, so clients are told none.
        let applied = Request::Applied { first: sequence, batches: 1, slot: Slot::ZERO };
        // The empty batch of a client's search needs no other replica.
        match (Request::read(&frame.head)?, self.sessions.seen(&head), coordination.filter(|_| head.commands > 0)) {
            (Request::Read { .. }, _, Some(coordination)) => coordination.on_read(self, now, &head, body),
            (Request::Read { .. }, _, None) => {
                self.contents.stats.reads += u64::from(head.commands);
                let results = self.contents.apply(None, &head, body);
                self.answer(&head, Request::Served { sequence, slot: Slot::ZERO }, results);
            }
            (Request::Submit, Seen::New, _) if self.is_full() => {
                self.contents.stats.busy += 1;
                self.answer(&head, Request::Busy { sequence }, Bytes::new());
            }
            (Request::Submit, Seen::New, Some(coordination)) => coordination.on_write(self, now, &head, body),
            (Request::Submit, Seen::New, None) => {
                let results = self.accept(now, &head, body);
                self.answer(&head, applied, results);
            }
            (Request::Submit, Seen::Applied(results), _) => self.answer(&head, applied, results),
            (Request::Submit, Seen::Settled, _) => {}
            _ => return None,
        }
        Some(())
    }

    fn is_full(&self) -> bool {
        let kept = self.exchange.kept();
        kept.slots >= self.limit.slots || kept.bytes >= self.limit.bytes
    }

    /// Applies a client's batch, publishes its writes, and returns its results.
    fn accept(&mut self, now: Nanos, head: &BatchHead, body: &Payload) -> Bytes {
        let stamp = self.exchange.stamp(now);
        let results = self.contents.apply(Some(stamp), head, body);
        self.sessions.apply(head, results.clone());
        let (writes, body) = self.without_reads(head, body);
        self.contents.stats.reads += u64::from(head.commands - writes);
        if writes > 0 {
            self.contents.count(Merge { origin: self.id, accepted_at: now, writes });
            self.exchange.publish(Delta { stamp, accepted_at: now, body }, &mut self.outbox);
        }
        results
    }

    /// Returns the number of a batch's writes, and a batch of these alone. Only a batch with reads is copied.
    fn without_reads(&mut self, head: &BatchHead, body: &Payload) -> (u32, Payload) {
        let mut commands = Commands::new(head, body);
        let mut probe = commands.clone();
        if self.contents.registers.is_none()
            || !std::iter::from_fn(|| probe.next_command().map(is_read)).any(|read| read)
        {
            return (head.commands, body.clone());
        }
        let mut writer = Writer::new(&mut self.contents.buffer, *head);
        while let Some(command) = commands.next_command() {
            if !is_read(command) {
                writer.command(|chunk| chunk.put_slice(command));
            }
        }
        (writer.commands(), writer.finish().into())
    }

    /// Handles a peer's frame; `None` if it is malformed.
    fn on_message(&mut self, now: Nanos, frame: &Frame) -> Option<()> {
        if let Some(Delta { stamp, accepted_at, body }) = self.exchange.receive(now, frame, &mut self.outbox).ok()? {
            let head = BatchHead::read(&body)?;
            self.contents.apply(Some(stamp), &head, &body);
            self.contents.count(Merge { origin: stamp.node, accepted_at, writes: head.commands });
        }
        Some(())
    }
}

impl Contents {
    /// Applies a batch, and returns its results.
    pub fn apply(&mut self, stamp: Option<Stamp>, head: &BatchHead, body: &Payload) -> Bytes {
        self.work.commands += u64::from(head.commands);
        let Some(registers) = &mut self.registers else { return Bytes::new() };
        registers.apply(stamp, head, body, &mut self.buffer);
        self.buffer.split().freeze()
    }

    pub fn count(&mut self, merge: Merge) {
        self.stats.slots += 1;
        self.stats.commands += u64::from(merge.writes);
        self.stats.applied += u64::from(merge.writes);
        self.merges.push(merge);
    }
}

fn is_read(command: &[u8]) -> bool {
    matches!(KvCommand::read(command), Some(KvCommand::Get(_)))
}
