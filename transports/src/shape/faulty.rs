//! Link faults that are injected into a running node and undone again: partitions and delays.

use std::collections::VecDeque;
use std::io;
use std::time::Duration;

use quorumbench_protocols::{Frame, Nanos, NodeId, PeerSet, Recipients, Transmit};

use super::Leaving;
use crate::sleep::Sleep;
use crate::storage::{FileWrite, FileWritten};
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Transport};

/// A transport with injected link faults.
///
/// Without faults it costs one branch per call. Wrapping one side is enough, because both directions pass through it.
///
/// ```
/// use std::time::Duration;
/// use quorumbench_protocols::{Head, NodeId, Payload, Recipients, Transmit};
/// use quorumbench_transports::{mem, shape::Faulty, Clock, Options, Transport};
///
/// let clock = Clock::start();
/// let mut nodes = mem::mesh(2, clock, &Options::default());
/// let (mut one, mut zero) = (nodes.remove(1), nodes.remove(0));
/// let mut link = Faulty::new(&mut zero, clock);
///
/// link.delay(Duration::from_millis(2));
/// let head = Head { kind: 1, from: NodeId(0), ..Head::default() };
/// let (sent, mut inbox) = (clock.now(), Vec::new());
/// link.send(&mut vec![Transmit { to: Recipients::One(NodeId(1)), head, body: Payload::EMPTY }])?;
/// while inbox.is_empty() {
///     link.recv(clock.now() + 10_000_000, &mut Vec::new())?;
///     one.recv(clock.now(), &mut inbox)?;
/// }
/// assert!(clock.now() >= sent + 2_000_000);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Faulty<T> {
    inner: T,
    clock: Clock,
    /// Set while any fault is active. Otherwise frames just pass.
    active: bool,
    /// Peers that get no frames, ascending.
    unreached: Vec<NodeId>,
    /// Peers whose frames are lost, ascending.
    unheard: Vec<NodeId>,
    delay_ns: u64,
    /// Held frames in order.
    held: VecDeque<Held>,
    leaving: Leaving,
    dropped: u64,
}

#[derive(Debug)]
struct Held {
    leaves: Nanos,
    transmit: Transmit,
    is_control: bool,
}

impl<T: Transport> Faulty<T> {
    /// Wraps a transport, with no fault active.
    pub fn new(inner: T, clock: Clock) -> Self {
        Self {
            inner,
            clock,
            active: false,
            unreached: Vec::new(),
            unheard: Vec::new(),
            delay_ns: 0,
            held: VecDeque::new(),
            leaving: Leaving::default(),
            dropped: 0,
        }
    }

    /// Cuts off exactly these peers, and reconnects all others: frames `to` some are lost, and those `from` others. Outgoing
    /// ones count as dropped.
    pub fn cut_directions(&mut self, to: Vec<NodeId>, from: Vec<NodeId>) {
        (self.unreached, self.unheard) = (to, from);
        self.unreached.sort_unstable();
        self.unheard.sort_unstable();
        self.look();
    }

    /// Sets the delay of all later frames, which keep their order. It is as precise as the wake-up of
    /// [`recv`](Transport::recv).
    pub fn delay(&mut self, extra: Duration) {
        self.delay_ns = extra.as_nanos() as u64;
        self.look();
    }

    fn look(&mut self) {
        let has_cuts = !self.unreached.is_empty() || !self.unheard.is_empty();
        self.active = has_cuts || self.delay_ns > 0 || !self.held.is_empty();
    }

    fn is_cut(&self, peer: NodeId) -> bool {
        self.unreached.binary_search(&peer).is_ok()
    }

    fn hears(&self, peer: NodeId) -> bool {
        self.unheard.binary_search(&peer).is_err()
    }

    /// Returns the recipients that are not cut off; `None` if all are.
    fn reached(&self, to: Recipients) -> Option<Recipients> {
        match to {
            Recipients::One(peer) => (!self.is_cut(peer)).then_some(to),
            Recipients::Peers(peers) => {
                let peers: PeerSet = peers.iter().filter(|&peer| !self.is_cut(peer)).collect();
                (!peers.is_empty()).then_some(Recipients::Peers(peers))
            }
        }
    }

    /// Sends frames through the faults.
    fn pass(&mut self, transmits: &mut Vec<Transmit>, is_control: bool) -> io::Result<()> {
        let now = self.clock.now();
        for transmit in transmits.drain(..) {
            let reached = self.reached(transmit.to);
            self.dropped += (transmit.to.iter().count() - reached.map_or(0, |to| to.iter().count())) as u64;
            if let Some(to) = reached {
                // A link keeps its order, also when it gets faster.
                let leaves = self.held.back().map_or(Nanos::ZERO, |last| last.leaves).max(now + self.delay_ns);
                self.held.push_back(Held { leaves, transmit: Transmit { to, ..transmit }, is_control });
            }
        }
        self.release(now)
    }

    fn release(&mut self, now: Nanos) -> io::Result<()> {
        let count = self.held.iter().take_while(|held| self.delay_ns == 0 || held.leaves <= now).count();
        self.held.drain(..count).for_each(|held| self.leaving.push(held.transmit, held.is_control));
        self.look();
        self.leaving.send(&mut self.inner)
    }
}

