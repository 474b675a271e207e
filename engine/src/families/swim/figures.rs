//! Figures of failure detection.

use crate::figures::Scale::{Bytes, Number, Share, Time};
use crate::figures::{Curve, Figure, Needs, ResultKind, Table, less};
use crate::registry::Requirement;
use crate::results::DETECTION_SCHEMA;
use crate::spec::ProtocolName;

pub(super) const DETECTIONS: ResultKind = ResultKind {
    key: "detection",
    schema: DETECTION_SCHEMA,
    subject: "SWIM",
    benchmark: "Detection",
    void: |line| line.pointer("/detection/all_know")?.is_null().then_some("no crash became known to all"),
    main: &["false-deaths", "all-know", "false-alarms", "first-detection", "messages-per-period"],
    progress: &["first-detection", "all-know", "messages-per-period"],
    history: &["all-know"],
    goal: "messages-per-period",
    delay: "all-know",
    tables: &[Table {
        section: "detection",
        title: "Failure detection, means over the trials",
        legend: "first detection, all know: periods from a crash until a probe fails, and until all hold the node to be dead. \
                 Messages and bytes are those of one node. \u{b1} is half of a 95 % interval",
        needs: Needs::Own(&DETECTS),
        figures: DETECTION,
    }],
    title: "Failure detection",
    curve: Some(Curve {
        id: "crash",
        title: "Members that know of a crash",
        pointer: "/detection/curve",
        step: "periods since the crash",
        text: "The share of the remaining members that hold a crashed node to be dead after each period",
        has_tables: true,
    }),
    growth: None,
};

const DETECTS: Requirement =
    Requirement { text: "cluster.protocol \"swim\"", is_met: |point| point.cluster.protocol == ProtocolName::Swim };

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

/// Place of the number of crashes that the times until all knew leave out.
const UNFINISHED: &str = "/detection/unfinished";
