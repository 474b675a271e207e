//! The stored line of a point with commands: its result, and the parts that only some runs have.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use quorumbench_node::measure::{BIN_NS, Effect, INTERVAL_NS, Outage, Recording, SLICE_NS, Timeline};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::PointResult;
use super::bottleneck::Bottleneck;
use super::counters::OwnCount;
use super::operations::ByOperation;
use super::regions::ByRegion;
use crate::cluster::{Connections, CpuLayout, LongestWait, NodeUses, Stages, Stall};
use crate::host::instructions::Instructions;
use crate::registry;
use crate::sorting::InsertAll;

/// A line of `points.jsonl`: one repetition of one point.
#[derive(Serialize, JsonSchema)]
#[schemars(rename = "PointResult")]
#[doc(hidden)]
pub struct PointLine<'a> {
    #[serde(flatten)]
    pub(super) result: &'a PointResult,
    /// The service after each of the `faults`, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    effects: Vec<Effect>,
    /// The longest outage that no fault began; absent without any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_outage: Option<Outage>,
    /// The wait that an SLO on downtime judges besides the outages; absent without `timeline`, and in older lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_wait: Option<LongestWait>,
    /// Answers over time; absent without faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    timeline: Option<Steps>,
    /// Instructions for a command, counted once for all repetitions; absent without `run.instructions`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instructions: Option<Instructions>,
    /// Stalls of replicas, by cause; absent without any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stalls: Vec<Stall>,
    /// The stages of the response times; absent if no command was due.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stages: Option<Stages>,
    /// The utilisation of the nodes; absent in older lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<NodeUses>,
    /// The state of the connections; absent unless they crossed a real network, or one that emulates packets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connections: Option<Connections>,
    /// The CPUs of the pinned threads; absent if none was pinned on this machine, and in older lines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layout: Option<CpuLayout>,
    /// Response times by region; absent unless clients are in several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub regions: Option<ByRegion>,
    /// Response times and outcomes by the kind of operation; absent for a load without keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operations: Option<ByOperation>,
    /// The protocol's own counters, by name; absent without any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub counters: BTreeMap<String, OwnCount>,
    /// The bottleneck; absent with faults, and for an open loop that kept up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<Bottleneck>,
    /// A resource that is saturated in an open loop that kept up. It names the limit of a curve whose max throughput was found by a probe.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saturated: Option<Bottleneck>,
    /// The hosts of the nodes; absent on one machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    hosts: Option<HostsLine>,
    /// The CPU of each node on its host, replicas first; absent on one machine, and unless all nodes were pinned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub host_cpus: Vec<usize>,
    #[serde(flatten)]
    pub parts: FamilyParts,
}

/// The parts that families add to a line, by their keys.
#[derive(Default, Serialize)]
#[doc(hidden)]
pub struct FamilyParts(Map<String, Json>);

/// The hosts that a point ran on.
#[derive(Debug, Serialize, JsonSchema)]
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
}

impl<'a> PointLine<'a> {
    pub fn of(result: &'a PointResult, recording: &Recording, hosts: Option<HostsLine>) -> Self {
        let timeline = recording.timeline.as_deref();
        Self {
            result,
            other_outage: None,
            longest_wait: None,
            instructions: None,
            stalls: Vec::new(),
            stages: None,
            nodes: None,
            connections: None,
            layout: None,
            host_cpus: Vec::new(),
            regions: None,
            operations: None,
            counters: BTreeMap::new(),
            limit: None,
            saturated: None,
            effects: timeline.map(|timeline| timeline.effects.clone()).unwrap_or_default(),
            timeline: timeline.map(|timeline| Steps::of(result, timeline)),
            hosts,
            parts: FamilyParts::default(),
        }
    }
}

impl FamilyParts {
    pub fn add(&mut self, key: &str, value: Json) {
        self.0.insert(key.into(), value);
    }
}

impl JsonSchema for FamilyParts {
    fn schema_name() -> Cow<'static, str> {
        "FamilyParts".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let parts = registry::families().flat_map(|family| &family.part);
        let properties: Map<_, _> = parts.map(|part| (part.key.into(), (part.schema)(generator).into())).insert_all();
        json_schema!({ "type": "object", "properties": properties })
    }
}

impl Steps {
    fn of(result: &PointResult, timeline: &Timeline) -> Self {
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
        steps
    }
}

/// The time before and after an event in which steps are short.
const NEAR_NS: u64 = 2 * INTERVAL_NS;
