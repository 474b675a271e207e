//! The cells of the answer, as bars.

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::{joined, thousands};

use super::document::{Bar, BarGroup, Bars, LegendEntry, ReportUnit, Section};
use super::doubts::Overloads;
use super::extent::{self, Spread};
use super::layout::PageLayout;
use super::slo::SloLines;
use super::style::COLOURS;
use crate::answer::{Cells, Curves, capitalized};
use crate::curves::Curve;
use crate::estimate::Estimate;
use crate::lists::{bounds, distinct};
use crate::max_throughput::MAX_THROUGHPUT;
use crate::places::axis_text;
use crate::points::{Group, Point};

/// The id of the section.
pub(super) const ANSWER: &str = "answer";

/// Returns the cells that are drawn. A searched curve has its max throughput in place of its single rates.
pub(super) fn charted<'a>(groups: &'a [Group], question: &Question, mut parts: Vec<Vec<Cells<'a>>>) -> Vec<Cells<'a>> {
    parts.retain(|part| !part[0].is_searched());
    let mut charted = Vec::new();
    for group in groups {
        let curves = Curves::of(group, question);
        if curves.all.iter().any(Curve::is_searched) {
            charted.extend(curves.cells(group, question, None).into_iter().map(|cells| cells.max_throughput));
        }
    }
    charted.extend(parts.into_iter().flatten());
    charted
}

/// Returns a chart for each metric of the answer.
pub(super) fn section(
    cells: &[Cells<'_>],
    overloads: &Overloads,
    slo: &SloLines,
    layout: &mut PageLayout,
) -> Option<Section> {
    let bars = cells
        .iter()
        .zip(1..)
        .map(|(cells, number)| drawn(cells, overloads, format!("answer-{number}"), slo, layout))
        .collect();
    let mut shown = cells.iter().flat_map(Cells::shown).flat_map(|row| &row.cells);
    let has_baselines = shown.any(|cell| cell.point.baseline_axis().is_some());
    let baselines = if has_baselines { " Grey: the baselines, which do less than the others." } else { "" };
    let has_slo = cells.iter().any(|cells| slo.limits(cells.metric));
    let worst = if has_slo { " Beside an SLO, they reach to the worst repetition, by which it is judged." } else { "" };
    let text = format!(
        "Thin lines are the range of up to five repetitions, or else a 95 % interval.{worst}{baselines} A hollow bar is doubtful, \
         and one with an arrow goes beyond the scale."
    );
    Section { bars, ..Section::new(ANSWER, "Bars", &[&text]) }.unless_empty()
}

pub(super) fn drawn(
    cells: &Cells<'_>,
    overloads: &Overloads,
    id: String,
    slo: &SloLines,
    layout: &mut PageLayout,
) -> Bars {
    let metric = cells.metric;
    let all = || cells.shown().flat_map(|row| &row.cells);
    let names = distinct(all().map(|cell| &cell.name));
    let keys: std::collections::BTreeMap<&str, usize> = names.iter().map(String::as_str).zip(0..).insert_all();
    let mut legend: Vec<LegendEntry> =
        names.iter().map(|name| LegendEntry { name: name.clone(), colour: 0, dash: 0 }).collect();
    for cell in all() {
        let key = &mut legend[keys[cell.name.as_str()]];
        if cell.name.is_empty() {
            key.name = metric.title();
        } else if cell.point.baseline_axis().is_some() {
            key.colour = COLOURS;
        }
    }
    // Baselines use up no colour, as in line charts, so a protocol has the same colour in both.
    for (index, key) in legend.iter_mut().filter(|key| key.colour != COLOURS).enumerate() {
        key.colour = index % COLOURS;
    }
    // An SLO is judged by the worst repetition.
    let range = |estimate: &Estimate| match estimate.interval {
        Some(_) if slo.limits(metric) && !estimate.is_of_trials => Some(bounds(estimate.values.iter().copied())),
        interval => interval,
    };
    let groups = cells.shown().map(|row| {
        let bars = row.cells.iter().filter_map(|cell| {
            let estimate = cell.estimate.as_ref().filter(|estimate| estimate.value.is_finite())?;
            Some(Bar {
                key: keys[cell.name.as_str()],
                value: estimate.value,
                range: range(estimate).filter(|[_, high]| high.is_finite()),
                part: until_a_leader(metric, cell.point),
                doubts: cell.marks(),
            })
        });
        let losses = row.cells.iter().filter_map(|cell| lost_writes(metric, &cell.name, cell.point));
        let name: Vec<String> = [row.name.clone()].into_iter().filter(|name| !name.is_empty()).chain(losses).collect();
        BarGroup { name: name.join("; "), bars: bars.collect() }
    });
    let groups: Vec<BarGroup> = groups.filter(|group| !group.bars.is_empty()).collect();
    let bars = || groups.iter().flat_map(|group| &group.bars);
    let spreads = all().filter_map(|cell| {
        let estimate = cell.estimate.as_ref().filter(|estimate| estimate.value.is_finite())?;
        let is_overloaded = overloads.contains(cell.point) && metric.name != MAX_THROUGHPUT.name;
        Some(Spread { value: estimate.value, range: range(estimate), is_overloaded })
    });
    let mut lengths = extent::of(ReportUnit::of(metric), spreads);
    layout.slos.extend(slo.line(metric, &mut lengths).map(|line| (id.clone(), line)));
    let max = lengths.into_iter().fold(0.0, f64::max);
    let fixed = cells.shown().map(|row| &row.fixed).max_by_key(|fixed| fixed.len()).filter(|fixed| !fixed.is_empty());
    Bars {
        id,
        title: title(cells) + &fixed.map(|fixed| format!(" at {fixed}")).unwrap_or_default(),
        unit: ReportUnit::of(metric),
        max: if max > 0.0 { max } else { 1.0 },
        part: if bars().any(|bar| bar.part.is_some()) { "until a new leader".into() } else { String::new() },
        legend,
        groups,
    }
}

/// Returns words such as `Median response time (p50) by protocol`.
fn title(cells: &Cells<'_>) -> String {
    let (name, definition) = (cells.metric.label(), cells.metric.definition);
    let axes: Vec<&str> = cells.layout.compared.iter().map(|axis| axis_text(&axis.name)).collect();
    let by = if axes.is_empty() { String::new() } else { format!("by {}", joined(&axes, "and")) };
    let subject = if name == MAX_THROUGHPUT.name {
        "Max throughput".into()
    } else if name == definition {
        capitalized(name)
    } else {
        format!("{} ({name})", capitalized(definition))
    };
    let words = [&subject, &cells.layout.part, &by];
    words.into_iter().filter(|word| !word.is_empty()).cloned().collect::<Vec<_>>().join(" ")
}

/// Names the lost writes of a point beside its downtime, which is short for a system that acknowledges writes and then loses them.
fn lost_writes(metric: Metric, name: &str, point: &Point) -> Option<String> {
    let lost = point.value(Metric::known("lost")).filter(|&lost| lost > 0.0 && metric.name == "no-service")?;
    let of = if name.is_empty() { String::new() } else { format!(" of {name}") };
    let runs = if point.results.len() > 1 { format!(" in {} runs", point.results.len()) } else { String::new() };
    Some(format!("lost writes{of}: {}{runs}", thousands(lost)))
}

/// Returns the part of a time without service that passed until a new leader, if a single fault caused it.
fn until_a_leader(metric: Metric, point: &Point) -> Option<f64> {
    let is_single = point.results.iter().all(|result| result.faults.len() == 1);
    point.value(Metric::known("new-leader")).filter(|_| metric.name == "no-service" && is_single)
}
