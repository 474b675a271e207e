//! The reasons for which a point cannot be the best: it violates a property, does not carry its load, or misses the SLO.

use quorumbench_config::spec::metrics::{Combine, Metric, ResultKind};
use quorumbench_harness::cluster::EventKind;
use quorumbench_harness::diagnosis::doubts::warning_kinds;
use quorumbench_harness::diagnosis::warnings::OVERLOADED;
use quorumbench_harness::results::{Bottleneck, PointRecord};

use super::findings::{MetricName, Obstacle, ObstacleKind};
use super::problems::{self, is_usual};
use crate::limits::{Cause, Limit, Limits};
use crate::lists::median;
use crate::points::{Point, amount};

/// Returns the gravest obstacle of a point that is ranked by this metric.
///
/// A point with an obstacle cannot be the best. The obstacles are:
///
/// - a safety violation that no condition of the SLO allows;
/// - overload, elections without a fault, or an outage until the end of the run, in half of the repetitions;
/// - a failing warning, or an availability that counts commands which only filled a queue;
/// - a miss of the SLO, or without an SLO commands that timed out in a fault;
/// - a lost quorum.
///
/// `ranking::obstacle_among` adds the obstacles that depend on the other candidates.
pub(super) fn of(point: &Point, metric: Metric, limits: Option<&Limits>) -> Option<Obstacle> {
    let outage = lasting_outage(point);
    let flaw = || {
        let flaw = overload(point, metric)
            .filter(|_| outage.is_none())
            .or_else(|| all_timed_out(point))
            .or_else(|| instability(point))
            .or(outage)
            .or_else(|| failure(point, metric, limits))
            .or_else(|| lack_of_values(point, metric))
            .or_else(|| growing_queue(point, metric))?;
        Some(limits.map_or(flaw, |limits| with_miss(&flaw, point, limits)))
    };
    violation(point, limits)
        .or_else(flaw)
        .or_else(|| limits.map_or_else(|| timeouts(point, metric), |limits| missed_slo(point, limits)))
        .or_else(|| lost_quorum(point, metric))
}

/// Adds a point's miss of the SLO to its flaw, because different flaws have no common measure. The miss replaces an overload that
/// stalls can explain.
///
/// A stall at the end of a short run can look like overload. A point without errors that misses the SLO and completes
/// over 90 % of its load therefore counts as missing the SLO.
fn with_miss(flaw: &Obstacle, point: &Point, limits: &Limits) -> Obstacle {
    let missed_conditions = missed_by_value(point, limits);
    let miss = if missed_conditions > 0 { missed_slo(point, limits) } else { None };
    let is_usual_overload = flaw.kind == ObstacleKind::Overload;
    let is_calm = point.results.iter().all(|it| it.errors + it.shed == 0) && !is_usual(point, "deposed");
    let may_be_stall = flaw.doubt == OVERLOADED && (!is_usual_overload || flaw.may_be_stall && is_calm);
    match miss {
        Some(miss) if may_be_stall => miss,
        _ if is_usual_overload => *flaw,
        _ => {
            let Obstacle { distance, missed, is_without_fault, .. } = miss.unwrap_or(*flaw);
            Obstacle { distance, missed_conditions, missed, is_without_fault, ..*flaw }
        }
    }
}

/// Returns a violation that no condition of the SLO allows.
pub(super) fn violation(point: &Point, limits: Option<&Limits>) -> Option<Obstacle> {
    let limited = || limits.into_iter().flat_map(Limits::metrics);
    let mut forbidden =
        warning_kinds().filter(|kind| kind.breaks_safety && !limited().any(|it| kind.is_measured_by(it)));
    let kind = forbidden.find(|kind| problems::has(point, kind.code))?;
    let mark = if kind.mark.is_empty() { "not linearizable" } else { kind.mark };
    let distance = kind.counted(&point.lines).map_or(0.0, |found| found.weight());
    Some(Obstacle { distance, ..Obstacle::new(ObstacleKind::Violation, mark) })
}

