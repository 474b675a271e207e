//! Runs worlds, one at a time or in parallel, and returns their outcomes.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use quorumbench_harness::check::History;
use quorumbench_node::virtual_time::fault::SimFault;
use quorumbench_protocols::quorum::Quorums;
use quorumbench_protocols::{Feature, Settings};

use super::checked_protocol::CheckedProtocol;
use super::checks::{Violation, property};
use super::coverage::Coverage;
use super::history;
use super::referee::Referee;
use super::swarm::{Scenario, ScenarioOverrides, SimCluster};
pub use super::trace::Print;
use super::variant::Variant;
use super::world::{Stats, World};

/// Outcome of a seed: of its first world, unless the one with groups or bursts has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SeedOutcome {
    /// Scenario that the seed drew.
    pub scenario: Scenario,
    /// Statistics of its world.
    pub stats: Stats,
    /// Operations of its clients.
    pub history: History,
    /// Failure, if a property was violated.
    pub failure: Option<Failure>,
}

/// Details of a failing seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// Violated property.
    pub violation: Violation,
    /// State of each node, one line each.
    pub states: Vec<String>,
    /// Last events, one line each.
    pub(crate) last_events: Vec<String>,
}

/// Runs the world that `seed` draws.
pub fn run<P: CheckedProtocol>(seed: u64, overrides: &ScenarioOverrides, print: Option<Print>) -> SeedOutcome {
    run_refereed::<P>(seed, overrides, None, None, print).0
}

/// Runs a world as [`run`] does. A guest, which is a protocol from elsewhere, gets its settings, meets only the faults that
/// its features allow, and is held to the rules of the contract. A family may add a referee, which knows only the first
/// world of a seed, and its recovery.
pub(crate) fn run_refereed<P: CheckedProtocol>(
    seed: u64,
    overrides: &ScenarioOverrides,
    guest: Option<&Settings>,
    referee: Option<Box<dyn Referee>>,
    print: Option<Print>,
) -> (SeedOutcome, Coverage) {
    let variant = if referee.is_none() { Variant::draw(seed) } else { None };
    let mut overrides = overrides.clone();
    if guest.is_some() && !P::FEATURES.contains(&Feature::Transfer) {
        overrides.without.push(SimFault::Transfer);
    }
    if P::FEATURES.contains(&Feature::OrderedLinks) {
        overrides.without.extend([SimFault::Reordering, SimFault::Duplication]);
    }
    let mut scenario = Scenario::draw(seed, &overrides, &P::ABILITIES);
    if P::FEATURES.contains(&Feature::NeedsPeers) && scenario.cluster.voters() < 2 {
        overrides.cluster =
            Some(SimCluster { replicas: 3, learners: 0, quorums: Quorums::majorities(3), ..scenario.cluster });
        scenario = Scenario::draw(seed, &overrides, &P::ABILITIES);
    }
    let mut world = World::<P>::new(scenario.clone(), Variant::PLAIN, guest, print);
    world.referee = referee;
    let violation = violation_in(&mut world, &World::run);
    let history = history::of(world.operations());
    let mut violation = violation.or_else(|| history::judge(&history).err());
    let mut coverage = world.coverage();
    let mut outcome = SeedOutcome { scenario, stats: world.stats(), history, failure: None };
    if violation.is_none()
        && let Some(second) = world.for_recovery()
    {
        world = second;
        let has_crashes = outcome.scenario.strengths[SimFault::Crash] > 0;
        violation = violation_in(&mut world, &|world| world.run_recovery(has_crashes));
    }
    if violation.is_none()
        && let Some(variant) = variant
    {
        let scenario = variant.scenario(seed, overrides, &P::ABILITIES);
        world = World::new(scenario.clone(), variant, guest, world.trace.into_print());
        violation = violation_in(&mut world, &World::run);
        // Commands without results leave nothing to explain.
        let history = if variant.only_counts { History::default() } else { history::of(world.operations()) };
        violation = violation.or_else(|| history::judge(&history).err());
        coverage += world.coverage();
        if let Some(violation) = &mut violation {
            violation.detail = format!("{}; in the seed's run with {variant}", violation.detail);
            outcome = SeedOutcome { scenario, stats: world.stats(), history, failure: None };
        }
    }
    outcome.failure =
        violation.map(|violation| Failure { violation, states: world.states(), last_events: world.last_events() });
    (outcome, coverage)
}

/// Runs a world, and returns the property that it violates.
fn violation_in<P: CheckedProtocol>(
    world: &mut World<P>,
    run: &dyn Fn(&mut World<P>) -> Result<(), Violation>,
) -> Option<Violation> {
    // Protocols assert their own assumptions. A panic is therefore a finding like any other, with a seed to replay.
    match catch_unwind(AssertUnwindSafe(|| run(world))) {
        Ok(Ok(())) => None,
        Ok(Err(violation)) => Some(world.explained(violation)),
        Err(panic) => {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|&text| text.to_owned()));
            Some(Violation::new(property::NO_PANIC, text.unwrap_or_else(|| "a panic without a message".into())))
        }
    }
}

/// Runs `count` seeds from `first` on with `run_seed`, on `jobs` threads. Passes the outcomes to `each` in the order of the
/// seeds, up to and including the first failure.
///
/// Seeds share nothing, so the outcomes do not depend on the number of threads. No further seed starts once `go_on` returns
/// false, but the first always runs.
pub fn run_many(
    first: u64,
    count: u64,
    jobs: usize,
    go_on: &(dyn Fn() -> bool + Sync),
    run_seed: impl Fn(u64) -> SeedOutcome + Sync,
    each: &mut (dyn FnMut(SeedOutcome) + Send),
) {
    let next = AtomicU64::new(first);
    let end = first.saturating_add(count);
    let failed = AtomicU64::new(u64::MAX);
    let in_order = Mutex::new(InOrder { next: first, early: Vec::new(), each });
    let work = || {
        loop {
            if next.load(Ordering::Relaxed) > first && !go_on() {
                return;
            }
            let seed = next.fetch_add(1, Ordering::Relaxed);
            // Seeds are started in order. All seeds below the first failing one have therefore been started, and will
            // finish.
            if seed >= end || seed > failed.load(Ordering::Relaxed) {
                return;
            }
            let outcome = run_seed(seed);
            if outcome.failure.is_some() {
                failed.fetch_min(seed, Ordering::Relaxed);
            }
            in_order.lock().expect("no thread panics while it holds the lock").take(outcome);
        }
    };
    std::thread::scope(|scope| {
        (1..jobs.max(1)).for_each(|_| {
            scope.spawn(work);
        });
        work();
    });
}

/// Passes outcomes on in the order of the seeds. Those that arrive early wait.
struct InOrder<'a> {
    /// Next seed to pass on; [`u64::MAX`] after a failure.
    next: u64,
    early: Vec<SeedOutcome>,
    each: &'a mut (dyn FnMut(SeedOutcome) + Send),
}

impl InOrder<'_> {
    fn take(&mut self, outcome: SeedOutcome) {
        self.early.push(outcome);
        while let Some(at) = self.early.iter().position(|outcome| outcome.scenario.seed == self.next) {
            let outcome = self.early.swap_remove(at);
            self.next = if outcome.failure.is_some() { u64::MAX } else { self.next + 1 };
            (self.each)(outcome);
        }
    }
}
