//! A search over some keys of a config for a goal under an SLO.
//!
//! For protocols that order commands, the goal is the highest rate of an open loop at which the SLO holds; for gossip, the
//! least traffic at which it does. The search begins with all combinations of the keys' values. Successive halving (Jamieson
//! and Talwalkar, *Non-stochastic best arm identification and hyperparameter optimization*, 2016) gives each a short run,
//! keeps the better half, and doubles the runs' length until three are left. These are measured more precisely, and then
//! confirmed in runs that are interleaved with those of the default. A recommendation has to be better than the default by
//! the statistics of [`compare`](crate::analysis::compare).
//!
//! The search measures through a [`Bench`], and is deterministic given the bench's answers. An interrupted search resumes by
//! asking the same questions again, which a [`Journal`] answers.
//!
//! ```
//! use std::convert::Infallible;
//! use quorumbench::tune::{Bench, Finding, Goal, Load, Observation, Plan, Settings, Slo, Trial, search};
//!
//! /// A server that a larger batch makes faster, and its queue.
//! struct Queue;
//! impl Bench for Queue {
//!     type Error = Infallible;
//!     fn measure(&mut self, trial: &Trial) -> Result<Observation, Infallible> {
//!         let batch: f64 = trial.settings.get("batch").unwrap().parse().unwrap();
//!         let capacity = 10_000.0 * batch;
//!         let Load::Open { rate } = trial.load else { return Ok(Observation::of_commands(capacity, 1e6, false)) };
//!         let p99_ns = 4.6e9 / (capacity - rate).max(1.0);
//!         Ok(Observation::of_commands(rate.min(capacity), p99_ns, rate > capacity))
//!     }
//! }
//!
//! let batch = |value: u32| Settings::from([("batch", value.to_string())]);
//! let plan = Plan {
//!     goal: Goal::MaxThroughput,
//!     slo: Slo::parse("p99<5ms", Goal::MaxThroughput)?,
//!     tolerance: 0.05,
//!     default: batch(1),
//!     candidates: [1, 2, 4, 8].map(batch).to_vec(),
//!     full: 1.0,
//!     repetitions: 5,
//!     seed: 1,
//! };
//! let Ok(outcome) = search(&plan, &mut Queue);
//! assert_eq!(outcome.finding, Finding::Found { settings: batch(8) });
//! # Ok::<(), quorumbench::tune::SloError>(())
//! ```

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

pub mod cli;
mod confirm;
mod grid;
mod halving;
mod journal;
mod measured;
mod outcome;
mod rates;
mod search;
mod slo;
mod space;

pub use confirm::{Contender, Level, Versus};
pub use grid::grid;
pub use journal::{Journal, JournalError, Step};
pub use outcome::{Finding, Outcome, Tradeoff};
pub use rates::Ceiling;
pub use search::search;
pub use slo::{Slo, SloError};

/// Goal of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Goal {
    /// The highest rate of an open loop.
    MaxThroughput,
    /// The least traffic of gossip.
    MinTraffic,
}

impl Goal {
    /// All goals.
    pub const ALL: [Self; 2] = [Self::MaxThroughput, Self::MinTraffic];

    /// Returns the name that `--goal` takes.
    pub const fn name(self) -> &'static str {
        match self {
            Self::MaxThroughput => "max-throughput",
            Self::MinTraffic => "min-traffic",
        }
    }

    /// Returns the goal with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|goal| goal.name() == name)
    }

    /// Returns the figure to optimise in a run, and the delay that comes with it.
    fn value_and_delay(self, seen: &Observation) -> (f64, f64) {
        match self {
            Self::MaxThroughput => (seen.throughput, seen.figure("p99")),
            Self::MinTraffic => (seen.figure("traffic"), seen.figure("rounds_mean")),
        }
    }
}

impl fmt::Display for Goal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A value for each tuned key, by its full name, as `--set` takes it.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Settings(BTreeMap<String, String>);

impl Settings {
    /// Returns the value of a key, if it is tuned.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// Returns each setting as an override: `batch.commands=64`.
    pub fn overrides(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(key, value)| format!("{key}={value}"))
    }

    /// Returns these settings with one more key.
    #[must_use]
    pub(crate) fn with(&self, key: String, value: String) -> Self {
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
        f.write_str(&self.overrides().map(|each| format!("--set {each}")).collect::<Vec<_>>().join(" "))
    }
}

/// Input of a search.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Goal of the search.
    pub goal: Goal,
    /// Conditions that have to hold.
    pub slo: Slo,
    /// Precision of the highest rate, as a share of it, and the difference that a comparison ignores.
    pub tolerance: f64,
    /// Settings of the config without tuning.
    pub default: Settings,
    /// Settings to try, the default among them.
    pub candidates: Vec<Settings>,
    /// Full length of a run: seconds, or for gossip epidemics.
    pub full: f64,
    /// Confirming runs of each finalist.
    pub repetitions: usize,
    /// Seed of all randomness.
    pub seed: u64,
}

/// Load of a run.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Load {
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
pub enum Phase {
    /// First estimate of a candidate's highest rate.
    Guessing,
    /// Short run that decides which candidates to keep.
    Halving,
    /// Run at full length of one of the remaining candidates.
    Searching,
    /// Run that is interleaved with those of the other finalists.
    Confirming,
}

impl Phase {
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
pub struct Trial {
    /// Purpose of the run.
    pub phase: Phase,
    /// Settings to measure.
    pub settings: Settings,
    /// Load of the run.
    pub load: Load,
    /// Length in seconds; 0 for epidemics, which have no fixed length.
    pub seconds: f64,
    /// Seed of the run. No two runs of a search share one.
    pub seed: u64,
}

/// Result of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Observation {
    /// Commands answered per second; 0 for gossip.
    pub throughput: f64,
    /// Figures that an SLO can name, by metric; times are in nanoseconds.
    pub figures: BTreeMap<String, f64>,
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
        Self { throughput, figures: [("p99".to_owned(), p99_ns)].into(), overloaded, ..Self::default() }
    }

    /// Returns a figure, or infinity if it is missing, so that no SLO about it holds.
    pub fn figure(&self, metric: &str) -> f64 {
        self.figures.get(metric).copied().unwrap_or(f64::INFINITY)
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
    fn measure(&mut self, trial: &Trial) -> Result<Observation, Self::Error>;
}
