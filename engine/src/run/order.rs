//! The order in which a run measures its points, their seeds, and the time that each takes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorumbench_harness::runner::job::PointRun;
use quorumbench_harness::runner::references::without_protocol;
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::spec::{Point, ProtocolName, Run, Spec};
use quorumbench_protocols::Prng;

/// Returns the order of a run: repetition by repetition, so that compared points are interleaved. Within a
/// repetition, points that differ only in their protocol are neighbours: first `echo`, then `star`, then the others,
/// because each is compared with those before it. Groups of neighbours, and the other protocols within one, are in a
/// seeded random order.
pub(super) fn plan(points: &[Point], spec: &Spec, is_scouted: bool) -> Vec<PointRun> {
    let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, point) in points.iter().enumerate() {
        groups.entry(without_protocol(point)).or_default().push(index);
    }
    let seeds = Prng::new(spec.run().seed);
    let own = if is_scouted {
        seeds_by_rate(points, &seeds)
    } else {
        (0..points.len() as u64).map(|index| seeds.fork(index)).collect()
    };
    let mut plan = Vec::new();
    for repetition in 0..spec.run().repetitions {
        let mut order = seeds.fork(u64::MAX - repetition as u64);
        let mut groups: Vec<_> = groups.values().cloned().collect();
        order.shuffle(&mut groups);
        for mut group in groups {
            order.shuffle(&mut group);
            group.shared_sort_by_key(|&index| match points[index].cluster.protocol {
                ProtocolName::Echo => 0,
                protocol => 1 + u8::from(!protocol.is_floor()),
            });
            plan.extend(group.into_iter().map(|point| {
                let seed = own[point].fork(repetition as u64).next_u64();
                PointRun { point, repetition, seed }
            }));
        }
    }
    plan
}

/// Returns a source of seeds for each point that stays the same when curves get further rates.
fn seeds_by_rate(points: &[Point], seeds: &Prng) -> Vec<Prng> {
    let curves: BTreeSet<String> = points.iter().map(Point::curve_id).collect();
    let of_curve = |point: &Point| seeds.fork(curves.range(..point.curve_id()).count() as u64);
    points.iter().map(|point| of_curve(point).fork(point.load.arrival.rate().unwrap_or_default().to_bits())).collect()
}

/// Returns the minimum duration of one repetition of a point.
pub(super) fn lasts(point: &Point, run: Run) -> Duration {
    point.estimate().unwrap_or(run.warmup + run.duration)
}
