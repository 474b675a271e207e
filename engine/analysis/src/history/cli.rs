//! Command `quorumbench history`: shows a metric over commits, and judges the newest run.

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::Args;
use quorumbench_config::text::console::{CommandError, print};
use quorumbench_config::text::shortened;
use quorumbench_config::text::terminal::{self, visible, wrap};
use quorumbench_harness::results::{RESULTS, StoredRun};
use serde_json::{Value as Json, json};

use super::draft::Criteria;
use super::imported::{self, is_imported, read_runs};
use super::markdown::markdown;
use super::series::Series;
use super::tracking::Tracking;
use super::verdict::{Change, SeriesVerdict, Tracked};
use super::words::is_in_action;
use crate::compare::cli::metric;
use crate::compare::judgement::usual_metrics;
use crate::compare::statistics::median;
use crate::lists::{bounds, listed};
use crate::runs;
use crate::thresholds::Threshold;
use crate::verdict::{FailOn, Verdict};
use quorumbench_config::spec::metrics::Metric;

/// The version of `history --json`.
pub(crate) const HISTORY_SCHEMA: &str = "quorumbench.history/1";

/// Draws metrics over many runs, says where they changed, and judges the newest run.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct HistoryArgs {
    /// Runs, folders that contain them, or a data.js of github-action-benchmark
    #[arg(value_name = "DIR", default_value = RESULTS)]
    folders: Vec<PathBuf>,
    /// A metric to draw and judge; may be given several times [default: those that `compare` judges]
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// Tolerated change. Give it again for a metric, a benchmark or a setting, as in p99=20% or replicas=5,p99=30%
    /// [default: 5%, 1% for instructions, or twice the noise of a series if that is more]
    #[arg(long, value_name = "[WHAT=]PERCENT", value_parser = Threshold::parse)]
    threshold: Vec<Threshold>,
    #[command(flatten)]
    options: TrackingArgs,
    /// With `inconclusive`, the newest run is undecided unless every series is steady or worse
    #[arg(long, value_name = "RESULT", default_value = "worse")]
    fail_on: FailOn,
    /// Prints one JSON document instead
    #[arg(long, conflicts_with = "markdown")]
    json: bool,
    /// Prints a summary for a job's page
    #[arg(long)]
    markdown: bool,
    /// Puts runs of different machines or builds into one series
    #[arg(long)]
    across_hosts: bool,
}

/// Options that apply only to many runs.
#[derive(Debug, Default, Args)]
pub(crate) struct TrackingArgs {
    /// Accepts all changes up to a run, named by its commit or its start time: later runs are compared with its level
    #[arg(long, value_name = "COMMIT", value_delimiter = ',')]
    accept: Vec<String>,
    /// The chance that noise alone makes the next run of an experiment worse, in any of its series [default: 0.01]
    #[arg(long, value_name = "P", value_parser = chance)]
    significance: Option<f64>,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench history results
  quorumbench history results --accept 3f9c2e1
  quorumbench history results --metric p99.9 --metric cpu --markdown
  quorumbench history results --json | jq '.series[].changes'
  quorumbench history dev/bench/data.js
  quorumbench report results

A run is one value: the median over its repetitions, or the sum of a count such as errors. Each series is divided into
levels and drifts, apart from outliers. The newest run is worse if its level is worse than the best steady one, and stays
so until the change is undone or accepted. Where repetitions agree on a count of instructions, each step of more than 1 %
is a change.

Exit codes: 0 the newest run passed, 1 it cannot be read, 2 bad usage, 3 it is worse, 5 it violates safety, 6 it is undecided";

impl HistoryArgs {
    pub fn execute(&self) -> Result<u8, CommandError> {
        let mut notes = Vec::new();
        let runs = read_runs(&self.folders, &mut notes)?;
        if runs.is_empty() {
            let folders = listed(&self.folders, |folder| folder.display().to_string(), ", ");
            notes.insert(0, format!("there are no runs in {folders}: {}", runs::REMEDY));
            return Err(CommandError::failed(notes.join("\nnote: ")));
        }
        if let Some(newest) = runs::unread_later(&self.folders, &runs) {
            notes.insert(0, format!("the newest run, {}, has no results to judge; measure again", newest.display()));
            return Err(CommandError::failed(notes.join("\nnote: ")));
        }
        if !self.metrics.is_empty() && runs.iter().any(is_imported) {
            notes.push("imported benchmarks have metrics of their own; leave --metric out to see them".into());
        }
        let criteria = self.options.criteria(&runs, &self.metrics, &self.threshold, self.across_hosts)?;
        let tracking = Tracking::of(runs, &criteria, notes);
        if tracking.series.is_empty() && tracking.begun == 0 {
            let metrics = listed(&self.metrics, |metric| metric.name.to_owned(), ", ");
            let metrics = if metrics.is_empty() { "the default metrics" } else { &metrics };
            return Err(CommandError::usage(format!(
                "the newest run has none of {metrics}: choose others by --metric"
            )));
        }
        let verdict = tracking.verdict(self.fail_on);
        let text = match (self.json, self.markdown) {
            (true, _) => format!("{}\n", document(&tracking, &verdict)),
            (_, true) => markdown(&tracking, &verdict),
            _ => text(&tracking, &verdict),
        };
        Ok(verdict.and_printed(print(&text)).exit_code())
    }
}

impl TrackingArgs {
    pub(crate) fn is_given(&self) -> bool {
        !self.accept.is_empty() || self.significance.is_some()
    }

