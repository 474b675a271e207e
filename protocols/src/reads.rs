//! Reads outside the log (thesis, section 6.4). The leader must know that no other node has committed anything in the
//! meantime.

use std::collections::VecDeque;

use crate::io::{Outbox, ReadAnswer, ReadMode, ReadOutcome};
use crate::wire::{Nanos, NodeId, Slot};

/// Pending reads of one term, ballot, epoch or connection to a leader. They are kept when the leadership ends, so that
/// they can be refused.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    term: u64,
    /// Reads since the last flush, or since before the term's first commit: until then a new leader does not know how
    /// much of its log is committed.
    waiting: Vec<(Reader, ReadMode)>,
    /// Reads that wait for a majority to answer their round of probes.
    asked: VecDeque<Asked>,
    /// Read indexes that the leader has to send to followers.
    pub(crate) granted: Vec<Granted>,
}

#[derive(Clone, Copy, Debug)]
enum Reader {
    /// This node's driver, with its identifier for the read.
    Local(u64),
    /// A follower, with the ticket of its request.
    Follower(NodeId, u64),
}

/// A confirmed read index for a follower.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Granted {
    pub(crate) follower: NodeId,
    pub(crate) ticket: u64,
    pub(crate) slot: Slot,
}

impl Reader {
    fn serve(self, slot: Slot, granted: &mut Vec<Granted>, out: &mut Outbox) {
        match self {
            Self::Local(id) => serve(id, slot, out),
            Self::Follower(follower, ticket) => granted.push(Granted { follower, ticket, slot }),
        }
    }

