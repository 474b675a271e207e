//! Warnings for a table: letters for some rows, marks at single metrics, and one note for what all rows share.

use std::fmt::Write as _;

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::prefix;
use quorumbench_config::text::terminal::wrap;
use quorumbench_harness::diagnosis::warnings::{GENERATOR_LIMITED, NOT_LINEARIZABLE, UNCHECKED};
use quorumbench_harness::family::{self, Checked};
use quorumbench_harness::results::{Percentiles, PointRecord, PointWarning, WORLD};

use crate::lists::{grouped, listed};
use crate::points::{Group, Point};

/// Warnings of a table's repetitions, by kind.
pub(super) struct Doubts<'a> {
    rows: &'a [&'a Point],
    kinds: Vec<WarningGroup<'a>>,
}

/// The marks that the cells of a table have.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Marks {
    pub(super) doubted: bool,
    pub(super) too_few: bool,
    pub(super) interval_of_trials: bool,
}

impl Marks {
    pub(super) const fn or(self, other: Self) -> Self {
        Self {
            doubted: self.doubted || other.doubted,
            too_few: self.too_few || other.too_few,
            interval_of_trials: self.interval_of_trials || other.interval_of_trials,
        }
    }
}

struct WarningGroup<'a> {
    code: &'a str,
    /// First warning of this kind.
    example: &'a PointWarning,
    /// Number of repetitions with the warning.
    runs: usize,
    /// Letter that marks rows; none if all rows share the warning, or marks at single metrics show it.
    letter: Option<char>,
}

impl<'a> Doubts<'a> {
    pub(super) fn of(rows: &'a [&'a Point]) -> Self {
        let warnings = rows.iter().flat_map(|row| &row.results).flat_map(PointRecord::doubts);
        let mut letters = 'a'..='z';
        let kinds = grouped(warnings, |warning| warning.code()).into_iter().map(|(code, alike)| {
            let noted = rows.iter().filter(|row| is_noted(row, code)).count();
            let letter = if noted > 0 && noted < rows.len() { letters.next() } else { None };
            WarningGroup { code, example: alike[0], runs: alike.len(), letter }
        });
        Self { rows, kinds: kinds.collect() }
    }

    /// Returns the letters of the warnings that this row has, but not all rows.
    pub(super) fn letters(&self, row: &Point) -> String {
        let letters = self.kinds.iter().filter(|kind| is_noted(row, kind.code)).filter_map(|kind| kind.letter);
        letters.map(String::from).collect::<Vec<_>>().join(" ")
    }

    /// Explains the marks of a table, the letters, and the shared warnings, in a paragraph each.
    pub(super) fn text(&self, marks: Marks, width: usize) -> String {
        let mut text = String::new();
        let mut say = |line: &str| _ = writeln!(text, "{}", wrap(line, width, "   "));
        if marks.too_few {
            say(" ~ fewer than ten commands lie beyond this percentile");
        }
        if marks.doubted {
            let is_polled = self.rows.iter().any(|row| row.is_doubted(Metric::known("cpu")));
            say(&format!("{DOUBTED}{}", if is_polled { ", or a CPU time that polling lowered" } else { "" }));
        }
        let runs: usize = self.rows.iter().map(|row| row.results.len()).sum();
        let (noted, shared): (Vec<_>, Vec<_>) = self.kinds.iter().partition(|kind| kind.letter.is_some());
        for kind in noted {
            let letter = kind.letter.unwrap_or_default();
            let count = if kind.runs > 1 { format!(" (the first of {} runs)", kind.runs) } else { String::new() };
            say(&format!(" {letter} {}{count}", kind.example));
        }
        for kind in shared.into_iter().filter(|kind| self.rows.iter().any(|row| is_noted(row, kind.code))) {
            let count = if kind.runs < runs {
                format!(" (in {} of {runs} runs, here the first)", kind.runs)
            } else {
                String::new()
            };
            say(&format!(" {}{count}", kind.example));
        }
        if let Some(lag) = self.lag() {
            say(&lag);
        }
        say_checked(self.rows, &mut say);
        text
    }

    /// Returns the largest share of unmarked response times that the generator's own delay accounts for, unless it is
    /// small.
    fn lag(&self) -> Option<String> {
        let runs = || self.rows.iter().flat_map(|row| &row.results).filter(|run| run.has_lag());
        let largest = |of: fn(Percentiles) -> u64| {
            let shares = runs().filter(|run| !run.is_mostly_lag(of));
            shares.map(|run| of(run.send_lag_ns) as f64 / of(run.response_ns).max(1) as f64).fold(0.0, f64::max)
        };
        let shares = [("p50", largest(|times| times.p50)), ("p99", largest(|times| times.p99))];
        let large = shares.iter().filter(|&&(_, share)| share >= MIN_LAG_SHARE);
        let text =
            large.map(|(name, share)| format!("{:.0} % of {name}", share * 100.0)).collect::<Vec<_>>().join(" and ");
        (!text.is_empty()).then(|| format!(" up to {text} is the load generator's own delay"))
    }
}

