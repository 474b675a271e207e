//! The guarantees that the best settings give up, and the best settings that keep them.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use serde::Serialize;

use crate::answer::cells::Cell;
use crate::answer::contest::{Choice, Contest};
use crate::answer::findings::{Alternative, Remark};
use crate::answer::ranking::cost;
use crate::answer::sacrifices::{sacrifice, with_graver};
use crate::answer::wording::alternative;
use crate::lists::{grouped, listed};
use crate::places::{Place, coordinate};
use crate::points::Varied;

/// A value among the best settings that gives up a guarantee.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
struct Sacrifice {
    axis: String,
    value: String,
    /// The other settings without which that value keeps the guarantee.
    #[serde(skip_serializing_if = "Place::is_empty")]
    beside: Place,
    consequence: &'static str,
}

pub(super) fn remark(choice: &Choice<'_>) -> Remark {
    let (sacrifices, alternatives) = find(choice);
    Remark::new(texts(&sacrifices, &alternatives))
        .with_field("sacrifices", sacrifices)
        .with_field("alternatives", alternatives)
}

/// Returns the sacrifices, with the best settings that avoid the last of them, and then the best that avoid all.
fn find(choice: &Choice<'_>) -> (Vec<Sacrifice>, Vec<Alternative>) {
    let sacrifices = sacrifices(choice);
    let alternatives = sacrifices.last().map(|last| alternatives(choice, last)).unwrap_or_default();
    (sacrifices, alternatives)
}

/// Returns the guarantees that some of the leaders give up, and that some candidate keeps.
fn sacrifices(choice: &Choice<'_>) -> Vec<Sacrifice> {
    let contest = choice.contest;
    let leaders = choice.recommended();
    let candidates = choice.outcomes[0].ranking.row.candidates();
    let mut found = BTreeSet::new();
    for cell in candidates.iter().filter(|cell| leaders.contains(&contest.place(cell))) {
        for (axis, consequence) in given_up(contest, cell) {
            let keeping = candidates.iter().filter(|other| sacrifice(axis, other.point) != Some(consequence));
            let neighbours: Vec<&Varied> = keeping.filter_map(|other| only_difference(contest, cell, other)).collect();
            let mut axes = contest.settings.clone();
            axes.retain(|it| it.name != *axis && neighbours.iter().any(|other| other.name == it.name));
            let (value, beside) = (cell.point.axis(axis).into(), Place::of(&cell.point.at, &axes));
            found.insert(Sacrifice { axis: axis.clone(), value, beside, consequence });
        }
    }
    found.retain(|it| candidates.iter().any(|other| sacrifice(&it.axis, other.point) != Some(it.consequence)));
    Vec::from_iter(found)
}

/// Returns the setting in which two cells differ, if there is only one.
fn only_difference<'a>(contest: &Contest<'a>, one: &Cell<'_>, other: &Cell<'_>) -> Option<&'a Varied> {
    let mut axes = contest.settings.iter().filter(|it| one.point.axis(&it.name) != other.point.axis(&it.name));
    axes.next().copied().filter(|_| axes.next().is_none())
}

/// Returns the settings that avoid a sacrifice, as the first row ranks them. They must be eligible in all rows.
fn alternatives(choice: &Choice<'_>, sacrifice: &Sacrifice) -> Vec<Alternative> {
    let Choice { contest, outcomes, .. } = *choice;
    let (outcome, mut avoided, mut found) = (outcomes[0], with_graver(sacrifice.consequence), Vec::new());
    // The next metric orders the leaders, because the first cannot tell them apart.
    let (mut leaders, others): (Vec<&Cell<'_>>, Vec<_>) =
        outcome.ranking.ranked.iter().partition(|cell| outcome.leading.contains(&contest.place(cell)));
    if let Some(next) = contest.metrics.get(1) {
        let cost = |cell: &Cell<'_>| next.of_point(cell.point).map_or(f64::MAX, |it| cost(next.metric, it.size()));
        leaders.shared_sort_by(|a, b| cost(a).total_cmp(&cost(b)));
    }
    for cell in leaders.into_iter().chain(others) {
        let (at, given_up) = (contest.place(cell), given_up(contest, cell));
        let own: Option<Vec<_>> = outcomes.iter().map(|outcome| Some(outcome.eligible.get(&at)?.point)).collect();
        if let Some(points) = own
            && given_up.iter().all(|(_, consequence)| !avoided.contains(consequence))
        {
            let consequence = given_up.first().map(|&(_, consequence)| consequence);
            found.push(Alternative { at, extremes: contest.extremes(&points), consequence });
            let Some(consequence) = consequence else { break };
            avoided.extend(with_graver(consequence));
        }
    }
    found
}

/// Returns each guarantee that a cell's settings give up, with the first axis that does so.
fn given_up<'a>(contest: &Contest<'a>, cell: &Cell<'_>) -> Vec<(&'a String, &'static str)> {
    let all = contest.settings.iter().filter_map(|axis| Some((&axis.name, sacrifice(&axis.name, cell.point)?)));
    grouped(all, |&(_, consequence)| consequence).into_iter().map(|(_, alike)| alike[0]).collect()
}

fn texts(sacrifices: &[Sacrifice], alternatives: &[Alternative]) -> Vec<String> {
    let mut texts = Vec::new();
    for ((axis, beside, consequence), alike) in grouped(sacrifices, |it| (&it.axis, &it.beside, it.consequence)) {
        let values: Vec<&String> = alike.iter().map(|it| &it.value).collect();
        let beside = if beside.is_empty() { String::new() } else { format!(" and {beside}") };
        texts.push(format!("with {}{beside}, {consequence}", coordinate(axis, &values)));
    }
    if let Some(last) = texts.last_mut()
        && !alternatives.is_empty()
    {
        *last = format!("{last}; to avoid that, choose {}", listed(alternatives, alternative, ", or "));
    }
    texts
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::answer::remarks::tests::{groups_of, line, on_best};

    #[test]
    fn a_winner_that_gives_up_durability_comes_with_the_setting_that_keeps_it() {
        let found = |volatile_ms: f64| {
            let lines = [("none", volatile_ms), ("fsync", 5.0)]
                .map(|(durability, ms)| line("raft", ms, json!({"axes": {"durability": durability}})));
            json!(on_best(&groups_of(lines), "p50", None, find))
        };
        let faster = found(1.0);
        assert_eq!([&faster[0][0]["axis"], &faster[0][0]["value"]], ["durability", "none"]);
        assert_eq!(faster[1][0]["at"], json!({"durability": "fsync"}));
        assert_eq!(found(25.0), json!([[], []]));
    }
}
