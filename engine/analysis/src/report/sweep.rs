//! Charts of metrics over a numeric axis, beside their theory.

use std::collections::BTreeMap;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::{Metric, Scale};

use super::document::{Axis, ChartSeries, Dot, LegendEntry, ReportUnit, Section};
use super::doubts::{OVERLOADED, Overloads};
use super::layout::PageLayout;
use super::material::{Arrangement, Line};
use super::plot::{Content, Plot, dots, heading_of, label_of};
use super::quantity::{Quantity, key_of};
use super::slo::SloLines;
use super::{extent, latency};
use crate::answer::{Cells, parts};
use crate::limits::Limits;
use crate::points::{Group, LED_BY, LOAD, Point, PointId};

/// Axis for the number of nodes.
const NODES: &str = "nodes";
/// Id of the charts of a time over its cost.
pub(super) const TRADE_OFF: &str = "tradeoff";
/// Most lines whose theories each have an entry in the legend.
const MAX_THEORIES: usize = 3;

/// The points of one family, with the metrics of their answer.
pub(super) struct Sweep<'a> {
    group: &'a Group,
    /// Numeric axes: those of the question first.
    quantities: Vec<Quantity<'a>>,
    metrics: Vec<Metric>,
    overloads: Overloads,
    slo: &'a SloLines,
    /// Doubts of each cell of the answer, under all conditions, by its metric and point.
    cells: BTreeMap<(&'static str, PointId), Vec<String>>,
}

