//! Metrics of epidemics.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Bytes, Number, Share, Time};
use quorumbench_config::spec::metrics::{
    Curve, Growth, Metric, Needs, ON_REQUEST, ResultKind, Table, TradeOff, less, more,
};

use super::results::EPIDEMIC_SCHEMA;
use super::settings::Gossip;

pub(super) const EPIDEMICS: ResultKind = ResultKind {
    key: "epidemic",
    schema: EPIDEMIC_SCHEMA,
    subject: "gossip",
    benchmark: "Epidemic",
    void: |line| line.pointer("/epidemic/rounds_last/mean")?.is_null().then_some("no node was reached"),
    main: &["newcomers-told", "newcomer-wait", "residue", "time", "node-bandwidth", "rounds", "traffic"],
    progress: &["rounds", "residue", "traffic"],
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
            metrics: SPREAD,
        },
        Table {
            section: "epidemics",
            title: "Time and bandwidth, means over the trials",
            legend: &[
                (&["time"], "time: until the update stopped reaching new nodes"),
                (
                    &["time-to-half"],
                    "time to half, 99, all: until that share of the nodes had it, if most trials got so far",
                ),
                (
                    &["node-bandwidth"],
                    "node bandwidth: the bytes sent per update times gossip.updates_per_second, plus any idle bandwidth",
                ),
                (&["idle-bandwidth"], "idle bandwidth: digests and requests, which a node sends even without updates"),
            ],
            needs: Needs::Own(&GOSSIPS),
            metrics: TIMES,
        },
        Table {
            section: "epidemics",
            title: "Newcomers, and the other nodes",
            legend: &[(&["newcomer-wait"], "wait: rounds from joining until they got the update")],
            needs: Needs::Own(&HAS_NEWCOMERS),
            metrics: NEWCOMERS,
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
        metric: "rounds",
        title: "Rounds by number of nodes",
        label: "rounds to spread the update",
        text: "Rounds until the update stopped reaching new nodes",
    }),
    trade_off: Some(TRADE_OFF),
};

pub(super) const TRADE_OFF: TradeOff = TradeOff {
    time: "time",
    cost: "node-bandwidth",
    cost_while_spreading: "bytes-per-second",
    axes: &["fanout", "interval"],
    title: "Time and bandwidth",
};

pub(super) const STREAM_TABLES: &[Table] = &[Table {
    section: "stream",
    title: "The stream of updates",
    legend: &[(&["stream-residue"], "residue: share of nodes that an update never reached; they have no latency")],
    needs: Needs::Own(&Requirement { text: "load.stream", is_met: Point::is_stream }),
    metrics: STREAM,
}];

const GOSSIPS: Requirement = Requirement {
    text: "cluster.protocol \"gossip\"",
    is_met: |point| point.cluster.protocol.is_gossip() && !point.is_stream(),
};
const HAS_NEWCOMERS: Requirement = Requirement {
    text: "gossip.newcomers",
    is_met: |point| point.cluster.protocol.is_gossip() && Gossip::of(point).newcomers > 0,
};

#[rustfmt::skip]
const SPREAD: &[Metric] = &[
    rounds("rounds", "/epidemic/rounds_last/mean", "rounds until the update stopped reaching new nodes")
        .rank(0).compared().theory("/epidemic/theory/rounds_last"),
    rounds("rounds-p99", "/epidemic/rounds_last/p99", "p99 of the rounds to spread the update").rank(7),
    rounds("rounds-max", "/epidemic/rounds_last/max", "rounds to spread the update in the slowest trial")
        .rank(ON_REQUEST),
    rounds("rounds-mean", "/epidemic/rounds_mean/mean", "mean rounds until a node got the update").rank(8),
    less("residue", "/epidemic/residue/mean", Share, "share of nodes that never got the update")
        .rank(0).compared().theory("/epidemic/theory/residue"),
    more("reached-all", "/reach/complete", Share, "share of trials that reached every node").rank(1).of_trials(),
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
    less("bytes-per-node", "/epidemic/bytes_per_node/mean", Bytes, "payload bytes sent per node, without headers").rank(ON_REQUEST),
    less("wire-bytes-per-node", "/real/wire_bytes_per_node/mean", Bytes, "bytes sent per node over the transport")
        .rank(10)
        .only_with(REAL),
    more("over-the-wire", "/real/travelled", Share, "share of messages that went over the transport").rank(11)
        .only_with(REAL),
    less("rounds-time", "/epidemic/last_ns", Time, "time to spread the update, as rounds times the gossip interval")
        .rank(2),
];

