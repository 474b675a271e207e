//! Service level objectives, such as `p99<5ms` or `rounds-p99<12,residue<1e-4`.

use std::fmt;

use quorumbench_analysis::limits::Limit;
use quorumbench_config::spec::Spec;
use quorumbench_config::spec::metrics::{COMMANDS, Metric};
use quorumbench_config::text::{joined, thousands};
use quorumbench_harness::diagnosis::doubts::{self, ENDLESS, named};
use quorumbench_harness::diagnosis::warnings::OVERLOADED;
use serde::{Deserialize, Serialize};

use super::{Observation, RunKind};

/// Conditions that all have to hold.
#[derive(Clone, Debug, PartialEq)]
pub struct Slo {
    conditions: Vec<Condition>,
    text: String,
    accepts_send_lag: bool,
    /// Set if runs cannot be shortened, because their faults would not fit.
    pub(super) needs_whole_runs: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
struct Condition {
    limit: Limit,
    /// The metric's name in an [`Observation`].
    name: &'static str,
}

/// Names that only `tune` has, with their metrics. Elsewhere `rounds_mean` is the metric `rounds-mean`.
pub(super) const OWN_NAMES: [(&str, &str); 4] = [
    ("rounds_mean", "rounds"),
    ("rounds_p99", "rounds-p99"),
    ("rounds_max", "rounds-max"),
    ("residue_max", "residue-max"),
];

/// The beginning of a name in an [`Observation`] that is no metric, but the code of a warning for which the run keeps no limit.
pub(super) const FAILED: &str = "failed:";

/// The beginning of the name of a share's confidence bound in an [`Observation`].
pub(super) const BOUND: &str = "bound:";
/// The code of an election that no fault explains.
pub(super) const DEPOSED: &str = "deposed";
/// The name of the number of trials that these bounds come from.
pub(super) const PROOF_TRIALS: &str = "bound:trials";

/// Metric that counts the commands never answered.
const ERRORS: &str = "errors";

/// Error for an invalid SLO: what is wrong with it, and how to correct it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SloError(String);

/// Result of checking a run against an SLO.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "verdict", content = "why", rename_all = "kebab-case")]
pub enum SloVerdict {
    /// The SLO held.
    Held,
    /// The SLO did not hold, or the load was not carried; with the reason.
    Missed(String),
    /// The generator was the limit, so the run says nothing about the system; with the reason.
    GeneratorLimited(String),
}

impl Slo {
    /// Parses comma-separated conditions. Each is a metric, `<` or `<=` (where more is better `>` or `>=`), and a number,
    /// with a unit if it is a time.
    ///
    /// # Errors
    /// Returns an [`SloError`] if the text is invalid, names a metric of other runs, or states what no run can hold:
    /// `p99<0ms`, `coverage>1`.
    pub fn parse(text: &str, runs: RunKind) -> Result<Self, SloError> {
        let conditions = text.split(',').map(|part| condition(part.trim(), runs)).collect::<Result<Vec<_>, _>>()?;
        let mut slo = Self { conditions, text: text.to_owned(), ..Self::without_limits() };
        let implied = Limit::implied_by(&slo.limits()).into_iter();
        slo.conditions.extend(implied.map(|limit| Condition { limit, name: limit.metric.name }));
        Ok(slo)
    }

    /// Creates an SLO that any run holds if it carries its load.
    pub(super) const fn without_limits() -> Self {
        Self { conditions: Vec::new(), text: String::new(), accepts_send_lag: false, needs_whole_runs: false }
    }

    /// Returns words such as ` under p99<5ms`, or none without limits.
    pub(super) fn under(&self) -> String {
        if self.conditions.is_empty() { String::new() } else { format!(" under {self}") }
    }

    /// Returns true if a run holds the SLO apart from limits that a lower rate does not help to keep.
    pub(super) fn allows_rate_of(&self, seen: &Observation) -> bool {
        let mut others = self.clone();
        others.conditions.retain(|condition| !condition.limit.metric.is_counted());
        others.verdict(seen) == SloVerdict::Held
    }

    /// Sets whether a run counts as held although its generator was late. Response times run from the intended send, so a
    /// late generator can break an SLO but not help to hold it.
    #[must_use]
    pub fn accepting_send_lag(self, accepts: bool) -> Self {
        Self { accepts_send_lag: accepts, ..self }
    }

    /// Returns whether a late generator is accepted.
    /// The generator is late if its send lag is more than half of the latency.
    pub(crate) fn accepts_send_lag(&self) -> bool {
        self.accepts_send_lag
    }

