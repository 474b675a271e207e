//! Client sessions: which of a client's batches were applied, and their results, so that each is applied at most once.
//!
//! Sessions are part of the replicated state, hence equal on every replica (Ongaro's thesis, section 6.3). A resent batch
//! that was already applied changes nothing, whoever leads by then, and its client receives the same results again.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};

use super::results::{KeptResults, Results};
use crate::load::batch::BatchHead;

/// The sessions of all clients.
#[derive(Debug, Default)]
pub struct Sessions {
    /// Sessions in the order of their clients.
    clients: Vec<Session>,
}

/// The batches of one client, from the first one it may still ask about.
#[derive(Debug, Default)]
struct Session {
    client: u32,
    /// Batches below this sequence are settled: the client has their answers.
    settled: u64,
    /// The sequence after the highest one applied. Most batches arrive in order, and only raise it.
    next: u64,
    /// The sequences from `settled` to `next` that are not applied, ascending.
    gaps: VecDeque<Range<u64>>,
    /// Results that are not empty, kept until their batch is settled.
    results: KeptResults,
}

/// The state of a batch in its client's session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Seen {
    /// Not applied.
    New,
    /// Applied, with these results.
    Applied(Bytes),
    /// Applied or given up, and the client knows: no answer is expected.
    Settled,
}

impl Sessions {
    /// Looks up a batch by its head.
    #[inline]
    pub fn seen(&self, head: &BatchHead) -> Seen {
        self.seen_of(head.client, head.sequence)
    }

    /// Looks up a batch by client and sequence.
    #[inline]
    pub(crate) fn seen_of(&self, client: u32, sequence: u64) -> Seen {
        match self.find(client).map(|at| &self.clients[at]) {
            Ok(session) if !session.is_new(sequence) => session.seen_before(sequence),
            _ => Seen::New,
        }
    }

    /// Returns whether a batch is neither applied nor settled.
    #[inline(always)]
    pub(super) fn is_new(&self, client: u32, sequence: u64) -> bool {
        let Ok(at) = self.find(client) else { return true };
        self.clients[at].is_new(sequence)
    }

    /// Marks a new batch as applied. Returns `false`, and changes nothing, if it is not new.
    #[inline(always)]
    pub(super) fn mark_new(&mut self, head: &BatchHead) -> bool {
        let session = self.open(head.client);
        let is_new = session.is_new(head.sequence);
        if is_new {
            session.settle(head.settled());
            session.mark(head.sequence);
        }
        is_new
    }

    /// Marks a batch as applied if it directly follows the last one that was, and returns whether it does.
    #[inline(always)]
    pub(super) fn mark_next(&mut self, head: &BatchHead) -> bool {
        let Ok(at) = self.find(head.client) else { return false };
        let session = &mut self.clients[at];
        let is_next = head.sequence == session.next && head.sequence >= session.settled;
        if is_next {
            session.settle(head.settled());
            session.mark(head.sequence);
        }
        is_next
    }

    /// Returns the sequence from which on all of a client's batches are new.
    #[inline(always)]
    pub(super) fn new_from(&self, client: u32) -> u64 {
        self.find(client).map_or(0, |at| self.clients[at].next.max(self.clients[at].settled))
    }

    /// Marks consecutive batches as applied, which directly follow the client's last one. It no longer awaits those below `settled`.
    #[inline]
    pub(super) fn mark_all(&mut self, client: u32, sequences: &Range<u64>, settled: u64) {
        let session = self.open(client);
        debug_assert_eq!(session.next, sequences.start);
        session.settle(settled);
        session.next = sequences.end;
    }

    /// Returns the index of a client's session, or else the index to insert it at. Clients mostly have consecutive ids.
    #[inline(always)]
    fn find(&self, client: u32) -> Result<usize, usize> {
        let guess = client.wrapping_sub(self.clients.first().map_or(0, |first| first.client)) as usize;
        if self.clients.get(guess).is_some_and(|session| session.client == client) {
            Ok(guess)
        } else {
            self.search(client)
        }
    }

    #[cold]
    fn search(&self, client: u32) -> Result<usize, usize> {
        self.clients.binary_search_by_key(&client, |session| session.client)
    }

    /// Returns a client's session, which begins now if there was none.
    #[inline(always)]
    fn open(&mut self, client: u32) -> &mut Session {
        let at = self.find(client).unwrap_or_else(|at| self.insert(at, client));
        &mut self.clients[at]
    }

    #[cold]
    fn insert(&mut self, at: usize, client: u32) -> usize {
        self.clients.insert(at, Session { client, ..Session::default() });
        at
    }

