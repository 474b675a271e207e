//! Answers the clients of a store once enough replicas have taken part.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use quorumbench_config::spec::{Keys, Point};
use quorumbench_node::load::KvCommand;
use quorumbench_node::load::batch::{BatchHead, Commands};
use quorumbench_node::load::request::Request;
use quorumbench_node::replica::machine::Version;
use quorumbench_node::replica::session::Seen;
use quorumbench_node::replica::store::{Contents, Coordination, Merge, Store};
use quorumbench_protocols::deltas::Delta;
use quorumbench_protocols::nwr::{Confirm, LocalCopy, Nwr, NwrRules, NwrStep};
use quorumbench_protocols::{Config, Frame, Nanos, NodeId, Payload, Slot};

use super::keys;
use super::sample::{Batch, Sample};

#[derive(Debug)]
pub(super) struct Coordinator {
    id: NodeId,
    nwr: Nwr,
    /// True if a read needs no other replica.
    reads_alone: bool,
    /// The client and sequence of each unanswered batch. A copy of one is ignored.
    unanswered: BTreeSet<(u32, u64)>,
    writes: VecDeque<Write>,
    /// The results of the first `writes`, which are applied.
    results: VecDeque<Bytes>,
    /// The heads and starts of unanswered reads, by their numbers.
    reads: BTreeMap<u64, (BatchHead, Nanos)>,
    sample: Sample,
    buffer: BytesMut,
}

/// An unanswered batch of writes.
#[derive(Debug)]
struct Write {
    number: u64,
    head: BatchHead,
    delta: Delta,
}

/// A store's contents, as the protocol sees them.
struct Copy<'a> {
    id: NodeId,
    contents: &'a mut Contents,
    results: &'a mut VecDeque<Bytes>,
}

pub(super) fn of_point(point: &Point, config: &Config, _: u64) -> Option<Box<dyn Coordination>> {
    Some(Box::new(Coordinator::new(config, keys::rules(point)?, point.load.keys)))
}

impl Coordinator {
    pub(super) fn new(config: &Config, rules: NwrRules, keys: Keys) -> Self {
        Self {
            id: config.id,
            nwr: Nwr::new(config, rules),
            reads_alone: rules.read == 1 && rules.confirm == Confirm::None,
            unanswered: BTreeSet::new(),
            writes: VecDeque::new(),
            results: VecDeque::new(),
            reads: BTreeMap::new(),
            sample: Sample::new(keys, config.voters.len()),
            buffer: BytesMut::new(),
        }
    }

    /// Lets the protocol take a step on a store.
    fn step<T>(
        &mut self,
        store: &mut Store,
        now: Nanos,
        step: impl FnOnce(&mut Nwr, &mut NwrStep<'_, Copy<'_>>) -> T,
    ) -> T {
        let mut copy = Copy { id: self.id, contents: &mut store.contents, results: &mut self.results };
        step(&mut self.nwr, &mut NwrStep::new(now, &mut store.exchange, &mut copy, &mut store.outbox))
    }

    /// Answers from the own copy, without versions in between.
    fn read_alone(&mut self, store: &mut Store, now: Nanos, head: &BatchHead, body: &Payload) {
        let results = store.contents.apply(None, head, body);
        let batch = self.batch(head, false, now, now);
        if self.sample.count(batch)
            && let Some(registers) = &store.contents.registers
        {
            each_key(head, body, |key| self.sample.add(&batch, key, || registers.stamp(key)));
        }
        serve(store, head, results);
    }

    fn answer_write(&mut self, store: &mut Store, now: Nanos, Write { head, delta, .. }: Write) {
        self.unanswered.remove(&(head.client, head.sequence));
        let batch = self.batch(&head, true, delta.accepted_at, now);
        if self.sample.count(batch) && store.contents.registers.is_some() {
            each_key(&head, &delta.body, |key| self.sample.add(&batch, key, || delta.stamp));
        }
        let results = self.results.pop_front().unwrap_or_default();
        if store.sessions.seen(&head) == Seen::New {
            store.sessions.apply(&head, results.clone());
            store.answer(&head, Request::Applied { first: head.sequence, batches: 1, slot: Slot::ZERO }, results);
        }
    }

