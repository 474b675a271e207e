//! The sending end of a TCP connection: which packet leaves when, and which are taken for lost.
//!
//! The model follows Linux: selective acknowledgements, RACK and tail loss probes (RFC 8985), a retransmission timer
//! (RFC 6298) of at least 200 ms, and [`Cubic`].
//!
//! `network.loss_burst` counts packets and not time, as `netem` does, so a burst can also take the retransmissions.
//! Each lost retransmission doubles the timeout, and a connection may stall for seconds. Gossip and failure detection
//! do not use this model, and lose whole messages instead.

use std::collections::VecDeque;

use quorumbench_protocols::Nanos;

use super::congestion::Cubic;

/// A transmission of a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Packet {
    /// The place in the order of sending.
    pub(super) number: u64,
    pub(super) segment: Segment,
    pub(super) sent: Nanos,
    /// [`Nanos::NEVER`] if the link loses the packet. The sender reads it only to decode an acknowledgement.
    pub(super) arrives: Nanos,
}

/// A part of the stream, by the offsets of its bytes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) start: u64,
    pub(super) end: u64,
}

impl Segment {
    pub(super) fn bytes(self) -> u64 {
        self.end - self.start
    }
}

/// The state of a sender. After each event, call [`next_packet`](Self::next_packet) and [`sent`](Self::sent) in turn.
#[derive(Debug)]
pub(super) struct Sender {
    /// Bytes that the node has written.
    pub(super) written: u64,
    /// The first byte that was never sent.
    pub(super) unsent: u64,
    next_number: u64,
    /// Packets of which nothing is known, in the order of sending.
    in_flight: VecDeque<Packet>,
    /// Packets that a later one has overtaken. They still count as in flight.
    overtaken: VecDeque<Packet>,
    /// Packets that are taken for lost, and not sent again yet.
    lost: VecDeque<Packet>,
    /// The latest packet that was acknowledged.
    acknowledged: u64,
    most_in_flight: usize,
    congestion: Cubic,
    /// The last time that the window held data back.
    limited_at: Option<Nanos>,
    recovery: Option<Recovery>,
    /// Set if the next packet leaves whatever the window says.
    is_forced: bool,
    has_seen_reordering: bool,
    round_trip_ns: u64,
    deviation_ns: u64,
    /// The time of the last acknowledgement, or of the first packet after it.
    timer_from: Nanos,
    has_probed: bool,
    /// Timeouts since the last acknowledgement.
    backoffs: u32,
}

/// The time after a loss, in which further losses do not shrink the window again.
#[derive(Clone, Copy, Debug)]
struct Recovery {
    /// The first packet that was sent in it. Its acknowledgement ends the recovery.
    first: u64,
    /// The packet whose loss began it, and the window before, in case that packet was only late.
    cause: Packet,
    before: Cubic,
}

/// Linux's shortest retransmission timeout above the round trip, and its longest delay of an acknowledgement.
const MIN_TIMEOUT_NS: u64 = 200_000_000;
const MAX_BACKOFFS: u32 = 9;
/// Later packets that show a loss at once, unless the link is known to reorder (RFC 5681, section 3.2).
const DUPLICATES: u64 = 3;

impl Sender {
    pub(super) fn new(round_trip_ns: u64) -> Self {
        Self {
            written: 0,
            unsent: 0,
            next_number: 0,
            in_flight: VecDeque::new(),
            overtaken: VecDeque::new(),
            lost: VecDeque::new(),
            acknowledged: 0,
            most_in_flight: 0,
            congestion: Cubic::warm(f64::INFINITY, round_trip_ns),
            limited_at: None,
            recovery: None,
            is_forced: false,
            has_seen_reordering: false,
            round_trip_ns,
            deviation_ns: 0,
            timer_from: Nanos::ZERO,
            has_probed: false,
            backoffs: 0,
        }
    }

    /// Fits the first window to a path that carries so many packets in a second.
    pub(super) fn warm_up(&mut self, packets_per_s: f64) {
        self.congestion = Cubic::warm(packets_per_s, self.round_trip_ns);
    }

    /// Returns the next packet, of at most `max_bytes`, if the window has room. Lost segments come first.
    pub(super) fn next_packet(&mut self, now: Nanos, max_bytes: u64) -> Option<Packet> {
        let is_forced = std::mem::take(&mut self.is_forced);
        if !self.has_data() {
            return None;
        }
        if !is_forced && !self.congestion.has_room(self.outstanding()) {
            self.limited_at = Some(now);
            return None;
        }
        let segment = self.lost.pop_front().map_or_else(|| self.take_unsent(max_bytes), |packet| packet.segment);
        self.next_number += 1;
        Some(Packet { number: self.next_number, segment, sent: now, arrives: Nanos::NEVER })
    }

    /// Returns the next bytes for a link that loses none, which need no acknowledgement.
    pub(super) fn next_burst(&mut self, now: Nanos, max_bytes: u64) -> Option<Packet> {
        let segment = (self.unsent < self.written).then(|| self.take_unsent(max_bytes))?;
        Some(Packet { number: 0, segment, sent: now, arrives: Nanos::NEVER })
    }

    pub(super) fn has_data(&self) -> bool {
        !self.lost.is_empty() || self.unsent < self.written
    }

    /// Forgets the bytes that were never sent. Returns the new end of the stream.
    pub(super) fn discard_unsent(&mut self) -> u64 {
        self.written = self.unsent;
        self.written
    }

