//! Points that meet a condition on a count, although theory expects more cases.

use quorumbench_harness::figures::Combine;

use crate::analysis::answer::compliance::{Compliance, WorseValue, worse_value};
use crate::analysis::answer::findings::Remark;
use crate::analysis::limits::{Limit, Limits};
use crate::analysis::places::MAX_NAMED;
use crate::analysis::points::Group;

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let counts = compliance.of_each_condition(find);
    Remark::new(counts.iter().map(text)).with_field("lucky", counts)
}

fn find(limits: &Limits, limit: &Limit, group: &Group) -> Option<WorseValue> {
    if limit.figure.combine != Combine::Sum {
        return None;
    }
    worse_value(limits, limit, group, limit.figure, &|point| point.theory(limit.figure))
}

fn text(WorseValue { metric, value, scope }: &WorseValue) -> String {
    let (name, value, at) = (metric.0.label(), metric.0.text(*value), scope.full_suffix(MAX_NAMED));
    format!("it is met only by luck{at}: theory expects {value} {name}, and a longer run would miss it")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::analysis::answer::remarks::tests::{groups_of, line, on_slo};

    #[test]
    fn no_case_is_luck_if_theory_expects_more_than_the_condition_allows() {
        let mut groups = groups_of([line("raft", 1.0, json!({}))]);
        let stored = &mut groups[0].points[0].lines[0];
        stored["transactions"] = json!({"counts": {"audits": 10, "anomalies": 0}});
        stored["settlement"] = json!({"theory": {"anomalies": 2.5}});
        let counts = |slo: &str| json!(on_slo(&groups, slo, |it| it.of_each_condition(find)));
        assert_eq!(counts("anomalies<=0")[0]["value"], json!(2.5));
        assert_eq!(counts("anomalies<=3"), json!([]));
    }
}