    /// Returns whether a run was sustainable. No command may be lost, except errors that a condition limits; the offered
    /// load has to be carried; each condition has to hold; nothing may be lost or violated that no condition limits; and the generator must not be the limit.
    pub fn verdict(&self, seen: &Observation) -> SloVerdict {
        let lost = seen.lost.saturating_sub(self.judged_errors(seen));
        if lost > 0 {
            return SloVerdict::Missed(format!("{lost} commands got no response"));
        }
        let missed = self.conditions.iter().find(|condition| !condition.holds(seen));
        let missed = if seen.overloaded { Some(OVERLOADED.into()) } else { missed.map(|each| each.found(seen)) };
        let missed = missed.or_else(|| failure(seen));
        match (&seen.generator, missed) {
            (Some(_), None) if self.accepts_send_lag => SloVerdict::Held,
            (Some(why), _) => SloVerdict::GeneratorLimited(why.clone()),
            (None, missed) => missed.map_or(SloVerdict::Held, SloVerdict::Missed),
        }
    }

    /// Returns the highest percentile among the conditions, and the commands that a run needs for one to lie beyond it.
    pub(super) fn fewest_commands(&self) -> Option<(&'static str, f64)> {
        let (name, quantile) = self
            .metrics()
            .filter_map(|metric| Some((metric.name, metric.quantile()?)))
            .max_by(|a, b| a.1.total_cmp(&b.1))?;
        Some((name, (1.0 / (1.0 - quantile)).round()))
    }

    /// Returns whether a run misses a condition that allows no single case.
    pub(super) fn is_refuted_by(&self, seen: &Observation) -> bool {
        self.conditions.iter().any(|condition| condition.limit.is_absolute() && !condition.holds(seen))
    }

    pub(super) fn limits(&self) -> Vec<Limit> {
        self.conditions.iter().map(|condition| condition.limit).collect()
    }

    /// Describes the confidence bounds that a run has, such as `reached-all is at least 99.91 %, by 614,400 trials`.
    pub(super) fn proof(&self, seen: &Observation) -> Option<String> {
        let trials = thousands(*seen.metrics.get(PROOF_TRIALS)?);
        let bounds = self.conditions.iter().filter_map(|condition| {
            let metric = condition.limit.metric;
            let side = if metric.more_is_better { "least" } else { "most" };
            Some(format!("{} is at {side} {}", metric.name, metric.text(condition.bound(seen)?)))
        });
        Some(format!("{}, by {trials} trials", joined(&bounds.collect::<Vec<_>>(), "and")))
    }

    /// Returns whether a run meets the SLO by its values, but not by their confidence bounds.
    pub(super) fn is_unproven_by(&self, seen: &Observation) -> bool {
        let mut values = seen.clone();
        values.metrics.retain(|name, _| !name.starts_with(BOUND));
        self.verdict(&values) == SloVerdict::Held && self.verdict(seen) != SloVerdict::Held
    }

    pub(super) fn metrics(&self) -> impl Iterator<Item = Metric> {
        self.conditions.iter().map(|condition| condition.limit.metric)
    }

    pub(super) fn names(&self, name: &str) -> bool {
        self.conditions.iter().any(|condition| condition.name == name)
    }

    /// Names a metric of the conditions that none of these runs has.
    pub(super) fn never_measured(&self, runs: &[&Observation]) -> Option<String> {
        let is_absent = |condition: &&Condition| !runs.iter().any(|seen| seen.metrics.contains_key(condition.name));
        self.conditions
            .iter()
            .find(is_absent)
            .map(|condition| format!("no run has {}", condition.limit.metric.as_absent()))
    }

    /// Refuses a config that cannot have one of the metrics.
    pub(super) fn check(&self, spec: &Spec) -> Result<(), String> {
        self.conditions.iter().try_for_each(|condition| condition.limit.check(spec))
    }

    /// Returns the number of lost commands that a condition on errors or on availability decides on.
    fn judged_errors(&self, seen: &Observation) -> u64 {
        let judges = self.conditions.iter().any(|condition| doubts::ERRORS.contains(&condition.name));
        seen.metrics.get(ERRORS).filter(|_| judges).map_or(0, |&errors| errors as u64)
    }

    /// Returns the ratio by which the worst condition is missed: 2 at twice its limit, and at most 1 if all hold.
    pub(super) fn excess(&self, seen: &Observation) -> f64 {
        self.conditions.iter().map(|condition| condition.excess(seen)).fold(0.0, f64::max)
    }
}

impl fmt::Display for Slo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Condition {
    fn holds(&self, seen: &Observation) -> bool {
        seen.metrics.get(self.name).is_some_and(|&value| self.limit.admits(self.bound(seen).unwrap_or(value)))
    }

