//! The progress of an epidemic on hosts, from which the conductor decides that a trial is over.

use std::sync::Mutex;
use std::sync::atomic::{AtomicI64, AtomicIsize, AtomicU64, AtomicUsize, Ordering};

use quorumbench_protocols::Nanos;

use super::host::Host;
use crate::families::gossip::epidemic::together;
use crate::families::gossip::population::EpidemicTrial;
use crate::spec::{Gossip, Point, TransportName};
use crate::trials::hosts::{Handler, Hosted, LOOK_NS, Stage, lock};

/// State of the current trial, shared by the hosts and the conductor.
#[derive(Debug)]
pub(super) struct Progress {
    nodes: usize,
    gossip: Gossip,
    interval: u64,
    /// An update counts as lost once all hosts have run for longer than this, and than a cycle, without its arrival.
    patience_ns: u64,
    first_cycle: AtomicU64,
    /// Time at which the trial ends; no node has a turn in it from then on.
    ends_at: AtomicU64,
    /// Time at which the trial ends at the latest.
    latest: AtomicU64,
    /// Sum of the activity that hosts have reported, packed into one number: a reader who sees that a message has arrived
    /// also sees that its receiver spreads it.
    activity: AtomicI64,
    /// Updates that have begun.
    begun: AtomicUsize,
    /// Nodes that are up.
    alive: AtomicIsize,
    /// Number of nodes that are up and know each update.
    known: Vec<AtomicIsize>,
    /// Time at which each host last woke.
    heartbeats: Vec<AtomicU64>,
    awaited: Mutex<Awaited>,
}

/// The conductor's wait for messages under way, as of its last look.
#[derive(Debug, Default)]
struct Awaited {
    under_way: i32,
    /// Time for which all hosts have run while `under_way` was constant and no node spread anything.
    waited_ns: u64,
    oldest_heartbeat: u64,
}

/// Changes that a host has not reported yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct News {
    pub(super) activity: Activity,
    /// Updates that have begun.
    pub(super) begun: usize,
}

/// Counts that keep a trial going, or changes of them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Activity {
    /// Nodes that spread an update, and frames held by links that carry an update or say where one is.
    pub(super) spreading: i32,
    /// Frames from one host to another that carry an update or say where one is, and have not arrived yet.
    pub(super) under_way: i32,
}

impl Activity {
    /// Packs both counts into one number. Adding two such numbers adds their counts.
    fn pack(self) -> i64 {
        (i64::from(self.spreading) << 32) + i64::from(self.under_way)
    }

    fn unpack(sum: i64) -> Self {
        let under_way = sum as i32;
        Self { spreading: ((sum - i64::from(under_way)) >> 32) as i32, under_way }
    }
}

/// Time added for the view of each node; every host builds all views.
const VIEW_NS: u64 = 60_000;
/// Least time after which an update in a QUIC datagram counts as lost.
const DATAGRAM_PATIENCE_NS: u64 = 100_000_000;
/// The same over transports that lose nothing unless they are full. There a late update means that its receiver stands still.
const PATIENCE_NS: u64 = 2_000_000_000;
/// Most time between two heartbeats that counts as running. For the rest of a longer gap, a host stood still.
const MAX_HEARTBEAT_GAP_NS: u64 = 4 * LOOK_NS;

impl Hosted for Progress {
    type Observed = EpidemicTrial;

    fn new(point: &Point) -> Self {
        Self {
            nodes: point.cluster.nodes,
            gossip: point.gossip.clone(),
            patience_ns: if point.cluster.transport == TransportName::Quic {
                DATAGRAM_PATIENCE_NS
            } else {
                PATIENCE_NS
            },
            interval: point.gossip.interval.as_nanos() as u64,
            first_cycle: AtomicU64::new(0),
            ends_at: AtomicU64::new(u64::MAX),
            latest: AtomicU64::new(u64::MAX),
            activity: AtomicI64::new(0),
            begun: AtomicUsize::new(0),
            alive: AtomicIsize::new(0),
            known: (0..point.gossip.rumors).map(|_| AtomicIsize::new(0)).collect(),
            heartbeats: (0..point.cluster.replicas).map(|_| AtomicU64::new(0)).collect(),
            awaited: Mutex::default(),
        }
    }

    fn host<'a>(id: u32, point: &'a Point, stage: &'a Stage<Self>, seed: u64) -> impl Handler {
        Host::new(id, point, stage, seed)
    }

    fn together(one: &EpidemicTrial, other: &EpidemicTrial) -> EpidemicTrial {
        together(one, other)
    }

    fn max_body(point: &Point) -> usize {
        // A digest takes eight bytes per rumor.
        point.gossip.payload.max(8 * point.gossip.rumors)
    }

    fn extra_node_ns(&self) -> u64 {
        if self.gossip.is_partial() { VIEW_NS } else { 0 }
    }

    fn begin(&self, first_cycle: Nanos) {
        self.first_cycle.store(first_cycle.0, Ordering::Relaxed);
        self.activity.store(0, Ordering::Relaxed);
        self.begun.store(0, Ordering::Relaxed);
        self.alive.store((self.nodes - self.gossip.newcomers).cast_signed(), Ordering::Relaxed);
        self.known.iter().for_each(|known| known.store(0, Ordering::Relaxed));
        self.ends_at.store(u64::MAX, Ordering::Relaxed);
        self.latest.store(u64::MAX, Ordering::Relaxed);
        *lock(&self.awaited) = Awaited::default();
    }

    /// Ends the trial with the current cycle if nothing more can happen in it.
    fn look(&self, now: Nanos) {
        if self.ends_at.load(Ordering::Relaxed) == u64::MAX && self.is_over() {
            let first = Nanos(self.first_cycle.load(Ordering::Relaxed));
            let cycles = now.saturating_since(first) / self.interval + 1;
            self.ends_at.store(first.0 + cycles * self.interval, Ordering::Release);
        }
    }
}

