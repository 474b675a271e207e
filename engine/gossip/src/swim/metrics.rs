//! Metrics of failure detection.

use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Bytes, Number, Share, Time};
use quorumbench_config::spec::metrics::{Curve, Metric, Needs, ResultKind, Table, less, more};

use super::keys::{NEWCOMERS, SPLIT_NODES};
use super::results::DETECTION_SCHEMA;
use crate::swim::name::SWIM_PROTOCOL;

pub(super) const DETECTIONS: ResultKind = ResultKind {
    key: "detection",
    schema: DETECTION_SCHEMA,
    subject: "SWIM",
    benchmark: "Detection",
    void: |line| {
        let is_void = line.pointer("/detection/all_know")?.is_null() && line["axes"]["crashes"] != 0;
        is_void.then_some("no crash became known to all members")
    },
    main: &[
        "reunion-time",
        "cut-off-dead",
        "join-time",
        "false-deaths",
        "all-know",
        "false-alarms",
        "first-detection",
        "messages-per-period",
    ],
    progress: &["first-detection", "all-know", "messages-per-period"],
    goal: "messages-per-second",
    delay: "all-know-time",
    tables: &[
        Table {
            section: "detection",
            title: "Failure detection, means over the trials",
            legend: &[
                (
                    &["first-detection", "all-know"],
                    "first detection, all know: protocol periods from a crash until a probe fails, and until all \
                     members consider the node dead",
                ),
                (
                    &["messages-per-period", "bytes-per-period"],
                    "messages per period, bytes per period: sent by one node",
                ),
            ],
            needs: Needs::Own(&DETECTS),
            metrics: DETECTION,
        },
        Table {
            section: "detection",
            title: "The network partition",
            legend: &[
                (
                    &["cut-off-dead", "rest-dead"],
                    "cut off dead, rest dead: members of that side that the other side declared dead",
                ),
                (
                    &["reunion-time"],
                    "reunion time: from the end of the partition until no running member is considered dead",
                ),
            ],
            needs: Needs::Own(&IS_SPLIT),
            metrics: HEALING,
        },
        Table {
            section: "detection",
            title: "Members that join",
            legend: &[(&["join-time"], "join time: until every member has all newcomers in its list")],
            needs: Needs::Own(&HAS_NEWCOMERS),
            metrics: JOINING,
        },
    ],
    title: "Failure detection",
    curve: Some(Curve {
        id: "crash",
        title: "Members that know of a crash",
        pointer: "/detection/curve",
        step: "periods since the crash",
        text: "The share of the remaining members that consider a crashed node dead after each period",
    }),
    growth: None,
    trade_off: None,
};

const DETECTS: Requirement =
    Requirement { text: "cluster.protocol \"swim\"", is_met: |point| point.cluster.protocol == SWIM_PROTOCOL };
const IS_SPLIT: Requirement =
    Requirement { text: "swim.split_nodes", is_met: |point| point.get::<u32>(&SPLIT_NODES) > 0 };
const HAS_NEWCOMERS: Requirement =
    Requirement { text: "swim.newcomers", is_met: |point| point.get::<u32>(&NEWCOMERS) > 0 };

#[rustfmt::skip]
const DETECTION: &[Metric] = &[
    less("first-detection", "/detection/first_detection/mean", Number,
        "protocol periods until a crash was first detected")
        .rank(1).compared().theory("/detection/first_detection_theory").in_periods().doubted_if(UNDETECTED),
    less("declared-dead", "/detection/declared_dead/mean", Number,
        "protocol periods until a crashed node was declared dead")
        .rank(6).in_periods().doubted_if(UNDECLARED),
    less("all-know", "/detection/all_know/mean", Number, "protocol periods until all members knew of a crash")
        .in_periods().rank(0).compared().doubted_if(UNFINISHED),
    less("all-know-p99", "/detection/all_know/p99", Number,
        "p99 of the protocol periods until all members knew of a crash")
        .in_periods().doubted_if(UNFINISHED),
    less("all-know-time", "/timed/all_know_ns/mean", Time, "time until all members knew of a crash")
        .or_larger("/detection/all_know_ns").rank(5).doubted_if(UNFINISHED),
    less("false-alarms", "/detection/false_alarms/mean", Share, "share of probes of a live node that failed")
        .rank(0).compared(),
    less("false-deaths", "/detection/false_deaths/mean", Share,
        "share of live nodes declared dead by nodes that could reach them").rank(0).compared(),
    less("messages-per-period", "/detection/messages/mean", Number, "messages sent per node and protocol period")
        .rank(1).compared(),
    less("busiest", "/detection/busiest/mean", Number, "messages sent by the busiest node per protocol period").rank(7),
    less("bytes-per-period", "/detection/bytes/mean", Bytes, "bytes sent per node and protocol period").rank(4),
    less("first-detection-time", "/timed/first_detection_ns/mean", Time, "time until a crash was first detected")
        .doubted_if(UNDETECTED),
    less("declared-dead-time", "/timed/declared_dead_ns/mean", Time, "time until a crashed node was declared dead")
        .doubted_if(UNDECLARED),
    less("spread-time", "/timed/spread_ns/mean", Time,
        "time from the first declaration of a death until all members knew")
        .doubted_if(UNFINISHED),
    less("all-know-time-p99", "/timed/all_know_ns/p99", Time, "p99 of the time until all members knew of a crash")
        .doubted_if(UNFINISHED),
    less("messages-per-second", "/timed/messages_per_s/mean", Number, "messages sent per node and second"),
    less("bytes-per-second", "/timed/bytes_per_s/mean", Bytes, "bytes sent per node and second").repeated(),
];

#[rustfmt::skip]
const HEALING: &[Metric] = &[
    less("cut-off-dead", "/healing/cut_off_dead/mean", Share,
        "share of the cut-off members that the rest declared dead").rank(0),
    less("rest-dead", "/healing/rest_dead/mean", Share,
        "share of the other members that the cut-off ones declared dead").rank(1),
    less("reunion-time", "/healing/agreement/time_ns/mean", Time,
        "time from the end of a network partition until membership was complete again")
        .rank(0).compared().doubted_if("/healing/agreement/unfinished"),
    more("reunited", "/healing/agreement/reached", Share,
        "share of trials in which membership was complete again at the end")
        .rank(0).of_trials().compared(),
];

#[rustfmt::skip]
const JOINING: &[Metric] = &[
    less("join-time", "/joining/time_ns/mean", Time, "time until all members knew all newcomers")
        .rank(0).compared().doubted_if("/joining/unfinished"),
    more("joined", "/joining/reached", Share, "share of trials in which all members knew all newcomers at the end")
        .rank(0).of_trials().compared(),
];

/// Places of the numbers of crashes that the times of each stage leave out.
const UNDETECTED: &str = "/timed/undetected";
const UNDECLARED: &str = "/timed/undeclared";
const UNFINISHED: &str = "/detection/unfinished";
