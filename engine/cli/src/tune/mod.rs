//! A search over some keys of a config for a goal under an SLO.
//!
//! For protocols that order commands, the goal is the highest rate of an open loop at which the SLO holds; for gossip, the
//! least traffic at which it does. The command also lowers any other metric or a key, under the config's own load.
//! The search begins with all combinations of the keys' values. Successive halving (Jamieson
//! and Talwalkar, *Non-stochastic best arm identification and hyperparameter optimization*, 2016) gives each a short run,
//! keeps the better half, and doubles the runs' length until three are left. These are measured more precisely. Where
//! the command chooses a key's values, it repeats that with the neighbours of the best, while they are better. The finalists are
//! confirmed in runs that are interleaved with those of the default. A recommendation has to be better than the default by
//! the rule of a run's answer. A plan whose default is no candidate gets the best finalist.
//!
//! The search measures through a [`Bench`], and is deterministic given the bench's answers. An interrupted search resumes by
//! asking the same questions again, which a [`Journal`] answers by trial.
//!
//! ```
//! use std::convert::Infallible;
//! use quorumbench_cli::tune::{Bench, RunKind, Observation, Plan, Settings, Slo, TrialLoad, TuneConclusion, TuneTrial, search};
//!
//! /// A server that a larger batch makes faster, and its queue.
//! struct Queue;
//! impl Bench for Queue {
//!     type Error = Infallible;
//!     fn measure(&mut self, trial: &TuneTrial) -> Result<Observation, Infallible> {
//!         let batch: f64 = trial.settings.get("batch").unwrap().parse().unwrap();
//!         let capacity = 10_000.0 * batch;
//!         let TrialLoad::Open { rate } = trial.load else { return Ok(Observation::of_commands(capacity, 1e6, false)) };
//!         let p99_ns = 4.6e9 / (capacity - rate).max(1.0);
//!         Ok(Observation::of_commands(rate.min(capacity), p99_ns, rate > capacity))
//!     }
//! }
//!
//! let batch = |value: u32| Settings::from([("batch", value.to_string())]);
//! let plan = Plan {
//!     runs: RunKind::Commands,
//!     slo: Slo::parse("p99<5ms", RunKind::Commands)?,
//!     tolerance: 0.05,
//!     default: batch(1),
//!     candidates: [1, 2, 4, 8].map(batch).to_vec(),
//!     full: 1.0,
//!     repetitions: 5,
//!     seed: 1,
//! };
//! let Ok(outcome) = search(&plan, &mut Queue);
//! assert_eq!(outcome.finding, TuneConclusion::Found { settings: batch(8) });
//! # Ok::<(), quorumbench_cli::tune::SloError>(())
//! ```
#![expect(clippy::large_types_passed_by_value, reason = "an objective is copied a few times for each trial")]

mod axes;
mod caps;
pub mod cli;
mod confirm;
mod findings;
mod grid;
mod halving;
mod journal;
mod measured;
mod migrate;
mod objective;
mod outcome;
mod page;
mod rates;
mod remarks;
mod request;
mod search;
mod sizes;
mod slo;
mod space;
mod text;
mod trial;

pub use confirm::Contender;
pub(crate) use confirm::LoadLevel;
pub use grid::grid;
pub use journal::{Journal, JournalError, Step};
pub use objective::RunKind;
pub(crate) use outcome::Tradeoff;
pub use outcome::{TuneConclusion, TuneOutcome};
pub(crate) use rates::Ceiling;
pub use search::{Plan, search};
pub use slo::{Slo, SloError};
pub use trial::{Bench, Observation, SearchPhase, Settings, TrialLoad, TuneTrial};
