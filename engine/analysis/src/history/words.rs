//! Sentences about series, which the terminal, Markdown and the page share.

use quorumbench_config::sorting::SharedSort;

use super::series::{RunValue, Series, percent_text};
use super::tracking::Tracking;
use super::verdict::{Change, SeriesVerdict, Tracked};
use crate::compare::lower_bounds;
use crate::lists::{grouped, listed};

impl Tracking {
    /// Summarises the verdicts on the newest run.
    pub(crate) fn headline(&self) -> String {
        let judged = self.judged();
        let all = judged.len() + self.begun;
        let count = |is: fn(SeriesVerdict) -> bool| judged.iter().filter(|(_, verdict)| is(*verdict)).count();
        let worse = count(SeriesVerdict::is_worse);
        let too_few = count(|verdict| verdict == SeriesVerdict::TooFewRuns) + self.begun;
        let unproven =
            judged.iter().filter(|(each, verdict)| *verdict == SeriesVerdict::NotWorse && each.lacks_evidence());
        let undecided = [
            (count(|verdict| verdict == SeriesVerdict::Suspect), "may have changed, which the next run will show"),
            (count(|verdict| verdict == SeriesVerdict::Missing), "missing"),
            (count(|verdict| verdict == SeriesVerdict::Disturbed), "not judged, because the machine was busy"),
            (count(|verdict| verdict == SeriesVerdict::LowerBound), "not judged, with only a lower bound"),
            (unproven.count(), "too noisy or too short to rule out a doubling"),
            (too_few, "not judged, with too few runs"),
        ];
        let undecided = undecided.iter().filter(|(count, _)| *count > 0);
        let undecided = listed(undecided, |(count, why)| format!("; {count} {why}"), "");
        match worse {
            _ if too_few == all && !self.has_evidence => {
                "The newest run is not judged: it needs three earlier runs of its kind.".into()
            }
            0 => format!("The newest run has no regression in {all} series{undecided}."),
            _ => format!("The newest run is worse in {worse} of {all} series{undecided}."),
        }
    }

    /// Returns a sentence for each of the first series that are or may be worse, and how to accept them.
    pub(crate) fn findings(&self) -> Vec<String> {
        let judged = self.judged();
        let mut lines: Vec<String> = judged.iter().filter_map(|&(tracked, verdict)| tracked.finding(verdict)).collect();
        if lines.len() > MAX_FINDINGS {
            let more = lines.split_off(MAX_FINDINGS - 1).len();
            lines.push(format!("The same applies to {more} more series."));
        }
        let latest = judged.iter().filter_map(|(tracked, _)| tracked.run_to_accept()).max_by_key(|run| &run.started);
        // A safety violation cannot be accepted.
        if self.safety.failure().is_none() {
            lines.extend(latest.map(|run| format!("If that is intended, {}", how_to_accept(self.name_of(run)))));
        }
        lines
    }

    /// Returns the name by which `--accept` finds a run: its commit, unless an earlier run has that too.
    fn name_of<'a>(&self, run: &'a RunValue) -> &'a str {
        let mut all = self.series.iter().flat_map(|tracked| &tracked.series.values);
        let is_plain = run.commit.chars().all(|c| c.is_ascii_alphanumeric() || "-_./".contains(c));
        let is_first = !all.any(|other| other.commit == run.commit && other.started < run.started);
        if is_plain && is_first && !run.commit.is_empty() { &run.commit } else { &run.started }
    }

    /// Names the experiments, with their numbers of runs and their times.
    pub(crate) fn subject(&self) -> String {
        let text = |(name, all): (&String, Vec<&Tracked>)| {
            let mut runs: Vec<_> = all.iter().flat_map(|each| &each.series.values).collect();
            runs.shared_sort_by_key(|run| (&run.started, &run.commit));
            runs.dedup_by_key(|run| (run.started.clone(), run.commit.clone()));
            let count = all.iter().map(|each| each.series.values.len()).fold(runs.len(), usize::max);
            format!("{name}: {count} runs, {} to {}", runs[0].started, runs[runs.len() - 1].started)
        };
        listed(grouped(&self.series, |each| &each.series.name), text, "; ")
    }
}

/// Returns whether the GitHub action runs this program, so that advice must name its inputs.
pub(super) fn is_in_action() -> bool {
    std::env::var_os("QUORUMBENCH_IN_ACTION").is_some()
}

fn how_to_accept(run: &str) -> String {
    if is_in_action() { format!("give the action the input accept: \"{run}\"") } else { format!("add --accept {run}") }
}

impl Tracked {
    /// Returns the first run whose acceptance settles the verdict.
    fn run_to_accept(&self) -> Option<&RunValue> {
        let values = &self.series.values;
        match self.verdict? {
            SeriesVerdict::Worse { .. } => {
                let end = self.culprits().last().map(|change| change.until.unwrap_or(change.at));
                values.get(end.or_else(|| self.blamed()).unwrap_or(values.len() - 1))
            }
            SeriesVerdict::Missing | SeriesVerdict::NoResult => self.absent_from.as_ref(),
            _ => None,
        }
    }

