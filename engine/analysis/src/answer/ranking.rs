//! The ranking of the cells in one row, and the difference between two cells.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::diagnosis::doubts::{WarningKind, WarningSeverity};
use quorumbench_harness::results::Coordinates;

use super::cells::{Cell, Cells, Row};
use super::findings::{Extent, MetricName, Obstacle, ObstacleKind};
use super::problems;
use crate::compare::statistics::ratio;
use crate::evidence::{Chance, Circumstances, Difference, Evidence, MIN_DIFFERENCE, range_of_ratios};
use crate::points::amount;

pub(super) struct Ranking<'a> {
    pub(super) row: &'a Row<'a>,
    /// The cells that compete, the best first.
    pub(super) ranked: Vec<&'a Cell<'a>>,
    /// For each of these but the first, its value over the best.
    pub(super) differences: Vec<Difference>,
    /// The cells that do not compete, first the one that comes nearest.
    pub(super) ruled_out: Vec<(&'a Cell<'a>, Obstacle)>,
    /// The first of those cells, and all that cannot be told from it. Empty if some cell competes.
    pub(super) nearest: Vec<&'a Cell<'a>>,
    /// False if every cell fails.
    pub(super) has_sound: bool,
}

impl<'a> Ranking<'a> {
    /// Ranks the cells that have no obstacle.
    pub(super) fn of_eligible(cells: &Cells<'_>, row: &'a Row<'a>) -> Self {
        Self::of(cells, row, &|_, _, _| true)
    }

    /// Ranks the cells whose values say something about their settings. That includes one that only misses the SLO, and those that
    /// all fail alike, unless the failure decides their values.
    pub(super) fn of_valid(cells: &Cells<'_>, row: &'a Row<'a>) -> Self {
        Self::of(cells, row, &|cell, obstacle, has_sound| {
            // A doubt in a minority of the repetitions does not set apart a cell that fails for the same reason as the others.
            let mut decisive = cell.doubts.iter().filter(|it| it.share >= 0.5 || it.kind.mark == obstacle.doubt);
            let is_void =
                decisive.any(|it| it.kind.severity == WarningSeverity::Failing && !it.kind.compares_if_shared);
            obstacle.kind >= ObstacleKind::Failure && (has_sound || is_void)
        })
    }

    /// Returns each cell but the best, with its value over the best.
    pub(super) fn others(&self) -> impl Iterator<Item = (&'a Cell<'a>, Difference)> {
        self.ranked.iter().skip(1).copied().zip(self.differences.iter().copied())
    }

    /// Keeps the nearest cells that are the best by another metric, if they all fail in the same way.
    pub(super) fn break_tie_of_nearest(&mut self, other: &Cells<'_>) {
        let size = |cell: &Cell<'_>| other.of_point(cell.point).map_or(f64::NAN, Cell::size);
        let best = self
            .nearest
            .iter()
            .map(|cell| size(cell))
            .min_by(|&a, &b| cost(other.metric, a).total_cmp(&cost(other.metric, b)));
        if let Some(best) = best.filter(|best| best.is_normal() && self.ruled_out[0].1.kind == ObstacleKind::Failure) {
            self.nearest.retain(|cell| is_near(size(cell), best));
            let kept: BTreeSet<&Coordinates> = self.nearest.iter().map(|cell| &cell.point.at).collect();
            self.ruled_out.shared_sort_by_key(|(cell, _)| !kept.contains(&cell.point.at));
        }
    }

    /// Returns the worst cell that is shown to differ from the best, or else the one that is least like it.
    pub(super) fn worst(&self) -> Option<(&'a Cell<'a>, Difference)> {
        self.others().max_by(|a, b| unlikeness(&a.1).total_cmp(&unlikeness(&b.1)))
    }

