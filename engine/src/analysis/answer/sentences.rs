//! The parts of an answer, cut to fit a screen.

use quorumbench_harness::text::terminal::{visible, wrap};

use super::cells::Cells;
use super::difference::ratio_text;
use super::troubles::Told;
use super::words::at;
use super::{grid, growth, winner};

/// Most lines of an answer.
const MAX_LINES: usize = 12;
/// Rows of a grid for which the sentences about troubles are shortened.
const MIN_ROWS: usize = 3;

/// The parts of an answer, in their order.
pub(super) struct Parts<'a> {
    pub(super) troubles: Vec<Told>,
    /// Sentences about curves. A terminal has a table for those with a flag.
    pub(super) curves: Vec<(String, bool)>,
    pub(super) cells: &'a [Vec<Cells<'a>>],
    /// References and latencies by region and by operation. A terminal always has the first.
    pub(super) details: Vec<String>,
    /// The bottlenecks of curves and closed loops. Those of other overloaded points are among the troubles.
    pub(super) limits: Vec<Told>,
    /// The sentence with the precision that a run with `run.repetitions = "auto"` has reached.
    pub(super) precision: Option<String>,
    pub(super) remarks: Vec<String>,
}

/// The amount of text that follows the grid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ending {
    Nothing,
    /// The names of the bottlenecks, and the precision.
    Essentials,
    Remarks,
    Whole,
}

impl Parts<'_> {
    /// Returns the answer with all its troubles and curves, and as a terminal of this width shows it before some more lines. A grid is one text of
    /// several lines.
    pub(super) fn fitted(&self, width: usize, later_lines: usize) -> [Vec<String>; 2] {
        let lines: Vec<_> = self.cells.iter().map(|part| grid::lines(part)).collect();
        let verdicts: Vec<Vec<String>> = self.cells.iter().map(|part| verdicts(part)).collect();
        let body = |rows: usize, ending: Ending| {
            let is_whole = ending == Ending::Whole;
            let mut said = Vec::new();
            for ((part, lines), verdicts) in self.cells.iter().zip(&lines).zip(&verdicts) {
                let grid = grid::drawn(part, lines, rows, width);
                let kept = if grid.is_some() { 1 } else { rows.max(1) };
                said.extend(verdicts.iter().take(kept).map(|sentence| visible(sentence)).chain(grid));
            }
            said.extend(self.details.iter().take(if is_whole { usize::MAX } else { 1 }).map(|text| visible(text)));
            if ending >= Ending::Essentials {
                said.extend(self.limits.iter().map(|told| visible(if is_whole { &told.whole } else { &told.brief })));
                said.extend(self.precision.clone());
            }
            if ending >= Ending::Remarks {
                said.extend(self.remarks.iter().map(|remark| visible(remark)));
            }
            said
        };
        let whole: Vec<String> = self.troubles.iter().map(|told| visible(&told.whole)).collect();
        let brief: Vec<String> = self.troubles.iter().map(|told| visible(&told.brief)).collect();
        let curves =
            |all: bool| self.curves.iter().filter(move |(_, is_tabled)| all || !is_tabled).map(|it| visible(&it.0));
        let shown = |troubles: &[String], body: &[String]| {
            troubles.iter().cloned().chain(curves(false)).chain(body.iter().cloned()).collect::<Vec<_>>()
        };
        let fits = |said: &[String]| {
            said.iter().map(|text| wrapped(text, width).lines().count()).sum::<usize>()
                <= MAX_LINES - later_lines.min(MAX_LINES / 2)
        };
        let most = lines.iter().map(Vec::len).max().unwrap_or_default().clamp(MIN_ROWS, MAX_LINES);
        let roomy = (MIN_ROWS..=most).rev().map(|rows| (&whole, rows, body(rows, Ending::Whole)));
        let plain = (MIN_ROWS..=most).rev().map(|rows| (&whole, rows, body(rows, Ending::Remarks)));
        let tight = (MIN_ROWS..=most).rev().map(|rows| (&brief, rows, body(rows, Ending::Remarks)));
        // The grid is cut before the precision, which is the only sign that a run ended before its answer was known.
        let fewest = if self.precision.is_some() { 0 } else { MIN_ROWS };
        let essential = (fewest..=MIN_ROWS).rev().map(|rows| (&brief, rows, body(rows, Ending::Essentials)));
        let tighter = (0..=MIN_ROWS).rev().map(|rows| (&brief, rows, body(rows, Ending::Nothing)));
        let choices = roomy.chain(plain).chain(tight).chain(essential).chain(tighter);
        let fitting = choices.map(|(troubles, rows, body)| (rows, shown(troubles, &body))).find(|(_, said)| fits(said));
        let first = |count: usize| {
            let more =
                (count < brief.len()).then(|| format!("The report names {} more troubles.", brief.len() - count));
            shown(&brief.iter().take(count).cloned().chain(more).collect::<Vec<_>>(), &body(0, Ending::Nothing))
        };
        let shortest = || (2..brief.len()).rev().map(first).find(|said| fits(said)).unwrap_or_else(|| first(1));
        let (rows, terminal) = fitting.unwrap_or_else(|| (0, shortest()));
        [whole.iter().cloned().chain(curves(true)).chain(body(rows, Ending::Whole)).collect(), terminal]
    }
}

