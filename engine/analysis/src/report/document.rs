//! Content of a report, independent of how it is drawn: sections of charts and tables, with every figure as measured.
//!
//! The page and the SVGs are drawn from it. The page also contains it as a JSON document.

#![allow(missing_docs)]

use serde::Serialize;

use crate::lists::{bounds, median};

/// Version of the document.
pub(crate) const REPORT_SCHEMA: &str = "quorumbench.report/1";

/// Id of the section whose bars are stacked.
pub(super) const STAGES: &str = "stages";

/// Whole report, in reading order. The page moves the summary, and the sections with lines over a numeric axis, to the front.
#[derive(Clone, Debug, Serialize)]
pub struct ReportDocument {
    /// `REPORT_SCHEMA`.
    pub schema: &'static str,
    /// Question of the first run.
    pub title: String,
    /// Question of each run.
    pub asked: Vec<String>,
    /// Answer to the questions: the systems that were measured, if any, and then a text for each finding.
    pub answer: Vec<String>,
    /// Signs of how far the results can be trusted.
    pub badges: Vec<Badge>,
    /// Sections that have content.
    pub sections: Vec<Section>,
}

/// Short sign of how far the results can be trusted.
#[derive(Clone, Debug, Serialize)]
pub struct Badge {
    /// Text of one or two words.
    pub text: String,
    /// Colour of the badge.
    pub level: BadgeLevel,
    /// Explanation in a sentence.
    pub why: String,
}

/// Meaning of a badge for the runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum BadgeLevel {
    Good,
    Plain,
    Doubtful,
    Bad,
}

/// Charts and tables about one subject.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Section {
    /// Anchor for links.
    pub id: &'static str,
    pub title: &'static str,
    /// Explanation of the charts and tables.
    pub text: Vec<String>,
    /// Bar charts, shown before the others.
    pub bars: Vec<Bars>,
    /// Line charts.
    #[serde(rename = "figures")]
    pub charts: Vec<ChartGroup>,
    /// Tables, shown after the charts.
    pub tables: Vec<Table>,
}

/// Bar chart of one figure of several points, in groups.
#[derive(Clone, Debug, Serialize)]
pub struct Bars {
    /// Id, unique in the document; with a number, part of a file's name.
    pub id: String,
    /// Name of the figure, and where it was measured.
    pub title: String,
    pub unit: ReportUnit,
    /// Right end of the scale, which begins at zero. Overloaded points and wild repetitions may lie beyond it.
    pub max: f64,
    /// Name of the figure shown as the solid part of each bar; empty without parts.
    pub part: String,
    /// Names and colours of the bars.
    pub legend: Vec<LegendEntry>,
    /// Groups, in the order of their axis.
    pub groups: Vec<BarGroup>,
}

/// Bars that share a coordinate.
#[derive(Clone, Debug, Serialize)]
pub struct BarGroup {
    /// Shared coordinate; empty for an only group.
    pub name: String,
    /// Bars, in the order of the legend.
    pub bars: Vec<Bar>,
}

/// Bar with the median of the repetitions.
#[derive(Clone, Debug, Serialize)]
pub struct Bar {
    /// Index of the bar's name in the legend.
    pub key: usize,
    pub value: f64,
    /// Smallest and largest value of several repetitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub range: Option<[f64; 2]>,
    /// Solid part of the value; the rest of the bar is paler.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub part: Option<f64>,
    /// Reasons to doubt the value.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
}

/// Charts with a common legend: a series hidden in one is hidden in all.
#[derive(Clone, Debug, Serialize)]
pub struct ChartGroup {
    /// Id, unique in the document; with a number, part of a file's name.
    pub id: String,
    /// Conditions that the charts share; may be empty.
    pub title: String,
    /// Names and styles of the series.
    pub legend: Vec<LegendEntry>,
    pub charts: Vec<Chart>,
}

/// Entry of a legend: the name of a series, and its style.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct LegendEntry {
    pub name: String,
    /// Index of the colour in the palette.
    pub colour: usize,
    /// Style of the line: 0 is solid, and each other number has its own dashes.
    pub dash: usize,
}

/// Line chart.
#[derive(Clone, Debug, Serialize)]
pub struct Chart {
    pub title: String,
    pub x: Axis,
    pub y: Axis,
    pub series: Vec<ChartSeries>,
    /// Events marked on the horizontal axis.
    pub marks: Vec<Mark>,
}

