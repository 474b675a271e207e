//! Parts of a point's result: its costs, links, leaders and faults.

use quorumbench_config::fault_kinds::{FaultEffect, FaultInfo};
use quorumbench_config::text::json_text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::{Percentiles, percentiles};
use crate::cluster::{LinkCounts, LinkLine, SplitReport, StopReport, VotersUp};

/// The cost of polling before a sleep, in the window, by nodes that wait by `block`. Times are estimates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Polling {
    /// CPU time of all replicas.
    pub replica_cpu_ns: u64,
    /// CPU time of all clients.
    pub client_cpu_ns: u64,
    /// Time that all clients waited for a core while they polled and there was nothing to take.
    pub client_core_wait_ns: u64,
    /// System calls of all replicas and clients.
    pub syscalls: u64,
}

/// The cost of a command, over all threads, replicas and clients together. Each figure is divided by the commands
/// answered in the window, unless its name says otherwise; without an answered command it is not a number, and null in
/// JSON.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Cost")]
pub struct CommandCost {
    /// CPU time of the whole run: of its process, or of all of them.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub cpu_ns_per_command: f64,
    /// CPU time of the replicas: of their processes, or of their threads and those that write their logs.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub replica_cpu_ns_per_command: f64,
    /// CPU time of the clients, the generator's own: of their processes, or of their threads.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub client_cpu_ns_per_command: f64,
    /// System calls. Each poll of a node that waits by `yield` is one, whether it finds anything or not.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub syscalls_per_command: f64,
    /// Payload bytes copied in user space.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub copied_bytes_per_command: f64,
    /// Bytes handed to the network, heads included; over `quic` those of whole datagrams.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub wire_bytes_per_command: f64,
    /// Commands in a slot, as the replicas delivered them.
    #[serde(deserialize_with = "percentiles::number_or_nan")]
    #[schemars(with = "Option<f64>")]
    pub commands_per_slot: f64,
    /// Protocol frames between replicas per slot, counted once per recipient and including heartbeats. Slots are those
    /// of the replica that delivered most in the window; null if there were none.
    #[serde(default)]
    pub messages_per_slot: Option<f64>,
    /// Bytes of protocol frames between replicas per slot, each with its header, as before frames are packed.
    #[serde(default)]
    pub bytes_per_slot: Option<f64>,
    /// Rounds of phase 1 started per slot; zero for a protocol that does not run it for each slot.
    #[serde(default)]
    pub rounds_per_slot: Option<f64>,
}

/// Statistics of the replicas' logs on a disk, and of the disk alone.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Storage")]
pub struct StorageStats {
    /// The file system of the logs.
    pub file_system: String,
    /// Syncs a second in the window, of all logs together; 0 where nothing is synced.
    pub(crate) syncs_per_s: f64,
    /// Commands answered in the window per sync of one log, averaged over the logs; null without syncs.
    pub(crate) commands_per_sync: Option<f64>,
    /// Writes a second in the window, of all logs together.
    pub writes_per_s: f64,
    /// Bytes a second written to all logs: batches with their padding, zeros that prepare segments, and snapshots.
    pub(crate) written_bytes_per_s: f64,
    /// From a log's write to the end of its sync, as the replicas saw it in the measured window; without syncs, to the
    /// end of the write.
    pub write_ns: Percentiles,
    /// The disk's own latency: a write of 4 KiB and its sync, measured before the run, one at a time and with no core
    /// asleep.
    pub(crate) alone_ns: Percentiles,
    /// Like `alone_ns`, but with one file per log written and synced at once, in nanoseconds. It shows the cost of
    /// sharing a disk.
    pub(crate) together_ns: Percentiles,
    /// The full histogram of `write_ns`, in base64 of its V2-deflate form.
    pub(crate) write_histogram: String,
    /// The full histogram of `alone_ns`, in the same form.
    pub(crate) alone_histogram: String,
}

