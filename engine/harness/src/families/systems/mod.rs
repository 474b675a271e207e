//! Systems: etcd and `ZooKeeper`, and the rules, figures and check that all [systems](crate::systems) share.

mod check;
mod conflicts;
mod drill;
mod etcd;
mod notes;
mod results;
mod watches;
mod zookeeper;

use crate::bundled::configs;
use crate::registry::Family;

pub(super) static FAMILY: Family = Family {
    protocols: &[&etcd::INFO, &zookeeper::INFO],
    conflict: conflicts::conflict,
    preflight: conflicts::preflight,
    run_notes: notes::notes,
    search_notes: notes::search_notes,
    subject: "etcd, ZooKeeper",
    configs: configs!("my-etcd" "kubernetes" "systems"),
    part: Some(results::PART),
    tables: watches::TABLES,
    title: "Watchers",
    main: &["p50", "p99", "watch-p99"],
    warning_kinds: results::WARNING_KINDS,
    ..Family::EMPTY
};
