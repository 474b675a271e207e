//! Metrics of clients that send commands, with and without faults.

use std::sync::LazyLock;

use serde_json::Value as Json;

use super::kind::{Needs, ResultKind, Table};
use super::metric::Scale::{Bytes, Number, PerSecond, Percent, Share, Time, Times};
use super::metric::{Metric, ON_REQUEST, less, more};
use super::operations;
use crate::fault_kinds::{FaultEffect, FaultInfo, FaultName};
use crate::installed::Installed;

/// The version of a line of `points.jsonl`.
pub const POINT_SCHEMA: &str = "quorumbench.point/1";

/// The tables that families add to the results of commands.
pub static FAMILY_TABLES: Installed<Table> = Installed::empty();

pub static COMMANDS: LazyLock<ResultKind> = LazyLock::new(|| ResultKind {
    key: "completed_per_s",
    schema: POINT_SCHEMA,
    subject: "commands",
    benchmark: "Commit",
    void,
    main: &["no-service", "change", "throughput", "p50", "staleness", "p99"],
    progress: &["throughput", "p50", "p99"],
    goal: "throughput",
    delay: "p99",
    tables: [FIRST_TABLES, &FAMILY_TABLES, FAULT_TABLES].concat().leak(),
    title: "Results and costs",
    curve: None,
    growth: None,
    trade_off: None,
});

const FIRST_TABLES: &[Table] = &[
    Table { section: "costs", title: "Results", legend: &[], needs: Needs::Commands, metrics: RESULTS },
    Table {
        section: "costs",
        title: "Stages of the mean latency",
        legend: &[],
        needs: Needs::Commands,
        metrics: STAGES,
    },
    Table { section: "costs", title: "Utilisation", legend: &[], needs: Needs::Commands, metrics: UTILISATION },
    operations::TABLE,
    Table {
        section: "costs",
        title: "Latency in the worst region",
        legend: &[],
        needs: Needs::Regions,
        metrics: REGIONS,
    },
    Table {
        section: "costs",
        title: "Instructions per command",
        legend: &[(
            &[],
            "in user space. Nodes are counted in a simulation, without transports, disks and faults; an external \
             program is counted as a whole",
        )],
        needs: Needs::Counting,
        metrics: INSTRUCTIONS,
    },
];

const FAULT_TABLES: &[Table] = &[
    Table {
        section: "timeline",
        title: "On the small side of a network partition",
        legend: &[(
            &["small-stale"],
            "stale: an upper bound, the time from the other side's first acknowledged write to this side's last read",
        )],
        needs: Needs::Split,
        metrics: SMALL_SIDE,
    },
    Table { section: "timeline", title: "On its large side", legend: &[], needs: Needs::Split, metrics: LARGE_SIDE },
    Table {
        section: "timeline",
        title: "After each fault",
        legend: &[
            (
                &["no-service"],
                "downtime: the longest time in which all commands, or those for some keys or members, were not served",
            ),
            (&[], "Other times count from the start of the fault"),
            (&["caught-up"], "caught up: from the end of the fault, or from when a member was added"),
            (&["unknown", "resent", "lost"], "unknown, resent, lost: in commands"),
        ],
        needs: Needs::Faults,
        metrics: FAULTS,
    },
    BY_PHASE,
];

pub(super) const BY_PHASE: Table = Table {
    section: "timeline",
    title: "By phase",
    legend: &[],
    needs: Needs::Faults,
    metrics: &[
        less("before.p50", "/phases/before/response_ns/p50", Time, "median latency before the first fault"),
        less("before.p99", "/phases/before/response_ns/p99", Time, "99th percentile latency before the first fault"),
        less("during.p50", "/phases/during/response_ns/p50", Time, "median latency during the faults"),
        less("during.p99", "/phases/during/response_ns/p99", Time, "99th percentile latency during the faults"),
        less("after.p50", "/phases/after/response_ns/p50", Time, "median latency after the last fault"),
        less("after.p99", "/phases/after/response_ns/p99", Time, "99th percentile latency after the last fault"),
    ],
};

