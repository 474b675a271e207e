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
            title: "Gossip, means over the trials",
            legend: &[
                (&["rounds"], "rounds: until the update stopped reaching new nodes"),
                (&["residue"], "residue: share of nodes that never got it"),
                (&["reached-all"], "reached all: share of trials that reached every node"),
                (&["traffic"], "traffic: updates sent per node, plus digests if count_digests is set"),
            ],
            needs: Needs::Own(&GOSSIPS),
            figures: SPREAD,
        },
        Table {
            section: "epidemics",
            title: "Newcomers, and the other nodes",
            legend: &[(&["newcomer-wait"], "wait: rounds from joining until they got the update")],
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
        label: "rounds to spread the update",
        text: "Rounds until the update stopped reaching new nodes",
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
    less("rounds", "/epidemic/rounds_last/mean", Number, "rounds until the update stopped reaching new nodes")
        .rank(0).compared().theory("/epidemic/theory/rounds_last"),
    less("rounds-p99", "/epidemic/rounds_last/p99", Number, "p99 of the rounds to spread the update").rank(7),
    less("rounds-max", "/epidemic/rounds_last/max", Number, "rounds to spread the update in the slowest trial")
        .rank(ON_REQUEST),
    less("rounds-mean", "/epidemic/rounds_mean/mean", Number, "mean rounds until a node got the update").rank(8),
    less("residue", "/epidemic/residue/mean", Share, "share of nodes that never got the update")
        .rank(0).compared().theory("/epidemic/theory/residue"),
    more("reached-all", "/reach/complete", Share, "share of trials that reached every node").rank(1),
    less("never-started", "/reach/never_started", Number, "trials whose origin crashed before it sent the update")
        .rank(3).summed().unless_zero(),
    less("residue-max", "/epidemic/residue/max", Share, "share of nodes that never got the update, in the worst trial")
        .rank(ON_REQUEST),
    more("coverage", "/epidemic/coverage/mean", Share, "share of nodes that got the update").rank(ON_REQUEST),
    less("traffic", "/epidemic/traffic/mean", Number, "updates sent per node, plus digests if those are counted")
        .rank(1).compared(),
    less("updates", "/epidemic/updates/mean", Number, "updates sent per node, without digests").rank(4),
    less("digests", "/epidemic/digests/mean", Number, "digests sent per node").rank(4),
    less("redundancy", "/epidemic/redundancy/mean", Number, "redundant updates sent per node reached").rank(9),
    less("control", "/epidemic/control/mean", Number, "messages sent per node to maintain the broadcast tree").rank(6),
    less("bytes-per-node", "/epidemic/bytes_per_node/mean", Bytes, "bytes of updates sent per node").rank(5),
    less("wire-bytes-per-node", "/real/wire_bytes_per_node/mean", Bytes, "bytes sent per node over the transport")
        .rank(10)
        .only_with(REAL),
    more("over-the-wire", "/real/travelled", Share, "share of messages that went over the transport").rank(11)
        .only_with(REAL),
    less("rounds-time", "/epidemic/last_ns", Time, "time to spread the update, as rounds times the gossip interval")
        .rank(2),
    less("time", "/real/last_ns/mean", Time, "measured time to spread the update").rank(2).compared()
        .only_with(TIMED),
    less("time-p99", "/real/last_ns/p99", Time, "p99 of the measured time to spread the update").rank(12)
        .only_with(TIMED),
];

#[rustfmt::skip]
const NEWCOMERS: &[Figure] = &[
    more("newcomers-told", "/epidemic/newcomers/coverage/mean", Share,
        "share of newly joined nodes that got the update").rank(0),
    less("newcomer-wait", "/epidemic/newcomers/wait/mean", Number,
        "rounds from joining until a new node got the update").rank(0).compared(),
    less("others-residue", "/epidemic/newcomers/others_residue/mean", Share,
        "share of the original nodes that never got the update").rank(2),
    less("others-rounds-mean", "/epidemic/newcomers/others_rounds_mean/mean", Number,
        "mean rounds until an original node got the update")
        .rank(1),
];

const REAL: &str = "a real transport";
const TIMED: &str = "a real transport; simulated runs have rounds-time";