    fn take_unsent(&mut self, max_bytes: u64) -> Segment {
        let start = self.unsent;
        self.unsent = self.written.min(start + max_bytes);
        Segment { start, end: self.unsent }
    }

    pub(super) fn sent(&mut self, packet: Packet) {
        if self.outstanding() == 0 {
            self.timer_from = packet.sent;
        }
        self.in_flight.push_back(packet);
        self.most_in_flight = self.most_in_flight.max(self.outstanding());
    }

    /// Handles the acknowledgement of `packet`, which also reports all others that had arrived by then.
    pub(super) fn on_acknowledgement(&mut self, now: Nanos, packet: Packet) {
        let has_arrived = |other: &Packet| other.arrives <= packet.arrives;
        let before = self.outstanding();
        self.has_seen_reordering |= packet.number < self.acknowledged;
        self.acknowledged = self.acknowledged.max(packet.number);
        let earlier = self.in_flight.partition_point(|other| other.number <= packet.number);
        self.overtaken.extend(self.in_flight.drain(..earlier));
        self.overtaken.retain(|other| !has_arrived(other));
        self.lost.retain(|other| !has_arrived(other));
        let sample_ns = now.saturating_since(packet.sent);
        self.deviation_ns = (3 * self.deviation_ns + self.round_trip_ns.abs_diff(sample_ns)) / 4;
        self.round_trip_ns = (7 * self.round_trip_ns + sample_ns) / 8;
        (self.timer_from, self.has_probed, self.backoffs) = (now, false, 0);
        let is_limited = self.limited_at.is_some_and(|at| now <= at + 2 * self.round_trip_ns);
        if is_limited && (self.recovery.is_none() || self.congestion.is_in_slow_start()) {
            self.congestion.grow(now, before - self.outstanding(), self.round_trip_ns);
        }
        match self.recovery {
            Some(recovery) if has_arrived(&recovery.cause) => {
                (self.congestion, self.recovery) = (recovery.before, None);
            }
            Some(recovery) if packet.number >= recovery.first && self.lost.is_empty() => self.recovery = None,
            _ => {}
        }
        self.find_losses(now);
    }

    /// Acts on the timer, if its [deadline](Self::deadline) has come.
    pub(super) fn on_time(&mut self, now: Nanos) {
        self.find_losses(now);
        if now >= self.timeout_at() {
            let all = self.overtaken.drain(..).chain(self.in_flight.drain(..));
            self.lost.extend(all);
            self.lost.make_contiguous().sort_by_key(|packet| packet.segment.start);
            self.recover(self.lost[0]);
            self.congestion.on_timeout();
            (self.timer_from, self.backoffs) = (now, MAX_BACKOFFS.min(self.backoffs + 1));
        } else if now >= self.probe_at() {
            // The probe is new data if there is any, or else the last packet again (RFC 8985, section 7.3).
            if self.unsent == self.written {
                self.lost.extend(self.in_flight.pop_back());
            }
            (self.timer_from, self.has_probed, self.is_forced) = (now, true, true);
        }
    }

    /// The time at which a packet is taken for lost, or probed for, if no acknowledgement comes.
    #[inline]
    pub(super) fn deadline(&self) -> Nanos {
        let lost_at = self.overtaken.front().map_or(Nanos::NEVER, |packet| self.lost_at(packet));
        lost_at.min(self.probe_at()).min(self.timeout_at())
    }

    fn find_losses(&mut self, now: Nanos) {
        while let Some(&packet) = self.overtaken.front().filter(|packet| self.lost_at(packet) <= now) {
            self.overtaken.pop_front();
            self.lost.push_back(packet);
            self.recover(packet);
        }
    }

    fn recover(&mut self, cause: Packet) {
        if self.recovery.is_none() {
            self.recovery = Some(Recovery { first: self.next_number + 1, cause, before: self.congestion });
            self.congestion.on_loss(self.most_in_flight);
            self.is_forced = true;
        }
    }

    /// The time at which a packet that was overtaken counts as lost (RFC 8985, section 6.2).
    fn lost_at(&self, packet: &Packet) -> Nanos {
        if self.has_seen_reordering {
            packet.sent + 2 * self.round_trip_ns
        } else if self.recovery.is_some() || packet.number + DUPLICATES <= self.acknowledged {
            Nanos::ZERO
        } else {
            packet.sent + self.round_trip_ns + self.round_trip_ns / 4
        }
    }

    /// The time of the tail loss probe (RFC 8985, section 7.2).
    fn probe_at(&self) -> Nanos {
        let may_probe = !self.has_probed && self.recovery.is_none() && self.overtaken.is_empty();
        let Some(last) = self.in_flight.back().filter(|_| may_probe) else { return Nanos::NEVER };
        // The acknowledgement of a single packet may be delayed.
        let extra_ns = if self.in_flight.len() == 1 { MIN_TIMEOUT_NS } else { MIN_TIMEOUT_NS / 100 };
        (last.sent.max(self.timer_from) + 2 * self.round_trip_ns + extra_ns).min(Nanos(self.timeout_at().0 - 1))
    }

    fn timeout_at(&self) -> Nanos {
        let timeout_ns = self.round_trip_ns + MIN_TIMEOUT_NS.max(4 * self.deviation_ns);
        if self.outstanding() == 0 { Nanos::NEVER } else { self.timer_from + (timeout_ns << self.backoffs) }
    }

    fn outstanding(&self) -> usize {
        self.in_flight.len() + self.overtaken.len()
    }
}