    /// Marks a batch as applied, and keeps `results` in case it is sent again.
    pub fn apply(&mut self, head: &BatchHead, results: Bytes) {
        let session = self.open(head.client);
        session.settle(head.settled());
        session.mark(head.sequence);
        if !results.is_empty() {
            session.results.add(Results::of_one(head.sequence, results));
        }
    }

    /// Keeps the results of a client's batches in case they are sent again.
    #[inline]
    pub(super) fn keep(&mut self, client: u32, results: Results) {
        self.open(client).results.add(results);
    }

    /// Forgets the batches that this one's client no longer awaits.
    pub(super) fn settle(&mut self, head: &BatchHead) {
        self.open(head.client).settle(head.settled());
    }

    /// Appends all sessions. Every snapshot contains them: otherwise a batch resent after one would be applied again.
    pub fn encode(&self, out: &mut BytesMut) {
        out.put_u32_le(self.clients.len() as u32);
        for session in &self.clients {
            out.put_u32_le(session.client);
            out.put_u64_le(session.settled);
            let words = session.settled / 64..session.next.div_ceil(64);
            out.put_u32_le(words.clone().count() as u32);
            words.for_each(|word| out.put_u64_le(session.applied_bits(word)));
            out.put_u32_le(session.results.from(session.settled).count() as u32);
            for (sequence, results) in session.results.from(session.settled) {
                out.put_u64_le(sequence);
                out.put_u32_le(results.len() as u32);
                out.put_slice(results);
            }
        }
    }

    /// Lists the results that [`encode`](Self::encode) writes.
    pub(crate) fn kept_results(&self) -> impl Iterator<Item = &[u8]> {
        self.clients.iter().flat_map(|session| session.results.from(session.settled)).map(|(_, results)| results)
    }

    /// Reads sessions written by [`encode`](Self::encode) from the front of `bytes`; `None` if they are incomplete.
    pub fn decode(bytes: &mut &[u8]) -> Option<Self> {
        let mut sessions = Self::default();
        for _ in 0..take_u32(bytes)? {
            let client = take_u32(bytes)?;
            let mut session = Session { client, settled: take_u64(bytes)?, ..Session::default() };
            for word in (session.settled / 64..).take(take_u32(bytes)? as usize) {
                session.mark_bits(word, take_u64(bytes)?)?;
            }
            for _ in 0..take_u32(bytes)? {
                let (sequence, len) = (take_u64(bytes)?, take_u32(bytes)? as usize);
                let results = bytes.split_off(..len)?;
                session.results.add(Results::of_one(sequence, results.to_vec().into()));
            }
            *sessions.open(client) = session;
        }
        Some(sessions)
    }
}

fn take_u32(bytes: &mut &[u8]) -> Option<u32> {
    bytes.split_off(..4)?.try_into().ok().map(u32::from_le_bytes)
}

fn take_u64(bytes: &mut &[u8]) -> Option<u64> {
    bytes.split_off(..8)?.try_into().ok().map(u64::from_le_bytes)
}

impl Session {
    #[inline(always)]
    fn is_new(&self, sequence: u64) -> bool {
        sequence >= self.settled && (sequence >= self.next || !self.gaps.is_empty() && self.gap_of(sequence).is_some())
    }

    /// Returns the index of the gap that contains `sequence`.
    #[inline(never)]
    fn gap_of(&self, sequence: u64) -> Option<usize> {
        let at = self.gaps.partition_point(|gap| gap.end <= sequence);
        self.gaps.get(at).is_some_and(|gap| gap.contains(&sequence)).then_some(at)
    }

    #[cold]
    fn seen_before(&self, sequence: u64) -> Seen {
        if sequence < self.settled { Seen::Settled } else { Seen::Applied(self.results.get(sequence)) }
    }

    #[inline(always)]
    fn mark(&mut self, sequence: u64) {
        if sequence == self.next {
            self.next = sequence.saturating_add(1);
        } else {
            self.mark_out_of_order(sequence);
        }
    }

    #[inline(never)]
    fn mark_out_of_order(&mut self, sequence: u64) {
        if sequence > self.next {
            self.gaps.extend(Some(self.next.max(self.settled)..sequence).filter(|gap| !gap.is_empty()));
            self.next = sequence.saturating_add(1);
        } else if let Some(at) = self.gap_of(sequence) {
            let Range { start, end } = self.gaps[at];
            match (start < sequence, sequence + 1 < end) {
                (false, false) => drop(self.gaps.remove(at)),
                (false, true) => self.gaps[at].start += 1,
                (true, false) => self.gaps[at].end -= 1,
                (true, true) => {
                    self.gaps[at].end = sequence;
                    self.gaps.insert(at + 1, sequence + 1..end);
                }
            }
        }
    }

