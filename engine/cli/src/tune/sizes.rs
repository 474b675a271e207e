//! The outcomes of one search for each cluster size, side by side.
//!
//! Each search has a folder such as `nodes-500`, and an entry in `searches` of `--json`. The exit code is 4 if nothing
//! meets the SLO at one of the sizes.

use std::path::Path;

use quorumbench_analysis::lines::{Entry, Line, for_terminal};
pub(crate) use quorumbench_analysis::verdict::Verdict;
use quorumbench_config::spec::keys::NODES;
use quorumbench_config::spec::{Spec, Value};
use quorumbench_config::text::terminal::{self, Column, width};
use quorumbench_config::text::thousands;

use super::remarks::Remarks;
use super::space::Space;
use super::text::value_text;
use super::{Contender, Plan, TuneOutcome, findings};

/// The finished search for one size.
pub(super) struct SizeOutcome {
    pub(super) nodes: u64,
    pub(super) space: Space,
    pub(super) plan: Plan,
    pub(super) outcome: TuneOutcome,
    pub(super) remarks: Remarks,
}

/// Returns the cluster sizes that each get a search; none if there is one, or the search may choose it.
pub(super) fn listed(spec: &Spec, goal: Option<&str>) -> Vec<u64> {
    let is_tuned = spec.tuned().iter().any(|key| key.coordinate == NODES.coordinate)
        || goal.is_some_and(|goal| goal.ends_with(&NODES.full()));
    if is_tuned || !spec.varied().contains(&NODES.coordinate) {
        return Vec::new();
    }
    spec.values(&NODES)
        .iter()
        .filter_map(|value| if let Value::Count(nodes) = value { Some(*nodes) } else { None })
        .collect()
}

/// Returns a table with a row for each size, and the lines of their answers.
pub(super) fn text(sizes: &[SizeOutcome], dir: &Path) -> String {
    let SizeOutcome { space, plan, .. } = &sizes[0];
    let column = |head: &str, cell: &dyn Fn(&Contender) -> Option<String>| {
        Column::numbers(
            head,
            0,
            sizes.iter().map(|size| size.outcome.chosen().and_then(cell).unwrap_or_else(|| "none".into())),
        )
    };
    let mut columns = vec![Column::numbers(NODES.name, 0, sizes.iter().map(|size| thousands(size.nodes as f64)))];
    for (key, _) in &space.axes {
        columns.push(column(key.coordinate, &|chosen| chosen.settings.get(&key.full()).map(str::to_owned)));
    }
    let [goal, second] = space.metrics();
    if space.axes.iter().all(|(key, _)| key.coordinate != goal.name) {
        columns.push(column(&goal.title(), &|chosen| Some(value_text(goal, chosen.value()?))));
    }
    columns.push(column(&second.title(), &|chosen| Some(value_text(second, chosen.level()?.delay))));
    let heading = format!("The settings with {}{}:", space.objective.goal.words(), plan.slo.under());
    format!(
        "\n{}\n{}\n\n{}\nResults, with a report for each size: {}\n",
        terminal::wrap(&heading, width(), ""),
        terminal::table(columns, width()),
        for_terminal(&lines(sizes), width(), false),
        dir.display()
    )
}

/// Returns the gravest verdict of all sizes.
pub(super) fn verdict(sizes: &[SizeOutcome]) -> Verdict {
    sizes.iter().map(|size| size.remarks.verdict(&size.outcome)).collect()
}

/// Returns the recommendation for each size, or why there is none, with its problems and notes.
pub(super) fn lines(sizes: &[SizeOutcome]) -> Vec<Line> {
    let line = |SizeOutcome { nodes, space, plan, outcome, remarks }: &SizeOutcome| {
        let mut entries = findings::conclusion(outcome, space, plan);
        entries.extend(remarks.problems.iter().chain(&outcome.notes).map(Entry::main));
        Line::new(&format!("{} nodes", thousands(*nodes as f64)), entries)
    };
    sizes.iter().map(line).collect()
}
