//! The public blocks that a miner knows, and the longest chain among them.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::NakamotoCounts;
use crate::chains::Batches;
use crate::log::LogSize;
use crate::mutant::{Mutant, Switch};
use crate::wire::{Nanos, NodeId};

#[derive(Debug)]
pub(super) struct Tree {
    blocks: BTreeMap<Name, Block>,
    /// The longest chain. Its first block is the oldest that another may follow.
    chain: VecDeque<Name>,
    /// The height up to which the blocks of the chain have dropped their batches, and that up to which all have.
    emptied_in_chain: u64,
    emptied: u64,
    bytes: u64,
    replicas: usize,
    pub(super) window: Range<Nanos>,
    pub(super) counts: NakamotoCounts,
    mutant: Switch,
}

/// The height and the random id of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Name {
    pub(super) height: u64,
    pub(super) id: u64,
}

#[derive(Clone, Debug)]
pub(super) struct Block {
    pub(super) name: Name,
    parent_id: u64,
    pub(super) miner: NodeId,
    pub(super) mined_at: Nanos,
    /// `None` once they are dropped.
    pub(super) batches: Option<Batches>,
    /// For each origin, the number of its last batch in this block or before. Empty while an ancestor is missing.
    included: Vec<u64>,
}

impl Name {
    pub(super) const GENESIS: Self = Self { height: 0, id: 0 };

    fn heights(heights: Range<u64>) -> Range<Self> {
        Self { height: heights.start, id: 0 }..Self { height: heights.end, id: 0 }
    }
}

impl Block {
    pub(super) fn new(name: Name, parent_id: u64, miner: NodeId, mined_at: Nanos, batches: Batches) -> Self {
        Self { name, parent_id, miner, mined_at, batches: Some(batches), included: Vec::new() }
    }

    /// Adds its batches to the numbers of its parent.
    pub(super) fn follow(&mut self, included: &[u64], replicas: usize) {
        self.included = included.into();
        self.included.resize(replicas, 0);
        for entry in self.batches.iter().flat_map(|batches| &batches.entries) {
            self.included[entry.origin.0 as usize] = entry.number;
        }
    }

    pub(super) fn parent(&self) -> Name {
        Name { height: self.name.height - 1, id: self.parent_id }
    }

    pub(super) fn included(&self) -> &[u64] {
        &self.included
    }

    /// Drops the batches, and returns their bytes.
    fn empty(&mut self) -> u64 {
        self.batches.take().map_or(0, |batches| batches.body.len() as u64)
    }
}

impl Tree {
    pub(super) fn new(replicas: usize, mutant: Switch) -> Self {
        Self {
            blocks: BTreeMap::new(),
            chain: [Name::GENESIS].into(),
            emptied_in_chain: 0,
            emptied: 0,
            bytes: 0,
            replicas,
            window: Nanos::ZERO..Nanos::ZERO,
            counts: NakamotoCounts::default(),
            mutant,
        }
    }

    /// Keeps a block if it is new. If no ancestor is missing, it and the blocks that waited for it may extend the chain.
    pub(super) fn add(&mut self, block: Block) {
        if !self.lacks(block.name) {
            return;
        }
        let parent = block.parent();
        let mut ready = Vec::from_iter(self.is_connected(parent).then_some(block.name));
        self.bytes += block.batches.as_ref().map_or(0, |batches| batches.body.len() as u64);
        self.blocks.insert(block.name, Block { included: Vec::new(), ..block });
        while let Some(name) = ready.pop() {
            self.connect(name);
            let next = self.blocks.range(Name::heights(name.height + 1..name.height + 2));
            ready.extend(next.filter(|(_, child)| child.parent_id == name.id).map(|(&child, _)| child));
        }
    }

