//! The harness of quorumbench: it runs the code of `quorumbench-node` for one point, and stores the result.
//!
//! **This crate is internal, and any release may change it.** Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `check` | linearizability of the clients' observations |
//! | `cluster` | one point, run: threads, processes, virtual time, links, faults |
//! | `results` | stored results, and the migration of old ones |
//! | `diagnosis` | the warnings, doubts and bottleneck of a result |
//! | `runner` | the interface between a run and a kind of experiment |
//! | `family` | all that a family can add to the engine |
//! | `families` | consensus, and the libraries of other projects |

pub mod check;
pub mod cluster;
pub mod diagnosis;
pub mod families;
pub mod family;
pub mod results;
pub mod runner;

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    family::install([&families::consensus::FAMILY, &families::libraries::FAMILY]);
}
