//! SWIM: nodes crash, and the others find out.

mod check;

use super::Family;
use crate::registry::{Card, Checker, Role};
use crate::spec::ExperimentKind;

pub(super) static FAMILY: Family = Family { protocols: &[&SWIM] };

pub(crate) static SWIM: Card = Card {
    checker: Some(Checker::Own(check::execute)),
    ..Card::new(
        "swim",
        "failure detection: SWIM, nodes ping each other and gossip who is down, by the rules in [swim]",
        Role::Trials(ExperimentKind::Detection),
    )
};
