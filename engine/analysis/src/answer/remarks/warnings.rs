//! The warnings of the best point that none of its values measures. Only a scope of one condition has them.

use quorumbench_config::text::joined;

use crate::answer::contest::Choice;
use crate::answer::findings::Remark;
use crate::answer::problems;
use crate::lists::distinct;

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let marks = find(choice);
    let mut texts = Vec::new();
    if choice.obstacle().is_none() && !marks.is_empty() {
        texts.push(format!("the result{} has a warning: {}", choice.scope_suffix(), joined(&marks, "and")));
    }
    Remark::new(texts).with_field("warnings", marks)
}

fn find(choice: &Choice<'_>) -> Vec<String> {
    let [only] = choice.outcomes else { return Vec::new() };
    let shown = || choice.contest.metrics.iter().map(|cells| cells.metric);
    let kinds = only.first().doubts.iter().map(|doubt| doubt.kind);
    let mut marks = distinct(kinds.filter(|kind| !shown().any(|it| kind.is_measured_by(it))).map(|kind| kind.mark));
    if problems::has(only.first().point, "no_election") {
        marks.push("the fault left too few voters to replace the leader".into());
    }
    if problems::is_usual(only.first().point, "stays_slow") {
        marks.push("p99 does not recover from the fault".into());
    }
    marks
}

#[cfg(test)]
mod tests {
    use quorumbench_harness::diagnosis::doubts::named;
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best};

    #[test]
    fn a_warning_that_all_candidates_share_stays_with_the_best() {
        let marks = |warnings: &[&str]| {
            let lines =
                [("raft", 1.0), ("zab", 5.0)].map(|(protocol, ms)| line(protocol, ms, json!({"warnings": warnings})));
            on_best(&groups_of(lines), "p50", None, find)
        };
        assert_eq!(marks(&["shared_hosts"]), [named("shared_hosts").expect("a warning").mark]);
        assert_eq!(marks(&["shared_cores"]), [""; 0], "a note changes no verdict");
    }
}
