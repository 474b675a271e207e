//! Passes over all members, each in a new random order (section 4.3).
//!
//! A shuffled list in each of 10,000 nodes would take 400 MB, so the order is computed: a Feistel network permutes the
//! numbers below a power of four, and those that name no member are skipped.

use crate::prng::Prng;

/// An endless sequence of ids, in which every pass has each id once.
#[derive(Clone, Debug)]
pub(super) struct RoundRobin {
    nodes: u32,
    keys: Prng,
    /// Numbers permuted so far. The low bits are the position in the pass, the others count passes.
    position: u64,
}

impl RoundRobin {
    pub(super) fn new(nodes: u32, seed: u64) -> Self {
        Self { nodes, keys: Prng::new(seed), position: 0 }
    }

    pub(super) fn next(&mut self) -> u32 {
        let half_bits = (self.nodes - 1).ilog2() / 2 + 1;
        let mask = (1 << half_bits) - 1;
        loop {
            let key = self.keys.fork(self.position >> (2 * half_bits));
            let mut left = self.position >> half_bits & mask;
            let mut right = self.position & mask;
            self.position += 1;
            for round in 0..ROUNDS {
                (left, right) = (right, left ^ (key.fork(right * ROUNDS + round).next_u64() & mask));
            }
            let id = (left << half_bits | right) as u32;
            if id < self.nodes {
                return id;
            }
        }
    }
}

/// Rounds of the Feistel network.
const ROUNDS: u64 = 4;
