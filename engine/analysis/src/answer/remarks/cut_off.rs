//! A condition on downtime that is met only on the large side of a network partition.

use crate::answer::compliance::Compliance;
use crate::answer::findings::Remark;
use crate::answer::problems;
use crate::places::{MAX_NAMED, Scope};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let scope = find(compliance);
    Remark::new(scope.as_ref().map(text)).with_field("cut_off_at", scope)
}

fn find(compliance: &Compliance<'_>) -> Option<Scope> {
    compliance.met_although(&|point| compliance.has_condition_on("no-service") && problems::has(point, "cut_off"))
}

fn text(scope: &Scope) -> String {
    let at = scope.full_suffix(MAX_NAMED);
    format!("that counts only the large side of the partition{at}; clients on the small side were down")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{fault, groups_of, line, on_slo};

    #[test]
    fn an_outage_of_the_small_side_qualifies_only_a_condition_on_downtime() {
        let count = |slo: &str, cut_off| {
            let fields = json!({"faults": [fault()], "effects": [{"fell": false, "cut_off": cut_off}]});
            on_slo(&groups_of([line("raft", 1.0, fields)]), slo, find).map(|scope| scope.count)
        };
        let outage = json!({"at_ns": 100_000_000, "length_ns": 800_000_000, "lasted": false, "of": ""});
        assert_eq!(count("downtime<1s", outage.clone()), Some(1));
        assert_eq!(count("p99<1s", outage), None);
        assert_eq!(count("downtime<1s", json!(null)), None);
    }
}
