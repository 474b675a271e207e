//! Figures of clients that send commands, with and without faults.

use serde_json::Value as Json;

use super::figure::Scale::{Bytes, Number, PerSecond, Percent, Share, Time, Times};
use super::figure::{Figure, ON_REQUEST, less, more};
use super::kind::{Needs, ResultKind, Table};
use super::operations;
use crate::registry::{self, flattened};

/// The version of a line of `points.jsonl`.
pub const POINT_SCHEMA: &str = "quorumbench.point/1";

#[doc(hidden)]
pub const COMMANDS: ResultKind = ResultKind {
    key: "completed_per_s",
    schema: POINT_SCHEMA,
    subject: "commands",
    benchmark: "Commit",
    void,
    main: &["no-service", "change", "throughput", "p50", "staleness", "p99"],
    progress: &["throughput", "p50", "p99"],
    history: &["throughput", "p99", "no-service", "instructions"],
    goal: "throughput",
    delay: "p99",
    tables: flattened!(Table, [FIRST_TABLES, registry::TABLES, FAULT_TABLES]),
    title: "Results and costs",
    curve: None,
    growth: None,
};

const FIRST_TABLES: &[Table] = &[
    Table { section: "costs", title: "Results", legend: "", needs: Needs::Commands, figures: RESULTS },
    Table {
        section: "costs",
        title: "Stages of the mean latency",
        legend: "",
        needs: Needs::Commands,
        figures: STAGES,
    },
    Table { section: "costs", title: "Utilisation", legend: "", needs: Needs::Commands, figures: UTILISATION },
    operations::TABLE,
    Table {
        section: "costs",
        title: "Latency in the worst region",
        legend: "",
        needs: Needs::Regions,
        figures: REGIONS,
    },
    Table {
        section: "costs",
        title: "Instructions for a command",
        legend: "in user space. Nodes are counted in virtual time, without transports, disks and faults; another program as a whole",
        needs: Needs::Counting,
        figures: INSTRUCTIONS,
    },
];

const FAULT_TABLES: &[Table] = &[
    Table {
        section: "timeline",
        title: "On the small side of a split",
        legend: "stale: an upper bound, the time from the other side's first acknowledged write to this side's last read",
        needs: Needs::Split,
        figures: SMALL_SIDE,
    },
    Table { section: "timeline", title: "On its large side", legend: "", needs: Needs::Split, figures: LARGE_SIDE },
    Table {
        section: "timeline",
        title: "After each fault",
        legend: "no service: the downtime, or longest wait of a client for its writes, or its reads, of one group. Other times count \
                     from the fault. caught up: from its end, or from when a member was added. unknown, resent, lost: in \
                     commands",
        needs: Needs::Faults,
        figures: FAULTS,
    },
];

#[rustfmt::skip]
const RESULTS: &[Figure] = &[
    more("throughput", "/completed_per_s", PerSecond, "commands answered a second").rank(0).compared(),
    less("p50", "/response_ns/p50", Time, "median latency")
        .rank(0).compared().theory("/transactions/theory/answered_ns").or_theory("/settlement/theory/answered_ns"),
    less("p90", "/response_ns/p90", Time, "90th percentile of latencies").rank(ON_REQUEST),
    less("p99", "/response_ns/p99", Time, "99th percentile of latencies").rank(0).compared(),
    less("p99.9", "/response_ns/p99_9", Time, "99.9th percentile of latencies").rank(3),
    less("p99.99", "/response_ns/p99_99", Time, "99.99th percentile of latencies").rank(ON_REQUEST),
    less("max", "/response_ns/max", Time, "longest latency").rank(ON_REQUEST),
    less("mean", "/response_ns/mean", Time, "mean latency").rank(ON_REQUEST),
    more("availability", "/availability", Share, "share of the load that was neither given up nor turned away")
        .rank(1).compared().only_with("load.timeout or shedding.policy"),
    less("shed", "/shed", Number, "commands that a leader turned away").rank(1).summed().unless_zero(),
    less("errors", "/errors", Number, "commands that got no answer in time").rank(2).summed().unless_zero(),
    less("cpu", "/cost/cpu_ns_per_command", Time, "CPU time of a command").rank(4).compared(),
    less("replica-cpu", "/cost/replica_cpu_ns_per_command", Time, "replicas' CPU time for a command"),
    less("client-cpu", "/cost/client_cpu_ns_per_command", Time, "clients' CPU time for a command"),
    less("syscalls", "/cost/syscalls_per_command", Number, "system calls for a command"),
    less("copied-bytes", "/cost/copied_bytes_per_command", Bytes, "payload bytes copied for a command"),
    less("wire-bytes", "/cost/wire_bytes_per_command", Bytes, "bytes sent for a command")
        .rank(2).shown_if("/staleness_ns/count"),
    more("commands-per-slot", "/cost/commands_per_slot", Number, "commands in a slot"),
    less("rounds-per-slot", "/cost/rounds_per_slot", Number, "rounds of phase 1 for a slot").rank(1).unless_zero(),
    less("messages", "/cost/messages_per_slot", Number, "messages between replicas for a slot")
        .rank(2).shown_if("/cost/rounds_per_slot"),
    less("staleness", "/staleness_ns/p50", Time, "median time until another replica has a write").compared(),
    less("staleness-p99", "/staleness_ns/p99", Time, "p99 of the time until another replica has a write").rank(1),
    less("staleness-max", "/staleness_ns/max", Time, "longest time until another replica has a write that was not lost"),
    more("merged", "/merged_share", Share, "writes that other replicas had by the end"),
    less("syncs", "/storage/syncs_per_s", Number, "syncs of all logs a second"),
    more("commands-per-sync", "/storage/commands_per_sync", Number, "commands for a sync of one log").rank(ON_REQUEST),
    less("written-bytes", "/storage/written_bytes_per_s", Bytes, "bytes written to all logs a second").rank(ON_REQUEST),
    less("log-write", "/storage/write_ns/p50", Time, "median time of a log's write and sync").rank(ON_REQUEST),
    less("log-write-p99", "/storage/write_ns/p99", Time, "p99 of a log's write and sync"),
    more("throughput-to-echo", "/floor/echo_throughput_ratio", Times, "throughput over that of echo")
        .rank(5).doubted_if("/floor/echo_doubtful"),
    less("p50-to-echo", "/floor/echo_p50_ratio", Times, "p50 over that of echo").rank(5).doubted_if("/floor/echo_doubtful"),
    more("throughput-to-star", "/floor/star_throughput_ratio", Times, "throughput over that of star")
        .rank(6).doubted_if("/floor/star_doubtful"),
    less("p50-to-star", "/floor/star_p50_ratio", Times, "p50 over that of star").rank(6).doubted_if("/floor/star_doubtful"),
    less("send-lag", "/send_lag_ns/p99", Time, "p99 of the load generator's own delay").rank(ON_REQUEST),
    less("other-programs", "/interference/others_share", Share, "time of the cores that other programs took")
        .rank(ON_REQUEST),
];

