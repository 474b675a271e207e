//! Command `quorumbench compare`: decides whether a new run is worse, for use in CI.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;
use quorumbench_config::spec::metric_help;
use quorumbench_config::text::console::{CommandError, note, print};
use quorumbench_config::text::terminal::{self, Column, visible, width, wrap};
use quorumbench_harness::results::{Coordinates, RESULTS, SIDES, StoredRun, latest_runs, runs_in};
use serde_json::json;

use super::gate::of_inconclusive_rows;
use super::judgement::{AcrossSettings, Judgement, Request};
use super::markdown::markdown;
use super::settings::Difference;
use super::words::{HEADINGS, axes, by_importance, cells_of, commits, needs, ratio, sentence, short_verdict, unseen};
use super::{CHANGED_DEFAULT, Comparison, ComparisonRow, ComparisonVerdict, Design};
use crate::lists::{grouped, listed};
use crate::runs;
use crate::thresholds::Threshold;
use crate::verdict::{FailOn, Verdict};
use quorumbench_config::spec::metrics::Metric;

/// The version of `compare --json`.
///
/// Beside the verdicts, the document has `differences` for the settings in which the runs differ, and `systems` for
/// each run's version and arguments. `detectable_change` is the smallest change that would be found four times out of
/// five. `lower_bound` and `changed_default` mark the rows that these affect.
pub(crate) const COMPARE_SCHEMA: &str = "quorumbench.compare/1";

/// Compares two runs point by point: old, new, their ratio with its 95 % interval, and whether that is better or worse.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub struct CompareArgs {
    /// The older run: a folder that `quorumbench run` made. A folder from --interleave contains both runs. In a
    /// folder with many, the latest is compared with the previous one of the same name [default: results]
    #[arg(value_name = "BASE")]
    base: Option<PathBuf>,
    /// The newer run
    #[arg(value_name = "NEW")]
    new: Option<PathBuf>,
    /// A metric to compare; may be given several times [default: those that `quorumbench list metrics` marks, those of
    /// the config's question, and any counts of errors, losses or violations that a run has]
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// Tolerated change: a smaller one counts as neither better nor worse. Give it again for a metric, a benchmark or a
    /// setting, as in p99=20% or replicas=5,p99=30% [default: 5%, and 1% for instructions]
    #[arg(long, value_name = "[WHAT=]PERCENT", value_parser = Threshold::parse)]
    threshold: Vec<Threshold>,
    /// Prints one JSON document instead of the table
    #[arg(long, conflicts_with = "markdown")]
    json: bool,
    /// Prints a table for a pull request's comment
    #[arg(long)]
    markdown: bool,
    /// Compares runs even if their machines or builds differ
    #[arg(long)]
    across_hosts: bool,
    /// Compares runs even if a key has another value in each [default: if BASE and NEW are named, without --fail-on]
    #[arg(long)]
    across_settings: bool,
    /// Compares what both runs have, even if the new one lacks points or metrics of the base
    #[arg(long)]
    partial: bool,
    /// With `inconclusive`, any inconclusive or doubtful row leaves the comparison undecided [default: worse]
    #[arg(long, value_name = "RESULT")]
    fail_on: Option<FailOn>,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench compare
  quorumbench compare BASE NEW
  quorumbench compare results/20261120T101500Z-peak-interleaved
  quorumbench compare BASE NEW --metric p99 --metric p99.9 --threshold 10%
  quorumbench compare BASE NEW --markdown > comment.md
  quorumbench compare BASE NEW --fail-on inconclusive

A point is worse if it meets three conditions: a Mann-Whitney test, exact and corrected over the table, says that it
differs (p < 0.05); the ratio of the medians is beyond the threshold; and its interval does not contain 1. It is `~` if
the interval lies within the threshold, and inconclusive otherwise. Runs from `run --interleave` are judged by pairs,
with the signed-rank test in place of Mann and Whitney's. A disturbance of the machine raises the threshold by what it
can explain; rows within that are doubtful. Counts of instructions need no repetitions, and `--metric instructions`
compares those of each role too.

Exit codes: 0 passed, 1 a run cannot be read, 2 the runs do not compare, 3 something is worse, 5 a run violates safety,
6 undecided: a row cannot rule out a value twice as bad, or a check gave no evidence";

/// Prints the comparison of two runs, and returns its verdict.
pub fn gate([base, new]: &[StoredRun; 2], request: &Request, fail_on: FailOn) -> Result<Verdict, CommandError> {
    conclude(base, new, request, fail_on, text)
}

