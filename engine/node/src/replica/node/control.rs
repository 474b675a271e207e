//! The frames that take a replica's control connections, where they do not wait behind batches.
//!
//! A protocol's own heartbeats cannot go there: one that overtook an append would look like a loss. So a node sends a heartbeat
//! of this layer to each follower, or to its leader, that was silent for a whole interval. If both agree on who leads, the peer
//! responds, and each takes the other's frame as a sign of life. While a protocol's frames arrive in time, none is sent.
//!
//! Where followers send batches too, a group's acknowledgements and votes take these connections as well.

use std::time::Duration;

use quorumbench_protocols::{Frame, Head, Leadership, Nanos, NodeId, Payload, PeerSet, Recipients, Transmit};

use crate::relays::Report;

/// The heartbeats of one node, and the choice of its other control frames.
#[derive(Debug)]
pub struct Control {
    interval_ns: u64,
    check_at: Nanos,
    /// The followers, or the leader, from which the protocol has had no frame since the last check.
    silent: PeerSet,
    /// The peers that get a heartbeat at the end of the turn, and those that get a response.
    to_ask: PeerSet,
    to_answer: PeerSet,
    pub(super) takes_acknowledgements: bool,
    /// True if the protocol's frames must stay behind a payload of its own: from the turn that sends one, until this node
    /// follows a leader.
    has_sent_payload: bool,
    pub(super) transmits: Vec<Transmit>,
}

impl Control {
    /// Creates the state for a protocol with this interval between heartbeats.
    pub fn new(interval: Duration, takes_acknowledgements: bool) -> Self {
        Self {
            interval_ns: interval.as_nanos() as u64,
            check_at: Nanos::ZERO,
            silent: PeerSet::EMPTY,
            to_ask: PeerSet::EMPTY,
            to_answer: PeerSet::EMPTY,
            takes_acknowledgements,
            has_sent_payload: false,
            transmits: Vec::new(),
        }
    }

    /// Notes the peers that have sent a frame.
    #[inline]
    pub(super) fn hear(&mut self, inbox: &[Frame]) {
        if self.silent.is_empty() {
            return;
        }
        for frame in inbox.iter().filter(|frame| is_of_protocol(&frame.head)) {
            self.silent = self.silent.without(frame.head.from);
        }
    }

    /// Looks for silent peers. It is called when the protocol's timer fires, and so needs no timer of its own.
    pub(super) fn check(&mut self, now: Nanos, leadership: Leadership) {
        if now < self.check_at {
            return;
        }
        self.check_at = now.later(self.interval_ns / 2);
        self.to_ask = std::mem::replace(&mut self.silent, leadership.peers());
    }

    /// Takes a heartbeat, and returns whether it is a sign of life: it is only if both ends agree on who leads.
    pub(super) fn on_heartbeat(&mut self, head: &Head, leadership: Leadership) -> bool {
        let agrees = leadership.peers().contains(head.from) && head.flags & OF_LEADER != role(leadership);
        if agrees && head.flags & RESPONSE == 0 {
            self.to_answer = self.to_answer.with(head.from);
        }
        agrees
    }

    #[inline]
    pub(super) fn has_heartbeats_due(&self) -> bool {
        !(self.to_ask | self.to_answer).is_empty()
    }

    #[cold]
    pub(super) fn send_heartbeats(&mut self, from: NodeId, group: u16, leadership: Leadership) {
        for (due, kind) in [(&mut self.to_ask, 0), (&mut self.to_answer, RESPONSE)] {
            let to: PeerSet = std::mem::take(due).iter().filter(|&id| leadership.peers().contains(id)).collect();
            if !to.is_empty() {
                let head = Head { kind: HEARTBEAT, flags: role(leadership) | kind, from, group, ..Head::default() };
                self.transmits.push(Transmit { to: Recipients::Peers(to), head, body: Payload::EMPTY });
            }
        }
    }

    /// Takes the reports of relays out of a turn's frames, and the protocol's frames unless they follow a payload.
    #[inline(never)]
    pub(super) fn divert(&mut self, transmits: &mut Vec<Transmit>, follows_leader: bool) {
        let has_payload = transmits.iter().any(|sent| is_of_protocol(&sent.head) && !sent.body.is_empty());
        self.has_sent_payload = has_payload || self.has_sent_payload && !follows_leader;
        let overtakes = self.takes_acknowledgements && !self.has_sent_payload;
        let is_control =
            |sent: &mut Transmit| overtakes && is_of_protocol(&sent.head) || Report::read(&sent.head).is_some();
        self.transmits.extend(transmits.extract_if(.., is_control));
    }
}

/// Returns whether a frame is a heartbeat of this layer.
#[inline]
pub fn is_heartbeat(head: &Head) -> bool {
    head.kind == HEARTBEAT
}

/// Returns the flag of a sender with this leadership.
fn role(leadership: Leadership) -> u8 {
    if matches!(leadership, Leadership::Leads(_)) { OF_LEADER } else { 0 }
}

fn is_of_protocol(head: &Head) -> bool {
    head.kind < Head::FIRST_FOREIGN_KIND
}

const HEARTBEAT: u8 = Head::FIRST_FOREIGN_KIND + 0x30;
/// The flags of a heartbeat.
const OF_LEADER: u8 = 1;
const RESPONSE: u8 = 2;
