//! Laws that every config obeys, tried on configs that are drawn from the table of keys.
//!
//! Each config that breaks a law is printed as a file for `quorumbench run`, and those that fail the test or are
//! reported are also shrunk. `QUORUMBENCH_LAWS=FIRST..END` selects other seeds.

mod broken;
mod bundled;
mod case;
mod gossip;
mod instrument;
mod known;
mod overload;
mod recovery;
mod relays;
mod run;
mod saturation;
mod snapshots;
mod throughput;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, thread};

use broken::{Broken, conclude, require};
use case::Case;
use run::Stop;
use throughput::Peak;

#[test]
#[ignore = "long"]
fn drawn_configs_obey_the_laws() {
    let seeds = seeds();
    let mut broken = Vec::new();
    let mut hopeless = 0;
    for (seed, stop) in try_seeds(&seeds) {
        match stop {
            Stop::Hopeless => hopeless += 1,
            Stop::Broken(law) => broken.push((seed, law)),
        }
    }
    let count = seeds.end - seeds.start;
    println!("{count} configs: {} break a law, and {hopeless} are hopeless", broken.len());
    conclude(broken, |seed, broken| shrink(Case::draw(seed), broken));
    let why = || format!("{hopeless} of {count} configs are excused, which could hide a broken law");
    if let Err(excuses) = require("few excuses", hopeless <= 1 + count / 10, "", why) {
        conclude(vec![(seeds.start, excuses)], |_, excuses| excuses);
    }
}

#[test]
#[ignore = "long"]
fn the_draws_reach_listed_keys_and_those_that_only_the_table_names() {
    let mut missing =
        vec!["cluster.groups", "cluster.relays", "batch.formed_by", "reads.mode", "cost.sync", "network.loss"];
    missing.extend(["storage.blocking", "cluster.entry", "network.jitter", "batch.linger", "cluster.cores"]);
    let is_reached = (0..300).map(Case::draw).any(|case| {
        missing.retain(|key| !case.has(key));
        missing.is_empty()
    });
    assert!(is_reached, "{missing:?}");
}

fn seeds() -> Range<u64> {
    let Ok(text) = env::var("QUORUMBENCH_LAWS") else { return 0..25 };
    let bounds = text.split_once("..").and_then(|(first, end)| Some(first.parse().ok()?..end.parse().ok()?));
    bounds.expect("QUORUMBENCH_LAWS is FIRST..END")
}

/// Tries the seeds on all cores, and returns those that did not pass.
fn try_seeds(seeds: &Range<u64>) -> Vec<(u64, Stop)> {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let mut stops = Vec::new();
        for seed in std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|&seed| seed < seeds.end)
        {
            let Err(stop) = try_laws(&Case::draw(seed)) else { continue };
            if let Stop::Broken(broken) = &stop {
                println!("# Seed {seed} {broken}");
            }
            stops.push((seed, stop));
        }
        stops
    };
    thread::scope(|scope| {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let workers: Vec<_> = (0..cores).map(|_| scope.spawn(work)).collect();
        workers.into_iter().flat_map(|worker| worker.join().expect("no panic")).collect()
    })
}

fn try_laws(case: &Case) -> Result<(), Stop> {
    let peak = throughput::closed_loop(case)?;
    let Err(stop) = try_open_loops(case, peak) else { return Ok(()) };
    if stop.is_violation() {
        return Err(stop);
    }
    // The laws hold below max throughput. An estimate that was nearly right gets no second try, which chance could pass.
    let steady = throughput::steady_peak(case)?;
    if steady.per_s < 0.85 * peak.per_s { try_open_loops(case, steady) } else { Err(stop) }
}

fn try_open_loops(case: &Case, peak: Peak) -> Result<(), Stop> {
    recovery::after_fault(case, peak)?;
    throughput::open_loop(case, peak)?;
    overload::twice_the_load(case, peak)?;
    overload::after_fault(case, peak)
}

/// Removes each setting without which the same law is still broken.
fn shrink(mut case: Case, mut broken: Broken) -> Broken {
    for index in (0..case.settings.len()).rev() {
        if let Some(smaller) = case.without(index)
            && let Err(Stop::Broken(again)) = try_laws(&smaller)
            && again.stands_for(&broken)
        {
            (case, broken) = (smaller, again);
        }
    }
    broken
}
