//! Proof of work: the longest chain wins (Nakamoto, *Bitcoin: A Peer-to-Peer Electronic Cash System*, 2008, section 5).
//!
//! Mining is an exponential timer whose rate follows the replica's weight; nothing is hashed. A replica follows the longest
//! chain, and in a tie the one that it saw first. It delivers the batches of a block at z confirmations, counting the block
//! itself. No decision is final: a delivered block that leaves the chain is *reverted*. The state machine is not rolled back,
//! and the blocks of the new branch get further slots.

use std::ops::Range;

use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::chains::{Batches, Pool, Site, only};
use crate::feature::Feature;
use crate::io::{Config, Deliver, DeliveryKind, Input, Outbox, Protocol, ReadMode, Record, Refusal};
use crate::log::LogSize;
use crate::mutant::{Mutant, Switch};
use crate::prng::Prng;
use crate::reads;
use crate::settings::{SettingError, Settings};
use crate::twins::BYZANTINE_REPLICA;
use crate::wire::{Frame, Malformed, Nanos, NodeId, Payload, PeerSet, Slot, reject, within_reach};

mod byzantine;
mod tree;

use byzantine::{ByzantineMiner, Strategy};
use tree::{Block, Name, Tree};

/// A miner. Drive it as described in [`Protocol`]; it writes no records.
///
/// | setting | meaning |
/// |---|---|
/// | `weight` | the mining power of replica 0; each other has 1 |
/// | `interval` | the mean time between two blocks of all replicas together |
/// | `confirmations` | z |
/// | `liar` | `selfish` or `double-spend` makes replica 0 lie |
/// | `kept-bytes` | the size of old blocks beyond which they are dropped, even if a peer lacks them |
#[derive(Debug)]
pub struct Nakamoto {
    site: Site,
    pool: Pool,
    tree: Tree,
    byzantine: Option<ByzantineMiner>,
    confirmations: u64,
    /// The mean time between two own blocks.
    mean_ns: f64,
    /// The time of its next block; zero before the first turn.
    mines_at: Nanos,
    heartbeat_ns: u64,
    heartbeat_at: Nanos,
    /// The last block that is delivered.
    confirmed: Name,
    delivered: Slot,
    /// For each replica, the height up to which it is known to have had this replica's chain.
    shared: Vec<u64>,
    kept_bytes: u64,
    counts: NakamotoCounts,
    prng: Prng,
    mutant: Switch,
}

/// The counts of a miner. Blocks count if they were mined in the window.
#[derive(Clone, Copy, Debug, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct NakamotoCounts {
    /// Public blocks of all branches that it has seen.
    pub blocks: u64,
    /// Public blocks that this miner mined.
    pub published: u64,
    /// Blocks of its chain.
    pub in_chain: u64,
    /// Blocks of its chain that replica 0 mined.
    pub of_first: u64,
    /// Delivered blocks that left its chain.
    pub reverted: u64,
    /// The same in the whole run.
    pub ever_reverted: u64,
    /// The double spends that it has tried to their end.
    pub attempts: u64,
    /// The double spends that it has won.
    pub successes: u64,
}

/// A block: its height, id, parent's id, miner and time, and its batches.
const BLOCK: u8 = 2;
/// The height and id of the sender's public tip.
const TIP: u8 = 3;
/// A request for the block of this height and id, and for some before it.
const ASK: u8 = 4;

