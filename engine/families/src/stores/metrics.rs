//! Metrics of replicas that reconcile.

use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Bytes, Number, Share};
use quorumbench_config::spec::metrics::{Metric, Needs, ResultKind, Table, less, more};

use super::results::CONVERGENCE_SCHEMA;

pub(super) const CONVERGENCES: ResultKind = ResultKind {
    key: "convergence",
    schema: CONVERGENCE_SCHEMA,
    subject: "crdt and database",
    benchmark: "Convergence",
    void: |line| (line["convergence"]["settled"].as_f64()? == 0.0).then_some("replicas never converged"),
    main: &["resurrected", "bytes-per-update", "rounds-to-agree"],
    progress: &["rounds-to-agree", "bytes-per-update"],
    goal: "bytes-per-update",
    delay: "rounds-to-agree",
    tables: &[Table {
        section: "convergence",
        title: "Replicas that reconcile, means over the trials",
        legend: &[(&[], "Bytes are what all replicas together sent per update")],
        needs: Needs::Own(&RECONCILES),
        metrics: CONVERGENCE,
    }],
    title: "Bytes until replicas converge",
    curve: None,
    growth: None,
    trade_off: None,
};

const RECONCILES: Requirement = Requirement {
    text: "cluster.protocol \"crdt\" or \"database\"",
    is_met: |point| point.cluster.protocol.reconciles(),
};

#[rustfmt::skip]
const CONVERGENCE: &[Metric] = &[
    less("bytes-per-update", "/convergence/bytes/all/mean", Bytes, "bytes sent per update until all replicas converged")
        .rank(0).compared(),
    less("payload-bytes", "/convergence/bytes/payload/mean", Bytes, "payload bytes sent per update").rank(4),
    less("metadata-bytes", "/convergence/bytes/metadata/mean", Bytes, "metadata bytes sent per update").rank(3),
    less("digest-bytes", "/convergence/bytes/digest/mean", Bytes, "digest bytes sent per update").rank(5),
    less("rounds-to-agree", "/convergence/rounds/mean", Number,
        "rounds from the last update until all replicas converged")
        .rank(0).compared(),
    less("elements-per-update", "/convergence/elements/mean", Number, "entries or operations sent per update").rank(11),
    less("letters-per-update", "/convergence/letters/mean", Number, "messages sent per update").rank(12),
    less("merged-per-update", "/convergence/merged/mean", Number, "entries or operations merged per update").rank(13),
    less("redundant-receipts", "/convergence/redundancy/mean", Number, "duplicate updates received per new one")
        .rank(6),
    less("heal-rounds", "/convergence/catch_up/rounds/mean", Number, "rounds to converge after a network partition")
        .rank(2),
    less("heal-bytes", "/convergence/catch_up/bytes/mean", Bytes, "bytes sent to converge after a network partition")
        .rank(7),
    less("join-rounds", "/convergence/join/rounds/mean", Number, "rounds until a new replica had converged").rank(8),
    less("join-bytes", "/convergence/join/bytes/mean", Bytes,
        "bytes exchanged with a new replica until it had converged").rank(9),
    less("whole", "/convergence/database/whole/mean", Share, "share of exchanges that sent the whole database")
        .rank(10),
    less("certificates", "/convergence/database/certificates/mean", Number,
        "death certificates (tombstones) kept per replica").rank(14),
    less("resurrected", "/convergence/database/resurrected/mean", Share, "share of deleted items that came back")
        .rank(1),
    more("agreed-trials", "/convergence/settled", Number, "trials in which all replicas converged"),
];
