//! Emulated links between nodes, with the frames that a host's nodes have sent and that have not arrived yet.
//!
//! Each directed pair of nodes has its own link. Thousands of nodes would need millions of links, so a link exists only
//! while it carries something: a new one behaves like one at rest.

use hdrhistogram::Histogram;
use quorumbench_config::spec::{Emulation, Point};
use quorumbench_node::virtual_time::nics::{RECEIVING, SENDING};
use quorumbench_node::virtual_time::queue::Queue;
use quorumbench_protocols::gossip::message::Message;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Prng};
use quorumbench_transports::shape::{Fate, LinkModel, LinkState};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use super::nics::{NicRules, Nics, bytes};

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
    nics: Option<Nics>,
    held: Queue<Held>,
    held_frames: usize,
    /// Bytes of the frames whose bodies are not shared.
    held_bytes: u64,
    /// The sum of the weights of the frames.
    held_weight: u64,
    weight: fn(&Head) -> u64,
    /// Tells whether the sender keeps a frame's body anyway.
    is_shared: fn(&Head) -> bool,
    /// Seeds each link that is opened.
    dice: Prng,
    passed: Passed,
    lateness: Histogram<u64>,
}

/// The next step of a frame on its way.
#[derive(Debug)]
enum Held {
    /// Due when the node's NIC is free for its next connection.
    Turn(NodeId),
    /// Due when a piece of so many bytes reaches the node's NIC.
    Piece(NodeId, u64),
    /// The same for the last piece of a frame.
    LastPiece(Frame, u64),
    Arriving(Frame),
}

/// Counts of the frames sent over links.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Passed {
    /// Frames sent, with those that did not arrive.
    pub frames: u64,
    /// Frames lost by the link models.
    pub lost: u64,
    /// Frames dropped for lack of room.
    pub full: u64,
}

