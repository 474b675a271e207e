//! Stores and CRDTs: replicas that are updated apart, and agree later.

mod conflicts;
pub mod crdt;
mod keys;
mod metrics;
mod name;
pub mod results;
mod run;
pub mod settings;
mod warnings;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::Trials;
use quorumbench_harness::family::Family;

pub static FAMILY: Family = Family {
    protocols: &[&name::CRDT, &name::DATABASE, &name::CRDT_STORE, &name::GOSSIP_STORE],
    results: &[&metrics::CONVERGENCES],
    warning_kinds: warnings::WARNING_KINDS,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| point.cluster.protocol.reconciles().then_some(&run::Reconciliation),
    trials: Some(Trials {
        count: &keys::REPLICATION_TRIALS,
        estimate: conflicts::estimate,
        faults: "its faults are keys of [replication]",
    }),
    configs: &[("CRDTs", configs!("gossip-digests" "gossip-deletion" "crdt" "replicas-that-merge"))],
    ..Family::EMPTY
};
