//! SWIM: nodes crash, and the others find out.

mod check;
mod conflicts;
mod figures;
mod hosts;
mod keys;
mod nodes;
mod observed;
pub mod properties;
pub(crate) mod results;
mod run;
pub(crate) mod settings;
mod tally;
mod troubles;
mod virtual_time;

use crate::bundled::configs;
use crate::registry::{Card, Checker, Family, Role, Trials};
use crate::spec::{ExperimentKind, ProtocolName};

pub(super) static FAMILY: Family = Family {
    protocols: &[&SWIM],
    results: &[&figures::DETECTIONS],
    troubles: troubles::TROUBLES,
    keys: keys::ROWS,
    conflict: conflicts::conflict,
    runner: |point| (point.cluster.protocol == ProtocolName::Swim).then_some(&run::FailureDetection),
    trials: Some(Trials {
        count: &keys::SWIM_TRIALS,
        estimate: conflicts::estimate,
        faults: "its faults are `swim.crashes` and `swim.slow_nodes`",
        has_virtual_links: true,
    }),
    configs: configs!("swim" "swim-false-alarms" "swim-real"),
    ..Family::EMPTY
};

pub(crate) static SWIM: Card = Card {
    checker: Some(Checker::Own(check::execute)),
    ..Card::new(
        "swim",
        "failure detection: SWIM, nodes ping each other and gossip who is down, by the rules in [swim]",
        Role::Trials(ExperimentKind::Detection),
    )
};