/// Most frames that a host holds, and most bytes of those whose bodies are not shared. Frames beyond that are dropped.
///
/// A measurement of gossip fails if that happens, or if the send queue of a real transport overflows.
pub(crate) const MAX_FRAMES: usize = 1 << 22;
const MAX_BYTES: u64 = 256 << 20;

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
            nics: point.nic().map(|nic| Nics::new(nic, point.cluster.nodes)),
            held: Queue::new(),
            held_frames: 0,
            held_bytes: 0,
            held_weight: 0,
            weight: |_| 0,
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

    /// Sets what each frame adds to [`Self::in_flight`].
    pub(crate) fn weighing(self, weight: fn(&Head) -> u64) -> Self {
        Self { weight, ..self }
    }

    pub(crate) fn with_nic_rules(mut self, rules: NicRules) -> Self {
        self.nics.iter_mut().for_each(|nics| nics.rules = rules);
        self
    }

    /// Sends a frame over its link.
    pub(crate) fn take(&mut self, now: Nanos, frame: Frame) {
        self.take_with_priority(now, frame, false);
    }

    /// Sends a frame. An urgent one overtakes those that its sender has not begun to send.
    pub(crate) fn take_with_priority(&mut self, now: Nanos, frame: Frame, is_urgent: bool) {
        let (from, bytes, own_bytes) = (Message::sender(&frame.head), bytes(&frame), self.own_bytes(&frame));
        self.passed.frames += 1;
        if self.held_frames >= MAX_FRAMES || self.held_bytes + own_bytes > MAX_BYTES {
            self.passed.full += 1;
            return;
        }
        self.held_frames += 1;
        self.held_bytes += own_bytes;
        self.held_weight += (self.weight)(&frame.head);
        match &mut self.nics {
            Some(nics) if nics.must_queue(&frame) => {
                if !nics.has_queue(from) {
                    self.held.push(nics.pass(now, from, SENDING, 0), Held::Turn(from));
                }
                nics.enqueue(now, frame, is_urgent);
            }
            Some(nics) => {
                let left_at = nics.pass(now, from, SENDING, bytes);
                self.travel(now, left_at, frame, bytes);
            }
            None => self.travel(now, now, frame, bytes),
        }
    }

    /// Withdraws a frame that `matches`, if its sender's NIC has not begun to send it.
    pub(crate) fn cancel(&mut self, from: NodeId, to: NodeId, matches: &dyn Fn(&Frame) -> bool) -> Option<Frame> {
        let frame = self.nics.as_mut()?.cancel(from, to, matches)?;
        self.passed.frames -= 1;
        self.release(&frame);
        Some(frame)
    }

    /// Lets a node's NIC send its next piece.
    fn turn(&mut self, now: Nanos, from: NodeId) {
        let Some(nics) = &mut self.nics else { return };
        let Some(piece) = nics.turn(now, from) else { return };
        let began_at = Nanos(piece.left_at.0 - nics.time_ns(piece.bytes));
        if nics.has_queue(from) {
            self.held.push(piece.left_at, Held::Turn(from));
        }
        if let Some(frame) = piece.frame {
            self.travel(now, piece.left_at, frame, piece.bytes);
        } else {
            let delay_ns = self.models[self.model_index(from.0, piece.to.0)].delay.as_nanos() as u64;
            self.held.push(began_at + delay_ns, Held::Piece(piece.to, piece.bytes));
        }
    }

    /// Passes a frame over its link, once its last piece has left.
    fn travel(&mut self, now: Nanos, left_at: Nanos, frame: Frame, piece_bytes: u64) {
        match self.link(now, &frame.head).pass(left_at, bytes(&frame) as usize) {
            Fate::Arrives(at) | Fate::HeldBack(at) => {
                // The recipient takes a piece while its sender still sends it.
                return match &self.nics {
                    Some(nics) => {
                        self.held.push(Nanos(at.0 - nics.time_ns(piece_bytes)), Held::LastPiece(frame, piece_bytes));
                    }
                    None => self.held.push(at, Held::Arriving(frame)),
                };
            }
            Fate::Lost => self.passed.lost += 1,
            Fate::Full => self.passed.full += 1,
        }
        self.release(&frame);
    }

    /// Returns when a node's NIC has received a piece.
    fn receive(&mut self, now: Nanos, to: NodeId, bytes: u64) -> Nanos {
        self.nics.as_mut().map_or(now, |nics| nics.pass(now, to, RECEIVING, bytes))
    }

    fn release(&mut self, frame: &Frame) {
        self.held_frames -= 1;
        self.held_bytes -= self.own_bytes(frame);
        self.held_weight -= (self.weight)(&frame.head);
    }

    fn own_bytes(&self, frame: &Frame) -> u64 {
        if (self.is_shared)(&frame.head) { 0 } else { bytes(frame) }
    }

    fn link(&mut self, now: Nanos, head: &Head) -> &mut LinkState {
        if self.open.len() >= self.most_open {
            self.open.retain(|_, link| !link.is_at_rest(now));
            self.most_open = FEW_LINKS.max(2 * self.open.len());
        }
        let (from, to) = (Message::sender(head).0, Message::recipient(head).0);
        let model = &self.models[self.model_index(from, to)];
        self.open.entry((from, to)).or_insert_with(|| LinkState::new(model, self.dice.next_u64()))
    }

    fn model_index(&self, from: u32, to: u32) -> usize {
        let region = |node: u32| node as usize % self.regions;
        region(from) * self.regions + region(to)
    }

    /// Returns when the next frame arrives, or takes a step on its way.
    pub(crate) fn next_at(&self) -> Nanos {
        self.held.next_at().unwrap_or(Nanos::NEVER)
    }

    /// Takes the next frame that has arrived by `until`, and records how late that is at `now`.
    pub(crate) fn arrived(&mut self, until: Nanos, now: Nanos) -> Option<Frame> {
        let (at, frame) = loop {
            match self.held.pop_due(until)? {
                (at, Held::Turn(from)) => self.turn(at, from),
                (at, Held::Piece(to, bytes)) => drop(self.receive(at, to, bytes)),
                (at, Held::LastPiece(frame, bytes)) => {
                    let received_at = self.receive(at, Message::recipient(&frame.head), bytes);
                    self.held.push(received_at, Held::Arriving(frame));
                }
                (at, Held::Arriving(frame)) => break (at, frame),
            }
        };
        self.release(&frame);
        self.lateness.record(now.saturating_since(at)).expect("the histogram grows");
        Some(frame)
    }

    /// Returns the weight of the frames that are on their way.
    pub(crate) fn in_flight(&self) -> u64 {
        self.held_weight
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

impl Passed {
    pub(crate) fn plus(self, other: Self) -> Self {
        Self { frames: self.frames + other.frames, lost: self.lost + other.lost, full: self.full + other.full }
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;
    use quorumbench_protocols::Payload;

    use super::*;

    fn links(network: &str) -> Links {
        let text = format!(
            "name = 'x'\ncluster = {{ protocol = 'gossip', transport = 'sim' }}\n\
             network = {{ {network} }}\ngossip = {{ interval = '50ms', trials = 1 }}"
        );
        Links::of(&Spec::parse(&text, "x", &[]).expect("a config").points()[0], 1).expect("virtual links")
    }

    fn frame(from: u32, to: u32) -> Frame {
        Frame { head: Message::Ask.head(NodeId(from), NodeId(to)), body: Payload::EMPTY }
    }

    fn sized(from: u32, to: u32, body_bytes: usize) -> Frame {
        Frame { body: bytes::Bytes::from(vec![0; body_bytes]).into(), ..frame(from, to) }
    }

    fn ms(ms: u64) -> Nanos {
        Nanos(ms * 1_000_000)
    }

    #[test]
    fn each_two_are_as_far_apart_as_their_regions() {
        let mut links = links("delay = '1ms', round_trips = 'a-b 20ms, a-c 40ms, b-c 60ms'");
        for (from, to, way) in [(0, 3, 1), (3, 1, 10), (1, 999, 10), (2, 6, 20), (4, 5, 30), (5, 7, 30)] {
            links.take(ms(100), frame(from, to));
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
            links.take(ms(5), frame(from, to));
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
        let mut links = links("delay = '1s'").weighing(|_| 1);
        let mebibyte = sized(0, 1, 1 << 20);
        (0..300).for_each(|_| links.take(ms(0), mebibyte.clone()));
        assert_eq!(links.in_flight(), 255, "each has a head, too");
        let passed = links.passed();
        assert_eq!((passed.frames, passed.lost, passed.full), (300, 0, 45));
        assert!(links.arrived(ms(1000), ms(1000)).is_some());
        links.take(ms(1000), mebibyte);
        assert_eq!(links.in_flight(), 255, "there is room again");
    }

    /// A NIC takes 100 ms for a large frame.
    fn with_nics(rules: NicRules) -> Links {
        links("delay = '0ms', nic = '2460800B'").with_nic_rules(rules)
    }

    fn large(from: u32, to: u32) -> Frame {
        sized(from, to, 160 * 1448 - Head::BYTES)
    }

    /// Returns the recipient of each frame, and the millisecond of its arrival.
    fn arrivals(links: &mut Links) -> Vec<(u32, u64)> {
        let mut all = Vec::new();
        while links.next_at() < Nanos::NEVER {
            let now = links.next_at();
            all.extend(links.arrived(now, now).map(|frame| (Message::recipient(&frame.head).0, now.0 / 1_000_000)));
        }
        all
    }

    #[test]
    fn large_frames_share_the_nics_of_their_sender_and_their_recipient() {
        for (interleaves, pairs, expected) in [
            (false, [(0, 1), (0, 2)], [(1, 100), (2, 200)]),
            (true, [(0, 1), (0, 2)], [(1, 193), (2, 200)]),
            (true, [(1, 0), (2, 0)], [(0, 193), (0, 200)]),
            (true, [(0, 1), (0, 1)], [(1, 100), (1, 200)]),
        ] {
            let mut links = with_nics(NicRules { interleaves, cancels: false });
            for (from, to) in pairs {
                links.take(ms(0), large(from, to));
            }
            assert_eq!(arrivals(&mut links), expected, "{pairs:?}");
        }
    }

    #[test]
    fn only_a_frame_that_has_not_begun_is_withdrawn_or_overtaken() {
        let mut links = with_nics(NicRules { interleaves: false, cancels: true });
        (1..=3).for_each(|to| links.take(ms(0), large(0, to)));
        assert!(links.arrived(ms(50), ms(50)).is_none());
        let withdrawn = [1, 2].map(|to| links.cancel(NodeId(0), NodeId(to), &|_| true).is_some());
        assert_eq!(withdrawn, [false, true]);
        links.take_with_priority(ms(50), frame(0, 4), true);
        assert_eq!(arrivals(&mut links), [(1, 100), (4, 100), (3, 200)]);
    }
}
