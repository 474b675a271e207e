//! Metrics and warnings of quorums, beside those of all commands.

use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Share, Time};
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less};

use super::NAME;

pub(super) const TABLES: &[Table] = &[Table {
    section: "quorum",
    title: "Reads and writes at their coordinators",
    legend: &[],
    needs: Needs::Own(&HAS_QUORUMS),
    metrics: METRICS,
}];

const HAS_QUORUMS: Requirement =
    Requirement { text: "cluster.protocol \"nwr\"", is_met: |point| point.cluster.protocol.name() == NAME };

#[rustfmt::skip]
const METRICS: &[Metric] = &[
    less("stale-reads", "/quorum/stale_reads", Share, "share of reads that missed a completed write")
        .rank(0).compared().theory("/quorum/theory/stale_reads"),
    less("inverted-reads", "/quorum/inverted_reads", Share,
        "share of reads that returned an older value than an earlier read").rank(0),
    less("read-time", "/quorum/read_ns", Time, "mean read latency at the coordinator").rank(0),
    less("write-time", "/quorum/write_ns", Time, "mean write latency at the coordinator").rank(0),
];