const DOUBTED: &str = " ? mostly the load generator's own delay, or over a baseline in doubt";

/// Returns the notes under a table that sums up many points: its marks, the warnings that hold at any load, and the check.
pub(super) fn in_brief(points: &[&Point], has_doubted: bool) -> Vec<String> {
    let mut notes = Vec::from_iter(has_doubted.then(|| DOUBTED.to_owned()));
    let first = |code: &str| points.iter().flat_map(|point| point.warnings()).find(|warning| warning.code() == code);
    notes.extend(first("debug_build").map(|warning| format!(" {warning}")));
    notes.extend(
        first("shared_cores")
            .map(|_| " nodes shared cores, so the rates are this machine's; --hosts spreads them".into()),
    );
    if !points.is_empty() {
        say_checked(points, &mut |line| notes.push(line.to_owned()));
    }
    notes
}

/// Reports whether the runs were verified, if `--check` was given.
pub(super) fn say_checked(rows: &[&Point], say: &mut dyn FnMut(&str)) {
    let runs: Vec<_> = rows.iter().flat_map(|row| &row.results).collect();
    let unverified = runs.iter().filter(|run| !run.is_verified()).count();
    let stale = if runs.iter().any(|run| run.axis("mode") == "stale") { ", except for stale reads" } else { "" };
    if !runs.iter().all(|run| run.checked) {
        if unverified < runs.len() && runs.iter().all(|run| run.is_verified() || run.merged_share.is_some()) {
            let others: Vec<_> = runs.iter().copied().filter(|run| run.checked).collect();
            let checked = checked(&others);
            let shown =
                checked.map_or(format!(", and are linearizable{stale}"), |checked| format!(": {}", checked.properties));
            say(&format!(" stores were not checked; all other runs were{shown}"));
        }
        return;
    }
    if let Some(checked) = checked(&runs).filter(|_| unverified == 0) {
        say(&format!(" all runs were checked: {}", checked.properties));
        checked.gap.iter().for_each(|gap| say(&format!(" {gap}")));
    } else if unverified == 0 {
        say(&format!(" all runs were checked and are linearizable{stale}"));
    } else {
        say(&format!(" {unverified} of {} runs were not verified", runs.len()));
    }
}

/// Says what the check of these runs has shown, unless that is plain linearizability.
pub(crate) fn checked(runs: &[&PointRecord]) -> Option<Checked> {
    let is_violated = |run: &&&PointRecord| run.is_warned(NOT_LINEARIZABLE);
    match runs.iter().filter(is_violated).count() {
        0 => family::families().find_map(|family| (family.checked)(runs)),
        violated => Some(Checked {
            properties: format!("{violated} of {} are not linearizable, which their settings allow", runs.len()),
            is_linearizable: false,
            gap: None,
        }),
    }
}

/// Smallest share of the generator's delay in response times that is reported.
const MIN_LAG_SHARE: f64 = 0.1;

/// Returns true if a row has this warning, and no mark at a metric shows it.
fn is_noted(row: &Point, code: &str) -> bool {
    match code {
        "too_few_samples" | UNCHECKED => false,
        GENERATOR_LIMITED if ["p50", "p99"].iter().any(|name| row.is_doubted(Metric::known(name))) => false,
        _ => row.results.iter().any(|run| run.doubts().any(|warning| warning.code() == code)),
    }
}

/// Returns a line for each kind of warning in a group, with the first point that has it and the number of points.
pub(super) fn by_kind(group: &Group) -> Vec<String> {
    let all = group.points.iter().flat_map(|point| point.warnings().map(move |warning| (point, warning)));
    let line = |(_, alike): (String, Vec<(&Point, PointWarning)>)| {
        let (point, warning) = &alike[0];
        let place = listed(group.axes_but(&[WORLD]), |axis| format!("{}={}", axis.name, point.axis(&axis.name)), " ");
        let count = if alike.len() > 1 { format!(" (the first of {} points)", alike.len()) } else { String::new() };
        format!("warning: {}{warning}{count}", prefix(&place))
    };
    grouped(all, |(_, warning)| warning.code().to_owned()).into_iter().map(line).collect()
}
