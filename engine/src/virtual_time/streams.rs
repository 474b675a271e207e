//! TCP connections in virtual time, over links that lose and reorder packets.
//!
//! Every frame arrives, and in order. A lost packet costs a retransmission, holds up all frames behind it, and shrinks its
//! sender's window. Each packet is acknowledged at once, over the link back. Headers take no bandwidth, and buffers have no
//! limit.

use std::collections::{BTreeMap, VecDeque};

use quorumbench_protocols::Nanos;
use quorumbench_transports::shape::{Fate, LinkState};

use super::queue::Queue;
use super::sender::{Packet, Segment, Sender};

/// A stream of items from each node to each. Call [`step`](Self::step) whenever [`next_at`](Self::next_at) has come.
#[derive(Debug)]
pub(crate) struct Streams<T> {
    nodes: usize,
    /// The most bytes in a packet.
    segment_bytes: u64,
    /// Streams by sender, then by receiver.
    all: Vec<Stream<T>>,
    queue: Queue<(usize, StreamEvent)>,
}

#[derive(Debug)]
struct Stream<T> {
    link: LinkState,
    sender: Sender,
    /// Items that have not arrived, each with the offset of its end.
    items: VecDeque<(u64, T)>,
    /// Future writes: the time of each, and the offset of its end.
    writes: VecDeque<(Nanos, u64)>,
    /// The offset up to which the receiver has everything.
    received: u64,
    /// Segments that wait for an earlier one: their ends by their starts.
    early: BTreeMap<u64, u64>,
    /// The time of the sender's next timer in the queue.
    timer_at: Nanos,
}

#[derive(Clone, Copy, Debug)]
enum StreamEvent {
    Write,
    Arrival(Packet),
    Acknowledgement(Packet),
    Timer,
}

/// Bytes of the headers of IPv4 and TCP, with timestamps.
const HEADER_BYTES: usize = 52;

impl<T> Streams<T> {
    /// Creates idle streams over `links`, which are ordered like them, each with its round trip.
    pub(crate) fn new(nodes: usize, links: impl Iterator<Item = (LinkState, u64)>, mtu: usize) -> Self {
        let stream = |(link, round_trip_ns)| Stream {
            link,
            sender: Sender::new(round_trip_ns),
            items: VecDeque::new(),
            writes: VecDeque::new(),
            received: 0,
            early: BTreeMap::new(),
            timer_at: Nanos::NEVER,
        };
        Self {
            nodes,
            segment_bytes: (mtu - HEADER_BYTES) as u64,
            all: links.map(stream).collect(),
            queue: Queue::new(),
        }
    }

    /// Writes an item of `bytes` at the time `departs`. Items of one time share their packets.
    pub(crate) fn send(&mut self, departs: Nanos, from: usize, to: usize, bytes: usize, item: T) {
        let index = from * self.nodes + to;
        let stream = &mut self.all[index];
        let end = stream.items.back().map_or(stream.received, |&(end, _)| end) + bytes.max(1) as u64;
        stream.items.push_back((end, item));
        match stream.writes.back_mut() {
            Some((at, last_end)) if *at >= departs => *last_end = end,
            _ => {
                stream.writes.push_back((departs, end));
                self.queue.push(departs, (index, StreamEvent::Write));
            }
        }
    }

    /// Handles the next event, and passes the items that arrive with it to `deliver`.
    pub(crate) fn step(&mut self, deliver: impl FnMut(T)) {
        let Some((now, (index, event))) = self.queue.pop() else { return };
        let stream = &mut self.all[index];
        match event {
            StreamEvent::Write => stream.sender.written = stream.writes.pop_front().map_or(0, |(_, end)| end),
            StreamEvent::Arrival(packet) => {
                stream.receive(packet.segment, deliver);
                let back = &mut self.all[index % self.nodes * self.nodes + index / self.nodes];
                if let Some(at) = arrival(back.link.pass(now, 0)) {
                    self.queue.push(at, (index, StreamEvent::Acknowledgement(packet)));
                }
                return;
            }
            StreamEvent::Acknowledgement(packet) => stream.sender.on_acknowledgement(now, packet),
            StreamEvent::Timer if now == stream.timer_at => {
                stream.timer_at = Nanos::NEVER;
                stream.sender.on_time(now);
            }
            // An earlier timer has replaced this one.
            StreamEvent::Timer => return,
        }
        self.transmit(now, index);
    }

    pub(crate) fn link(&mut self, from: usize, to: usize) -> &mut LinkState {
        &mut self.all[from * self.nodes + to].link
    }