impl Progress {
    /// Adds the changes on a host. Hosts call it before they send the messages that it counts as under way: a trial never
    /// seems over too early.
    pub(super) fn tell(&self, news: News) {
        self.activity.fetch_add(news.activity.pack(), Ordering::Release);
        // Added last: a reader who sees that all updates have begun also sees the nodes that spread them.
        if news.begun > 0 {
            self.begun.fetch_add(news.begun, Ordering::Release);
        }
    }

    /// Records that `host` runs at `now`.
    pub(super) fn heartbeat(&self, host: u32, now: Nanos) {
        self.heartbeats[host as usize].store(now.0, Ordering::Relaxed);
    }

    /// Changes the number of nodes that are up and know this update.
    pub(super) fn learn(&self, update: usize, nodes: isize) {
        self.known[update].fetch_add(nodes, Ordering::Release);
    }

    /// Changes the number of nodes that are up. For a node that crashes, [`Self::learn`] comes first.
    pub(super) fn rise(&self, nodes: isize) {
        self.alive.fetch_add(nodes, Ordering::Release);
    }

    /// Returns whether each update is known by all nodes that are up, or by none while the trial `is_quiet`.
    fn are_settled(&self, is_quiet: bool) -> bool {
        // The order matters: a crash lowers `known` before `alive`, so a crashed node never counts in place of one that is
        // up.
        let alive = self.alive.load(Ordering::Acquire);
        self.known
            .iter()
            .map(|known| known.load(Ordering::Acquire))
            .all(|known| known == alive || is_quiet && known == 0)
    }

    /// Sets the time at which the trial ends at the latest.
    pub(super) fn end_by(&self, latest: Nanos) {
        self.latest.store(latest.0, Ordering::Release);
    }

    /// Returns whether the epidemic is over: every node knows all updates, or, in styles where nodes stop, no update will be
    /// sent any more.
    fn is_over(&self) -> bool {
        let awaits_newcomers =
            self.gossip.newcomers > 0 && self.alive.load(Ordering::Acquire) < self.nodes.cast_signed();
        if awaits_newcomers || self.begun.load(Ordering::Acquire) < self.known.len() {
            return false;
        }
        let is_quiet = self.is_quiet();
        if self.gossip.has_digests() {
            // While nodes join, some never know the updates. Rumors beside anti-entropy must have died out too.
            self.gossip.join == 0.0 && (is_quiet || self.gossip.anti_entropy_every == 0) && self.are_settled(is_quiet)
        } else {
            is_quiet
        }
    }

    /// Returns whether no node spreads anything, and all messages under way have arrived or count as lost.
    fn is_quiet(&self) -> bool {
        let heartbeats = self.heartbeats.iter().map(|heartbeat| heartbeat.load(Ordering::Relaxed));
        let oldest_heartbeat = heartbeats.min().expect("there is a host");
        let Activity { spreading, under_way } = Activity::unpack(self.activity.load(Ordering::Acquire));
        let mut awaited = lock(&self.awaited);
        let ran_ns = (oldest_heartbeat - awaited.oldest_heartbeat).min(MAX_HEARTBEAT_GAP_NS);
        let waited_ns = if awaited.under_way != under_way || spreading > 0 { 0 } else { awaited.waited_ns + ran_ns };
        *awaited = Awaited { under_way, waited_ns, oldest_heartbeat };
        spreading <= 0 && (under_way == 0 || waited_ns > self.interval.max(self.patience_ns))
    }

    pub(super) fn ends_at(&self) -> Nanos {
        Nanos(self.ends_at.load(Ordering::Acquire).min(self.latest.load(Ordering::Acquire)))
    }
}

#[cfg(test)]
mod tests {
    use super::Activity;

    #[test]
    fn activity_is_in_a_number_what_it_is() {
        let all: Vec<_> = [-70_000, -1, 0, 1, 3_000_000]
            .into_iter()
            .flat_map(|spreading| [-5, 0, 7, i32::MAX].map(|under_way| Activity { spreading, under_way }))
            .collect();
        assert!(all.iter().all(|&activity| Activity::unpack(activity.pack()) == activity));
        let more = Activity { spreading: -3, under_way: -2 };
        for Activity { spreading, under_way } in all {
            let sum = Activity { spreading, under_way }.pack() + more.pack();
            assert_eq!(Activity::unpack(sum), Activity { spreading: spreading - 3, under_way: under_way - 2 });
        }
    }
}
