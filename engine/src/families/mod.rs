//! The families of protocols, a folder each. Only the registry and the released names import them.

pub(crate) mod consensus;
pub(crate) mod gossip;
mod libraries;
pub(crate) mod stores;
pub(crate) mod swim;

use crate::registry::Card;

/// Protocols that belong together.
#[derive(Debug)]
pub(crate) struct Family {
    pub(crate) protocols: &'static [&'static Card],
}

pub(crate) static FAMILIES: &[&Family] =
    &[&consensus::FAMILY, &libraries::FAMILY, &gossip::FAMILY, &swim::FAMILY, &stores::FAMILY];
