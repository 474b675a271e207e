//! Command `quorumbench compare`: decides whether a new run is worse, for use in CI.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum};
use serde_json::{Value as Json, json};

use super::markdown::markdown;
use super::{
    CHANGED_DEFAULT, COUNTED_THRESHOLD, Comparison, ComparisonRow, ComparisonVerdict, Design, Judged, Metric, Terms,
};
use crate::analysis::lists::{grouped, listed};
use crate::figures::Combine;
use crate::results::{Coordinates, RESULTS, StoredRun, latest_runs, runs_in};
use crate::spec::{Question, figure_help};
use crate::text::NONE;
use crate::text::console::{Failure, exit, note, print};
use crate::text::terminal::{self, Column, visible, width, wrap};

/// The version of `compare --json`.
pub const COMPARE_SCHEMA: &str = "quorumbench.compare/1";

/// Compares two runs point by point: old, new, their ratio with its 95 % interval, and whether that is better or worse.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag of the command line")]
pub(crate) struct CompareArgs {
    /// The older run: a folder that `quorumbench run` made. A folder from --interleave holds both runs [default: the latest
    /// run in `results`, and the one before it with the same name]
    #[arg(value_name = "BASE")]
    base: Option<PathBuf>,
    /// The newer run
    #[arg(value_name = "NEW")]
    new: Option<PathBuf>,
    /// A metric to compare; may be given several times [default: those that `quorumbench list figures` marks, those of
    /// the config's question, and counts of harm that a run has]
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric)]
    metrics: Vec<Metric>,
    /// Tolerated change: a smaller one counts as neither better nor worse [default: 5%, and 1% for instructions]
    #[arg(long, value_name = "PERCENT", value_parser = percent)]
    threshold: Option<f64>,
    /// Prints one JSON document instead of the table
    #[arg(long, conflicts_with = "markdown")]
    json: bool,
    /// Prints a table for a pull request's comment
    #[arg(long)]
    markdown: bool,
    /// Compares runs even if their machines or builds differ
    #[arg(long)]
    across_hosts: bool,
    /// Compares what both runs have, even if the new one lacks points or metrics of the base
    #[arg(long)]
    partial: bool,
    /// Which result fails: `inconclusive` also fails, with exit code 6, if anything could not be decided
    #[arg(long, value_name = "RESULT", default_value = "worse")]
    fail_on: FailOn,
}

/// The mildest result of a comparison that ends with an exit code of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum FailOn {
    Worse,
    Inconclusive,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench compare
  quorumbench compare BASE NEW
  quorumbench compare results/20261120T101500Z-peak-interleaved
  quorumbench compare BASE NEW --metric p99 --metric p99.9 --threshold 10%
  quorumbench compare BASE NEW --markdown > comment.md
  quorumbench compare BASE NEW --fail-on inconclusive

A point is worse if three things hold at once: a Mann-Whitney test, exact and corrected over the table, says that it
differs (p < 0.05); the ratio of the medians is beyond the threshold; and its interval does not contain 1. It is `~` if
the interval lies within the threshold, and inconclusive otherwise. Runs from `run --interleave` are judged by pairs,
with the signed-rank test in place of Mann and Whitney's. A disturbance of the machine raises the threshold by what it
can explain; rows within that are doubtful. Counts of instructions need no repetitions, and `--metric instructions`
compares those of each role too.

Exit codes: 0 nothing is worse, 1 a run cannot be read, 2 the runs do not compare, 3 something is worse, 6 something
is inconclusive or doubtful (with --fail-on inconclusive)";

/// Threshold of measured figures, unless another is given.
const THRESHOLD: f64 = 0.05;

/// Prints the comparison of two folders, and returns the exit code. If `metrics` is empty, the default ones are
/// compared.
pub(crate) fn gate(
    [base, new]: [PathBuf; 2],
    metrics: Vec<Metric>,
    threshold: Option<f64>,
    fail_on: FailOn,
    partial: bool,
) -> u8 {
    let (json, markdown, across_hosts) = (false, false, false);
    let (base, new) = (Some(base), Some(new));
    let arguments = CompareArgs { base, new, metrics, threshold, json, markdown, across_hosts, partial, fail_on };
    arguments.execute().unwrap_or_else(Failure::report)
}