    /// Drops the batches of delivered blocks that all peers have, and of the oldest ones beyond `max_bytes`. Forgets blocks
    /// that are too deep to be reverted.
    pub(super) fn trim(&mut self, shared: u64, delivered: u64, max_bytes: u64) {
        while self.emptied_in_chain < shared.min(delivered) {
            self.emptied_in_chain += 1;
            let block = self.name_at(self.emptied_in_chain).and_then(|name| self.blocks.get_mut(&name));
            self.bytes -= block.map_or(0, Block::empty);
        }
        while self.bytes > max_bytes && self.emptied < delivered {
            self.emptied += 1;
            let level = self.blocks.range_mut(Name::heights(self.emptied..self.emptied + 1));
            self.bytes -= level.map(|(_, block)| block.empty()).sum::<u64>();
        }
        while self.chain[0].height + MAX_DEPTH < delivered {
            self.chain.pop_front();
        }
        while let Some(oldest) = self.blocks.first_entry().filter(|oldest| oldest.key().height < self.chain[0].height) {
            self.bytes -= oldest.remove().empty();
        }
    }

    pub(super) fn tip(&self) -> Name {
        self.chain[self.chain.len() - 1]
    }

    pub(super) fn get(&self, name: Name) -> Option<&Block> {
        self.blocks.get(&name)
    }

    pub(super) fn in_chain(&self, height: u64) -> Option<&Block> {
        self.get(self.name_at(height)?)
    }

    pub(super) fn is_in_chain(&self, name: Name) -> bool {
        self.name_at(name.height) == Some(name)
    }

    /// Returns whether a block is unknown, and not too old to matter.
    pub(super) fn lacks(&self, name: Name) -> bool {
        name.height > self.chain[0].height && !self.blocks.contains_key(&name)
    }

    /// Returns the block that keeps `name` from being connected, which may be itself.
    pub(super) fn first_missing(&self, name: Name) -> Option<Name> {
        let waiting = self.ancestors(name).take_while(|block| block.included.is_empty());
        Some(waiting.last().map_or(name, Block::parent)).filter(|&missing| self.lacks(missing))
    }

    /// Returns a block and those before it, as far as they are known.
    pub(super) fn ancestors(&self, name: Name) -> impl Iterator<Item = &Block> {
        std::iter::successors(self.get(name), |block| self.get(block.parent()))
    }

    pub(super) fn kept(&self) -> LogSize {
        LogSize { slots: self.blocks.len() as u64, bytes: self.bytes }
    }

    fn connect(&mut self, name: Name) {
        let included = Vec::from(self.get(self.blocks[&name].parent()).map_or(&[][..], Block::included));
        let Some(block) = self.blocks.get_mut(&name) else { return };
        block.follow(&included, self.replicas);
        self.counts.blocks += u64::from(self.window.contains(&block.mined_at));
        if name.height + u64::from(self.mutant.is(Mutant::NK1)) > self.tip().height {
            self.switch_to(name);
        }
    }

    fn switch_to(&mut self, tip: Name) {
        let branch = self.ancestors(tip).take_while(|block| !self.is_in_chain(block.name));
        let branch: Vec<(Name, Name)> = branch.map(|block| (block.name, block.parent())).collect();
        let Some(&(_, fork)) = branch.last().filter(|&&(_, fork)| self.is_in_chain(fork)) else { return };
        while self.tip() != fork {
            self.count(self.tip(), -1);
            self.chain.pop_back();
        }
        self.emptied_in_chain = self.emptied_in_chain.min(fork.height);
        for &(name, _) in branch.iter().rev() {
            self.count(name, 1);
            self.chain.push_back(name);
        }
    }

    /// Counts a block that enters (1) or leaves (-1) the chain.
    fn count(&mut self, name: Name, change: i64) {
        let Some(block) = self.blocks.get(&name).filter(|block| self.window.contains(&block.mined_at)) else { return };
        let NakamotoCounts { in_chain, of_first, .. } = &mut self.counts;
        *in_chain = in_chain.saturating_add_signed(change);
        *of_first = of_first.saturating_add_signed(if block.miner == NodeId(0) { change } else { 0 });
    }

    fn is_connected(&self, name: Name) -> bool {
        name == self.chain[0] || self.get(name).is_some_and(|block| !block.included.is_empty())
    }

    fn name_at(&self, height: u64) -> Option<Name> {
        self.chain.get(height.checked_sub(self.chain[0].height)? as usize).copied()
    }
}

/// The most delivered blocks that a fork can revert. A deeper fork is never resolved.
const MAX_DEPTH: u64 = 1 << 14;
