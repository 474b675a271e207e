//! TCP connections in virtual time, over links that lose and reorder packets, or through [NICs](super::nics).
//!
//! Every frame arrives, and in order. A lost packet costs a retransmission, holds up all frames behind it, and shrinks its
//! sender's window. Each packet is acknowledged at once, over the link back. Headers take only the time of NICs,
//! and acknowledgements none. The [send buffer](super::send_buffer) comes before all this.
//!
//! Each pair of nodes also has a control connection, whose few packets pass the queue of their link, as with fair queueing.

use std::collections::{BTreeMap, VecDeque};

use quorumbench_protocols::Nanos;
use quorumbench_transports::shape::{Fate, LinkState};

use super::nics::{Port, RECEIVING, SENDING, burst_bytes, nic_ns};
use super::queue::Queue;
use super::sender::{Packet, Segment, Sender};

/// A stream of items from each node to each. Call [`step`](Self::step) whenever [`next_at`](Self::next_at) has come.
#[derive(Debug)]
pub struct Streams<T> {
    nodes: usize,
    /// The most bytes in a packet.
    segment_bytes: u64,
    /// Streams by sender, then by receiver; and after them the control connections, in the same order.
    all: Vec<Stream<T>>,
    links: Vec<LinkState>,
    queue: Queue<(usize, StreamEvent)>,
    /// True if no link ever loses or reorders, so that packets need no acknowledgements.
    is_steady: bool,
    /// Bytes a second of each NIC.
    nic: usize,
    /// The ports of each node's NIC, for sending and for receiving; none without NICs. They know a stream by its index.
    ports: Vec<[Port; 2]>,
    /// The node whose NIC each node uses.
    nic_owners: Vec<usize>,
}

#[derive(Debug)]
struct Stream<T> {
    /// The sender and the receiver.
    ends: (usize, usize),
    /// The index of the link that this stream uses.
    link_owner: usize,
    sender: Sender,
    /// Items that have not arrived, and the offsets of their ends. A pair of both would be too large to move without a call.
    items: VecDeque<T>,
    item_ends: VecDeque<u64>,
    /// The offset at which the next item begins.
    end: u64,
    /// Packets that wait for the receiver's NIC.
    incoming: VecDeque<Packet>,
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
    /// The sender's NIC is free again.
    Sent,
    /// The first byte has reached the receiver's NIC.
    Approach(Packet),
    Arrival(Packet),
    Acknowledgement(Packet),
    Timer,
}

/// Bytes of the headers of IPv4 and TCP, with timestamps.
const HEADER_BYTES: usize = 52;

impl<T> Streams<T> {
    /// Creates idle streams over `links`, which are ordered like them, each with its round trip.
    pub fn new(nodes: usize, links: impl Iterator<Item = (LinkState, u64)>, mtu: usize) -> Self {
        let (links, round_trips): (Vec<_>, Vec<_>) = links.unzip();
        let stream = |(link_owner, &round_trip_ns)| Stream {
            ends: (link_owner / nodes, link_owner % nodes),
            link_owner,
            sender: Sender::new(round_trip_ns),
            items: VecDeque::new(),
            item_ends: VecDeque::new(),
            end: 0,
            incoming: VecDeque::new(),
            writes: VecDeque::new(),
            received: 0,
            early: BTreeMap::new(),
            timer_at: Nanos::NEVER,
        };
        Self {
            nodes,
            segment_bytes: (mtu - HEADER_BYTES) as u64,
            all: (0..2).flat_map(|_| round_trips.iter().enumerate()).map(stream).collect(),
            links,
            queue: Queue::new(),
            is_steady: false,
            nic: 0,
            ports: Vec::new(),
            nic_owners: (0..nodes).collect(),
        }
    }

    /// Gives each node a NIC of so many bytes a second. Nodes with the same one of `nic_owners` share it.
    #[must_use]
    pub fn with_nics(self, nic: usize, is_steady: bool, nic_owners: Vec<usize>) -> Self {
        let ports = vec![[Port::new(self.all.len()), Port::new(self.all.len())]; self.nodes];
        Self { is_steady, nic, ports, nic_owners, ..self }
    }

    /// Lets the streams with the same one of `owners` share its link.
    pub fn share_links(&mut self, owners: &[usize]) {
        self.all.iter_mut().zip(owners.iter().cycle()).for_each(|(stream, &owner)| stream.link_owner = owner);
    }

    /// Sets the bytes per second of the slowest part of a stream's path, which limits its first window.
    pub fn set_path_rate(&mut self, from: usize, to: usize, bytes_per_s: usize) {
        self.all[from * self.nodes + to].sender.warm_up(bytes_per_s as f64 / self.segment_bytes as f64);
    }

    /// Writes an item of `bytes` at the time `departs`. Items of one time share their packets.
    #[inline(always)]
    pub fn send(&mut self, departs: Nanos, from: usize, to: usize, bytes: usize, item: T) {
        self.write(departs, from * self.nodes + to, bytes, item);
    }

