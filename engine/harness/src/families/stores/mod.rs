//! Stores and CRDTs: replicas that are updated apart, and agree later.

mod conflicts;
pub mod crdt;
mod figures;
mod keys;
pub mod results;
mod run;
pub mod settings;
mod warnings;

use quorumbench_protocols::deltas::Propagation;

use crate::bundled::configs;
use crate::registry::{Family, ProtocolInfo, Role, Trials};
use crate::spec::ExperimentKind;

pub(super) static FAMILY: Family = Family {
    protocols: &[&CRDT, &DATABASE, &CRDT_STORE, &GOSSIP_STORE],
    results: &[&figures::CONVERGENCES],
    warning_kinds: warnings::WARNING_KINDS,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| point.cluster.protocol.reconciles().then_some(&run::Reconciliation),
    trials: Some(Trials {
        count: &keys::REPLICATION_TRIALS,
        estimate: conflicts::estimate,
        faults: "its faults are keys of [replication]",
        serve_host: None,
        #[cfg(feature = "fuzzing")]
        feed_host: None,
    }),
    subject: "CRDTs",
    configs: configs!("gossip-digests" "gossip-deletion" "crdt" "replicas-that-merge"),
    ..Family::EMPTY
};

pub(crate) static CRDT: ProtocolInfo = ProtocolInfo::new(
    "crdt",
    "replicated data types: replicas reconcile by states, deltas or operations, by the rules in [crdt]",
    Role::Trials(ExperimentKind::Reconciliation),
);
pub(crate) static DATABASE: ProtocolInfo = ProtocolInfo::new(
    "database",
    "anti-entropy: replicas of a database resolve differences, by the rules in [database]",
    Role::Trials(ExperimentKind::Reconciliation),
);
pub(crate) static CRDT_STORE: ProtocolInfo = ProtocolInfo::new(
    "crdt-store",
    "eventual consistency: each replica responds at once, and sends its writes to all others",
    Role::Store(Propagation::Broadcast),
);
pub(crate) static GOSSIP_STORE: ProtocolInfo = ProtocolInfo::new(
    "gossip-store",
    "eventual consistency: each replica responds at once, and exchanges writes with a random partner at each heartbeat",
    Role::Store(Propagation::AntiEntropy),
);
