//! Answers for competing proposers: rounds and messages until a value is decided.

use std::cmp::Ordering;

use super::cases::{Axis, Point, along, having};
use super::words::{by_axis, count, figure, place, spread, with};

/// Returns the answer by number of proposers, each at its best; `None` if their number does not vary, or no messages
/// were counted.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Option<Vec<String>> {
    let asked = axes.iter().find(|axis| axis.name == "proposers")?;
    let counted: Vec<&Point<'_>> = cases.iter().copied().filter(|case| messages(case).is_some()).collect();
    let compare = |a: &Point<'_>, b: &Point<'_>| messages(a).partial_cmp(&messages(b)).unwrap_or(Ordering::Equal);
    let best = |value: &String| having(&counted, &asked.name, value).into_iter().min_by(|a, b| compare(a, b));
    let line: Vec<&Point<'_>> = asked.values.iter().filter_map(best).collect();
    let [first, .., last] = &line[..] else { return None };
    let cost = |case: &Point<'_>| {
        let rounds = case.each(|run| run.cost.rounds_per_slot);
        let median = case.median(|run| run.cost.rounds_per_slot)?;
        Some(format!("{}{} and {}", count(median, "round"), spread(&rounds), count(messages(case)?, "message")))
    };
    let at = place(last, axes, &["protocol"]);
    let fewest = with("proposers", first.at("proposers"));
    let mut lines = vec![format!("A decision takes {}{at}, and {} {fewest}.", cost(last)?, cost(first)?)];
    for axis in axes.iter().filter(|axis| axis.name != "proposers") {
        let line = along(last, &counted, axes, axis, |a, b| compare(b, a));
        lines.extend(by_axis("Messages", axis, &line, |case| messages(case).map(figure)));
    }
    Some(lines)
}

fn messages(case: &Point<'_>) -> Option<f64> {
    case.median(|run| run.cost.messages_per_slot)
}
