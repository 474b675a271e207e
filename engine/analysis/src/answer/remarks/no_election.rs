//! The little that a run without any election shows about their rate.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::time_text;

use crate::answer::cells::Cell;
use crate::answer::contest::Choice;
use crate::answer::findings::Remark;

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let stable_ns = find(choice);
    let text = if choice.obstacle().is_none() { stable_ns.map(text) } else { None };
    Remark::new(text).with_field("stable_for_ns", stable_ns)
}

/// Returns the length of all repetitions of the best settings, if elections decide, and they have had none.
fn find(choice: &Choice<'_>) -> Option<u64> {
    let metric = choice.contest.metrics[0].metric;
    choice.outcomes.iter().map(|outcome| stable_for_ns(outcome.first(), metric)).min().flatten()
}

fn stable_for_ns(cell: &Cell<'_>, metric: Metric) -> Option<u64> {
    (metric.name == "elections" && cell.value() == 0.0).then(|| cell.point.results.iter().map(|it| it.window_ns).sum())
}

fn text(ns: u64) -> String {
    // The rule of three: no case in a time T bounds the rate at 3 / T, with 95 % confidence.
    let [all, third] = [ns, ns / 3].map(|ns| time_text(ns as f64));
    format!("no election in {all} only shows that they are more than {third} apart on average")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best};

    #[test]
    fn only_a_best_without_elections_has_a_stable_time() {
        let stable_ns = |fewest: u32| {
            let lines = [("raft", fewest), ("zab", 9)]
                .map(|(protocol, won)| line(protocol, 1.0, json!({"elections": {"won": won}})));
            on_best(&groups_of(lines), "elections", None, find)
        };
        assert_eq!(stable_ns(0), Some(1_000_000_000));
        assert_eq!(stable_ns(1), None);
    }
}
