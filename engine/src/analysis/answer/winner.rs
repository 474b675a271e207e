//! The winner of a row of cells, where `compare`'s test tells it from every other.

use super::cells::{Cell, Cells, Row};
use super::troubles::{DISTURBED, is_served};
use super::words::{self, described, label};
use crate::analysis::compare::{ComparisonVerdict, Design, judge};
use crate::analysis::estimate::{Estimate, fewest_repetitions};
use crate::analysis::lists::grouped;
use crate::figures::{Figure, ResultKind, Unit};
use crate::text::joined;

/// Smallest difference that makes a winner, as in `compare`. Computed figures have no noise of the machine.
const MEASURED_THRESHOLD: f64 = 0.05;
const COMPUTED_THRESHOLD: f64 = 0.01;

/// The result of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ranking {
    Winner(String),
    /// The best and those that cannot be told from it.
    Tie(Vec<String>),
    /// There is no winner, for this reason.
    Undecided(String),
}

/// Returns the sentence about the winner under all conditions; `None` if no row has two rivals.
pub(super) fn sentence(cells: &Cells<'_>) -> Option<String> {
    let mut points = cells.rows.iter().flat_map(|row| &row.cells).map(|cell| cell.point);
    if cells.figure.name == "no-service" && points.all(is_served) {
        // These gaps are those between arrivals.
        return None;
    }
    let mut outcomes: Vec<(Ranking, &Row<'_>)> =
        cells.rows.iter().filter_map(|row| Some((outcome(cells, row)?, row))).collect();
    outcomes.first()?;
    if grouped(&outcomes, |(outcome, _)| outcome).len() > MAX_CLAUSES {
        // Ties of different rivals count as one result.
        let ties = outcomes.iter_mut().filter(|(outcome, _)| matches!(outcome, Ranking::Tie(_)));
        ties.for_each(|(outcome, _)| *outcome = Ranking::Tie(Vec::new()));
    }
    let all: Vec<_> = cells.rows.iter().map(|row| &row.conditions).collect();
    let clause = |(outcome, alike): (Ranking, Vec<(Ranking, &Row<'_>)>)| {
        let some: Vec<_> = alike.iter().map(|(_, row)| &row.conditions).collect();
        let place = match (described(&some, &all, &cells.axes), &some[..]) {
            _ if all.len() == 1 || some.len() == all.len() && matches!(outcome, Ranking::Undecided(_)) => String::new(),
            _ if some.len() == all.len() => format!(", under {} conditions", words::all(all.len())),
            (Some(place), _) => format!(" at {place}"),
            (None, [only]) => format!(" at {}", label(only, &cells.axes)),
            (None, _) => format!(" under {} of {} conditions", some.len(), all.len()),
        };
        match outcome {
            Ranking::Winner(name) => format!("{name}{place}"),
            Ranking::Tie(names) if (2..=MAX_TIED).contains(&names.len()) => {
                format!("a tie of {}{place}", joined(&names, "and"))
            }
            Ranking::Tie(_) => format!("a tie for first place{place}"),
            Ranking::Undecided(why) => format!("{why}{place}"),
        }
    };
    let mut kinds = grouped(outcomes, |(outcome, _)| outcome.clone());
    kinds.sort_by_key(|(_, alike)| std::cmp::Reverse(alike.len()));
    let others = kinds.split_off(kinds.len().min(MAX_CLAUSES)).iter().map(|(_, alike)| alike.len()).sum::<usize>();
    let mut clauses: Vec<String> = kinds.into_iter().map(clause).collect();
    clauses.extend((others > 0).then(|| format!("other results under {others} more")));
    let end = if cells.figure.more_is_better { "Highest" } else { "Lowest" };
    Some(format!("{}: {}.", [end, cells.figure.name, &cells.part].join(" ").trim_end(), clauses.join("; ")))
}

const MAX_TIED: usize = 5;
const MAX_CLAUSES: usize = 4;

fn outcome(cells: &Cells<'_>, row: &Row<'_>) -> Option<Ranking> {
    let figure = cells.figure;
    let has_others = row.cells.iter().any(|cell| cell.point.floor_axis().is_none());
    let rivals = row.cells.iter().filter(|cell| cell.point.floor_axis().is_none() || !has_others);
    let rivals: Vec<(&Cell<'_>, &Estimate)> = rivals.filter_map(|cell| Some((cell, cell.estimate.as_ref()?))).collect();
    let worth = |estimate: &Estimate| if figure.more_is_better { -estimate.value } else { estimate.value };
    let &(best, own) = rivals.iter().min_by(|a, b| worth(a.1).total_cmp(&worth(b.1))).filter(|_| rivals.len() > 1)?;
    let name =
        |cell: &Cell<'_>| match cells.compared.first().filter(|axis| axis.is_quantity() && cells.compared.len() == 1) {
            Some(axis) => format!("{}={}", axis.name, cell.name),
            None => cell.name.clone(),
        };
    let is_computed = figure.is_counted() || rivals.iter().all(|(cell, _)| cell.point.is_virtual());
    let are_trials = rivals.iter().all(|(_, estimate)| estimate.is_of_trials);
    let repetitions = rivals.iter().map(|(_, estimate)| estimate.values.len()).min()?;
    let needed = fewest_repetitions();
    let undecided = |why: String| Some(Ranking::Undecided(why));
    if own.value.is_infinite() {
        return undecided("none reached a finite value".into());
    } else if rivals.iter().any(|(cell, _)| cell.doubts.contains(&DISTURBED)) {
        return undecided("no winner on a disturbed machine".into());
    } else if figure.unit != Unit::Number && !is_computed && rivals.iter().any(|(cell, _)| cell.point.is_virtual()) {
        return undecided("no winner between measured and computed times".into());
    } else if !are_trials && !figure.is_counted() && repetitions < needed {
        let trials = best.point.lines[0][ResultKind::of(&best.point.lines[0]).key]["trials"].as_u64();
        let few = trials.filter(|&trials| repetitions == 1 && trials < needed as u64);
        let (count, noun) = few.map_or((repetitions, "repetition"), |trials| (trials as usize, "trial"));
        let count = if count == 1 { format!("one {noun}") } else { format!("{count} {noun}s") };
        return undecided(format!("no winner from {count} (that takes {needed})"));
    }
    let threshold = if is_computed { COMPUTED_THRESHOLD } else { MEASURED_THRESHOLD };
    // The best does not beat itself.
    let tied = rivals.iter().filter(|(_, other)| !beats(figure, own, other, threshold, are_trials));
    let tied: Vec<String> = tied.map(|(cell, _)| name(cell)).collect();
    match best.doubts.first() {
        _ if tied.len() > 1 => Some(Ranking::Tie(tied)),
        Some(doubt) => undecided(format!("no winner (the first is marked: {doubt})")),
        None if own.values.len() < best.point.lines.len() => {
            undecided("no winner (repetitions lack the figure)".into())
        }
        None => Some(Ranking::Winner(name(best))),
    }
}

/// Returns true if the best is shown to be better than another. A winner must beat each rival, so more rivals do not make a
/// false one more likely, and the tests need no correction for their number (Berger 1982, intersection-union tests).
fn beats(figure: Figure, best: &Estimate, other: &Estimate, threshold: f64, are_trials: bool) -> bool {
    let [[low, high], [least, most]] = [best, other].map(|estimate| estimate.interval.unwrap_or([estimate.value; 2]));
    if are_trials {
        // Single trials are not stored. Intervals that do not meet are a stricter test than one of ranks.
        return (high < least || most < low) && (best.value / other.value - 1.0).abs() > threshold;
    }
    let is_apart = !(least..=most).contains(&best.value) && !(low..=high).contains(&other.value);
    is_apart
        && judge(Design::Samples, &[(figure, &other.values, &best.values)], threshold)[0].verdict
            == ComparisonVerdict::Better
}
