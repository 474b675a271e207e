//! Simulated events per second on one core, with all properties checked after each event.
//!
//! The goal is a million. An event is one turn of a node and everything around it: the event is moved into and out of a slab,
//! the heap is sifted by one 16-byte key, the protocol steps and flushes, and the checkers compare the ends of one log. Worlds
//! with and without faults cost the same, so the time goes into the turn and the memory it touches. Memory is allocated for
//! batches only, not for events: for a batch's bytes and its place in the logs.

use std::time::Duration;

use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_config::spec::ProtocolName;
use quorumbench_simulator::{ScenarioOverrides, SimFault, protocols};

/// The same allocator as in the binary, so that the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn events(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("event");
    group.throughput(Throughput::Elements(1));
    for (name, without) in [("calm", SimFault::ALL.to_vec()), ("swarm", Vec::new())] {
        let overrides = ScenarioOverrides { without, ..ScenarioOverrides::default() };
        group.bench_function(name, |bencher| {
            // Runs whole worlds until the requested number of events is reached, and scales the time to that number.
            bencher.iter_custom(|events| {
                let (mut done, mut seed, mut spent) = (0, 0, Duration::ZERO);
                while done < events {
                    seed += 1;
                    let begin = std::time::Instant::now();
                    let outcome =
                        protocols::run(ProtocolName::RAFT, seed, &overrides, None).expect("raft is no baseline");
                    spent += begin.elapsed();
                    assert!(outcome.failure.is_none());
                    done += outcome.stats.events;
                }
                spent.mul_f64(events as f64 / done as f64)
            });
        });
    }
    group.finish();
}

criterion_group!(benches, events);
criterion_main!(benches);

#[ctor::ctor]
fn install_families() {
    quorumbench_cli::install_families(Vec::new());
}