    fn of(cells: &Cells<'_>, row: &'a Row<'a>, rules_out: &dyn Fn(&Cell<'_>, &Obstacle, bool) -> bool) -> Self {
        let mut candidates = row.candidates();
        // Equal values go by their settings, the smaller first, and not by the order in which a config lists them.
        candidates.shared_sort_by_cached_key(|cell| sort_key(&cell.point.at));
        candidates.shared_sort_by(|a, b| cost(cells.metric, a.size()).total_cmp(&cost(cells.metric, b.size())));
        let (mut ranked, mut ruled_out) = (Vec::new(), Vec::new());
        let are_given = cells.layout.compared.iter().all(|axis| axis.is_condition);
        let obstacles: Vec<_> = candidates.iter().map(|cell| obstacle_among(cell, &candidates, are_given)).collect();
        let has_sound = obstacles.iter().any(|obstacle| obstacle.is_none_or(|it| it.kind < ObstacleKind::Failure));
        for (&cell, obstacle) in candidates.iter().zip(obstacles) {
            match obstacle.filter(|obstacle| rules_out(cell, obstacle, has_sound)) {
                Some(obstacle) => ruled_out.push((cell, obstacle)),
                None => ranked.push(cell),
            }
        }
        ruled_out.shared_sort_by(|(_, a), (_, b)| {
            (a.kind, a.missed_conditions).cmp(&(b.kind, b.missed_conditions)).then(a.distance.total_cmp(&b.distance))
        });
        // Cells that fail by about as much as the nearest are ordered by their values, those with a further doubt last.
        if let Some(&(_, first)) = ruled_out.first().filter(|(_, first)| first.kind == ObstacleKind::Failure) {
            let count = ruled_out.iter().take_while(|(_, own)| own.is_as_near_as(&first)).count();
            let cost = |cell: &Cell<'_>| cost(cells.metric, cell.size());
            let is_doubted = |cell: &Cell<'_>| cell.handicap(&candidates, is_doubtful).is_some();
            ruled_out[..count]
                .shared_sort_by(|(a, _), (b, _)| is_doubted(a).cmp(&is_doubted(b)).then(cost(a).total_cmp(&cost(b))));
        }
        let differences = ranked.iter().skip(1).map(|&other| difference(cells, [ranked[0], other])).collect();
        let nearest = if ranked.is_empty() { nearest(cells.metric, &ruled_out) } else { Vec::new() };
        Self { row, ranked, differences, ruled_out, nearest, has_sound }
    }
}

fn nearest<'a>(metric: Metric, ruled_out: &[(&'a Cell<'a>, Obstacle)]) -> Vec<&'a Cell<'a>> {
    let is_as_near = |(cell, own): &&(&Cell<'_>, Obstacle)| {
        let (first, obstacle) = &ruled_out[0];
        // Clusters that never recovered tie, whatever their latency was before the fault.
        let are_down = own.kind == ObstacleKind::Outage && obstacle.kind == ObstacleKind::Outage;
        let has_gap = metric.is_share() && (cell.size() - first.size()).abs() > MAX_SHARE_GAP;
        let is_equal = are_down || own.is_as_near_as(obstacle) && is_near(cell.size(), first.size()) && !has_gap;
        let is_by_metric = |it: &Obstacle| it.missed.is_some_and(|(MetricName(missed), _)| missed == metric);
        let [[low, high], [first_low, first_high]] = [cell, first].map(|it| it.compared().ends());
        let overlaps = is_by_metric(own) && is_by_metric(obstacle) && low <= first_high && first_low <= high;
        let have_same_verdict_on_average = (own.distance > 1.0) == (obstacle.distance > 1.0);
        is_equal || overlaps && have_same_verdict_on_average && own.missed_conditions == obstacle.missed_conditions
    };
    ruled_out.iter().filter(is_as_near).map(|&(cell, _)| cell).collect()
}

impl Obstacle {
    fn is_as_near_as(&self, other: &Self) -> bool {
        (self.doubt, self.missed_conditions) == (other.doubt, other.missed_conditions)
            && is_near(self.distance, other.distance)
    }
}

fn is_near(a: f64, b: f64) -> bool {
    ratio(a, b).max(ratio(b, a)) <= 1.0 + MIN_DIFFERENCE
}

/// Returns a key that orders places by their values: amounts by size, and names by the alphabet.
pub(super) fn sort_key(at: &Coordinates) -> Vec<(Option<u64>, &String)> {
    at.values().map(|value| (amount(value).map(f64::to_bits), value)).collect()
}

/// Returns a number that is higher for a worse value.
pub(super) fn cost(metric: Metric, value: f64) -> f64 {
    if metric.more_is_better { -value } else { value }
}