/// Returns the miss of the condition from which a point is furthest.
pub(super) fn missed_slo(point: &Point, limits: &Limits) -> Option<Obstacle> {
    let own = limits.limits().iter().filter(|limit| ResultKind::of(&point.lines[0]).has(limit.metric));
    let misses = own.filter_map(|limit| {
        let miss = Obstacle { distance: f64::INFINITY, ..Obstacle::new(ObstacleKind::MissesSlo, "misses the SLO") };
        Some(match limits.missed_by(limit, point)? {
            Cause::Value { value } | Cause::Unproven { value, .. } | Cause::Unsettled { value, .. } => {
                let (distance, missed) = (mean_distance(point, limit, value), Some((MetricName(limit.metric), value)));
                Obstacle { distance, missed, is_without_fault: point.is_worst_without_fault(limit.metric), ..miss }
            }
            Cause::NeverEnded | Cause::UnfinishedTrials => {
                Obstacle { kind: ObstacleKind::Failure, doubt: "did not always finish", ..miss }
            }
            _ => miss,
        })
    });
    let misses: Vec<Obstacle> = misses.collect();
    let furthest = misses.iter().max_by(|a, b| a.distance.total_cmp(&b.distance))?;
    Some(Obstacle { missed_conditions: misses.len(), ..*furthest })
}

/// Returns the factor by which the repetitions miss a condition on average. A point that misses it once is nearer than one that
/// always does.
fn mean_distance(point: &Point, limit: &Limit, judged: f64) -> f64 {
    if limit.metric.combine == Combine::Sum {
        return limit.distance(judged);
    }
    let values: Vec<f64> = point.lines.iter().filter_map(|line| limit.metric.limited_value(line)).collect();
    values.iter().map(|&value| limit.distance(value)).sum::<f64>() / values.len().max(1) as f64
}

/// Returns the number of conditions that a point misses by their values or may do so, and not only because of a warning.
fn missed_by_value(point: &Point, limits: &Limits) -> usize {
    let is_missed = |limit: &&Limit| match limits.missed_by(limit, point) {
        Some(Cause::Invalid { .. }) => point.is_cut_short(limit.metric),
        cause => matches!(cause, Some(Cause::Value { .. } | Cause::NeverEnded | Cause::UnfinishedTrials)),
    };
    limits.limits().iter().filter(is_missed).count()
}

fn overload(point: &Point, metric: Metric) -> Option<Obstacle> {
    // An outage leaves a backlog too, which is the fault's, unless the throughput stays low after it.
    let mut effects = point.results.iter().flat_map(|result| &result.effects);
    let is_backlog = metric.is_of_faults() && !effects.all(|effect| effect.fell && effect.cut_off.is_none());
    let is_warned = is_usual(point, "early_overload") || !is_backlog && is_usual(point, "overload");
    let is_saturated = is_saturated(point);
    let is_overloaded = is_warned || is_saturated && growing_queue(point, metric).is_none();
    if !is_overloaded {
        return None;
    }
    let missing = point.results.iter().filter_map(|it| Some(1.0 - it.completed_per_s / it.offered_per_s?));
    let distance = median(&missing.collect::<Vec<_>>()).unwrap_or_default();
    let may_be_stall = distance < MAX_STALLED_SHARE && !is_saturated;
    Some(Obstacle { distance, may_be_stall, ..Obstacle::new(ObstacleKind::Overload, OVERLOADED) })
}

/// Returns true if a queue grew in most repetitions of a simulation without faults or losses, where no stall can explain that.
fn is_saturated(point: &Point) -> bool {
    let has_stalls = amount(point.axis("loss")) > Some(0.0) || point.results.iter().any(|it| !it.faults.is_empty());
    // A curve's search has its own verdict on each rate.
    if !point.is_simulated() || point.is_closed() || point.is_searched || has_stalls {
        return false;
    }
    let behind = point.results.iter().filter(|result| result.is_behind());
    2 * behind.count() > point.results.len() || saturated(point).is_some()
}

/// Returns the resource that most repetitions used up and fell behind on, although too little for the warning `overloaded`.
pub(super) fn saturated(point: &Point) -> Option<Bottleneck> {
    const MIN_MISSING_SHARE: f64 = 0.02;
    let behind = point.results.iter().filter(|result| result.missing_share() > MIN_MISSING_SHARE);
    let all: Vec<&Bottleneck> = behind.filter_map(|result| result.saturated.as_ref()).collect();
    (2 * all.len() > point.results.len()).then(|| all[0].clone())
}

