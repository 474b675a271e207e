//! The stored line of a point with commands.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Point, ProtocolName};
use quorumbench_machines::host::Interference;
use quorumbench_machines::host::instructions::Instructions;
use quorumbench_node::measure::{
    BIN_NS, Effect, INTERVAL_NS, OperationRecording, Outage, Recording, SLICE_NS, Timeline,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::bottleneck::Bottleneck;
use super::counters::OwnCount;
use super::operations::ByOperation;
use super::parts::{FamilyParts, or_default};
use super::percentiles::Percentiles;
use super::phases::Phases;
use super::point::{
    Baseline, CommandCost, EventLine, FaultLine, Histograms, Leaders, LinkStats, Polling, StorageStats, axis_text,
};
use super::point_warning::PointWarning;
use super::regions::ByRegion;
use crate::cluster::{Connections, CpuLayout, LongestWait, Memory, NodeUses, Stages, Stall};

/// A line of `points.jsonl`: one repetition of one point.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "PointResult")]
pub struct PointRecord {
    /// Version of this format: `quorumbench.point/1`.
    pub schema: String,
    /// The experiment's name.
    pub name: String,
    /// Number of the repetition, from 0.
    pub repetition: usize,
    /// `"real"`: measured on a wall clock. `"virtual"`: simulated in virtual time. The two cannot be compared.
    pub world: String,
    /// The seed of this repetition.
    pub seed: u64,
    /// The point's value on every axis, including those that the experiment does not vary.
    pub axes: Map<String, Json>,
    /// The program's choice for keys that the config leaves open: `window`, `pin` and the limits of the load generator, and the number of `threads` if nodes
    /// shared them. Over hosts also the `leader_host`, and whether each `client_host` is their `own` or `shared` with a replica,
    /// or is `here`: the machine of the run, which is none of the hosts.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub chosen: Map<String, Json>,
    /// Commands a second that the open loop was to send, on average; null in a closed loop, which offers nothing.
    pub offered_per_s: Option<f64>,
    /// Commands a second that were answered inside the window.
    pub completed_per_s: f64,
    /// Commands in the histograms: those due in the measured window, and in a closed loop also those in flight
    /// throughout it.
    pub commands: u64,
    /// The part of `commands` that was never answered. The time until each was given up is in the histograms.
    pub errors: u64,
    /// `errors`, and the errors of a system after which a command was sent again; absent without the latter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_attempts: Option<u64>,
    /// Share of `commands` that were answered within `load.timeout`, and not shed; absent without either limit. In a closed loop,
    /// each weighs as much as the time that it took.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub availability: Option<f64>,
    /// Commands that a leader turned away, and whose clients did not send them again. They have no response time.
    pub shed: u64,
    /// Commands that were due while too many were in flight, and went out later.
    pub late: u64,
    /// Batches sent again.
    pub resent: u64,
    /// True if the whole measured run was verified to be linearizable, with slot order as the witness. A run that was
    /// not linearizable is not stored.
    #[serde(default)]
    pub checked: bool,
    /// Commands verified, including those outside the window; 0 without a check, and in results of older versions.
    #[serde(default)]
    pub checked_commands: u64,
    /// The length of the warm-up; 0 in results of older versions.
    #[serde(default)]
    pub warmup_ns: u64,
    /// The measured window's length.
    pub window_ns: u64,
    /// From the intended send to the answer. Like `service_ns`, without a sample where no command was ever answered.
    pub response_ns: Percentiles,
    /// From the actual send to the answer.
    pub service_ns: Percentiles,
    /// From the intended to the actual send: the generator's own delay.
    pub send_lag_ns: Percentiles,
    /// From a write's acceptance at one replica to its merge at another, for each write of the window and each other
    /// replica. For a system whose replicas serve the reads, from the acknowledgement of a sampled write until a replica returns it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staleness_ns: Option<Percentiles>,
    /// Share of these merges that happened before the point ended. The others are missing from `staleness_ns`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub merged_share: Option<f64>,
    /// Largest share of the window that any client's thread waited for a core, which delays its answers. Null in
    /// virtual time, and if the kernel does not report it.
    #[serde(default)]
    pub client_core_wait: Option<f64>,
    /// The cost of a command.
    pub cost: CommandCost,
    /// The cost of polling before a sleep, which `cost` and `client_core_wait` leave out.
    #[serde(default)]
    pub polling: Polling,
    /// Statistics of the logs; null without logs on a disk.
    #[serde(default)]
    pub storage: Option<StorageStats>,
    /// Statistics of the emulated links; null without emulation.
    #[serde(default)]
    pub link: Option<LinkStats>,
    /// Memory of the processes.
    #[serde(default)]
    pub memory: Memory,
    /// CPU time lost to other programs or the hypervisor in the window; null in virtual time, and where the kernel does
    /// not say.
    #[serde(default)]
    pub interference: Option<Interference>,
    /// The congestion control that its TCP sockets had; null without any.
    #[serde(default)]
    pub tcp_congestion: Option<String>,
    /// Ratios of this point to its baselines in the same run and repetition; null where the run has none.
    #[serde(rename = "floor")]
    pub baseline: Option<Baseline>,
    /// Consensus groups led by each replica; null if the run did not record them.
    #[serde(default)]
    pub leaders: Option<Leaders>,
    /// Reasons to doubt the numbers, each `code: explanation`.
    pub warnings: Vec<PointWarning>,
    /// Elections and faults.
    pub events: Vec<EventLine>,
    /// Results of the faults, in the order of the config, each as often as it was to happen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultLine>,
    /// Round trip of a cache line between two cores, before and after: a virtual machine's cores move.
    pub core_round_trip_ns: [f64; 2],
    /// The full histograms.
    pub histograms: Histograms,
    /// The service after each of the `faults`, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub effects: Vec<Effect>,
    /// The longest outage that no fault began; absent without any.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub other_outage: Option<Outage>,
    /// The wait that an SLO on downtime judges besides the outages; absent without `timeline`, and in older lines.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub longest_wait: Option<LongestWait>,
    /// Answers over time; absent without faults.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub timeline: Option<Steps>,
    /// The commands before, during and after the faults; absent without `timeline`, and in older lines.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub phases: Option<Phases>,
    /// Instructions for a command, counted once for all repetitions; absent without `run.instructions`.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub instructions: Option<Instructions>,
    /// Stalls of replicas, by cause; absent without any.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<Stall>,
    /// The stages of the response times; absent if no command was due.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub stages: Option<Stages>,
    /// The utilisation of the nodes; absent in older lines.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub nodes: Option<NodeUses>,
    /// The state of the connections; absent unless they crossed a real network, or one that emulates packets.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// The CPUs of the pinned threads; absent if none was pinned on this machine, and in older lines.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub layout: Option<CpuLayout>,
    /// Response times by region; absent unless clients are in several.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub regions: Option<ByRegion>,
    /// Response times and outcomes by the kind of operation; absent for a load without keys.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub operations: Option<ByOperation>,
    /// The protocol's own counters, by name; absent without any.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub counters: BTreeMap<String, OwnCount>,
    /// The bottleneck; absent with faults, and for an open loop that kept up.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub limit: Option<Bottleneck>,
    /// A resource that is saturated in an open loop that kept up. It names the limit of a curve whose max throughput was found by a probe.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub saturated: Option<Bottleneck>,
    /// The metrics that `run.budget` has left unsettled. A longer run would give a value between these two multiples of the
    /// stored one; null stands for no bound.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "BTreeMap::is_empty")]
    pub bounds: BTreeMap<String, Bounds>,
    /// The hosts of the nodes; absent on one machine.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub hosts: Option<HostsLine>,
    /// The CPU of each node on its host, replicas first; absent on one machine, and unless all nodes were pinned.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Vec::is_empty")]
    pub host_cpus: Vec<usize>,
    #[serde(flatten)]
    pub parts: FamilyParts,
}

/// The lowest and the highest multiple of a measured value that a longer run may give.
pub type Bounds = [Option<f64>; 2];

/// Returns the bounds of a metric in a stored line; `None` if it has settled.
pub fn bounds_in(line: &Json, metric: Metric) -> Option<Bounds> {
    Bounds::deserialize(line.get("bounds")?.get(metric.name)?).ok()
}

/// The hosts that a point ran on.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct HostsLine {
    /// The name of each replica's host.
    pub replicas: Vec<String>,
    /// The name of each client's host.
    pub clients: Vec<String>,
    /// The largest error of any host's clock during the point, drift included. Response times do not depend on it.
    pub clock_error_ns: u64,
    /// The size that QUIC's datagrams reached on all connections; absent with other transports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub datagram_bytes: Option<u16>,
}

