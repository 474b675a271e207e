//! The comparisons that an answer states, and how well each is known.

use std::collections::BTreeMap;

use quorumbench_harness::figures::Figure;
use quorumbench_harness::sorting::InsertAll;
use quorumbench_harness::spec::Question;
use serde_json::{Value as Json, json};

use super::cells::{Cell, Cells, Row};
use super::curves::Curves;
use super::difference::Difference;
use super::ranking::Ranking;
use super::trends::Trend;
use crate::analysis::places::stored_axes;
use crate::analysis::points::Group;

/// All cells that an answer compares.
pub(super) struct Compared<'a> {
    /// The curves of each group.
    pub(super) curves: Vec<Curves<'a>>,
    /// The study of the max throughput, if there are curves, and then those of single points.
    pub(super) studies: Vec<Study<'a>>,
    /// Cells that are shown, and not compared.
    pub(super) uncompared: Vec<Cells<'a>>,
}

/// The cells of points that compare with each other: for each axis, those of each metric. The axis of the question comes first.
pub(super) struct Study<'a>(pub(super) Vec<Vec<Cells<'a>>>);

impl<'a> Compared<'a> {
    pub(super) fn of(groups: &'a [Group], question: &Question, parts: Vec<Vec<Cells<'a>>>) -> Self {
        let curves: Vec<Curves<'a>> = groups.iter().map(|group| Curves::of(group, question)).collect();
        let (mut asked, mut uncompared) = (Vec::new(), Vec::new());
        for [max_throughput, latency] in curves.iter().zip(groups).flat_map(|(curves, group)| curves.cells(group)) {
            if !latency.is_scouted() {
                asked.push(vec![max_throughput]);
            } else if latency.rows[0].cells[0].point.is_virtual() {
                asked.push(vec![max_throughput, latency]);
            } else {
                // A measured curve spends its rounds on the max throughput, and has too few at low load for a verdict.
                asked.push(vec![max_throughput]);
                uncompared.push(latency);
            }
        }
        asked.extend(parts.into_iter().filter(|part| !part[0].is_scouted()));
        let mut compared = Self { curves, studies: asked.into_iter().map(Study::of).collect(), uncompared };
        let count = compared.all().map(Cells::count_comparisons).sum();
        let all = compared.studies.iter_mut().flat_map(|study| &mut study.0).flatten();
        all.for_each(|cells| cells.comparisons = count);
        compared
    }

    fn all(&self) -> impl Iterator<Item = &Cells<'a>> {
        self.studies.iter().flat_map(|study| &study.0).flatten()
    }

    /// Returns each row's figure and precision, if further rounds would improve that, and the cells that get those rounds.
    pub(super) fn precisions(&self) -> Vec<(Figure, Vec<&Cell<'a>>, f64)> {
        let mut precisions = Vec::new();
        for study in &self.studies {
            for (index, asked) in study.0[0].iter().enumerate() {
                // The candidates of the question get all rounds together, also those for a ratio along another axis.
                let rows = asked.rows.iter().flat_map(|row| row.cells.iter().map(move |cell| (&cell.point.at, row)));
                let row_of: BTreeMap<_, _> = rows.insert_all();
                for cells in study.0.iter().map(|metrics| &metrics[index]) {
                    for row in cells.stated() {
                        let Some((compared, precision)) = precision(cells, row) else { continue };
                        let rows: Vec<&Row<'a>> = if std::ptr::eq(cells, asked) {
                            vec![row]
                        } else {
                            compared.iter().filter_map(|cell| row_of.get(&cell.point.at).copied()).collect()
                        };
                        precisions.push((
                            cells.figure,
                            rows.into_iter().flat_map(|row| &row.cells).collect(),
                            precision,
                        ));
                    }
                }
            }
        }
        precisions
    }

    pub(super) fn has_ratio_of_one_seed(&self) -> bool {
        let mut all =
            self.all().flat_map(|cells| cells.stated().into_iter().flat_map(move |row| comparisons(cells, row)));
        all.any(|(_, difference)| difference.is_of_one_seed())
    }

    /// Returns the comparisons along the axis of the question, as `--json` has them. Those that recommend nothing are left out.
    pub(super) fn documents(&self) -> Vec<Json> {
        let mut documents = Vec::new();
        for cells in self.studies.iter().flat_map(|study| &study.0[0]) {
            let is_void = |row| Ranking::of(cells, row).is_some_and(|ranking| ranking.obstacle.is_some());
            for row in cells.stated().into_iter().filter(|&row| cells.quantity().is_some() || !is_void(row)) {
                documents.extend(comparisons(cells, row).into_iter().map(|([base, other], difference)| {
                    json!({
                        "figure": cells.figure.name,
                        "axes": stored_axes(other.point, &cells.layout.axes),
                        "over": stored_axes(base.point, &cells.layout.axes),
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

impl<'a> Study<'a> {
    fn of(asked: Vec<Cells<'a>>) -> Self {
        let along = |axes: &Vec<_>| asked.iter().map(|cells| cells.along(axes)).collect();
        let others: Vec<Vec<Cells<'a>>> = asked[0].layout.others.iter().map(along).collect();
        Self(std::iter::once(asked).chain(others).collect())
    }
}

/// Returns the cells of a row's least certain ratio, and its precision. In an answer without any ratio, a value stands for it.
fn precision<'a>(cells: &Cells<'_>, row: &'a Row<'a>) -> Option<(Vec<&'a Cell<'a>>, f64)> {
    if cells.comparisons == 0 {
        let cell = row.first_rival()?;
        return Some((vec![cell], cell.estimate.as_ref()?.precision(cells.figure)?));
    }
    let known = comparisons(cells, row).into_iter().filter_map(|(pair, it)| Some((pair.to_vec(), it.precision()?)));
    known.max_by(|a, b| a.1.total_cmp(&b.1))
}

/// Returns the comparisons of a row, each the second cell over the first: the ends of a trend, or the best and each other candidate
/// with the larger value second.
fn comparisons<'a>(cells: &Cells<'_>, row: &'a Row<'a>) -> Vec<([&'a Cell<'a>; 2], Difference)> {
    if cells.quantity().is_some() {
        return Vec::from_iter(Trend::of(cells, row).map(|trend| (trend.ends, trend.difference)));
    }
    let Some(Ranking { sound, differences, .. }) = Ranking::of(cells, row) else { return Vec::new() };
    let ordered = |(&other, difference): (&&'a Cell<'a>, Difference)| {
        if cells.figure.more_is_better {
            ([other, sound[0]], difference.inverted())
        } else {
            ([sound[0], other], difference)
        }
    };
    sound.iter().skip(1).zip(differences).map(ordered).collect()
}