/// Axis from `min` to `max`.
#[derive(Clone, Debug, Serialize)]
pub struct Axis {
    pub label: String,
    pub unit: ReportUnit,
    pub log: bool,
    pub min: f64,
    pub max: f64,
    /// Values with a label. On a logarithmic axis, 0 stands at the lower end.
    pub ticks: Vec<f64>,
}

/// Unit of a number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReportUnit {
    /// Commands a second.
    PerSecond,
    Nanoseconds,
    /// Seconds, as labels of an axis of time.
    Seconds,
    /// Quantile q as 1/(1 - q).
    Nines,
    /// Share of 1.
    Share,
    /// Multiple of another figure.
    Times,
    Bytes,
    /// Number without a unit.
    Number,
}

/// Line of a chart.
#[derive(Clone, Debug, Serialize)]
pub struct ChartSeries {
    /// Index of the legend's entry.
    pub key: usize,
    /// True for curves of many dots: few dots have a marker, and ranges become a band.
    pub dense: bool,
    /// Dots, in the order in which the line joins them.
    pub dots: Vec<Dot>,
}

/// Dot on a line: the median of the repetitions.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Dot {
    pub x: f64,
    pub y: f64,
    /// Smallest and largest `x` of the repetitions, or the 95 % interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub x_range: Option<[f64; 2]>,
    /// Smallest and largest `y` of the repetitions, or the 95 % interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub y_range: Option<[f64; 2]>,
    /// Coordinates that the axes do not show; empty without any.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub label: String,
    /// Reasons to doubt the dot.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
    /// Stored values of each repetition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub runs: Vec<[f64; 2]>,
}

/// Event on a chart.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Mark {
    pub x: f64,
    /// Index of the legend's entry that the event concerns.
    pub key: usize,
    pub text: String,
    /// Repetition, from 0. Only events of the first have labels.
    pub repetition: usize,
}

/// Table of figures, with names for its rows.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Table {
    pub title: String,
    /// Explanation of the table; may be empty.
    pub note: String,
    /// Heads of the columns that name a row.
    pub names: Vec<String>,
    pub columns: Vec<Column>,
    pub rows: Vec<TableRow>,
}

/// Column of figures.
#[derive(Clone, Debug, Serialize)]
pub struct Column {
    pub title: String,
    pub unit: ReportUnit,
}

/// Row of a table.
#[derive(Clone, Debug, Default, Serialize)]
pub struct TableRow {
    /// Names of the row, one for each of the table's `names`.
    pub names: Vec<String>,
    /// Cells, one for each column.
    pub cells: Vec<Cell>,
    /// Reasons to doubt the row.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub doubts: Vec<String>,
}

/// Cell with a figure or a text.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Cell {
    /// Figure, if the cell has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<f64>,
    /// Text of a cell without a figure, or else the interval of the figure, if it is shown, or the words for a lower bound.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// Strength of the background shade, from 0 (as good as the best) to 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shade: Option<f64>,
    /// True if too few samples support the figure.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) grey: bool,
}

impl Dot {
    /// Creates a dot from the value of each repetition.
    pub(super) fn of(x: f64, values: &[f64]) -> Option<Self> {
        let runs = values.iter().map(|&y| [x, y]).collect();
        Some(Self { x, y: median(values)?, y_range: range(values), runs, ..Self::default() })
    }
}

/// Returns the smallest and largest of several values.
pub(super) fn range(values: &[f64]) -> Option<[f64; 2]> {
    (values.len() > 1).then(|| bounds(values.iter().copied()))
}

impl Cell {
    /// Creates a cell with a figure, or an empty one.
    pub fn of(value: Option<f64>) -> Self {
        Self { value, ..Self::default() }
    }

    /// Creates a cell with a text.
    pub fn text(text: impl Into<String>) -> Self {
        Self { text: text.into(), ..Self::default() }
    }
}

impl Section {
    pub fn new(id: &'static str, title: &'static str, text: &[&str]) -> Self {
        Self { id, title, text: text.iter().map(|&text| text.into()).collect(), ..Self::default() }
    }

    /// Returns the bars that the section opens with. Of the stages, those are the two charts of the first curve.
    pub(super) fn first_bars(&self) -> &[Bars] {
        self.bars.get(..2).filter(|_| self.id == STAGES).unwrap_or(&self.bars)
    }

    /// Returns the section if it has any content.
    pub(super) fn unless_empty(self) -> Option<Self> {
        (!self.bars.is_empty() || !self.charts.is_empty() || !self.tables.is_empty()).then_some(self)
    }
}