impl Nakamoto {
    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), &'static str> {
        let (from, kind) = (frame.head.from, frame.head.kind);
        frame.check(0, matches!(kind, Pool::BATCH | BLOCK))?;
        within_reach(&frame.head.words)?;
        let [height, id, parent, miner, mined_at, _] = frame.head.words;
        let name = Name { height, id };
        match kind {
            Pool::BATCH => self.pool.on_batch(from, frame.head.words[0], &frame.body),
            BLOCK => {
                reject(height == 0 || miner >= self.site.replicas() as u64, "there is no such height or miner")?;
                let batches = Batches::read(&frame.body, self.site.replicas())?;
                let block = Block::new(name, parent, NodeId(miner as u32), Nanos(mined_at), batches);
                let parent = block.parent();
                self.add(now, block, out);
                if self.tree.lacks(parent) {
                    self.ask(from, parent, out);
                }
            }
            TIP if self.tree.is_in_chain(name) => self.shared[from.0 as usize] = height,
            TIP if height > self.tree.tip().height => {
                self.tree.first_missing(name).into_iter().for_each(|missing| self.ask(from, missing, out));
            }
            TIP => {}
            ASK => {
                let blocks: Vec<&Block> = self.tree.ancestors(name).take(MAX_BLOCKS_IN_ANSWER).collect();
                blocks.into_iter().rev().for_each(|block| self.send(only(from), block, out));
            }
            _ => return Err("not a message of a miner"),
        }
        Ok(())
    }

    /// Takes a peer's block, to which a Byzantine miner may reply.
    fn add(&mut self, now: Nanos, block: Block, out: &mut Outbox) {
        let before = self.tree.tip().height;
        self.tree.add(block);
        if let Some(byzantine) = self.byzantine.as_mut().filter(|_| self.tree.tip().height > before) {
            let published = byzantine.on_public(self.tree.tip(), self.tree.window.contains(&now));
            self.publish(published, out);
        }
    }

    fn mine(&mut self, now: Nanos, out: &mut Outbox) {
        let tip = self.tree.tip();
        let secret = self.byzantine.as_ref().and_then(ByzantineMiner::last_secret);
        let parent = self.byzantine.as_ref().and_then(ByzantineMiner::head).unwrap_or(tip);
        let included = secret.or_else(|| self.tree.get(parent)).map_or(&[][..], Block::included);
        let included = if included.is_empty() { &[0; PeerSet::CAPACITY][..self.site.replicas()] } else { included };
        let name = Name { height: parent.height + 1, id: 1 + (self.prng.next_u64() >> ID_SHIFT) };
        let batches = self.pool.batches_after(included, Pool::MAX_BLOCK_BYTES);
        let mut block = Block::new(name, parent.id, self.site.id, now, batches);
        block.follow(included, self.site.replicas());
        let published = match &mut self.byzantine {
            Some(byzantine) => byzantine.on_mined(block, tip, self.tree.window.contains(&now)),
            None => vec![block],
        };
        self.publish(published, out);
    }

    fn publish(&mut self, blocks: Vec<Block>, out: &mut Outbox) {
        for block in blocks {
            self.send(self.site.peers, &block, out);
            self.tree.counts.published += u64::from(self.tree.window.contains(&block.mined_at));
            self.tree.add(block);
        }
    }

    fn on_timeout(&mut self, now: Nanos, out: &mut Outbox) {
        if now >= self.mines_at {
            let next = now.later(1 + (self.mean_ns * exponential(&mut self.prng)) as u64);
            if std::mem::replace(&mut self.mines_at, next) > Nanos::ZERO {
                self.mine(now, out);
            }
        }
        if now >= self.heartbeat_at {
            self.heartbeat_at = now.later(self.heartbeat_ns);
            let Name { height, id } = self.tree.tip();
            self.site.send(self.site.peers, TIP, [height, id, 0, 0, 0, 0], Payload::EMPTY, out);
            let shared = self.site.peers.iter().map(|peer| self.shared[peer.0 as usize]).min().unwrap_or(u64::MAX);
            self.tree.trim(shared, self.confirmed.height, self.kept_bytes);
        }
    }

    /// Steps back from delivered blocks that have left the chain.
    fn revert(&mut self) {
        while !self.tree.is_in_chain(self.confirmed)
            && let Some(block) = self.tree.get(self.confirmed)
        {
            self.counts.ever_reverted += 1;
            self.counts.reverted += u64::from(self.tree.window.contains(&block.mined_at));
            self.confirmed = block.parent();
            self.shared.iter_mut().for_each(|shared| *shared = self.confirmed.height.min(*shared));
        }
    }

    fn ask(&self, peer: NodeId, Name { height, id }: Name, out: &mut Outbox) {
        self.site.send(only(peer), ASK, [height, id, 0, 0, 0, 0], Payload::EMPTY, out);
    }

    fn send(&self, to: PeerSet, block: &Block, out: &mut Outbox) {
        if let Some(batches) = &block.batches {
            let words =
                [block.name.height, block.name.id, block.parent().id, block.miner.0.into(), block.mined_at.0, 0];
            self.site.send(to, BLOCK, words, batches.body.clone(), out);
        }
    }
}

impl Protocol for Nakamoto {
    const LEADERLESS: bool = true;
    const SNAPSHOT_RECORD: Option<u8> = None;
    const FEATURES: &'static [Feature] = &[Feature::StaleReads, Feature::OwnRecords];

