//! The problems of a run. Each kind of warning is sought in every point, whatever the question.

use std::collections::BTreeSet;

use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_harness::diagnosis::doubts::{Found, Source, Telling, WarningKind, named, stored_stall, warning_kinds};
use quorumbench_harness::diagnosis::warnings::{NO_SYNC_DELAYED, NOT_LINEARIZABLE};
use quorumbench_harness::results::{Coordinates, PointRecord, StoredRun, WORLD};

use super::findings::{Extent, Problem, Unfinished};
use crate::curves::{Curve, Step};
use crate::limits::Limits;
use crate::places::{Place, Scope};
use crate::points::{Group, Point};

/// Returns the worst case of each kind of warning in a group. Overload past the max throughput of one of the `curves` is no problem.
pub(super) fn of(group: &Group, curves: &[Curve<'_>], limits: Option<&Limits>) -> Vec<Problem> {
    let axes = group.axes_but(&[WORLD]);
    let has_candidates = group.points.iter().any(|point| point.baseline_axis().is_none());
    let problem = |kind: &WarningKind| {
        let Telling::First(head) = kind.telling else { return None };
        let expected: BTreeSet<_> = curves.iter().flat_map(|curve| expected_on(kind, curve)).collect();
        let mut cases: Vec<_> = group.points.iter().filter_map(|point| Some((point, in_point(kind, point)?))).collect();
        // A problem that is named counts every rate that the config lists.
        let is_news = cases.iter().any(|(point, _)| !expected.contains(&point.at));
        cases.retain(|(point, _)| is_news && !point.is_searched || !expected.contains(&point.at));
        let (point, (worst, count)) = cases.iter().rev().max_by(|a, b| a.1.0.weight().total_cmp(&b.1.0.weight()))?;
        let some: Vec<_> = cases.iter().map(|(point, _)| &point.at).collect();
        let checked = group.points.iter().filter(|point| is_sought(kind, point)).map(|point| &point.at);
        let checked: BTreeSet<_> = checked.chain(some.iter().copied()).collect();
        Some(Problem {
            kind: kind.code,
            is_grave: kind.breaks_safety || GRAVE_EVERYWHERE.contains(&kind.code) && cases.len() == group.points.len(),
            is_of_baselines: has_candidates && cases.iter().all(|(point, _)| point.baseline_axis().is_some()),
            is_limited: limits.into_iter().flat_map(Limits::metrics).any(|it| kind.is_measured_by(it)),
            is_count: kind.measured_by.iter().any(|name| Metric::known(name).is_count()),
            description: format!("{head}{}", worst.text),
            size: worst.size,
            worst_at: Place::of(&point.at, &axes),
            repetitions: [*count, point.lines.len()],
            is_sum: is_summed(kind),
            scope: Scope::of(&some, &Vec::from_iter(checked), &axes),
            is_alike_everywhere: cases.iter().all(|(_, other)| other.0.text == worst.text && other.1 == *count),
        })
    };
    warning_kinds().filter_map(problem).collect()
}

pub(super) fn unfinished(run: &StoredRun) -> Option<Unfinished> {
    let finished_points = run.points.values().map(Vec::len).sum::<usize>();
    let planned_points = run.manifest["planned_points"].as_u64()? as usize;
    let error = run.manifest["error"].as_str().map(str::to_owned);
    (finished_points < planned_points).then_some(Unfinished { finished_points, planned_points, error })
}

/// Returns true if a run was stopped in its first round, before its searched curves had all their rates.
pub(super) fn lacks_rates(run: &StoredRun, groups: &[Group]) -> bool {
    let is_stopped = unfinished(run).is_some() && run.manifest["failed"][0].is_null();
    let is_searched = groups.iter().flat_map(|group| &group.points).any(|point| point.is_searched);
    is_stopped && is_searched && groups.iter().flat_map(Group::results).all(|result| result.repetition == 0)
}

pub(super) fn has_harmless_faults(group: &Group) -> bool {
    group.results().any(|result| !result.faults.is_empty())
        && !group.results().any(|result| result.is_warned(NO_SYNC_DELAYED))
        && group.points.iter().all(is_served)
}

/// Returns true if no repetition with faults has a p99 that is more than a tenth above the one before its first fault.
pub(super) fn keeps_p99(group: &Group) -> bool {
    group.results().filter(|result| !result.faults.is_empty()).all(|result| {
        let before_ns = result.effects.first().and_then(|effect| effect.usual_p99_ns);
        before_ns.is_some_and(|before_ns| result.response_ns.p99 <= before_ns + before_ns / 10)
    })
}

/// Returns true if a point has no warning that shows in the service of its clients.
pub(super) fn is_served(point: &Point) -> bool {
    let is_of_service =
        |kind: &&WarningKind| !kind.is_stored() && kind.telling != Telling::Never && kind.code != "generator";
    warning_kinds().filter(is_of_service).all(|kind| in_point(kind, point).is_none())
}

pub(super) fn has_outage(point: &Point) -> bool {
    ["lasting_outage", "outage", CUT_OFF].into_iter().any(|code| has(point, code))
}

/// Returns true if a point has the warning with this code.
pub(super) fn has(point: &Point, code: &str) -> bool {
    count(point, code) > 0
}

/// Returns true if at least half of a point's repetitions have the warning with this code.
pub(super) fn is_usual(point: &Point, code: &str) -> bool {
    2 * count(point, code) >= point.lines.len()
}

fn count(point: &Point, code: &str) -> usize {
    named(code).and_then(|kind| in_point(kind, point)).map_or(0, |(_, count)| count)
}

/// Returns what a point's downtime covers, if that is not an outage of the whole service.
pub(super) fn extent_of_downtime(point: &Point) -> Option<Extent> {
    let is_of_writes = |result: &&PointRecord| {
        let longest = result.effects.iter().filter_map(|effect| effect.outage.as_ref()).max_by_key(|it| it.length_ns);
        longest.is_some_and(|outage| outage.of == "writes")
    };
    if has(point, CUT_OFF) {
        Some(Extent::LargeSide)
    } else if 2 * point.results.iter().filter(is_of_writes).count() > point.results.len() {
        Some(Extent::Writes)
    } else if has_outage(point) {
        None
    } else {
        Some(Extent::NoOutage)
    }
}

/// Warnings that leave nothing to choose if every point has them.
const GRAVE_EVERYWHERE: [&str; 2] = ["void", "no_quorum"];
/// The code of an outage on the small side of a network partition.
const CUT_OFF: &str = "cut_off";

/// Returns the points of a curve at which a warning is no news. Near a max throughput that the run has sought, some repetitions hold
/// and others do not; and a rate that holds is not overloaded, whatever a stall at a window's end suggests.
fn expected_on<'a>(kind: &WarningKind, curve: &Curve<'a>) -> Vec<&'a Coordinates> {
    let Some(highest) = curve.highest_sustained().filter(|_| kind.is_of_overload) else { return Vec::new() };
    let is_sought = curve.is_searched() && highest.point().results[0].faults.is_empty();
    let is_by_chance = |step: &Step<'_>| 2.0 * step.rate > highest.rate || step.holds() && kind.code == "overload";
    let steps = curve.steps.iter().filter(|step| step.rate > highest.rate || is_sought && is_by_chance(step));
    steps.flat_map(|step| &step.points).map(|point| &point.at).collect()
}

