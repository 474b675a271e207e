//! Emulated links between nodes, with the frames that a host's nodes have sent and that have not arrived yet.
//!
//! Each directed pair of nodes has its own link. Thousands of nodes would need millions of links, so a link exists only
//! while it carries something: a new one behaves like one at rest.

use hdrhistogram::Histogram;
use quorumbench_node::virtual_time::cards::{RECEIVING, SENDING, card_ns};
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Prng};
use quorumbench_transports::shape::{Fate, LinkModel, LinkState};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::spec::{Emulation, Point};

/// Links from a host's nodes to all nodes.
#[derive(Debug)]
pub(crate) struct Links {
    /// Link model of each ordered pair of places, which nodes take in turn.
    models: Vec<LinkModel>,
    regions: usize,
    /// Open links by sender and recipient.
    open: FxHashMap<(u32, u32), LinkState>,
    /// Number of open links at which those at rest are closed.
    most_open: usize,
    /// Bytes a second of each node's card, with the times from which each is free to send, and to receive.
    cards: Option<(usize, Vec<[Nanos; 2]>)>,
    held: Queue<Held>,
    held_frames: usize,
    /// Bytes of the frames whose bodies are not shared.
    held_bytes: usize,
    /// Tells whether the sender keeps a frame's body anyway.
    is_shared: fn(&Head) -> bool,
    /// Seeds each link that is opened.
    dice: Prng,
    passed: Passed,
    lateness: Histogram<u64>,
}

/// A frame on its way.
#[derive(Debug)]
enum Held {
    /// Due when the frame's first byte reaches the recipient's card.
    BeforeCard(Frame),
    Arriving(Frame),
}

/// Counts of the frames sent over links.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Passed {
    /// Frames sent, with those that did not arrive.
    pub(crate) frames: u64,
    /// Frames lost by the link models.
    pub(crate) lost: u64,
    /// Frames dropped for lack of room.
    pub(crate) full: u64,
}

/// Most frames that a host holds, and most bytes of those whose bodies are not shared. Frames beyond that are dropped.
pub(crate) const MAX_FRAMES: usize = 1 << 22;
const MAX_BYTES: usize = 256 << 20;

/// Open links below which closing those at rest is not worth the effort.
const FEW_LINKS: usize = 1 << 10;

impl Links {
    /// Creates the links of a host, with all their randomness from `seed`; `None` on a real transport without emulation.
    pub(crate) fn of(point: &Point, seed: u64) -> Option<Self> {
        let regions = point.places();
        // Two nodes per region also cover the links within a region.
        let between = |(from, to)| point.link_model(from, regions + to);
        let pairs = (0..regions).flat_map(|from| (0..regions).map(move |to| (from, to)));
        (point.is_virtual() || point.network.emulation == Emulation::Shape).then(|| Self {
            models: pairs.map(between).collect(),
            regions,
            open: FxHashMap::default(),
            most_open: FEW_LINKS,
            cards: point.card().map(|card| (card, vec![[Nanos::ZERO; 2]; point.cluster.nodes])),
            held: Queue::new(),
            held_frames: 0,
            held_bytes: 0,
            is_shared: |_| false,
            dice: Prng::new(seed),
            passed: Passed::default(),
            lateness: small_histogram(),
        })
    }

    /// Exempts the frames whose bodies are shared from the limit on bytes.
    pub(crate) fn sharing(self, is_shared: fn(&Head) -> bool) -> Self {
        Self { is_shared, ..self }
    }

    /// Sends a frame over its link. Returns whether it will arrive.
    pub(crate) fn take(&mut self, now: Nanos, frame: Frame) -> bool {
        let bytes = bytes(&frame);
        let own_bytes = self.own_bytes(&frame);
        self.passed.frames += 1;
        if self.held_frames >= MAX_FRAMES || self.held_bytes + own_bytes > MAX_BYTES {
            self.passed.full += 1;
            return false;
        }
        let through_card = self.pass_card(now, Message::sender(&frame.head), SENDING, bytes);
        match self.link(now, &frame.head).pass(through_card.map_or(now, |(_, left)| left), bytes) {
            Fate::Arrives(at) | Fate::HeldBack(at) => {
                self.held_frames += 1;
                self.held_bytes += own_bytes;
                match through_card {
                    Some((ns, _)) => self.held.push(Nanos(at.0 - ns), Held::BeforeCard(frame)),
                    None => self.held.push(at, Held::Arriving(frame)),
                }
                return true;
            }
            Fate::Lost => self.passed.lost += 1,
            Fate::Full => self.passed.full += 1,
        }
        false
    }

    /// Queues bytes at a port of a node's card. Returns their own time, and when they are through; `None` without cards.
    fn pass_card(&mut self, now: Nanos, node: NodeId, port: usize, bytes: usize) -> Option<(u64, Nanos)> {
        let (card, free_at) = self.cards.as_mut()?;
        let (ns, free_at) = (card_ns(bytes as u64, *card), &mut free_at.get_mut(node.0 as usize)?[port]);
        *free_at = now.max(*free_at) + ns;
        Some((ns, *free_at))
    }

    fn own_bytes(&self, frame: &Frame) -> usize {
        if (self.is_shared)(&frame.head) { 0 } else { bytes(frame) }
    }