#[rustfmt::skip]
const RESULTS: &[Metric] = &[
    more("throughput", "/completed_per_s", PerSecond, "commands completed per second").rank(0).compared(),
    less("p50", "/response_ns/p50", Time, "median latency")
        .rank(0).compared().theory("/transactions/theory/answered_ns").or_theory("/settlement/theory/answered_ns"),
    less("p90", "/response_ns/p90", Time, "90th percentile latency").rank(ON_REQUEST),
    less("p99", "/response_ns/p99", Time, "99th percentile latency").rank(0).compared(),
    less("p99.9", "/response_ns/p99_9", Time, "99.9th percentile latency").rank(3),
    less("p99.99", "/response_ns/p99_99", Time, "99.99th percentile latency").rank(ON_REQUEST),
    less("max", "/response_ns/max", Time, "maximum latency").rank(ON_REQUEST),
    less("mean", "/response_ns/mean", Time, "mean latency").rank(ON_REQUEST),
    more("availability", "/availability", Share, "share of commands that did not fail, time out or get rejected")
        .rank(1).compared().only_with("load.timeout or shedding.policy"),
    less("shed", "/shed", Number, "commands that a leader rejected to shed load").rank(1).summed().unless_zero(),
    less("errors", "/errors", Number, "attempts that failed or got no response in time, even if a retry succeeded")
        .or_larger("/failed_attempts").rank(2).summed().unless_zero(),
    less("failed-commands", "/errors", Number, "commands that failed or got no response in time")
        .rank(ON_REQUEST).summed(),
    less("cpu", "/cost/cpu_ns_per_command", Time, "CPU time per command").rank(4).compared(),
    less("replica-cpu", "/cost/replica_cpu_ns_per_command", Time, "CPU time of replicas per command"),
    less("client-cpu", "/cost/client_cpu_ns_per_command", Time, "CPU time of clients per command"),
    less("syscalls", "/cost/syscalls_per_command", Number, "system calls per command"),
    less("copied-bytes", "/cost/copied_bytes_per_command", Bytes, "payload bytes that transports copy per command"),
    less("wire-bytes", "/cost/wire_bytes_per_command", Bytes, "bytes sent per command")
        .rank(2).shown_if("/staleness_ns/count"),
    less("cross-region-bytes", "/routing/cross_region_bytes_per_command", Bytes,
        "replicas' bytes between regions, per command").only_with("network.round_trips"),
    less("reroutes", "/routing/reroutes", Number, "times that a leader took a follower out of its relay routes")
        .summed().only_with("cluster.relays"),
    less("retransmits", "/connections/retransmits", Number, "packets that TCP sent again, or that QUIC declared lost")
        .rank(ON_REQUEST).summed().only_with("network.emulation \"packets\" or --hosts"),
    less("transport-timeouts", "/connections/timeouts", Number, "retransmission timeouts of TCP, or their like in QUIC")
        .rank(ON_REQUEST).summed().only_with("network.emulation \"packets\" or --hosts"),
    less("elections", "/elections/won", Number, "times that a replica became the leader of a group")
        .rank(ON_REQUEST).summed(),
    more("commands-per-slot", "/cost/commands_per_slot", Number, "commands per log slot"),
    less("rounds-per-slot", "/cost/rounds_per_slot", Number, "Paxos phase 1 rounds per log slot").rank(1).unless_zero(),
    less("messages", "/cost/messages_per_slot", Number, "messages between replicas per log slot")
        .rank(2).shown_if("/cost/rounds_per_slot"),
    less("staleness", "/staleness_ns/p50", Time, "median time until a write reaches another replica").compared(),
    less("staleness-p99", "/staleness_ns/p99", Time, "p99 of the time until a write reaches another replica").rank(1),
    less("staleness-max", "/staleness_ns/max", Time,
        "longest time until a write reaches another replica, lost writes excluded"),
    more("merged", "/merged_share", Share, "share of writes that had reached the other replicas by the end"),
    less("syncs", "/storage/syncs_per_s", Number, "log syncs per second, over all replicas"),
    more("commands-per-sync", "/storage/commands_per_sync", Number, "commands per log sync").rank(ON_REQUEST),
    less("written-bytes", "/storage/written_bytes_per_s", Bytes, "bytes written per second, over all logs")
        .rank(ON_REQUEST),
    less("log-write", "/storage/write_ns/p50", Time, "median time to write and sync a log").rank(ON_REQUEST),
    less("log-write-p99", "/storage/write_ns/p99", Time, "p99 of the time to write and sync a log"),
    more("throughput-to-echo", "/floor/echo_throughput_ratio", Times, "throughput relative to echo")
        .rank(5).doubted_if("/floor/echo_doubtful"),
    less("p50-to-echo", "/floor/echo_p50_ratio", Times, "median latency relative to echo")
        .rank(5).doubted_if("/floor/echo_doubtful"),
    more("throughput-to-star", "/floor/star_throughput_ratio", Times, "throughput relative to star")
        .rank(6).doubted_if("/floor/star_doubtful"),
    less("p50-to-star", "/floor/star_p50_ratio", Times, "median latency relative to star")
        .rank(6).doubted_if("/floor/star_doubtful"),
    less("send-lag", "/send_lag_ns/p99", Time, "p99 of the load generator's own delay").rank(ON_REQUEST),
    less("other-programs", "/interference/others_share", Share, "share of CPU time that other programs took")
        .rank(ON_REQUEST),
];

