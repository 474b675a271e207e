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
//! use quorumbench_analysis::export::{Format, export};
//! use quorumbench_harness::results::StoredRun;
//!
//! let run = StoredRun::read("results/20261120T101500Z-peak".as_ref())?;
//! for document in export(&[run], Format::Csv) {
//!     println!("{}: {} bytes", document.name, document.text.len());
//! }
//! # Ok::<(), quorumbench_harness::results::ReadError>(())
//! ```

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::StoredRun;
use serde_json::{Value as Json, json};

use crate::safety::acknowledges_early;

mod benchstat;
pub mod cli;
mod dashboards;
mod document;
mod histograms;
mod otava;
mod prometheus;
mod tables;

pub(crate) use document::ExportFile;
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
pub(crate) const EXPORT_SCHEMA: &str = "quorumbench.export/1";

impl Format {
    /// Returns true if the format holds several runs. Other formats hold one.
    pub(crate) fn takes_several(self) -> bool {
        matches!(self, Self::Csv | Self::Json | Self::Otava)
    }

    /// Returns true if an export may consist of several files, which are written to a folder. Other formats have one file.
    pub(crate) fn makes_several(self) -> bool {
        matches!(self, Self::Hgrm | Self::GithubAction)
    }

    /// Returns the metrics to export if none are named. Services that draw each metric get those that are compared by default.
    fn usual_metrics(self, runs: &[StoredRun]) -> Vec<Metric> {
        let counters = Metric::of_counters(runs.iter().flat_map(|run| run.points.values().flatten()));
        Metric::all()
            .chain(counters)
            .filter(|metric| metric.by_default || matches!(self, Self::Csv | Self::Prometheus))
            .collect()
    }
}

/// Exports runs, which are sorted from the oldest to the newest, as one file, or several if the format does
/// so. Returns no file if the runs have no data for the format.
///
/// Missing metrics are null in `json`, and left out elsewhere.
pub fn export(runs: &[StoredRun], format: Format) -> Vec<ExportFile> {
    export_of(runs, format, &format.usual_metrics(runs))
}

/// Exports these metrics, in the formats that have metrics.
fn export_of(runs: &[StoredRun], format: Format, metrics: &[Metric]) -> Vec<ExportFile> {
    let each =
        |one: fn(&StoredRun, &[Metric]) -> Vec<ExportFile>| runs.iter().flat_map(|run| one(run, metrics)).collect();
    match format {
        Format::Hlog => runs.iter().flat_map(histograms::hlog).collect(),
        Format::Hgrm => runs.iter().flat_map(histograms::hgrm).collect(),
        Format::Csv => tables::csv(runs, metrics),
        Format::Json => vec![whole(runs)],
        Format::Benchstat => each(benchstat::benchstat),
        Format::Bencher => each(dashboards::bencher),
        Format::GithubAction => each(dashboards::github_action),
        Format::Otava if runs.is_empty() => Vec::new(),
        Format::Otava => otava::History::of(runs, metrics).documents(),
        Format::Prometheus => each(prometheus::prometheus),
    }
}

/// Returns notes on runs that the files leave out.
fn notes(runs: &[StoredRun], format: Format, metrics: &[Metric]) -> Vec<String> {
    let mut notes = if format == Format::Otava { otava::History::of(runs, metrics).notes() } else { Vec::new() };
    for run in runs.iter().filter(|run| acknowledges_early(run.points.values().flatten())) {
        notes.push(format!(
            "{} has points whose system acknowledged writes before replicating or syncing them; its report names them",
            run.path.display()
        ));
    }
    notes
}

/// Returns a document with the manifests and result lines of all runs.
fn whole(runs: &[StoredRun]) -> ExportFile {
    let run = |run: &StoredRun| {
        let points: Vec<&Json> = run.points.values().flatten().collect();
        json!({"run": run.path.display().to_string(), "manifest": run.manifest, "points": points})
    };
    let document = json!({"schema": EXPORT_SCHEMA, "runs": runs.iter().map(run).collect::<Vec<_>>()});
    ExportFile::new("run.json", format!("{document}\n"))
}