impl CompareArgs {
    pub(crate) fn execute(&self) -> Result<u8, Failure> {
        let named: Vec<_> = self.base.iter().chain(&self.new).cloned().collect();
        let paths = runs_in(&if named.is_empty() { latest_pair()? } else { named });
        let [base, new] = &paths[..] else {
            return Err(Failure::usage(match paths.len() {
                1 => "the new run is missing: quorumbench compare BASE NEW".into(),
                count => format!(
                    "the paths hold {count} runs, but compare takes two: name the base or new folder of an \
                     interleaved run"
                ),
            }));
        };
        let (base, new) = (StoredRun::read(base)?, StoredRun::read(new)?);
        let metrics =
            if self.metrics.is_empty() { usual_metrics(&base, &new) } else { Metric::with_roles(&self.metrics) };
        let terms = Terms {
            metrics,
            threshold: self.threshold.unwrap_or(THRESHOLD),
            across_hosts: self.across_hosts,
            partial: self.partial,
        };
        let counted = self.threshold.unwrap_or(COUNTED_THRESHOLD);
        let comparison = Comparison::with_counted_threshold(&base, &new, &terms, counted).map_err(Failure::usage)?;
        let text = match (self.json, self.markdown) {
            (true, _) => format!("{}\n", json_document(&comparison, &base, &new)),
            (_, true) => markdown(&comparison, &base, &new),
            _ => text(&comparison, width()) + &commits(&base, &new),
        };
        Ok(match print(&text) {
            0 if comparison.has_regressed() => exit::REGRESSION,
            0 if self.fail_on == FailOn::Inconclusive && comparison.is_inconclusive() => exit::INCONCLUSIVE,
            code => code,
        })
    }
}

