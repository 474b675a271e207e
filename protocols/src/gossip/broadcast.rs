//! Blind push of any number of updates: a node passes each on a fixed number of times, and then keeps one bit of it.
//!
//! - *Eager push* forwards an update when it arrives, to random nodes or to all peers of a mesh (Leitão et al., *Epidemic
//!   Broadcast Trees*, SRDS 2007, section 2; libp2p's *gossipsub v1.0*, "Message Processing").
//!   With IDONTWANT, a node tells its mesh about a new update before it validates it, and peers skip their copies (*gossipsub
//!   v1.2*, "IDONTWANT Message").
//! - In *rounds*, updates share messages of a limited size, and those that were sent least often go first (Das et al., *SWIM*,
//!   DSN 2002, section 4.1), as in memberlist.
//!
//! The node has no timers. Its driver passes new updates to [`forward`](Broadcaster::forward) or
//! [`enqueue`](Broadcaster::enqueue) once they are validated, and calls [`round`](Broadcaster::round) while there is a backlog.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::choice::Candidates;
use super::message::Message;
use crate::io::Outbox;
use crate::prng::Prng;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, Payload, Recipients, reject};

/// The settings that all nodes share.
#[derive(Clone, Copy, Debug)]
pub struct BroadcastRules {
    pub nodes: u32,
    pub group: u16,
    pub fanout: usize,
    /// Nodes that an origin sends to, whatever its view, as with gossipsub's flood publishing; 0 to forward like any node.
    pub origin_fanout: usize,
    /// True if the nodes of a mesh send IDONTWANT.
    pub idontwant: bool,
    /// Rounds in which a node sends each update.
    pub rounds: usize,
    /// Most bytes to one partner in a round, head included.
    pub max_message: Option<usize>,
    /// The numbers of all updates are below this. It bounds the memory that a frame can make a node use.
    pub max_updates: u32,
}

/// An update at one node.
#[derive(Clone, Debug)]
pub struct BroadcastUpdate {
    pub number: u32,
    /// The time at which it was due at its origin.
    pub due: Nanos,
    /// Links that it has crossed by eager push.
    pub hops: u32,
    /// `None` at the origin.
    from: Option<NodeId>,
    /// The prefix and the payload, as all messages carry them.
    entry: Payload,
}

/// A node that pushes updates blindly.
#[derive(Clone, Debug)]
pub struct Broadcaster {
    id: NodeId,
    /// The only nodes that it may talk to; `None` for all.
    view: Option<Vec<u32>>,
    prng: Prng,
    /// A bit for each update that has arrived.
    seen: Vec<u64>,
    /// Entries that wait for a round, by the rounds that they have had, and then by their numbers.
    backlog: BTreeMap<(usize, u32), Payload>,
    /// For each update that is not forwarded yet, the peers that have sent IDONTWANT.
    unwanted: BTreeMap<u32, Vec<u32>>,
    partners: Vec<u32>,
}

impl BroadcastUpdate {
    /// Bytes before each payload: the update's number, its length, and its due time.
    pub const PREFIX_BYTES: usize = 16;

    /// Creates an update at its origin.
    pub fn new(number: u32, due: Nanos, payload: &Bytes) -> Self {
        let prefix = u128::from(number) | u128::from(payload.len() as u32) << 32 | u128::from(due.0) << 64;
        let entry = [Bytes::from_owner(prefix.to_le_bytes()), payload.clone()].into_iter().collect();
        Self { number, due, hops: 0, from: None, entry }
    }

    /// Replaces `updates` by those of a frame, without copying their payloads.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends.
    pub fn read_all(frame: &Frame, rules: &BroadcastRules, updates: &mut Vec<Self>) -> Result<(), Malformed> {
        updates.clear();
        Self::read(frame, rules, updates).map_err(|what| Malformed { kind: frame.head.kind, what })
    }

