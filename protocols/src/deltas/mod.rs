//! Background exchange of deltas between replicas that answer their clients alone.
//!
//! A delta is a batch of writes with a timestamp. Deltas commute (Almeida, Shoker, Baquero, *Delta state replicated data
//! types*, JPDC 2018, section 4), so each replica merges each one once, in whatever order they come. The replica that
//! accepts a delta, its origin, numbers it. A digest says up to which number a replica has the deltas of each origin, and
//! its recipient pulls those that it lacks: anti-entropy by version vectors (Petersen et al., *Flexible Update Propagation
//! for Weakly Consistent Replication*, SOSP 1997, section 2). A delta is kept until the digests of all peers include it.
//!
//! Unlike [`reconcile`](crate::reconcile), which counts rounds and bytes, this runs on frames and a clock, and never looks
//! inside a batch.

use crate::crdt::Stamp;
use crate::io::{Config, Outbox};
use crate::log::LogSize;
use crate::prng::Prng;
use crate::wire::{Frame, Head, Malformed, Nanos, NodeId, PeerSet, Recipients};

pub(crate) mod message;
mod origin;

pub use message::Delta;
use message::Message;
use origin::{Origin, Pull};

/// One replica's part in the exchange. Pass local writes to [`publish`](Self::publish) and peers' frames to
/// [`receive`](Self::receive), and call [`tick`](Self::tick) at the [`deadline`](Self::deadline).
#[derive(Clone, Debug)]
pub struct DeltaExchange {
    id: NodeId,
    group: u16,
    peers: PeerSet,
    propagation: Propagation,
    round_ns: u64,
    /// Silence after which a pull is given up, and other replicas stand in for an origin.
    timeout_ns: u64,
    /// Most deltas in one pull.
    pull_limit: u64,
    /// State for each replica, by id.
    origins: Vec<Origin>,
    /// The latest timestamp seen.
    clock: u64,
    /// Start of the next round; zero before the first.
    round_at: Nanos,
    prng: Prng,
}

/// The way in which deltas reach other replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Propagation {
    /// The origin sends each delta to all peers at once. Digests, sent to all in each round, only repair losses.
    Broadcast,
    /// In each round a replica swaps digests with one random partner, and both get what they lack (push-pull, Demers et
    /// al. 1987, section 1.3).
    AntiEntropy,
}

impl DeltaExchange {
    /// Creates a replica among [`Config::voters`]. A round lasts one [`Config::heartbeat`], and a peer counts as silent
    /// after one [`Config::election_timeout`].
    pub fn new(config: &Config, propagation: Propagation, seed: u64) -> Self {
        let replicas = config.voters.with(config.id).end();
        Self {
            id: config.id,
            group: config.group,
            peers: config.peers(),
            propagation,
            round_ns: config.heartbeat.0.max(1),
            timeout_ns: config.election_timeout.0,
            pull_limit: (Config::MAX_WINDOWS_BEHIND * config.window).min(MAX_PULLED) as u64,
            origins: vec![Origin::new(replicas); replicas],
            clock: 0,
            round_at: Nanos::ZERO,
            prng: Prng::new(seed),
        }
    }

    /// Returns the timestamp for a local write: the time, or later than every timestamp seen if clocks differ.
    pub fn stamp(&mut self, now: Nanos) -> Stamp {
        self.clock = now.0.max(self.clock + 1);
        Stamp { time: self.clock, node: self.id }
    }

    /// Passes on a delta that was applied here, with a timestamp from [`stamp`](Self::stamp).
    pub fn publish(&mut self, delta: Delta, out: &mut Outbox) {
        let number = self.published() + 1;
        if self.propagation == Propagation::Broadcast && !self.peers.is_empty() {
            self.send(Recipients::Peers(self.peers), Message::Delta { number, delta: delta.clone() }, out);
        }
        self.origin(self.id).insert(number, delta);
    }

    /// Handles a peer's frame. Returns its delta if that is new here, for the caller to merge.
    ///
    /// # Errors
    /// [`Malformed`] for a frame that no correct peer sends; the state is as it was.
    pub fn receive(&mut self, now: Nanos, frame: &Frame, out: &mut Outbox) -> Result<Option<Delta>, Malformed> {
        Ok(self.receive_numbered(now, frame, out)?.map(|(_, delta)| delta))
    }

    /// Handles a frame like [`receive`](Self::receive), and also returns the delta's number at its origin.
    pub(crate) fn receive_numbered(
        &mut self,
        now: Nanos,
        frame: &Frame,
        out: &mut Outbox,
    ) -> Result<Option<(u64, Delta)>, Malformed> {
        frame.check_sender(self.group, self.peers)?;
        let Head { from, kind, .. } = frame.head;
        let message = Message::read(frame, self.origins.len()).map_err(|what| Malformed { kind, what })?;
        self.origin(from).heard_at = now;
        match message {
            Message::Delta { number, delta } => {
                self.clock = self.clock.max(delta.stamp.time);
                let origin = self.origin(delta.stamp.node);
                // A long answer is not asked for again while it arrives.
                if let Some(pull) = origin.pull.as_mut().filter(|pull| pull.peer == from && number <= pull.last) {
                    pull.active_at = now;
                }
                return Ok(origin.insert(number, delta.clone()).then_some((number, delta)));
            }
            Message::Digest { versions, wants_reply } => {
                self.on_digest(now, from, &versions, out);
                if wants_reply {
                    self.send(Recipients::One(from), self.digest(false), out);
                }
            }
            Message::Pull { origin, ranges } => self.on_pull(from, origin, &ranges, out),
            Message::Pulled { origin } => {
                if let Some(pull) = self.origin(origin).pull.take_if(|pull| pull.peer == from) {
                    self.pull(origin, Pull { active_at: now, ..pull }, out);
                }
            }
        }
        Ok(None)
    }

