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
use quorumbench_harness::family::{self, Family};

mod progress;

pub mod run;
pub mod tune;

mod calibrate;

pub mod cli;
pub mod schema;

#[cfg(feature = "fuzzing")]
pub mod fuzzing;

/// The built-in families, in the order of their keys and metrics. Configs and exports have that order, so a new family comes last.
const FAMILIES: &[&Family] = &[
    &quorumbench_harness::families::consensus::FAMILY,
    &quorumbench_harness::families::libraries::FAMILY,
    &quorumbench_families::transactions::FAMILY,
    &quorumbench_gossip::gossip::FAMILY,
    &quorumbench_families::stores::FAMILY,
    &quorumbench_gossip::swim::FAMILY,
    &quorumbench_families::quorums::FAMILY,
    &quorumbench_families::byzantine::FAMILY,
    &quorumbench_families::chains::tendermint::FAMILY,
    &quorumbench_families::chains::nakamoto::FAMILY,
    &quorumbench_families::editing::FAMILY,
    &quorumbench_systems::FAMILY,
    &quorumbench_systems::described::FAMILY,
];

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