#[rustfmt::skip]
const STAGES: &[Metric] = &[
    less("stage-client", "/stages/mean/client_ns", Time, "mean time that a command waited in the client"),
    less("stage-queue", "/stages/mean/queue_ns", Time, "mean time in the leader's queue"),
    less("stage-commit", "/stages/mean/commit_ns", Time, "mean time to replicate and commit"),
    less("stage-apply", "/stages/mean/apply_ns", Time, "mean time to apply and respond"),
    less("stage-way", "/stages/mean/way_ns", Time, "mean time on the network to the leader and back"),
    less("stage-read", "/stages/mean/read_ns", Time, "part of the mean time spent in reads that bypass the log"),
    less("stage-other", "/stages/mean/other_ns", Time, "mean time not attributed to any stage"),
    less("commit-disk", "/stages/commit/disk_ns", Time, "part of the mean commit spent waiting for disks"),
    less("commit-network", "/stages/commit/network_ns", Time, "rest of the mean commit: links and followers' turns"),
];

#[rustfmt::skip]
const UTILISATION: &[Metric] = &[
    less("leader-busy", "/nodes/leader_busy", Share, "utilisation of the busiest leader"),
    less("follower-busy", "/nodes/follower_busy", Share, "utilisation of the busiest follower"),
    less("client-busy", "/nodes/client_busy", Share, "utilisation of the busiest client"),
    less("window-full", "/nodes/window_full", Share,
        "share of the time that a leader's pipeline (batch.window) was full"),
    less("leader-bytes", "/nodes/leader_bytes_per_s", Bytes, "bytes per second that the busiest leader sent"),
];

#[rustfmt::skip]
const REGIONS: &[Metric] = &[
    less("worst-region-p50", "/regions/worst/p50", Time, "highest median latency of any region").rank(0).compared(),
    less("worst-region-p99", "/regions/worst/p99", Time, "highest p99 of any region").rank(0).compared(),
];

#[rustfmt::skip]
const INSTRUCTIONS: &[Metric] = &[
    instructions("instructions", "/instructions/all", "instructions per command, of all nodes or of a whole program"),
    instructions("leader-instructions", "/instructions/leader", "leader instructions per command"),
    instructions("follower-instructions", "/instructions/followers",
        "follower instructions per command, over all followers"),
    instructions("client-instructions", "/instructions/clients", "client instructions per command"),
];

