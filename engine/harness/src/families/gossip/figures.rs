//! Figures of epidemics.

use crate::figures::Scale::{Bytes, Number, Share, Time};
use crate::figures::{Curve, Figure, Growth, Needs, ON_REQUEST, ResultKind, Table, less, more};
use crate::registry::Requirement;
use crate::results::EPIDEMIC_SCHEMA;

pub(super) const EPIDEMICS: ResultKind = ResultKind {
    key: "epidemic",
    schema: EPIDEMIC_SCHEMA,
    subject: "gossip",
    benchmark: "Epidemic",
    void: |line| line.pointer("/epidemic/rounds_last/mean")?.is_null().then_some("no node was reached"),
    main: &["newcomers-told", "newcomer-wait", "residue", "rounds", "traffic"],
    progress: &["rounds", "residue", "traffic"],
    history: &["rounds", "traffic"],
    goal: "traffic",
    delay: "rounds",
    tables: &[
        Table {
            section: "epidemics",
            title: "Epidemics, means over the trials",
            legend: "rounds: until the last node heard. residue: nodes left out. reached all: trials that left out none. traffic: updates that a node sent, and \
                     digests if count_digests is set. \u{b1} is half of a 95 % interval",
            needs: Needs::Own(&GOSSIPS),
            figures: SPREAD,
        },
        Table {
            section: "epidemics",
            title: "Newcomers, and the other nodes",
            legend: "wait: rounds from joining until they heard",
            needs: Needs::Own(&HAS_NEWCOMERS),
            figures: NEWCOMERS,
        },
    ],
    title: "Epidemics",
    curve: Some(Curve {
        id: "coverage",
        title: "Coverage by round",
        pointer: "/epidemic/curve",
        step: "round",
        text: "The share of nodes that have the update after each round",
    }),
    growth: Some(Growth {
        figure: "rounds",
        title: "Rounds by number of nodes",
        label: "rounds until the last arrival",
        text: "Until the last node is reached that ever is",
    }),
};

const GOSSIPS: Requirement =
    Requirement { text: "cluster.protocol \"gossip\"", is_met: |point| point.cluster.protocol.is_gossip() };
const HAS_NEWCOMERS: Requirement = Requirement {
    text: "gossip.newcomers",
    is_met: |point| point.cluster.protocol.is_gossip() && point.gossip.newcomers > 0,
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
    more("reached-all", "/reach/complete", Share, "trials that reached every node").rank(1),
    less("never-started", "/reach/never_started", Number, "trials whose origin crashed before it told anybody")
        .rank(3).summed().unless_zero(),
    less("residue-max", "/epidemic/residue/max", Share, "nodes that never heard, in the worst trial").rank(ON_REQUEST),
    more("coverage", "/epidemic/coverage/mean", Share, "nodes that heard").rank(ON_REQUEST),
    less("traffic", "/epidemic/traffic/mean", Number, "updates, and any counted digests, that a node sent").rank(1).compared(),
    less("updates", "/epidemic/updates/mean", Number, "updates that a node sent, where traffic counts digests too").rank(4),
    less("digests", "/epidemic/digests/mean", Number, "digests that a node sent").rank(4),
    less("redundancy", "/epidemic/redundancy/mean", Number, "updates sent in vain for each node reached").rank(9),
    less("control", "/epidemic/control/mean", Number, "messages that a node sent to keep up a tree").rank(6),
    less("bytes-per-node", "/epidemic/bytes_per_node/mean", Bytes, "bytes of updates that a node sent").rank(5),
    less("wire-bytes-per-node", "/real/wire_bytes_per_node/mean", Bytes, "bytes that a node handed to the transport").rank(10)
        .only_with(REAL),
    more("over-the-wire", "/real/travelled", Share, "frames that went over the transport").rank(11)
        .only_with(REAL),
    less("rounds-time", "/epidemic/last_ns", Time, "rounds until the last node heard, times the length of a cycle").rank(2),
    less("time", "/real/last_ns/mean", Time, "measured time until the last node heard").rank(2).compared()
        .only_with(TIMED),
    less("time-p99", "/real/last_ns/p99", Time, "p99 of the measured time until the last node heard").rank(12)
        .only_with(TIMED),
];

#[rustfmt::skip]
const NEWCOMERS: &[Figure] = &[
    more("newcomers-told", "/epidemic/newcomers/coverage/mean", Share, "newcomers that heard").rank(0),
    less("newcomer-wait", "/epidemic/newcomers/wait/mean", Number, "rounds until a newcomer heard").rank(0).compared(),
    less("others-residue", "/epidemic/newcomers/others_residue/mean", Share, "other nodes that never heard").rank(2),
    less("others-rounds-mean", "/epidemic/newcomers/others_rounds_mean/mean", Number, "mean round in which another node heard")
        .rank(1),
];

const REAL: &str = "a real transport";
const TIMED: &str = "a real transport; computed runs have rounds-time";