/// Returns a number that orders differences: those that are shown by their size, then doubtful ones, and last ties.
pub(super) fn unlikeness(difference: &Difference) -> f64 {
    match difference.evidence {
        Evidence::Differs => difference.factor(),
        Evidence::Noisy | Evidence::Bounded => 1.0 - difference.factor().recip(),
        Evidence::Same(within) => within - 1.0,
    }
}

/// Compares two of these cells, which have values: the second over the first.
pub(super) fn difference(all: &Cells<'_>, cells: [&Cell<'_>; 2]) -> Difference {
    let estimates = cells.map(Cell::compared);
    let [base, other] = &estimates;
    if !cells.iter().all(|cell| cell.is_exact()) {
        // A lower bound has no ratio, and differs only from a value below it.
        let is_above = match cells.map(Cell::is_exact) {
            [true, _] => other.value > base.value && other.value >= base.ends()[1],
            [_, true] => base.value > other.value && base.value >= other.ends()[1],
            _ => false,
        };
        let ratio = if ratio(base.value, other.value) > 1.0 { f64::INFINITY } else { 0.0 };
        return Difference::without_interval(ratio, if is_above { Evidence::Differs } else { Evidence::Bounded });
    }
    let over_seeds = cells.map(|cell| cell.point.range_over_seeds(all.metric, cell.size()));
    let chance = if !cells.iter().all(|cell| cell.point.is_simulated()) {
        Chance::Independent
    } else if over_seeds.iter().any(|[low, high]| low < high) {
        Chance::Election
    } else {
        Chance::Shared
    };
    let circumstances = Circumstances { chance, comparisons: all.comparisons, min_difference: MIN_DIFFERENCE };
    let mut difference = Difference::between(all.metric, [base, other], circumstances);
    if chance == Chance::Election {
        // The timeouts bound what another seed can change, more exactly than a margin does.
        let [low, high] = range_of_ratios(over_seeds);
        let are_apart = low > 1.0 || high < 1.0;
        let is_slight = difference.evidence == Evidence::Differs && difference.factor() < MAX_LUCK;
        let may_be_lucky = is_slight && base.values.len() < MANY_ELECTIONS;
        if are_apart && difference.factor() > 1.0 + MIN_DIFFERENCE {
            difference.evidence = Evidence::Differs;
        } else if !are_apart && (difference.is_of_one_repetition || may_be_lucky) {
            difference.evidence = Evidence::Noisy;
        }
    }
    let worse = cells[usize::from(cost(all.metric, other.value) > cost(all.metric, base.value))];
    // Waiting for `load.in_flight_limit` is no disturbance if that limit is the setting being compared.
    let compares_limits = cells[0].point.axis("in_flight_limit") != cells[1].point.axis("in_flight_limit");
    let disturbs =
        |kind: &WarningKind| kind.severity == WarningSeverity::Disturbing && !(compares_limits && kind.is_of_generator);
    let is_disturbed = worse.handicap(&cells, disturbs).is_some();
    let is_luck = cells[0].is_zero_by_chance(all.metric, other) || cells[1].is_zero_by_chance(all.metric, base);
    let is_luck = is_luck
        || difference.evidence == Evidence::Differs
            && cells.iter().all(|cell| difference.factor() < luck_of_losses(cell, all.metric));
    let is_luck = is_luck || all.metric.name == "p50" && may_swap_medians(cells);
    if is_luck || is_disturbed && difference.factor() < MAX_DISTURBANCE {
        difference.evidence = Evidence::Noisy;
    }
    difference
}

