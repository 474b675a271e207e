//! Command `quorumbench history`: shows a metric over commits.

use std::fmt::Write as _;
use std::path::PathBuf;

use clap::Args;
use serde_json::{Value as Json, json};

use super::{RunHistory, Series, runs};
use crate::analysis::compare::Metric;
use crate::analysis::compare::cli::metric;
use crate::analysis::compare::statistics::median;
use crate::analysis::lists::bounds;
use crate::figures::RESULT_KINDS;
use crate::text::console::{Failure, print};
use crate::text::joined;

/// The version of `history --json`.
pub const HISTORY_SCHEMA: &str = "quorumbench.history/1";

/// Draws metrics over the runs in a folder, from the oldest to the newest, and says where they changed.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct HistoryArgs {
    /// The folder that contains the runs' folders
    #[arg(value_name = "DIR", default_value = "results")]
    folder: PathBuf,
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric, help = metric_help())]
    metrics: Vec<Metric>,
    /// Significance level: the probability that one test mistakes noise for a change
    #[arg(long, value_name = "P", default_value_t = 0.01, value_parser = chance)]
    significance: f64,
    /// Prints one JSON document instead
    #[arg(long)]
    json: bool,
    /// Puts runs of different machines or builds into one series
    #[arg(long)]
    across_hosts: bool,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench history results
  quorumbench history results --metric p99.9 --metric cpu
  quorumbench history results --json | jq '.series[].changes'

A run is one value: the median over its repetitions, or the sum of a count such as errors. Changes are found by e-divisive means (Matteson and James 2014):
it splits the series where the two parts differ most, and tests that split against 1,000 random permutations. Where
repetitions agree on a count of instructions, each step of more than 1 % is a change.";

fn metric_help() -> String {
    let defaults = RESULT_KINDS.iter().map(|kind| format!("{} for {}", joined(kind.history, "and"), kind.subject));
    format!("A metric to draw; may be given several times [default: {}]", defaults.collect::<Vec<_>>().join("; "))
}

impl HistoryArgs {
    pub(crate) fn execute(&self) -> Result<u8, Failure> {
        let by_default =
            || RESULT_KINDS.iter().flat_map(|kind| kind.history).filter_map(|name| Metric::named(name)).collect();
        let metrics = if self.metrics.is_empty() { by_default() } else { self.metrics.clone() };
        let metrics = Metric::with_roles(&metrics);
        let folder = self.folder.display();
        let mut notes = Vec::new();
        let remedy = "name the folder that contains the runs";
        let runs = runs(&self.folder, &mut notes)
            .map_err(|error| Failure::failed(format!("cannot read {folder}: {error}; {remedy}")))?;
        if runs.is_empty() && !self.json {
            notes.insert(0, format!("there are no runs in {folder}: {remedy}"));
            return Err(Failure::failed(notes.join("\nnote: ")));
        }
        let history = RunHistory::of(runs, &metrics, self.significance, self.across_hosts, notes);
        Ok(print(&if self.json { format!("{}\n", document(&history)) } else { text(&history) }))
    }
}

/// Formats the history for a terminal.
fn text(history: &RunHistory) -> String {
    let mut text = String::new();
    for series in &history.series {
        let point: Vec<String> = series.point.iter().map(|(axis, value)| format!("{axis}={value}")).collect();
        let _ = writeln!(text, "\n{} {}  {}", series.name, point.join("/"), series.metric.name);
        let runs = series.values.len();
        let (first, last) = (&series.values[0], &series.values[runs - 1]);
        let now = series.metric.text(last.value);
        let _ = writeln!(text, "  {}  {runs} runs, {} to {}, now {now}", spark(series), first.started, last.started);
        for change in change_texts(series) {
            let _ = writeln!(text, "  {change}");
        }
    }
    text.push('\n');
    for note in &history.notes {
        let _ = writeln!(text, "note: {note}");
    }
    let changed = history.series.iter().filter(|series| !series.changes.is_empty()).count();
    let _ = writeln!(text, "{changed} of {} series changed", history.series.len());
    text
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

/// Describes each change: its run and commit, both levels, and whether the new one is better.
fn change_texts(series: &Series) -> impl Iterator<Item = String> {
    series.shifts().into_iter().map(|shift| {
        let at = &series.values[shift.at];
        let commit = if at.commit.is_empty() { String::new() } else { format!(" commit {}", at.commit) };
        let [from, to] = [shift.from, shift.to].map(|value| series.metric.text(value));
        let percent = (shift.ratio() - 1.0) * 100.0;
        let percent = if percent.is_finite() { format!(" ({percent:+.1} %)") } else { String::new() };
        let verdict = if shift.better { "better" } else { "worse" };
        let before = &series.values[shift.at - 1].commit;
        let suspects = if before.is_empty() || *before == at.commit {
            String::new()
        } else {
            format!("; the previous run was of {before}")
        };
        format!("{verdict} from {}{commit}: {from} to {to}{percent}{suspects}", at.started)
    })
}

fn document(history: &RunHistory) -> Json {
    let series = history.series.iter().map(|series| {
        let changes = series.shifts().into_iter().map(|shift| {
            let (at, commit) = (shift.at, &series.values[shift.at].commit);
            let (from, to, ratio, better) = (shift.from, shift.to, shift.ratio(), shift.better);
            let last = &series.values[at - 1].commit;
            json!({"at": at, "last_commit_before": last, "commit": commit, "from": from, "to": to, "ratio": ratio, "better": better})
        });
        json!({
            "name": series.name,
            "point": series.point,
            "metric": series.metric.name,
            "values": series.values,
            "changes": changes.collect::<Vec<_>>(),
        })
    });
    json!({"schema": HISTORY_SCHEMA, "series": series.collect::<Vec<_>>(), "notes": history.notes})
}

fn chance(text: &str) -> Result<f64, String> {
    let chance = text.parse().ok().filter(|chance| (0.001..=0.5).contains(chance));
    chance.ok_or_else(|| "must be a probability from 0.001 to 0.5".into())
}
