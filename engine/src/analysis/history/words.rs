//! Sentences about series, which the terminal, Markdown and the page share.

use quorumbench_harness::sorting::SharedSort;

use super::series::{RunValue, Series};
use super::tracking::Tracking;
use super::verdict::{Change, Tracked, Verdict};
use crate::analysis::lists::{grouped, listed};

impl Tracking {
    /// Summarises the verdicts on the newest run.
    pub(crate) fn headline(&self) -> String {
        let judged = self.judged();
        let all = judged.len() + self.begun;
        let count = |is: fn(Verdict) -> bool| judged.iter().filter(|(_, verdict)| is(*verdict)).count();
        let worse = count(Verdict::is_worse);
        let too_few = count(|verdict| verdict == Verdict::TooFewRuns) + self.begun;
        let undecided = [
            (count(|verdict| verdict == Verdict::Suspect), "may be worse, which the next run will show"),
            (count(|verdict| verdict == Verdict::Missing), "missing"),
            (count(|verdict| verdict == Verdict::Disturbed), "not judged, because the machine was busy"),
            (too_few, "not judged, with too few runs"),
        ];
        let undecided = undecided.iter().filter(|(count, _)| *count > 0);
        let undecided = listed(undecided, |(count, why)| format!("; {count} {why}"), "");
        match worse {
            _ if too_few == all => "The newest run is not judged: it needs three earlier runs of its kind.".into(),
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
        let worse = judged.iter().filter(|(_, verdict)| matches!(verdict, Verdict::Worse { .. }));
        let ends = worse.map(|(tracked, _)| {
            let values = &tracked.series.values;
            &values[tracked.culprits().last().map_or(values.len() - 1, |change| change.until.unwrap_or(change.at))]
        });
        let latest = ends.max_by_key(|run| &run.started);
        lines.extend(latest.map(|run| format!("If that is intended, add --accept {}", self.name_of(run))));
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

impl Tracked {
    fn finding(&self, verdict: Verdict) -> Option<String> {
        let Series { metric, values, .. } = &self.series;
        let (last, level) = (&values[values.len() - 1], self.levels[values.len() - 1]);
        let what = match verdict {
            Verdict::Worse { reference } => {
                let since = self.culprit().map(|change| {
                    let how = if change.until.is_some() { "by a drift since" } else { "since" };
                    let others = match self.culprits().count() - 1 {
                        0 => String::new(),
                        1 => " and one smaller change".into(),
                        others => format!(" and {others} smaller changes"),
                    };
                    format!(", {how} {}{others}", values[change.at].name())
                });
                format!("is worse{}: {}", since.unwrap_or_default(), self.series.shift_text(reference, level))
            }
            Verdict::NoResult => format!("is worse: it has no result, and was {}", metric.text(last.value)),
            Verdict::Suspect => {
                format!("may be worse with {}: {}", last.name(), self.series.shift_text(level, last.value))
            }
            Verdict::Missing => "is missing, although the previous run had it".into(),
            _ => return None,
        };
        Some(format!("{} {} {what}.", self.series.place(), metric.label()))
    }

    /// Describes a change: its run and commit, both levels, and whether the new one is better.
    pub(crate) fn change_text(&self, change: &Change) -> String {
        let values = &self.series.values;
        let (at, before) = (&values[change.at], &values[change.at - 1].commit);
        let commit = if at.commit.is_empty() { String::new() } else { format!(" commit {}", at.commit) };
        let detail = match change.until {
            Some(until) => {
                let runs = until + 1 - change.at;
                let each = percent_text((change.to / change.from).powf((runs as f64).recip()));
                format!(
                    ", as a drift over {runs} runs{}",
                    each.map(|each| format!(", {each} each")).unwrap_or_default()
                )
            }
            None if before.is_empty() || *before == at.commit => String::new(),
            None => format!("; the previous run was of {before}"),
        };
        let shift = self.series.shift_text(change.from, change.to);
        format!("{} from {}{commit}: {shift}{detail}", change.direction(), at.started)
    }
}

impl Change {
    pub(crate) const fn direction(&self) -> &'static str {
        if self.is_better { "better" } else { "worse" }
    }
}

impl Series {
    /// Names the experiment and the point.
    pub(crate) fn place(&self) -> String {
        format!("{} {}", self.name, self.point_text()).trim_end().to_owned()
    }

    pub(crate) fn point_text(&self) -> String {
        listed(&self.point, |(axis, value)| format!("{axis}={value}"), "/")
    }

    /// Returns words such as `1 ms to 1.2 ms (+20.0 %)`.
    fn shift_text(&self, from: f64, to: f64) -> String {
        let percent = percent_text(to / from).map(|percent| format!(" ({percent})")).unwrap_or_default();
        format!("{} to {}{percent}", self.metric.text(from), self.metric.text(to))
    }
}

impl RunValue {
    /// Names the run by its commit, or else by its time.
    pub(crate) fn name(&self) -> String {
        if self.commit.is_empty() { self.started.clone() } else { format!("commit {}", self.commit) }
    }
}

/// Formats a ratio as a change, such as `+20.0 %`; `None` if it is not finite.
pub(crate) fn percent_text(ratio: f64) -> Option<String> {
    ratio.is_finite().then(|| format!("{:+.1} %", (ratio - 1.0) * 100.0))
}

/// Most series that get a sentence of their own.
const MAX_FINDINGS: usize = 8;
