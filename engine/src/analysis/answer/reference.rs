//! The sentence that holds a run against values from elsewhere.

use quorumbench_harness::spec::Question;
use quorumbench_harness::text::joined;

use super::cells::Cells;
use super::words::{at, label};
use crate::analysis::points::{Point, contenders};

/// Returns the first figure of each point that the question has a reference for.
pub(super) fn sentence(cells: &Cells<'_>, question: &Question) -> Option<String> {
    let figure = cells.figure;
    let all = contenders(cells.shown().flat_map(|row| &row.cells), |cell| cell.point);
    let clauses = all.into_iter().filter(|cell| cell.value().is_finite()).filter_map(|cell| {
        let mut references = question.reference.iter();
        let reference = references.find(|each| each.at.iter().all(|(axis, value)| is_at(cell.point, axis, value)))?;
        let [ours, theirs] = [cell.value(), reference.value].map(|value| figure.short_text(value));
        let percent = (100.0 * (cell.value() / reference.value - 1.0)).round() as i64;
        Some(format!("{ours} against {theirs}{} ({percent:+} %)", at(&label(&cell.point.at, &cells.axes))))
    });
    let clauses: Vec<String> = clauses.collect();
    let text = format!("Beside the reference, {} is {}.", figure.name, joined(&clauses, "and"));
    (!clauses.is_empty()).then_some(text)
}

/// Returns whether a point has this value on an axis, as it is shown or as it is stored.
fn is_at(point: &Point, axis: &str, value: &str) -> bool {
    point.axis(axis) == value || point.lines[0]["axes"][axis] == value
}