const fn instructions(name: &'static str, place: &'static str, definition: &'static str) -> Metric {
    less(name, place, Number, definition).rank(0).compared().only_with("run.instructions")
}

#[rustfmt::skip]
const FAULTS: &[Metric] = &[
    less("no-service", "/faults/*/gap_ns", Time, "longest downtime after a fault")
        .or_larger("/effects/*/outage/length_ns")
        .also_limited(&["/other_outage/length_ns", "/longest_wait/length_ns"]).rank(0).compared(),
    less("new-leader", "/faults/*/leader_ns", Time, "time from a fault until a new leader was elected")
        .rank(0).awaited(ended_service),
    less("longest-wait", "/effects/*/disturbance/longest_wait_ns", Time, "longest wait of a command that a fault affected")
        .also_limited(&["/response_ns/max"]),
    less("affected", "/effects/*/disturbance/affected", Number, "commands that a fault delayed, or that had an error"),
    more("throughput-after", "/effects/*/completed_per_s", PerSecond, "throughput after a fault, downtime excluded")
        .rank(3).awaited(ended_service),
    less("throughput-back", "/faults/*/throughput_back_ns", Time, "time from a fault until throughput had recovered")
        .rank(3).awaited(|line, fault| has_baseline(line, fault, "expected_per_s")),
    less("p99-back", "/faults/*/p99_back_ns", Time, "time from a fault until p99 had recovered")
        .rank(4).awaited(|line, fault| has_baseline(line, fault, "usual_p99_ns")),
    more("voters-up", "/faults/*/voters/up", Number, "voters that were up after a fault"),
    less("dip", "/faults/*/dip_percent", Percent, "largest drop in throughput after a fault")
        .rank(1).shown_if("/faults/*/change_ns"),
    less("change", "/faults/*/change_ns", Time, "duration of a membership change").rank(1).awaited(is_change),
    less("caught-up", "/faults/*/catch_up_ns", Time, "time until lagging replicas had caught up")
        .rank(1).awaited(left_behind),
    less("stop-time", "/faults/*/stop/exited_after_ns", Time, "time from a graceful stop until the replica had exited")
        .rank(2),
    less("restart-time", "/faults/*/stop/elapsed_ns", Time, "time that a rolling restart took until all replicas had caught up")
        .rank(0),
    less("catch-up-bytes", "/faults/*/catch_up_bytes", Bytes, "bytes that replicas received to catch up").rank(9),
    less("lag", "/faults/*/lag_slots", Number, "largest lag of the affected replica, in log slots that it has not both applied and stored").rank(5),
    less("lag-grows", "/faults/*/lag_grows", Number, "1 if a replica's lag still grew at the end of its slowdown or the run, otherwise 0")
        .rank(2),
    less("others-keep", "/faults/*/others_kept_bytes", Bytes, "largest log that another replica kept in memory")
        .rank(10),
    less("unknown", "/faults/*/unknown", Number, "commands whose outcome was unknown after a fault").rank(7),
    less("resent", "/faults/*/resent", Number, "commands that were sent again after a fault").rank(8),
    less("lost", "/faults/*/lost", Number, "acknowledged writes that were lost").rank(1).summed().only_with("--check")
        .also_limited(&["/system/check/lost_writes"]),
];

