//! Exports runs to the formats of other tools.
//!
//! | format | read by |
//! |---|---|
//! | `hlog` | `HdrHistogram`'s log readers and plotters: a histogram a point, repetition and metric |
//! | `hgrm` | `HdrHistogram`'s percentile plotter: a file a point and repetition, in microseconds |
//! | `csv` | anything: a line a point, repetition and metric; [`wide`], a line a point, for spreadsheets |
//! | `json` | anything: the manifest and all lines, in one document |
//! | `benchstat` | Go's benchstat: a line a point and repetition |
//! | `bencher` | Bencher: medians, with the least and the most of the repetitions; a benchmark an experiment and point |
//! | `github-action` | github-action-benchmark: one file where smaller is better, one where bigger is |
//! | `otava` | Apache Otava: a line a run of one experiment, a column a point and metric |
//! | `prometheus` | the textfile collector of Prometheus' `node_exporter`: a gauge a metric, a sample a point and repetition |
//!
//! ```no_run
//! use quorumbench::analysis::export::{Format, export};
//! use quorumbench::results::StoredRun;
//!
//! let run = StoredRun::read("results/20261120T101500Z-peak".as_ref())?;
//! for document in export(&[run], Format::Csv) {
//!     println!("{}: {} bytes", document.name, document.text.len());
//! }
//! # Ok::<(), quorumbench::results::ReadError>(())
//! ```

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use crate::analysis::compare::Metric;
use crate::analysis::compare::statistics::median;
use crate::analysis::lists::listed;
use crate::results::{Coordinates, StoredRun};

mod benchstat;
pub mod cli;
mod dashboards;
mod histograms;
mod otava;
mod prometheus;
mod tables;

pub use tables::wide;

/// Format of another tool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[expect(missing_docs, reason = "the module's table says what they are")]
pub enum Format {
    Hlog,
    Hgrm,
    Csv,
    Json,
    Benchstat,
    Bencher,
    GithubAction,
    Otava,
    Prometheus,
}

/// Version of the `json` format.
pub const EXPORT_SCHEMA: &str = "quorumbench.export/1";

/// File in an export format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Document {
    /// Name of the file.
    pub name: String,
    /// Content of the file.
    pub text: String,
}

impl Document {
    fn new(name: impl Into<String>, text: String) -> Self {
        Self { name: name.into(), text }
    }
}

impl Format {
    /// Returns true if the format holds several runs. Other formats hold one.
    pub fn takes_several(self) -> bool {
        matches!(self, Self::Csv | Self::Json | Self::Otava)
    }

    /// Returns true if an export may consist of several files, which are written to a folder. Other formats have one file.
    pub fn makes_several(self) -> bool {
        matches!(self, Self::Hgrm | Self::GithubAction)
    }
}

/// Exports runs, which are sorted from the oldest to the newest, as one file, or several if the format [does
/// so](Format::makes_several). Returns no file if the runs have no data for the format.
pub fn export(runs: &[StoredRun], format: Format) -> Vec<Document> {
    let each = |one: fn(&StoredRun) -> Vec<Document>| runs.iter().flat_map(one).collect();
    match format {
        Format::Hlog => each(histograms::hlog),
        Format::Hgrm => each(histograms::hgrm),
        Format::Csv => tables::csv(runs),
        Format::Json => vec![whole(runs)],
        Format::Benchstat => each(benchstat::benchstat),
        Format::Bencher => each(dashboards::bencher),
        Format::GithubAction => each(dashboards::github_action),
        Format::Otava if runs.is_empty() => Vec::new(),
        Format::Otava => otava::History::of(runs).documents(),
        Format::Prometheus => each(prometheus::prometheus),
    }
}

/// Returns notes on runs that the files leave out.
fn notes(runs: &[StoredRun], format: Format) -> Vec<String> {
    if format == Format::Otava { otava::History::of(runs).notes() } else { Vec::new() }
}

/// Returns a document with the manifests and result lines of all runs.
fn whole(runs: &[StoredRun]) -> Document {
    let run = |run: &StoredRun| {
        let points: Vec<&Json> = run.points.values().flatten().collect();
        json!({"run": run.path.display().to_string(), "manifest": run.manifest, "points": points})
    };
    let document = json!({"schema": EXPORT_SCHEMA, "runs": runs.iter().map(run).collect::<Vec<_>>()});
    Document::new("run.json", format!("{document}\n"))
}

/// Names of points, made of the coordinates that vary.
struct Labels<'a> {
    varied: BTreeSet<&'a str>,
}

impl<'a> Labels<'a> {
    /// Finds the axes with several values among the points of `runs`.
    fn of(runs: impl IntoIterator<Item = &'a StoredRun>) -> Self {
        let (mut first, mut varied) = (BTreeMap::new(), BTreeSet::new());
        for (axis, value) in runs.into_iter().flat_map(|run| run.points.keys()).flatten() {
            if *first.entry(axis).or_insert(value) != value {
                varied.insert(axis.as_str());
            }
        }
        Self { varied }
    }

    /// Returns a point's coordinates on the axes that vary.
    fn coordinates<'p>(&self, point: &'p Coordinates) -> impl Iterator<Item = (&'p str, &'p str)> {
        let varied = point.iter().filter(|(axis, _)| self.varied.contains(axis.as_str()));
        varied.map(|(axis, value)| (axis.as_str(), value.as_str()))
    }

    /// Returns a point's name, such as `protocol=raft/rate=20000`; with a single point, the experiment's name.
    fn name(&self, run: &StoredRun, point: &Coordinates) -> String {
        // Paths stay as they are, but are quoted if they could be mistaken for a coordinate.
        let plain =
            |value: &str| if value.contains('/') && value.contains('=') { format!("{value:?}") } else { value.into() };
        self.joined(run, point, plain)
    }

    /// Returns a point's name, with axes and values encoded by `written`.
    fn joined(&self, run: &StoredRun, point: &Coordinates, written: impl Fn(&str) -> String) -> String {
        let parts: Vec<String> =
            self.coordinates(point).map(|(axis, value)| format!("{}={}", written(axis), written(value))).collect();
        if parts.is_empty() { run.name().to_owned() } else { parts.join("/") }
    }
}

/// Encodes the characters that `is_special` as URLs do, and `%` too, so that different texts stay different.
fn percent_encoded(text: &str, is_special: impl Fn(char) -> bool) -> String {
    let encoded = |c: char| listed(c.to_string().bytes(), |byte| format!("%{byte:02X}"), "");
    text.chars().map(|c| if c == '%' || is_special(c) { encoded(c) } else { c.to_string() }).collect()
}

/// Metric over the repetitions of a point.
pub(crate) struct Summary {
    pub(crate) metric: Metric,
    pub(crate) median: f64,
    least: f64,
    most: f64,
    repetitions: usize,
}

/// Summarises the metrics that are compared by default.
pub(crate) fn summaries(lines: &[Json]) -> Vec<Summary> {
    summaries_of(lines, |metric| metric.by_default)
}

/// Summarises the metrics that are `wanted`.
fn summaries_of(lines: &[Json], wanted: impl Fn(&Metric) -> bool) -> Vec<Summary> {
    let summary = |metric: Metric| {
        let mut values: Vec<f64> = lines.iter().filter_map(|line| metric.of(line)).collect();
        values.sort_unstable_by(f64::total_cmp);
        let (&least, &most) = (values.first()?, values.last()?);
        Some(Summary { metric, median: median(&values), least, most, repetitions: values.len() })
    };
    Metric::ALL.into_iter().filter(wanted).filter_map(summary).collect()
}