/// Returns the section with the answer's metrics over each numeric axis, except those that another section draws.
pub(super) fn section(sweeps: &[Sweep<'_>], layout: &mut PageLayout) -> Option<Section> {
    let mut drawn = Vec::new();
    for sweep in sweeps {
        for quantity in &sweep.quantities {
            for mut arrangement in quantity.arrange(sweep.group, &[]) {
                drawn.push((sweep.plots(quantity, &mut arrangement), arrangement));
            }
        }
    }
    let text = "Markers are medians over the repetitions, or trimmed geometric means of ten or more. Whiskers are the \
                range of up to five repetitions, or else a 95 % interval.";
    Section { charts: layout.add("sweep", drawn), ..Section::new("sweep", "Sweep", &[text]) }.unless_empty()
}

impl<'a> Sweep<'a> {
    /// Creates a sweep without metrics, which draws only those that it is given.
    pub(super) fn empty(group: &'a Group, slo: &'a SloLines) -> Self {
        let (quantities, metrics, cells) = Default::default();
        Self { group, quantities, metrics, overloads: Overloads::of(group), slo, cells }
    }

    pub(super) fn new(group: &'a Group, question: &Question, limits: Option<&Limits>, slo: &'a SloLines) -> Self {
        let asked = question.by.concat();
        let mut axes = group.axes_but(&[LED_BY]);
        axes.shared_sort_by_key(|axis| {
            let rank = asked.iter().position(|name| *name == axis.name).unwrap_or(usize::MAX);
            (rank, LOAD.contains(&axis.name.as_str()), axis.is_quantity())
        });
        // An answer holds the axes that its question leaves out at one value, and the charts show all values.
        let others = axes.iter().filter(|axis| !asked.contains(&axis.name)).map(|axis| vec![axis.name.clone()]);
        let by = question.by.iter().cloned().chain(others).collect();
        let parts = parts(std::slice::from_ref(group), &Question { by, ..question.clone() }, limits);
        let quantities = axes.into_iter().filter_map(Quantity::of).collect();
        let mut sweep = Self { quantities, ..Self::empty(group, slo) };
        parts.iter().flatten().for_each(|cells| sweep.record(cells));
        sweep
    }

    fn record(&mut self, cells: &Cells<'a>) {
        if !self.metrics.contains(&cells.metric) {
            self.metrics.push(cells.metric);
        }
        for cell in cells.shown().flat_map(|row| &row.cells) {
            self.cells.insert((cells.metric.name, cell.point.id()), cell.marks());
        }
    }

    /// Returns the section with the family's time over its cost. Lines run along the axes that trade one for the other.
    pub(super) fn trade_off(&self, layout: &mut PageLayout) -> Option<Section> {
        let trade_off = self.group.family.trade_off.as_ref()?;
        let mut along: Vec<_> =
            self.quantities.iter().filter(|quantity| trade_off.axes.contains(&quantity.name)).collect();
        if along.is_empty() {
            along.extend(self.quantities.iter().find(|quantity| quantity.name != NODES));
        }
        let asked = self.metrics.iter().copied().find(|metric| metric.scale == Scale::Time);
        let metrics = [Metric::known(trade_off.cost), asked.unwrap_or_else(|| Metric::known(trade_off.time))];
        let mut drawn = Vec::new();
        for quantity in along {
            for arrangement in quantity.arrange(self.group, &[]) {
                drawn.push((Vec::from_iter(self.time_over_cost(metrics, quantity, &arrangement)), arrangement));
            }
        }
        let text =
            "Each marker is one setting. Those to the lower left spread an update sooner, and with less bandwidth.";
        Section { charts: layout.add(TRADE_OFF, drawn), ..Section::new(TRADE_OFF, trade_off.title, &[text]) }
            .unless_empty()
    }

    fn time_over_cost(
        &self,
        [cost, time]: [Metric; 2],
        along: &Quantity<'_>,
        arrangement: &Arrangement<'_>,
    ) -> Option<Plot> {
        let dot = |point: &&Point| {
            let label = format!("{}={}", along.name, point.axis(along.name));
            Some(Dot { label, ..self.dot(time, point, point.value(cost).filter(|cost| cost.is_finite())?)? })
        };
        let series = |line: &Line<'_>| ChartSeries {
            key: line.key,
            dense: false,
            dots: line.points.iter().filter_map(dot).collect(),
        };
        let contents: Vec<Content> =
            arrangement.panels.iter().map(|panel| panel.lines.iter().map(series).collect()).collect();
        dots(&contents).next()?;
        let costs: Vec<f64> = dots(&contents).map(|dot| dot.x).collect();
        let over = Quantity { name: along.name, axis: Axis::fitting(cost.definition, ReportUnit::of(cost), &costs) };
        let values = &self.group.axis(along.name)?.values;
        let title = format!("Time by bandwidth, for {} {} to {}", along.axis.label, values.first()?, values.last()?);
        self.plot(title, time.name, time, &over, contents)
    }

    /// Returns the family's own section of a metric by the number of nodes.
    pub(super) fn growth(&self, layout: &mut PageLayout) -> Option<Section> {
        let growth = self.group.family.growth.as_ref()?;
        let nodes = self.quantities.iter().find(|quantity| quantity.name == NODES)?;
        let metric = Metric::known(growth.metric);
        let drawn = nodes.arrange(self.group, &[]).into_iter().map(|mut arrangement| {
            let contents = self.contents(metric, nodes, &mut arrangement);
            (Vec::from_iter(self.plot(growth.title.into(), growth.label, metric, nodes, contents)), arrangement)
        });
        let text = format!(
            "{}: the mean over the trials with its interval, and the median over several repetitions.",
            growth.text
        );
        let charts = layout.add(growth.metric, drawn);
        Section { charts, ..Section::new(growth.metric, growth.title, &[&text]) }.unless_empty()
    }

    fn plots(&self, quantity: &Quantity<'_>, arrangement: &mut Arrangement<'_>) -> Vec<Plot> {
        let mut plots = Vec::new();
        for &metric in self.metrics.iter().filter(|&&metric| !self.has_own_section(metric, quantity)) {
            if arrangement.points().any(|point| self.cells.contains_key(&(metric.name, point.id()))) {
                plots.extend(self.plot_of(metric, quantity, arrangement));
            }
        }
        plots
    }

    pub(super) fn plot_of(
        &self,
        metric: Metric,
        quantity: &Quantity<'_>,
        arrangement: &mut Arrangement<'_>,
    ) -> Option<Plot> {
        let contents = self.contents(metric, quantity, arrangement);
        self.plot(heading_of(metric, &quantity.axis.label), &label_of(metric), metric, quantity, contents)
    }

    fn has_own_section(&self, metric: Metric, quantity: &Quantity<'_>) -> bool {
        let is_growth = self.group.family.growth.as_ref().is_some_and(|growth| growth.metric == metric.name);
        is_growth && quantity.name == NODES || latency::is_latency(metric) && LOAD.contains(&quantity.name)
    }

    fn contents(&self, metric: Metric, quantity: &Quantity<'_>, arrangement: &mut Arrangement<'_>) -> Vec<Content> {
        let Arrangement { legend, panels, .. } = arrangement;
        let mut contents = Vec::new();
        for panel in panels {
            let mut content = Content::default();
            for line in &panel.lines {
                quantity.draw(&mut content, line, |point, x| self.dot(metric, point, x));
                let has_no_result = |point: &&&Point| point.estimate(metric).is_some_and(|it| it.value.is_infinite());
                for x in line.points.iter().filter(has_no_result).filter_map(|point| quantity.at(point)) {
                    content.mark_missing(x, line.key, &legend[line.key].name);
                }
            }
            for line in &panel.lines {
                if line.points.iter().any(|point| point.theory(metric).is_some()) {
                    let entry = if panel.lines.len() > MAX_THEORIES {
                        LegendEntry::theories()
                    } else {
                        legend[line.key].theory()
                    };
                    let line = Line { key: key_of(legend, entry), points: line.points.clone(), ..*line };
                    quantity.draw(&mut content, &line, |point, x| {
                        Some(Dot { x, y: point.theory(metric)?, ..Dot::default() })
                    });
                }
            }
            contents.push(content);
        }
        contents
    }

    fn dot(&self, metric: Metric, point: &Point, x: f64) -> Option<Dot> {
        let estimate = point.estimate(metric).filter(|estimate| estimate.value.is_finite())?;
        let of_cell = self.cells.get(&(metric.name, point.id())).into_iter().flatten();
        let mut doubts = self.overloads.all_doubts(point, metric);
        doubts.extend(of_cell.filter(|&doubt| doubt != OVERLOADED).cloned());
        let y_range = estimate.interval.filter(|[_, high]| high.is_finite());
        if y_range.is_none() && estimate.interval.is_some() {
            doubts.push("a repetition has no result".into());
        }
        let runs = point.each(metric).into_iter().map(|y| [x, y]).collect();
        Some(Dot { x, y: estimate.value, y_range, doubts, runs, ..Dot::default() })
    }

    fn plot(
        &self,
        title: String,
        label: &str,
        metric: Metric,
        quantity: &Quantity<'_>,
        contents: Vec<Content>,
    ) -> Option<Plot> {
        dots(&contents).next()?;
        let unit = ReportUnit::of(metric);
        let mut heights = extent::of_heights(unit, dots(&contents));
        let slo = self.slo.line(metric, &mut heights);
        Some(Plot { slo, ..Plot::new(title, &quantity.axis, &Axis::fitting(label, unit, &heights), contents) })
    }
}
