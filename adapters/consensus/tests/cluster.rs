//! Three nodes with disks and ordered links, in steps of a millisecond. Their state machine is a hash of the delivered batches.

use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use quorumbench_protocols::{
    Config, Delivery, DeliveryKind, Frame, Input, Nanos, NodeId, Outbox, Prng, Protocol, Record, Slot,
};

pub(crate) const MS: u64 = 1_000_000;

/// A cluster that panics if nodes deliver different batches, or leave a gap.
pub(crate) struct Cluster<P> {
    pub(crate) nodes: Vec<Node<P>>,
    pub(crate) now: Nanos,
    pub(crate) prng: Prng,
    /// Percentage of the frames that are lost.
    pub(crate) loss: u64,
    /// Set while the disks make only some records durable in a step.
    pub(crate) has_slow_disks: bool,
    /// Set while leaders get a batch in each step.
    pub(crate) has_load: bool,
    pub(crate) snapshot_bytes: usize,
    /// The most bytes that a node has sent to another in a step.
    pub(crate) max_burst: usize,
    /// The state after each slot.
    pub(crate) states: Vec<u64>,
}

pub(crate) struct Node<P> {
    /// `None` while the node is down.
    pub(crate) protocol: Option<P>,
    pub(crate) out: Outbox,
    pub(crate) journal: Vec<Record>,
    /// Number of records in the journal that are durable.
    durable: usize,
    inbox: Vec<Frame>,
    pub(crate) delivered: Slot,
    pub(crate) restored: u64,
    state: u64,
    config: Config,
}

impl<P: Protocol> Cluster<P> {
    pub(crate) fn new(seed: u64, first_leader: Option<NodeId>) -> Self {
        let mut prng = Prng::new(seed);
        let node = |id| {
            let config = Config {
                first_leader,
                window: 4,
                election_timeout: Nanos(40 * MS),
                heartbeat: Nanos(8 * MS),
                ..Config::new(NodeId(id), 3)
            };
            Node {
                protocol: Some(P::new(&config, prng.next_u64())),
                out: Outbox::default(),
                journal: Vec::new(),
                durable: 0,
                inbox: Vec::new(),
                delivered: Slot::ZERO,
                restored: 0,
                state: 0,
                config,
            }
        };
        Self {
            nodes: (0..3).map(node).collect(),
            now: Nanos::ZERO,
            prng,
            loss: 0,
            has_slow_disks: false,
            has_load: true,
            snapshot_bytes: 8,
            max_burst: 0,
            states: vec![0],
        }
    }

    pub(crate) fn run(&mut self, steps: u64) {
        for _ in 0..steps {
            self.now += MS;
            for id in 0..self.nodes.len() {
                self.turn(id);
                self.apply(id);
                self.send(id);
            }
        }
    }

    /// Ends load and faults, and checks that all nodes come to the last slot.
    pub(crate) fn settle(&mut self) {
        (self.has_load, self.loss, self.has_slow_disks) = (false, 0, false);
        self.run(400);
        let last = Slot(self.states.len() as u64 - 1);
        assert_eq!(self.nodes.iter().map(|node| node.delivered).collect::<Vec<_>>(), [last; 3]);
    }

    /// Stops a node, which loses the records that are not durable.
    pub(crate) fn crash(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        node.protocol = None;
        node.journal.truncate(node.durable);
        node.out.clear();
        (node.delivered, node.state) = (Slot::ZERO, 0);
    }

    pub(crate) fn restart(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        node.protocol = Some(P::recover(&node.config, self.prng.next_u64(), &node.journal).unwrap());
    }

    /// Offers a node a snapshot of its state.
    pub(crate) fn snapshot(&mut self, id: usize) {
        let node = &self.nodes[id];
        let mut body = vec![0; self.snapshot_bytes];
        body[self.snapshot_bytes - 8..].copy_from_slice(&node.state.to_le_bytes());
        self.step(id, Input::Snapshot { slot: node.delivered, body: &Bytes::from(body).into() });
    }

    pub(crate) fn step(&mut self, id: usize, input: Input<'_>) {
        let Node { protocol: Some(protocol), out, .. } = &mut self.nodes[id] else { return };
        protocol.step(self.now, input, out).unwrap();
    }

    pub(crate) fn protocol(&self, id: usize) -> &P {
        self.nodes[id].protocol.as_ref().unwrap()
    }

    /// The first node that believes to lead.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.protocol.as_ref().and_then(P::leader) == Some(node.config.id))
    }

    fn turn(&mut self, id: usize) {
        for frame in std::mem::take(&mut self.nodes[id].inbox) {
            self.step(id, Input::Frame(&frame));
        }
        let Node { protocol: Some(protocol), out, journal, durable, .. } = &mut self.nodes[id] else { return };
        let waiting = (journal.len() - *durable) as u64;
        let written = if self.has_slow_disks { self.prng.below(4).min(waiting) } else { waiting };
        if written > 0 {
            *durable += written as usize;
            protocol.step(self.now, Input::Durable(journal[*durable - 1].lsn), out).unwrap();
        }
        if self.now >= protocol.deadline() {
            protocol.step(self.now, Input::Timeout, out).unwrap();
        }
        if self.has_load && protocol.room() > 0 {
            let batch = Bytes::from(format!("{id} at {}", self.now)).into();
            protocol.step(self.now, Input::Submit(&batch), out).unwrap();
        }
        protocol.flush(self.now, out);
        journal.append(&mut out.records);
        assert!(journal.is_sorted_by(|record, next| record.lsn + 1 == next.lsn), "records have no gap");
        if let Some(first) = out.release.take() {
            *durable -= journal.drain(..journal.partition_point(|record| record.lsn < first)).count();
            assert_eq!(Some(journal[0].head.kind), P::SNAPSHOT_RECORD);
        }
    }

    fn apply(&mut self, id: usize) {
        let node = &mut self.nodes[id];
        for Delivery { slot, kind, body } in node.out.deliveries.drain(..) {
            let bytes = body.pieces().concat();
            if kind == DeliveryKind::Snapshot {
                assert_eq!(bytes.len(), self.snapshot_bytes);
                node.state = u64::from_le_bytes(*bytes.last_chunk().unwrap());
                node.restored += 1;
            } else {
                assert_eq!(slot, node.delivered + 1, "n{id} delivers in order");
                let mut hasher = DefaultHasher::new();
                (node.state, bytes).hash(&mut hasher);
                node.state = hasher.finish();
            }
            node.delivered = slot;
            if slot.0 as usize == self.states.len() {
                self.states.push(node.state);
            }
            assert_eq!(self.states[slot.0 as usize], node.state, "n{id} agrees on slot {slot}");
        }
        if node.protocol.as_ref().is_some_and(P::wants_snapshot) {
            self.snapshot(id);
        }
    }

    fn send(&mut self, id: usize) {
        let mut bursts = [0; 3];
        for transmit in std::mem::take(&mut self.nodes[id].out.transmits) {
            for NodeId(to) in transmit.to.iter().filter(|_| self.prng.below(100) >= self.loss) {
                bursts[to as usize] += transmit.body.len();
                self.nodes[to as usize].inbox.push(Frame { head: transmit.head, body: transmit.body.clone() });
            }
        }
        self.max_burst = bursts.into_iter().fold(self.max_burst, usize::max);
    }
}
