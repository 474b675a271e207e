//! Contacts per second of a population on one core: `elem/s` means contacts/s.
//!
//! A contact draws a partner, reads a bit, and sets a bit if the rumor is news. The benchmark measures the CPU time of whole
//! epidemics, from the first node to the end, and counts the arrivals of each round. `bare` is the minimum for push
//! anti-entropy: one multiplication to draw a partner, and a byte per node for the round of arrival.
//!
//! The real code takes three multiplications to draw a partner, because it uses the crate's generator and an unbiased draw.
//! Storing bits instead of bytes makes up for that, as they fit into the second-level cache. A contact with rumors also updates
//! the node's own state: four words read and written in node order, in its turn and at the end of the cycle.
//!
//! In the group `event`, for asynchronous rounds, `elem/s` means turns/s. Every node has an event on a timing wheel for each
//! turn, even if it has nothing to tell. `bare wheel` is the minimum: the same wheel, and the work of `bare` in each turn.
//! In the `late` variants messages take a random time, and each arrival is another event. Measured: 250 million events per
//! second for `bare wheel`, 142 million for push anti-entropy, and 145 million for its `late` variant. A message is cheaper
//! than a turn, which ends a cycle, draws a partner and schedules the next turn.
//!
//! `connection_limit` and `acts = "same-cycle"` make a population ten to twenty times slower.

use std::hint::black_box;
use std::time::Duration;

use criterion::{Bencher, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use quorumbench_config::spec::Spec;
use quorumbench_gossip::gossip::population::Population;
use quorumbench_gossip::gossip::settings::Gossip;
use quorumbench_protocols::Prng;
use rustix::time::{ClockId, clock_gettime};

/// The same allocator as in the binary, so that the figures apply to it.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const KINDS: [(&str, &str); 6] = [
    ("anti-entropy push", "style = 'anti-entropy'"),
    ("anti-entropy push-pull", "style = 'anti-entropy', exchange = 'push-pull'"),
    ("rumor push counter", "k = 2"),
    ("rumor pull counter", "exchange = 'pull', k = 2"),
    ("rumor push blind coin", "interest = 'blind', stop = 'coin', k = 4"),
    ("rumor push one connection", "connection_limit = 1, k = 2"),
];

fn contacts(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("contact");
    group.throughput(Throughput::Elements(1)).sample_size(20);
    for (name, gossip) in KINDS {
        for nodes in [1000, 1_000_000] {
            let config = format!(
                "name = 'x'\ncluster = {{ protocol = 'gossip', transport = 'population', nodes = {nodes} }}
                gossip = {{ {gossip} }}"
            );
            let spec = Spec::parse(&config, "bench.toml", &[]).expect("a valid config");
            let gossip = Gossip::of(&spec.points()[0]);
            group.bench_function(BenchmarkId::new(name, nodes), |bencher| {
                let mut population = Population::new(nodes, &gossip);
                measured(bencher, |seed| {
                    population.trial(Prng::new(seed), &|| true).expect("nobody stops it").contacts
                });
            });
        }
    }
    group
        .bench_function(BenchmarkId::new("bare", 1_000_000), |bencher| measured(bencher, |seed| bare(1_000_000, seed)));
    group.finish();
}

/// Configurations with the number of messages per contact that are separate events.
const EVENTS: [(&str, &str, u64); 6] = [
    ("anti-entropy push", "style = 'anti-entropy'", 0),
    ("anti-entropy push-pull", "style = 'anti-entropy', exchange = 'push-pull'", 0),
    ("rumor push counter", "k = 2", 0),
    // Requests for the update, and the update itself, are additional: one of each per node.
    ("anti-entropy push, late", "style = 'anti-entropy', latency = '250ms'", 1),
    ("rumor push blind, late", "interest = 'blind', k = 10, latency = '250ms'", 1),
    ("rumor push counter, late", "k = 2, latency = '250ms'", 2),
];

