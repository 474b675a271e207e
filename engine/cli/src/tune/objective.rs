//! The goal of a search, and the metric that it optimises.

use std::fmt;

use quorumbench_config::spec::metrics::{COMMANDS, Metric, Scale};
use quorumbench_config::spec::{Key, Kind, Spec, metric_help};
use serde::{Deserialize, Serialize};

use super::{Observation, Slo, TrialLoad};

/// A value of `--goal`.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::large_enum_variant, reason = "a search has one, and a box would not be `Copy`")]
pub(super) enum Goal {
    /// The highest rate of an open loop.
    MaxThroughput,
    /// The least traffic of gossip, of failure detection, or of replicas that reconcile.
    MinTraffic,
    /// The lowest value of a metric.
    Metric(Metric),
    /// The lowest value of a key with whole numbers.
    Key(&'static Key),
}

impl Goal {
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim().to_lowercase();
        if let Some(goal) = [Self::MaxThroughput, Self::MinTraffic].into_iter().find(|goal| goal.to_string() == text) {
            return Ok(goal);
        }
        let Some(name) = text.strip_prefix("min-") else {
            return Err(
                "the goals are max-throughput and min-traffic, or min- with a metric or a key, as in min-p99".into()
            );
        };
        let is_named = |key: &&&Key| key.axis && (key.coordinate == name.replace('-', "_") || key.full() == name);
        let key = Spec::keys().iter().find(is_named).filter(|key| matches!(key.kind, Kind::Count { .. }));
        match (Metric::named(name), key) {
            (Some(metric), _) if metric.more_is_better => {
                Err(format!("more is better for {name}: put a condition on it in --slo instead"))
            }
            (Some(metric), _) => Ok(Self::Metric(metric)),
            (None, Some(key)) => Ok(Self::Key(key)),
            (None, None) => {
                Err(format!("{name} is neither a key with whole numbers nor a metric: {}", metric_help(name)))
            }
        }
    }

    /// Returns the kind of runs that the goal is about.
    pub(super) fn runs(self, spec: &Spec) -> RunKind {
        let has_commands = match self {
            Self::MaxThroughput => true,
            Self::MinTraffic => false,
            Self::Metric(metric) => COMMANDS.has(metric),
            Self::Key(_) => spec.points()[0].has_load(),
        };
        if has_commands { RunKind::Commands } else { RunKind::Trials }
    }

    /// Returns whether it names the metric or the key that it lowers.
    pub(super) const fn is_lowered(self) -> bool {
        matches!(self, Self::Metric(_) | Self::Key(_))
    }

    /// Returns words such as `the lowest p99`.
    pub(super) fn words(self) -> String {
        match self {
            Self::MaxThroughput => "the highest throughput".into(),
            Self::MinTraffic => "the least traffic".into(),
            Self::Metric(metric) => format!("the lowest {}", metric.name),
            Self::Key(key) => format!("the lowest {}", key.full()),
        }
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MaxThroughput => f.write_str("max-throughput"),
            Self::MinTraffic => f.write_str("min-traffic"),
            Self::Metric(metric) => write!(f, "min-{}", metric.name),
            Self::Key(key) => write!(f, "min-{}", key.full()),
        }
    }
}

/// What the runs of a search measure. `tune.json` stores it as its usual goal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunKind {
    /// Commands under a load.
    #[serde(rename = "max-throughput")]
    Commands,
    /// Trials of gossip, of failure detection, or of replicas that reconcile.
    #[serde(rename = "min-traffic")]
    Trials,
}

impl RunKind {
    pub(super) const fn usual_goal(self) -> Goal {
        match self {
            Self::Commands => Goal::MaxThroughput,
            Self::Trials => Goal::MinTraffic,
        }
    }
}

/// A goal with the load under which it is measured.
#[derive(Clone, Copy, Debug)]
pub(super) struct Objective {
    pub(super) goal: Goal,
    /// Commands offered per second in every run; `None` if the search sets the rate, or runs trials.
    pub(super) rate: Option<f64>,
    /// The metric that is weighed against the goal, if that is not the usual one.
    pub(super) second: Option<&'static str>,
}

impl Objective {
    pub(super) const fn of(runs: RunKind) -> Self {
        Self { goal: runs.usual_goal(), rate: None, second: None }
    }

    /// Makes the time that an SLO limits the second metric, in place of another time of a trade-off.
    pub(super) fn weigh_against(&mut self, slo: &Slo) {
        let is_time = |metric: &Metric| metric.scale == Scale::Time;
        if self.second.map(Metric::known).as_ref().is_some_and(is_time) {
            self.second = slo.metrics().find(is_time).map(|metric| metric.name).or(self.second);
        }
    }

    /// Returns the overrides that a run needs, because it measures the time to an unlisted share of the nodes only if its config names that.
    pub(super) fn question(self, slo: &Slo) -> impl Iterator<Item = String> {
        let is_unlisted = |metric: Metric| metric.percent_of_nodes().is_some();
        let of_slo =
            slo.metrics().any(is_unlisted).then(|| format!("question.slo={}", serde_json::json!(slo.to_string())));
        let has_goal = matches!(self.goal, Goal::Metric(metric) if is_unlisted(metric));
        of_slo.into_iter().chain(has_goal.then(|| format!("question.metrics=['{}']", self.name())))
    }

    /// Returns true if the search raises the rate. All others lower a metric.
    pub(super) const fn is_rate(self) -> bool {
        matches!(self.goal, Goal::MaxThroughput)
    }

    /// Returns true if the search lowers the cost of a trade-off. Of equally cheap settings with one interval, the fastest is the best.
    pub(super) fn lowers_cost(self) -> bool {
        self.second.is_some() && matches!(self.goal, Goal::Metric(metric) if metric.scale == Scale::Bytes)
    }

    /// Returns the name of the optimised metric in an [`Observation`].
    pub(super) const fn name(self) -> &'static str {
        match self.goal {
            Goal::MaxThroughput => "throughput",
            Goal::MinTraffic => "traffic",
            Goal::Metric(metric) => metric.name,
            Goal::Key(key) => key.coordinate,
        }
    }

    /// Returns the name of the metric that is weighed against it.
    pub(super) fn second_name(self) -> &'static str {
        if let Some(name) = self.second {
            return name;
        }
        match (self.is_rate() || self.rate.is_some(), self.name()) {
            (true, "p99") => "p50",
            (true, _) => "p99",
            (false, "traffic") => "rounds_mean",
            (false, _) => "traffic",
        }
    }

    /// Returns the optimised metric of a run, and that which is weighed against it.
    pub(super) fn value_and_delay(self, seen: &Observation) -> (f64, f64) {
        (if self.is_rate() { seen.throughput } else { seen.metric(self.name()) }, seen.metric(self.second_name()))
    }

    /// Returns a number that is higher for a better value.
    pub(super) fn worth(self, value: f64) -> f64 {
        if self.is_rate() { value } else { -value }
    }

    /// Returns the load and the seconds of a run whose `length` is in seconds or trials.
    pub(super) fn load(self, length: f64) -> (TrialLoad, f64) {
        let trials = (length as usize).max(1);
        self.rate.map_or((TrialLoad::Epidemics { trials }, 0.0), |rate| (TrialLoad::Open { rate }, length))
    }
}
