//! Candidates that would do better than the best or the nearest, but are ruled out.

use crate::answer::contest::Choice;
use crate::answer::findings::{ObstacleKind, Remark, RuledOut};
use crate::answer::ranking::cost;
use crate::answer::wording::{name, some_of};

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let ruled_out = find(choice);
    Remark::new(ruled_out.iter().map(|alike| text(alike, choice))).with_field("ruled_out", ruled_out)
}

/// Returns the candidates that fail for another reason than the SLO, and in some row have a better value than the best, or come
/// closer to the SLO than the nearest.
pub(in crate::answer) fn find(choice: &Choice<'_>) -> Vec<RuledOut> {
    let metric = choice.contest.metrics[0].metric;
    let mut cases = Vec::new();
    for outcome in choice.outcomes {
        let better = outcome.ranking.ruled_out.iter().filter(|(cell, own)| match outcome.obstacle() {
            _ if own.kind == ObstacleKind::MissesSlo => false,
            // An overload saves the costs of the commands that it does not serve.
            None if own.missed_conditions > 0 || own.kind == ObstacleKind::Overload && !metric.is_speed() => false,
            None => cell.is_exact() && cost(metric, cell.size()) < cost(metric, outcome.first().size()),
            Some(nearest) => {
                let is_nearer = own.missed_conditions == 0
                    || own.missed_conditions <= nearest.missed_conditions && own.distance < nearest.distance;
                nearest.kind == ObstacleKind::MissesSlo && own.kind <= ObstacleKind::Failure && is_nearer
            }
        });
        cases.extend(better.map(|(cell, obstacle)| (obstacle.doubt, cell.name.as_str())));
    }
    RuledOut::by_doubt(cases)
}

fn text(RuledOut { names, doubt }: &RuledOut, choice: &Choice<'_>) -> String {
    let metric = choice.contest.metrics[0].metric;
    let merit = choice.obstacle().map_or_else(|| format!("better by {}", name(metric)), |_| "nearer to the SLO".into());
    format!("{merit}, but ruled out: {} ({doubt})", some_of(names))
}

#[cfg(test)]
mod tests {
    use quorumbench_harness::diagnosis::warnings::OVERLOADED;
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best, overload};

    #[test]
    fn a_candidate_that_is_ruled_out_is_named_only_if_its_value_is_better() {
        let ruled_out = |ms: f64| {
            let groups = groups_of([line("raft", ms, overload("cpu")), line("zab", 5.0, json!({}))]);
            json!(on_best(&groups, "p50", None, find))
        };
        assert_eq!(ruled_out(1.0), json!([{"names": ["raft"], "doubt": OVERLOADED}]));
        assert_eq!(ruled_out(25.0), json!([]));
    }
}
