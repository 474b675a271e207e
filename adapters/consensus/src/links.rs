//! Carries a library's encoded messages in frames.
//!
//! Libraries put a whole snapshot into one message, but a transport limits the size of a frame and the bytes that wait for a
//! peer. A large message therefore travels in parts, a few at a time, and later messages wait behind it as in a stream.

use std::collections::VecDeque;

use bytes::Bytes;
use quorumbench_protocols::{Config, Head, Malformed, Nanos, NodeId, Outbox, Payload, Recipients};

use crate::adapter::{Identity, contiguous};

/// A node's links to its peers.
#[derive(Debug)]
pub(crate) struct Links {
    identity: Identity,
    /// The time without an acknowledged part after which all waiting messages count as lost.
    patience: u64,
    by_id: Vec<Link>,
}

/// Two numbers of the adapter's own that travel with a message.
pub(crate) type Notes = [u64; 2];

#[derive(Debug, Default)]
struct Link {
    /// A large message, and the messages behind it.
    waiting: VecDeque<(Notes, Bytes)>,
    outgoing: Outgoing,
    incoming: Incoming,
}

/// The progress of the first waiting message.
#[derive(Debug, Default)]
struct Outgoing {
    /// The time at which it began, which tells its parts from those of other messages, even across restarts.
    began: Nanos,
    sent: usize,
    acknowledged: usize,
    acknowledged_at: Nanos,
}

#[derive(Debug, Default)]
struct Incoming {
    began: u64,
    bytes: Vec<u8>,
}

impl Links {
    pub(crate) fn new(config: &Config) -> Self {
        let count = config.voters.iter().last().map_or(0, |id| id.0 + 1);
        let by_id = (0..count).map(|_| Link::default()).collect();
        Self { identity: Identity::new(config), patience: config.election_timeout.0, by_id }
    }

    /// Sends a message to a peer, after those that were given before.
    #[inline]
    pub(crate) fn send(&mut self, now: Nanos, to: NodeId, notes: Notes, message: Bytes, out: &mut Outbox) {
        if message.len() <= MAX_IN_FLIGHT && self.by_id[to.0 as usize].waiting.is_empty() {
            send_whole(&self.identity, to, notes, message, out);
        } else {
            self.enqueue(now, to, notes, message, out);
        }
    }

    #[cold]
    fn enqueue(&mut self, now: Nanos, to: NodeId, notes: Notes, message: Bytes, out: &mut Outbox) {
        let link = &mut self.by_id[to.0 as usize];
        if !link.waiting.is_empty() && now.saturating_since(link.outgoing.acknowledged_at) > self.patience {
            link.waiting.clear();
        }
        link.waiting.push_back((notes, message));
        if link.waiting.len() == 1 {
            link.outgoing = Outgoing::new(now);
            link.send_waiting(&self.identity, to, out);
        }
    }

    /// Takes a peer's frame. Returns the message that it holds or completes.
    #[inline]
    pub(crate) fn receive(
        &mut self,
        now: Nanos,
        head: &Head,
        body: Payload,
        out: &mut Outbox,
    ) -> Result<Option<(Notes, Bytes)>, Malformed> {
        self.identity.check_sender(head)?;
        if head.kind == WHOLE {
            return Ok(Some(([head.words[0], head.words[1]], contiguous(body))));
        }
        self.receive_part(now, head, &body, out)
    }

    /// Takes a part of a message, or the answer to one.
    #[cold]
    fn receive_part(
        &mut self,
        now: Nanos,
        head: &Head,
        body: &Payload,
        out: &mut Outbox,
    ) -> Result<Option<(Notes, Bytes)>, Malformed> {
        let link = &mut self.by_id[head.from.0 as usize];
        let [first, second, began, offset, total, _] = head.words;
        match head.kind {
            PART => {
                if !link.incoming.take(began, offset, body) {
                    return Ok(None);
                }
                let received = link.incoming.bytes.len() as u64;
                let answer = self.identity.head(RECEIVED, [0, 0, began, received, 0, 0]);
                out.transmit(Recipients::One(head.from), answer, Payload::EMPTY);
                Ok((received >= total).then(|| ([first, second], std::mem::take(&mut link.incoming.bytes).into())))
            }
            RECEIVED => {
                let Outgoing { sent, acknowledged, .. } = link.outgoing;
                if began == link.outgoing.began.0 && (acknowledged + 1..=sent).contains(&(offset as usize)) {
                    link.outgoing.acknowledged = offset as usize;
                    link.outgoing.acknowledged_at = now;
                    link.send_waiting(&self.identity, head.from, out);
                }
                Ok(None)
            }
            kind => Err(Malformed { kind, what: "no frame of an adapter" }),
        }
    }

    pub(crate) fn has_peer(&self, id: NodeId) -> bool {
        self.identity.peers.contains(id)
    }
}

impl Link {
    /// Sends waiting messages, until one has too many parts in flight.
    fn send_waiting(&mut self, identity: &Identity, to: NodeId, out: &mut Outbox) {
        while let Some(([first, second], message)) = self.waiting.pop_front() {
            if message.len() <= MAX_IN_FLIGHT {
                send_whole(identity, to, [first, second], message, out);
                continue;
            }
            let Outgoing { began, sent, acknowledged, acknowledged_at } = &mut self.outgoing;
            while *sent < message.len().min(*acknowledged + MAX_IN_FLIGHT) {
                let head = identity.head(PART, [first, second, began.0, *sent as u64, message.len() as u64, 0]);
                let part = message.slice(*sent..message.len().min(*sent + PART_BYTES));
                *sent += part.len();
                out.transmit(Recipients::One(to), head, part.into());
            }
            if *acknowledged < message.len() {
                return self.waiting.push_front(([first, second], message));
            }
            self.outgoing = Outgoing::new((*acknowledged_at).max(*began + 1));
        }
    }
}

impl Outgoing {
    fn new(now: Nanos) -> Self {
        Self { began: now, sent: 0, acknowledged: 0, acknowledged_at: now }
    }
}

impl Incoming {
    /// Appends a part if it begins a message or continues this one. Returns whether it did.
    fn take(&mut self, began: u64, offset: u64, part: &Payload) -> bool {
        if offset == 0 {
            *self = Self { began, bytes: Vec::new() };
        }
        if began != self.began || offset != self.bytes.len() as u64 {
            return false;
        }
        part.pieces().iter().for_each(|piece| self.bytes.extend_from_slice(piece));
        true
    }
}

#[inline]
fn send_whole(identity: &Identity, to: NodeId, [first, second]: Notes, message: Bytes, out: &mut Outbox) {
    out.transmit(Recipients::One(to), identity.head(WHOLE, [first, second, 0, 0, 0, 0]), message.into());
}

/// Returns a node's id in a library, where ids begin at 1.
pub(crate) fn library_id(id: NodeId) -> u64 {
    u64::from(id.0) + 1
}

/// Returns the node with an id of a library.
pub(crate) fn node_id(id: u64) -> NodeId {
    NodeId((id - 1) as u32)
}

/// The kind of a frame with a whole message.
const WHOLE: u8 = 1;
/// The kind of a frame with a part of a message.
const PART: u8 = 2;
/// The kind of a frame that acknowledges parts.
const RECEIVED: u8 = 3;

const PART_BYTES: usize = 1 << 20;
/// Limit on the bytes of a message that are sent and not acknowledged.
const MAX_IN_FLIGHT: usize = 8 * PART_BYTES;
