//! The reasons for which a point cannot be the best: it violates a property, does not carry its load, or misses the SLO.

use quorumbench_harness::figures::{Figure, ResultKind};
use quorumbench_harness::results::PointRecord;
use quorumbench_harness::results::doubts::{Doubt, WarningSeverity, warning_kinds};
use quorumbench_harness::results::warnings::OVERLOADED;

use super::findings::{Metric, Obstacle, ObstacleKind};
use super::problems;
use crate::analysis::limits::{Cause, Limits};
use crate::analysis::lists::median;
use crate::analysis::points::Point;

/// Returns the gravest obstacle of a point that is ranked by this figure.
pub(super) fn of(point: &Point, figure: Figure, limits: Option<&Limits>) -> Option<Obstacle> {
    // A condition such as `errors<10` allows what its metric measures.
    let is_allowed = |measured_by: &[&str]| {
        limits.into_iter().flat_map(Limits::figures).any(|limited| measured_by.contains(&limited.name))
    };
    // The metrics of a fault measure just the service that it cost.
    let is_failing = |doubt: &Doubt| {
        let is_measured = figure.is_of_faults() && doubt.kind.is_of_overload;
        doubt.kind.severity == WarningSeverity::Failing && !is_measured && !is_allowed(doubt.kind.measured_by)
    };
    let failure = || {
        let doubts = point.doubts(figure).into_iter().filter(is_failing);
        let doubt = doubts.min_by_key(|doubt| doubt.kind.compares_if_shared)?;
        let is_void_if_shared = doubt.kind.compares_if_shared && limits.is_none();
        // A cluster sheds load to meet its SLO, so the nearest is the one with the best value.
        let is_by_value = limits.is_some() && doubt.kind.code == "shed";
        Some(Obstacle {
            distance: if is_by_value { 0.0 } else { doubt.found.weight() },
            missed_conditions: limits.map_or(0, |limits| missed_by_value(point, limits)),
            is_void_if_shared,
            ..Obstacle::new(ObstacleKind::Failure, doubt.kind.mark)
        })
    };
    violation(point, limits)
        .or_else(|| overload(point, figure).map(|overload| slo_if_slight(&overload, point, limits)))
        .or_else(failure)
        .or_else(|| instability(point))
        .or_else(|| lack_of_values(point, figure))
        .or_else(|| growing_queue(point, figure))
        .or_else(|| limits.map_or_else(|| timeouts(point, figure), |limits| missed_slo(point, limits)))
}

/// Returns a violation that no condition of the SLO allows.
pub(super) fn violation(point: &Point, limits: Option<&Limits>) -> Option<Obstacle> {
    let limited: Vec<&str> = limits.into_iter().flat_map(Limits::figures).map(|figure| figure.name).collect();
    let violations = warning_kinds().filter(|kind| kind.breaks_safety);
    let mut forbidden = violations.filter(|kind| !kind.measured_by.iter().any(|name| limited.contains(name)));
    let kind = forbidden.find(|kind| problems::has(point, kind.code))?;
    let mark = if kind.mark.is_empty() { "not linearizable" } else { kind.mark };
    let distance = kind.counted(&point.lines).map_or(0.0, |found| found.weight());
    Some(Obstacle { distance, ..Obstacle::new(ObstacleKind::Violation, mark) })
}

/// Returns the miss of the condition from which a point is furthest.
pub(super) fn missed_slo(point: &Point, limits: &Limits) -> Option<Obstacle> {
    let own = limits.limits().iter().filter(|limit| ResultKind::of(&point.lines[0]).has(limit.figure));
    let misses = own.filter_map(|limit| {
        let mut obstacle = Obstacle::new(ObstacleKind::MissesSlo, "misses the SLO");
        obstacle.distance = f64::INFINITY;
        if let Cause::Value { value } | Cause::Unproven { value, .. } = limits.missed_by(limit, point)? {
            obstacle.distance = limit.distance(value);
            obstacle.missed = Some((Metric(limit.figure), value));
        }
        Some(obstacle)
    });
    let misses: Vec<Obstacle> = misses.collect();
    let furthest = misses.iter().max_by(|a, b| a.distance.total_cmp(&b.distance))?;
    Some(Obstacle { missed_conditions: misses.len(), ..*furthest })
}