    fn bound(&self, seen: &Observation) -> Option<f64> {
        seen.metrics.get(&format!("{BOUND}{}", self.name)).copied()
    }

    fn excess(&self, seen: &Observation) -> f64 {
        let Some(&value) = seen.metrics.get(self.name) else { return f64::INFINITY };
        let [more, less] =
            if self.limit.metric.more_is_better { [self.limit.value, value] } else { [value, self.limit.value] };
        more / less.max(f64::MIN_POSITIVE)
    }

    /// Describes the value that missed the condition.
    fn found(&self, seen: &Observation) -> String {
        match seen.metrics.get(self.name) {
            Some(&value) if self.limit.admits(value) => format!(
                "{} is too close to its limit for {} trials to decide",
                self.name,
                thousands(seen.metric(PROOF_TRIALS))
            ),
            Some(&value) => {
                let has_lasted = seen.metrics.contains_key(&format!("{FAILED}{ENDLESS}"));
                let bound = if has_lasted && self.limit.metric == Metric::known("downtime") { "at least " } else { "" };
                format!(
                    "{} {bound}{}",
                    Metric::named(self.name).map_or(self.name, Metric::label),
                    self.limit.metric.text(value)
                )
            }
            None => format!("no {}", self.name),
        }
    }
}

/// Describes a warning for which a run keeps no limit.
pub(super) fn failure(seen: &Observation) -> Option<String> {
    let kind = seen.metrics.keys().find_map(|name| named(name.strip_prefix(FAILED)?))?;
    if kind.code == DEPOSED {
        return Some("a leader was deposed without a fault; a condition on elections would allow that".into());
    }
    let allowing = kind.measured_by.first().map(|name| format!(", which an SLO on {name} would allow"));
    Some(format!("{}{}", kind.mark, allowing.unwrap_or_default()))
}

fn condition(text: &str, runs: RunKind) -> Result<Condition, SloError> {
    let example = match runs {
        RunKind::Commands => "p99<5ms",
        RunKind::Trials => "rounds-p99<12,residue<1e-4",
    };
    let own = |name: &str| OWN_NAMES.into_iter().find(|(own, _)| *own == name);
    let named = |name: &str| Metric::named(own(name).map_or(name, |(_, metric)| metric));
    let limit = Limit::parse(text, example, named).map_err(SloError)?;
    let name = own(text.split(['<', '>']).next().unwrap_or_default().trim()).map_or(limit.metric.name, |(own, _)| own);
    let fitting = if COMMANDS.has(limit.metric) { RunKind::Commands } else { RunKind::Trials };
    if fitting != runs {
        return Err(SloError(format!("`{name}` needs the goal {}, not {}", fitting.usual_goal(), runs.usual_goal())));
    }
    Ok(Condition { limit, name })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seen(metrics: &[(&str, f64)]) -> Observation {
        let metrics = metrics.iter().map(|&(name, value)| (name.to_owned(), value)).collect();
        Observation { metrics, ..Observation::default() }
    }

    fn refused(text: &str, runs: RunKind, says: &str) {
        let error = Slo::parse(text, runs).expect_err(text).to_string();
        assert!(error.contains(says), "{text}: {error}");
    }

    #[test]
    fn an_unfinished_downtime_is_a_lower_bound() {
        let slo = Slo::parse("downtime<1s", RunKind::Commands).expect("an SLO");
        let verdict = |ns| slo.verdict(&seen(&[(slo.conditions[0].name, ns), (&format!("{FAILED}{ENDLESS}"), 1.0)]));
        assert_ne!(verdict(5e8), SloVerdict::Held);
        assert!(matches!(verdict(2e9), SloVerdict::Missed(why) if why.ends_with("at least 2.00 s")));
    }

    #[test]
    fn conditions_are_read_with_their_units() {
        let slo = Slo::parse("p99<5ms, mean<=1.5us,errors<=0", RunKind::Commands).expect("an SLO");
        let held = |p99, mean, errors| {
            slo.verdict(&seen(&[("p99", p99), ("mean", mean), ("errors", errors)])) == SloVerdict::Held
        };
        assert!(held(4_999_999.0, 1500.0, 0.0));
        assert!(!held(5e6, 1500.0, 0.0) && !held(1.0, 1500.1, 0.0) && !held(1.0, 1.0, 1.0));
        let slo = Slo::parse("rounds_p99<12,residue<1e-4,coverage>=0.5", RunKind::Trials).expect("an SLO");
        let held = |rounds, residue, coverage| {
            let seen = seen(&[("rounds_p99", rounds), ("residue", residue), ("coverage", coverage)]);
            slo.verdict(&seen) == SloVerdict::Held
        };
        assert!(held(11.0, 9e-5, 0.5) && !held(12.0, 0.0, 1.0) && !held(1.0, 1e-4, 1.0) && !held(1.0, 0.0, 0.49));
    }

    #[test]
    fn an_invalid_slo_is_refused_with_an_example() {
        refused("p99", RunKind::Commands, "write one such as `p99<5ms`");
        refused("", RunKind::Trials, "rounds-p99<12");
        refused("p99<5", RunKind::Commands, "a time needs a unit: ns, us, ms");
        refused("p99<5x", RunKind::Commands, "units are ns, us, ms, s, m");
        refused("p999<5ms", RunKind::Commands, "did you mean `p99.9`?");
        refused("residu<1", RunKind::Trials, "did you mean `residue`?");
        refused("latency<5ms", RunKind::Commands, "`quorumbench list metrics` lists all metrics");
        refused("p99<5ms", RunKind::Trials, "needs the goal max-throughput");
        refused("p99>5ms", RunKind::Commands, "write `p99<5ms`");
        refused("coverage<0.9", RunKind::Trials, "write `coverage>0.9`");
        refused("residue<-1", RunKind::Trials, "must be a number");
        refused("residue<NaN", RunKind::Trials, "must be a number");
        refused("p99>=5ms", RunKind::Commands, "write `p99<=5ms`");
        refused("p99<===5ms", RunKind::Commands, "`p99<===5ms`: ");
        refused("errors<==5", RunKind::Commands, "must be a number");
    }

    #[test]
    fn an_impossible_slo_is_refused() {
        refused("p99<0ms", RunKind::Commands, "`p99<0ms` cannot be met: p99 is 0 ns at best");
        refused("p99<5ms,errors<0", RunKind::Commands, "`errors<0` cannot be met: errors is 0 at best");
        refused("residue<0", RunKind::Trials, "residue is 0 % at best");
        refused("coverage>1", RunKind::Trials, "coverage is 100 % at best");
        refused("coverage>=1.01", RunKind::Trials, "coverage is 100 % at best");
        for held in ["residue<=0", "residue<0.1%", "all-know<20", "coverage>=1", "coverage>0.99"] {
            assert!(Slo::parse(held, RunKind::Trials).is_ok(), "{held}");
        }
    }

    #[test]
    fn errors_are_a_miss_unless_a_condition_allows_them() {
        let verdict = |text: &str, errors: u32, shed: u64| {
            let slo = Slo::parse(text, RunKind::Commands).expect("an SLO");
            let seen = seen(&[("p99", 1e6), (ERRORS, f64::from(errors))]);
            slo.verdict(&Observation { lost: u64::from(errors) + shed, ..seen })
        };
        let missed = |why: &str| SloVerdict::Missed(why.into());
        assert_eq!(verdict("p99<5ms", 2, 0), missed("2 commands got no response"));
        assert_eq!(verdict("p99<5ms,errors<3", 2, 0), SloVerdict::Held);
        assert_eq!(verdict("errors<3", 3, 0), missed("errors 3"));
        assert_eq!(verdict("errors<3", 2, 1), missed("1 commands got no response"), "what was not sent is no error");
    }

    #[test]
    fn a_run_that_carried_less_or_says_nothing_of_it_does_not_hold() {
        let slo = Slo::parse("p99<5ms", RunKind::Commands).expect("an SLO");
        let fine = Observation::of_commands(10.0, 1.0, false);
        assert_eq!(slo.verdict(&fine), SloVerdict::Held);
        assert!(matches!(slo.verdict(&Observation { overloaded: true, ..fine.clone() }), SloVerdict::Missed(_)));
        assert!(matches!(slo.verdict(&Observation { lost: 1, ..fine.clone() }), SloVerdict::Missed(_)));
        assert_eq!(slo.verdict(&seen(&[])), SloVerdict::Missed("no p99".into()));
        let late = Observation { generator: Some("late".into()), ..fine };
        let limited = SloVerdict::GeneratorLimited("late".into());
        assert_eq!(slo.verdict(&late), limited);
        let lenient = slo.accepting_send_lag(true);
        assert_eq!(lenient.verdict(&late), SloVerdict::Held);
        assert_eq!(lenient.verdict(&Observation { overloaded: true, ..late.clone() }), limited);
        assert!(matches!(lenient.verdict(&Observation { lost: 1, ..late }), SloVerdict::Missed(_)));
    }
}