    /// Writes an item to the control connection.
    pub fn send_control(&mut self, departs: Nanos, from: usize, to: usize, bytes: usize, item: T) {
        self.write(departs, self.links.len() + from * self.nodes + to, bytes, item);
    }

    #[inline(always)]
    fn write(&mut self, departs: Nanos, index: usize, bytes: usize, item: T) {
        let stream = &mut self.all[index];
        stream.end += bytes.max(1) as u64;
        let end = stream.end;
        stream.items.push_back(item);
        stream.item_ends.push_back(end);
        match stream.writes.back_mut() {
            Some((at, last_end)) if *at >= departs => *last_end = end,
            _ => {
                stream.writes.push_back((departs, end));
                self.queue.push(departs, (index, StreamEvent::Write));
            }
        }
    }

    /// Handles the next event, and passes the items that arrive with it to `deliver`.
    pub fn step(&mut self, deliver: impl FnMut(T)) {
        let Some((now, (index, event))) = self.queue.pop() else { return };
        let stream = &mut self.all[index];
        let (from, to) = stream.ends;
        let (sending_nic, receiving_nic) = (self.nic_owners[from], self.nic_owners[to]);
        match event {
            StreamEvent::Write => {
                // A write may have been discarded.
                let Some(&(_, end)) = stream.writes.front().filter(|(at, _)| *at <= now) else { return };
                stream.writes.pop_front();
                stream.sender.written = end;
            }
            StreamEvent::Sent => {
                self.ports[sending_nic][SENDING].finish(stream.sender.has_data());
                return self.send_through_nic(now, sending_nic);
            }
            StreamEvent::Approach(packet) => {
                stream.incoming.push_back(packet);
                self.ports[receiving_nic][RECEIVING].wake(index);
                return self.receive_through_nic(now, receiving_nic);
            }
            StreamEvent::Arrival(packet) => {
                stream.receive(packet.segment, deliver);
                let back = index - (from * self.nodes + to) + to * self.nodes + from;
                if !self.is_steady
                    && let Some(at) = self.pass(now, back, 0)
                {
                    self.queue.push(at, (index, StreamEvent::Acknowledgement(packet)));
                }
                if let Some(ports) = self.ports.get_mut(receiving_nic) {
                    ports[RECEIVING].finish(!self.all[index].incoming.is_empty());
                    self.receive_through_nic(now, receiving_nic);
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

    /// Forgets all that has not left its sender's NIC yet, from a node and to it.
    pub fn discard(&mut self, node: usize) {
        for peer in 0..self.ports.len() {
            let main = [node * self.nodes + peer, peer * self.nodes + node];
            for index in main.into_iter().chain(main.map(|index| index + self.links.len())) {
                let stream = &mut self.all[index];
                stream.end = stream.sender.discard_unsent();
                let sent = stream.item_ends.partition_point(|&end| end <= stream.end);
                stream.items.truncate(sent);
                stream.item_ends.truncate(sent);
                stream.writes.clear();
            }
        }
    }

    pub fn link(&mut self, from: usize, to: usize) -> &mut LinkState {
        &mut self.links[self.all[from * self.nodes + to].link_owner]
    }

    pub fn next_at(&self) -> Option<Nanos> {
        self.queue.next_at()
    }

    /// Returns the time for which a node's NIC has sent so far, and received.
    ///
    /// The cores of a replica share its NIC, so each reports the time of the whole NIC.
    pub fn nic_ns(&self, node: usize) -> [u64; 2] {
        self.ports.get(self.nic_owners[node]).map_or([0; 2], |ports| ports.each_ref().map(|port| port.busy_ns))
    }

    /// Sends the packets that a stream's window and its NIC allow, and sets its timer.
    fn transmit(&mut self, now: Nanos, index: usize) {
        let nic = self.nic_owners[self.all[index].ends.0];
        if let Some(ports) = self.ports.get_mut(nic) {
            ports[SENDING].wake(index);
            self.send_through_nic(now, nic);
        } else {
            while let Some(packet) = self.all[index].sender.next_packet(now, self.segment_bytes) {
                if let Some(packet) = self.put_on_link(now, index, packet) {
                    self.queue.push(packet.arrives, (index, StreamEvent::Arrival(packet)));
                }
            }
        }
        self.set_timer(now, index);
    }

    fn send_through_nic(&mut self, now: Nanos, nic: usize) {
        let port = &mut self.ports[nic][SENDING];
        let take = |index: usize| {
            let Stream { sender, item_ends, .. } = &mut self.all[index];
            if !self.is_steady {
                return sender.next_packet(now, self.segment_bytes);
            }
            let end = item_ends.get(item_ends.partition_point(|&end| end <= sender.unsent))?;
            sender.next_burst(now, burst_bytes(end - sender.unsent, self.nic))
        };
        let Some((index, packet)) = port.begin(take) else { return };
        let ns = nic_ns(packet.segment.bytes(), self.nic);
        port.busy_ns += ns;
        self.queue.push(now + ns, (index, StreamEvent::Sent));
        if let Some(packet) = self.put_on_link(now + ns, index, packet) {
            self.queue.push(Nanos(packet.arrives.0 - ns), (index, StreamEvent::Approach(packet)));
        }
        self.set_timer(now, index);
    }

    fn receive_through_nic(&mut self, now: Nanos, nic: usize) {
        let port = &mut self.ports[nic][RECEIVING];
        if let Some((index, packet)) = port.begin(|index| self.all[index].incoming.pop_front()) {
            let ns = nic_ns(packet.segment.bytes(), self.nic);
            port.busy_ns += ns;
            self.queue.push(now + ns, (index, StreamEvent::Arrival(packet)));
        }
    }

    /// Returns the packet with its time of arrival, unless the link loses it.
    fn put_on_link(&mut self, at: Nanos, index: usize, packet: Packet) -> Option<Packet> {
        let arrived = self.pass(at, index, packet.segment.bytes() as usize).map(|arrives| Packet { arrives, ..packet });
        if !self.is_steady {
            self.all[index].sender.sent(arrived.unwrap_or(packet));
        }
        arrived
    }

    /// Puts bytes on a stream's link, and returns their time of arrival unless they are lost.
    fn pass(&mut self, at: Nanos, index: usize, bytes: usize) -> Option<Nanos> {
        let is_control = index >= self.links.len();
        let link = &mut self.links[self.all[index].link_owner];
        match if is_control { link.pass_ahead(at, bytes) } else { link.pass(at, bytes) } {
            Fate::Arrives(at) | Fate::HeldBack(at) => Some(at),
            Fate::Lost | Fate::Full => None,
        }
    }

    fn set_timer(&mut self, now: Nanos, index: usize) {
        if self.is_steady {
            return;
        }
        let stream = &mut self.all[index];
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
        while self.item_ends.front().is_some_and(|&end| end <= self.received)
            && let Some(item) = self.items.pop_front()
        {
            self.item_ends.pop_front();
            deliver(item);
        }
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

    /// Sends the items at once through NICs that move a full packet in 1 ms. Returns the microseconds at which they arrive.
    fn through_nics(is_steady: bool, items: &[(usize, usize, u64)], dying: Option<usize>) -> Vec<u64> {
        let links = (0..16).map(|seed| (LinkState::new(&LinkModel::late(Duration::ZERO), seed), 0));
        let mut streams = Streams::new(4, links, 1500).with_nics(1_538_000, is_steady, vec![0, 1, 2, 3]);
        for (item, &(from, to, packets)) in items.iter().enumerate() {
            streams.send(Nanos(0), from, to, 1448 * packets as usize, item);
        }
        let mut arrivals = vec![u64::MAX; items.len()];
        while let Some(now) = streams.next_at() {
            dying.iter().filter(|_| now.0 == 5 * MS).for_each(|&node| streams.discard(node));
            streams.step(|item| arrivals[item] = now.0 / 1000);
        }
        arrivals
    }

    #[test]
    fn an_idle_path_pays_for_its_bytes_once_and_the_way_back_has_its_own_port() {
        for is_steady in [true, false] {
            assert_eq!(through_nics(is_steady, &[(0, 1, 100), (1, 0, 100)], None), [100_000; 2]);
        }
    }

    #[test]
    fn all_links_from_a_node_share_its_nic_and_so_do_those_to_it() {
        for is_steady in [true, false] {
            for items in [[(0, 1, 100), (0, 2, 100), (0, 3, 100)], [(1, 0, 100), (2, 0, 100), (3, 0, 100)]] {
                assert_eq!(through_nics(is_steady, &items, None).into_iter().max(), Some(300_000));
            }
        }
    }

    #[test]
    fn a_backlog_holds_up_another_connection_for_one_burst() {
        assert_eq!(through_nics(true, &[(0, 1, 100), (0, 2, 1)], None), [101_000, 11_000]);
        assert_eq!(through_nics(true, &[(1, 0, 100), (2, 0, 1)], None), [101_000, 11_000]);
    }

    #[test]
    fn connections_that_are_idle_in_turn_starve_no_backlog() {
        let links = (0..16).map(|seed| (LinkState::new(&LinkModel::late(Duration::ZERO), seed), 0));
        let mut streams = Streams::new(4, links, 1500).with_nics(1_538_000, true, vec![0, 1, 2, 3]);
        streams.send(Nanos(0), 0, 1, 1448 * 30, true);
        (0..100).for_each(|turn| streams.send(Nanos(5 * MS * turn + 1), 0, 2 + turn as usize % 2, 1448 * 5, false));
        let mut arrived_at = Nanos::NEVER;
        while let Some(now) = streams.next_at() {
            streams.step(|is_backlog| arrived_at = if is_backlog { now } else { arrived_at });
        }
        assert!(arrived_at <= Nanos(90 * MS), "a third of the NIC takes 90 ms, not {arrived_at}");
    }

    #[test]
    fn only_what_has_left_a_dead_nodes_nic_arrives() {
        assert_eq!(through_nics(true, &[(0, 1, 5), (0, 1, 50)], Some(0)), [5_000, u64::MAX]);
        assert_eq!(through_nics(true, &[(0, 1, 5), (0, 1, 50), (0, 2, 50)], Some(1))[1..], [u64::MAX, 55_000]);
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