/// Finds a failing warning that reaches the ranked metric, or one of the SLO.
fn failure(point: &Point, ranked: Metric, limits: Option<&Limits>) -> Option<Obstacle> {
    let limited: Vec<Metric> = limits.into_iter().flat_map(Limits::metrics).collect();
    let failing =
        |&metric: &Metric| point.doubts(metric).into_iter().filter(|it| it.fails(metric, &limited)).collect::<Vec<_>>();
    let own = limited.iter().filter(|&&metric| ResultKind::of(&point.lines[0]).has(metric));
    let doubt = [&ranked].into_iter().chain(own).flat_map(failing).min_by_key(|doubt| doubt.kind.compares_if_shared)?;
    // Queue limits that shed a few commands more or less are equally near.
    let availability = point.value(Metric::known("availability")).filter(|_| doubt.kind.code == "shed");
    Some(Obstacle {
        distance: availability.map_or_else(|| doubt.found.weight(), f64::recip),
        is_void_if_shared: doubt.kind.compares_if_shared && limits.is_none(),
        ..Obstacle::new(ObstacleKind::Failure, doubt.kind.mark)
    })
}

fn all_timed_out(point: &Point) -> Option<Obstacle> {
    let is_void = |result: &PointRecord| result.errors == result.commands && result.errors > 0;
    (point.at.contains_key("client_timeout") && !point.results.is_empty() && point.results.iter().all(is_void))
        .then(|| Obstacle::new(ObstacleKind::Failure, "every command timed out"))
}

/// Finds a cluster that never came back from a fault, in half of its repetitions.
fn lasting_outage(point: &Point) -> Option<Obstacle> {
    is_usual(point, "lasting_outage").then(|| Obstacle::new(ObstacleKind::Outage, "down until the run ended"))
}

/// Finds a quorum that faults took away. Candidates that all lost theirs still compare by how they recover.
fn lost_quorum(point: &Point, metric: Metric) -> Option<Obstacle> {
    let doubt = point.doubts(metric).into_iter().find(|doubt| doubt.kind.code == "minority")?;
    Some(Obstacle { is_void_if_shared: true, ..Obstacle::new(ObstacleKind::Failure, doubt.kind.mark) })
}

/// Finds a cluster that elects leaders without a fault in half of its repetitions. Its median may look like that of a stable one.
fn instability(point: &Point) -> Option<Obstacle> {
    if is_usual(point, "deposed") {
        let doubt = if point.results.iter().all(is_stable_until_fault) {
            "further leaders were deposed after the fault, in half of the runs or more"
        } else {
            "leaders were deposed without a fault, in half of the runs or more"
        };
        return Some(Obstacle::new(ObstacleKind::Failure, doubt));
    }
    // A slow blocking sync deposes the leader sooner or later, even if none did in these repetitions. Lost packets also cause
    // this warning, but mostly stall a single follower.
    (point.axis("blocking") == "true"
        && problems::has(point, "timeout_too_short")
        && problems::has(point, "other_outage"))
    .then(|| Obstacle::new(ObstacleKind::Failure, "stalls can outlast the election timeout"))
}

fn is_stable_until_fault(result: &PointRecord) -> bool {
    let mut elections = result.events.iter().filter(|event| event.kind == EventKind::Leader.name());
    let first_fault = result.faults.iter().filter_map(|fault| fault.at_ns).min();
    first_fault.is_some_and(|fault_ns| !elections.any(|election| (1..fault_ns).contains(&election.at_ns)))
}

/// Finds an availability that will fall in a longer run, because it counts commands that only filled a queue.
fn growing_queue(point: &Point, metric: Metric) -> Option<Obstacle> {
    if metric.name != "availability" || point.is_closed() {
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
fn timeouts(point: &Point, metric: Metric) -> Option<Obstacle> {
    let doubt = point.doubts(metric).into_iter().find(|doubt| doubt.kind.code == "errors")?;
    Some(Obstacle { is_void_if_shared: true, ..Obstacle::new(ObstacleKind::Doubt, doubt.kind.mark) })
}

fn lack_of_values(point: &Point, metric: Metric) -> Option<Obstacle> {
    let estimate = point.estimate(metric)?;
    let lacking = point.lines.len() - estimate.values.len();
    let is_trimmed = point.trims_void_repetitions() && lacking <= point.void_repetitions();
    if estimate.value.is_infinite() {
        Some(Obstacle::new(ObstacleKind::Failure, "no finite value"))
    } else if lacking > 0 && !is_trimmed && metric.combine != Combine::Worst {
        Some(Obstacle::new(ObstacleKind::Doubt, "no value in some repetitions"))
    } else {
        None
    }
}

/// The share of the answered commands by which a queue may grow during the measurement.
const MAX_QUEUE_GROWTH: f64 = 0.03;
/// The share of the load that a stall at the end of a short run can leave incomplete.
const MAX_STALLED_SHARE: f64 = 0.1;
