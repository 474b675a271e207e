//! Candidates that miss the SLO by a metric in which they are not shown to differ from the best.

use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_harness::diagnosis::doubts::warning_kinds;

use crate::answer::cells::Cell;
use crate::answer::contest::Choice;
use crate::answer::findings::{MetricName, ObstacleKind, Remark, RuledOut};
use crate::answer::ranking::difference;
use crate::answer::wording::some_of;
use crate::evidence::{Difference, Evidence};

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let misses = find(choice);
    Remark::new(misses.iter().map(text)).with_field("narrow_misses", misses)
}

/// Groups the candidates by that metric, which is the `doubt`.
fn find(choice: &Choice<'_>) -> Vec<RuledOut> {
    let mut cases = Vec::new();
    for outcome in choice.outcomes.iter().filter(|outcome| outcome.obstacle().is_none()) {
        for (cell, obstacle) in &outcome.ranking.ruled_out {
            let missed =
                obstacle.missed.filter(|_| obstacle.kind == ObstacleKind::MissesSlo && obstacle.missed_conditions == 1);
            // Under an SLO, a single case of a failure rules a candidate out.
            let is_failure = obstacle.kind == ObstacleKind::Failure
                && obstacle.missed_conditions == 0
                && !obstacle.is_void_if_shared;
            let failure = warning_kinds().find(|kind| is_failure && kind.mark == obstacle.doubt);
            let counter = failure.and_then(|kind| Metric::named(kind.measured_by.first()?));
            let Some(metric) = missed.map(|(MetricName(metric), _)| metric).or(counter) else { continue };
            let [best, own] = [outcome.first(), cell].map(|cell| Cell::of(cell.point, metric));
            if best.estimate.is_none() || own.estimate.is_none() {
                continue;
            }
            let is_count = metric.is_share() || metric.combine == Combine::Sum;
            let is_close = |it: Difference| it.evidence != Evidence::Differs && it.factor() < MAX_NARROW;
            let cells = choice.contest.metrics.iter().find(|cells| cells.metric == metric && !is_count);
            if best.is_zero_by_chance(metric, &own.compared())
                || cells.is_some_and(|it| is_close(difference(it, [&best, &own])))
            {
                cases.push((metric.label(), choice.contest.place(cell).to_string()));
            }
        }
    }
    // A candidate that is clearly worse under some of the conditions is not as good.
    let ruled_out = || choice.outcomes.iter().flat_map(|outcome| &outcome.ranking.ruled_out);
    let times_out = |name: &str| ruled_out().filter(|(cell, _)| choice.contest.place(cell).to_string() == name).count();
    let is_always_narrow = |name: &str| cases.iter().filter(|case| case.1 == name).count() == times_out(name);
    let cases = cases.iter().filter(|(_, name)| is_always_narrow(name));
    RuledOut::by_doubt(cases.map(|(doubt, name)| (*doubt, name.as_str())).collect())
}

fn text(RuledOut { names, doubt }: &RuledOut) -> String {
    let names = some_of(names);
    format!(
        "{names} missed the SLO, but may be as good: the difference in {doubt} is within the noise, so the best may miss it in another run too"
    )
}

/// The factor from which a noisy miss of the SLO is not said to be as good as the best.
const MAX_NARROW: f64 = 1.5;

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best};

    #[test]
    fn a_miss_is_narrow_if_its_value_ties_with_the_best() {
        let misses = |other_ms: f64| {
            let groups = groups_of([line("raft", 9.9, json!({})), line("zab", other_ms, json!({}))]);
            json!(on_best(&groups, "p99", Some("p99<10ms"), find))
        };
        assert_eq!(misses(10.1), json!([{"names": ["protocol=zab"], "doubt": "p99"}]));
        assert_eq!(misses(30.0), json!([]));
    }
}
