//! The order in which a run measures its points, their seeds, and the time that each takes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use quorumbench_analysis::amount;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Key, Kind, MAX_ROUNDS, Point, ProtocolName, Run, Spec};
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::runner::job::PointRun;
use quorumbench_harness::runner::references::without_protocol;
use quorumbench_protocols::Prng;
use quorumbench_systems as systems;
use serde_json::{Map, Value as Json};

use super::commands::is_virtual;

/// Key of a manifest whose points in virtual time share their seeds. Otherwise each point has its own.
pub(super) const SHARED_SEEDS: &str = "shared_seeds";

/// Key of a manifest whose simulated trials have seeds that do not depend on the order of a config's lists.
pub(super) const SORTED_SEEDS: &str = "sorted_seeds";

/// The order of a run: repetition by repetition, so that compared points are interleaved. Within a repetition, points that differ
/// only in their protocol are neighbours: first `echo`, then `star`, then the others, because each is compared with those before it.
/// Groups of neighbours, and the other protocols within one, are in a seeded random order.
///
/// Points in virtual time have the same seed in each repetition. They get the same arrivals, so luck favours none of them.
pub(super) struct RunOrder {
    seeds: Prng,
    points: Vec<OrderedPoint>,
    neighbours: Vec<Vec<usize>>,
    varied: Vec<&'static str>,
}

struct OrderedPoint {
    seeds: Prng,
    /// The position among the points that differ only in their protocol.
    rank: u8,
    /// The values on the axes that vary. They identify a point that shares its seeds with others.
    label: Option<String>,
}

impl RunOrder {
    /// Orders the points of `spec`, for the run with this manifest.
    pub(super) fn of(spec: &Spec, manifest: &Json) -> Self {
        let (points, seeds, varied) = (spec.points(), Prng::new(spec.run().seed), spec.varied());
        let curves: BTreeSet<String> = points.iter().map(Point::curve_id).collect();
        let mut neighbours: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        let mut ordered = Vec::new();
        let is_sorted = manifest[SORTED_SEEDS] == true && points.iter().all(Point::is_simulated);
        let places = if is_sorted { sorted_places(&points, &varied) } else { (0..points.len()).collect() };
        for (index, point) in points.iter().enumerate() {
            neighbours.entry(without_protocol(point)).or_default().push(index);
            let is_shared = manifest[SHARED_SEEDS] == true && is_virtual(point);
            let seeds = if manifest.get(SEARCHED).is_some() {
                // These seeds stay the same when curves get further rates.
                let curve = if is_shared { 0 } else { curves.range(..point.curve_id()).count() };
                seeds.fork(curve as u64).fork(point.load.arrival.rate().unwrap_or_default().to_bits())
            } else {
                seeds.fork(if is_shared { 0 } else { places[index] as u64 })
            };
            let rank = match point.cluster.protocol {
                protocol if protocol == ProtocolName::ECHO => 0,
                protocol => 1 + u8::from(!protocol.is_baseline()),
            };
            ordered.push(OrderedPoint { seeds, rank, label: is_shared.then(|| label(&point.axes(), &varied)) });
        }
        Self { seeds, points: ordered, neighbours: neighbours.into_values().collect(), varied }
    }

    /// Returns these repetitions of all points, in their order.
    pub(super) fn plan(&self, repetitions: Range<usize>) -> Vec<PointRun> {
        let mut plan = Vec::new();
        for repetition in repetitions {
            let mut order = self.seeds.fork(u64::MAX - repetition as u64);
            let mut groups = self.neighbours.clone();
            order.shuffle(&mut groups);
            for mut group in groups {
                order.shuffle(&mut group);
                group.shared_sort_by_key(|&index| self.points[index].rank);
                plan.extend(group.into_iter().map(|point| {
                    let seed = self.points[point].seeds.fork(repetition as u64).next_u64();
                    PointRun { point, repetition, seed }
                }));
            }
        }
        plan
    }

    /// Returns the part of a plan that each line stores; `None` for a line that stores none, or the same as an earlier one.
    pub(super) fn matching(&self, plan: &[PointRun], lines: &[Json]) -> Vec<Option<PointRun>> {
        let mut open = BTreeMap::new();
        for &point_run in plan {
            open.insert((point_run.seed, self.points[point_run.point].label.clone()), point_run);
        }
        let matching = |line: &Json| {
            let seed = line["seed"].as_u64()?;
            let own = open.remove(&(seed, None));
            own.or_else(|| open.remove(&(seed, Some(label(line["axes"].as_object()?, &self.varied)))))
        };
        lines.iter().map(matching).collect()
    }
}

/// Returns the index that each point would have if the config listed amounts by size, and names as their key does.
fn sorted_places(points: &[Point], varied: &[&str]) -> Vec<usize> {
    let keys: Vec<&Key> = Spec::keys().iter().copied().filter(|key| varied.contains(&key.coordinate)).collect();
    let rank = |key: &Key, value: String| {
        let choice = match key.values() {
            Kind::Choice(choices) => choices.iter().position(|choice| choice.name == value),
            _ => None,
        };
        (choice, amount(&value).map(f64::to_bits), value)
    };
    let mut order: Vec<usize> = (0..points.len()).collect();
    order.shared_sort_by_cached_key(|&index| {
        let ranks = keys.iter().map(|key| Some(rank(key, points[index].coordinate(key)?.to_string())));
        ranks.collect::<Vec<_>>()
    });
    let mut places = vec![0; points.len()];
    order.into_iter().enumerate().for_each(|(place, index)| places[index] = place);
    places
}

fn label(axes: &Map<String, Json>, varied: &[&str]) -> String {
    varied.iter().map(|&axis| axes.get(axis).cloned().unwrap_or_default()).collect::<Json>().to_string()
}

/// Returns the number of rounds that all points get. An answer compares curves only by their max throughput, so with `auto` their
/// other rates need no more than a majority.
pub(super) fn first_rounds(spec: &Spec, is_searched: bool) -> usize {
    const SEARCHED_ROUNDS: usize = 3;
    if is_searched && spec.stopping_rule().is_some() { SEARCHED_ROUNDS } else { spec.run().repetitions }
}

/// Returns the number of rounds that these lines have begun.
pub(super) fn rounds_in(lines: &[Json]) -> usize {
    let repetitions = lines.iter().filter_map(|line| line["repetition"].as_u64());
    repetitions.max().map_or(0, |last| MAX_ROUNDS.min((last as usize).saturating_add(1)))
}

/// Returns the minimum duration of one repetition of a point.
pub(super) fn lasts(point: &Point, run: Run) -> Duration {
    point.estimate().unwrap_or(systems::start_time(point) + run.warmup + run.duration)
}