/// Answers over the window, in steps of a second, and of 50 ms within two seconds of an event or of an outage's end.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Steps {
    /// The end of each step, in nanoseconds from the start of the window.
    pub until_ns: Vec<u64>,
    /// Commands answered in each step.
    pub completed: Vec<u64>,
    /// The p99 of their response times, to two digits; null without any.
    pub p99_ns: Vec<Option<u64>>,
    /// The longest wait of a command that was due in each step; 0 for a usual one. Absent in older lines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub longest_wait_ns: Vec<u64>,
    /// The attempts that failed in each step; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<u64>,
}

impl PointRecord {
    /// Adds the effects of the faults, and the responses over time, if the point recorded them.
    pub fn add_timeline(&mut self, point: &Point, recording: &Recording, operations: Option<&OperationRecording>) {
        if let Some(timeline) = recording.timeline.as_deref() {
            self.effects.clone_from(&timeline.effects);
            self.timeline = Some(Steps::of(self, timeline));
            self.phases = Some(Phases::of(point, &self.faults, self.window_ns, timeline, operations));
        }
    }

    pub fn is_warned(&self, code: &str) -> bool {
        self.warnings.iter().any(|warning| super::current_code(warning.code()) == code)
    }

    /// Returns true for results simulated in virtual time, which never compare with measured ones.
    pub fn is_virtual(&self) -> bool {
        self.world == "virtual"
    }