fn events(criterion: &mut Criterion) {
    let mut group = criterion.benchmark_group("event");
    group.throughput(Throughput::Elements(1)).sample_size(20);
    let nodes = 1_000_000;
    for (name, gossip, messages) in EVENTS {
        let config = format!(
            "name = 'x'\ncluster = {{ protocol = 'gossip', transport = 'population', nodes = {nodes} }}
            gossip = {{ rounds = 'asynchronous', {gossip} }}"
        );
        let gossip = Gossip::of(&Spec::parse(&config, "bench.toml", &[]).expect("a valid config").points()[0]);
        group.bench_function(BenchmarkId::new(name, nodes), |bencher| {
            let mut population = Population::new(nodes, &gossip);
            measured(bencher, |seed| {
                let trial = population.trial(Prng::new(seed), &|| true).expect("nobody stops it");
                // Each node has one turn per round.
                trial.arrivals.len() as u64 / trial.parts * nodes as u64 + messages * trial.contacts
            });
        });
    }
    group.bench_function(BenchmarkId::new("bare wheel", nodes), |bencher| {
        measured(bencher, |seed| bare_wheel(nodes as u64, seed));
    });
    group.finish();
}

/// Runs whole epidemics until the requested number of contacts is reached, and scales their CPU time to that number.
fn measured(bencher: &mut Bencher<'_>, mut epidemic: impl FnMut(u64) -> u64) {
    let mut seed = 0;
    bencher.iter_custom(|asked| {
        let (mut done, begin) = (0, cpu_time());
        while done < asked {
            seed += 1;
            done += epidemic(seed);
        }
        cpu_time().saturating_sub(begin).mul_f64(asked as f64 / done as f64)
    });
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().expect("time since the thread began")
}

fn bare(nodes: u64, seed: u64) -> u64 {
    const NEVER: u8 = u8::MAX;
    let mut arrivals = vec![NEVER; nodes as usize];
    arrivals[0] = 0;
    let (mut known, mut contacts, mut round, mut state) = (1, 0, 0, seed);
    while known < nodes {
        round += 1;
        for node in 0..nodes {
            if arrivals[node as usize] >= round {
                continue;
            }
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let drawn = ((state >> 32) * (nodes - 1)) >> 32;
            let partner = &mut arrivals[(drawn + u64::from(drawn >= node)) as usize];
            known += u64::from(*partner == NEVER);
            *partner = (*partner).min(round);
            contacts += 1;
        }
    }
    black_box(&arrivals);
    contacts
}

fn bare_wheel(nodes: u64, seed: u64) -> u64 {
    const NEVER: u32 = u32::MAX;
    const ROUND: usize = 1024;
    let mut state = seed;
    let mut draw = |below: u64| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        ((state >> 32) * below) >> 32
    };
    let mut slots = vec![Vec::new(); 2 * ROUND];
    (0..nodes).for_each(|node| slots[draw(ROUND as u64) as usize].push(node as u32));
    let mut arrivals = vec![NEVER; nodes as usize];
    arrivals[0] = 0;
    let (mut known, mut events, mut now) = (1, 0, 0);
    while known < nodes {
        let mut due = std::mem::take(&mut slots[now % (2 * ROUND)]);
        for &node in &due {
            if arrivals[node as usize] <= now as u32 {
                let drawn = draw(nodes - 1);
                let partner = &mut arrivals[(drawn + u64::from(drawn >= u64::from(node))) as usize];
                known += u64::from(*partner == NEVER);
                *partner = (*partner).min(now as u32);
            }
            slots[(now + ROUND - 16 + (node % 32) as usize) % (2 * ROUND)].push(node);
            events += 1;
        }
        due.clear();
        slots[now % (2 * ROUND)] = due;
        now += 1;
    }
    black_box(&arrivals);
    events
}

criterion_group!(benches, contacts, events);
criterion_main!(benches);

#[ctor::ctor]
fn install_families() {
    quorumbench_cli::install_families(Vec::new());
}