    /// Drops everything below `settled`.
    #[inline(always)]
    fn settle(&mut self, settled: u64) {
        if settled > self.settled {
            self.settled = settled;
            if !(self.gaps.is_empty() && self.results.is_empty()) {
                self.forget_settled();
            }
        }
    }

    #[inline(never)]
    fn forget_settled(&mut self) {
        while self.gaps.front().is_some_and(|gap| gap.end <= self.settled) {
            self.gaps.pop_front();
        }
        if let Some(gap) = self.gaps.front_mut() {
            gap.start = gap.start.max(self.settled);
        }
        self.results.forget_below(self.settled);
    }

    /// Returns a bit for each of the 64 batches from `64 * word` on, as a snapshot has them. It is set for those below
    /// `next` that are applied or settled.
    fn applied_bits(&self, word: u64) -> u64 {
        let is_set = |bit: &u64| 64 * word + bit < self.next && !self.is_new(64 * word + bit);
        (0..64).filter(is_set).fold(0, |bits, bit| bits | 1 << bit)
    }

    /// Reverses [`applied_bits`](Self::applied_bits); `None` if no sequence is that high.
    fn mark_bits(&mut self, word: u64, bits: u64) -> Option<()> {
        let first = word.checked_mul(64)?;
        (0..64).filter(|bit| bits & 1 << bit != 0).for_each(|bit| self.mark(first + bit));
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorumbench_protocols::Prng;
    use std::collections::BTreeSet;

    fn head(sequence: u64, settled: u64) -> BatchHead {
        BatchHead { commands: 1, ..BatchHead::next(1, sequence, settled, None) }
    }

    #[test]
    fn clients_with_any_ids_in_any_order_have_sessions_of_their_own() {
        let clients = [9, 3, u32::MAX, 4, 0, 5];
        let mut sessions = Sessions::default();
        for (sequence, client) in (0..).zip(clients) {
            assert!(sessions.mark_new(&BatchHead::next(client, sequence, 0, None)));
        }
        for (applied, client) in (0..).zip(clients) {
            assert!((0..6).all(|sequence| sessions.is_new(client, sequence) == (sequence != applied)));
        }
    }

    #[test]
    fn a_batch_is_new_once() {
        let mut sessions = Sessions::default();
        assert_eq!(sessions.seen(&head(5, 0)), Seen::New);
        sessions.apply(&head(5, 0), Bytes::from_static(b"told"));
        assert_eq!(sessions.seen(&head(5, 0)), Seen::Applied(Bytes::from_static(b"told")));
        assert_eq!(sessions.seen(&head(4, 0)), Seen::New, "one that comes late is not lost");
        assert_eq!(sessions.seen(&BatchHead { client: 2, ..head(5, 0) }), Seen::New, "clients share nothing");
        sessions.apply(&head(6, 6), Bytes::new());
        assert_eq!(sessions.seen(&head(5, 0)), Seen::Settled);
    }

    fn through_a_snapshot(sessions: &Sessions) -> Sessions {
        let mut bytes = BytesMut::new();
        sessions.encode(&mut bytes);
        bytes.put_slice(b"rest");
        let mut rest = &bytes[..];
        let decoded = Sessions::decode(&mut rest).expect("sessions");
        assert_eq!(rest, b"rest");
        assert!((0..bytes.len() - 4).all(|cut| Sessions::decode(&mut &bytes[..cut]).is_none()), "cut short");
        decoded
    }

    #[test]
    fn cached_replies_survive_a_snapshot() {
        let mut sessions = Sessions::default();
        sessions.apply(&head(70, 3), Bytes::from_static(b"told"));
        let sessions = through_a_snapshot(&sessions);
        assert_eq!(sessions.seen(&head(70, 0)), Seen::Applied(Bytes::from_static(b"told")));
        assert_eq!((sessions.seen(&head(2, 0)), sessions.seen(&head(71, 0))), (Seen::Settled, Seen::New));
    }

    /// Compares sessions with a plain set, over seeded random orders.
    #[test]
    fn agrees_with_a_set() {
        for seed in 0..50 {
            let mut prng = Prng::new(seed);
            let (mut sessions, mut applied, mut settled) = (Sessions::default(), BTreeSet::new(), 0);
            for _ in 0..2000 {
                let sequence = settled + prng.below(300);
                let expected = if applied.contains(&sequence) { Seen::Applied(Bytes::new()) } else { Seen::New };
                assert_eq!(sessions.seen(&head(sequence, settled)), expected);
                if prng.below(100) == 0 {
                    sessions = through_a_snapshot(&sessions);
                }
                sessions.apply(&head(sequence, settled), Bytes::new());
                applied.insert(sequence);
                if prng.below(10) == 0 {
                    settled += prng.below(100);
                }
            }
        }
    }
}