impl CompareArgs {
    pub fn execute(&self) -> Result<u8, CommandError> {
        let paths = match (&self.base, &self.new) {
            (None, _) => latest_pair()?,
            (Some(folder), None) if runs::holds_many(folder) => last_two(folder)?,
            (Some(base), new) => [base].into_iter().chain(new).cloned().collect(),
        };
        let paths = runs_in(&paths);
        let [base, new] = &paths[..] else {
            return Err(CommandError::usage(match paths.len() {
                1 => "the new run is missing: quorumbench compare BASE NEW".into(),
                count => format!(
                    "the paths contain {count} runs, but compare takes two: name the base or new folder of an \
                     interleaved run"
                ),
            }));
        };
        let across_settings = match (self.across_settings, &self.new, self.fail_on) {
            (true, ..) => AcrossSettings::All,
            (_, Some(_), None) => AcrossSettings::Related,
            _ => AcrossSettings::None,
        };
        let Self { across_hosts, partial, .. } = *self;
        let request = Request {
            metrics: self.metrics.clone(),
            thresholds: self.threshold.clone(),
            across_hosts,
            partial,
            across_settings,
        };
        let format = match (self.json, self.markdown) {
            (true, _) => json_text,
            (_, true) => markdown,
            _ => text,
        };
        let fail_on = self.fail_on.unwrap_or_default();
        Ok(conclude(&StoredRun::read(base)?, &StoredRun::read(new)?, &request, fail_on, format)?.exit_code())
    }
}

/// Prints a comparison in a format, and returns its verdict.
fn conclude(
    base: &StoredRun,
    new: &StoredRun,
    request: &Request,
    fail_on: FailOn,
    format: fn(&Judgement, &StoredRun, &StoredRun) -> String,
) -> Result<Verdict, CommandError> {
    let mut judgement = request.judge(base, new).map_err(CommandError::usage)?;
    if fail_on == FailOn::Inconclusive {
        judgement.verdict = judgement.verdict.and(of_inconclusive_rows(&judgement.comparison));
    }
    let printed = print(&format(&judgement, base, new));
    Ok(judgement.verdict.and_printed(printed))
}

/// Returns the newest run in a folder after its base, or else the one before it with the same name, and says which they are.
fn last_two(folder: &Path) -> Result<Vec<PathBuf>, CommandError> {
    let lacking = |what: String| CommandError::usage(format!("there is {what} in {}: {NAME_TWO}", folder.display()));
    let mut notes = Vec::new();
    let mut runs = runs::read(&[folder.to_owned()], &mut notes)?;
    notes.iter().for_each(|line| note(&format!("note: {line}")));
    let new = runs.pop().ok_or_else(|| lacking("no run".into()))?;
    let interleaved = new.path.ends_with(SIDES[1]).then(|| new.path.with_file_name(SIDES[0]));
    let earlier = || runs.into_iter().rfind(|run| run.name() == new.name()).map(|run| run.path);
    let base = interleaved.filter(|base| base.is_dir()).or_else(earlier);
    let base = base.ok_or_else(|| lacking(format!("only one run of {}", new.name())))?;
    note(&format!("comparing {} and {}", base.display(), new.path.display()));
    Ok(vec![base, new.path])
}

const NAME_TWO: &str = "name two, as in `compare BASE NEW`";

/// Returns the latest run after the one before it with the same name, or alone if it holds two, and says which they are.
fn latest_pair() -> Result<Vec<PathBuf>, CommandError> {
    let lacking = |what: String| CommandError::usage(format!("there is {what} in `{RESULTS}`: {NAME_TWO}"));
    let mut runs = latest_runs(Path::new(RESULTS));
    let new = runs.next().ok_or_else(|| lacking("no run".into()))?;
    let mut paths = vec![new.path];
    if !new.is_pair {
        let base = runs.find(|run| run.name == new.name && !run.is_pair);
        paths.insert(0, base.ok_or_else(|| lacking(format!("only one run of {}", new.name)))?.path);
    }
    note(&format!("comparing {}", listed(&paths, |path| path.display().to_string(), " and ")));
    Ok(paths)
}

