//! The facts of this family's protocols.

use quorumbench_config::spec::{ExperimentKind, ProtocolInfo, ProtocolName, Role};

pub(super) const GOSSIP_PROTOCOL: ProtocolName = ProtocolName::of(&GOSSIP);

pub(super) static GOSSIP: ProtocolInfo = ProtocolInfo::new(
    "gossip",
    "epidemics: an update spreads from node to node, by the rules in [gossip]",
    Role::Trials(ExperimentKind::Epidemics),
);
