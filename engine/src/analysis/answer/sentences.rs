//! Cells as sentences, as many as fit on one screen.

use super::cells::{Cell, Cells, Row};
use super::winner;
use super::words::at;
use crate::figures::Figure;
use crate::text::terminal::wrap;

/// Lines of 80 columns for the answer, which leave room for the paths below it on a screen of 24.
const MAX_LINES: usize = 18;
/// Most cells in a sentence.
const MAX_CELLS: usize = 16;

/// Returns the sentences of all cells and their winners, between the `first` and the `last` ones. While these do not fit,
/// figures are cut to their last row with a cell beyond doubt, and then left out, from the last figure on.
pub(super) fn around(first: &[String], parts: &[Vec<Cells<'_>>], last: &[String]) -> Vec<String> {
    let winners: Vec<Option<String>> = parts.iter().map(|part| winner::sentence(&part[0])).collect();
    let most = parts.iter().map(Vec::len).max().unwrap_or_default();
    let with = |(whole, kept): (usize, usize)| {
        let mut said = first.to_vec();
        let mut is_cut = kept < most;
        for (part, winner) in parts.iter().zip(&winners) {
            for (index, cells) in part.iter().enumerate().take(kept) {
                let mut rows: Vec<&Row<'_>> = cells.shown().collect();
                rows.retain(|row| row.cells.iter().any(|cell| cell.estimate.is_some()));
                if index >= whole && rows.len() > 1 {
                    let is_sound = |row: &&Row<'_>| row.cells.iter().any(|cell| cell.doubts.is_empty());
                    rows = Vec::from_iter(rows.iter().copied().max_by_key(is_sound));
                    is_cut = true;
                }
                said.extend(rows.iter().enumerate().map(|(at, row)| sentence(cells, row, at == 0, index == 0)));
                said.extend(winner.clone().filter(|_| index == 0));
            }
        }
        said.extend(is_cut.then(|| "The report's first charts have the other cells.".to_owned()));
        said.extend_from_slice(last);
        said
    };
    let fits =
        |said: &Vec<String>| said.iter().map(|line| wrap(line, 80, "  ").lines().count()).sum::<usize>() <= MAX_LINES;
    let shorter = (1..=most).rev().map(|whole| (whole, most)).chain((1..=most).rev().map(|kept| (1, kept)));
    shorter.chain([(0, most)]).map(with).find(fits).unwrap_or_else(|| with((0, 1)))
}

/// Lists the cells of a row. The first row of a figure has its title, and the first figure its intervals.
fn sentence(cells: &Cells<'_>, row: &Row<'_>, is_first_row: bool, has_intervals: bool) -> String {
    let step = row.cells.len().div_ceil(MAX_CELLS);
    let mut shared = row.cells[0].doubts.clone();
    shared.retain(|doubt| row.cells.len() > 1 && row.cells.iter().all(|cell| cell.doubts.contains(doubt)));
    let said = row.cells.iter().rev().step_by(step).rev().map(|cell| {
        entry(cells.figure, cell, has_intervals, cell.doubts.iter().copied().filter(|doubt| !shared.contains(doubt)))
    });
    let mut said = said.collect::<Vec<_>>().join(", ");
    said.extend((!shared.is_empty()).then(|| format!("; all marked: {}", shared.join("; "))));
    let thinned = if step > 1 { format!("; the chart has all {} values", row.cells.len()) } else { String::new() };
    let head = if is_first_row {
        let conditions: Vec<&str> = [&*row.name, &row.fixed].into_iter().filter(|text| !text.is_empty()).collect();
        cells.title() + &at(&conditions.join(", "))
    } else {
        format!("At {}", row.name)
    };
    format!("{head}: {said}{thinned}.")
}

/// Returns words such as `146 us (140 to 150) with raft`.
fn entry<'a>(figure: Figure, cell: &Cell<'_>, has_interval: bool, doubts: impl Iterator<Item = &'a str>) -> String {
    let text = |value: f64| if value.is_finite() { figure.text(value) } else { "never".to_owned() };
    let value = cell.estimate.as_ref().map_or_else(|| "no value".to_owned(), |estimate| text(estimate.value));
    let mut notes = Vec::new();
    if let Some(estimate) = &cell.estimate {
        let ends = estimate.interval.filter(|_| has_interval).map(|ends| ends.map(text));
        if let Some([low, high]) = ends.filter(|[low, high]| low != high) {
            // Ends in the unit of the value go without it.
            let unit = value.find(' ').map_or("", |at| &value[at..]);
            let bare = low.strip_suffix(unit).zip(high.strip_suffix(unit));
            let (low, high) = bare.unwrap_or((&low, &high));
            notes.push(format!("{low} to {high}"));
        }
        let (count, all) = (estimate.values.len(), cell.point.lines.len());
        notes.extend((count < all).then(|| format!("in {count} of {all} repetitions")));
    }
    notes.extend(cell.point.theory(figure).map(|theory| format!("theory {}", text(theory))));
    notes.extend(doubts.map(str::to_owned));
    let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join("; ")) };
    if cell.name.is_empty() { value + &notes } else { format!("{value}{notes} with {}", cell.name) }
}
