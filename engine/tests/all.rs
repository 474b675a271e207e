//! The tests that can share a process, because one program is built faster than one for each file. Each subject has a folder. To run
//! one, with its long tests: `cargo test --workspace --test all gossip:: -- --include-ignored`.
#![expect(clippy::disallowed_methods, reason = "only the program's own sorts are shared")]

mod analysis;
mod cli;
mod config;
mod consensus;
mod faults;
mod gossip;
mod hosts;
mod laws;
mod network;
mod regressions;
mod repository;
mod simulator;
mod stores;
mod support;
mod systems;
mod transactions;

#[ctor::ctor]
fn install_families() {
    quorumbench_cli::install_families(Vec::new());
}
