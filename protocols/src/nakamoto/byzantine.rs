//! A miner that keeps its blocks secret for a while.

use std::collections::VecDeque;

use super::tree::{Block, Name};

#[derive(Debug)]
pub(super) struct ByzantineMiner {
    strategy: Strategy,
    /// The end of its own branch; `None` while it mines on the public tip.
    head: Option<Name>,
    /// The height of the last block that its branch shares with the public one.
    fork: u64,
    secret: VecDeque<Block>,
    pub(super) attempts: u64,
    pub(super) successes: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Strategy {
    /// Wastes the others' work (Eyal & Sirer, *Majority is not Enough*, FC 2014, algorithm 1).
    Selfish,
    /// Replaces a branch that has so many blocks, from a lead of one (Rosenfeld, *Analysis of hashrate-based double-spending*,
    /// 2014, section 4).
    DoubleSpend { confirmations: u64 },
}

impl ByzantineMiner {
    pub(super) fn new(strategy: Strategy) -> Self {
        Self { strategy, head: None, fork: 0, secret: VecDeque::new(), attempts: 0, successes: 0 }
    }

    /// Takes a block that it has mined. Returns those to publish. `counts` is set within the window.
    pub(super) fn on_mined(&mut self, block: Block, tip: Name, counts: bool) -> Vec<Block> {
        let is_race = self.head.is_some() && self.secret.is_empty();
        if self.head.replace(block.name).is_none() {
            self.fork = tip.height;
        }
        self.secret.push_back(block);
        match self.strategy {
            Strategy::Selfish if is_race => self.end(),
            Strategy::Selfish => Vec::new(),
            Strategy::DoubleSpend { .. } => self.on_public(tip, counts),
        }
    }

    /// Returns the blocks to publish after the public chain has grown.
    pub(super) fn on_public(&mut self, tip: Name, counts: bool) -> Vec<Block> {
        let Some(head) = self.head else { return Vec::new() };
        let lead = head.height.cast_signed() - tip.height.cast_signed();
        match self.strategy {
            Strategy::Selfish if lead < 0 => drop(self.end()),
            Strategy::Selfish if lead == 1 => return self.end(),
            Strategy::Selfish => {
                let matching = self.secret.iter().take_while(|block| block.name.height <= tip.height).count();
                return self.secret.drain(..matching).collect();
            }
            Strategy::DoubleSpend { confirmations } if lead > 0 && tip.height >= self.fork + confirmations => {
                self.attempts += u64::from(counts);
                self.successes += u64::from(counts);
                return self.end();
            }
            Strategy::DoubleSpend { .. } if lead <= -MAX_DEFICIT => {
                self.attempts += u64::from(counts);
                self.end();
            }
            Strategy::DoubleSpend { .. } => {}
        }
        Vec::new()
    }

    pub(super) fn head(&self) -> Option<Name> {
        self.head
    }

    pub(super) fn last_secret(&self) -> Option<&Block> {
        self.secret.back()
    }

    /// Leaves its branch, and returns the blocks that were still secret.
    fn end(&mut self) -> Vec<Block> {
        self.head = None;
        self.secret.drain(..).collect()
    }
}

/// The number of blocks behind at which a double spend is given up.
const MAX_DEFICIT: i64 = 20;