    fn read(frame: &Frame, rules: &BroadcastRules, updates: &mut Vec<Self>) -> Result<(), &'static str> {
        let [to, from, hops, ..] = frame.head.words;
        reject(frame.head.kind != UPDATES || frame.head.group != rules.group, "not a message of this broadcast")?;
        reject(to.max(from) >= rules.nodes.into() || hops > rules.nodes.into(), "a number is out of range")?;
        frame.check(0, true)?;
        let total = frame.head.body_len as usize;
        let mut reader = Reader { pieces: frame.body.pieces(), offset: 0 };
        let mut left = total;
        while left > 0 {
            reject(left < Self::PREFIX_BYTES, "the body ends within a prefix")?;
            let prefix = reader.prefix();
            let number = prefix as u32;
            let bytes = Self::PREFIX_BYTES + (prefix >> 32) as u32 as usize;
            reject(bytes > left, "the body ends within an update")?;
            reject(number >= rules.max_updates, "a number is out of range")?;
            let entry = if bytes == total { frame.body.clone() } else { reader.take(bytes) };
            let from = Some(Message::sender(&frame.head));
            updates.push(Self { number, due: Nanos((prefix >> 64) as u64), hops: hops as u32, from, entry });
            left -= bytes;
        }
        Ok(())
    }

    /// Returns whether a frame that this node sends begins with the update of this number.
    pub fn is_carried_by(number: u32, frame: &Frame) -> bool {
        frame.head.kind == UPDATES && Reader { pieces: frame.body.pieces(), offset: 0 }.prefix() as u32 == number
    }

    pub fn is_at_origin(&self) -> bool {
        self.from.is_none()
    }
}

impl Broadcaster {
    /// Most bytes of a body with several updates if the rules set no limit. A round then sends as many messages as it needs.
    pub const MAX_USUAL_BODY: usize = 64 << 10;

    pub fn new(id: NodeId, view: Option<&[u32]>, seed: u64) -> Self {
        Self {
            id,
            view: view.map(Vec::from),
            prng: Prng::new(seed),
            seen: Vec::new(),
            backlog: BTreeMap::new(),
            unwanted: BTreeMap::new(),
            partners: Vec::new(),
        }
    }

    /// Records an update. Returns whether it is new.
    pub fn learn(&mut self, update: &BroadcastUpdate) -> bool {
        let is_new = !self.has_seen(update.number);
        let word = update.number as usize / 64;
        if word >= self.seen.len() {
            self.seen.resize(word + 1, 0);
        }
        self.seen[word] |= 1 << (update.number % 64);
        is_new
    }

    fn has_seen(&self, number: u32) -> bool {
        self.seen.get(number as usize / 64).is_some_and(|word| word & 1 << (number % 64) != 0)
    }

    /// Sends IDONTWANT for a new update to all peers but its sender, if the rules ask for that.
    ///
    /// An announcement is a header of 64 B, which overtakes waiting copies. For small updates it can cost more than it
    /// saves, which is why real clients use it only above a size.
    pub fn announce(&mut self, rules: &BroadcastRules, update: &BroadcastUpdate, out: &mut Outbox) {
        let Some(from) = update.from.filter(|_| rules.idontwant) else { return };
        self.unwanted.entry(update.number).or_default();
        for &to in self.view.iter().flatten().filter(|&&to| to != from.0) {
            let words = [to.into(), self.id.0.into(), update.number.into(), 0, 0, 0];
            let head = Head { kind: IDONTWANT, group: rules.group, from: self.id, words, ..Head::default() };
            out.transmit(Recipients::One(NodeId(to)), head, Payload::EMPTY);
        }
    }

    pub const fn is_idontwant(head: &Head) -> bool {
        head.kind == IDONTWANT
    }

    /// Handles IDONTWANT. Returns the update's number, so that the driver can withdraw a copy that still waits to be sent.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends.
    pub fn on_idontwant(&mut self, rules: &BroadcastRules, frame: &Frame) -> Result<u32, Malformed> {
        let [_, from, number, ..] = frame.head.words;
        let check = || {
            reject(!rules.idontwant || frame.head.group != rules.group, "not a message of this broadcast")?;
            reject(from >= rules.nodes.into() || number >= rules.max_updates.into(), "a number is out of range")?;
            frame.check(0, false)
        };
        check().map_err(|what| Malformed { kind: IDONTWANT, what })?;
        let (from, number) = (from as u32, number as u32);
        let is_pending = !self.has_seen(number) || self.unwanted.contains_key(&number);
        if is_pending && self.view.as_ref().is_some_and(|view| view.contains(&from)) {
            let peers = self.unwanted.entry(number).or_default();
            peers.extend((!peers.contains(&from)).then_some(from));
        }
        Ok(number)
    }

    /// Sends a new update on at once, but never back to its sender.
    pub fn forward(&mut self, rules: &BroadcastRules, update: &BroadcastUpdate, out: &mut Outbox) {
        if update.is_at_origin() && rules.origin_fanout > 0 {
            let view = self.view.take();
            self.choose_partners(rules, rules.origin_fanout, None);
            self.view = view;
        } else {
            self.choose_partners(rules, rules.fanout, update.from);
        }
        if let Some(peers) = self.unwanted.remove(&update.number) {
            self.partners.retain(|partner| !peers.contains(partner));
        }
        self.send(rules, &update.entry, update.hops + 1, 1, out);
    }

