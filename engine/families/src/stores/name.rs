//! The facts of this family's protocols.

use quorumbench_config::spec::{ExperimentKind, ProtocolInfo, ProtocolName, Role};
use quorumbench_protocols::deltas::Propagation;

pub(super) const CRDT_PROTOCOL: ProtocolName = ProtocolName::of(&CRDT);
pub(super) const DATABASE_PROTOCOL: ProtocolName = ProtocolName::of(&DATABASE);

pub(super) static CRDT: ProtocolInfo = ProtocolInfo::new(
    "crdt",
    "replicated data types: replicas reconcile by states, deltas or operations, by the rules in [crdt]",
    Role::Trials(ExperimentKind::Reconciliation),
);
pub(super) static DATABASE: ProtocolInfo = ProtocolInfo::new(
    "database",
    "anti-entropy: replicas of a database resolve differences, by the rules in [database]",
    Role::Trials(ExperimentKind::Reconciliation),
);
pub(super) static CRDT_STORE: ProtocolInfo = ProtocolInfo::new(
    "crdt-store",
    "eventual consistency: each replica responds at once, and sends its writes to all others",
    Role::Store(Propagation::Broadcast),
);
pub(super) static GOSSIP_STORE: ProtocolInfo = ProtocolInfo::new(
    "gossip-store",
    "eventual consistency: each replica responds at once, and exchanges writes with a random partner at each heartbeat",
    Role::Store(Propagation::AntiEntropy),
);
