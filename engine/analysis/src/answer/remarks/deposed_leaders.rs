//! Points that meet the SLO, and yet lose their leader without a fault.

use crate::answer::compliance::Compliance;
use crate::answer::findings::Remark;
use crate::answer::problems;
use crate::places::{MAX_NAMED, Scope};

pub(super) fn remark(compliance: &Compliance<'_>) -> Remark {
    let scope = find(compliance);
    Remark::new(scope.as_ref().map(text)).with_field("unstable_at", scope)
}

fn find(compliance: &Compliance<'_>) -> Option<Scope> {
    compliance.met_although(&|point| problems::has(point, "deposed"))
}

fn text(scope: &Scope) -> String {
    format!("although it is met{}, healthy leaders were deposed there", scope.full_suffix(MAX_NAMED))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_slo};

    #[test]
    fn a_deposed_leader_is_named_only_where_the_slo_is_met() {
        let deposed = line("zab", 5.0, json!({"warnings": ["leader_changed"]}));
        let groups = groups_of([line("raft", 1.0, json!({})), deposed]);
        assert_eq!(json!(on_slo(&groups, "p99<10ms", find))["at"], json!([{"protocol": ["zab"]}]));
        assert!(on_slo(&groups, "p99<2ms", find).is_none());
    }
}