    fn link(&mut self, now: Nanos, head: &Head) -> &mut LinkState {
        if self.open.len() >= self.most_open {
            self.open.retain(|_, link| !link.is_at_rest(now));
            self.most_open = FEW_LINKS.max(2 * self.open.len());
        }
        let (from, to) = (Message::sender(head).0, Message::recipient(head).0);
        let region = |node: u32| node as usize % self.regions;
        let model = &self.models[region(from) * self.regions + region(to)];
        self.open.entry((from, to)).or_insert_with(|| LinkState::new(model, self.dice.next_u64()))
    }

    /// Returns when the next frame arrives, or reaches a card.
    pub(crate) fn next_at(&self) -> Nanos {
        self.held.next_at().unwrap_or(Nanos::NEVER)
    }

    /// Takes the next frame that has arrived by `until`, and records how late that is at `now`.
    pub(crate) fn arrived(&mut self, until: Nanos, now: Nanos) -> Option<Frame> {
        let (at, frame) = loop {
            match self.held.pop_due(until)? {
                (at, Held::Arriving(frame)) => break (at, frame),
                (at, Held::BeforeCard(frame)) => {
                    let through_card = self.pass_card(at, Message::recipient(&frame.head), RECEIVING, bytes(&frame));
                    self.held.push(through_card.map_or(at, |(_, received)| received), Held::Arriving(frame));
                }
            }
        };
        self.held_frames -= 1;
        self.held_bytes -= self.own_bytes(&frame);
        self.lateness.record(now.saturating_since(at)).expect("the histogram grows");
        Some(frame)
    }

    pub(crate) fn passed(&self) -> Passed {
        self.passed
    }

    /// Returns how much later than due frames left their links, since the last call.
    pub(crate) fn take_lateness(&mut self) -> Histogram<u64> {
        std::mem::replace(&mut self.lateness, small_histogram())
    }
}

/// Creates a histogram that takes memory only up to its highest value.
fn small_histogram() -> Histogram<u64> {
    Histogram::new(3).expect("three digits are possible")
}

fn bytes(frame: &Frame) -> usize {
    Head::BYTES + frame.body.len()
}

impl Passed {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { frames: self.frames + other.frames, lost: self.lost + other.lost, full: self.full + other.full }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Payload;

    use super::*;
    use crate::spec::Spec;

    fn links(network: &str) -> Links {
        let text = format!(
            "name = 'x'\ncluster = {{ protocol = 'gossip', transport = 'mem' }}\n\
             network = {{ emulation = 'shape', {network} }}\ngossip = {{ interval = '50ms', trials = 1 }}"
        );
        Links::of(&Spec::parse(&text, "x", &[]).expect("a config").points()[0], 1).expect("shaped links")
    }

    fn frame(from: u32, to: u32) -> Frame {
        Frame { head: Message::Ask.head(NodeId(from), NodeId(to)), body: Payload::EMPTY }
    }

    fn ms(ms: u64) -> Nanos {
        Nanos(ms * 1_000_000)
    }

    #[test]
    fn each_two_are_as_far_apart_as_their_regions() {
        let mut links = links("delay = '1ms', round_trips = 'a-b 20ms, a-c 40ms, b-c 60ms'");
        for (from, to, way) in [(0, 3, 1), (3, 1, 10), (1, 999, 10), (2, 6, 20), (4, 5, 30), (5, 7, 30)] {
            assert!(links.take(ms(100), frame(from, to)));
            assert_eq!(links.next_at(), ms(100 + way), "{from} to {to}");
            assert!(links.arrived(ms(99 + way), ms(200)).is_none(), "{from} to {to}");
            let frame = links.arrived(ms(100 + way), ms(100 + way)).expect("it has arrived");
            assert_eq!((Message::sender(&frame.head).0, Message::recipient(&frame.head).0), (from, to));
        }
        assert_eq!((links.next_at(), links.take_lateness().max()), (Nanos::NEVER, 0));
    }

    #[test]
    fn a_rate_is_that_of_two_and_not_of_all() {
        // A head has 64 bytes, which take a link one millisecond.
        let mut links = links("delay = '0ms', bandwidth = '64KB'");
        for (from, to) in [(0, 1), (0, 1), (1, 0), (0, 2), (0, 1)] {
            assert!(links.take(ms(5), frame(from, to)));
        }
        let mut arrive = |at| std::iter::from_fn(|| links.arrived(ms(at), ms(at))).count();
        assert_eq!([5, 6, 7, 8].map(&mut arrive), [0, 3, 1, 1]);
    }

    #[test]
    fn links_at_rest_are_closed() {
        let mut links = links("delay = '1ms'");
        for number in 0..200_000 {
            links.take(Nanos(u64::from(number) * 10_000), frame(number, number + 1));
            while links.arrived(Nanos(u64::from(number) * 10_000), Nanos::ZERO).is_some() {}
        }
        assert!(links.open.len() <= FEW_LINKS && links.held_frames <= 101, "{}", links.open.len());
    }

    #[test]
    fn the_delayed_frames_of_a_host_are_bounded() {
        let mut links = links("delay = '1s'");
        let mebibyte = || Frame { body: bytes::Bytes::from(vec![0; 1 << 20]).into(), ..frame(0, 1) };
        let one = mebibyte();
        let taken = (0..300).filter(|_| links.take(ms(0), one.clone())).count();
        assert_eq!(taken, 255, "each has a head, too");
        let passed = links.passed();
        assert_eq!((passed.frames, passed.lost, passed.full), (300, 0, 45));
        assert!(links.arrived(ms(1000), ms(1000)).is_some() && links.take(ms(1000), mebibyte()), "there is room again");
    }
}