#[rustfmt::skip]
const STAGES: &[Figure] = &[
    less("stage-client", "/stages/mean/client_ns", Time, "mean time from due until sent"),
    less("stage-queue", "/stages/mean/queue_ns", Time, "mean time in the leader's queue"),
    less("stage-commit", "/stages/mean/commit_ns", Time, "mean time of the commit"),
    less("stage-apply", "/stages/mean/apply_ns", Time, "mean time of the turn that applies and answers"),
    less("stage-way", "/stages/mean/way_ns", Time, "mean time on the way to the leader and back"),
    less("stage-other", "/stages/mean/other_ns", Time, "mean time that is attributed to no stage"),
];

#[rustfmt::skip]
const UTILISATION: &[Figure] = &[
    less("leader-busy", "/nodes/leader_busy", Share, "time for which the busiest leader worked"),
    less("follower-busy", "/nodes/follower_busy", Share, "time for which the busiest other replica worked"),
    less("client-busy", "/nodes/client_busy", Share, "time for which the busiest client worked"),
    less("window-full", "/nodes/window_full", Share, "time for which a leader's window had no room"),
    less("leader-bytes", "/nodes/leader_bytes_per_s", Bytes, "bytes that the busiest leader sent a second"),
];

#[rustfmt::skip]
const REGIONS: &[Figure] = &[
    less("worst-region-p50", "/regions/worst/p50", Time, "highest median latency of any region").rank(0).compared(),
    less("worst-region-p99", "/regions/worst/p99", Time, "highest p99 of any region").rank(0).compared(),
];

#[rustfmt::skip]
const INSTRUCTIONS: &[Figure] = &[
    instructions("instructions", "/instructions/all", "instructions for a command, of all nodes or of a whole program"),
    instructions("leader-instructions", "/instructions/leader", "instructions of leaders for a command"),
    instructions("follower-instructions", "/instructions/followers", "instructions of all other replicas for a command"),
    instructions("client-instructions", "/instructions/clients", "instructions of clients for a command"),
];

const fn instructions(name: &'static str, place: &'static str, definition: &'static str) -> Figure {
    less(name, place, Number, definition).rank(0).compared().only_with("run.instructions")
}

