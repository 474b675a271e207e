//! Laws that every config obeys, tried on configs that are drawn from the table of keys.
//!
//! Each config that breaks a law is printed as a file for `quorumbench run`, and the first one is also shrunk.
//! `QUORUMBENCH_LAWS=FIRST..END` selects other seeds.

mod bundled;
mod case;
mod gossip;
mod known;
mod recovery;
mod relays;
mod run;
mod snapshots;
mod throughput;

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, thread};

use case::Case;
use run::{Broken, Stop};
use throughput::Peak;

#[test]
#[ignore = "long"]
fn drawn_configs_obey_the_laws() {
    let seeds = seeds();
    let stops = try_seeds(&seeds);
    let hopeless = stops.iter().filter(|(_, stop)| matches!(stop, Stop::Hopeless)).count();
    let count = seeds.count();
    println!("{count} configs: {} break a law, and {hopeless} are hopeless", stops.len() - hopeless);
    for (seed, stop) in stops {
        if let Stop::Broken(broken) = stop {
            panic!("\n# Shrunk, seed {seed} {}", shrink(Case::draw(seed), broken));
        }
    }
    assert!(hopeless <= 1 + count / 10, "so many excuses would hide a broken law");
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
    let Ok(text) = env::var("QUORUMBENCH_LAWS") else { return 0..100 };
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
    // The laws hold below max throughput. An estimate that was nearly right gets no second try, which chance could pass.
    let steady = throughput::steady_peak(case)?;
    if steady.per_s < 0.85 * peak.per_s { try_open_loops(case, steady) } else { Err(stop) }
}

fn try_open_loops(case: &Case, peak: Peak) -> Result<(), Stop> {
    recovery::after_fault(case, peak)?;
    throughput::open_loop(case, peak)
}

/// Removes each setting without which the same law is still broken.
fn shrink(mut case: Case, mut broken: Broken) -> Broken {
    for index in (0..case.settings.len()).rev() {
        if let Some(smaller) = case.without(index)
            && let Err(Stop::Broken(again)) = try_laws(&smaller)
            && again.law == broken.law
        {
            (case, broken) = (smaller, again);
        }
    }
    broken
}