    /// Keeps a new update for the next rounds.
    pub fn enqueue(&mut self, update: BroadcastUpdate) {
        self.backlog.insert((0, update.number), update.entry);
    }

    /// Sends as much of the backlog as fits into a message, to new partners.
    ///
    /// Updates that were sent least often go first. In a tie the oldest goes first, whereas memberlist prefers the
    /// newest.
    pub fn round(&mut self, rules: &BroadcastRules, out: &mut Outbox) {
        self.choose_partners(rules, rules.fanout, None);
        let max_body = rules.max_message.map_or(Self::MAX_USUAL_BODY, |bytes| bytes.saturating_sub(Head::BYTES));
        let mut sent = Vec::new();
        while !self.backlog.is_empty() && (sent.is_empty() || rules.max_message.is_none()) {
            let first = sent.len();
            let mut bytes = 0;
            while let Some(next) = self.backlog.first_entry() {
                bytes += next.get().len();
                if bytes > max_body && sent.len() > first {
                    break;
                }
                sent.push(next.remove_entry());
            }
            let body = sent[first..].iter().flat_map(|(_, entry)| entry.pieces()).cloned().collect();
            self.send(rules, &body, 0, sent.len() - first, out);
        }
        for ((rounds, number), entry) in sent {
            if rounds + 1 < rules.rounds {
                self.backlog.insert((rounds + 1, number), entry);
            }
        }
    }

    /// Returns the number of updates that wait for a round.
    pub fn backlog(&self) -> usize {
        self.backlog.len()
    }

    /// Returns the number of updates in a message that a node has sent.
    pub fn updates_in(head: &Head) -> u64 {
        head.words[3]
    }

    fn choose_partners(&mut self, rules: &BroadcastRules, count: usize, except: Option<NodeId>) {
        let candidates = Candidates { node: self.id.0, nodes: rules.nodes, places: None, view: self.view.as_deref() };
        self.partners.clear();
        self.partners.extend(except.map(|node| node.0));
        for _ in 0..count {
            let Some(partner) = candidates.draw(&self.partners, |_| false, &mut self.prng) else { break };
            self.partners.push(partner);
        }
        if except.is_some() {
            self.partners.swap_remove(0);
        }
    }

    fn send(&self, rules: &BroadcastRules, body: &Payload, hops: u32, updates: usize, out: &mut Outbox) {
        for &to in &self.partners {
            let words = [to.into(), self.id.0.into(), hops.into(), updates as u64, 0, 0];
            let head = Head { kind: UPDATES, group: rules.group, from: self.id, words, ..Head::default() };
            out.transmit(Recipients::One(NodeId(to)), head, body.clone());
        }
    }
}

/// A position in a body. Slicing the body itself would walk through all earlier pieces for each update.
struct Reader<'a> {
    pieces: &'a [Bytes],
    /// Bytes of the first piece that were taken.
    offset: usize,
}

impl Reader<'_> {
    /// Returns the next prefix, which must be whole, and leaves it in place.
    fn prefix(&self) -> u128 {
        let first = &self.pieces[0][self.offset..];
        if let Some(&prefix) = first.first_chunk() {
            return u128::from_le_bytes(prefix);
        }
        let mut bytes = first.iter().chain(self.pieces[1..].iter().flatten());
        u128::from_le_bytes(std::array::from_fn(|_| bytes.next().copied().unwrap_or_default()))
    }

    /// Takes so many bytes, which must be there.
    fn take(&mut self, mut bytes: usize) -> Payload {
        let mut parts = Vec::new();
        while bytes > 0 {
            let end = self.pieces[0].len().min(self.offset + bytes);
            parts.push(self.pieces[0].slice(self.offset..end));
            bytes -= end - self.offset;
            self.offset = end;
            if end == self.pieces[0].len() {
                *self = Self { pieces: &self.pieces[1..], offset: 0 };
            }
        }
        parts.into_iter().collect()
    }
}

