//! The values that an answer gives: those of its cells, and latencies by region, by operation and by stage.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::cluster::StageTimes;
use quorumbench_harness::results::WORLD;

use super::cells::{Cell, Cells, Row};
use super::comparisons::Compared;
use super::curves::Curves;
use super::findings::{Best, MetricName, Value, ValueRow, Values};
use crate::breakdowns::{BREAKDOWNS, Breakdown};
use crate::curves::Curve;
use crate::places::Place;
use crate::points::{Group, Point, contenders};

pub(super) fn of(groups: &[Group], compared: &Compared<'_>, question: &Question, best: &[Best]) -> Vec<Values> {
    let mut all = Vec::new();
    for study in &compared.studies {
        let telling = study.asked().iter().filter(|cells| !cells.is_chance());
        for (index, cells) in telling.enumerate() {
            let is_first = question.metrics.first().map_or(index == 0, |first| *first == cells.metric);
            let has_best = best.iter().any(|it| it.metric.0 == cells.metric && it.part == cells.layout.part);
            // Without settings to rank, nothing else tells that curves with the same max throughput differ in latency.
            let is_at_equal_load = index == 0 && best.is_empty() && !study.at_light_load.is_empty();
            all.push(of_cells(
                cells,
                question,
                is_first && study.is_main,
                study.is_main || has_best || is_at_equal_load,
            ));
        }
    }
    all.extend(compared.uncompared.iter().map(|cells| of_cells(cells, question, false, !question.metrics.is_empty())));
    // Breakdowns and stages divide latencies, which a question about other metrics has no use for.
    let is_latency = |metric: &Metric| metric.quantile().is_some() || metric.name == "mean";
    let asks_for_latency = question.metrics.is_empty() || question.metrics.iter().any(is_latency);
    let of_metrics = all.len();
    for (group, curves) in groups.iter().zip(&compared.curves) {
        all.extend(BREAKDOWNS.iter().flat_map(|breakdown| by_parts(breakdown, group, curves, question)));
        all.extend(by_stage(group));
    }
    all[of_metrics..].iter_mut().for_each(|values| values.is_main &= asks_for_latency);
    all.retain_mut(|values| {
        values.rows.retain(|row| !row.values.is_empty());
        !values.rows.is_empty()
    });
    all
}

/// Returns the values of some cells. Those of the first metric get the question's references.
fn of_cells(cells: &Cells<'_>, question: &Question, is_first: bool, is_main: bool) -> Values {
    let Cells { metric, layout, .. } = cells;
    let value = |cell: &Cell<'_>| {
        let is_here = |(axis, value): &(&str, String)| {
            cell.point.axis(axis) == value || cell.point.lines[0]["axes"][axis] == *value
        };
        let reference = question.reference.iter().find(|reference| reference.at.iter().all(is_here));
        let has_reference = cell.point.baseline_axis().is_none() && is_first;
        Value {
            theory: cell.point.theory(*metric),
            reference: reference.filter(|_| has_reference).map(|reference| reference.value),
            ..cell.found()
        }
    };
    let row = |row: &Row<'_>| ValueRow {
        at: Place::of(&row.conditions, &layout.across),
        values: row.cells.iter().filter(|cell| cell.estimate.is_some()).map(value).collect(),
    };
    Values {
        metric: MetricName(*metric),
        part: layout.part.clone(),
        is_main,
        by: layout.compared.iter().map(|axis| axis.name.clone()).collect(),
        is_quantity: cells.quantity().is_some(),
        fixed: cells
            .shown()
            .map(|row| Place::of(&row.conditions, &layout.fixed))
            .max_by_key(|it| it.0.len())
            .unwrap_or_default(),
        rows: cells.shown().map(row).collect(),
    }
}

/// Returns the latencies of the parts of each point, and of a curve those at its lightest load.
fn by_parts(breakdown: &Breakdown, group: &Group, curves: &Curves<'_>, question: &Question) -> Vec<Values> {
    if breakdown.told.is_empty() {
        return Vec::new();
    }
    let heavier = curves.all.iter().flat_map(|curve| &curve.steps[1..]).flat_map(|step| &step.points);
    let mut heavier: BTreeSet<_> = heavier.map(|point| &point.at).collect();
    if breakdown.is_told_under_load {
        for highest in curves.all.iter().filter_map(Curve::highest_sustained) {
            heavier.remove(&highest.point().at);
        }
    }
    let points = contenders(group.points.iter().filter(|point| !heavier.contains(&point.at)), |point| point);
    let mut metrics: Vec<Metric> = breakdown.told.iter().map(|name| Metric::known(name)).collect();
    if let Some(&asked) = question.metrics.iter().find(|it| it.percentile().is_some()) {
        metrics.retain(|metric| *metric != asked);
        metrics.insert(0, asked);
    }
    let row = |metric: Metric, point: &Point| {
        let value = |name: String| {
            let cell = Cell::of(point, (breakdown.metric)(metric, &name)?);
            cell.value().is_finite().then(|| Value { name, ..cell.found() })
        };
        let values = (breakdown.parts)(point).into_iter().filter_map(value).collect();
        ValueRow { at: Place::of(&point.at, &group.axes_but(&[WORLD])), values }
    };
    let values = |(index, &metric): (usize, &Metric)| {
        let rows = points.iter().map(|point| row(metric, point)).collect();
        divided(metric, breakdown.noun, points.len() == 1 || index == 0 && points.len() <= MAX_MAIN_POINTS, rows)
    };
    metrics.iter().enumerate().map(values).collect()
}

/// Returns the stages of the only point, unless it was overloaded. Those of its slowest commands are added if another stage leads.
fn by_stage(group: &Group) -> Vec<Values> {
    let [point] = contenders(&group.points, |point| point)[..] else { return Vec::new() };
    let is_overloaded =
        !point.is_closed() && point.bottleneck().is_some() || point.results.iter().any(|it| it.errors > 0);
    let Some(stages) = point.stages().filter(|_| !is_overloaded) else { return Vec::new() };
    let values = |times: StageTimes, mut all: Vec<(&str, f64)>| {
        all.retain(|&(_, ns)| ns > times.sum() / 10.0);
        all.shared_sort_by(|a, b| b.1.total_cmp(&a.1));
        let all = [("total", times.sum())].into_iter().chain(all);
        let values = all.map(|(name, value)| Value { name: name.into(), value, ..Value::default() }).collect();
        divided(Metric::known("mean"), "stage", true, vec![ValueRow { at: Place::default(), values }])
    };
    let longest =
        |times: StageTimes| times.named().into_iter().max_by(|a, b| a.1.total_cmp(&b.1)).map(|(name, _)| name);
    let mean = values(stages.mean, stages.named());
    let slowest = stages.slowest.filter(|&slowest| longest(slowest) != longest(stages.mean));
    let slowest = slowest.map(|times| values(times, times.named()));
    let slowest = slowest.map(|values| Values { part: "of the slowest 1 %".into(), ..values });
    [mean].into_iter().chain(slowest).collect()
}

/// Most points whose parts are among the main values.
const MAX_MAIN_POINTS: usize = 3;

fn divided(metric: Metric, noun: &str, is_main: bool, rows: Vec<ValueRow>) -> Values {
    let by = vec![noun.into()];
    Values {
        metric: MetricName(metric),
        part: format!("by {noun}"),
        is_main,
        by,
        is_quantity: false,
        fixed: Place::default(),
        rows,
    }
}
