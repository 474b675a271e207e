//! Emulated delay, loss and bandwidth, inside the process and on top of any [`Transport`].
//!
//! [`Shape`] holds each frame that a node sends for as long as the [`LinkModel`] of that direction says. Both ends
//! shape what they send, so a frame passes one model. It cannot lose or reorder the packets of the transport beneath,
//! which still sees a fast and reliable link. Whole frames may be lost or reordered if the protocol tolerates that.
//!
//! [`Faulty`] adds temporary faults on top.
//!
//! A link's bandwidth applies to frames with their 64-byte headers, and ignores the overhead of the transport beneath.
//! A paused node does not send the frames that it holds, and a killed node loses them.

mod faulty;
mod jitter;
mod model;
mod queue;

use std::io;

use hdrhistogram::Histogram;
use quorumbench_protocols::{Frame, Head, Nanos, NodeId, Recipients, Transmit};

use crate::sleep::Sleep;
use crate::storage::{FileWrite, FileWritten};
use crate::{Clock, ConnectionChange, ConnectionStats, Counters, Transport};

pub use faulty::Faulty;
pub use jitter::Distribution;
pub use model::{Fate, LinkModel, LinkState};
use queue::Queue;

/// A transport that delays outgoing frames.
///
/// ```
/// use std::time::Duration;
/// use quorumbench_protocols::{Head, NodeId, Payload, Recipients, Transmit};
/// use quorumbench_transports::shape::{LinkModel, LinkState, Shape};
/// use quorumbench_transports::{mem, Clock, Options, Transport};
///
/// let (clock, options) = (Clock::start(), Options::default());
/// let mut nodes = mem::mesh(2, clock, &options);
/// let (mut one, zero) = (nodes.remove(1), nodes.remove(0));
/// let far = LinkModel::late(Duration::from_millis(2));
/// let links = (0..2).map(|to| LinkState::new(&far, to));
/// let mut zero = Shape::new(zero, clock, links, options.link_bytes);
///
/// let head = Head { kind: 1, from: NodeId(0), ..Head::default() };
/// let (sent, mut inbox) = (clock.now(), Vec::new());
/// zero.send(&mut vec![Transmit { to: Recipients::One(NodeId(1)), head, body: Payload::EMPTY }])?;
/// while inbox.is_empty() {
///     zero.recv(clock.now() + 10_000_000, &mut Vec::new())?;
///     one.recv(clock.now(), &mut inbox)?;
/// }
/// assert!(clock.now() >= sent + 2_000_000);
/// # Ok::<(), std::io::Error>(())
/// ```
#[derive(Debug)]
pub struct Shape<T> {
    inner: T,
    clock: Clock,
    /// By peer.
    queues: Vec<Queue>,
    /// A lower bound on the time at which the next held frame leaves.
    next: Nanos,
    leaving: Leaving,
    lateness: Histogram<u64>,
    lost: u64,
    full: u64,
}

const LONGEST_NS: u64 = 3_600_000_000_000;

impl<T: Transport> Shape<T> {
    /// Wraps `inner`, with a link to each node in the order of their ids; frames to nodes without a link are not
    /// delayed. Beyond the limit on bytes under way to one peer, frames are dropped and counted.
    pub fn new(inner: T, clock: Clock, links: impl IntoIterator<Item = LinkState>, link_bytes: usize) -> Self {
        Self {
            inner,
            clock,
            queues: (0..).zip(links).map(|(id, link)| Queue::new(NodeId(id), link, link_bytes)).collect(),
            next: Nanos::NEVER,
            leaving: Leaving::default(),
            lateness: Histogram::new_with_bounds(1, LONGEST_NS, 3).expect("constant bounds are valid"),
            lost: 0,
            full: 0,
        }
    }

    /// Returns by how many nanoseconds each held frame left late; at most an hour.
    pub fn lateness(&self) -> &Histogram<u64> {
        &self.lateness
    }

    /// Frames that were lost, or dropped for lack of room.
    pub fn dropped_frames(&self) -> u64 {
        self.lost + self.full
    }