/// The kinds of frames. They follow those of [`Message`].
const UPDATES: u8 = 15;
const IDONTWANT: u8 = 16;

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: BroadcastRules = BroadcastRules {
        nodes: 9,
        group: 0,
        fanout: 3,
        origin_fanout: 0,
        idontwant: false,
        rounds: 2,
        max_message: None,
        max_updates: 99,
    };

    fn update(number: u32) -> BroadcastUpdate {
        BroadcastUpdate::new(number, Nanos(7), &Bytes::from_static(b"news"))
    }

    fn read(frame: &Frame) -> Result<Vec<BroadcastUpdate>, Malformed> {
        let mut updates = Vec::new();
        BroadcastUpdate::read_all(frame, &RULES, &mut updates).map(|()| updates)
    }

    fn round(node: &mut Broadcaster, rules: &BroadcastRules) -> Frame {
        let mut out = Outbox::default();
        node.round(rules, &mut out);
        assert_eq!(out.transmits.len(), rules.fanout);
        let sent = out.transmits.remove(0);
        Frame { head: sent.head, body: sent.body }
    }

    #[test]
    fn a_mesh_forwards_to_all_peers_but_the_sender_and_an_origin_may_go_beyond_it() {
        let recipients = |from: Option<u32>, origin_fanout| {
            let mut out = Outbox::default();
            let update = BroadcastUpdate { from: from.map(NodeId), ..update(0) };
            Broadcaster::new(NodeId(0), Some(&[1, 2, 3]), 1).forward(
                &BroadcastRules { origin_fanout, ..RULES },
                &update,
                &mut out,
            );
            let mut all: Vec<u32> = out.transmits.iter().map(|sent| Message::recipient(&sent.head).0).collect();
            all.sort_unstable();
            all
        };
        assert_eq!(recipients(Some(2), 8), [1, 3]);
        assert_eq!(recipients(None, 0), [1, 2, 3]);
        assert_eq!(recipients(None, 8), [1, 2, 3, 4, 5, 6, 7, 8]);
    }

    #[test]
    fn a_peer_that_sent_idontwant_gets_no_copy_and_a_late_one_is_not_kept() {
        let rules = BroadcastRules { idontwant: true, ..RULES };
        let from = |node| BroadcastUpdate { from: Some(NodeId(node)), ..update(5) };
        let mut out = Outbox::default();
        Broadcaster::new(NodeId(2), Some(&[0, 7]), 1).announce(&rules, &from(7), &mut out);
        let sent = out.transmits.pop().filter(|_| out.transmits.is_empty()).expect("one for node 0 alone");
        let idontwant = Frame { head: sent.head, body: sent.body };

        let mut node = Broadcaster::new(NodeId(0), Some(&[1, 2, 3]), 1);
        assert_eq!(node.on_idontwant(&rules, &idontwant), Ok(5));
        assert!(node.learn(&from(1)));
        node.forward(&rules, &from(1), &mut out);
        assert!(out.transmits.iter().map(|sent| Message::recipient(&sent.head).0).eq([3]));
        assert!(node.on_idontwant(&rules, &idontwant).is_ok() && node.unwanted.is_empty());
        for refusing in [RULES, BroadcastRules { max_updates: 5, ..rules }] {
            assert!(node.on_idontwant(&refusing, &idontwant).is_err());
        }
    }

    #[test]
    fn section_4_1_updates_that_were_sent_least_often_go_first() {
        let rules = BroadcastRules { max_message: Some(Head::BYTES + 2 * 20), ..RULES };
        let mut node = Broadcaster::new(NodeId(0), None, 1);
        (0..3).for_each(|number| node.enqueue(update(number)));
        for expected in [[0, 1], [2, 0], [1, 2]] {
            let updates = read(&round(&mut node, &rules)).expect("a valid frame");
            assert_eq!(updates.iter().map(|update| update.number).collect::<Vec<_>>(), expected);
        }
        assert_eq!(node.backlog(), 0);
    }

    #[test]
    fn a_body_reads_the_same_in_any_pieces_and_a_damaged_one_never_panics() {
        let mut node = Broadcaster::new(NodeId(0), None, 1);
        (0..5).for_each(|number| node.enqueue(update(number)));
        let Frame { head, body } = round(&mut node, &RULES);
        let mut prng = Prng::new(1);
        let mut refused = 0;
        for case in 0..2000 {
            let mut bytes: Vec<u8> = body.pieces().iter().flatten().copied().collect();
            let is_damaged = case % 2 == 1;
            if is_damaged {
                bytes[prng.below(100) as usize] = prng.next_u64() as u8;
            }
            let bytes = Bytes::from(bytes);
            let body = bytes.chunks(1 + prng.below(40) as usize).map(|piece| bytes.slice_ref(piece)).collect();
            match read(&Frame { head, body }) {
                Err(_) if is_damaged => refused += 1,
                Ok(updates) if is_damaged => assert_eq!(updates.iter().map(|it| it.entry.len()).sum::<usize>(), 100),
                whole => assert!(
                    whole.expect("a valid frame").into_iter().map(|it| it.entry).eq((0..5).map(|it| update(it).entry))
                ),
            }
        }
        assert!(refused > 200, "{refused}");
    }
}