/// Statistics of emulated links, beside the settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Link")]
pub struct LinkStats {
    /// The shortest configured one-way delay between two nodes that is above zero; zero if there is none.
    pub shortest_ns: u64,
    /// Delay beyond the due time of each frame that was held, from the start to the end of the point; or of each
    /// packet in the window. Null where the kernel moves packets, and does not say.
    pub late_ns: Option<Percentiles>,
    /// The full histogram, in base64 of its V2-deflate form.
    pub late_histogram: Option<String>,
    /// Counts of packets; null for links without packets.
    #[serde(default)]
    pub packets: Option<Packets>,
}

/// Counts of packets in the window, over all links unless the field says otherwise. Counts of `netem` are of the whole
/// point.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Packets {
    /// The mover of packets: `tun`, a process of this program, or `netem`, the kernel.
    pub mover: String,
    /// The configured share of lost packets; where links differ, weighted by their packets.
    pub(crate) loss_asked: f64,
    /// The share of packets that were lost.
    pub loss: f64,
    /// Counts over all links.
    #[serde(flatten)]
    pub all: LinkCounts,
    /// Packets that the kernel dropped because the mover did not take them fast enough, in the whole point. Null where
    /// the kernel is the mover.
    pub overrun: Option<u64>,
    /// The share of the window that the mover worked. Null where the kernel is the mover.
    pub(crate) mover_busy: Option<f64>,
    /// The counts of each link.
    pub links: Vec<LinkLine>,
}

/// Ratios of a point to its baselines, `echo` and `star`. Below 1 is less throughput, or a shorter time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
#[serde(rename = "Floor")]
pub struct Baseline {
    pub echo_throughput_ratio: Option<f64>,
    pub echo_p50_ratio: Option<f64>,
    pub echo_p99_ratio: Option<f64>,
    pub star_throughput_ratio: Option<f64>,
    pub star_p50_ratio: Option<f64>,
    pub star_p99_ratio: Option<f64>,
    /// True if the baseline's own figures are doubtful, so that its ratios say little.
    pub echo_doubtful: bool,
    pub star_doubtful: bool,
}

/// Leadership by replica: the number of consensus groups that each led. A replica that was down, or whose process was
/// killed and does not remember, led none. Without leaders, every replica leads every group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Leaders {
    /// At the start of the window.
    pub start: Vec<u32>,
    /// At the end of the window.
    pub end: Vec<u32>,
    /// The region of each replica; empty where the config names none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<String>,
    /// Set if some replica is further from clients or from the others than another: the figures then depend on who led.
    #[serde(default)]
    pub uneven: bool,
}

impl Leaders {
    /// Returns the only replica that led when the window opened; `None` if there were several or none.
    pub fn first(&self) -> Option<usize> {
        let mut leaders = self.start.iter().enumerate().filter(|&(_, &groups)| groups > 0).map(|(id, _)| id);
        leaders.next().filter(|_| leaders.next().is_none())
    }

    /// Returns the names of the leaders if figures depend on them. With faults these are the first leaders, because their
    /// successors are part of what is measured.
    pub fn that_matter(&self, has_faults: bool) -> Option<String> {
        let end = if has_faults { &self.start } else { &self.end };
        self.uneven.then(|| Self { end: end.clone(), ..self.clone() }.names())
    }

    /// Returns the replicas that led when the window opened, and those when it closed if they differ, by region or id.
    pub fn names(&self) -> String {
        let names = |led: &[u32]| {
            let mut names: Vec<String> = Vec::new();
            for (id, _) in led.iter().enumerate().filter(|&(_, &groups)| groups > 0) {
                let name = self.regions.get(id).map_or_else(|| format!("replica {id}"), String::clone);
                if !names.contains(&name) {
                    names.push(name);
                }
            }
            if names.is_empty() { "nobody".into() } else { names.join(" and ") }
        };
        let (start, end) = (names(&self.start), names(&self.end));
        if start == end { start } else { format!("{start}, then {end}") }
    }
}

/// An election, or a step of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EventLine {
    /// Nanoseconds from the start of the window; negative before it.
    pub at_ns: i64,
    /// `leader` (of several consensus groups, the first), `stopping`, `killed`, `restarted`, `transfer`, `paused`, `resumed`,
    /// `isolated`, `healed`, `slowed`, `recovered`, `caught-up`, `split`, `joined`, `reconfiguring`, `reconfigured`.
    pub kind: String,
    /// The replica's id.
    pub node: u32,
}

