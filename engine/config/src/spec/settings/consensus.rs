//! The facts of the consensus protocols and their baselines, which every process knows without installing a family.
#![expect(clippy::disallowed_types, reason = "these are their facts")]

use quorumbench_protocols::CommitNotice;
use quorumbench_protocols::baselines::{Echo, Star};
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::paxos::Paxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;

use super::protocol_info::ProtocolInfo;

pub(super) static ALL: [&ProtocolInfo; 6] = [&RAFT, &MULTIPAXOS, &ZAB, &PAXOS, &ECHO, &STAR];

pub(super) static RAFT: ProtocolInfo =
    ProtocolInfo::of::<Raft>("raft", "consensus: Raft, a leader replicates each batch to a majority");
pub(super) static MULTIPAXOS: ProtocolInfo = ProtocolInfo::of::<MultiPaxos>(
    "multipaxos",
    "consensus: Multi-Paxos, slots are decided in any order by any quorum",
);
pub(super) static ZAB: ProtocolInfo = ProtocolInfo {
    elects_on_disconnect: true,
    ..ProtocolInfo::of::<Zab>(
        "zab",
        "atomic broadcast: ZAB, as ZooKeeper has it: a primary proposes, a quorum acknowledges, a COMMIT follows",
    )
};
pub(super) static PAXOS: ProtocolInfo = ProtocolInfo {
    commit_notice: Some(CommitNotice::Immediate),
    ..ProtocolInfo::of::<Paxos>(
        "paxos",
        "consensus: basic Paxos, every slot decided from scratch, any replica proposes",
    )
};
pub(super) static ECHO: ProtocolInfo =
    ProtocolInfo::baseline::<Echo>("echo", "baseline: one server responds to each batch, no replication");
pub(super) static STAR: ProtocolInfo = ProtocolInfo::baseline::<Star>(
    "star",
    "baseline: a fixed leader and one round trip to a majority, no fault tolerance",
);
