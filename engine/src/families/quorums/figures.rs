//! Figures and troubles of quorums, beside those of all commands.

use super::NAME;
use super::results::UNDECIDED;
use crate::analysis::answer::troubles::{Source, Trouble, told};
use crate::figures::Scale::{Share, Time};
use crate::figures::{Figure, Needs, Table, less};
use crate::registry::Requirement;

pub(super) const TABLES: &[Table] = &[Table {
    section: "quorum",
    title: "Reads and writes at their coordinators",
    legend: "",
    needs: Needs::Own(&HAS_QUORUMS),
    figures: FIGURES,
}];

const HAS_QUORUMS: Requirement =
    Requirement { text: "cluster.protocol \"nwr\"", is_met: |point| point.cluster.protocol.name() == NAME };

#[rustfmt::skip]
const FIGURES: &[Figure] = &[
    less("stale-reads", "/quorum/stale_reads", Share, "reads that missed a finished write")
        .rank(0).theory("/quorum/theory/stale_reads"),
    less("inverted-reads", "/quorum/inverted_reads", Share, "reads that were older than a finished read").rank(0),
    less("read-time", "/quorum/read_ns", Time, "mean time of a read at its coordinator").rank(0),
    less("write-time", "/quorum/write_ns", Time, "mean time of a write at its coordinator").rank(0),
];

pub(super) const TROUBLES: &[Trouble] =
    &[told(Source::Warning(UNDECIDED, "")), told(Source::Warning("sample_full", "The figures "))];