/// Returns the number of conditions that a point misses by their values, and not only because of a warning.
fn missed_by_value(point: &Point, limits: &Limits) -> usize {
    let causes = limits.limits().iter().filter_map(|limit| limits.missed_by(limit, point));
    causes.filter(|cause| matches!(cause, Cause::Value { .. })).count()
}

fn overload(point: &Point, figure: Figure) -> Option<Obstacle> {
    // An outage leaves a backlog too, which is the fault's.
    let is_usual = |code: &str| 2 * problems::count(point, code) >= point.lines.len();
    if !(is_usual("early_overload") || !figure.is_of_faults() && is_usual("overload")) {
        return None;
    }
    let missing = point.results.iter().filter_map(|it| Some(1.0 - it.completed_per_s / it.offered_per_s?));
    let distance = median(&missing.collect::<Vec<_>>()).unwrap_or_default();
    Some(Obstacle { distance, ..Obstacle::new(ObstacleKind::Overload, OVERLOADED) })
}

/// Returns the miss of the SLO in place of an overload that stalls can explain, and that says less.
fn slo_if_slight(overload: &Obstacle, point: &Point, limits: Option<&Limits>) -> Obstacle {
    let limits = limits.filter(|limits| overload.is_slight_overload() && missed_by_value(point, limits) > 0);
    limits.and_then(|limits| missed_slo(point, limits)).unwrap_or(*overload)
}

/// Finds a cluster that elects leaders without a fault in half of its repetitions. Its median may look like that of a stable one.
fn instability(point: &Point) -> Option<Obstacle> {
    // After a fault, a needless election shows only as further downtime.
    let is_as_warned = problems::has(point, "timeout_too_short") && problems::has(point, "other_outage");
    (is_as_warned || 2 * problems::count(point, "deposed") >= point.lines.len())
        .then(|| Obstacle::new(ObstacleKind::Failure, "leaders were deposed without a fault"))
}

/// Finds an availability that will fall in a longer run, because it counts commands that only filled a queue.
fn growing_queue(point: &Point, figure: Figure) -> Option<Obstacle> {
    if figure.name != "availability" || point.is_closed() {
        return None;
    }
    let growth = |result: &PointRecord| {
        let answered = result.commands.saturating_sub(result.errors + result.shed) as f64;
        let in_window = result.completed_per_s * result.window_ns as f64 / 1e9;
        result.faults.is_empty().then(|| 1.0 - in_window / answered)
    };
    let growth = median(&point.results.iter().filter_map(growth).collect::<Vec<_>>())?;
    (growth > MAX_QUEUE_GROWTH).then(|| Obstacle::new(ObstacleKind::Doubt, "a queue was still growing"))
}

/// Finds commands that timed out in a fault. Of two settings with the same downtime, one that loses none is the better.
fn timeouts(point: &Point, figure: Figure) -> Option<Obstacle> {
    let doubt = point.doubts(figure).into_iter().find(|doubt| doubt.kind.code == "unanswered")?;
    Some(Obstacle { is_void_if_shared: true, ..Obstacle::new(ObstacleKind::Doubt, doubt.kind.mark) })
}

fn lack_of_values(point: &Point, figure: Figure) -> Option<Obstacle> {
    let estimate = point.estimate(figure)?;
    let lacking = point.lines.len() - estimate.values.len();
    let is_trimmed = point.trims_void_repetitions() && lacking <= point.void_repetitions();
    if estimate.value.is_infinite() {
        Some(Obstacle::new(ObstacleKind::Failure, "no finite value"))
    } else if lacking > 0 && !is_trimmed {
        Some(Obstacle::new(ObstacleKind::Doubt, "no value in some repetitions"))
    } else {
        None
    }
}

/// The share of the answered commands by which a queue may grow during the measurement.
const MAX_QUEUE_GROWTH: f64 = 0.03;