/// Wraps a sentence, and leaves a grid as it is.
pub(super) fn wrapped(text: &str, width: usize) -> String {
    if text.contains('\n') { text.to_owned() } else { wrap(text, width, "  ") }
}

/// Returns the sentence that decides a figure; `None` if nothing is compared.
pub(super) fn verdict(cells: &Cells<'_>) -> Option<String> {
    match cells.quantity() {
        _ if cells.is_chance() => None,
        Some(_) => cells.by_spread().into_iter().find_map(|row| growth::sentence(cells, row)),
        None => winner::sentence(cells),
    }
}

/// Returns the sentence that decides each figure, or one with the values if nothing is compared.
fn verdicts(part: &[Cells<'_>]) -> Vec<String> {
    let verdicts: Vec<String> = part.iter().filter_map(verdict).collect();
    let is_whole = verdict(&part[0]).is_some() || part[0].is_chance() && !verdicts.is_empty();
    if is_whole { verdicts } else { values(part).into_iter().chain(verdicts).collect() }
}

/// Returns words such as `Median latency (p50): 146 us with raft, 1.93x that of echo (baseline); p99: 412 us.`
fn values(part: &[Cells<'_>]) -> Option<String> {
    let clause = |(index, cells): (usize, &Cells<'_>)| {
        let (figure, row) = (cells.figure, *cells.by_spread().first()?);
        let cell = row.first_rival()?;
        let theory = cell.point.theory(figure).map(|theory| format!("theory {}", figure.text(theory)));
        let notes: Vec<String> = theory.into_iter().chain(cell.marks()).collect();
        let notes = if notes.is_empty() { String::new() } else { format!(" ({})", notes.join("; ")) };
        let name = if cell.name.is_empty() { String::new() } else { format!(" with {}", cell.name) };
        let floor = row.cells.iter().find(|other| index == 0 && other.name != cell.name && other.estimate.is_some());
        let floor = floor.and_then(|floor| {
            Some(format!(", {} that of {}", ratio_text(figure, cell.value() / floor.value())?, floor.name))
        });
        let title = if index == 0 { cells.title() } else { figure.name.to_owned() };
        Some(format!("{title}{}: {}{notes}{name}{}", at(&row.place()), cell.text(figure), floor.unwrap_or_default()))
    };
    let has_grid = !grid::lines(part).is_empty();
    let clauses: Vec<String> =
        part.iter().enumerate().filter_map(clause).take(if has_grid { 1 } else { part.len() }).collect();
    (!clauses.is_empty()).then(|| clauses.join("; ") + ".")
}