    /// Begins a round if one is due.
    pub fn tick(&mut self, now: Nanos, out: &mut Outbox) {
        if now < self.round_at {
            return;
        }
        // The first round is cut short at random, so that replicas do not run in step.
        let length = if self.round_at == Nanos::ZERO { 1 + self.prng.below(self.round_ns) } else { self.round_ns };
        self.round_at = now.later(length);
        self.origins.iter_mut().for_each(|origin| origin.trim(self.peers));
        match self.propagation {
            _ if self.peers.is_empty() => {}
            Propagation::Broadcast => self.send(Recipients::Peers(self.peers), self.digest(false), out),
            Propagation::AntiEntropy => {
                if let Some(partner) = self.peers.iter().nth(self.prng.below(self.peers.len() as u64) as usize) {
                    self.send(Recipients::One(partner), self.digest(true), out);
                }
            }
        }
    }

    /// Start of the next round.
    pub fn deadline(&self) -> Nanos {
        self.round_at
    }

    /// Number of deltas of all origins that this replica has had, its own included.
    pub fn merged(&self) -> u64 {
        self.origins.iter().map(Origin::merged).sum()
    }

    /// Size of the deltas that are kept because a peer may lack them.
    pub fn kept(&self) -> LogSize {
        let sizes = self.origins.iter().map(Origin::kept);
        LogSize { slots: sizes.clone().map(|size| size.slots).sum(), bytes: sizes.map(|size| size.bytes).sum() }
    }

    /// Sends these peers a digest at once.
    pub(crate) fn acknowledge(&self, to: PeerSet, out: &mut Outbox) {
        self.send(Recipients::Peers(to), self.digest(false), out);
    }

    /// Number of this replica's own deltas.
    pub(crate) fn published(&self) -> u64 {
        self.origins[self.id.0 as usize].contiguous()
    }

    /// The number up to which a peer is known to have this replica's deltas.
    pub(crate) fn acknowledged_by(&self, peer: NodeId) -> u64 {
        self.origins[self.id.0 as usize].acknowledged_by(peer)
    }

    /// The peers that are not silent.
    pub(crate) fn heard(&self, now: Nanos) -> PeerSet {
        self.peers.iter().filter(|peer| now < self.origins[peer.0 as usize].heard_at.later(self.timeout_ns)).collect()
    }

    fn on_digest(&mut self, now: Nanos, peer: NodeId, versions: &[u64], out: &mut Outbox) {
        for (id, &last) in (0..).map(NodeId).zip(versions) {
            let origin = &mut self.origins[id.0 as usize];
            origin.acknowledge(peer, last);
            let is_pulling = origin.pull.is_some_and(|pull| now < pull.active_at.later(self.timeout_ns));
            // A broadcast that a third replica has is probably on its way here, unless its origin is silent.
            let is_coming = self.propagation == Propagation::Broadcast
                && id != peer
                && now < origin.heard_at.later(self.timeout_ns);
            if !is_pulling && !is_coming {
                self.pull(id, Pull { peer, last, active_at: now }, out);
            }
        }
    }

    /// Asks for the next missing deltas of an origin, if there are any.
    fn pull(&mut self, origin: NodeId, pull: Pull, out: &mut Outbox) {
        let ranges = self.origins[origin.0 as usize].missing(pull.last, self.pull_limit);
        if !ranges.is_empty() {
            self.origin(origin).pull = Some(pull);
            self.send(Recipients::One(pull.peer), Message::Pull { origin, ranges }, out);
        }
    }

    fn on_pull(&self, peer: NodeId, origin: NodeId, ranges: &[[u64; 2]], out: &mut Outbox) {
        let wanted = ranges.iter().flat_map(|&[first, last]| first..=last);
        for number in wanted.take(self.pull_limit as usize) {
            if let Some(delta) = self.origins[origin.0 as usize].get(number) {
                self.send(Recipients::One(peer), Message::Delta { number, delta: delta.clone() }, out);
            }
        }
        self.send(Recipients::One(peer), Message::Pulled { origin }, out);
    }

    fn digest(&self, wants_reply: bool) -> Message {
        Message::Digest { versions: self.origins.iter().map(Origin::contiguous).collect(), wants_reply }
    }

    fn origin(&mut self, id: NodeId) -> &mut Origin {
        &mut self.origins[id.0 as usize]
    }

    fn send(&self, to: Recipients, message: Message, out: &mut Outbox) {
        let (head, body) = message.encode();
        out.transmit(to, Head { from: self.id, group: self.group, ..head }, body);
    }
}

/// The most deltas in the answer to one pull, which a single turn sends.
const MAX_PULLED: usize = 32_768;
