//! Quorums: W of N replicas take a write, and R answer a read.

mod coordinator;
mod keys;
mod metrics;
mod results;
mod sample;
#[cfg(test)]
mod tests;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::{ProtocolInfo, Role};
use quorumbench_harness::family::Family;
use quorumbench_protocols::deltas::Propagation;

pub static FAMILY: Family = Family {
    protocols: &[&NWR],
    keys: keys::ROWS,
    conflict: keys::conflict,
    configs: &[("quorums", configs!("quorums"))],
    coordination: coordinator::of_point,
    parts: &[results::PART],
    tables: metrics::TABLES,
    title: "Quorums",
    warning_kinds: results::WARNING_KINDS,
    main: &["stale-reads", "p50", "p99"],
    ..Family::EMPTY
};

const NAME: &str = "nwr";

static NWR: ProtocolInfo = ProtocolInfo {
    is_coordinated: true,
    is_quorum: Some(keys::is_quorum),
    ..ProtocolInfo::new(
        NAME,
        "quorums: W of N replicas acknowledge a write, and R serve a read, by the rules in [quorum]",
        Role::Store(Propagation::Broadcast),
    )
};