    pub(crate) fn next_at(&self) -> Option<Nanos> {
        self.queue.next_at()
    }

    /// Sends the packets that a stream's window allows, and sets its timer.
    fn transmit(&mut self, now: Nanos, index: usize) {
        let stream = &mut self.all[index];
        while let Some(mut packet) = stream.sender.next_packet(now, self.segment_bytes) {
            if let Some(at) = arrival(stream.link.pass(now, (packet.segment.end - packet.segment.start) as usize)) {
                packet.arrives = at;
                self.queue.push(at, (index, StreamEvent::Arrival(packet)));
            }
            stream.sender.sent(packet);
        }
        let deadline = stream.sender.deadline().max(now);
        if deadline < stream.timer_at {
            stream.timer_at = deadline;
            self.queue.push(deadline, (index, StreamEvent::Timer));
        }
    }
}

impl<T> Stream<T> {
    fn receive(&mut self, Segment { start, end }: Segment, mut deliver: impl FnMut(T)) {
        if start > self.received {
            self.early.insert(start, end);
            return;
        }
        self.received = self.received.max(end);
        while let Some(end) = self.early.remove(&self.received) {
            self.received = end;
        }
        let whole = self.items.partition_point(|&(end, _)| end <= self.received);
        self.items.drain(..whole).for_each(|(_, item)| deliver(item));
    }
}

fn arrival(fate: Fate) -> Option<Nanos> {
    match fate {
        Fate::Arrives(at) | Fate::HeldBack(at) => Some(at),
        Fate::Lost | Fate::Full => None,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quorumbench_transports::shape::LinkModel;

    use super::*;

    const MS: u64 = 1_000_000;
    const FAR: LinkModel = LinkModel::late(Duration::from_millis(40));

    /// Sends so many items of `bytes`, one every `gap_ns`. Returns the time under way of each, in the order of arrival.
    fn ways(model: LinkModel, count: u64, bytes: usize, gap_ns: u64) -> Vec<u64> {
        let mut streams = Streams::new(2, (0..4).map(|seed| (LinkState::new(&model, seed), 80 * MS)), 1500);
        (0..count).for_each(|item| streams.send(Nanos(item * gap_ns), 0, 1, bytes, item));
        let mut ways = Vec::new();
        while let Some(now) = streams.next_at() {
            streams.step(|item| {
                assert_eq!(item, ways.len() as u64, "in order");
                ways.push(now.0 - item * gap_ns);
            });
        }
        assert_eq!(ways.len() as u64, count, "all arrive");
        ways
    }

    #[test]
    fn without_loss_a_stream_takes_the_time_of_its_link() {
        assert!(ways(FAR, 1000, 10_000, MS / 10).iter().all(|&way| way == 40 * MS));
    }

    #[test]
    fn every_item_arrives_once_and_in_order_whatever_the_link_does() {
        for (loss, loss_burst, reorder) in [(0.05, 1.0, 0.0), (0.5, 1.0, 0.0), (0.1, 5.0, 0.2), (0.0, 1.0, 0.5)] {
            let jitter = Duration::from_millis(20);
            let model = LinkModel { loss, loss_burst, reorder, reorder_delay: 15 * jitter, jitter, ..FAR };
            for bytes in [100, 5000] {
                ways(model, 500, bytes, 10 * MS);
            }
        }
    }

    #[test]
    fn a_lost_packet_costs_a_round_trip_and_holds_up_those_behind_it() {
        let ways = ways(LinkModel { loss: 0.001, ..FAR }, 10_000, 100, 10 * MS);
        let first = ways.iter().position(|&way| way > 40 * MS).expect("some are lost");
        assert_eq!(ways[first..first + 3], [140 * MS, 130 * MS, 120 * MS], "RACK waits a quarter of a round trip");
    }

    /// Mathis et al., *The Macroscopic Behavior of the TCP Congestion Avoidance Algorithm*, 1997.
    #[test]
    fn throughput_falls_with_the_square_root_of_the_loss() {
        for loss in [0.005_f64, 0.02] {
            let bytes_per_s =
                1448.0 * 50_000.0 * 1e9 / ways(LinkModel { loss, ..FAR }, 50_000, 1448, MS / 2)[49_999] as f64;
            let predicted = 1448.0 / 0.08 * (1.5 / loss).sqrt();
            assert!((0.7..1.4).contains(&(bytes_per_s / predicted)), "{loss}: {bytes_per_s} against {predicted}");
        }
    }
}
