//! Consensus: protocols that order commands in a log, and the floors that they are compared with.
#![expect(clippy::disallowed_types, reason = "only a protocol's family names it")]

mod elections;
mod routing;

use quorumbench_protocols::CommitNotice;
use quorumbench_protocols::floors::{Echo, Star};
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::paxos::Paxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;

use crate::bundled::configs;
use crate::registry::{Family, ProtocolInfo};

pub(super) static FAMILY: Family = Family {
    protocols: &[&RAFT, &MULTIPAXOS, &ZAB, &PAXOS, &ECHO, &STAR],
    parts: &[routing::PART],
    warning_kinds: routing::WARNING_KINDS,
    subject: "latency, throughput",
    configs: configs! {
        "curves" "quickstart" "three-or-five" "peak" "peak-long" "compare-protocols" "compare-protocols-long" "batch-sweep"
        "window-sweep" "payload-sweep" "cluster-size" "fan-out" "capacity" "zookeeper-2010" "groups" "many-cores" "reads" "ycsb" "follower-reads" "forwarding" "transports"
        "placement" "durability" "durability-long" "virtual-disk" "paxos-duel" "smoke"
    },
    ..Family::EMPTY
};

/// Further configs, which are listed under subjects of their own.
pub(super) static FAULTS: Family = Family {
    parts: &[elections::PART],
    warning_kinds: elections::WARNING_KINDS,
    subject: "failover, partitions",
    configs: configs! {
        "failover" "failover-long" "slow-follower" "split-brain" "minority" "client-timeout" "overload" "lost-majority"
        "partial-partition" "lose-a-zone" "rolling-restart" "members" "repair" "disk-timeout"
    },
    ..Family::EMPTY
};
pub(super) static NETWORKS: Family = Family {
    subject: "regions, slow links",
    configs: configs!("wan-three-regions" "wan-five-regions" "wan" "everywhere" "cross-region" "flexible-quorums" "shaped-links" "uneven-links" "tcp-or-quic" "lossy-link" "head-of-line"),
    ..Family::EMPTY
};
pub(super) static TOOLS: Family = Family {
    subject: "regressions, tuning",
    configs: configs!("regression" "instructions" "tune-raft"),
    ..Family::EMPTY
};

pub(crate) static RAFT: ProtocolInfo =
    ProtocolInfo::of::<Raft>("raft", "consensus: Raft, a leader replicates each batch to a majority");
pub(crate) static MULTIPAXOS: ProtocolInfo = ProtocolInfo::of::<MultiPaxos>(
    "multipaxos",
    "consensus: Multi-Paxos, slots are decided in any order by any quorum",
);
pub(crate) static ZAB: ProtocolInfo = ProtocolInfo {
    elects_on_disconnect: true,
    ..ProtocolInfo::of::<Zab>(
        "zab",
        "atomic broadcast: ZAB, as ZooKeeper has it: a primary proposes, a quorum acknowledges, a COMMIT follows",
    )
};
pub(crate) static PAXOS: ProtocolInfo = ProtocolInfo {
    commit_notice: Some(CommitNotice::Immediate),
    ..ProtocolInfo::of::<Paxos>(
        "paxos",
        "consensus: basic Paxos, every slot decided from scratch, any replica proposes",
    )
};
pub(crate) static ECHO: ProtocolInfo =
    ProtocolInfo::floor::<Echo>("echo", "baseline: one server responds to each batch, no replication");
pub(crate) static STAR: ProtocolInfo = ProtocolInfo::floor::<Star>(
    "star",
    "baseline: a fixed leader and one round trip to a majority, no fault tolerance",
);
