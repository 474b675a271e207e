//! Command `quorumbench export`: writes runs in the format of another tool.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum as _};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::console::{CommandError, note, print_data};
use quorumbench_harness::results::store::check_replaceable;
use quorumbench_harness::results::{self, StoredRun, replace};

use super::document::ExportFile;
use super::tables::wide_of;
use super::{EXPORT_SCHEMA, Format, export_of, notes};
use crate::compare::cli::metric;

/// Writes a run in the format of another tool.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct ExportArgs {
    /// The folder of a run; csv, json and otava take several. From a run with --interleave, the other formats export
    /// only the new build
    #[arg(required = true, value_name = "RUN")]
    runs: Vec<PathBuf>,
    /// The output format
    #[arg(long, value_enum)]
    format: Format,
    /// Writes csv with one line per point, with the metrics as columns, for spreadsheets and data frames
    #[arg(long)]
    wide: bool,
    /// A metric to export; may be given several times [default: all for csv and prometheus, and otherwise those that
    /// `quorumbench list metrics` marks]
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// The output file, or folder for hgrm and github-action [default: standard output]
    #[arg(long, value_name = "PATH")]
    out: Option<PathBuf>,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench export results/20261120T101500Z-peak --format csv > peak.csv
  quorumbench export RUN --format csv --wide > table.csv
  quorumbench export RUN --format benchstat > new.txt
  quorumbench export RUN --format hgrm --out percentiles/
  quorumbench export results/*-regression --format otava --out history.csv

hgrm writes a file for each point and repetition. github-action writes two files: one for metrics where smaller is
better, and one for those where bigger is better.";

impl ExportArgs {
    pub fn execute(&self) -> Result<u8, CommandError> {
        if self.runs.len() > 1 && !self.format.takes_several() {
            return Err(CommandError::usage("this format takes one run: export one RUN at a time"));
        }
        if self.wide && self.format != Format::Csv {
            return Err(CommandError::usage("--wide needs --format csv"));
        }
        if !self.metrics.is_empty() && matches!(self.format, Format::Hlog | Format::Hgrm | Format::Json) {
            return Err(CommandError::usage(
                "this format exports whole results, not single metrics: leave --metric out",
            ));
        }
        let named = Metric::all().filter(|metric| self.metrics.contains(metric));
        let named =
            named.chain(self.metrics.iter().copied().filter(|metric| !Metric::all().any(|each| each == *metric)));
        let mut paths = results::runs_in(&self.runs);
        if !self.format.takes_several() {
            // An interleaved run is represented by its new build.
            paths.drain(..paths.len() - 1);
        }
        let mut runs = StoredRun::read_all(&paths)?;
        runs.shared_sort_by(|one, other| one.started().cmp(other.started()));
        if self.format == Format::Otava {
            // Links to a run and copies of it are skipped.
            runs.dedup_by(|one, other| one.manifest == other.manifest && one.points == other.points);
            one_experiment(&runs)?;
        }
        let metrics = if self.metrics.is_empty() { self.format.usual_metrics(&runs) } else { named.collect() };
        let documents = if self.wide { wide_of(&runs, &metrics) } else { export_of(&runs, self.format, &metrics) };
        if !documents.is_empty() {
            notes(&runs, self.format, &metrics).iter().for_each(|line| note(&format!("note: {line}")));
        }
        match (&self.out, &documents[..]) {
            (_, []) if paths.len() > 1 => Err(CommandError::usage(
                "the runs have no common results that this format supports; choose another --format",
            )),
            (_, []) if !self.metrics.is_empty() => {
                Err(CommandError::usage("the run has none of the metrics that --metric names"))
            }
            (_, []) => {
                Err(CommandError::usage("the run has no results that this format supports; choose another --format"))
            }
            (Some(path), documents) => self.write(path, documents).map(|()| 0),
            (None, [only]) => Ok(print_data(&only.text)),
            (None, many) => Err(CommandError::usage(format!(
                "the export has {} files: name a folder for them with --out DIR",
                many.len()
            ))),
        }
    }

    /// Writes the files. Whether `path` is a file or a folder depends only on the format, never on the data.
    fn write(&self, path: &Path, documents: &[ExportFile]) -> Result<(), CommandError> {
        let wrong = |is, wanted| {
            Err(CommandError::usage(format!(
                "--out {}: the path is {is}, but this format needs {wanted}",
                path.display()
            )))
        };
        if !self.format.makes_several() {
            let to_file = |document| if path.is_dir() { wrong("a folder", "a file") } else { write(path, document) };
            return documents.iter().try_for_each(to_file);
        }
        if path.exists() && !path.is_dir() {
            return wrong("not a folder", "one");
        }
        fs::create_dir_all(path).map_err(|error| cannot_write(path, &error))?;
        documents.iter().try_for_each(|document| write(&path.join(&document.name), document))
    }
}

/// Fails if the runs belong to several experiments, whose points do not compare.
fn one_experiment(runs: &[StoredRun]) -> Result<(), CommandError> {
    let names: BTreeSet<&str> = runs.iter().map(StoredRun::name).collect();
    if names.len() < 2 {
        return Ok(());
    }
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    Err(CommandError::usage(format!("otava takes the runs of one experiment, but these belong to {names}")))
}

/// Writes a file atomically. It replaces only an earlier export.
fn write(path: &Path, document: &ExportFile) -> Result<(), CommandError> {
    let written = check_replaceable(path, &is_export).and_then(|()| replace(path, document.text.as_bytes()));
    written.map_err(|error| cannot_write(path, &error))
}

fn is_export(file: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(file) else { return false };
    Format::value_variants()
        .iter()
        .map(|&format| marks(format))
        .any(|[start, part]| text.starts_with(start) && text.contains(part))
}

/// Returns how each export in a format begins, and another text that it has. Other tools' formats leave no room for a signature.
const fn marks(format: Format) -> [&'static str; 2] {
    match format {
        Format::Hlog => ["#[Histogram log format version ", "/response,"],
        Format::Hgrm => ["       Value     Percentile TotalCount ", "#[Buckets = "],
        Format::Csv => ["run,name,commit,", ",repetition"],
        Format::Json => [r#"{"runs":["#, EXPORT_SCHEMA],
        Format::Benchstat => ["pkg: quorumbench/", "\nBenchmark"],
        Format::Bencher => ["{\n  \"", "\": {\n      \"lower_value\": "],
        Format::GithubAction => ["[\n  {\n    \"extra\": \"", " repetitions\",\n"],
        Format::Otava => ["time,commit,branch,", "\n"],
        Format::Prometheus => ["# HELP quorumbench_", "\n# TYPE quorumbench_"],
    }
}

fn cannot_write(path: &Path, error: &std::io::Error) -> CommandError {
    CommandError::failed(format!("cannot write {}: {error}", path.display()))
}
