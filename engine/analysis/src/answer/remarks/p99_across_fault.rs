//! The p99 before and after a fault, if the latency of the best settings does not recover from it.
//!
//! Latency has not recovered if p99 stays 30 % and 2 ms above its earlier value, which `stays_slow` checks.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::time_text;
use quorumbench_harness::results::PointRecord;
use serde::Serialize;

use crate::answer::cells::Cell;
use crate::answer::contest::Choice;
use crate::answer::findings::Remark;
use crate::answer::problems;
use crate::answer::ranking::{Ranking, is_near};
use crate::answer::wording::is_multiple;
use crate::lists::{bounds, listed, median};
use crate::places::{MAX_NAMED, Place};
use crate::points::Varied;

/// The p99 of some settings before the first fault, and after the last.
#[derive(Debug, Serialize)]
struct AcrossFault {
    /// The settings, unless all eligible ones are alike, and the conditions if the scope has several.
    at: Place,
    before_ns: f64,
    /// The median and the highest of the repetitions, in which different replicas may have become the leader.
    after_ns: [f64; 2],
}

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let rises = find(choice);
    let text =
        format!("the fault{} has a lasting effect: p99 goes {}", choice.scope_suffix(), listed(&rises, rise, "; "));
    Remark::new((!rises.is_empty()).then_some(text)).with_field("p99_across_fault", rises)
}

/// Returns the p99 of the best settings, and then that of the others with the lowest after the fault.
fn find(choice: &Choice<'_>) -> Vec<AcrossFault> {
    let conditions = if choice.outcomes.len() > 1 { choice.conditions } else { &[] };
    let mut rankings = choice.outcomes.iter().map(|outcome| &outcome.ranking);
    rankings.find_map(|ranking| in_row(ranking, &choice.contest.settings, conditions)).unwrap_or_default()
}

fn in_row(ranking: &Ranking<'_>, settings: &[&Varied], conditions: &[&Varied]) -> Option<Vec<AcrossFault>> {
    let (best, others) =
        ranking.ranked.split_first().filter(|(best, _)| problems::is_usual(best.point, "stays_slow"))?;
    let across = |cell: &&Cell<'_>| {
        let all: Vec<_> = cell.point.results.iter().filter_map(PointRecord::p99_across_faults).collect();
        let before: Vec<f64> = all.iter().map(|it| it.before_ns).collect();
        let after: Vec<f64> = all.iter().filter_map(|it| median(&it.after_ns)).collect();
        let after_ns = [median(&after)?, bounds(after)[1]];
        let at = Place::of(&cell.point.at, &[settings, conditions].concat());
        Some(AcrossFault { at, before_ns: median(&before)?, after_ns })
    };
    let mut others: Vec<AcrossFault> = others.iter().filter_map(across).collect();
    let mut best = across(best)?;
    if others.iter().all(|other| is_near(other.after_ns[0], best.after_ns[0])) {
        best.at = Place::of(&ranking.row.conditions, conditions);
        others.clear();
    }
    others.shared_sort_by(|a, b| a.after_ns[0].total_cmp(&b.after_ns[0]));
    Some([best].into_iter().chain(others).take(MAX_NAMED).collect())
}

fn rise(AcrossFault { at, before_ns, after_ns }: &AcrossFault) -> String {
    let [before, usual, worst] = [*before_ns, after_ns[0], after_ns[1]].map(time_text);
    let with = if at.is_empty() { String::new() } else { format!(" with {at}") };
    let worst = if is_multiple(after_ns[1] / after_ns[0]) {
        format!(" ({worst} in the worst repetition)")
    } else {
        String::new()
    };
    format!("from {before} to {usual}{with}{worst}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{fault, groups_of, line, on_best};

    #[test]
    fn a_p99_that_stays_high_after_a_fault_is_named() {
        let rises = |after_ns: u64| {
            let best = line(
                "raft",
                1.0,
                json!({
                    "faults": [fault()],
                    "effects": [{"fell": false, "usual_p99_ns": 1_000_000}],
                    "timeline": {"until_ns": [1_000_000_000], "completed": [10_000], "p99_ns": [after_ns]},
                }),
            );
            json!(on_best(&groups_of([best, line("zab", 5.0, json!({}))]), "p50", None, find))
        };
        assert_eq!(rises(5_000_000), json!([{"at": {}, "before_ns": 1e6, "after_ns": [5e6, 5e6]}]));
        assert_eq!(rises(1_000_000), json!([]));
    }
}
