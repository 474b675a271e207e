//! Tendermint: consensus by stake among replicas that may lie (Buchman, Kwon & Milosevic, *The latest gossip on BFT
//! consensus*, 2018). Line numbers are those of its algorithm 1.
//!
//! Each *height* decides one block, in one or more *rounds*. A round has a proposal, prevotes and precommits. A *quorum* has
//! more than two thirds of the weight, so two quorums share an honest replica while less than a third lies. A height begins
//! when a batch or a message waits. Each batch of a decided block is delivered as one slot.
//!
//! The paper assumes that gossip brings every message to all, and that no replica forgets. Here links lose frames, and
//! replicas crash:
//!
//! - A vote leaves once it is durable. So are the lock before it, and the votes that let the replica enter its round.
//! - A replica that stays in a round for half a timeout sends the votes that it knows of that round and the one before.
//!   The proposer offers its block again, and sends it to those that lack it.
//! - A repeated proposal carries its prevotes.
//! - A block has at most 8 MiB. When one of 16 KiB or more is not decided in its round, its proposer lowers that limit
//!   to a quarter, down to 256 KiB. Each one that is decided raises the limit by half its size. So a backlog is not
//!   proposed again and again in vain.
//! - Replicas announce their heights once a heartbeat.
//! - A replica that is behind asks for decided blocks with their precommits, or gets a snapshot, which it cannot verify.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::chains::{Batches, Pool, Site, only};
use crate::feature::Feature;
use crate::io::{Config, Input, Outbox, Protocol, ReadMode, Record, Refusal};
use crate::journal::Journal;
use crate::log::LogSize;
use crate::mutant::Switch;
use crate::reads;
use crate::settings::{SettingError, Settings};
use crate::wire::{Frame, Lsn, Malformed, Nanos, NodeId, Payload, Slot, within_reach};

mod catching_up;
mod height;
mod ledger;
mod message;
mod recovery;
mod rounds;
mod stakes;

use catching_up::CatchingUp;
use height::Height;
use ledger::Ledger;
pub use message::BlockId;
// The simulator reads frames with these. Users need none of them.
use message::{Kind, Message};
pub use message::{SignedVote, VoteKind, announced_height, certificate, own_votes};
use stakes::Stakes;

/// A validator. Drive it as described in [`Protocol`]. The setting `weight` is the stake of replica 0; each other has 1.
#[derive(Debug)]
pub struct Tendermint<C> {
    site: Site,
    cryptography: C,
    stakes: Stakes,
    pool: Pool,
    /// The limit of its own blocks.
    block_bytes: usize,
    height: Height,
    /// Messages of the next heights, with their senders.
    early: BTreeMap<u64, Vec<(NodeId, Message)>>,
    /// Own votes with their heights, each until its record is durable.
    unsent: VecDeque<(Lsn, u64, SignedVote)>,
    ledger: Ledger,
    catching_up: CatchingUp,
    journal: Journal,
    timeout_ns: u64,
    heartbeat_ns: u64,
    heartbeat_at: Nanos,
    /// The last time that a proposal was sent again to each peer, by id.
    repeated_at: Vec<Nanos>,
    /// The height and round at the last heartbeat.
    last_seen: (u64, u32),
    beats_in_round: u64,
    /// The heartbeats in half a timeout. Nothing is sent again sooner, because it may still be on its way.
    patience: u64,
    window: Range<Nanos>,
    counts: TendermintCounts,
    mutant: Switch,
}

/// The signatures and hashes of a validator, which knows the public keys of all.
pub trait Cryptography: Sized {
    /// Creates the keys of one of so many replicas, by the protocol's settings.
    fn new(id: NodeId, replicas: usize, settings: &Settings) -> Self;

    /// Returns the name of a block, whatever its pieces are. It must not be all zeros.
    fn digest(&self, block: &Payload) -> BlockId;

    /// Signs a message.
    fn sign(&self, message: &[u8]) -> [u8; 64];

    /// Returns whether a replica has signed a message.
    fn verify(&self, signer: NodeId, message: &[u8], signature: &[u8; 64]) -> bool;
}

/// The counts of a validator in the measured window.
#[derive(Clone, Copy, Debug, Default, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct TendermintCounts {
    /// Heights that it saw decided.
    pub heights: u64,
    /// The rounds that these took.
    pub rounds: u64,
    /// Own proposals and votes, once for each recipient and without repetitions.
    pub messages: u64,
    /// Second votes of one signer in one step: the evidence for slashing.
    pub double_votes: u64,
}

/// A block with its name.
#[derive(Clone, Debug)]
struct Block {
    id: BlockId,
    batches: Batches,
}

