//! SWIM: nodes crash, and the others find out.

mod conflicts;
mod figures;
mod hosts;
mod keys;
mod member;
mod nodes;
pub(super) mod observed;
pub mod results;
mod run;
pub(super) mod scenario;
pub mod settings;
mod tally;
pub(super) mod virtual_time;
mod warnings;

use crate::bundled::configs;
use crate::registry::{Family, ProtocolInfo, Role, Trials};
use crate::spec::{ExperimentKind, ProtocolName};
use crate::trials::hosts::serve;

pub(super) static FAMILY: Family = Family {
    protocols: &[&SWIM],
    results: &[&figures::DETECTIONS],
    warning_kinds: warnings::WARNING_KINDS,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| (point.cluster.protocol == ProtocolName::Swim).then_some(&run::FailureDetection),
    trials: Some(Trials {
        count: &keys::SWIM_TRIALS,
        estimate: conflicts::estimate,
        faults: "its faults are `swim.crashes`, `swim.slow_nodes` and `swim.split_nodes`",
        serve_host: Some(serve::<hosts::FailureDetection>),
        #[cfg(feature = "fuzzing")]
        feed_host: Some(crate::trials::hosts::feed::<hosts::FailureDetection>),
    }),
    subject: "failure detection",
    configs: configs!("swim" "swim-false-alarms" "swim-real" "swim-split" "serf" "tune-swim"),
    ..Family::EMPTY
};

pub(crate) static SWIM: ProtocolInfo = ProtocolInfo::new(
    "swim",
    "failure detection: SWIM, nodes ping each other and gossip about failures, by the rules in [swim]",
    Role::Trials(ExperimentKind::Detection),
);