    /// Returns the criteria for some runs. Without `metrics`, the usual ones are tracked.
    pub(crate) fn criteria(
        &self,
        runs: &[StoredRun],
        metrics: &[Metric],
        thresholds: &[Threshold],
        across_hosts: bool,
    ) -> Result<Criteria, CommandError> {
        let mut metrics = metrics.to_vec();
        if metrics.is_empty() {
            metrics = usual_metrics(runs, false);
            if runs.iter().any(is_imported) {
                metrics.extend(imported::METRICS);
            }
        }
        let names = self.accept.iter().map(|name| name.trim()).filter(|name| !name.is_empty());
        let accepted: Vec<usize> = names.map(|name| number_of(runs, name)).collect::<Result<_, _>>()?;
        let metrics = Metric::with_roles(&metrics);
        Threshold::check(thresholds, runs, &metrics).map_err(CommandError::usage)?;
        Ok(Criteria {
            metrics,
            significance: self.significance.unwrap_or(SIGNIFICANCE),
            thresholds: thresholds.to_vec(),
            across_hosts,
            accepted: accepted.into_iter().max(),
        })
    }
}

const SIGNIFICANCE: f64 = 0.01;

/// Returns the number of the first run that has this commit or start time.
fn number_of(runs: &[StoredRun], name: &str) -> Result<usize, CommandError> {
    let begins = |long: &str, short: &str| {
        short.len() >= MIN_ABBREVIATION && long.get(..short.len()).is_some_and(|it| it.eq_ignore_ascii_case(short))
    };
    let is_named =
        |run: &StoredRun| begins(&run.commit, name) || begins(name, &run.commit) || begins(run.started(), name);
    let exact = runs.iter().position(|run| run.commit == name);
    exact.or_else(|| runs.iter().position(is_named)).ok_or_else(|| {
        let name = visible(&shortened(&name));
        let source = if is_in_action() { "the input accept:" } else { "--accept" };
        CommandError::usage(format!(
            "{source} {name}: no run has this commit or start time; name one that `history` shows"
        ))
    })
}

/// Fewest characters that stand for a longer commit, as in git.
const MIN_ABBREVIATION: usize = 7;

/// Formats the history for a terminal.
fn text(tracking: &Tracking, verdict: &Verdict) -> String {
    let mut lines = Vec::new();
    for tracked in &tracking.series {
        let series = &tracked.series;
        lines.extend([String::new(), format!("{} {}  {}", series.name, series.point_text(), series.metric.label())]);
        let runs = series.values.len();
        let (first, last) = (&series.values[0], &series.values[runs - 1]);
        let now = tracked.last_text();
        let when = if tracked.has_ended { "last" } else { "now" };
        let ratio = tracked.ratios.last().filter(|ratio| ratio.is_finite());
        let ratio = ratio.map(|ratio| format!(", {ratio:.3}x the reference")).unwrap_or_default();
        lines.push(format!(
            "  {}  {runs} runs, {} to {}, {when} {now}{ratio}",
            spark(series),
            first.started,
            last.started
        ));
        lines.extend(tracked.changes.iter().map(|change| format!("  {}", tracked.change_text(change))));
    }
    lines.push(String::new());
    lines.extend(tracking.notes.iter().map(|note| format!("note: {note}")));
    lines.push(tracking.headline());
    lines.extend(tracking.findings().iter().map(|finding| format!("  {finding}")));
    let changed = tracking.series.iter().filter(|tracked| !tracked.changes.is_empty()).count();
    lines.push(format!("{changed} of {} series changed", tracking.series.len()));
    lines.push(format!("Verdict: {verdict}"));
    let width = terminal::line_width(io::stdout().is_terminal());
    lines.iter().map(|line| wrap(&visible(line), width, "    ") + "\n").collect()
}

/// Draws a character for each value, or for several values of a long series, and `|` before each change.
fn spark(series: &Series) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let [low, high] = bounds(series.values.iter().map(|value| value.value));
    let bar = |value: f64| match (value - low) / (high - low) {
        share if share.is_finite() => BARS[(share * 7.0).round() as usize],
        _ => BARS[3],
    };
    let per_bar = series.values.len().div_ceil(MAX_BARS);
    let bars = |stretch: Vec<f64>| stretch.chunks(per_bar).map(median).map(bar).collect();
    series.stretches().map(bars).collect::<Vec<String>>().join("|")
}

