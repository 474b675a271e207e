//! A single run of a search: its settings and load, its result, and the bench that measures it.

use std::collections::BTreeMap;
use std::fmt;

use quorumbench_config::spec::Key;
use quorumbench_config::text::set_option;
use serde::{Deserialize, Serialize};

/// A value for each tuned key, by its full name, as `--set` takes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(BTreeMap<String, String>);

impl Settings {
    /// Returns the value of a key, if it is tuned.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns the value of a tuned key, if it is a number.
    pub(super) fn number(&self, key: &Key) -> Option<f64> {
        self.get(&key.full())?.parse().ok()
    }

    /// Returns each setting as an override: `batch.commands=64`.
    pub fn overrides(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(key, value)| format!("{key}={value}"))
    }

    /// Returns these settings with one more key.
    #[must_use]
    pub fn with(&self, key: String, value: String) -> Self {
        let mut more = self.clone();
        more.0.insert(key, value);
        more
    }

    /// Formats the settings for a table: `batch.commands=64 batch.window=32`.
    pub fn text(&self) -> String {
        self.overrides().collect::<Vec<_>>().join(" ")
    }
}

impl<const N: usize> From<[(&str, String); N]> for Settings {
    fn from(pairs: [(&str, String); N]) -> Self {
        Self(pairs.into_iter().map(|(key, value)| (key.to_owned(), value)).collect())
    }
}

/// Formats the settings as `--set` options, to be pasted behind a command.
impl fmt::Display for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.iter().map(|(key, value)| set_option(key, value)).collect::<Vec<_>>().join(" "))
    }
}

/// Load of a run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialLoad {
    /// A closed loop with the config's number of commands in flight, which shows the peak.
    Closed,
    /// An open loop.
    Open {
        /// Commands per second.
        rate: f64,
    },
    /// Epidemics of gossip, without commands.
    Epidemics {
        /// Number of epidemics.
        trials: usize,
    },
}

/// Purpose of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SearchPhase {
    /// First estimate of a candidate's highest rate.
    Guessing,
    /// Short run that decides which candidates to keep.
    Halving,
    /// Run at full length of one of the remaining candidates.
    Searching,
    /// Run that is interleaved with those of the other finalists.
    Confirming,
}

impl SearchPhase {
    /// Returns the name of the phase.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Guessing => "guessing",
            Self::Halving => "halving",
            Self::Searching => "searching",
            Self::Confirming => "confirming",
        }
    }
}

/// Run to be measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TuneTrial {
    /// Purpose of the run.
    pub phase: SearchPhase,
    /// Settings to measure.
    pub settings: Settings,
    /// Load of the run.
    pub load: TrialLoad,
    /// Length in seconds; 0 for epidemics, which have no fixed length.
    pub seconds: f64,
    /// Seed of the run. Simulated candidates share their seeds; otherwise each run has its own.
    pub seed: u64,
}

/// Result of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// Commands answered per second; 0 for gossip.
    pub throughput: f64,
    /// Figures that an SLO can name, by metric; times are in nanoseconds. `failed:CODE` is a warning that keeps no limit, and
    /// `bound:METRIC` the confidence bound by which a share is judged.
    #[serde(rename = "figures")]
    pub metrics: BTreeMap<String, f64>,
    /// Set if less than 99 % of the offered load was answered, by more than chance explains.
    pub overloaded: bool,
    /// Commands that were never answered, or not even sent.
    pub lost: u64,
    /// Reason why the generator was the limit, if it was.
    pub generator: Option<String>,
}

impl Observation {
    /// Creates the result of a run with commands, without losses or generator limits.
    pub fn of_commands(throughput: f64, p99_ns: f64, overloaded: bool) -> Self {
        Self { throughput, metrics: [("p99".to_owned(), p99_ns)].into(), overloaded, ..Self::default() }
    }

    /// Returns a figure, or infinity if it is missing, so that no SLO about it holds.
    pub fn metric(&self, metric: &str) -> f64 {
        self.metrics.get(metric).copied().unwrap_or(f64::INFINITY)
    }
}

/// Measures the trials of a search.
pub trait Bench {
    /// Error of a failed measurement.
    type Error;

    /// Measures one trial, on a fresh cluster.
    ///
    /// # Errors
    /// Fails if the run was interrupted or failed, which ends the search.
    fn measure(&mut self, trial: &TuneTrial) -> Result<Observation, Self::Error>;
}