/// Returns true if chance decides which of two medians is the lower, because one of them falls between two regions.
fn may_swap_medians(cells: [&Cell<'_>; 2]) -> bool {
    let steps = cells.map(|cell| cell.point.median_step());
    let [[low, high], [other_low, other_high]] = [0, 1].map(|index| steps[index].unwrap_or([cells[index].size(); 2]));
    steps.iter().any(Option::is_some) && low <= other_high && other_low <= high
}

/// Returns the factor by which lost packets may change a tail latency by chance. If retransmission timeouts decide it, one more lost
/// packet doubles it.
fn luck_of_losses(cell: &Cell<'_>, metric: Metric) -> f64 {
    const MIN_TIMEOUT_NS: f64 = 200e6;
    let is_lossy =
        cell.point.results.iter().any(|it| it.faults.is_empty()) && amount(cell.point.axis("loss")) > Some(0.0);
    match cell.point.lines.len() {
        _ if !is_lossy || metric.quantile() < Some(0.99) => 0.0,
        ..5 if cell.size() >= MIN_TIMEOUT_NS => 4.0,
        1 => 1.5,
        _ => 0.0,
    }
}

/// Returns the obstacle of a cell: its own, or a doubt that not all other candidates share.
///
/// Compared with the other candidates, a cell is also ruled out if:
///
/// - it was down on the small side of a network partition, and another was not;
/// - it lost a healthy leader in any repetition, and a longer election timeout lost none;
/// - it has a failing or doubtful warning, errors or missed nodes, and another candidate that carries the load has less
///   than half as much. If the candidates are conditions such as sizes, their trials must also be enough to show that.
fn obstacle_among(cell: &Cell<'_>, candidates: &[&Cell<'_>], are_given: bool) -> Option<Obstacle> {
    let residue = cell.point.value(Metric::known("residue")).filter(|&residue| are_given && residue > 0.0);
    let has_few_misses = |it: &Cell<'_>| residue.zip(it.point.node_trials()).is_some_and(|(a, b)| a * b < MIN_MISSES);
    let is_cut_off = |cell: &&Cell<'_>| cell.extent == Some(Extent::LargeSide);
    let is_shared = |obstacle: &Obstacle| {
        let is_same = |kind: &WarningKind| kind.mark == obstacle.doubt;
        // A candidate that fails in another way does not show that this obstacle can be avoided.
        let mut peers = candidates.to_vec();
        peers.retain(|candidate| {
            candidate.obstacle.is_none_or(|it| it.is_void_if_shared || it.kind < ObstacleKind::Failure)
                && !has_few_misses(cell)
                && !has_few_misses(candidate)
        });
        if obstacle.kind == ObstacleKind::Doubt {
            peers.iter().all(|peer| peer.doubts.iter().any(|doubt| is_same(doubt.kind)))
        } else {
            cell.handicap(&peers, is_same).is_none()
        }
    };
    let own = cell.obstacle.filter(|obstacle| !(obstacle.is_void_if_shared && is_shared(obstacle)));
    if own.is_some_and(|obstacle| obstacle.kind >= ObstacleKind::Failure) {
        own
    } else if is_cut_off(&cell) && !candidates.iter().all(is_cut_off) {
        Some(Obstacle::new(ObstacleKind::Failure, "down on the small side"))
    } else if problems::has(cell.point, "deposed") && candidates.iter().any(|other| is_steadier(other, cell)) {
        Some(Obstacle::new(ObstacleKind::Doubt, "healthy leaders were deposed in some runs"))
    } else {
        let doubt = cell.handicap(candidates, is_doubtful);
        doubt.map(|mark| Obstacle::new(ObstacleKind::Doubt, mark)).or(own)
    }
}

/// Returns true if a cell has a longer election timeout than another, and has kept its healthy leaders.
fn is_steadier(cell: &Cell<'_>, other: &Cell<'_>) -> bool {
    let [own_ns, other_ns] = [cell, other].map(|it| amount(it.point.axis("election_timeout")));
    own_ns > other_ns && !problems::has(cell.point, "deposed")
}

fn is_doubtful(kind: &WarningKind) -> bool {
    kind.severity == WarningSeverity::Doubtful
}

/// The repetitions from which the random election timeouts have covered their range.
pub(super) const MANY_ELECTIONS: usize = 10;
/// The expected number of missed nodes from which half as many are no chance.
const MIN_MISSES: f64 = 25.0;
/// The largest factor that fewer lucky timeouts may explain, although the repetitions agree.
const MAX_LUCK: f64 = 1.15;
/// The largest difference between shares, such as availabilities, that are equally near.
const MAX_SHARE_GAP: f64 = 0.02;
/// The largest factor that a disturbance of only the worse candidate may explain.
const MAX_DISTURBANCE: f64 = 2.0;
