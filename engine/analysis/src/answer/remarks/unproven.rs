//! A condition that allows no case among random trials, and is met. No number of trials proves that.

use crate::answer::compliance::Compliance;
use crate::answer::findings::{MetricName, Remark};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let metrics = find(compliance);
    Remark::new(metrics.iter().map(text)).with_field("unproven", metrics)
}

fn find(compliance: &Compliance<'_>) -> Vec<MetricName> {
    let unproven = compliance.limits.limits().iter().filter(|limit| compliance.is_met && limit.forbids_rare_case());
    unproven.map(|limit| MetricName(limit.metric)).collect()
}

fn text(metric: &MetricName) -> String {
    format!("the condition on {} held in these trials, but more trials may find a rare case", metric.0.label())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::limits::Limits;

    #[test]
    fn trials_prove_no_condition_that_forbids_every_case() {
        let unproven = |slo: &str, is_met: bool| {
            let limits = Limits::parse(slo).expect("an SLO");
            json!(find(&Compliance { limits: &limits, groups: &[], is_met }))
        };
        assert_eq!(unproven("false-deaths<=0", true), json!(["false-deaths"]));
        assert_eq!(unproven("false-deaths<=0", false), json!([]));
        assert_eq!(unproven("false-deaths<1%", true), json!([]));
    }
}
