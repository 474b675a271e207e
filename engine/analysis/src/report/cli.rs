//! Command `quorumbench report`: draws stored runs.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::Args;
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::text::console::{CommandError, note, print};
use quorumbench_config::text::files::MAX_RECORD;
use quorumbench_config::text::terminal::visible;
use quorumbench_harness::results::store::check_replaceable;
use quorumbench_harness::results::{self, RESULTS, StoredRun, latest_runs, runs_in};
use serde_json::json;
use sha2::{Digest as _, Sha256};

use super::{Report, choice, svg};
use crate::compare::cli::metric;
use crate::compare::judgement::{AcrossSettings, Request};
use crate::history::cli::TrackingArgs;
use crate::lists::{distinct, listed};
use crate::points::{LABEL, run_names};
use crate::thresholds::Threshold;
use quorumbench_config::spec::metrics::Metric;

/// The version of `report --json`.
pub(crate) const REPORT_FILES_SCHEMA: &str = "quorumbench.report-files/1";

/// Returns the path of the report for the run in the folder `run`.
pub fn report_in(run: &Path) -> PathBuf {
    run.join("report.html")
}

/// Draws a run, a comparison of two, the history of many, or a search, as one HTML file that needs no network.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct ReportArgs {
    /// Runs, folders that contain them, or the folder of a search; NAME=RUN with --side-by-side [default: the latest in
    /// `results`]
    #[arg(value_name = "RUN")]
    runs: Vec<PathBuf>,
    /// Writes the page here [default: report.html in the first RUN's folder, or beside it if it is a file]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Also writes the charts that the page opens with, up to ten, as SVG files into this folder, replacing those of an earlier report
    #[arg(long, value_name = "DIR")]
    svg: Option<PathBuf>,
    /// With --svg, also writes the charts that the page folds or filters
    #[arg(long, requires = "svg")]
    all_charts: bool,
    /// A metric to judge, as in `compare` and `history`; may be given several times
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// Tolerated change, as in `compare` and `history`
    #[arg(long, value_name = "[WHAT=]PERCENT", value_parser = Threshold::parse)]
    threshold: Vec<Threshold>,
    /// Judges runs even if their machines or builds differ
    #[arg(long)]
    across_hosts: bool,
    #[command(flatten)]
    tracking: TrackingArgs,
    /// Shows several runs side by side with their answers, and judges none
    #[arg(long, conflicts_with_all = ["metrics", "threshold", "across_hosts", "accept", "significance"])]
    side_by_side: bool,
    /// Prints the findings in Markdown, for a pull request or a wiki, and writes no page
    #[arg(long, conflicts_with_all = ["out", "svg", "json"])]
    markdown: bool,
    /// Prints what was written as one JSON document
    #[arg(long)]
    json: bool,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench report
  quorumbench report results/20261120T101500Z-peak
  quorumbench report BEFORE AFTER --out before-after.html
  quorumbench report --side-by-side ssd=RUN nvme=OTHER_RUN
  quorumbench report results --out history.html
  quorumbench report results/20261120T101500Z-peak --svg charts
  quorumbench report --markdown > findings.md

`run`, `measure` and `tune` write their own reports.";

impl ReportArgs {
    /// `of_search` returns the page of a search's folder, and `None` for other folders.
    pub fn execute(&self, of_search: fn(&Path) -> Option<Result<Report, CommandError>>) -> Result<u8, CommandError> {
        let given = if self.runs.is_empty() { vec![latest()?] } else { self.runs.clone() };
        let (names, runs): (Vec<_>, Vec<_>) = given.iter().map(|path| split_name(path)).unzip();
        if names.iter().any(Option::is_some) && !self.side_by_side {
            return Err(CommandError::usage("runs take names, as in NAME=RUN, only with --side-by-side"));
        }
        let folder = runs[0].parent().filter(|_| runs[0].is_file()).unwrap_or(&runs[0]);
        let page = self.out.clone().unwrap_or_else(|| report_in(folder));
        let request = Request {
            metrics: self.metrics.clone(),
            thresholds: self.threshold.clone(),
            across_hosts: self.across_hosts,
            partial: true,
            across_settings: AcrossSettings::Related,
        };
        let judges =
            !self.metrics.is_empty() || !self.threshold.is_empty() || self.across_hosts || self.tracking.is_given();
        let report = match runs.iter().find_map(|path| of_search(path)) {
            Some(_) if runs.len() > 1 || judges => {
                return Err(CommandError::usage(
                    "a search has a page of its own: name only its folder, --out and --svg",
                ));
            }
            Some(report) => report?,
            None if self.side_by_side => choice::side_by_side(&runs, &read_named(&runs, &names)?)?,
            None => choice::report(&runs, &request, &self.tracking)?,
        };
        if self.markdown {
            let why = "--markdown prints the findings of one run, of a search, or with --side-by-side of several runs; \
                       `compare` and `history` have a --markdown of their own";
            return Ok(print(&report.markdown().ok_or_else(|| CommandError::usage(why))?));
        }
        store(&report, &page)?;
        let (mut charts, mut removed) = (Vec::new(), Vec::new());
        if let Some(folder) = &self.svg {
            charts = write_charts(if self.all_charts { report.charts() } else { report.first_charts() }, folder)?;
            removed = remove_stale(&charts, folder)?;
        }
        if self.json {
            let path = |path: &PathBuf| path.display().to_string();
            let document = json!({
                "schema": REPORT_FILES_SCHEMA,
                "page": path(&page),
                "partial": report.is_partial,
                "charts": charts.iter().map(path).collect::<Vec<_>>(),
                "removed": removed.iter().map(path).collect::<Vec<_>>(),
            });
            return Ok(print(&format!("{document}\n")));
        }
        let mut text = format!("Report: {}\n", page.display());
        for chart in &charts {
            let _ = writeln!(text, "Chart: {}", chart.display());
        }
        for chart in &removed {
            let _ = writeln!(text, "Removed charts of an earlier report: {}", chart.display());
        }
        Ok(print(&text))
    }
}