/// Approximate length of a drawn series in characters.
const MAX_BARS: usize = 60;

fn document(tracking: &Tracking, verdict: &Verdict) -> Json {
    let series = |tracked: &Tracked| {
        let Series { name, point, metric, values, .. } = &tracked.series;
        let change = |change: &Change| {
            let Change { at, until, from, to, is_better } = *change;
            json!({
                "at": at, "last_commit_before": values[at - 1].commit, "commit": values[at].commit, "drifts_until": until,
                "from": from, "to": to, "ratio": to / from, "better": is_better,
                "commit_at_both_levels": tracked.commit_at_both_levels(change),
            })
        };
        json!({
            "name": name,
            "point": point,
            "metric": metric.name,
            "values": values,
            "changes": tracked.changes.iter().map(change).collect::<Vec<_>>(),
            "ratios": tracked.ratios,
            "lower_bounds": (0..values.len()).filter(|&at| tracked.lower_bounds[at]).collect::<Vec<_>>(),
            "ended": tracked.has_ended,
            "blamed_commit": tracked.blamed().filter(|_| tracked.blames_commit()).map(|at| &values[at].commit),
            "verdict": tracked.verdict.map(SeriesVerdict::name),
            "reference": if let Some(SeriesVerdict::Worse { reference }) = tracked.verdict { Some(reference) } else { None },
        })
    };
    let mut document = json!({
        "schema": HISTORY_SCHEMA,
        "series": tracking.series.iter().map(series).collect::<Vec<_>>(),
        "notes": tracking.notes,
        "reference_commit": tracking.reference_commit,
        "regressed": tracking.has_regressed(),
        "inconclusive": tracking.is_inconclusive(),
    });
    verdict.add_to(&mut document);
    document
}

fn chance(text: &str) -> Result<f64, String> {
    let chance = text.parse().ok().filter(|chance| (0.001..=0.5).contains(chance));
    chance.ok_or_else(|| "must be a probability from 0.001 to 0.5".into())
}
