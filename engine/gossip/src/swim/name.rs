//! The facts of this family's protocols.

use quorumbench_config::spec::{ExperimentKind, ProtocolInfo, ProtocolName, Role};

pub(super) const SWIM_PROTOCOL: ProtocolName = ProtocolName::of(&SWIM);

pub(super) static SWIM: ProtocolInfo = ProtocolInfo::new(
    "swim",
    "failure detection: SWIM, nodes ping each other and gossip about failures, by the rules in [swim]",
    Role::Trials(ExperimentKind::Detection),
);