fn is_sought(kind: &WarningKind, point: &Point) -> bool {
    match kind.source {
        Source::LossOrViolation(_) => point.estimate(kind.counter()).is_some(),
        // A stall that was too short for a warning is still one.
        Source::Stall(cause) => {
            in_point(kind, point).is_some() || point.lines.iter().all(|line| stored_stall(line, cause).is_none())
        }
        _ => kind.code != NOT_LINEARIZABLE || point.results.iter().all(PointRecord::is_verified),
    }
}

fn is_summed(kind: &WarningKind) -> bool {
    matches!(kind.source, Source::LossOrViolation(_)) && kind.counter().combine == Combine::Sum
}

/// Returns the worst case among a point's repetitions, and the number of those that have one.
fn in_point(kind: &WarningKind, point: &Point) -> Option<(Found, usize)> {
    let all = point.lines.len();
    if is_summed(kind) {
        return Some((kind.counted(&point.lines)?, all));
    }
    let in_repetition = |index: usize| match kind.source {
        Source::Commands(find) => find(point.results.get(index)?),
        _ => kind.find(&point.lines[index]),
    };
    let found: Vec<Found> = (0..all).filter_map(in_repetition).collect();
    let count = found.len();
    if point.outvotes(kind, count as f64 / all as f64) && (kind.code != "void" || point.trims_void_repetitions()) {
        return None;
    }
    Some((found.into_iter().rev().max_by(|a, b| a.weight().total_cmp(&b.weight()))?, count))
}