/// The results of one fault. See `docs/measure/faults.md`. Null if a figure does not apply, or if it did not happen within the
/// window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FaultLine {
    /// The kind of fault, as in the config; `observed` for an election or a lost member of a running cluster.
    pub kind: String,
    /// The replica that was hit, or the last of several; null if the fault never began, or has no single replica.
    pub target: Option<u32>,
    /// The actual start, in nanoseconds from the start of the window.
    pub at_ns: Option<i64>,
    /// The actual end, or the commit of a change of membership.
    pub until_ns: Option<i64>,
    /// The longest time without any completed command; with several consensus groups, at least the outage of any of them.
    pub gap_ns: Option<u64>,
    /// Time until a replica began to lead.
    pub leader_ns: Option<u64>,
    /// Time until throughput stayed within a tenth of what was due, or in a closed loop of what it had been; zero if it never
    /// left.
    pub throughput_back_ns: Option<u64>,
    /// Time until p99 stayed within twice what it had been; zero if it never left.
    pub p99_back_ns: Option<u64>,
    /// From the fault's end until the replica had applied what the others had at that moment, and was no longer far
    /// behind. After a split or a cut, until all replicas had; for new members, from the fault's start.
    pub catch_up_ns: Option<u64>,
    /// Bytes that the replica received while catching up, for any purpose.
    pub catch_up_bytes: Option<u64>,
    /// The replica's largest lag, in slots.
    pub lag_slots: Option<u64>,
    /// For a replica that was slowed down, or never caught up: whether the lag still grew at the end.
    pub lag_grows: Option<bool>,
    /// The most bytes of log that the replica kept in memory.
    pub kept_bytes: Option<u64>,
    /// The most bytes of log that any other replica kept in memory.
    pub others_kept_bytes: Option<u64>,
    /// Commands whose outcome was unknown when their client stopped waiting.
    pub unknown: u64,
    /// Commands that were sent again.
    pub resent: u64,
    /// Acknowledged writes that are gone. Of a store, those that no survivor has of the replica that this fault killed.
    /// With a log, only `--check` counts them, and a run with any is not stored.
    pub lost: Option<u64>,
    /// The deepest fall of throughput, in percent of what was due, or in a closed loop of what it had been.
    #[serde(default)]
    pub dip_percent: Option<u64>,
    /// The time that a change of membership took.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_ns: Option<u64>,
    /// Set if a change of membership went by joint consensus.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub joint: bool,
    /// The voters that were up once the fault had begun; if each group has its own, those of the group with the fewest.
    #[serde(default)]
    pub voters: Option<VotersUp>,
    /// The results of each side of a split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<SplitReport>,
    /// The course of a graceful stop, or of a step of a rolling restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<StopReport>,
}

impl FaultLine {
    /// Returns whether the fault left some clients without a quorum.
    pub(crate) fn loses_side(&self) -> bool {
        self.minority().is_some() || self.split.is_some_and(|split| split.small.errors > 0)
    }

    /// Returns the effect of its kind; `None` for a fault that was only observed.
    pub fn effect(&self) -> Option<FaultEffect> {
        FaultInfo::named(&self.kind).map(|info| info.effect)
    }

    /// Returns the voters that were up, if they were no majority.
    pub fn minority(&self) -> Option<VotersUp> {
        self.voters.filter(|voters| !voters.is_majority())
    }
}

/// HDR histograms in base64 of their V2-deflate form.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[allow(missing_docs)]
pub struct Histograms {
    pub response: String,
    pub service: String,
    pub send_lag: String,
}

/// Returns the value of a key in a stored line, be it set or chosen by the program.
pub fn setting_of<'a>(line: &'a Json, name: &str) -> Option<&'a Json> {
    ["axes", "chosen"].iter().find_map(|part| line[part].get(name).filter(|value| !value.is_null()))
}

pub fn axis_text(axes: &Map<String, Json>, name: &str) -> String {
    axes.get(name).filter(|value| !value.is_null()).map(json_text).unwrap_or_default()
}