    /// Refuses a local read. A follower gets no answer, and asks again.
    fn refuse(self, out: &mut Outbox) {
        if let Self::Local(id) = self {
            refuse(id, out);
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Asked {
    reader: Reader,
    slot: Slot,
    /// The first round of probes sent after the read came. One leader counts the rounds of a term, and a term has only
    /// one leader, so a round's number is unique.
    round: u64,
}

impl Reads {
    /// Largest number of pending reads; further ones are refused.
    const LIMIT: usize = 1 << 16;

    /// Takes a read on a node that has delivered the log up to `delivered`, and leads the term in `leads`, if any.
    #[inline(never)]
    pub(crate) fn take(&mut self, id: u64, mode: ReadMode, delivered: Slot, leads: Option<u64>, out: &mut Outbox) {
        match leads {
            _ if mode == ReadMode::Stale => serve(id, delivered, out),
            Some(term) => self.ask(term, id, mode, out),
            None => refuse(id, out),
        }
    }

    /// Takes a read for the leader of `term`.
    pub(crate) fn ask(&mut self, term: u64, id: u64, mode: ReadMode, out: &mut Outbox) {
        self.push(term, Reader::Local(id), mode, out);
    }

    /// Takes a follower's request for a read index, for the leader of `term`.
    #[inline(never)]
    pub(crate) fn ask_for(&mut self, term: u64, follower: NodeId, ticket: u64, lease: bool, out: &mut Outbox) {
        self.push(term, Reader::Follower(follower, ticket), if lease { ReadMode::Lease } else { ReadMode::Index }, out);
    }

    fn push(&mut self, term: u64, reader: Reader, mode: ReadMode, out: &mut Outbox) {
        self.enter(term, out);
        if self.waiting.len() + self.asked.len() < Self::LIMIT {
            self.waiting.push((reader, mode));
        } else {
            reader.refuse(out);
        }
    }

    /// Switches to the leader of `term`, and refuses the reads of another term's leader.
    pub(crate) fn enter(&mut self, term: u64, out: &mut Outbox) {
        if self.term != term {
            self.refuse_all(out);
            self.term = term;
        }
    }

    /// Refuses all pending reads: this node does not lead, and another leader may have committed more.
    pub(crate) fn refuse_all(&mut self, out: &mut Outbox) {
        if self.is_empty() {
            return;
        }
        let asked = self.asked.drain(..).map(|asked| asked.reader);
        self.waiting.drain(..).map(|(reader, _)| reader).chain(asked).for_each(|reader| reader.refuse(out));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.asked.is_empty()
    }

    /// Assigns the waiting reads to the next round of probes, `round`, or serves them under a lease. Everything up to
    /// `committed` is committed, including a slot of this term. Returns whether the round must be sent.
    pub(crate) fn index(&mut self, committed: Slot, round: u64, leased: bool, out: &mut Outbox) -> bool {
        let before = self.asked.len();
        for (reader, mode) in self.waiting.drain(..) {
            if mode == ReadMode::Lease && leased {
                reader.serve(committed, &mut self.granted, out);
            } else {
                self.asked.push_back(Asked { reader, slot: committed, round });
            }
        }
        self.asked.len() > before
    }

    /// Returns whether a pending read could be answered under a lease.
    pub(crate) fn wants_lease(&self) -> bool {
        self.waiting.iter().any(|&(_, mode)| mode == ReadMode::Lease)
    }

    /// Serves the reads that wait for `round`: a majority has answered it, so this node still led when it was sent.
    pub(crate) fn confirm(&mut self, round: u64, out: &mut Outbox) {
        self.confirm_at(round, Slot::ZERO, out);
    }

    /// Serves the same reads on a node that asked a leader elsewhere, which had committed everything up to `least` at the
    /// time.
    pub(crate) fn confirm_at(&mut self, round: u64, least: Slot, out: &mut Outbox) {
        while let Some(&Asked { reader, slot, .. }) = self.asked.front().filter(|asked| asked.round <= round) {
            self.asked.pop_front();
            reader.serve(slot.max(least), &mut self.granted, out);
        }
    }
}

/// Allows a read once `slot` was delivered here.
pub(crate) fn serve(id: u64, slot: Slot, out: &mut Outbox) {
    out.reads.push(ReadAnswer { id, outcome: ReadOutcome::At(slot) });
}

/// Refuses a read, so that the client asks another node.
pub(crate) fn refuse(id: u64, out: &mut Outbox) {
    out.reads.push(ReadAnswer { id, outcome: ReadOutcome::Refused });
}

/// The time after a round of probes in which no other node can be elected (thesis, section 6.4.1): every node that
/// answered the round votes for nobody within the shortest election timeout of its own clock.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    /// Rounds with the times at which they were sent, ascending. Some rounds are left out; such a round counts as sent
    /// with the one before it.
    sent: VecDeque<(u64, Nanos)>,
    length: u64,
    /// Set once a leadership transfer has begun, until the term ends. The vote that the transfer asks for ignores leases,
    /// and may come at any time, even long after the transfer was given up.
    void: bool,
}

impl Lease {
    /// Creates a lease that holds even if the leader's clock is slow and the others' fast by `drift` parts per thousand.
    pub(crate) fn new(election_timeout: u64, drift: u32) -> Self {
        let drift = u64::from(drift.min(1000));
        let length = u128::from(election_timeout) * u128::from(1000 - drift) / u128::from(1000 + drift);
        Self { sent: VecDeque::new(), length: length as u64, void: false }
    }

    pub(crate) fn end(&mut self) {
        self.void = true;
        self.sent.clear();
    }

    /// Notes that a round was sent, unless the last one noted is very recent: a few dozen are enough for a lease.
    pub(crate) fn on_round(&mut self, round: u64, now: Nanos) {
        let apart = |&(_, last): &(u64, Nanos)| now.saturating_since(last) > self.length / 32;
        if self.void || !self.sent.back().is_none_or(apart) {
            return;
        }
        while self.sent.front().is_some_and(|&(_, first)| now.saturating_since(first) >= self.length) {
            self.sent.pop_front();
        }
        self.sent.push_back((round, now));
    }

    /// Returns whether the lease holds, given that a majority answered `round`.
    pub(crate) fn holds(&self, now: Nanos, round: u64) -> bool {
        let confirmed = self.sent.iter().rev().find(|&&(sent, _)| sent <= round);
        confirmed.is_some_and(|&(_, at)| self.lasts(now, at))
    }

    /// Returns whether the lease holds, if it began at `since`.
    pub(super) fn lasts(&self, now: Nanos, since: Nanos) -> bool {
        !self.void && now.saturating_since(since) < self.length
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_shorter_than_any_election_timeout() {
        let mut lease = Lease::new(1000, 100);
        assert_eq!(lease.length, 818, "900 of 1100: this clock slow, theirs fast");
        lease.on_round(1, Nanos(5000));
        lease.on_round(2, Nanos(5001));
        assert!(!lease.holds(Nanos(5001), 0), "nobody answered");
        assert!(lease.holds(Nanos(5817), 2) && !lease.holds(Nanos(5818), 2), "from when it was sent");
        lease.on_round(3, Nanos(5500));
        assert!(!lease.holds(Nanos(5900), 2) && lease.holds(Nanos(5900), 3));
        lease.end();
        lease.on_round(4, Nanos(5900));
        assert!(!lease.holds(Nanos(5901), 4), "a transfer was begun");
        assert_eq!(Lease::new(1000, 5000).length, 0, "clocks that say nothing");
    }

    #[test]
    fn few_rounds_are_remembered() {
        let mut lease = Lease::new(1_000_000, 10);
        (0..100_000).for_each(|round| lease.on_round(round, Nanos(round * 100)));
        assert!(lease.sent.len() <= 40, "{}", lease.sent.len());
        assert!(lease.holds(Nanos(10_000_000), 99_999));
    }
}