    /// Returns the leaders that the figures depend on; `None` if any other leader would have given the same figures,
    /// or none leads.
    pub fn led_by(&self) -> Option<String> {
        self.leaders_if_led()?.that_matter(!self.faults.is_empty())
    }

    /// Returns [`leaders`](Self::leaders) if the protocol has leaders.
    pub fn leaders_if_led(&self) -> Option<&Leaders> {
        // The protocol may be that of another program. It has this axis if it has leaders.
        let protocol = ProtocolName::named(&self.axis("protocol"));
        let has_leader = protocol.map_or(self.axes.contains_key("leader"), |protocol| !protocol.is_leaderless());
        self.leaders.as_ref().filter(|_| has_leader)
    }

    /// Returns a coordinate as the config writes it; empty where the axis does not apply.
    pub fn axis(&self, name: &str) -> String {
        axis_text(&self.axes, name)
    }

    /// Returns the coordinates in `axes` for people and for tags, such as `protocol=raft/rate=20000`.
    pub fn label(&self, axes: &[&str]) -> String {
        let named = |axis: &&str| Some(format!("{axis}={}", self.axis(axis))).filter(|_| self.axes.contains_key(*axis));
        axes.iter().filter_map(named).collect::<Vec<_>>().join("/")
    }
}

impl Steps {
    fn of(result: &PointRecord, timeline: &Timeline) -> Self {
        let outages = timeline.effects.iter().flat_map(|effect| effect.outage.iter().chain(&effect.cut_off));
        let events = result.events.iter().filter_map(|event| u64::try_from(event.at_ns).ok());
        let moments: BTreeSet<u64> = events.chain(outages.map(|outage| outage.at_ns + outage.length_ns)).collect();
        let mut steps = Self::default();
        let mut from = 0;
        while from < result.window_ns {
            let middle = from - from % INTERVAL_NS + INTERVAL_NS / 2;
            let reach = NEAR_NS + INTERVAL_NS / 2;
            let is_near = moments.range(middle.saturating_sub(reach)..=middle + reach).next().is_some();
            let until = result.window_ns.min(from + if is_near { SLICE_NS } else { INTERVAL_NS });
            let bins = &timeline.bins()[(from / BIN_NS) as usize..until.div_ceil(BIN_NS) as usize];
            steps.until_ns.push(until);
            steps.completed.push(bins.iter().map(|bin| u64::from(bin.completed)).sum());
            steps.p99_ns.push(timeline.p99((from / SLICE_NS) as usize..until.div_ceil(SLICE_NS) as usize));
            from = until;
        }
        let last = steps.until_ns.len().saturating_sub(1);
        let step_at = |at_ns: u64| steps.until_ns.partition_point(|&until_ns| until_ns <= at_ns).min(last);
        steps.longest_wait_ns = vec![0; last + 1];
        for commands in &timeline.setbacks.commands {
            let longest_ns = &mut steps.longest_wait_ns[step_at(commands.due_ns)];
            *longest_ns = commands.wait_ns().max(*longest_ns);
        }
        // The commands that are given up after the window belong to none of its steps.
        for (at_ns, count) in timeline.setbacks.failed_attempts().filter(|&(at_ns, _)| at_ns < result.window_ns) {
            steps.errors.resize(last + 1, 0);
            steps.errors[step_at(at_ns)] += count;
        }
        steps
    }
}

/// The time before and after an event in which steps are short.
const NEAR_NS: u64 = 2 * INTERVAL_NS;
