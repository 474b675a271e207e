//! The connections between the members of a world: a send buffer, and then a link.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::keys::SEND_BUFFER;
use quorumbench_node::virtual_time::send_buffer::{BufferedWrite, SendBuffer};
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Transmit};
use quorumbench_transports::ConnectionChange;

use super::{Carried, Planned, What, World};

/// Returns the send buffers of all connections, by sender and then by receiver.
pub(super) fn buffers(point: &Point) -> Vec<SendBuffer<Planned>> {
    let nodes = point.nodes();
    let buffer = |link: usize| {
        let (from, to) = (link / nodes, link % nodes);
        let back = point.way(to, from);
        SendBuffer::new(point.get(&SEND_BUFFER), (back.delay + back.jitter).as_nanos() as u64)
    };
    (0..nodes * nodes).map(buffer).collect()
}

/// One of the two connections between replicas.
#[derive(Clone, Copy)]
pub(super) enum Lane {
    Main,
    /// The connection for small frames, which never fill its send buffer.
    Control,
}

impl World {
    #[inline]
    pub(super) fn send_all(&mut self, from: usize, departs: Nanos, transmits: &mut Vec<Transmit>, lane: Lane) {
        if transmits.is_empty() {
            return;
        }
        for Transmit { to, head, body } in transmits.drain(..) {
            // The last recipient gets the payload itself, which saves two atomic operations.
            let mut recipients = to.iter();
            let Some(mut last) = recipients.next() else { continue };
            for next in recipients {
                self.send(from, departs, last, Frame { head, body: body.clone() }, lane);
                last = next;
            }
            self.send(from, departs, last, Frame { head, body }, lane);
        }
    }

    #[inline(always)]
    fn send(&mut self, from: usize, departs: Nanos, to: NodeId, frame: Frame, lane: Lane) {
        let bytes = Head::BYTES + frame.body.len();
        let passes = self.pass(departs, from, to.0 as usize, bytes, What::Frame(frame), lane);
        let counters = &mut self.members[from].reading.counters;
        if passes {
            counters.sent_frames += 1;
            counters.sent_bytes += bytes as u64;
        } else {
            counters.dropped_frames += 1;
        }
    }

    /// Puts something on the connection from one member to another. Returns false if it is lost.
    #[inline(always)]
    fn pass(&mut self, departs: Nanos, from: usize, to: usize, bytes: usize, what: What, lane: Lane) -> bool {
        let ids = [from, to].map(|index| NodeId(index as u32));
        // A real sender spends no bandwidth on a peer that acknowledges nothing.
        let is_deaf = (self.members[to].down || self.members[to].faults.loses(ids[0], ids[1]))
            && (self.has_nics || self.point.way(from, to).bandwidth.is_some());
        let passes = departs >= self.connected_at[from * self.members.len() + to]
            && !self.members[from].faults.loses(ids[0], ids[1])
            && !is_deaf;
        match lane {
            Lane::Main if passes => self.write(departs, from, to, bytes, what),
            Lane::Control if passes => self.carry_control(departs, from, bytes, self.planned(to, what)),
            Lane::Main | Lane::Control => {}
        }
        passes
    }

    /// Returns whether a fault of either end drops a frame that arrives now, in whichever queue it has waited.
    pub(super) fn is_lost(&self, from: NodeId, to: NodeId) -> bool {
        let [sender, receiver] = [from, to].map(|id| &self.members[id.0 as usize]);
        if sender.down {
            let way = self.point.way(from.0 as usize, to.0 as usize);
            // Only what was on the wire at its death still arrives.
            if self.now > sender.died_at + (way.delay + way.jitter).as_nanos() as u64 {
                return true;
            }
        }
        sender.faults.loses(from, to) || receiver.faults.loses(from, to)
    }

