//! A plot: one metric in each panel of an arrangement, on shared scales.

use quorumbench_config::spec::metrics::Metric;

use super::document::{Axis, Chart, ChartSeries, Dot, LegendEntry, Mark};
use super::material::ChartCoordinate;
use super::slo::SloLine;

/// Charts that are zoomed and saved together.
pub(super) struct Plot {
    pub(super) title: String,
    /// A chart for each panel.
    pub(super) charts: Vec<Chart>,
    /// The limit on the metric of the vertical axis.
    pub(super) slo: Option<SloLine>,
}

/// Charts of one panel each, with a common legend.
pub struct Charts {
    pub title: String,
    /// Axes and values by which the page's filters choose these charts.
    pub coordinates: Vec<ChartCoordinate>,
    /// A section opens at the charts with the highest.
    pub priority: u64,
    pub legend: Vec<LegendEntry>,
    /// Each chart, with the names of 1, 2, 3 and so on on its horizontal axis, if these have any.
    pub drawn: Vec<(Chart, Vec<String>)>,
}

/// Content of a panel.
#[derive(Default)]
pub(super) struct Content {
    pub(super) series: Vec<ChartSeries>,
    pub(super) marks: Vec<Mark>,
}

impl Plot {
    pub(super) fn new(title: String, x: &Axis, y: &Axis, contents: Vec<Content>) -> Self {
        let chart =
            |Content { series, marks }| Chart { title: title.clone(), x: x.clone(), y: y.clone(), series, marks };
        Self { charts: contents.into_iter().map(chart).collect(), title, slo: None }
    }
}

impl Content {
    /// Marks the place at which a line's point came to no value.
    pub(super) fn mark_missing(&mut self, x: f64, key: usize, name: &str) {
        self.marks.push(Mark { x, key, text: format!("{name}: no result"), repetition: 0 });
    }
}

impl FromIterator<ChartSeries> for Content {
    fn from_iter<I: IntoIterator<Item = ChartSeries>>(series: I) -> Self {
        Self { series: series.into_iter().collect(), marks: Vec::new() }
    }
}

/// Returns the title of a plot of a metric `over` an axis.
pub(super) fn heading_of(metric: Metric, over: &str) -> String {
    let comma = if metric.definition.split(' ').count() > 3 { "," } else { "" };
    let mut heading = format!("{}{comma} by {over}", metric.definition);
    // A percentile keeps its small letter.
    if !heading[1..].starts_with(|letter: char| letter.is_ascii_digit()) {
        heading[..1].make_ascii_uppercase();
    }
    heading
}

/// Returns the label of an axis with a metric.
pub(super) fn label_of(metric: Metric) -> String {
    if metric.percentile().is_some() { format!("latency, {}", metric.name) } else { metric.title() }
}

/// Returns the dots of all panels.
pub(super) fn dots(contents: &[Content]) -> impl Iterator<Item = &Dot> + Clone {
    contents.iter().flat_map(|content| &content.series).flat_map(|series| &series.dots)
}
