//! Simulator, which checks the same code that is measured.
//!
//! **This crate is internal, and any release may change it.** Programs use `quorumbench::sim`.
//!
//! A [`World`] runs the measured [`Node`](quorumbench_node::replica::node::Node) and [`Client`](quorumbench_node::client::Client) in virtual time,
//! under faults drawn from a seed, and checks every published safety property after each event ([`checks`]). The same seed
//! gives the same bytes of output on every machine.
//!
//! A seed draws a [`Scenario`]: a cluster, its clients, and its own subset of the [`SimFault`]s. A scenario has two phases. In
//! the first, anything may break and heal; this tests safety. In the second, a random majority is healed for good and the
//! rest stays broken for ever; this tests liveness. Everything that was asked must be answered in bounded time, one node
//! must lead, and all healthy members must have delivered the same.
//!
//! In some seeds members are added and removed, and spare nodes join. The healed nodes then include a majority of every
//! membership that may still count, and in a joint configuration a majority of each half.
//!
//! Some seeds then run a further world, with several consensus groups, with bursts of batches, or with both. [`Coverage`]
//! counts how often these reach the code that they are for.
//!
//! Any protocol is judged by what it delivers. One that implements [`CheckedProtocol`], which is a few getters for the
//! checkers, is held to the properties of its paper too. A simulated node has a
//! virtual clock (which drifts and leaps), a virtual disk (whose syncs are slow, out of order, or fail, and which a crash
//! may leave torn) and virtual links. Its code is the real one.
//!
//! ```
//! use quorumbench_simulator::{ScenarioOverrides, protocols};
//! use quorumbench_config::spec::ProtocolName;
//!
//! let outcome = protocols::run(ProtocolName::RAFT, 1, &ScenarioOverrides::default(), None).expect("raft is no baseline");
//! assert_eq!(outcome.failure, None);
//! assert_eq!(Some(outcome), protocols::run(ProtocolName::RAFT, 1, &ScenarioOverrides::default(), None));
//! ```

pub mod checkers;
pub mod checks;
pub mod cli;
pub mod history;
pub mod protocols;
pub mod report;
pub mod runner;
pub mod shrink;

mod chaos;
mod checked_protocol;
mod client;
mod clock;
mod contract;
mod coverage;
mod crash_on_commit;
mod families;
mod machine;
mod members;
mod opaque;
mod progress;
mod recovery;
mod referee;
mod replica;
mod simulator;
mod swarm;
mod tap;
mod trace;
mod trial;
mod variant;
mod world;

pub use checked_protocol::{Abilities, Carried, CheckedProtocol, Membership, NodeView, Paper, Promised, Vote};
pub use checks::Violation;
pub use client::Command;

pub use coverage::Coverage;
pub use families::swim::properties as swim;
pub use opaque::Opaque;

pub use quorumbench_node::virtual_time::fault::{Injected, SimFault};

pub(crate) use referee::Referee;
pub use runner::{Failure, Print, SeedOutcome};
pub use simulator::Simulator;
pub use swarm::{Scenario, ScenarioOverrides, SimCluster};
pub use trial::{lacks, try_out};
pub use world::PerMode;
pub use world::{Stats, World};

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    quorumbench_cli::install_families(Vec::new());
}