    /// Writes something into a connection's send buffer, behind all that was written before.
    #[inline(always)]
    fn write(&mut self, departs: Nanos, from: usize, to: usize, bytes: usize, what: What) {
        let planned = self.planned(to, what);
        let buffer = &mut self.buffers[from * self.members.len() + to];
        if buffer.try_write(self.now, bytes) {
            self.carry(departs, from, bytes, planned);
        } else {
            buffer.queue(departs, bytes, planned);
            self.drain(from, to);
        }
    }

    /// Frees the room of bytes that have arrived, once their acknowledgement is back. A paused replica reads nothing, so its
    /// peers can send it only one buffer.
    pub(super) fn acknowledge(&mut self, from: usize, to: usize, bytes: usize) {
        if self.members[to].faults.paused {
            *self.members[to].unread.entry(from).or_default() += bytes;
            return;
        }
        self.buffers[from * self.members.len() + to].on_arrival(self.now, bytes);
        self.await_room(from, to);
    }

    /// Sends what waits for a send buffer, as far as that has room.
    pub(super) fn drain(&mut self, from: usize, to: usize) {
        let link = from * self.members.len() + to;
        while let Some(BufferedWrite { departs, bytes, item }) = self.buffers[link].next_write(self.now) {
            let planned = item.unwrap_or_else(|| self.planned(to, What::Bytes));
            self.carry(departs, from, bytes, planned);
        }
        self.await_room(from, to);
    }

    fn await_room(&mut self, from: usize, to: usize) {
        if let Some(at) = self.buffers[from * self.members.len() + to].next_wake() {
            self.plan(at.max(self.now), from, What::Room { to });
        }
    }

    /// Carries something over a link, behind all that was put on it before.
    #[inline(always)]
    fn carry(&mut self, departs: Nanos, from: usize, bytes: usize, planned: Planned) {
        let to = usize::from(planned.index);
        let planned = Planned {
            carried: Some(Carried { from: from as u16, bytes: bytes.try_into().expect("a frame is below 4 GiB") }),
            ..planned
        };
        if let Some(streams) = &mut self.streams {
            streams.send(departs, from, to, bytes, planned);
        } else {
            // Steady links neither lose nor duplicate a frame.
            let [arrives, _] = self.network.send(departs, NodeId(from as u32), NodeId(to as u32), bytes);
            self.queue.push(arrives, planned);
        }
    }

    fn carry_control(&mut self, departs: Nanos, from: usize, bytes: usize, planned: Planned) {
        let to = usize::from(planned.index);
        if let Some(streams) = &mut self.streams {
            streams.send_control(departs, from, to, bytes, planned);
        } else {
            let arrives = self.network.send_control(departs, NodeId(from as u32), NodeId(to as u32), bytes);
            self.queue.push(arrives, planned);
        }
    }

    /// Forgets all that has not left its sender yet, from a replica and to it.
    pub(super) fn discard(&mut self, index: usize) {
        self.streams.iter_mut().for_each(|streams| streams.discard(index));
        let nodes = self.members.len();
        for peer in 0..nodes {
            self.buffers[index * nodes + peer].reset();
            self.buffers[peer * nodes + index].reset();
        }
    }

    /// Closes the connections of a replica, after its last frames.
    pub(super) fn close(&mut self, index: usize) {
        let closed = ConnectionChange::new(NodeId(index as u32), false);
        for peer in self.peers_of(index) {
            self.pass(self.now, index, peer, 0, What::Connection(closed), Lane::Main);
        }
    }

    /// Connects a replica that has restarted. The greetings leave after two round trips, and never overtake the close.
    pub(super) fn connect(&mut self, index: usize) {
        let nodes = self.members.len();
        for peer in self.peers_of(index) {
            let at = self.now + 2 * self.point.round_trip(index, peer, 1).as_nanos() as u64;
            for (to, from) in [(index, peer), (peer, index)] {
                self.connected_at[from * nodes + to] = at;
                self.write(at, from, to, 0, What::Connection(ConnectionChange::new(NodeId(from as u32), true)));
            }
        }
    }

    fn peers_of(&self, index: usize) -> Vec<usize> {
        (0..self.members.len()).filter(|&peer| peer != index && self.point.are_connected(index, peer)).collect()
    }
}
