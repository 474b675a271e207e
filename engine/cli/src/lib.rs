//! The subcommands of quorumbench. **This crate is internal, and any release may change it.**
//!
//! Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `progress` | display of a running experiment: bar, full screen, Prometheus |
//! | [`run`] | an experiment: every point in a fair order, each stored at once |
//! | [`tune`] | a search over settings |
//! | `calibrate` | the costs of this machine, for virtual time |
//! | [`schema`] | the JSON schemas of configs and results |
//! | [`cli`] | the command line |

use quorumbench_harness::cluster::Builder;
use quorumbench_harness::families::FAMILIES;
use quorumbench_harness::family::{self, Family};

mod progress;

pub mod run;
pub mod tune;

mod calibrate;

pub mod cli;
pub mod schema;

#[cfg(feature = "fuzzing")]
pub mod fuzzing;

/// Installs the built-in families, and the builders of a program's own protocols. Each process calls this once, before it reads a
/// config or a result.
pub fn install_families(builders: Vec<(&'static str, Builder)>) {
    let own: &Family = Box::leak(Box::new(Family { builders: builders.leak(), ..Family::EMPTY }));
    family::install(FAMILIES.iter().copied().chain([own]));
}

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    install_families(Vec::new());
}