/// Splits `NAME=RUN`, unless a file or folder has that whole name.
fn split_name(path: &Path) -> (Option<&str>, PathBuf) {
    let text = path.to_str().filter(|_| !path.exists()).unwrap_or_default();
    let mut splits = text.match_indices('=').map(|(at, _)| (&text[..at], Path::new(&text[at + 1..])));
    let named = splits.find(|(name, run)| !name.is_empty() && run.exists());
    named.map_or_else(|| (None, path.to_owned()), |(name, run)| (Some(name), run.to_owned()))
}

/// Reads the runs in some folders, and gives them these names.
fn read_named(paths: &[PathBuf], names: &[Option<&str>]) -> Result<Vec<StoredRun>, CommandError> {
    let mut runs = StoredRun::read_all(&runs_in(paths))?;
    for (path, name) in paths.iter().zip(names).filter_map(|(path, name)| Some((path, visible((*name)?)))) {
        let own = runs_in(std::slice::from_ref(path));
        let (Some(run), 1) = (runs.iter_mut().find(|run| own.contains(&run.path)), own.len()) else {
            return Err(CommandError::usage(format!(
                "{name} must name one run, and {} has {}",
                path.display(),
                own.len()
            )));
        };
        run.manifest[LABEL] = name.into();
    }
    if distinct(run_names(&runs)).len() < runs.len() && names.iter().any(Option::is_some) {
        return Err(CommandError::usage("two runs have the same name: give each its own"));
    }
    Ok(runs)
}

fn latest() -> Result<PathBuf, CommandError> {
    let none = || CommandError::usage(format!("there is no run in `{RESULTS}`: name one, as in `report RUN`"));
    latest_runs(Path::new(RESULTS)).next().map(|run| run.path).ok_or_else(none)
}

/// Writes the report of a run, or of two interleaved ones as `request` compares them, into their folder.
pub fn write(folder: &Path, request: &Request) -> Result<(), CommandError> {
    store(&choice::report(&[folder.to_owned()], request, &TrackingArgs::default())?, &report_in(folder))
}

/// Writes a report to the file `page`, and prints its notes.
pub fn store(report: &Report, page: &Path) -> Result<(), CommandError> {
    report.notes.iter().for_each(|line| note(&format!("note: {line}")));
    report.write(page).map_err(failed(page))
}

/// Writes each chart to a file in `folder`, which is created if it is missing. Writes none if a file of the user is in the way.
fn write_charts(charts: Vec<(String, String)>, folder: &Path) -> Result<Vec<PathBuf>, CommandError> {
    fs::create_dir_all(folder).map_err(failed(folder))?;
    let charts: Vec<(PathBuf, String)> =
        charts.into_iter().map(|(name, svg)| (folder.join(format!("{name}.svg")), svg)).collect();
    for (path, _) in &charts {
        // A chart of ours may lack the signature.
        let is_own = |file: &[u8]| is_signed(path, file) || str::from_utf8(file).is_ok_and(svg::is_sheet);
        check_replaceable(path, &is_own).map_err(failed(path))?;
    }
    for (path, svg) in &charts {
        let signed = svg.clone() + &signature(path, svg.as_bytes());
        results::replace(path, signed.as_bytes()).map_err(failed(path))?;
    }
    Ok(charts.into_iter().map(|(path, _)| path).collect())
}

/// Removes charts of earlier reports that this one does not have, and returns their paths.
fn remove_stale(charts: &[PathBuf], folder: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let mut stale = Vec::new();
    for entry in fs::read_dir(folder).map_err(failed(folder))? {
        let path = entry.map_err(failed(folder))?.path();
        let is_image = path.extension().is_some_and(|end| end == "svg") && path.is_file() && !path.is_symlink();
        if is_image && !charts.contains(&path) && MAX_RECORD.read(&path).is_ok_and(|file| is_signed(&path, &file)) {
            fs::remove_file(&path).map_err(failed(&path))?;
            stale.push(path);
        }
    }
    stale.shared_sort();
    Ok(stale)
}

/// Returns the last line of a chart's file. It depends on name and content, since a renamed or edited chart is the user's.
fn signature(path: &Path, svg: &[u8]) -> String {
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    let digest = Sha256::new().chain_update(name).chain_update(svg).finalize();
    format!("<!-- quorumbench {} -->\n", listed(&digest[..8], |byte| format!("{byte:02x}"), ""))
}

fn is_signed(path: &Path, file: &[u8]) -> bool {
    let (svg, last_line) = file.split_at(file.len().saturating_sub(signature(path, &[]).len()));
    last_line == signature(path, svg).as_bytes()
}

fn failed(path: &Path) -> impl FnOnce(io::Error) -> CommandError + use<> {
    let path = path.display().to_string();
    move |error| CommandError::failed(format!("cannot write {path}: {error}; choose another place with --out or --svg"))
}