#[rustfmt::skip]
const SMALL_SIDE: &[Metric] = &[
    more("small-replicas", "/faults/*/split/small/replicas", Number, "voters on the small side of a partition").rank(5),
    more("small-sent", "/faults/*/split/small/sent", Number, "commands sent on the small side of a partition").rank(2),
    more("small-answered", "/faults/*/split/small/answered", Number,
        "commands completed on the small side of a partition").rank(0),
    less("small-no-service", "/effects/*/cut_off/length_ns", Time, "longest downtime on the small side of a partition")
        .rank(4),
    less("small-stale", "/faults/*/split/small/stale_ns", Time,
        "upper bound on read staleness on the small side of a partition").rank(0),
    less("small-refused", "/faults/*/split/small/refused", Number, "commands rejected on the small side of a partition")
        .rank(3),
    less("small-errors", "/faults/*/split/small/errors", Number,
        "commands that timed out on the small side of a partition").rank(1),
    less("small-uncommitted", "/faults/*/split/small/uncommitted", Number,
        "commands logged but not committed on the small side of a partition").rank(3),
    less("small-rolled-back", "/faults/*/split/small/rolled_back", Number,
        "commands rolled back on the small side of a partition").rank(0),
];

#[rustfmt::skip]
const LARGE_SIDE: &[Metric] = &[
    more("large-replicas", "/faults/*/split/large/replicas", Number, "voters on the large side of a partition").rank(5),
    more("large-sent", "/faults/*/split/large/sent", Number, "commands sent on the large side of a partition").rank(2),
    more("large-answered", "/faults/*/split/large/answered", Number,
        "commands completed on the large side of a partition").rank(0),
    less("large-stale", "/faults/*/split/large/stale_ns", Time,
        "upper bound on read staleness on the large side of a partition").rank(0),
    less("large-refused", "/faults/*/split/large/refused", Number, "commands rejected on the large side of a partition")
        .rank(3),
    less("large-errors", "/faults/*/split/large/errors", Number,
        "commands that timed out on the large side of a partition").rank(1),
    less("large-uncommitted", "/faults/*/split/large/uncommitted", Number,
        "commands logged but not committed on the large side of a partition").rank(3),
    less("large-rolled-back", "/faults/*/split/large/rolled_back", Number,
        "commands rolled back on the large side of a partition").rank(0),
];

fn void(line: &Json) -> Option<&'static str> {
    let is_zero = |pointer: &str| line.pointer(pointer).and_then(Json::as_f64) == Some(0.0);
    if is_zero("/completed_per_s") {
        let is_idle = is_zero("/commands") && line["offered_per_s"].is_number();
        return Some(if is_idle { "no command was due in the window" } else { "no command completed" });
    }
    is_zero("/response_ns/count").then_some("none of the commands due in the window completed")
}

/// Returns whether nothing was answered from a fault to the end of the run.
fn ended_service(line: &Json, fault: usize) -> bool {
    let outage = &line["effects"][fault]["outage"];
    outage["lasted"] == true && outage["of"] == ""
}

/// Returns whether a fault's effect has the metric with which a recovery is compared. Older lines do not say.
fn has_baseline(line: &Json, fault: usize, key: &str) -> bool {
    line["effects"][fault].get(key) != Some(&Json::Null)
}

fn is_change(line: &Json, fault: usize) -> bool {
    info_of(&line["faults"][fault]).is_some_and(|info| info.effect == FaultEffect::Membership)
}

fn info_of(fault: &Json) -> Option<FaultInfo> {
    FaultInfo::named(fault["kind"].as_str()?)
}

/// Returns whether a replica had to catch up after the last fault. After an earlier one, the next may end the measuring.
fn left_behind(line: &Json, index: usize) -> bool {
    let fault = &line["faults"][index];
    let mut starts = line["faults"].as_array().into_iter().flatten().map(|other| other["at_ns"].as_i64());
    // A system tells no lag, but a member that was down has one.
    let was_down = info_of(fault).is_some_and(FaultInfo::stops_target);
    let had_lag = fault["lag_slots"].as_u64() > Some(0) || was_down && line["described"]["tells_applied"] == true;
    let has_returned = fault["until_ns"].is_number() && had_lag;
    let is_behind = if is_change(line, index) { fault["kind"] != FaultName::Remove.name() } else { has_returned };
    is_behind && starts.all(|start| start <= fault["at_ns"].as_i64())
}