impl<C: Cryptography> Tendermint<C> {
    fn on_frame(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<(), Malformed> {
        frame.check_sender(self.site.group, self.site.peers)?;
        let (from, kind) = (frame.head.from, frame.head.kind);
        let malformed = |what| Malformed { kind, what };
        frame.check(0, true).and_then(|()| within_reach(&frame.head.words)).map_err(malformed)?;
        match Kind::of(kind) {
            _ if kind == Pool::BATCH => self.pool.on_batch(from, frame.head.words[0], &frame.body),
            Some(Kind::Ask) => self.on_ask(from, frame.head.words[0], out),
            Some(Kind::Offer) => self.on_offer(from, frame.head.words, out),
            Some(Kind::Want) => self.on_want(now, from, frame.head.words, out),
            Some(Kind::Chunk) => self.on_chunk(from, frame, out).map_err(malformed)?,
            Some(Kind::Received) => self.catching_up.on_received(from, frame.head.words),
            Some(Kind::Proposal | Kind::Vote | Kind::Status | Kind::Decided) => {
                let message = Message::read(&frame.head, &frame.body, self.site.replicas()).map_err(malformed)?;
                self.on_message(now, from, message, out).map_err(malformed)?;
            }
            _ => return Err(malformed("not a message of Tendermint")),
        }
        Ok(())
    }

    fn on_message(&mut self, now: Nanos, from: NodeId, message: Message, out: &mut Outbox) -> Result<(), &'static str> {
        let (kind, height, detail) = (message.kind, message.height, message.detail);
        if height == self.height.number {
            self.on_current(now, from, message, out)?;
        } else if (self.height.number..self.height.number + MAX_HEIGHTS_AHEAD).contains(&height) && kind != Kind::Status
        {
            let early = self.early.entry(height).or_default();
            if early.len() < MAX_EARLY_PER_REPLICA * self.site.replicas() {
                early.push((from, message));
            }
        }
        if kind == Kind::Status {
            self.catching_up.on_status(from, height, detail);
        } else if kind == Kind::Decided {
            self.catching_up.on_decision();
        }
        Ok(())
    }

    /// Asks for a proposal of this height that has not come before its offer. Links keep their order, so it is lost.
    fn on_offer(&self, from: NodeId, words @ [height, round, ..]: [u64; 6], out: &mut Outbox) {
        if height == self.height.number && self.height.proposals.iter().all(|each| u64::from(each.round) != round) {
            self.site.send(only(from), Kind::Want as u8, words, Payload::EMPTY, out);
        }
    }

    /// Sends its proposal again, unless it has done so since the offer.
    fn on_want(&mut self, now: Nanos, from: NodeId, [height, round, offered, ..]: [u64; 6], out: &mut Outbox) {
        let is_current = (height, round) == (self.height.number, self.height.round.into());
        let repeated_at = &mut self.repeated_at[from.0 as usize];
        if let Some(proposal) =
            self.height.own_proposal.as_ref().filter(|_| is_current && Nanos(offered) > *repeated_at)
        {
            *repeated_at = now;
            proposal.send(self.site, only(from), out);
        }
    }

    /// Sends the votes that have become durable, and counts them.
    fn release_votes(&mut self, now: Nanos, out: &mut Outbox) {
        while let Some(&(lsn, height, vote)) = self.unsent.front()
            && self.journal.holds(lsn)
        {
            self.unsent.pop_front();
            self.broadcast(now, &Message::new(Kind::Vote, height, vec![vote]), out);
            if height == self.height.number {
                self.height.add(vote);
            }
        }
    }

    fn broadcast(&mut self, now: Nanos, message: &Message, out: &mut Outbox) {
        message.send(self.site, self.site.peers, out);
        self.count(now, |counts| &mut counts.messages, self.site.peers.len() as u64);
    }

    fn count(&mut self, now: Nanos, counter: fn(&mut TendermintCounts) -> &mut u64, more: u64) {
        if self.window.contains(&now) {
            *counter(&mut self.counts) += more;
        }
    }

    fn on_heartbeat(&mut self, now: Nanos, out: &mut Outbox) {
        self.heartbeat_at = now.later(self.heartbeat_ns);
        let place = (self.height.number, self.height.round);
        let is_same = std::mem::replace(&mut self.last_seen, place) == place;
        self.beats_in_round = if is_same { self.beats_in_round + 1 } else { 0 };
        let is_stuck = is_same && self.beats_in_round.is_multiple_of(self.patience);
        let votes = if is_stuck { self.height.recent_votes() } else { Vec::new() };
        let status = Message { detail: self.journal.slot().0, ..Message::new(Kind::Status, place.0, votes) };
        status.send(self.site, self.site.peers, out);
        if is_stuck && self.height.own_proposal.is_some() {
            let silent = self.site.peers.minus(self.height.voters(place.1, VoteKind::Prevote));
            self.site.send(silent, Kind::Offer as u8, [place.0, place.1.into(), now.0, 0, 0, 0], Payload::EMPTY, out);
        }
        self.catching_up.on_heartbeat(self.site, place.0, self.patience, out);
    }
}