#[rustfmt::skip]
const FAULTS: &[Figure] = &[
    less("no-service", "/faults/*/gap_ns", Time, "downtime")
        .or_larger("/effects/*/outage/length_ns").also_limited("/other_outage/length_ns").rank(0).compared(),
    less("new-leader", "/faults/*/leader_ns", Time, "time until a replica began to lead").rank(0).awaited(ended_service),
    more("throughput-after", "/effects/*/completed_per_s", PerSecond, "throughput after a fault, outside of outages")
        .rank(3).awaited(ended_service),
    less("throughput-back", "/faults/*/throughput_back_ns", Time, "time until throughput was back and stayed so")
        .rank(3).awaited(|line, fault| has_baseline(line, fault, "expected_per_s")),
    less("p99-back", "/faults/*/p99_back_ns", Time, "time until p99 was back and stayed so")
        .rank(4).awaited(|line, fault| has_baseline(line, fault, "usual_p99_ns")),
    more("voters-up", "/faults/*/voters/up", Number, "voters that were up"),
    less("dip", "/faults/*/dip_percent", Percent, "deepest fall of throughput").rank(1).shown_if("/faults/*/change_ns"),
    less("change", "/faults/*/change_ns", Time, "time that a change of members took").rank(1).awaited(is_change),
    less("caught-up", "/faults/*/catch_up_ns", Time, "time until replicas had caught up").rank(1).awaited(left_behind),
    less("catch-up-bytes", "/faults/*/catch_up_bytes", Bytes, "bytes that replicas received while they caught up").rank(9),
    less("lag", "/faults/*/lag_slots", Number, "most slots that the replica was behind").rank(5),
    less("lag-grows", "/faults/*/lag_grows", Number, "1 if a replica still fell back at the end, or else 0").rank(2),
    less("others-keep", "/faults/*/others_kept_bytes", Bytes, "most bytes of log that another replica kept in memory").rank(10),
    less("unknown", "/faults/*/unknown", Number, "commands whose outcome was unknown").rank(7),
    less("resent", "/faults/*/resent", Number, "commands that were sent again").rank(8),
    less("lost", "/faults/*/lost", Number, "acknowledged writes that were lost").rank(1).summed().only_with("--check"),
];

#[rustfmt::skip]
const SMALL_SIDE: &[Figure] = &[
    more("small-replicas", "/faults/*/split/small/replicas", Number, "voters on the small side").rank(5),
    more("small-sent", "/faults/*/split/small/sent", Number, "commands sent on the small side").rank(2),
    more("small-answered", "/faults/*/split/small/answered", Number, "commands answered on the small side").rank(0),
    less("small-no-service", "/effects/*/cut_off/length_ns", Time, "longest downtime on the small side").rank(4),
    less("small-stale", "/faults/*/split/small/stale_ns", Time, "highest possible age of a read on the small side").rank(0),
    less("small-refused", "/faults/*/split/small/refused", Number, "commands turned away on the small side").rank(3),
    less("small-errors", "/faults/*/split/small/errors", Number, "commands given up on the small side").rank(1),
    less("small-uncommitted", "/faults/*/split/small/uncommitted", Number, "commands that the small side only logged").rank(3),
    less("small-rolled-back", "/faults/*/split/small/rolled_back", Number, "commands rolled back on the small side").rank(0),
];

#[rustfmt::skip]
const LARGE_SIDE: &[Figure] = &[
    more("large-replicas", "/faults/*/split/large/replicas", Number, "voters on the large side").rank(5),
    more("large-sent", "/faults/*/split/large/sent", Number, "commands sent on the large side").rank(2),
    more("large-answered", "/faults/*/split/large/answered", Number, "commands answered on the large side").rank(0),
    less("large-stale", "/faults/*/split/large/stale_ns", Time, "highest possible age of a read on the large side").rank(0),
    less("large-refused", "/faults/*/split/large/refused", Number, "commands turned away on the large side").rank(3),
    less("large-errors", "/faults/*/split/large/errors", Number, "commands given up on the large side").rank(1),
    less("large-uncommitted", "/faults/*/split/large/uncommitted", Number, "commands that the large side only logged").rank(3),
    less("large-rolled-back", "/faults/*/split/large/rolled_back", Number, "commands rolled back on the large side").rank(0),
];

fn void(line: &Json) -> Option<&'static str> {
    let is_zero = |pointer: &str| line.pointer(pointer).and_then(Json::as_f64) == Some(0.0);
    if is_zero("/completed_per_s") {
        let is_idle = is_zero("/commands") && line["offered_per_s"].is_number();
        return Some(if is_idle { "no command was due in the window" } else { "nothing was answered" });
    }
    is_zero("/response_ns/count").then_some("none of the commands due in the window was answered")
}

/// Returns whether nothing was answered from a fault to the end of the run.
fn ended_service(line: &Json, fault: usize) -> bool {
    let outage = &line["effects"][fault]["outage"];
    outage["lasted"] == true && outage["of"] == ""
}

/// Returns whether a fault's effect has the figure with which a recovery is compared. Older lines do not say.
fn has_baseline(line: &Json, fault: usize, key: &str) -> bool {
    line["effects"][fault].get(key) != Some(&Json::Null)
}

fn is_change(line: &Json, fault: usize) -> bool {
    matches!(line["faults"][fault]["kind"].as_str(), Some("add" | "remove" | "replace"))
}

/// Returns whether a replica had to catch up after the last fault. After an earlier one, the next may end the measuring.
fn left_behind(line: &Json, index: usize) -> bool {
    let fault = &line["faults"][index];
    let mut starts = line["faults"].as_array().into_iter().flatten().map(|other| other["at_ns"].as_i64());
    let has_returned = fault["until_ns"].is_number() && fault["lag_slots"].as_u64() > Some(0);
    let is_behind = if is_change(line, index) { fault["kind"] != "remove" } else { has_returned };
    is_behind && starts.all(|start| start <= fault["at_ns"].as_i64())
}
