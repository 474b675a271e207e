//! Systems: etcd and `ZooKeeper`, and the rules, figures and check that all [systems](crate::systems) share.

mod check;
mod conflicts;
mod etcd;
mod results;
mod zookeeper;

use crate::bundled::configs;
use crate::registry::Family;

pub(super) static FAMILY: Family = Family {
    protocols: &[&etcd::CARD, &zookeeper::CARD],
    conflict: conflicts::conflict,
    preflight: conflicts::preflight,
    subject: "etcd, ZooKeeper",
    configs: configs!("my-etcd" "systems"),
    part: Some(results::PART),
    troubles: results::TROUBLES,
    ..Family::EMPTY
};
