//! Counts the instructions in a protocol's hot path with callgrind. Other load and the clock speed do not change them.
//!
//! `scripts/instructions.sh` runs this bench. The table below is the baseline: a count more than 1 % above it fails with
//! exit code 3. If a count falls, update the table. Compilers differ, so the counts are for the release profile and the
//! compiler version named beside them.
#![allow(missing_docs, clippy::disallowed_types, clippy::disallowed_methods, reason = "what its macros expand to")]

mod played;

use gungraun::prelude::*;
use gungraun::{Callgrind, EventKind};
use played::{Benched, Node, batch, follow, lead};
use quorumbench_protocols::Payload;
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;

/// Instructions for 64 slots in turns of 16, with rustc 1.95.0.
mod baseline {
    pub(super) const RAFT_LEADER: u64 = 41_989;
    pub(super) const RAFT_FOLLOWER: u64 = 37_673;
    pub(super) const MULTIPAXOS_LEADER: u64 = 54_752;
    pub(super) const MULTIPAXOS_FOLLOWER: u64 = 46_289;
    pub(super) const ZAB_LEADER: u64 = 42_447;
    pub(super) const ZAB_FOLLOWER: u64 = 37_229;
}

const TURN: u64 = 16;
const TURNS: u64 = 4;
/// Turns before the first one that is counted, so that buffers have grown to their final size.
const BEFORE: u64 = 16;

/// A node at work, the next slot, and the batch for each slot.
type Busy<P> = (Node<P>, u64, Payload);

fn leader<P: Benched>() -> Busy<P> {
    let ((mut node, mut next), body) = (P::leading(), batch(16));
    (0..BEFORE).for_each(|_| lead(&mut node, &mut next, TURN, &body));
    (node, next, body)
}

fn follower<P: Benched>() -> Busy<P> {
    let ((mut node, mut next), body) = (P::following(), batch(16));
    (0..BEFORE).for_each(|_| follow(&mut node, &mut next, TURN, &body));
    (node, next, body)
}

/// Returns the node, so that the instructions to drop it are not counted.
fn leads<P: Benched>((mut node, mut next, body): Busy<P>) -> Busy<P> {
    (0..TURNS).for_each(|_| lead(&mut node, &mut next, TURN, &body));
    (node, next, body)
}

fn follows<P: Benched>((mut node, mut next, body): Busy<P>) -> Busy<P> {
    (0..TURNS).for_each(|_| follow(&mut node, &mut next, TURN, &body));
    (node, next, body)
}

/// Allows at most 1 % more than the baseline.
fn at_most(baseline: u64) -> LibraryBenchmarkConfig {
    let mut config = LibraryBenchmarkConfig::default();
    config.tool(Callgrind::default().hard_limits([(EventKind::Ir, baseline + baseline / 100)]));
    config
}

#[library_benchmark(config = at_most(baseline::RAFT_LEADER))]
#[bench::slots(leader::<Raft>())]
fn raft_leader(busy: Busy<Raft>) -> Busy<Raft> {
    leads(busy)
}

#[library_benchmark(config = at_most(baseline::RAFT_FOLLOWER))]
#[bench::slots(follower::<Raft>())]
fn raft_follower(busy: Busy<Raft>) -> Busy<Raft> {
    follows(busy)
}

#[library_benchmark(config = at_most(baseline::MULTIPAXOS_LEADER))]
#[bench::slots(leader::<MultiPaxos>())]
fn multipaxos_leader(busy: Busy<MultiPaxos>) -> Busy<MultiPaxos> {
    leads(busy)
}

#[library_benchmark(config = at_most(baseline::MULTIPAXOS_FOLLOWER))]
#[bench::slots(follower::<MultiPaxos>())]
fn multipaxos_follower(busy: Busy<MultiPaxos>) -> Busy<MultiPaxos> {
    follows(busy)
}

#[library_benchmark(config = at_most(baseline::ZAB_LEADER))]
#[bench::slots(leader::<Zab>())]
fn zab_leader(busy: Busy<Zab>) -> Busy<Zab> {
    leads(busy)
}

#[library_benchmark(config = at_most(baseline::ZAB_FOLLOWER))]
#[bench::slots(follower::<Zab>())]
fn zab_follower(busy: Busy<Zab>) -> Busy<Zab> {
    follows(busy)
}

library_benchmark_group!(
    name = slots,
    benchmarks = [raft_leader, raft_follower, multipaxos_leader, multipaxos_follower, zab_leader, zab_follower]
);
main!(library_benchmark_groups = slots);
