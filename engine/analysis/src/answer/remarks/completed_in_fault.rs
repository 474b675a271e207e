//! The share of the load that the best settings complete during or after a fault, if that is clearly less than all.

use quorumbench_harness::results::PointRecord;

use crate::answer::contest::Choice;
use crate::answer::findings::Remark;
use crate::lists::median;
use crate::points::Point;

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let share = find(choice);
    let is_closed_loop = choice.outcomes[0].first().point.is_closed();
    let mut texts = Vec::new();
    if choice.has_effect() || choice.obstacle().is_none() {
        texts.extend(share.map(|share| text(share, is_closed_loop, &choice.scope_suffix())));
    }
    Remark::new(texts).with_field("completed_in_fault", share).with_field("is_closed_loop", is_closed_loop)
}

fn find(choice: &Choice<'_>) -> Option<f64> {
    choice.outcomes.iter().filter_map(|outcome| completed_share(outcome.first().point)).reduce(f64::min)
}

fn completed_share(point: &Point) -> Option<f64> {
    let lowest = |result: &PointRecord| {
        // `fell` counts a rejected command as a response, so it misses a leader that sheds load.
        let fallen = result.effects.iter().filter(|effect| effect.fell || result.shed > 0);
        fallen.filter_map(|effect| Some(effect.completed_per_s? / effect.expected_per_s?)).fold(1.0, f64::min)
    };
    median(&point.results.iter().map(lowest).collect::<Vec<_>>()).filter(|&share| share < MAX_FALLEN_SHARE)
}

fn text(share: f64, is_closed_loop: bool, scope: &str) -> String {
    // A closed loop offers no fixed load.
    let whole = if is_closed_loop { "its earlier throughput" } else { "the load that is offered" };
    format!(
        "these values are of the whole run; with the fault{scope}, it serves only {:.0} % of {whole}",
        100.0 * share
    )
}

const MAX_FALLEN_SHARE: f64 = 0.9;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{fault, groups_of, line, on_best};

    #[test]
    fn a_throughput_that_falls_by_more_than_a_tenth_is_named() {
        let share = |completed_per_s: u32| {
            let effect = json!({"fell": true, "expected_per_s": 1000, "completed_per_s": completed_per_s});
            let best = line("raft", 1.0, json!({"faults": [fault()], "effects": [effect]}));
            on_best(&groups_of([best, line("zab", 5.0, json!({}))]), "p50", None, find)
        };
        assert_eq!(share(500), Some(0.5));
        assert_eq!(share(950), None);
    }
}
