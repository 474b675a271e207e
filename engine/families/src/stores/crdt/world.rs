//! Replicas, and the messages between them, round by round.

use std::collections::BTreeMap;

use quorumbench_protocols::crdt::Size;
use quorumbench_protocols::reconcile::{Letter, Replica};
use quorumbench_protocols::{NodeId, Prng};

use crate::stores::settings::Replication;

/// Replicas that exchange messages in synchronous rounds.
///
/// Messages arrive in the round in which they are sent, in random order. The answer to a message arrives before any other
/// message, and so does the answer to that: each contact is one uninterrupted conversation. Lost, delayed and partitioned
/// messages are the exceptions.
#[derive(Debug)]
pub(super) struct World<'a, R> {
    pub(super) replicas: Vec<R>,
    rules: &'a Replication,
    /// Number of the last round.
    pub(super) round: u64,
    /// Number of replicas on the first side of the partition.
    whole: usize,
    /// Delayed messages by the round in which they arrive, each with its sender.
    late: BTreeMap<u64, Vec<(usize, Letter)>>,
    prng: Prng,
    pub(super) sent: Sent,
    /// A replica's number, and the bytes sent to and from it.
    pub(super) watched: (usize, u64),
}

/// Counters of messages, and of their effects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Sent {
    /// Total size.
    pub(super) size: Size,
    /// Number of messages. Lost ones are included, and duplicated ones count once.
    pub(super) letters: u64,
    /// Entries or operations that arrived and were merged or applied.
    pub(super) merged: u64,
    /// Merged entries or operations that the receiver did not know yet.
    pub(super) news: u64,
}

/// A duplicated or reordered message arrives from one to this many rounds late.
const LATEST: u64 = 4;

/// The replica to watch if there is none.
const NOBODY: usize = usize::MAX;

impl<'a, R: Replica> World<'a, R> {
    pub(super) fn new(replicas: Vec<R>, rules: &'a Replication, round: u64, prng: Prng) -> Self {
        let (late, sent, watched) = (BTreeMap::new(), Sent::default(), (NOBODY, 0));
        Self { replicas, rules, round, whole: usize::MAX, late, prng, sent, watched }
    }

    /// Makes two replicas neighbours.
    pub(super) fn link(&mut self, one: usize, other: usize) {
        self.replicas[one].connect(NodeId(other as u32));
        self.replicas[other].connect(NodeId(one as u32));
    }

    /// Partitions the first `whole` replicas from the others.
    pub(super) fn cut_behind(&mut self, whole: usize) {
        self.whole = whole;
    }

    /// Heals the partition.
    pub(super) fn heal(&mut self) {
        self.whole = usize::MAX;
    }

    /// Returns whether all replicas have the same state.
    pub(super) fn agrees(&self) -> bool {
        self.replicas.windows(2).all(|two| two[0].agrees_with(&two[1]))
    }

    pub(super) fn round(&mut self) {
        self.round += 1;
        let mut out = Vec::new();
        let mut under_way = Vec::new();
        for from in 0..self.replicas.len() {
            self.replicas[from].tick(self.round, &mut out);
            self.send(from, &mut out, &mut under_way);
        }
        under_way.extend(self.late.remove(&self.round).unwrap_or_default());
        while !under_way.is_empty() {
            let next = self.prng.below(under_way.len() as u64) as usize;
            self.converse(under_way.swap_remove(next));
        }
    }

    /// Delivers a message, and then all answers that follow from it.
    fn converse(&mut self, letter: (usize, Letter)) {
        let mut out = Vec::new();
        let mut under_way = vec![letter];
        while let Some((from, letter)) = under_way.pop() {
            let to = letter.to.0 as usize;
            if (from < self.whole) == (to < self.whole) {
                let merged = self.replicas[to].receive(NodeId(from as u32), &letter.bytes, &mut out);
                let merged = merged.expect("replicas write what they can read");
                self.sent.merged += merged.elements;
                self.sent.news += merged.news;
                self.send(to, &mut out, &mut under_way);
            }
        }
    }

    /// Sends messages, some of which are lost, duplicated or delayed.
    fn send(&mut self, from: usize, letters: &mut Vec<Letter>, under_way: &mut Vec<(usize, Letter)>) {
        for letter in letters.drain(..) {
            self.sent.letters += 1;
            self.sent.size += letter.size;
            if [from, letter.to.0 as usize].contains(&self.watched.0) {
                self.watched.1 += letter.size.bytes();
            }
            let Replication { loss, duplication, reorder, .. } = *self.rules;
            if self.happens(duplication) {
                self.put_off(from, letter.clone());
            }
            if self.happens(loss) {
                continue;
            }
            if self.happens(reorder) {
                self.put_off(from, letter);
            } else {
                under_way.push((from, letter));
            }
        }
    }

    fn happens(&mut self, share: f64) -> bool {
        share > 0.0 && self.prng.unit() < share
    }

    fn put_off(&mut self, from: usize, letter: Letter) {
        let round = self.round + 1 + self.prng.below(LATEST);
        self.late.entry(round).or_default().push((from, letter));
    }
}