/// Returns the latest run after the one before it with the same name, or alone if it holds two, and says which they are.
fn latest_pair() -> Result<Vec<PathBuf>, Failure> {
    let lacking =
        |what: String| Failure::usage(format!("there is {what} in `{RESULTS}`: name two, as in `compare BASE NEW`"));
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

/// Returns the figures that are compared by default, that the new run's question asks for, or that count some harm.
fn usual_metrics(base: &StoredRun, new: &StoredRun) -> Vec<Metric> {
    let asked = Question::in_resolved(&new.manifest["spec"]).figures;
    let is_harm = |metric: Metric| {
        let mut lines = [base, new].into_iter().flat_map(|run| run.points.values().flatten());
        metric.combine == Combine::Sum && !metric.more_is_better && lines.any(|line| metric.of(line) > Some(0.0))
    };
    Metric::all().filter(|&metric| metric.by_default || asked.contains(&metric) || is_harm(metric)).collect()
}

/// Formats the comparison for a terminal of `width` columns.
fn text(comparison: &Comparison, width: usize) -> String {
    let mut lines: Vec<String> = comparison.notes.iter().map(|note| format!("note: {note}")).collect();
    lines.extend(needs(comparison));
    let mut warned: BTreeSet<&str> = comparison.rows.iter().flat_map(|row| &row.warned).map(String::as_str).collect();
    warned.remove(CHANGED_DEFAULT);
    if !warned.is_empty() {
        lines.push(format!("warned: the runs have the warnings {}", Vec::from_iter(warned).join(", ")));
    }
    lines.push(sentence(comparison));
    lines.extend(unseen(comparison));
    let lines: String = lines.iter().map(|line| wrap(line, width, "  ") + "\n").collect();
    format!("\n{}\n\n{lines}", tables(comparison, width))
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

/// Returns a line with the repetitions that would decide the inconclusive rows.
fn needs(comparison: &Comparison) -> Option<String> {
    let needs = comparison.rows.iter().filter_map(|row| match row.verdict() {
        Some(ComparisonVerdict::Inconclusive { needs }) => Some(needs),
        _ => None,
    });
    let (least, most) = needs.fold((usize::MAX, 0), |(least, most), needs| (least.min(needs), most.max(needs)));
    match most {
        0 => None,
        _ if least == most => Some(format!("inconclusive: needs about {most} repetitions")),
        _ => Some(format!("inconclusive: needs about {least} to {most} repetitions, by row")),
    }
}

/// Returns the rows, the most important first.
pub(super) fn by_importance(comparison: &Comparison) -> Vec<&ComparisonRow> {
    let mut rows: Vec<&ComparisonRow> = comparison.rows.iter().collect();
    rows.sort_by_key(|row| match (row.verdict(), row.judged.verdict) {
        (Some(ComparisonVerdict::Worse), _) => 0,
        (None, ComparisonVerdict::Worse) => 1,
        (Some(ComparisonVerdict::Inconclusive { .. }), _) => 2,
        (None, _) => 3,
        (Some(ComparisonVerdict::Better), _) => 4,
        (Some(ComparisonVerdict::Same), _) => 5,
    });
    rows
}

pub(super) fn axes(comparison: &Comparison) -> Vec<&String> {
    Vec::from_iter(comparison.rows.iter().flat_map(|row| row.point.keys()).collect::<BTreeSet<_>>())
}

pub(super) const FIGURES: [&str; 6] = ["base", "new", "ratio", "95 % interval", "p", "runs"];

fn columns(rows: &[&ComparisonRow], axes: &[&String]) -> Vec<Column> {
    let mut columns = Vec::new();
    for &axis in axes {
        columns.push(Column::names(axis, rows.iter().map(|row| row.point.get(axis).cloned().unwrap_or_default())));
    }
    columns.push(Column::names("metric", rows.iter().map(|row| row.metric.name.to_owned())));
    for (at, rank) in [0, 0, 0, 0, 2, 1].into_iter().enumerate() {
        columns.push(Column::figures(FIGURES[at], rank, rows.iter().map(|row| figures_of(row)[at].clone())));
    }
    columns.push(Column::names("verdict", rows.iter().map(|row| short_verdict(row))));
    columns
}

/// Names the commits, unless they are equal.
fn commits(base: &StoredRun, new: &StoredRun) -> String {
    let [base, new] = [base, new].map(|run| if run.commit.is_empty() { "unknown" } else { &run.commit });
    if base == new { String::new() } else { format!("Commits: {base} in base, {new} in new\n") }
}

pub(super) fn figures_of(row: &ComparisonRow) -> [String; 6] {
    let judged = &row.judged;
    let [low, high] = judged.interval;
    let [base, new] = row.repetitions;
    let ratio = ratio(judged);
    [
        row.metric.text(judged.base),
        row.metric.text(judged.new),
        ratio.map_or_else(|| NONE.into(), |ratio| format!("{ratio:.3}")),
        match ratio {
            None => NONE.into(),
            Some(_) if high.is_finite() => format!("{low:.3} to {high:.3}"),
            Some(_) => "unknown".into(),
        },
        match judged.p {
            ..0.001 => "<0.001".into(),
            p if p.is_nan() => NONE.into(),
            p => format!("{p:.3}"),
        },
        if base == new { base.to_string() } else { format!("{base}, {new}") },
    ]
}

/// Returns the ratio of new to base, if both have a figure and the base's is not zero.
fn ratio(judged: &Judged) -> Option<f64> {
    [judged.base, judged.new, judged.ratio].iter().all(|value| value.is_finite()).then_some(judged.ratio)
}

/// Returns the verdict without the repetitions needed, which are printed below the table.
fn short_verdict(row: &ComparisonRow) -> String {
    match row.judged.verdict {
        ComparisonVerdict::Inconclusive { .. } => format!("inconclusive{}", caveats(row, "warned")),
        verdict => format!("{verdict}{}", caveats(row, "warned")),
    }
}

/// Returns the words after a verdict: which side has no result, and `warned` if the runs have warnings.
pub(super) fn caveats(row: &ComparisonRow, warned: &str) -> String {
    let void = match [row.judged.base, row.judged.new].map(|value| row.metric.is_void(value)) {
        [true, false] => ": base has none",
        [false, true] => ": new has none",
        _ => "",
    };
    match (row.verdict().is_some(), row.warned.is_empty()) {
        (false, _) => format!("{void} (doubtful)"),
        (true, false) => format!("{void} ({warned})"),
        (true, true) => void.into(),
    }
}

/// Summarises the comparison in one line.
pub(super) fn sentence(comparison: &Comparison) -> String {
    let verdicts: Vec<Option<ComparisonVerdict>> = comparison.rows.iter().map(ComparisonRow::verdict).collect();
    let count = |verdict: Option<ComparisonVerdict>| verdicts.iter().filter(|&&each| each == verdict).count();
    let [worse, better, same] = [ComparisonVerdict::Worse, ComparisonVerdict::Better, ComparisonVerdict::Same]
        .map(|verdict| count(Some(verdict)));
    let doubtful = count(None);
    let inconclusive = verdicts.len() - worse - better - same - doubtful;
    let doubtful = if doubtful > 0 { format!(", {doubtful} doubtful") } else { String::new() };
    format!("{worse} worse, {better} better, {same} the same, {inconclusive} inconclusive{doubtful}")
}

/// Names the smallest detectable change of each metric, at the point where it is largest. Points without valid
/// results are left out.
pub(super) fn unseen(comparison: &Comparison) -> Option<String> {
    let has_values =
        |row: &&ComparisonRow| ![row.judged.base, row.judged.new].iter().any(|&value| row.metric.is_void(value));
    let metrics = grouped(comparison.rows.iter().filter(has_values), |row| row.metric.name);
    let text = |(name, rows): &(&str, Vec<&ComparisonRow>)| {
        let detectable = rows.iter().map(|row| row.judged.detectable).fold(0.0, f64::max);
        let size =
            if detectable.is_finite() { format!("{:.0} %", (detectable * 100.0).ceil()) } else { "of any size".into() };
        format!("{name} {size}")
    };
    let changes = metrics.iter().map(text).collect::<Vec<_>>().join(", ");
    let undecided =
        if comparison.rows.iter().any(ComparisonRow::is_decided) { "" } else { "Nothing could be decided. " };
    let text = format!("{undecided}Smaller changes than these could have passed unseen: {changes}");
    (!metrics.is_empty()).then_some(text)
}

fn json_document(comparison: &Comparison, base: &StoredRun, new: &StoredRun) -> Json {
    let rows = comparison.rows.iter().map(|row| {
        let (name, needs) = match row.judged.verdict {
            ComparisonVerdict::Better => ("better", None),
            ComparisonVerdict::Worse => ("worse", None),
            ComparisonVerdict::Same => ("same", None),
            ComparisonVerdict::Inconclusive { needs } => ("inconclusive", Some(needs)),
        };
        json!({
            "point": row.point,
            "metric": row.metric.name,
            "repetitions": row.repetitions,
            "base": row.judged.base,
            "new": row.judged.new,
            "ratio": ratio(&row.judged),
            "interval": ratio(&row.judged).map_or([f64::NAN; 2], |_| row.judged.interval),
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
    json!({
        "schema": COMPARE_SCHEMA,
        "base": side(base),
        "new": side(new),
        "test": match comparison.design {
            Design::Samples => "mann-whitney",
            Design::Pairs => "signed-rank",
        },
        "rows": rows.collect::<Vec<_>>(),
        "notes": comparison.notes,
        "regressed": comparison.has_regressed(),
        "inconclusive": comparison.is_inconclusive(),
    })
}

/// Parses the name of a figure.
pub(crate) fn metric(name: &str) -> Result<Metric, String> {
    Metric::named(name).ok_or_else(|| figure_help(name))
}

/// Parses a percentage: `5%` is 0.05.
pub(crate) fn percent(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    let percent = number.filter(|percent| (0.0..1000.0).contains(percent));
    percent.map(|percent| percent / 100.0).ok_or_else(|| "must be a percentage, such as 5%".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_need_their_sign() {
        assert_eq!(percent("5%"), Ok(0.05));
        assert_eq!(percent("0.5 %"), Ok(0.005));
        for wrong in ["5", "-1%", "x%", "NaN%", "%"] {
            assert!(percent(wrong).is_err(), "{wrong}");
        }
    }
}