    fn take(&mut self, now: Nanos, peer: NodeId, transmit: Transmit) {
        let Some(queue) = self.queues.get_mut(peer.0 as usize) else { return self.leaving.push(transmit, false) };
        let bytes = Head::BYTES + transmit.body.len();
        match queue.pass(now, bytes) {
            // This is the usual case on a link without delay.
            Fate::Arrives(at) if at <= now && queue.is_empty() => self.leaving.push(transmit, false),
            Fate::Arrives(at) => {
                self.next = self.next.min(at);
                queue.hold(at, transmit.head, transmit.body);
            }
            Fate::HeldBack(at) => {
                self.next = self.next.min(at);
                queue.hold_back(at, transmit.head, transmit.body);
            }
            Fate::Lost => self.lost += 1,
            Fate::Full => self.full += 1,
        }
    }

    /// Sends the frames that are due.
    fn release(&mut self, now: Nanos) -> io::Result<()> {
        if self.next <= now {
            let due = self.queues.iter_mut().map(|queue| queue.release(now, &mut self.leaving, &mut self.lateness));
            self.next = due.min().unwrap_or(Nanos::NEVER);
        }
        self.leaving.send(&mut self.inner)
    }
}

impl<T: Transport> Transport for Shape<T> {
    fn send(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        let now = self.clock.now();
        for transmit in transmits.drain(..) {
            match transmit.to {
                Recipients::One(peer) => self.take(now, peer, transmit),
                Recipients::Peers(peers) => peers.iter().for_each(|peer| {
                    let body = transmit.body.clone();
                    self.take(now, peer, Transmit { to: Recipients::One(peer), head: transmit.head, body });
                }),
            }
        }
        self.release(now)
    }

    fn open_control_connections(&mut self) {
        self.inner.open_control_connections();
    }

    fn send_control(&mut self, transmits: &mut Vec<Transmit>) -> io::Result<()> {
        let now = self.clock.now();
        for Transmit { to, head, body } in transmits.drain(..) {
            for peer in to.iter() {
                match self.queues.get_mut(peer.0 as usize).map(|queue| queue.hold_control(now, head, body.clone())) {
                    Some(Some(leaves)) => self.next = self.next.min(leaves),
                    Some(None) => self.lost += 1,
                    None => self.leaving.push(Transmit { to: Recipients::One(peer), head, body: body.clone() }, true),
                }
            }
        }
        self.release(now)
    }

    fn recv(&mut self, deadline: Nanos, inbox: &mut Vec<Frame>) -> io::Result<()> {
        let before = inbox.len();
        loop {
            let next = self.next;
            self.inner.recv(deadline.min(next), inbox)?;
            if next == Nanos::NEVER {
                return Ok(());
            }
            let now = self.clock.now();
            self.release(now)?;
            // The inner transport waited for the next held frame, and now waits for the deadline that was asked for.
            // If a write was over meanwhile, that wait ends at once.
            if now < next || now >= deadline || inbox.len() > before {
                return Ok(());
            }
        }
    }

    fn write_file(&mut self, write: FileWrite) -> io::Result<()> {
        self.inner.write_file(write)
    }

    fn written(&mut self, done: &mut Vec<FileWritten>) {
        self.inner.written(done);
    }

    fn connections(&mut self, changes: &mut Vec<ConnectionChange>) {
        self.inner.connections(changes);
    }

    fn datagram_bytes(&self) -> Option<u16> {
        self.inner.datagram_bytes()
    }

    fn connection_stats(&self) -> Vec<ConnectionStats> {
        self.inner.connection_stats()
    }

    fn counters(&self) -> Counters {
        let inner = self.inner.counters();
        Counters { dropped_frames: inner.dropped_frames + self.dropped_frames(), ..inner }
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

/// Scratch space for the frames that leave now.
#[derive(Debug, Default)]
struct Leaving {
    frames: Vec<Transmit>,
    control: Vec<Transmit>,
}

impl Leaving {
    fn push(&mut self, transmit: Transmit, is_control: bool) {
        if is_control { &mut self.control } else { &mut self.frames }.push(transmit);
    }

    fn send(&mut self, transport: &mut impl Transport) -> io::Result<()> {
        if !self.control.is_empty() {
            transport.send_control(&mut self.control)?;
        }
        if self.frames.is_empty() { Ok(()) } else { transport.send(&mut self.frames) }
    }
}

#[cfg(test)]
mod tests;
