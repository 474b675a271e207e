//! State that the hosts share with the conductor, the thread that starts trials: the current trial, and its records.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use quorumbench_protocols::{Nanos, Prng};
use quorumbench_transports::Counters;

use super::event_loop::Handler;
use crate::cluster::control::Control;
use crate::spec::Point;
use crate::trials::links::Passed;

/// A family's part in trials on hosts. Its value is shared by all hosts and the conductor.
pub(crate) trait Hosted: Send + Sync + Sized + 'static {
    /// The figures that a host's nodes give for a trial.
    type Observed: Debug + Default + Send;

    fn new(point: &Point) -> Self;

    /// Creates host `id` on its thread, given the point's seed.
    fn host<'a>(id: u32, point: &'a Point, stage: &'a Stage<Self>, seed: u64) -> impl Handler;

    /// Combines the figures of two hosts.
    fn together(one: &Self::Observed, other: &Self::Observed) -> Self::Observed;

    /// Returns the most bytes of a frame's body, if that may exceed the transport's default.
    fn max_body(_: &Point) -> usize {
        0
    }

    /// Returns the time that each node adds to the preparation of a trial, beyond its creation.
    fn extra_node_ns(&self) -> u64 {
        0
    }

    /// Prepares a trial, before any host sees its plan.
    fn begin(&self, _first_cycle: Nanos) {}

    /// Looks at the running trial. The conductor calls it every few milliseconds.
    fn look(&self, _now: Nanos) {}
}

/// State shared by the hosts and the conductor.
pub(crate) struct Stage<F: Hosted> {
    pub(crate) family: F,
    pub(crate) control: Control,
    pub(crate) hosts: usize,
    nodes: usize,
    plan: Mutex<Option<Plan>>,
    /// Number of the plan, readable without the lock.
    number: AtomicU64,
    /// Hosts that have heard from all others.
    greeted: AtomicUsize,
    records: Mutex<Vec<Record<F::Observed>>>,
}

/// A trial for the hosts to run.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// Counted from 1.
    pub(crate) number: u64,
    pub(crate) first_cycle: Nanos,
    pub(crate) prng: Prng,
}

/// Figures of one trial, recorded by a host.
#[derive(Clone, Debug, Default)]
pub(crate) struct Record<T> {
    pub(crate) observed: T,
    /// Arrival of the last update, from the start of the first cycle.
    pub(crate) last_ns: u64,
    /// Counters of the transport.
    pub(crate) counters: Counters,
    /// Counts of the emulated links; zero without emulation.
    pub(crate) passed: Passed,
    /// Frames between nodes of the same host.
    pub(crate) handed_over: u64,
    pub(crate) turns: u64,
    /// Turns that began more than half a cycle late.
    pub(crate) late_turns: u64,
    /// Wake-ups of the host more than half a cycle late.
    pub(crate) stalls: u64,
    /// Frames that arrived after the end of their trial.
    pub(crate) strays: u64,
    /// Frames that no node can have sent.
    pub(crate) malformed: u64,
}

impl<T> Record<T> {
    /// Combines the figures of two hosts.
    fn plus(&self, other: &Self, together: fn(&T, &T) -> T) -> Self {
        Self {
            observed: together(&self.observed, &other.observed),
            last_ns: self.last_ns.max(other.last_ns),
            counters: self.counters.plus(other.counters),
            passed: self.passed.plus(other.passed),
            handed_over: self.handed_over + other.handed_over,
            turns: self.turns + other.turns,
            late_turns: self.late_turns + other.late_turns,
            stalls: self.stalls + other.stalls,
            strays: self.strays + other.strays,
            malformed: self.malformed + other.malformed,
        }
    }
}

/// Longest time, in nanoseconds, until a host looks at the plan again.
pub(crate) const LOOK_NS: u64 = 4_000_000;
/// Time between planning a trial and its first cycle; [`NODE_NS`] is added for the creation of each node.
const LEAD_NS: u64 = 4 * LOOK_NS;
const NODE_NS: u64 = 2_000;

impl<F: Hosted> Stage<F> {
    pub(crate) fn new(point: &Point, control: &Control) -> Self {
        Self {
            family: F::new(point),
            control: control.clone(),
            hosts: point.cluster.replicas,
            nodes: point.cluster.nodes,
            plan: Mutex::new(None),
            number: AtomicU64::new(0),
            greeted: AtomicUsize::new(0),
            records: Mutex::new(Vec::new()),
        }
    }

    /// Plans a trial, which the hosts then begin.
    pub(crate) fn begin(&self, now: Nanos, number: u64, prng: Prng) {
        let first_cycle = now + (LEAD_NS + (NODE_NS + self.family.extra_node_ns()) * self.nodes as u64);
        self.family.begin(first_cycle);
        *lock(&self.plan) = Some(Plan { number, first_cycle, prng });
        self.number.store(number, Ordering::Release);
    }

    /// Returns the current trial, unless its number is `number`.
    pub(crate) fn next(&self, number: u64) -> Option<Plan> {
        if self.number.load(Ordering::Acquire) == number { None } else { lock(&self.plan).clone() }
    }

    pub(crate) fn greet(&self) {
        self.greeted.fetch_add(1, Ordering::Release);
    }

    pub(crate) fn greeted(&self) -> usize {
        self.greeted.load(Ordering::Acquire)
    }

    pub(crate) fn record(&self, record: Record<F::Observed>) {
        lock(&self.records).push(record);
    }

    /// Returns how many hosts have handed in their records.
    pub(crate) fn recorded(&self) -> usize {
        lock(&self.records).len()
    }

    /// Takes the records of all hosts, combined into one.
    pub(crate) fn take(&self) -> Record<F::Observed> {
        lock(&self.records).drain(..).reduce(|sum, record| sum.plus(&record, F::together)).expect("there is a host")
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
