//! Gossip: an update spreads from node to node.

use super::Family;
use crate::registry::{Card, Role};
use crate::spec::ExperimentKind;

pub(super) static FAMILY: Family = Family { protocols: &[&GOSSIP] };

pub(crate) static GOSSIP: Card = Card::new(
    "gossip",
    "epidemics: an update spreads from node to node, by the rules in [gossip]",
    Role::Trials(ExperimentKind::Epidemics),
);
