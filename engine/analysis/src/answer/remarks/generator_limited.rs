//! Settings that are overloaded because their clients cannot send the load, if no point is eligible.

use quorumbench_harness::results::Resource;

use crate::answer::contest::Choice;
use crate::answer::findings::{ObstacleKind, Remark};
use crate::places::{Place, alternatives};

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let places = find(choice);
    Remark::new((!places.is_empty()).then(|| text(&places))).with_field("limited_by_generator", places)
}

fn find(choice: &Choice<'_>) -> Vec<Place> {
    if choice.obstacle().is_none() {
        return Vec::new();
    }
    let limited = choice.outcomes[0].ranking.ruled_out.iter().filter(|(cell, obstacle)| {
        obstacle.kind == ObstacleKind::Overload
            && cell.point.bottleneck().is_some_and(|it| it.resource == Resource::Generator)
    });
    limited.map(|(cell, _)| choice.contest.place(cell)).collect()
}

fn text(places: &[Place]) -> String {
    let names = alternatives(&places.iter().collect::<Vec<_>>());
    format!("with {names}, the load generator was the bottleneck, not the cluster")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best, overload};

    #[test]
    fn the_generator_is_named_only_if_no_setting_carries_the_load() {
        let limited = |other| {
            let groups = groups_of([line("raft", 1.0, overload("generator")), line("zab", 5.0, other)]);
            json!(on_best(&groups, "p50", None, find))
        };
        assert_eq!(limited(overload("cpu")), json!([{"protocol": "raft"}]));
        assert_eq!(limited(json!({})), json!([]));
    }
}
