//! Figures of experiments that repeat a trial: epidemics, failure detection, and replicas that reconcile.

use super::family::{Family, Needs, Table};
use super::figure::Scale::{Bytes, Number, Share, Time};
use super::figure::{Figure, ON_REQUEST, less, more};

pub(crate) const EPIDEMICS: Family = Family {
    key: "epidemic",
    main: &["newcomers-told", "newcomer-wait", "residue", "rounds", "traffic"],
    progress: &["rounds", "residue", "traffic"],
    goal: "traffic",
    delay: "rounds",
    tables: &[
        Table {
            section: "epidemics",
            title: "Epidemics, means over the trials",
            legend: "rounds: until the last node heard. residue: nodes left out. traffic: updates that a node sent, and \
                     digests if count_digests is set. \u{b1} is half of a 95 % interval",
            needs: Needs::Gossip,
            figures: SPREAD,
        },
        Table {
            section: "epidemics",
            title: "Newcomers, and the other nodes",
            legend: "wait: rounds from joining until they heard",
            needs: Needs::Newcomers,
            figures: NEWCOMERS,
        },
    ],
};

pub(crate) const DETECTIONS: Family = Family {
    key: "detection",
    main: &["false-deaths", "all-know", "false-alarms", "first-detection", "messages-per-period"],
    progress: &["first-detection", "all-know", "messages-per-period"],
    goal: "messages-per-period",
    delay: "all-know",
    tables: &[Table {
        section: "detection",
        title: "Failure detection, means over the trials",
        legend: "first detection, all know: periods from a crash until a probe fails, and until all hold the node to be dead. \
                 Messages and bytes are those of one node. \u{b1} is half of a 95 % interval",
        needs: Needs::Detection,
        figures: DETECTION,
    }],
};

pub(crate) const CONVERGENCES: Family = Family {
    key: "convergence",
    main: &["resurrected", "bytes-per-update", "rounds-to-agree"],
    progress: &["rounds-to-agree", "bytes-per-update"],
    goal: "bytes-per-update",
    delay: "rounds-to-agree",
    tables: &[Table {
        section: "convergence",
        title: "Replicas that reconcile, means over the trials",
        legend: "Bytes are what all replicas sent for an update. \u{b1} is half of a 95 % interval",
        needs: Needs::Reconciliation,
        figures: CONVERGENCE,
    }],
};

#[rustfmt::skip]
const SPREAD: &[Figure] = &[
    less("rounds", "/epidemic/rounds_last/mean", Number, "rounds until the last node heard that ever did")
        .rank(0).compared().theory("/epidemic/theory/rounds_last"),
    less("rounds-p99", "/epidemic/rounds_last/p99", Number, "p99 of the rounds until the last node heard").rank(7),
    less("rounds-max", "/epidemic/rounds_last/max", Number, "most rounds until the last node heard").rank(ON_REQUEST),
    less("rounds-mean", "/epidemic/rounds_mean/mean", Number, "mean round in which a node heard").rank(8),
    less("residue", "/epidemic/residue/mean", Share, "nodes that never heard")
        .rank(0).compared().theory("/epidemic/theory/residue"),
    less("residue-max", "/epidemic/residue/max", Share, "nodes that never heard, in the worst trial").rank(ON_REQUEST),
    more("coverage", "/epidemic/coverage/mean", Share, "nodes that heard").rank(ON_REQUEST),
    less("traffic", "/epidemic/traffic/mean", Number, "updates, and any counted digests, that a node sent").rank(1).compared(),
    less("updates", "/epidemic/updates/mean", Number, "updates that a node sent, where traffic counts digests too").rank(4),
    less("digests", "/epidemic/digests/mean", Number, "digests that a node sent").rank(4),
    less("redundancy", "/epidemic/redundancy/mean", Number, "updates sent in vain for each node reached").rank(9),
    less("control", "/epidemic/control/mean", Number, "messages that a node sent to keep up a tree").rank(6),
    less("bytes-per-node", "/epidemic/bytes_per_node/mean", Bytes, "bytes of updates that a node sent").rank(5),
    less("wire-bytes-per-node", "/real/wire_bytes_per_node/mean", Bytes, "bytes that a node handed to the transport").rank(10),
    more("over-the-wire", "/real/travelled", Share, "frames that went over the transport").rank(11),
    less("rounds-time", "/epidemic/last_ns", Time, "rounds until the last node heard, times the length of a cycle").rank(2),
    less("time", "/real/last_ns/mean", Time, "measured time until the last node heard").rank(2).compared(),
    less("time-p99", "/real/last_ns/p99", Time, "p99 of the measured time until the last node heard").rank(12),
];

