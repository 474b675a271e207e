//! The ranking of the candidates in one row.

use quorumbench_harness::figures::{Figure, Unit};
use quorumbench_harness::results::doubts::{Trouble, TroubleSeverity};
use quorumbench_harness::sorting::SharedSort;

use super::cells::{Cell, Cells, Row};
use super::difference::{Difference, Evidence};
use super::findings::{Extent, Obstacle};
use crate::analysis::lists::distinct;
use crate::analysis::max_throughput::MAX_THROUGHPUT;

pub(super) struct Ranking<'a> {
    pub(super) row: &'a Row<'a>,
    /// The cells that compete, the best first.
    pub(super) sound: Vec<&'a Cell<'a>>,
    /// For each of these but the first, its value over the best.
    pub(super) differences: Vec<Difference>,
    /// The cells that do not compete, the best first, each with the reason.
    pub(super) ruled_out: Vec<(&'a Cell<'a>, &'static str)>,
    /// Set if the best cell is not to be recommended.
    pub(super) obstacle: Option<Obstacle>,
}

impl<'a> Ranking<'a> {
    /// Ranks the cells of a row; `None` unless it has two candidates.
    pub(super) fn of(cells: &Cells<'_>, row: &'a Row<'a>) -> Option<Self> {
        let (figure, mut rivals) = (cells.figure, row.rivals());
        rivals.get(1)?;
        let cost = |cell: &Cell<'_>| cost(figure, cell.value());
        rivals.shared_sort_by(|a, b| cost(a).total_cmp(&cost(b)));
        // The figures of a fault measure just the service that it cost.
        let rules_out =
            |it: &Trouble| it.severity == TroubleSeverity::Failing && !(figure.is_of_faults() && it.is_of_overload);
        let (mut sound, mut ruled_out) = (Vec::new(), Vec::new());
        for &cell in &rivals {
            let is_cut_off = |cell: &&Cell<'_>| cell.extent == Some(Extent::LargeSide);
            let cut_off = (is_cut_off(&cell) && !rivals.iter().all(is_cut_off)).then_some("down on the small side");
            match cell.handicap(&rivals, rules_out).or(cut_off) {
                Some(doubt) => ruled_out.push((cell, doubt)),
                None => sound.push(cell),
            }
        }
        let differences = sound.iter().skip(1).map(|&other| Difference::of(cells, [sound[0], other])).collect();
        let beats = |cell: &Cell<'_>, best: &Cell<'_>| {
            cost(cell) < cost(best) && Difference::of(cells, [cell, best]).evidence == Evidence::Differs
        };
        let obstacle = match (sound.first(), ruled_out.first()) {
            (None, _) => Some(all_ruled_out(&ruled_out)),
            // Nobody wins because the others are out.
            (Some(best), Some(&(cell, doubt))) if beats(cell, best) => {
                Some(Obstacle::BestRuledOut { name: cell.name.clone(), doubt })
            }
            _ => obstacle_among(figure, &sound),
        };
        Some(Self { row, sound, differences, ruled_out, obstacle })
    }

    /// Returns the best cell, and those that are not shown to be worse.
    pub(super) fn leaders(&self) -> impl Iterator<Item = &'a Cell<'a>> {
        let others = self.sound.iter().skip(1).zip(&self.differences);
        let level = others.filter(|(_, difference)| difference.evidence != Evidence::Differs).map(|(cell, _)| cell);
        self.sound.first().into_iter().chain(level).copied()
    }
}

/// Returns a number that is higher for a worse value.
pub(super) fn cost(figure: Figure, value: f64) -> f64 {
    if figure.more_is_better { -value } else { value }
}

fn all_ruled_out(cells: &[(&Cell<'_>, &'static str)]) -> Obstacle {
    let is_seldom = |(cell, _): &&(&Cell<'_>, _)| {
        let failing = cell.doubts.iter().filter(|doubt| doubt.trouble.severity == TroubleSeverity::Failing);
        failing.map(|doubt| doubt.share).reduce(f64::max).is_some_and(|share| share < 0.5)
    };
    Obstacle::AllRuledOut {
        doubts: distinct(cells.iter().map(|(_, doubt)| doubt)),
        seldom: distinct(cells.iter().filter(is_seldom).map(|(cell, _)| &cell.name)),
    }
}

/// Returns why the best of the cells that compete is no winner, whatever their values are.
fn obstacle_among(figure: Figure, sound: &[&Cell<'_>]) -> Option<Obstacle> {
    let best = sound[0];
    let disturbed = sound
        .iter()
        .find_map(|cell| Some((*cell, cell.handicap(sound, |it| it.severity == TroubleSeverity::Disturbing)?)));
    let doubted =
        disturbed.or_else(|| Some((best, best.handicap(sound, |it| it.severity == TroubleSeverity::Doubtful)?)));
    let lacking = best.point.lines.len().saturating_sub(best.estimate.as_ref()?.values.len());
    let is_trimmed = best.point.trims_void_repetitions() && lacking <= best.point.void_repetitions();
    if best.value().is_infinite() {
        Some(Obstacle::NoFiniteValue)
    } else if let Some((cell, doubt)) = doubted {
        Some(Obstacle::Doubted { name: cell.name.clone(), doubt })
    } else if figure.unit != Unit::Number && sound.iter().any(|cell| cell.point.is_virtual() != best.point.is_virtual())
    {
        Some(Obstacle::MeasuredAndSimulated)
    } else if lacking > 0 && figure.name != MAX_THROUGHPUT.name && !is_trimmed {
        Some(Obstacle::MissingRepetitions)
    } else {
        None
    }
}
