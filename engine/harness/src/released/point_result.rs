//! The released form of a point's result. The program works with [`PointRecord`], and converts it where a public item needs this.

use std::time::SystemTime;

use quorumbench_node::measure::Recording;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::cluster::Memory;
use crate::host::Interference;
use crate::results::{
    CommandCost, EventLine, FamilyParts, FaultLine, Floor, Histograms, Leaders, LinkStats, Percentiles, PointLine,
    PointRecord, PointWarning, Polling, RunDir, StorageStats, StoreError, TransactionResult, axis_text,
};
#[cfg(doc)]
use crate::results::{EpidemicResult, POINT_SCHEMA};

/// A line of `points.jsonl`: one repetition of one point. Points of gossip have [`EpidemicResult`]s instead.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct PointResult {
    /// Version of this format: [`POINT_SCHEMA`].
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
    /// The program's choice for keys that the config leaves open: `window` and `pin`, and the number of `threads` if nodes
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
    /// The measured window's length.
    pub window_ns: u64,
    /// From the intended send to the answer. Like `service_ns`, without a sample where no command was ever answered.
    pub response_ns: Percentiles,
    /// From the actual send to the answer.
    pub service_ns: Percentiles,
    /// From the intended to the actual send: the generator's own delay.
    pub send_lag_ns: Percentiles,
    /// From a write's acceptance at one replica to its merge at another, for each write of the window and each other
    /// replica. Only replicas that merge have it.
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
    /// Ratios of this point to its floors in the same run and repetition; null where the run has none.
    pub floor: Option<Floor>,
    /// Consensus groups led by each replica; null in results from before there were several.
    #[serde(default)]
    pub leaders: Option<Leaders>,
    /// Reasons to doubt the numbers, each `code: explanation`.
    pub warnings: Vec<String>,
    /// Elections and faults.
    pub events: Vec<EventLine>,
    /// Results of the faults, in the order of the config, each as often as it was to happen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub faults: Vec<FaultLine>,
    /// Figures of transactions; absent where clients send single commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<TransactionResult>,
    /// Round trip of a cache line between two cores, before and after: a virtual machine's cores move.
    pub core_round_trip_ns: [f64; 2],
    /// The full histograms.
    pub histograms: Histograms,
}

impl PointResult {
    /// Returns true for results simulated in virtual time, which never compare with measured ones.
    pub fn is_virtual(&self) -> bool {
        PointRecord::from(self).is_virtual()
    }

    /// Returns true if other points cannot be judged by this one, because a warning puts its figures in doubt.
    pub fn is_doubtful(&self) -> bool {
        PointRecord::from(self).is_doubtful()
    }

    /// Returns the leaders that the figures depend on; `None` if any other leader would have given the same figures,
    /// or none leads.
    pub fn led_by(&self) -> Option<String> {
        PointRecord::from(self).led_by()
    }

    /// Returns [`leaders`](Self::leaders) if the protocol has leaders.
    pub fn leaders_if_led(&self) -> Option<&Leaders> {
        PointRecord::from(self).leaders_if_led().and(self.leaders.as_ref())
    }

    /// Returns a coordinate as the config writes it; empty where the axis does not apply.
    pub fn axis(&self, name: &str) -> String {
        axis_text(&self.axes, name)
    }

    /// Returns the coordinates in `axes` for people and for tags, such as `protocol=raft/rate=20000`.
    pub fn label(&self, axes: &[&str]) -> String {
        PointRecord::from(self).label(axes)
    }
}

impl RunDir {
    /// Appends the results of a measured point. `index` counts the lines before it, `label` describes the point to
    /// people, and `ended` is the time at which its window closed.
    pub fn append(
        &mut self,
        index: usize,
        result: &PointResult,
        label: &str,
        recording: &Recording,
        ended: SystemTime,
    ) -> Result<(), StoreError> {
        let mut record = PointRecord::from(result);
        record.add_timeline(recording);
        self.append_point(index, &PointLine { record: &record, parts: FamilyParts::default() }, label, recording, ended)
    }
}

impl From<&PointRecord> for PointResult {
    fn from(record: &PointRecord) -> Self {
        Self {
            schema: record.schema.clone(),
            name: record.name.clone(),
            repetition: record.repetition,
            world: record.world.clone(),
            seed: record.seed,
            axes: record.axes.clone(),
            chosen: record.chosen.clone(),
            offered_per_s: record.offered_per_s,
            completed_per_s: record.completed_per_s,
            commands: record.commands,
            errors: record.errors,
            availability: record.availability,
            shed: record.shed,
            late: record.late,
            resent: record.resent,
            checked: record.checked,
            checked_commands: record.checked_commands,
            window_ns: record.window_ns,
            response_ns: record.response_ns,
            service_ns: record.service_ns,
            send_lag_ns: record.send_lag_ns,
            staleness_ns: record.staleness_ns,
            merged_share: record.merged_share,
            client_core_wait: record.client_core_wait,
            cost: record.cost,
            polling: record.polling,
            storage: record.storage.clone(),
            link: record.link.clone(),
            memory: record.memory,
            interference: record.interference,
            tcp_congestion: record.tcp_congestion.clone(),
            floor: record.floor,
            leaders: record.leaders.clone(),
            warnings: PointWarning::to_stored(&record.warnings),
            events: record.events.clone(),
            faults: record.faults.clone(),
            transactions: record.transactions.clone(),
            core_round_trip_ns: record.core_round_trip_ns,
            histograms: record.histograms.clone(),
        }
    }
}

impl From<&PointResult> for PointRecord {
    fn from(result: &PointResult) -> Self {
        Self {
            schema: result.schema.clone(),
            name: result.name.clone(),
            repetition: result.repetition,
            world: result.world.clone(),
            seed: result.seed,
            axes: result.axes.clone(),
            chosen: result.chosen.clone(),
            offered_per_s: result.offered_per_s,
            completed_per_s: result.completed_per_s,
            commands: result.commands,
            errors: result.errors,
            availability: result.availability,
            shed: result.shed,
            late: result.late,
            resent: result.resent,
            checked: result.checked,
            checked_commands: result.checked_commands,
            window_ns: result.window_ns,
            response_ns: result.response_ns,
            service_ns: result.service_ns,
            send_lag_ns: result.send_lag_ns,
            staleness_ns: result.staleness_ns,
            merged_share: result.merged_share,
            client_core_wait: result.client_core_wait,
            cost: result.cost,
            polling: result.polling,
            storage: result.storage.clone(),
            link: result.link.clone(),
            memory: result.memory,
            interference: result.interference,
            tcp_congestion: result.tcp_congestion.clone(),
            floor: result.floor,
            leaders: result.leaders.clone(),
            warnings: result.warnings.iter().map(|stored| PointWarning::parse(stored)).collect(),
            events: result.events.clone(),
            faults: result.faults.clone(),
            transactions: result.transactions.clone(),
            core_round_trip_ns: result.core_round_trip_ns,
            histograms: result.histograms.clone(),
            ..Self::default()
        }
    }
}
