//! Gossip: an update spreads from node to node.

mod figures;
mod troubles;

use crate::registry::{Card, Family, Role};
use crate::spec::ExperimentKind;

pub(super) static FAMILY: Family =
    Family { protocols: &[&GOSSIP], results: &[&figures::EPIDEMICS], troubles: troubles::TROUBLES, ..Family::EMPTY };

pub(crate) static GOSSIP: Card = Card::new(
    "gossip",
    "epidemics: an update spreads from node to node, by the rules in [gossip]",
    Role::Trials(ExperimentKind::Epidemics),
);