impl<T: Transport> Transport for Faulty<T> {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        if self.active { self.pass(transmits, false) } else { self.inner.send(transmits) }
    }

    fn open_control_connections(&mut self) {
        self.inner.open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        if self.active { self.pass(transmits, true) } else { self.inner.send_control(transmits) }
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        if !self.active {
            return self.inner.recv(deadline, inbox);
        }
        let before = inbox.len();
        let leaves = self.held.front().map_or(Nanos::NEVER, |held| held.leaves);
        self.inner.recv(deadline.min(leaves), inbox)?;
        if !self.unheard.is_empty() {
            let mut heard = inbox.split_off(before);
            heard.retain(|frame| self.hears(frame.head.from));
            inbox.append(&mut heard);
        }
        self.release(self.clock.now())
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.inner.write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.inner.written(done);
    }

    /// Leaves out the close of a peer that is not heard: it would not arrive either.
    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        self.inner.connections(changes);
        changes.retain(|change| change.up || self.hears(change.peer));
    }

    fn datagram_bytes(&self) -> Option<u16> {
        self.inner.datagram_bytes()
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.inner.connection_stats()
    }

    fn counters(&self) -> Counters {
        let inner = self.inner.counters();
        Counters { dropped_frames: inner.dropped_frames + self.dropped, ..inner }
    }

    fn poll(&mut self, now: Nanos, inbox: &mut Vec<Frame>) -> io::Result<bool> {
        let before = inbox.len();
        self.recv(now, inbox)?;
        Ok(inbox.len() > before)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn listen<'a>(&'a mut self, sleep: &mut Sleep<'a>) {
        sleep.end_by(Nanos::ZERO);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Options, mem};
    use quorumbench_protocols::{Head, Payload};

    fn transmit(to: Recipients, number: u64) -> Transmit {
        let head = Head { kind: 1, from: NodeId(0), words: [number; 6], ..Head::default() };
        Transmit { to, head, body: Payload::EMPTY }
    }

    /// Returns the numbers of the received frames.
    fn arrived(node: &mut mem::Mem) -> Vec<u64> {
        let mut inbox = Vec::new();
        node.recv(Nanos::ZERO, &mut inbox).expect("rings do not fail");
        inbox.iter().map(|frame| frame.head.words[0]).collect()
    }

    #[test]
    fn an_isolated_node_neither_receives_nor_sends() {
        let clock = Clock::start();
        let mut nodes = mem::mesh(3, clock, &Options::default());
        let (mut two, mut one, mut zero) = (nodes.remove(2), nodes.remove(1), nodes.remove(0));
        let all = Recipients::Peers(PeerSet::first(3).without(NodeId(0)));
        let mut link = Faulty::new(&mut zero, clock);
        link.cut_directions(vec![NodeId(2)], vec![NodeId(2)]);
        link.send(&mut vec![transmit(all, 1), transmit(Recipients::One(NodeId(2)), 2)]).expect("sent");
        assert_eq!((arrived(&mut one), arrived(&mut two)), (vec![1], vec![]));
        assert_eq!(link.counters().dropped_frames, 2);
        let hello = |from| {
            let mut transmit = transmit(Recipients::One(NodeId(0)), 9);
            transmit.head.from = NodeId(from);
            vec![transmit]
        };
        two.send(&mut hello(2)).expect("sent");
        one.send(&mut hello(1)).expect("sent");
        let mut inbox = Vec::new();
        link.recv(Nanos::ZERO, &mut inbox).expect("received");
        assert_eq!(inbox.iter().map(|frame| frame.head.from.0).collect::<Vec<_>>(), [1]);

        link.cut_directions(vec![], vec![]);
        link.send(&mut vec![transmit(all, 3)]).expect("sent");
        assert_eq!((arrived(&mut one), arrived(&mut two)), (vec![3], vec![3]));
        assert!(!link.active, "left alone it is out of the way");
    }

    #[test]
    fn delayed_frames_all_arrive_in_order() {
        let clock = Clock::start();
        let mut nodes = mem::mesh(2, clock, &Options::default());
        let (mut one, mut zero) = (nodes.remove(1), nodes.remove(0));
        let mut link = Faulty::new(&mut zero, clock);
        let to = Recipients::One(NodeId(1));
        link.delay(Duration::from_secs(1000));
        link.send(&mut vec![transmit(to, 1), transmit(to, 2)]).expect("sent");
        let early = clock.now() + 1_000_000;
        link.recv(early, &mut Vec::new()).expect("received");
        assert!(clock.now() >= early && arrived(&mut one).is_empty());
        link.delay(Duration::from_millis(1));
        link.send(&mut vec![transmit(to, 3)]).expect("sent");
        link.recv(clock.now() + 5_000_000, &mut Vec::new()).expect("received");
        assert!(arrived(&mut one).is_empty(), "not before what was sent earlier");
        link.delay(Duration::ZERO);
        link.send(&mut vec![transmit(to, 4)]).expect("sent");
        assert_eq!(arrived(&mut one), [1, 2, 3, 4]);
        assert!(!link.active);
    }
}
