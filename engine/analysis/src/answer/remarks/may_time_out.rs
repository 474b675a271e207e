//! Points that meet a condition on errors, and whose clients may time out in another election.

use crate::answer::compliance::Compliance;
use crate::answer::findings::Remark;
use crate::answer::sacrifices::may_time_out;
use crate::places::{MAX_NAMED, Scope};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let scope = find(compliance);
    Remark::new(scope.as_ref().map(text)).with_field("may_time_out_at", scope)
}

fn find(compliance: &Compliance<'_>) -> Option<Scope> {
    let has_condition = ["errors", "failed-commands"].into_iter().any(|name| compliance.has_condition_on(name));
    compliance.met_although(&|point| has_condition && may_time_out(point))
}

fn text(scope: &Scope) -> String {
    let at = scope.full_suffix(MAX_NAMED);
    format!("the margin is narrow{at}: another election may outlast load.timeout, and cause errors")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{fault, groups_of, line, on_slo};

    #[test]
    fn a_client_timeout_below_twice_the_election_timeout_qualifies_a_condition_on_errors() {
        let count = |slo: &str, client_timeout: &str| {
            let axes = json!({"election_timeout": "300ms", "client_timeout": client_timeout});
            let groups = groups_of([line("raft", 1.0, json!({"axes": axes, "faults": [fault()]}))]);
            on_slo(&groups, slo, find).map(|scope| scope.count)
        };
        assert_eq!(count("errors<=0", "590ms"), Some(1));
        assert_eq!(count("errors<=0", "1s"), None);
        assert_eq!(count("p99<1s", "590ms"), None);
    }
}
