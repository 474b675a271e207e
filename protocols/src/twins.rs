//! A Byzantine replica for any protocol: two correct copies under one identity (Bano, Sonnino, Chursin, Perelman, Li, Ching & Malkhi,
//! *Twins: BFT Systems Made Robust*, OPODIS 2021).
//!
//! Both copies hear everything, and each speaks to its own half of the peers. The second gets only every other batch, so the
//! halves are told different things. It has no disk and no clients.
//!
//! The first copy speaks to the first half of the peers, rounded up. Twins can break a protocol with a leader only
//! while their replica leads, and only if it forms a quorum with each half.

use std::ops::Range;

use crate::feature::Feature;
use crate::io::{Config, Input, Outbox, Protocol, Record, Transmit};
use crate::log::LogSize;
use crate::prng::Prng;
use crate::settings::{SettingError, Settings};
use crate::wire::{Malformed, Nanos, NodeId, PeerSet, Recipients, Slot};

/// A node of `P` that has a twin if it is the [`BYZANTINE_REPLICA`].
#[derive(Debug)]
pub struct Twins<P> {
    first: P,
    second: Option<Second<P>>,
}

#[derive(Debug)]
struct Second<P> {
    protocol: P,
    out: Outbox,
    peers: PeerSet,
    /// The peers that it speaks to. The first copy speaks to the others.
    audience: PeerSet,
    takes_next_batch: bool,
    /// The mean time between two changes of the audience; zero for none.
    redraw_ns: u64,
    redraw_at: Nanos,
    prng: Prng,
}

/// The replica that lies.
pub const BYZANTINE_REPLICA: NodeId = NodeId(0);
/// A switch among the [`Settings`] that keeps the Byzantine replica honest.
pub const IS_HONEST: &str = "twins.honest";
/// A duration among the [`Settings`], after which the halves are drawn again at random.
pub const REDRAW: &str = "twins.redraw";

impl<P: Protocol> Twins<P> {
    fn of(config: &Config, seed: u64, copy: impl Fn(u64) -> Result<P, Malformed>) -> Result<Self, Malformed> {
        let first = copy(seed)?;
        if config.id != BYZANTINE_REPLICA {
            return Ok(Self { first, second: None });
        }
        let mut prng = Prng::new(seed).fork(1);
        let peers = config.peers() | config.observers;
        let second = Second {
            protocol: copy(prng.next_u64())?,
            out: Outbox::default(),
            peers,
            audience: peers.iter().skip(peers.len().div_ceil(2)).collect(),
            takes_next_batch: false,
            redraw_ns: 0,
            redraw_at: Nanos::ZERO,
            prng,
        };
        Ok(Self { first, second: Some(second) })
    }

    /// Calls the first copy, and keeps its frames from the second's audience.
    fn with_first<T>(&mut self, out: &mut Outbox, call: impl FnOnce(&mut P, &mut Outbox) -> T) -> T {
        let before = out.transmits.len();
        let result = call(&mut self.first, out);
        if let Some(second) = &self.second {
            let said = out.transmits.split_off(before);
            out.transmits.extend(said.into_iter().filter_map(|transmit| without(second.audience, transmit)));
        }
        result
    }
}

impl<P: Protocol> Second<P> {
    fn step(&mut self, now: Nanos, input: Input<'_>) {
        let is_heard = match input {
            Input::Submit(_) => {
                self.takes_next_batch ^= true;
                self.takes_next_batch && self.protocol.room() > 0
            }
            Input::Timeout => now >= self.protocol.deadline(),
            Input::Durable(_) | Input::Read { .. } => false,
            Input::Frame(_) | Input::Snapshot { .. } | Input::Transfer(_) | Input::Reconfigure(_) => true,
        };
        if is_heard {
            _ = self.protocol.step(now, input, &mut self.out);
        }
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.protocol.flush(now, &mut self.out);
        while let Some(lsn) = std::mem::take(&mut self.out.records).last().map(|record| record.lsn) {
            _ = self.protocol.step(now, Input::Durable(lsn), &mut self.out);
            self.protocol.flush(now, &mut self.out);
        }
        let others = self.peers.minus(self.audience);
        out.transmits.extend(self.out.transmits.drain(..).filter_map(|transmit| without(others, transmit)));
        self.out.clear();
        if self.redraw_ns > 0 && now >= self.redraw_at && self.peers.len() > 1 {
            self.redraw_at = now.later(self.prng.below(2 * self.redraw_ns));
            let size = 1 + self.prng.below(self.peers.len() as u64 - 1) as usize;
            self.audience = self.prng.sample(self.peers.iter().collect(), size).into_iter().collect();
        }
    }
}

fn without(left_out: PeerSet, transmit: Transmit) -> Option<Transmit> {
    let to = transmit.to.iter().collect::<PeerSet>().minus(left_out);
    (!to.is_empty()).then_some(Transmit { to: Recipients::Peers(to), ..transmit })
}

impl<P: Protocol> Protocol for Twins<P> {
    const LEADERLESS: bool = P::LEADERLESS;
    const SNAPSHOT_RECORD: Option<u8> = P::SNAPSHOT_RECORD;
    const FEATURES: &'static [Feature] = P::FEATURES;

    fn new(config: &Config, seed: u64) -> Self {
        Self::of(config, seed, |seed| Ok(P::new(config, seed))).expect("a new node has no record")
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        Self::of(config, seed, |seed| P::recover(config, seed, records))
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        self.second.take_if(|_| settings.switch(IS_HONEST) == Ok(true));
        if let Some(second) = &mut self.second {
            second.redraw_ns = settings.duration(REDRAW).unwrap_or_default().as_nanos() as u64;
            second.protocol.configure(settings)?;
        }
        self.first.configure(settings)
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        let Some(second) = &mut self.second else { return self.first.step(now, input, out) };
        second.step(now, input);
        if !matches!(input, Input::Timeout) || now >= self.first.deadline() {
            // A correct answer to one copy may make no sense to the other.
            _ = self.with_first(out, |first, out| first.step(now, input, out));
        }
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        self.with_first(out, |first, out| first.flush(now, out));
        self.second.iter_mut().for_each(|second| second.flush(now, out));
    }

    fn connection(&mut self, now: Nanos, peer: NodeId, up: bool, out: &mut Outbox) {
        self.with_first(out, |first, out| first.connection(now, peer, up, out));
        self.second.iter_mut().for_each(|second| second.protocol.connection(now, peer, up, &mut second.out));
    }

    fn deadline(&self) -> Nanos {
        self.second.iter().map(|second| second.protocol.deadline()).fold(self.first.deadline(), Nanos::min)
    }

    fn room(&self) -> usize {
        self.first.room()
    }

    fn leader(&self) -> Option<NodeId> {
        self.first.leader()
    }

    fn rounds(&self) -> u64 {
        self.first.rounds()
    }

    fn wants_snapshot(&self) -> bool {
        self.first.wants_snapshot()
    }

    fn keep_log_after(&mut self, slot: Option<Slot>) -> bool {
        self.second.iter_mut().for_each(|second| _ = second.protocol.keep_log_after(slot));
        self.first.keep_log_after(slot)
    }

    fn kept(&self) -> LogSize {
        self.first.kept()
    }

    fn counters(&self) -> Vec<(&'static str, u64)> {
        self.first.counters()
    }

    fn count_during(&mut self, window: Range<Nanos>) {
        self.first.count_during(window);
    }

    fn notes(&self) -> Vec<u8> {
        self.first.notes()
    }
}
