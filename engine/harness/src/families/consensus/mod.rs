//! Consensus: protocols that order commands in a log, and the baselines that they are compared with.
#![expect(clippy::disallowed_types, reason = "only a protocol's family names it")]

mod elections;
mod routing;

use quorumbench_config::bundled::configs;
use quorumbench_config::spec::ProtocolName;
use quorumbench_protocols::baselines::{Echo, Star};
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::paxos::Paxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;

use crate::cluster::Builder;
use crate::family::Family;

pub static FAMILY: Family = Family {
    builders: &[
        (ProtocolName::RAFT.name(), Builder::of::<Raft>()),
        (ProtocolName::MULTIPAXOS.name(), Builder::of::<MultiPaxos>()),
        (ProtocolName::ZAB.name(), Builder::of::<Zab>()),
        (ProtocolName::PAXOS.name(), Builder::of::<Paxos>()),
        (ProtocolName::ECHO.name(), Builder::of::<Echo>()),
        (ProtocolName::STAR.name(), Builder::of::<Star>()),
    ],
    parts: &[routing::PART, elections::PART],
    warning_kinds: &[routing::PARTLY_RELAYED, elections::LEADERS_CONCENTRATED],
    configs: &[
        (
            "latency, throughput",
            configs! {
                "curves" "quickstart" "three-or-five" "peak" "peak-long" "compare-protocols" "compare-protocols-long" "batch-sweep"
                "window-sweep" "payload-sweep" "cluster-size" "fan-out" "capacity" "zookeeper-2010" "groups" "many-cores" "reads" "ycsb" "follower-reads" "forwarding" "transports"
                "placement" "durability" "durability-long" "virtual-disk" "paxos-duel" "smoke"
            },
        ),
        (
            "failover, partitions",
            configs! {
                "failover" "failover-long" "slow-follower" "split-brain" "minority" "client-timeout" "overload" "lost-majority"
                "partial-partition" "lose-a-zone" "rolling-restart" "members" "repair" "disk-timeout"
            },
        ),
        (
            "regions, slow links",
            configs!("wan-three-regions" "wan-five-regions" "wan" "everywhere" "cross-region" "flexible-quorums" "shaped-links" "uneven-links" "tcp-or-quic" "lossy-link" "head-of-line"),
        ),
        ("regressions, tuning", configs!("regression" "instructions" "tune-raft")),
    ],
    ..Family::EMPTY
};