    fn answer_read(&mut self, store: &mut Store, now: Nanos, number: u64, versions: &Payload) {
        let Some((head, began)) = self.reads.remove(&number) else { return };
        self.unanswered.remove(&(head.client, head.sequence));
        let batch = self.batch(&head, false, began, now);
        let is_sampled = self.sample.count(batch);
        Version::each(versions, |version| {
            version.push_result(&mut self.buffer);
            if is_sampled {
                self.sample.add(&batch, version.key, || version.stamp);
            }
        });
        serve(store, &head, self.buffer.split().freeze());
    }

    fn batch(&self, head: &BatchHead, is_write: bool, began: Nanos, ended: Nanos) -> Batch {
        Batch { coordinator: self.id, is_write, commands: head.commands, began, ended }
    }
}

impl Coordination for Coordinator {
    fn is_working_on(&self, client: NodeId, sequence: u64) -> bool {
        self.unanswered.contains(&(client.0, sequence))
    }

    fn on_write(&mut self, store: &mut Store, now: Nanos, head: &BatchHead, body: &Payload) {
        if !self.unanswered.insert((head.client, head.sequence)) {
            return;
        }
        let delta = Delta { stamp: store.exchange.stamp(now), accepted_at: now, body: body.clone() };
        store.contents.count(Merge { origin: self.id, accepted_at: now, writes: head.commands });
        let number = self.step(store, now, |nwr, step| nwr.write(delta.clone(), step));
        self.writes.push_back(Write { number, head: *head, delta });
    }

    fn on_read(&mut self, store: &mut Store, now: Nanos, head: &BatchHead, body: &Payload) {
        if self.reads_alone {
            self.read_alone(store, now, head, body);
        } else if self.unanswered.insert((head.client, head.sequence)) {
            let number = self.step(store, now, |nwr, step| nwr.read(body.clone(), step));
            self.reads.insert(number, (*head, now));
        }
    }

    fn on_message(&mut self, store: &mut Store, now: Nanos, frame: &Frame) -> Option<()> {
        if let Some(Delta { stamp, accepted_at, body }) =
            self.step(store, now, |nwr, step| nwr.receive(frame, step)).ok()?
        {
            store.contents.count(Merge { origin: stamp.node, accepted_at, writes: BatchHead::read(&body)?.commands });
        }
        Some(())
    }

    fn end_turn(&mut self, store: &mut Store, now: Nanos) {
        let mut copy = Copy { id: self.id, contents: &mut store.contents, results: &mut self.results };
        self.nwr.flush(&mut NwrStep::new(now, &mut store.exchange, &mut copy, &mut store.outbox));
        while self.writes.front().is_some_and(|write| write.number <= self.nwr.written())
            && let Some(write) = self.writes.pop_front()
        {
            self.answer_write(store, now, write);
        }
        for (number, versions) in self.nwr.finished_reads().collect::<Vec<_>>() {
            self.answer_read(store, now, number, &versions);
        }
    }

    fn measure(&mut self, window: Range<Nanos>) {
        self.sample.window = window;
    }

    fn take_notes(&mut self) -> Vec<u8> {
        self.sample.take_notes()
    }

    fn can_answer(&self, store: &Store, now: Nanos) -> bool {
        self.nwr.has_quorums(now, &store.exchange)
    }

    fn unanswered_writes(&self) -> u64 {
        self.writes.iter().map(|write| u64::from(write.head.commands)).sum()
    }
}

impl LocalCopy for Copy<'_> {
    fn apply(&mut self, Delta { stamp, body, .. }: &Delta) {
        let Some(head) = BatchHead::read(body) else { return };
        let results = self.contents.apply(Some(*stamp), &head, body);
        if stamp.node == self.id {
            self.results.push_back(results);
        }
    }

    fn versions(&mut self, reads: &Payload) -> Option<Payload> {
        let head = BatchHead::read(reads)?;
        let Contents { registers, buffer, work, .. } = self.contents;
        registers.as_ref()?.versions(&head, reads, buffer);
        work.commands += u64::from(head.commands);
        Some(buffer.split().freeze().into())
    }

    fn merge(&mut self, versions: &Payload) -> Option<()> {
        self.contents.registers.as_mut()?.merge(versions).then_some(())
    }
}

fn serve(store: &mut Store, head: &BatchHead, results: Bytes) {
    store.contents.stats.reads += u64::from(head.commands);
    store.answer(head, Request::Served { sequence: head.sequence, slot: Slot::ZERO }, results);
}

#[inline]
fn each_key(head: &BatchHead, body: &Payload, mut visit: impl FnMut(&[u8])) {
    let mut commands = Commands::new(head, body);
    while let Some(command) = commands.next_command() {
        visit(KvCommand::key_in(command));
    }
}
