//! The reasons why two runs do not compare.
//!
//! A property of the machine that only one run recorded is ignored. Instruction counts compare between machines, but
//! not between profiles or kinds of counter. A point with shared threads compares only with another such point.

use quorumbench_harness::results::THREADS;

use crate::lists::listed;

/// Reason why two runs do not compare.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Incomparable {
    /// The hosts or builds differ in these properties, with the value in each run.
    #[error(
        "the runs are of different machines or builds:\n  {}\nTheir results are not comparable. {}; \
         --across-hosts compares these runs anyway",
        listed(.0, |(what, [base, new])| format!("{what}: {base} and {new}"), "\n  "),
        if .0.iter().all(|(what, _)| what.ends_with("profile")) {
            "Build both with the same profile"
        } else {
            "run --interleave measures both builds on one machine"
        }
    )]
    Fingerprint(Vec<(String, [String; 2])>),
    /// An axis that varies in one run is unknown to the other.
    #[error("{0} varies in one of the runs and is unknown to the other: run both from one config")]
    Axis(String),
    /// The runs have no point or metric in common.
    #[error(
        "the runs have no point and metric in common: run both from one config, or choose other metrics with --metric"
    )]
    NothingInCommon,
    /// The runs have no point in common, because these keys have different values.
    #[error(
        "no point is in both runs: {}; run both from one config{}",
        listed(.0, |(key, [base, new])| format!("{key} is {base} in base and {new} in new"), ", "),
        if .0.iter().any(|(key, _)| key == THREADS) { ", with the same cluster.threads" } else { "" }
    )]
    NoSharedPoint(Vec<(String, [String; 2])>),
    /// The new run lacks these points or figures of the base.
    #[error(
        "the new run lacks results of the base: {}. Use --partial to compare what both have",
        .0.join(", ")
    )]
    Lost(Vec<String>),
    /// The run with this name has no points.
    #[error("the {0} run has no points: it ended before its first point finished")]
    Empty(&'static str),
    /// The figures of one run were measured, those of the other simulated.
    #[error(
        "the base run is {} and the new one {}: simulated and measured results cannot be compared",
        .0[0], .0[1]
    )]
    Worlds([String; 2]),
}