impl<C: Cryptography> Protocol for Tendermint<C> {
    const LEADERLESS: bool = true;
    const SNAPSHOT_RECORD: Option<u8> = Some(Kind::Snapshot as u8);
    const FEATURES: &'static [Feature] = &[Feature::StaleReads, Feature::OwnRecords, Feature::PartialLinks];

    fn new(config: &Config, seed: u64) -> Self {
        let site = Site::of(config);
        let settings = Settings::default();
        Self {
            site,
            cryptography: C::new(site.id, site.replicas(), &settings),
            stakes: Stakes::new(site.weights(&settings), config.mutant),
            pool: Pool::new(site, config.window),
            block_bytes: Pool::MAX_BLOCK_BYTES,
            height: Height::new(1),
            early: BTreeMap::new(),
            unsent: VecDeque::new(),
            ledger: Ledger::default(),
            catching_up: CatchingUp::new(config, seed),
            journal: Journal::new(config),
            timeout_ns: config.election_timeout.0,
            heartbeat_ns: config.heartbeat.0.max(1),
            heartbeat_at: Nanos::ZERO,
            repeated_at: vec![Nanos::ZERO; site.replicas()],
            last_seen: (0, 0),
            beats_in_round: 0,
            patience: (config.election_timeout.0 / 2 / config.heartbeat.0.max(1)).max(1),
            window: Nanos::ZERO..Nanos::ZERO,
            counts: TendermintCounts::default(),
            mutant: config.mutant,
        }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        let mut this = Self::new(config, seed);
        records.iter().try_for_each(|record| this.replay(record))?;
        Ok(this)
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.cryptography = C::new(self.site.id, self.site.replicas(), settings);
        self.stakes = Stakes::new(self.site.weights(settings), self.mutant);
        Ok(())
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        match input {
            Input::Frame(frame) => return self.on_frame(now, frame, out),
            Input::Submit(batch) if self.pool.room() > 0 => self.pool.submit(batch, out),
            Input::Durable(lsn) => self.journal.on_durable(lsn),
            Input::Timeout => {
                self.on_timeout(now, out);
                if now >= self.heartbeat_at {
                    self.on_heartbeat(now, out);
                }
            }
            Input::Snapshot { slot, body } => self.take_snapshot(slot, body, out),
            Input::Read { id, mode: ReadMode::Stale } => reads::serve(id, self.ledger.delivered(), out),
            Input::Read { id, .. } => reads::refuse(id, out),
            Input::Reconfigure(change) => out.refused.push(Refusal { change, why: "the validators are fixed" }),
            Input::Submit(_) | Input::Transfer(_) => {}
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        loop {
            self.release_votes(now, out);
            if let Some(early) = self.early.first_entry().filter(|early| *early.key() <= self.height.number) {
                // An invalid message is dropped, because `flush` cannot report it.
                early.remove().into_iter().for_each(|(from, message)| _ = self.on_message(now, from, message, out));
            } else if !self.advance(now, out) {
                break;
            }
        }
        self.catching_up.flush(self.site, &self.ledger, out);
        self.ledger.flush(&self.journal, self.catching_up.needed_from(self.site), out);
    }

    fn deadline(&self) -> Nanos {
        self.height.deadline().min(self.heartbeat_at)
    }

    fn room(&self) -> usize {
        self.pool.room()
    }

    /// Always this node, because every node takes batches.
    fn leader(&self) -> Option<NodeId> {
        Some(self.site.id)
    }

    fn wants_snapshot(&self) -> bool {
        self.catching_up.lacks_snapshot() && self.ledger.takes_snapshot()
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.ledger.taking = slot;
        true
    }

    fn kept(&self) -> LogSize {
        self.ledger.kept()
    }

    fn count_during(&mut self, window: Range<Nanos>) {
        self.window = window;
    }

    fn notes(&self) -> Vec<u8> {
        self.counts.as_bytes().into()
    }
}

/// Limits of the messages that wait for a later height. A replica that is further behind asks for decided blocks.
const MAX_HEIGHTS_AHEAD: u64 = 128;
const MAX_EARLY_PER_REPLICA: usize = 8;