    fn finding(&self, verdict: SeriesVerdict) -> Option<String> {
        let Series { metric, values, .. } = &self.series;
        let (last, level) = (&values[values.len() - 1], self.levels[values.len() - 1]);
        let what = match verdict {
            SeriesVerdict::Worse { reference } if self.predecessor.is_some() => {
                let predecessor = self.predecessor.as_ref()?;
                let shift = self.series.shift_text(reference, level);
                format!("is worse than {predecessor}, which it replaces, since {}: {shift}", values[0].name())
            }
            SeriesVerdict::Worse { reference } => {
                let since = self.culprit().map(|change| {
                    let how = if change.until.is_some() { "by a drift since" } else { "since" };
                    let others = match self.culprits().len() - 1 {
                        0 => String::new(),
                        1 => " and one smaller change".into(),
                        others => format!(" and {others} smaller changes"),
                    };
                    format!(", {how} {}{others}", self.origin(change.at))
                });
                let cause = self.culprit().and_then(|change| self.other_cause(change));
                let cause = cause.map(|cause| format!("; {cause}")).unwrap_or_default();
                format!("is worse{}: {}{cause}", since.unwrap_or_default(), self.shift_to_last(reference, level))
            }
            SeriesVerdict::NoResult => format!("is worse: it has no result, and was {}", metric.text(last.value)),
            SeriesVerdict::Suspect => {
                let is_new = values.len() < 2 || values[values.len() - 2].commit != last.commit;
                let run = if is_new { format!("with {}", last.name()) } else { format!("at {}", last.started) };
                let is_better = (last.value > level) == metric.more_is_better;
                let how = if is_better { "may have recovered" } else { "may be worse" };
                format!("{how} {run}: {}", self.shift_to_last(level, last.value))
            }
            SeriesVerdict::LowerBound => format!("may be worse with {}: it is {}", last.name(), self.last_text()),
            SeriesVerdict::Missing => format!("is missing, although the run of {} had it", last.name()),
            _ => return None,
        };
        let is_open = self.has_ended && verdict.is_worse();
        let open =
            if is_open { " The newest run lacks this series, and no run shows the regression undone." } else { "" };
        Some(format!("{} {} {what}.{open}", self.series.place(), metric.label()))
    }

    /// Names the run that made the series worse: by its commit, unless that is not the cause.
    pub(crate) fn origin(&self, blamed: usize) -> String {
        let run = &self.series.values[blamed];
        if self.blames_commit() { run.name() } else { run.started.clone() }
    }

    fn other_cause(&self, change: &Change) -> Option<String> {
        let commit = self.commit_at_both_levels(change)?;
        Some(format!("commit {commit} had both levels, so the runner, a dependency or uncommitted code changed"))
    }

    /// Describes a change: its run and commit, both levels, and whether the new one is better.
    pub(crate) fn change_text(&self, change: &Change) -> String {
        self.change_between(change, [change.from, change.to])
    }

    /// Describes the change that stands beside a verdict. If it alone is a regression, it has the levels of that finding.
    pub(crate) fn judged_change_text(&self) -> Option<String> {
        let change = self.culprit().or(self.changes.last())?;
        Some(match (self.verdict, self.levels.last()) {
            (Some(SeriesVerdict::Worse { reference }), Some(&level))
                if self.culprits().len() == 1 && change.until.is_none() =>
            {
                self.change_between(change, [reference, level])
            }
            _ => self.change_text(change),
        })
    }

    fn change_between(&self, change: &Change, levels: [f64; 2]) -> String {
        let values = &self.series.values;
        let (at, before) = (&values[change.at], &values[change.at - 1].commit);
        let cause = self.other_cause(change).map(|cause| format!("; {cause}"));
        let commit =
            if at.commit.is_empty() || cause.is_some() { String::new() } else { format!(" commit {}", at.commit) };
        let detail = match change.until {
            Some(until) => {
                let runs = until + 1 - change.at;
                let each = percent_text((change.to / change.from).powf((runs as f64).recip()));
                format!(
                    ", as a drift over {runs} runs{}",
                    each.map(|each| format!(", {each} each")).unwrap_or_default()
                )
            }
            None if before.is_empty() || *before == at.commit || cause.is_some() => String::new(),
            None => format!("; the previous run was of {before}"),
        };
        let shift =
            self.shift_text(levels, [change.at - 1, change.until.unwrap_or(change.at)].map(|at| self.lower_bounds[at]));
        format!("{} from {}{commit}: {shift}{detail}{}", change.direction(), at.started, cause.unwrap_or_default())
    }

    /// Formats the last value.
    pub(crate) fn last_text(&self) -> String {
        let last = self.series.values.len() - 1;
        lower_bounds::text(self.series.metric, self.series.values[last].value, self.lower_bounds[last])
    }

    fn shift_to_last(&self, from: f64, to: f64) -> String {
        self.shift_text([from, to], [false, self.lower_bounds.last() == Some(&true)])
    }

    /// Formats two levels, and their ratio unless either is a lower bound.
    fn shift_text(&self, [from, to]: [f64; 2], are_bounds: [bool; 2]) -> String {
        if !are_bounds.contains(&true) {
            return self.series.shift_text(from, to);
        }
        let metric = self.series.metric;
        format!(
            "{} to {}",
            lower_bounds::text(metric, from, are_bounds[0]),
            lower_bounds::text(metric, to, are_bounds[1])
        )
    }
}

impl Change {
    pub(crate) const fn direction(&self) -> &'static str {
        if self.is_better { "better" } else { "worse" }
    }
}

/// Most series that get a sentence of their own.
const MAX_FINDINGS: usize = 8;
