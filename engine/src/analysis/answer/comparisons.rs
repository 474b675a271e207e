//! The comparisons that an answer states, and how well each is known.

use quorumbench_harness::figures::Figure;
use quorumbench_harness::spec::Question;
use serde_json::{Value as Json, json};

use super::cells::{Cell, Cells, Row};
use super::curves::{Curves, stored_axes};
use super::difference::Difference;
use super::growth;
use super::winner::{Ranked, Ranking};
use crate::analysis::points::Group;

/// All cells that an answer compares.
pub(super) struct Compared<'a> {
    /// The cells of single points, by part of the run and figure.
    pub(super) parts: Vec<Vec<Cells<'a>>>,
    /// For each group, its curves with the cells of their max throughput.
    pub(super) curves: Vec<(Curves<'a>, Vec<Cells<'a>>)>,
}

impl<'a> Compared<'a> {
    pub(super) fn of(groups: &'a [Group], question: &Question, mut parts: Vec<Vec<Cells<'a>>>) -> Self {
        // The single rates of a scouted curve are left out, because the config did not ask for them.
        parts.retain(|part| !part[0].shown().flat_map(|row| &row.cells).any(|cell| cell.point.is_scouted));
        let of_group = |group| {
            let curves = Curves::of(group, question);
            let cells = curves.cells(group);
            (curves, cells)
        };
        let mut compared = Self { parts, curves: groups.iter().map(of_group).collect() };
        let count = compared.all().map(Cells::count_comparisons).sum();
        let of_curves = compared.curves.iter_mut().flat_map(|(_, cells)| cells);
        compared.parts.iter_mut().flatten().chain(of_curves).for_each(|cells| cells.comparisons = count);
        compared
    }

    fn all(&self) -> impl Iterator<Item = &Cells<'a>> {
        self.curves.iter().flat_map(|(_, cells)| cells).chain(self.parts.iter().flatten())
    }

    /// Returns each row that further rounds would improve, with its figure and its precision.
    pub(super) fn precisions(&self) -> Vec<(Figure, &Row<'a>, f64)> {
        let mut rows = Vec::new();
        for cells in self.all() {
            for row in cells.stated() {
                let precision = if cells.comparisons > 0 {
                    comparisons(cells, row).iter().filter_map(|(_, difference)| difference.precision()).reduce(f64::max)
                } else {
                    let estimate = row.first_rival().and_then(|cell| cell.estimate.as_ref());
                    estimate.and_then(|estimate| estimate.precision(cells.figure))
                };
                rows.extend(precision.map(|precision| (cells.figure, row, precision)));
            }
        }
        rows
    }

    /// Returns the comparisons as `--json` has them. Those of a ranking that a doubt makes void are left out.
    pub(super) fn documents(&self) -> Vec<Json> {
        let mut documents = Vec::new();
        for cells in self.all() {
            let is_void = |row| matches!(Ranked::of(cells, row), Some(Ranked { ranking: Ranking::Void(_), .. }));
            for row in cells.stated().filter(|&row| cells.quantity().is_some() || !is_void(row)) {
                documents.extend(comparisons(cells, row).into_iter().map(|([base, other], difference)| {
                    json!({
                        "figure": cells.figure.name,
                        "axes": stored_axes(other.point, &cells.axes),
                        "over": stored_axes(base.point, &cells.axes),
                        "ratio": Some(difference.ratio).filter(|ratio| ratio.is_normal()),
                        "interval": difference.interval,
                        "verdict": difference.evidence.name(),
                        "one_seed": difference.is_of_one_seed(),
                    })
                }));
            }
        }
        documents
    }
}

/// Returns the comparisons of a row, each the second cell over the first: the ends of a quantity, or the best and each rival.
fn comparisons<'a>(cells: &Cells<'_>, row: &'a Row<'a>) -> Vec<([&'a Cell<'a>; 2], Difference)> {
    if cells.quantity().is_some() {
        let change = growth::change(cells, row);
        return Vec::from_iter(change.map(|(line, difference)| ([line[0], line[line.len() - 1]], difference)));
    }
    let Some(Ranked { best: Some(best), leads, .. }) = Ranked::of(cells, row) else { return Vec::new() };
    let ordered = |other| if cells.figure.more_is_better { [other, best] } else { [best, other] };
    leads.into_iter().map(|(other, difference)| (ordered(other), difference)).collect()
}