/// Formats the comparison for a terminal.
fn text(judgement: &Judgement, base: &StoredRun, new: &StoredRun) -> String {
    let (comparison, width) = (&judgement.for_people(), width());
    let mut lines: Vec<String> = comparison.notes.iter().map(|note| format!("note: {note}")).collect();
    lines.extend(needs(comparison));
    let mut warned: BTreeSet<&str> = comparison.rows.iter().flat_map(|row| &row.warned).map(String::as_str).collect();
    warned.remove(CHANGED_DEFAULT);
    if !warned.is_empty() {
        lines.push(format!("warned: the runs have the warnings {}", Vec::from_iter(warned).join(", ")));
    }
    lines.push(sentence(comparison));
    lines.extend(unseen(comparison));
    let wrapped = |line: String| wrap(&visible(&line), width, "  ") + "\n";
    let head: String = judgement.subjects.iter().cloned().chain(judgement.difference_texts()).map(wrapped).collect();
    let lines: String =
        lines.into_iter().map(wrapped).chain(commits(base, new).map(|line| visible(&line) + "\n")).collect();
    format!("{head}\n{}\n\n{lines}{}", tables(comparison, width), wrapped(format!("Verdict: {}", judgement.verdict)))
}

/// Formats one table, or one for each point if the axes leave no room for the figures.
fn tables(comparison: &Comparison, width: usize) -> String {
    let (rows, axes) = (by_importance(comparison), axes(comparison));
    let all = columns(&rows, &axes);
    if axes.is_empty() || terminal::fits(&all, width) {
        return terminal::table(all, width);
    }
    let table = |(point, rows): (&Coordinates, Vec<&ComparisonRow>)| {
        let title = visible(&listed(point, |(axis, value)| format!("{axis}={value}"), ", "));
        format!("{}:\n{}", wrap(&title, width, "  "), terminal::table(columns(&rows, &[]), width))
    };
    listed(grouped(rows, |row| &row.point), table, "\n\n")
}

fn columns(rows: &[&ComparisonRow], axes: &[&String]) -> Vec<Column> {
    let mut columns = Vec::new();
    for &axis in axes {
        columns.push(Column::names(axis, rows.iter().map(|row| row.point.get(axis).cloned().unwrap_or_default())));
    }
    columns.push(Column::names("metric", rows.iter().map(|row| row.metric.label().to_owned())));
    for (at, rank) in [0, 0, 0, 0, 2, 1].into_iter().enumerate() {
        columns.push(Column::numbers(HEADINGS[at], rank, rows.iter().map(|row| cells_of(row)[at].clone())));
    }
    columns.push(Column::names("verdict", rows.iter().map(|row| short_verdict(row))));
    columns
}

fn json_text(
    Judgement { comparison, verdict, differences, subjects, .. }: &Judgement,
    base: &StoredRun,
    new: &StoredRun,
) -> String {
    let rows = comparison.rows.iter().map(|row| {
        let (name, needs) = match row.judged.verdict {
            ComparisonVerdict::Better => ("better", None),
            ComparisonVerdict::Worse => ("worse", None),
            ComparisonVerdict::Same => ("same", None),
            ComparisonVerdict::Inconclusive { needs } => ("inconclusive", (needs > 0).then_some(needs)),
        };
        let [is_base_bound, is_new_bound] = row.lower_bounds();
        json!({
            "point": row.point,
            "metric": row.metric.name,
            "repetitions": row.repetitions,
            "base": row.judged.base,
            "new": row.judged.new,
            "lower_bound": {"base": is_base_bound, "new": is_new_bound},
            "ratio": ratio(row),
            "interval": ratio(row).map_or([f64::NAN; 2], |_| row.judged.interval),
            "p": row.judged.p,
            "verdict": name,
            "needs_repetitions": needs,
            "detectable_change": row.judged.detectable,
            "doubtful": row.doubtful,
            "changed_default": row.warned.contains(CHANGED_DEFAULT),
            "disturbances": row.disturbances.iter().map(ToString::to_string).collect::<Vec<_>>(),
        })
    });
    let side = |run: &StoredRun| json!({"run": run.path.display().to_string(), "commit": run.commit});
    let notes: Vec<String> = differences.iter().map(Difference::note).chain(comparison.notes.clone()).collect();
    let mut document = json!({
        "schema": COMPARE_SCHEMA,
        "base": side(base),
        "new": side(new),
        "test": match comparison.design {
            Design::Samples => "mann-whitney",
            Design::Pairs => "signed-rank",
        },
        "rows": rows.collect::<Vec<_>>(),
        "systems": subjects,
        "differences": differences,
        "notes": notes,
        "regressed": comparison.has_regressed(),
        "inconclusive": comparison.is_inconclusive(),
    });
    verdict.add_to(&mut document);
    format!("{document}\n")
}

/// Parses the name of a figure.
pub fn metric(name: &str) -> Result<Metric, String> {
    Metric::named(name).ok_or_else(|| metric_help(name))
}
