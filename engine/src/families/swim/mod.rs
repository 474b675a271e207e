//! SWIM: nodes crash, and the others find out.

mod check;
mod figures;
mod troubles;

use crate::registry::{Card, Checker, Family, Role};
use crate::spec::ExperimentKind;

pub(super) static FAMILY: Family =
    Family { protocols: &[&SWIM], results: &[&figures::DETECTIONS], troubles: troubles::TROUBLES, ..Family::EMPTY };

pub(crate) static SWIM: Card = Card {
    checker: Some(Checker::Own(check::execute)),
    ..Card::new(
        "swim",
        "failure detection: SWIM, nodes ping each other and gossip who is down, by the rules in [swim]",
        Role::Trials(ExperimentKind::Detection),
    )
};