    fn new(config: &Config, seed: u64) -> Self {
        let site = Site::of(config);
        Self {
            site,
            pool: Pool::new(site, config.window),
            tree: Tree::new(site.replicas(), config.mutant),
            byzantine: None,
            confirmations: 1,
            mean_ns: config.election_timeout.0 as f64 * site.replicas() as f64,
            mines_at: Nanos::ZERO,
            heartbeat_ns: config.heartbeat.0.max(1),
            heartbeat_at: Nanos::ZERO,
            confirmed: Name::GENESIS,
            delivered: Slot::ZERO,
            shared: vec![0; site.replicas()],
            kept_bytes: u64::MAX,
            counts: NakamotoCounts::default(),
            prng: Prng::new(seed),
            mutant: config.mutant,
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let foreign =
            records.first().map(|record| Malformed { kind: record.head.kind, what: "a miner has no records" });
        foreign.map_or_else(|| Ok(Self::new(config, seed)), Err)
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        let weights = self.site.weights(settings);
        let share = weights[self.site.id.0 as usize] as f64 / weights.iter().sum::<u64>() as f64;
        self.mean_ns = settings.duration("interval")?.as_nanos() as f64 / share;
        self.confirmations = settings.count("confirmations")?.max(1);
        self.kept_bytes = settings.count("kept-bytes").unwrap_or(u64::MAX);
        let strategy = match settings.text("liar") {
            Ok("selfish") => Some(Strategy::Selfish),
            Ok("double-spend") => Some(Strategy::DoubleSpend { confirmations: self.confirmations }),
            _ => None,
        };
        self.byzantine = strategy.filter(|_| self.site.id == BYZANTINE_REPLICA).map(ByzantineMiner::new);
        Ok(())
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => {
                frame.check_sender(self.site.group, self.site.peers)?;
                self.on_frame(now, frame, out).map_err(|what| Malformed { kind: frame.head.kind, what })?;
            }
            Input::Submit(batch) if self.pool.room() > 0 => self.pool.submit(batch, out),
            Input::Timeout => self.on_timeout(now, out),
            Input::Read { id, mode: ReadMode::Stale } => reads::serve(id, self.delivered, out),
            Input::Read { id, .. } => reads::refuse(id, out),
            Input::Reconfigure(change) => out.refused.push(Refusal { change, why: "the miners are fixed" }),
            Input::Submit(_) | Input::Durable(_) | Input::Snapshot { .. } | Input::Transfer(_) => {}
        }
        Ok(())
    }

    fn flush(&mut self, _: Nanos, out: &mut Outbox) {
        self.revert();
        if self.mutant.is(Mutant::NK3) {
            self.tree
                .get(self.tree.tip())
                .iter()
                .flat_map(|tip| &tip.batches)
                .for_each(|batches| self.pool.on_delivered(batches, &mut Outbox::default()));
        }
        let confirmations = self.confirmations - u64::from(self.mutant.is(Mutant::NK2));
        while self.confirmed.height + confirmations <= self.tree.tip().height
            && let Some(block) = self.tree.in_chain(self.confirmed.height + 1)
        {
            self.confirmed = block.name;
            let Some(batches) = &block.batches else { continue };
            for entry in &batches.entries {
                self.delivered += 1;
                out.deliveries.deliver(self.delivered, DeliveryKind::Batch, &entry.batch);
            }
            self.pool.on_delivered(batches, out);
        }
    }

    fn deadline(&self) -> Nanos {
        self.mines_at.min(self.heartbeat_at)
    }

    fn room(&self) -> usize {
        self.pool.room()
    }

    /// Always this node, because every node takes batches.
    fn leader(&self) -> Option<NodeId> {
        Some(self.site.id)
    }

    fn kept(&self) -> LogSize {
        self.tree.kept()
    }

    fn count_during(&mut self, window: Range<Nanos>) {
        self.tree.window = window;
    }

    fn notes(&self) -> Vec<u8> {
        let [attempts, successes] =
            self.byzantine.as_ref().map_or([0; 2], |byzantine| [byzantine.attempts, byzantine.successes]);
        let NakamotoCounts { reverted, ever_reverted, .. } = self.counts;
        NakamotoCounts { reverted, ever_reverted, attempts, successes, ..self.tree.counts }.as_bytes().into()
    }
}

/// Draws an exponential number with mean 1, by comparisons alone, so that a seed gives the same on every machine (von Neumann,
/// *Various Techniques Used in Connection With Random Digits*, 1951).
fn exponential(prng: &mut Prng) -> f64 {
    let mut whole = 0.0;
    loop {
        let first = prng.unit();
        let (mut last, mut is_odd) = (first, true);
        while let next = prng.unit()
            && next < last
        {
            (last, is_odd) = (next, !is_odd);
        }
        if is_odd {
            return whole + first;
        }
        whole += 1.0;
    }
}

const MAX_BLOCKS_IN_ANSWER: usize = 16;
/// The bits that an id lacks, so that it is a valid word of a frame.
const ID_SHIFT: u32 = 16;