#[rustfmt::skip]
const NEWCOMERS: &[Figure] = &[
    more("newcomers-told", "/epidemic/newcomers/coverage/mean", Share, "newcomers that heard").rank(0),
    less("newcomer-wait", "/epidemic/newcomers/wait/mean", Number, "rounds until a newcomer heard").rank(0).compared(),
    less("others-residue", "/epidemic/newcomers/others_residue/mean", Share, "other nodes that never heard").rank(2),
    less("others-rounds-mean", "/epidemic/newcomers/others_rounds_mean/mean", Number, "mean round in which another node heard")
        .rank(1),
];

#[rustfmt::skip]
const DETECTION: &[Figure] = &[
    less("first-detection", "/detection/first_detection/mean", Number, "periods until a crash was first detected")
        .rank(1).compared().theory("/detection/first_detection_theory"),
    less("declared-dead", "/detection/declared_dead/mean", Number, "periods until a crashed node was declared dead").rank(6),
    less("all-know", "/detection/all_know/mean", Number, "periods until all knew of a crash")
        .rank(0).compared().doubted_if(UNFINISHED),
    less("all-know-p99", "/detection/all_know/p99", Number, "p99 of the periods until all knew of a crash")
        .doubted_if(UNFINISHED),
    less("all-know-time", "/detection/all_know_ns", Time, "time until all knew of a crash").rank(5).doubted_if(UNFINISHED),
    less("false-alarms", "/detection/false_alarms/mean", Share, "probes that failed at a running node").rank(0).compared(),
    less("false-deaths", "/detection/false_deaths/mean", Share, "running nodes that were declared dead").rank(0).compared(),
    less("messages-per-period", "/detection/messages/mean", Number, "messages that a node sent in a period").rank(1).compared(),
    less("busiest", "/detection/busiest/mean", Number, "messages that the busiest node sent in a period").rank(7),
    less("bytes-per-period", "/detection/bytes/mean", Bytes, "bytes that a node sent in a period").rank(4),
];

#[rustfmt::skip]
const CONVERGENCE: &[Figure] = &[
    less("bytes-per-update", "/convergence/bytes/all/mean", Bytes, "bytes sent for an update until all agreed")
        .rank(0).compared(),
    less("payload-bytes", "/convergence/bytes/payload/mean", Bytes, "bytes of values sent for an update").rank(4),
    less("metadata-bytes", "/convergence/bytes/metadata/mean", Bytes, "bytes of metadata sent for an update").rank(3),
    less("digest-bytes", "/convergence/bytes/digest/mean", Bytes, "bytes of digests sent for an update").rank(5),
    less("rounds-to-agree", "/convergence/rounds/mean", Number, "rounds from the last update until all agreed")
        .rank(0).compared(),
    less("elements-per-update", "/convergence/elements/mean", Number, "entries or operations sent for an update").rank(11),
    less("letters-per-update", "/convergence/letters/mean", Number, "messages sent for an update").rank(12),
    less("merged-per-update", "/convergence/merged/mean", Number, "entries or operations merged for an update").rank(13),
    less("redundant-receipts", "/convergence/redundancy/mean", Number, "receipts of known updates for each new one").rank(6),
    less("heal-rounds", "/convergence/catch_up/rounds/mean", Number, "rounds until all agreed after a partition").rank(2),
    less("heal-bytes", "/convergence/catch_up/bytes/mean", Bytes, "bytes sent until all agreed after a partition").rank(7),
    less("join-rounds", "/convergence/join/rounds/mean", Number, "rounds until a new replica agreed").rank(8),
    less("join-bytes", "/convergence/join/bytes/mean", Bytes, "bytes to and from a new replica").rank(9),
    less("whole", "/convergence/database/whole/mean", Share, "contacts that sent the whole database").rank(10),
    less("certificates", "/convergence/database/certificates/mean", Number, "death certificates that a replica kept").rank(14),
    less("resurrected", "/convergence/database/resurrected/mean", Share, "deleted items that came back").rank(1),
    more("agreed-trials", "/convergence/settled", Number, "trials in which all replicas agreed in the end"),
];

/// Place of the number of crashes that the times until all knew leave out.
const UNFINISHED: &str = "/detection/unfinished";
