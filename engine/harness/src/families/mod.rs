//! The families of protocols, a folder each. Only the registry, the released names and the exports in `lib.rs` import them.

mod byzantine;
mod chains;
pub(crate) mod consensus;
mod editing;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
pub mod gossip;
mod libraries;
mod quorums;
pub mod stores;
pub mod swim;
pub mod systems;
pub mod transactions;

use crate::family::Family;

/// The parts of families that `quorumbench-simulator` runs and checks.
pub mod simulated {
    pub use super::chains::tendermint::cryptography::Keys;
    pub use super::chains::tendermint::is_quorum;
    pub use super::swim::observed::{Observed, Survivor};
    pub use super::swim::scenario::Scenario;
    pub use super::swim::virtual_time::trial;
}

/// All families, in the order of their keys and figures. Configs and exports have that order, so a new family comes last.
pub const FAMILIES: &[&Family] = &[
    &consensus::FAMILY,
    &libraries::FAMILY,
    &transactions::FAMILY,
    &gossip::FAMILY,
    &stores::FAMILY,
    &swim::FAMILY,
    &quorums::FAMILY,
    &byzantine::FAMILY,
    &chains::tendermint::FAMILY,
    &chains::nakamoto::FAMILY,
    &editing::FAMILY,
    &systems::FAMILY,
    &systems::described::FAMILY,
];

/// Runs the host of trials that the run at the other end of standard input assigns.
pub fn host_of_trials() -> Result<(), crate::process::child::ChildError> {
    crate::trials::hosts::child(
        |point| if point.cluster.protocol.is_gossip() { gossip::SERVE_HOST } else { swim::SERVE_HOST },
    )
}
