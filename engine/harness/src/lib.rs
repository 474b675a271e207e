//! The harness of quorumbench: it reads a config, runs the code of `quorumbench-node` under it, and records the results.
//!
//! **This crate is internal, and any release may change it.** Programs use the crate `quorumbench`, which exports the stable part.
//!
//! Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | [`sorting`] | sorts that are cheap to compile |
//! | [`text`] | numbers and durations as text, limits of files, and output to a terminal |
//! | `threading` | threads that are cheap to compile |
//! | [`fault_kinds`] | the table of faults: name, keys and effect of each |
//! | [`figures`] | the table of figures: name, definition, unit and stored place of each |
//! | [`spec`] | a config: keys, parsing, points |
//! | [`bundled`] | the configs that come with the program |
//! | [`check`] | linearizability of the clients' observations |
//! | [`host`] | the machine: description, disk, doctor |
//! | [`process`] | child processes of a run: start, messages, ports, failures |
//! | `packets` | emulated links that carry real packets |
//! | [`remote`] | other machines: reaching them, and the agent on each |
//! | [`cluster`] | one point, run: threads, processes, virtual time, links, faults |
//! | [`results`] | stored results |
//! | [`diagnosis`] | the warnings, doubts and bottleneck of a result |
//! | [`runner`] | the interface between a run and a kind of experiment |
//! | [`trials`] | parts that trials among many nodes share: hosts on real transports, links, limits, threads |
//! | `families` | a folder for each family, with its protocols, keys, figures, runs and configs |
//!
//! The exceptions are [`registry`], from which every folder reads the families and the protocols that a program adds, and
//! `released`, which keeps the public names of their types.

pub mod sorting;
pub mod text;
mod threading;

pub mod fault_kinds;
pub mod figures;

pub mod spec;

pub mod bundled;
pub mod check;
pub mod host;

mod packets;
pub mod process;
pub mod remote;

pub mod cluster;
pub mod diagnosis;
pub mod results;
pub mod runner;

pub mod trials;

pub mod families;
pub mod family;
pub mod installed;

#[cfg(feature = "fuzzing")]
pub use families::fuzzing;
pub use families::{simulated, systems};

#[cfg(test)]
#[ctor::ctor]
fn install_for_tests() {
    family::install(families::FAMILIES.iter().copied());
}
