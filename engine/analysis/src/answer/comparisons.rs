//! The comparisons that an answer states, and how well each is known.

use std::collections::BTreeMap;

use quorumbench_config::sorting::{InsertAll, SharedSort};
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::{COMMANDS, Metric};
use serde_json::{Value as Json, json};

use super::cells::{Cell, Cells, Row};
use super::contest::Contest;
use super::curves::Curves;
use super::ranking::{self, Ranking};
use crate::evidence::{Difference, Evidence};
use crate::limits::Limits;
use crate::places::stored_axes;
use crate::points::Group;

/// All cells that an answer compares.
pub(super) struct Compared<'a> {
    /// The curves of each group.
    pub(super) curves: Vec<Curves<'a>>,
    /// The studies, first the one that answers the question.
    pub(super) studies: Vec<Study<'a>>,
    /// Cells that are shown, and not compared.
    pub(super) uncompared: Vec<Cells<'a>>,
}

/// The cells of points that compare with each other.
pub(super) struct Study<'a> {
    /// For each axis, the cells of each metric. The axis of the question comes first.
    pub(super) axes: Vec<Vec<Cells<'a>>>,
    /// The index of the metric by which settings are ranked.
    pub(super) deciding: usize,
    /// False if nobody asked for these metrics, so that they are only details.
    pub(super) is_main: bool,
    /// For the latencies of curves at one rate, those at the lowest. Otherwise empty.
    pub(super) at_light_load: Vec<Cells<'a>>,
}

impl<'a> Compared<'a> {
    pub(super) fn of(
        groups: &'a [Group],
        question: &Question,
        limits: Option<&Limits>,
        parts: Vec<Vec<Cells<'a>>>,
    ) -> Self {
        let curves: Vec<Curves<'a>> = groups.iter().map(|group| Curves::of(group, question)).collect();
        let (mut studies, mut uncompared) = (Vec::new(), Vec::new());
        // A config that lists its rates asks about those.
        let asks_for_throughput = question.metrics.first().is_some_and(|metric| metric.name == "throughput");
        for (curves, group) in curves.iter().zip(groups) {
            for cells in curves.cells(group, question, limits) {
                let is_searched = cells.max_throughput.is_searched();
                let capacity = cells.within_slo.into_iter().chain([cells.max_throughput]).collect();
                studies.push(Study::of(capacity, 0, is_searched || asks_for_throughput));
                let Some(first) = cells.at_equal_load.first() else { continue };
                if first.has_noisy_windows() {
                    // A measured curve spends its rounds on the max throughput, so other rates have too few for a verdict.
                    uncompared.extend(cells.at_equal_load);
                } else {
                    let is_asked = !question.metrics.is_empty() || limits.is_some();
                    studies.push(Study {
                        at_light_load: cells.at_light_load,
                        ..Study::of(cells.at_equal_load, 0, is_asked)
                    });
                }
            }
        }
        for part in parts.into_iter().filter(|part| !part[0].is_searched()) {
            let deciding = deciding(&part, question, limits);
            studies.push(Study::of(part, deciding, true));
        }
        let (main, details): (Vec<_>, Vec<_>) = studies.into_iter().partition(|study| study.is_main);
        let mut compared = Self { curves, studies: main.into_iter().chain(details).collect(), uncompared };
        let count = compared.all().map(Cells::count_comparisons).sum();
        let all = compared.studies.iter_mut().flat_map(|study| &mut study.axes).flatten();
        all.for_each(|cells| cells.comparisons = count);
        compared
    }

    fn all(&self) -> impl Iterator<Item = &Cells<'a>> {
        self.studies.iter().flat_map(|study| &study.axes).flatten()
    }

    /// Returns each row's metric and precision, if further rounds would improve that, and the cells that get those rounds.
    pub(super) fn precisions(&self) -> Vec<(Metric, Vec<&Cell<'a>>, f64)> {
        let mut precisions = Vec::new();
        for study in &self.studies {
            for (index, asked) in study.asked().iter().enumerate() {
                // The candidates of the question get all rounds together, also those for a ratio along another axis.
                let rows = asked.rows.iter().flat_map(|row| row.cells.iter().map(move |cell| (cell.point.id(), row)));
                let row_of: BTreeMap<_, _> = rows.insert_all();
                for cells in study.axes.iter().map(|metrics| &metrics[index]) {
                    for row in cells.stated() {
                        let Some((compared, precision)) = precision(cells, row) else { continue };
                        let rows: Vec<&Row<'a>> = if std::ptr::eq(cells, asked) {
                            vec![row]
                        } else {
                            compared.iter().filter_map(|cell| row_of.get(&cell.point.id()).copied()).collect()
                        };
                        precisions.push((
                            cells.metric,
                            rows.into_iter().flat_map(|row| &row.cells).collect(),
                            precision,
                        ));
                    }
                }
            }
        }
        precisions
    }

    /// Returns the comparisons along the axis of the question, as `--json` has them.
    ///
    /// `ratio` is the value at `axes` over the value at `over`. `verdict` is `different`, `same`, `too_noisy` or
    /// `lower_bound`, and `one_seed` marks a ratio of simulated points with a single repetition.
    pub(super) fn documents(&self) -> Vec<Json> {
        let mut documents = Vec::new();
        for cells in self.studies.iter().flat_map(Study::asked) {
            for row in cells.stated() {
                for ([base, other], difference) in compared_pairs(cells, &Ranking::of_valid(cells, row)) {
                    let is_inverted = cells.quantity().is_none() && cells.metric.more_is_better;
                    let ([base, other], difference) =
                        if is_inverted { ([other, base], difference.inverted()) } else { ([base, other], difference) };
                    documents.push(json!({
                        "figure": cells.metric.name,
                        "axes": stored_axes(other.point, &cells.layout.axes),
                        "over": stored_axes(base.point, &cells.layout.axes),
                        "ratio": Some(difference.ratio).filter(|ratio| ratio.is_normal()),
                        "interval": difference.interval,
                        "verdict": difference.evidence.name(),
                        "one_seed": difference.is_of_one_repetition && base.point.is_simulated() && other.point.is_simulated(),
                    }));
                }
            }
        }
        documents
    }
}

