//! Answers for replicas that merge: the time that a local answer saves, and its price in staleness and bytes.

use super::cases::{Axis, Point};
use super::words::{figure, percent, place, time};
use crate::text::thousands;

/// Share of merges below which an answer mentions the missing ones. The last writes of any run are still on their way.
const MIN_MERGED_SHARE: f64 = 0.9;

/// Compares the protocols where a store answered most, if possible without doubts; `None` if no staleness was measured.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let stores = cases.iter().copied().filter(|case| staleness(case).is_some());
    let chosen = stores.max_by_key(|store| {
        let mut runs = beside(store, cases, axes).into_iter().flat_map(|case| &case.runs);
        (!runs.any(|run| run.is_doubtful()), store.rate() as u64)
    })?;
    let all = beside(chosen, cases, axes);
    let times = by_protocol(&all, |case| case.p50().map(time));
    Some(vec![
        format!("Median response time{}: {times}.", place(chosen, axes, &["protocol"])),
        format!("Other replicas have a write after {}.", by_protocol(&all, staleness)),
        format!("Bytes sent for a command: {}.", by_protocol(&all, |case| case.bytes_per_command().map(figure))),
        format!("Commands/s: {}.", by_protocol(&all, |case| Some(thousands(case.rate())))),
    ])
}

/// Returns one case of each protocol with the settings of `store`.
fn beside<'c, 'a>(store: &Point<'a>, cases: &[&'c Point<'a>], axes: &[Axis]) -> Vec<&'c Point<'a>> {
    let mut all: Vec<_> = cases.iter().copied().filter(|case| case.matches(store, axes, &["protocol"])).collect();
    all.sort_by_key(|case| (staleness(case).is_none(), case.subject()));
    all.dedup_by_key(|case| case.subject());
    all
}

fn by_protocol(cases: &[&Point<'_>], of: fn(&Point<'_>) -> Option<String>) -> String {
    let figures = cases.iter().filter_map(|case| Some(format!("{} with {}", of(case)?, case.subject())));
    figures.collect::<Vec<_>>().join(", ")
}

fn staleness(case: &Point<'_>) -> Option<String> {
    let p50 = case.median(|run| Some(run.staleness_ns?.if_any()?.p50 as f64))?;
    let p99 = case.median(|run| Some(run.staleness_ns?.if_any()?.p99 as f64))?;
    let merged = case.median(|run| run.merged_share).filter(|&share| share < MIN_MERGED_SHARE);
    let missing = merged.map(|share| format!("; {} not by the end", percent(1.0 - share))).unwrap_or_default();
    Some(format!("{} (p99 {}{missing})", time(p50), time(p99)))
}
