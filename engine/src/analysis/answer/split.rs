//! Answer for a split: which side answers, how stale its answers are, and the time until all agree again.

use super::cases::{Axis, Point, sorted};
use super::words::{percent, place, some_of, spread, time, title};
use crate::analysis::lists::distinct;
use crate::cluster::SplitReport;
use crate::results::{FaultLine, PointResult};
use crate::text::thousands;

/// Returns the answer about each point's first split; `None` without one.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let mut cases = sorted(cases, axes);
    cases.retain(|case| case.runs.iter().any(|run| first_split(run).is_some()));
    if cases.is_empty() {
        return None;
    }
    let agreed = cases.iter().map(|case| {
        let of = |run: &PointResult| first_split(run)?.catch_up_ns.map(|ns| ns as f64);
        let spread = if cases.len() == 1 { spread(&case.each(of)) } else { String::new() };
        format!("{}{spread}{}", case.median(of).map_or_else(|| "beyond the run".into(), time), place(case, axes, &[]))
    });
    let rolled_back = cases.iter().filter_map(|case| {
        let commands = figure(case, |split| Some(split.small.rolled_back? + split.large.rolled_back?))?;
        (commands > 0.0).then(|| format!("{}{}", thousands(commands), place(case, axes, &[])))
    });
    let rolled_back = some_of(rolled_back.collect());
    let mut splits = cases.iter().flat_map(|case| &case.runs).filter_map(|run| first_split(run));
    let healing = if splits.any(|split| split.until_ns.is_some()) {
        format!("From healing until all agree: {}.", some_of(agreed.collect()))
    } else {
        "The split never healed.".into()
    };
    let mut lines = vec![who_answers(&cases, axes), healing];
    lines.extend(
        (!rolled_back.is_empty()).then(|| format!("Uncommitted commands that were rolled back: {rolled_back}.")),
    );
    Some(lines)
}

fn who_answers(cases: &[&Point<'_>], axes: &[Axis]) -> String {
    let sides = ["only on the large side", "only on the small side", "on neither side", "on both sides"];
    let kinds = [(false, true), (true, false), (false, false), (true, true)].into_iter().zip(sides);
    let clauses = kinds.filter_map(|(kind, sides)| {
        let answers = |case, of| figure(case, of).is_some_and(|commands| commands > 0.0);
        let mut alike = cases.to_vec();
        alike.retain(|&case| (answers(case, SMALL_ANSWERED), answers(case, LARGE_ANSWERED)) == kind);
        let stale =
            alike.iter().filter_map(|case| figure(case, |split| split.small.stale_ns.max(split.large.stale_ns)));
        let stale = stale.reduce(f64::max).filter(|&ns| ns > 0.0).map(|ns| format!(", up to {} out of date", time(ns)));
        // Reads under a lease, or stale ones, are answered where writes are not.
        let shares = alike
            .iter()
            .filter_map(|case| Some(figure(case, SMALL_ANSWERED)? / figure(case, |split| Some(split.small.sent))?));
        let few = shares.reduce(f64::min).filter(|&share| kind == (true, true) && share < 0.9);
        let few = few
            .map(|share| format!(" (on the small one as few as {} of the commands)", percent(share)))
            .unwrap_or_default();
        let differing = if alike.len() < cases.len() { axes } else { &[] };
        let names = distinct(alike.iter().map(|case| title(case, differing)));
        let verb = if names.len() == 1 { "answers" } else { "answer" };
        let names = some_of(names);
        (!alike.is_empty()).then(|| format!("{names} {verb} {sides}{few}{}", stale.unwrap_or_default()))
    });
    format!("During the split, {}.", clauses.collect::<Vec<_>>().join("; "))
}

type Figure = fn(SplitReport) -> Option<u64>;
const SMALL_ANSWERED: Figure = |split| Some(split.small.answered);
const LARGE_ANSWERED: Figure = |split| Some(split.large.answered);

/// Returns the median of a figure over the repetitions.
fn figure(case: &Point<'_>, of: Figure) -> Option<f64> {
    case.median(|run| of(first_split(run)?.split?).map(|figure| figure as f64))
}

fn first_split(run: &PointResult) -> Option<&FaultLine> {
    run.faults.iter().find(|fault| fault.split.is_some())
}