impl<'a> Study<'a> {
    fn of(asked: Vec<Cells<'a>>, deciding: usize, is_main: bool) -> Self {
        let along = |axes: &Vec<_>| asked.iter().map(|cells| cells.along(axes)).collect();
        let others: Vec<Vec<Cells<'a>>> = asked[0].layout.others.iter().map(along).collect();
        Self { axes: std::iter::once(asked).chain(others).collect(), deciding, is_main, at_light_load: Vec::new() }
    }

    /// Returns the cells of each metric along the axis of the question.
    pub(super) fn asked(&self) -> &[Cells<'a>] {
        &self.axes[0]
    }
}

/// Returns the index of the metric by which settings are ranked. Without a question, the costs that an SLO leaves come first. With a
/// question, and for trials, a metric on which the SLO has a condition is skipped, and otherwise only a share of failures. If all
/// eligible settings tie by the costs and by the next metric, the main one decides.
pub(super) fn deciding(metrics: &[Cells<'_>], question: &Question, limits: Option<&Limits>) -> usize {
    let limited: Vec<Metric> = limits.into_iter().flat_map(Limits::metrics).collect();
    let has_order = !question.metrics.is_empty() || metrics[0].layout.family.key != COMMANDS.key;
    let is_settled =
        |metric: Metric| limited.contains(&metric) && (has_order || metric.is_share() && !metric.more_is_better);
    let is_open = |cells: &Cells<'_>| {
        let is_negligible = question.metrics.is_empty() && cells.is_negligible();
        !cells.is_chance() && !is_negligible && !is_settled(cells.metric)
    };
    // If no settings are eligible, the nearest are not those that cost least.
    let costs = metrics[0].layout.costs(limits.filter(|_| metrics[0].all().any(|cell| cell.obstacle.is_none())));
    let is_cost = |index: &usize| costs.contains(&metrics[*index].metric);
    let mut open: Vec<usize> = (0..metrics.len()).filter(|&index| is_open(&metrics[index])).collect();
    open.shared_sort_by_key(|index| question.metrics.is_empty() && !is_cost(index));
    open.truncate(open.iter().take_while(|index| is_cost(index)).count() + 1);
    let decides = |&index: &usize| index == 0 || Contest::of(metrics, index).is_none_or(|it| !it.is_level());
    open.iter().copied().find(decides).or(open.pop().filter(|_| metrics[0].is_chance())).unwrap_or_default()
}

/// Returns the comparisons of a row, each the second cell over the first: every candidate over the best, or of amounts the largest
/// over the smallest. If those do not differ, the best and the worst take their places.
pub(super) fn compared_pairs<'a>(cells: &Cells<'_>, ranking: &Ranking<'a>) -> Vec<([&'a Cell<'a>; 2], Difference)> {
    if cells.quantity().is_none() {
        return ranking.others().map(|(other, difference)| ([ranking.ranked[0], other], difference)).collect();
    }
    let Some((worst, difference)) = ranking.worst() else { return Vec::new() };
    let (best, axis) = (ranking.ranked[0], cells.layout.compared[0]);
    let mut by_amount = ranking.ranked.clone();
    by_amount.shared_sort_by_key(|cell| axis.rank(cell.point));
    let ends = [by_amount[0], by_amount[by_amount.len() - 1]];
    let of_ends = ranking::difference(cells, ends);
    if of_ends.evidence == Evidence::Differs {
        vec![(ends, of_ends)]
    } else if axis.rank(best.point) < axis.rank(worst.point) {
        vec![([best, worst], difference)]
    } else {
        vec![([worst, best], difference.inverted())]
    }
}

/// Returns the cells of a row's least certain ratio, and its precision. In an answer without any ratio, a value stands for it.
fn precision<'a>(cells: &Cells<'_>, row: &'a Row<'a>) -> Option<(Vec<&'a Cell<'a>>, f64)> {
    if cells.comparisons == 0 {
        let cell = row.first_candidate()?;
        return Some((vec![cell], cell.estimate.as_ref()?.precision(cells.metric)?));
    }
    let pairs = compared_pairs(cells, &Ranking::of_valid(cells, row));
    let known = pairs.into_iter().filter_map(|(pair, difference)| Some((pair.to_vec(), difference.precision?)));
    known.max_by(|a, b| a.1.total_cmp(&b.1))
}
