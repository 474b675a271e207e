//! The send buffer of a TCP connection. Bytes stay in it until they are acknowledged, so a connection carries at most one buffer
//! per round trip.

use std::collections::VecDeque;

use quorumbench_protocols::Nanos;

/// The share of a Linux send buffer that holds data in flight. The kernel counts its own bookkeeping against the limit, and wakes
/// the writer only when a third of the buffer is free.
///
/// Real connections have from two thirds to all of the buffer in flight.
pub const USABLE_SHARE: f64 = 0.8;

/// The unacknowledged bytes of one connection, and the items that wait for room.
#[derive(Debug)]
pub struct SendBuffer<T> {
    capacity: usize,
    unacknowledged: usize,
    /// The time that an acknowledgement takes.
    return_ns: u64,
    /// Acknowledgements on their way: the time at which each arrives, and its bytes.
    acknowledgements: VecDeque<(Nanos, usize)>,
    waiting: VecDeque<BufferedWrite<T>>,
    /// The last time that [`next_wake`](Self::next_wake) has returned.
    wake_at: Option<Nanos>,
}

/// Bytes for the link, which leave no earlier than `departs`. Only the last part of an item has the item.
#[derive(Debug)]
pub struct BufferedWrite<T> {
    pub departs: Nanos,
    pub bytes: usize,
    pub item: Option<T>,
}

impl<T> SendBuffer<T> {
    /// Creates an empty buffer of `size` bytes, or one without a limit.
    pub fn new(size: Option<usize>, return_ns: u64) -> Self {
        Self {
            capacity: size.map_or(usize::MAX, |size| (size as f64 * USABLE_SHARE) as usize),
            unacknowledged: 0,
            return_ns,
            acknowledgements: VecDeque::new(),
            waiting: VecDeque::new(),
            wake_at: None,
        }
    }

    /// Takes the bytes of an item if they fit, and no other item waits. Returns whether it did.
    #[inline]
    pub fn try_write(&mut self, now: Nanos, bytes: usize) -> bool {
        self.acknowledge(now);
        let fits = self.waiting.is_empty() && self.unacknowledged + bytes <= self.capacity;
        if fits {
            self.unacknowledged += bytes;
        }
        fits
    }

    /// Lets an item wait for room.
    pub fn queue(&mut self, departs: Nanos, bytes: usize, item: T) {
        self.waiting.push_back(BufferedWrite { departs, bytes, item: Some(item) });
    }

    /// Takes the next waiting bytes, if there is room. A large item leaves in parts.
    pub fn next_write(&mut self, now: Nanos) -> Option<BufferedWrite<T>> {
        self.acknowledge(now);
        if self.unacknowledged >= self.capacity {
            return None;
        }
        let first = self.waiting.front_mut()?;
        let departs = first.departs.max(now);
        let bytes = first.bytes.min(self.capacity.div_ceil(PARTS));
        first.bytes -= bytes;
        self.unacknowledged += bytes;
        let item = if first.bytes == 0 { self.waiting.pop_front()?.item } else { None };
        Some(BufferedWrite { departs, bytes, item })
    }

    /// Notes that bytes have reached the receiver.
    #[inline]
    pub fn on_arrival(&mut self, now: Nanos, bytes: usize) {
        match self.acknowledgements.back_mut() {
            Some((at, sum)) if *at == now + self.return_ns => *sum += bytes,
            _ => self.acknowledgements.push_back((now + self.return_ns, bytes)),
        }
    }

    /// Returns the time at which to call [`next_write`](Self::next_write), unless it has returned that time before.
    #[inline]
    pub fn next_wake(&mut self) -> Option<Nanos> {
        self.waiting.front()?;
        let &(at, _) = self.acknowledgements.front()?;
        (self.wake_at.replace(at) != Some(at)).then_some(at)
    }

    /// Empties the buffer, because its connection has ended.
    pub fn reset(&mut self) {
        self.unacknowledged = 0;
        self.acknowledgements.clear();
        self.waiting.clear();
    }

    #[inline]
    fn acknowledge(&mut self, now: Nanos) {
        while let Some(&(_, bytes)) = self.acknowledgements.front().filter(|(at, _)| *at <= now) {
            self.acknowledgements.pop_front();
            // Bytes that were on the link at a reset still arrive.
            self.unacknowledged = self.unacknowledged.saturating_sub(bytes);
            self.wake_at = None;
        }
    }
}

/// The number of parts that fill a buffer. It overflows by at most one.
const PARTS: usize = 32;