#[rustfmt::skip]
const TIMES: &[Metric] = &[
    // Older lines have a time only on real transports.
    less("time", "/timed/last_ns/mean", Time, "time to spread the update").or_larger("/real/last_ns/mean").rank(0).compared(),
    less("time-p99", "/timed/last_ns/p99", Time, "p99 of the time to spread the update").or_larger("/real/last_ns/p99").rank(12),
    less("time-mean", "/timed/mean_ns/mean", Time, "mean time until a node got the update").rank(3),
    less("time-to-half", "/timed/half/ns/mean", Time, "time until half of the nodes had the update")
        .rank(1).doubted_if("/timed/half/unfinished").finished_in("reached-half")
        .only_with("a majority of trials that reach half of the nodes"),
    less("time-to-95", "/timed/p95/ns/mean", Time, "time until 95 % of the nodes had the update")
        .doubted_if("/timed/p95/unfinished").finished_in("reached-95")
        .only_with("a majority of trials that reach 95 % of the nodes"),
    less("time-to-99", "/timed/p99/ns/mean", Time, "time until 99 % of the nodes had the update")
        .rank(0).doubted_if("/timed/p99/unfinished").finished_in("reached-99")
        .only_with("a majority of trials that reach 99 % of the nodes"),
    less("time-to-all", "/timed/all/ns/mean", Time, "time until all nodes had the update")
        .rank(1).doubted_if("/timed/all/unfinished").finished_in("reached-all")
        .only_with("a majority of trials that reach all nodes"),
    more("reached-half", "/timed/half/reached", Share, "share of trials that reached half of the nodes")
        .rank(ON_REQUEST).of_trials(),
    more("reached-95", "/timed/p95/reached", Share, "share of trials that reached 95 % of the nodes")
        .rank(ON_REQUEST).of_trials(),
    more("reached-99", "/timed/p99/reached", Share, "share of trials that reached 99 % of the nodes")
        .rank(4).of_trials(),
    less("node-bandwidth", "/timed/node_bytes_per_s/mean", Bytes, "bytes sent per node and second at gossip.updates_per_second")
        .rank(0).compared(),
    less("sent-per-update", "/timed/update_bytes/mean", Bytes, "bytes sent per node and update, without digests and requests")
        .rank(2),
    less("idle-bandwidth", "/timed/idle_bytes_per_s", Bytes, "bytes sent per node and second without any update")
        .rank(2).unless_zero(),
    less("rounds-per-second", "/timed/rounds_per_s", Number, "rounds that a node starts per second, each of which wakes it up")
        .rank(ON_REQUEST),
    less("bytes-per-second", "/timed/bytes_per_s/mean", Bytes, "bytes sent per node and second").rank(ON_REQUEST),
    less("sent-bytes", "/timed/bytes/mean", Bytes, "bytes of all messages of a trial, per node and update").rank(ON_REQUEST),
];

#[rustfmt::skip]
const STREAM: &[Metric] = &[
    less("stream-residue", "/stream/residue", Share, "share of nodes that an update of a stream never reached").rank(0).compared(),
    less("stream-bytes-per-second", "/stream/bytes_per_s", Bytes, "bytes sent per node and second in a stream").rank(0),
    less("stream-cpu", "/stream/cpu_share", Share, "share of a core that a node of a stream spent on messages and validation")
        .rank(0).only_with("gossip.message_cpu, gossip.validation or gossip.signing"),
    more("updates-per-message", "/stream/updates_per_message", Number, "updates that shared a message").rank(1),
];

#[rustfmt::skip]
const NEWCOMERS: &[Metric] = &[
    more("newcomers-told", "/epidemic/newcomers/coverage/mean", Share,
        "share of newly joined nodes that got the update").rank(0),
    rounds("newcomer-wait", "/epidemic/newcomers/wait/mean",
        "rounds from joining until a new node got the update").rank(0).compared(),
    less("others-residue", "/epidemic/newcomers/others_residue/mean", Share,
        "share of the original nodes that never got the update").rank(2),
    rounds("others-rounds-mean", "/epidemic/newcomers/others_rounds_mean/mean",
        "mean rounds until an original node got the update")
        .rank(1),
];

const REAL: &str = "a real transport";

/// Numbers of rounds are not comparable between different intervals. The summary then shows `time` instead, and
/// `compare` skips them.
const fn rounds(name: &'static str, place: &'static str, definition: &'static str) -> Metric {
    less(name, place, Number, definition).in_units_of("interval")
}
