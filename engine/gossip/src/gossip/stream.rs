//! A stream of updates at `load.rate`. Its results have the form of those of commands, and so make curves in the same way.
//!
//! A latency is the time from when an update was due until one node has it. Throughput is the work that the nodes finish: the
//! copies received in the window, over the copies that an update takes. Counting first arrivals instead would flatter
//! overloaded nodes, whose queues hold mostly duplicates.

use std::sync::atomic::AtomicBool;
use std::time::{Duration, SystemTime};

use quorumbench_config::spec::Point;
use quorumbench_config::text::{bytes_text, share_text, three_digits};
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::diagnosis::rules::overload::{OVERLOADED, overload_text};
use quorumbench_harness::family::LinePart;
use quorumbench_harness::results::{
    Bottleneck, CommandCost, Histograms, NodeHosts, POINT_SCHEMA, Percentiles, PointRecord, Real, Resource,
    encode_histogram,
};
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::Job;
use quorumbench_harness::runner::references::References;
use quorumbench_harness::runner::{Prober, Runner};
use quorumbench_node::measure::{Recording, Tally, histogram};
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json, json};

use super::broadcast::Broadcast;
use super::hosts::{self, StreamCounts};
use super::keys::INTERVAL;
use super::{duration, warnings};

pub(super) const PART: LinePart =
    LinePart { key: "stream", of: |_, _, _| Ok(None), schema: SchemaGenerator::subschema_for::<StreamLine> };

/// The results of a stream of gossip. In the rest of its line, a command is an update, and a response its arrival at one node.
#[derive(Serialize, JsonSchema)]
struct StreamLine {
    /// The share of the nodes that an update never reached; null if the run ended before all had spread.
    residue: Option<f64>,
    /// Bytes that a node sent in a second: all messages, with their heads.
    bytes_per_s: f64,
    /// The mean number of updates in a message; null without messages.
    updates_per_message: Option<f64>,
    /// The share of a core that a node spent on `gossip.message_cpu`, validation and signing; absent without those.
    #[serde(skip_serializing_if = "Option::is_none")]
    cpu_share: Option<f64>,
    /// Costs on a real transport.
    #[serde(skip_serializing_if = "Option::is_none")]
    real: Option<Real>,
    /// The machines of `--hosts`; absent on one machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    hosts: Option<NodeHosts>,
}

pub(super) struct Streams;

struct MeasuredStream {
    result: PointRecord,
    recording: Recording,
    own: StreamLine,
    bottleneck: Bottleneck,
}

impl Runner for Streams {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        let measured = measure(job.point, job.point_run.seed, job.interrupted, &mut || job.observer.trials(0, 1));
        let MeasuredStream { mut result, recording, own, bottleneck } =
            measured.map_err(|source| RunError::of_point(job.label, source))?;
        result.name = job.experiment.spec.name().into();
        result.repetition = job.point_run.repetition;
        if result.shortfall().is_some() && result.commands > 0 {
            result.limit = Some(bottleneck);
        } else if bottleneck.resource != Resource::Unknown {
            result.saturated = Some(bottleneck);
        }
        result.parts.add(PART.key, json!(own));
        job.store(&result, &recording, SystemTime::now())
    }

    fn restore(&self, _: &Point, line: &Json, _: &mut Finished, _: &mut References) -> serde_json::Result<()> {
        PointRecord::deserialize(line).map(drop)
    }

    fn pilot(&self, point: &Point) -> Option<Duration> {
        duration::of_stream(point)
    }

    fn prober(&self) -> Option<&dyn Prober> {
        Some(self)
    }
}

impl Prober for Streams {
    fn guess(&self, point: &Point) -> f64 {
        let broadcast = settings(point);
        let of_workers = USUAL_COPIES_PER_S / (broadcast.copies() * point.cluster.nodes as f64);
        let of_workers = of_workers / (1.0 + broadcast.gossip.payload as f64 / BYTES_LIKE_A_COPY);
        match broadcast.capacity() {
            Some(capacity) if point.is_virtual() || capacity < of_workers => capacity,
            _ => of_workers,
        }
    }

    fn probe(
        &self,
        point: &Point,
        seed: u64,
        interrupted: &AtomicBool,
        progress: &mut dyn FnMut(),
    ) -> Result<PointRecord, DriveError> {
        measure(point, seed, interrupted, progress).map(|measured| measured.result)
    }
}

fn settings(point: &Point) -> Broadcast<'_> {
    Broadcast::of(point).expect("the point has a stream")
}

fn measure(
    point: &Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(),
) -> Result<MeasuredStream, DriveError> {
    let broadcast = settings(point);
    let (counts, costs) = hosts::stream(point, seed, interrupted, progress)?;
    let (real, hosts) = costs.map_or((None, None), |costs| (Some(costs.real), costs.machines));
    let mut response = histogram();
    counts.latencies.iter().for_each(|&(ns, count)| response.saturating_record_n(ns, count));
    let recording = Recording {
        service: response.clone(),
        response,
        send_lag: histogram(),
        intervals: Vec::new(),
        tally: Tally::default(),
        timeline: None,
        transactions: None,
    };
    let mut result = result(&broadcast, seed, &counts, &recording, real.as_ref());
    result.warnings.extend(hosts.as_ref().and_then(|hosts| hosts.warning(broadcast.gossip.interval, &INTERVAL)));
    let reached = (counts.published + recording.response.len()) as f64 / counts.published as f64;
    let own = StreamLine {
        residue: (result.errors == 0 && counts.published > 0).then(|| 1.0 - reached / point.cluster.nodes as f64),
        bytes_per_s: per_node_and_second(&broadcast, counts.window_bytes),
        updates_per_message: (counts.window_messages > 0)
            .then(|| counts.window_copies as f64 / counts.window_messages as f64),
        cpu_share: (counts.work_ns > 0).then(|| cpu_share(&broadcast, &counts)),
        real,
        hosts,
    };
    let fullest = utilisations(&broadcast, &counts).into_iter().max_by(|a, b| a.0.total_cmp(&b.0));
    let completed = result.completed_per_s * result.window_ns as f64 / 1e9 / result.commands.max(1) as f64;
    // By the utilisation law, the offered rate needs more than all of a resource, even if this window drew fewer updates.
    let of_offered = result.completed_per_s / broadcast.rate.unwrap_or_default();
    let is_saturated = fullest.as_ref().is_some_and(|(share, _)| *share >= FULL && share.min(1.0) > of_offered);
    // The same law tells a burst from an overload where the config states every resource.
    let has_room =
        point.is_virtual() && fullest.as_ref().is_some_and(|(share, _)| *share < MAX_SAFE_LOAD * of_offered.min(1.0));
    let lacks_updates = misses_more_than_by_chance(&broadcast, &result, completed) && result.has_growing_queue();
    if result.commands > 0 && !has_room && (is_saturated || result.is_behind() || lacks_updates) {
        result.warnings.push(OVERLOADED.warn(overload_text(completed.min(of_offered))));
    }
    let bottleneck = match fullest {
        Some((share, bottleneck)) if share >= BUSY => bottleneck,
        _ => of_workers(&counts, &own),
    };
    Ok(MeasuredStream { result, recording, own, bottleneck })
}

/// Returns whether the share of the window's updates that was `completed` is too low for a sustained rate. The work under way
/// differs between the window's ends like a Poisson count, and by up to a round.
fn misses_more_than_by_chance(broadcast: &Broadcast<'_>, result: &PointRecord, completed: f64) -> bool {
    let gossip = &broadcast.gossip;
    let round_s = if broadcast.is_eager() { 0.0 } else { gossip.interval.as_secs_f64() };
    let under_way = result.completed_per_s * (result.response_ns.mean / 1e9 + gossip.k as f64 * round_s);
    let by_chance = 1.0 + 3.0 * (2.0 * under_way).sqrt() + result.completed_per_s * round_s;
    completed < SUSTAINED && (1.0 - completed) * result.commands as f64 > by_chance
}

fn result(
    broadcast: &Broadcast<'_>,
    seed: u64,
    counts: &StreamCounts,
    recording: &Recording,
    real: Option<&Real>,
) -> PointRecord {
    let point = broadcast.point;
    let window = broadcast.phases().window;
    let most_copies = broadcast.copies() * point.cluster.nodes as f64 * (1.0 - point.network.usual.loss);
    // Gossip makes up for a few datagrams that a real network loses.
    let unfinished = counts.outstanding as f64 / most_copies;
    let is_whole = unfinished <= (1.0 - SUSTAINED) * counts.published as f64;
    let errors = counts.unpublished + if is_whole { 0 } else { counts.published.min(unfinished.ceil() as u64) };
    let copies =
        if is_whole && counts.copies > 0 { counts.copies as f64 / counts.published as f64 } else { most_copies };
    let mut completed_per_s = counts.window_copies as f64 / copies / window.as_secs_f64();
    // An update is complete only once the slowest node has had its copies.
    if u128::from(counts.receiving_ns) > window.as_nanos() {
        completed_per_s = completed_per_s.min(1e9 * counts.published as f64 / counts.receiving_ns as f64);
    }
    let bytes_per_s = per_node_and_second(broadcast, counts.window_bytes) * point.cluster.nodes as f64;
    let latencies = encode_histogram(&recording.response);
    PointRecord {
        schema: POINT_SCHEMA.into(),
        name: String::new(),
        world: if point.is_virtual() { "virtual" } else { "real" }.into(),
        seed,
        axes: point.axes(),
        chosen: Map::new(),
        offered_per_s: broadcast.rate,
        completed_per_s,
        commands: counts.published + counts.unpublished,
        errors,
        window_ns: window.as_nanos() as u64,
        response_ns: Percentiles::from(&recording.response),
        service_ns: Percentiles::from(&recording.service),
        cost: CommandCost { wire_bytes_per_command: bytes_per_s / completed_per_s, ..UNKNOWN_COST },
        interference: real.and_then(|real| real.interference),
        tcp_congestion: real.and_then(|real| real.tcp_congestion.clone()),
        warnings: warnings::warnings(point, real),
        histograms: Histograms {
            service: latencies.clone(),
            response: latencies,
            send_lag: encode_histogram(&recording.send_lag),
        },
        ..PointRecord::default()
    }
}

/// Returns what a node sent in a second, from what all received in the window. Messages that links lost were sent too.
fn per_node_and_second(broadcast: &Broadcast<'_>, received: u64) -> f64 {
    let sent = received as f64 / (1.0 - broadcast.point.network.usual.loss);
    sent / broadcast.point.cluster.nodes as f64 / broadcast.phases().window.as_secs_f64()
}

/// Returns the utilisation of each resource that the config limits.
fn utilisations(broadcast: &Broadcast<'_>, counts: &StreamCounts) -> Vec<(f64, Bottleneck)> {
    let point = broadcast.point;
    let nodes = point.cluster.nodes as f64;
    let fewer = format!("lower gossip.{} or gossip.payload", if broadcast.is_mesh() { "view_size" } else { "fanout" });
    let mut all = Vec::new();
    let mut add = |share: f64, resource, name: &str, evidence: &dyn Fn(String) -> String, remedy: String| {
        let evidence = evidence(share_text(share.min(1.0)));
        all.push((share, Bottleneck { resource, name: name.into(), evidence, remedy }));
    };
    if let Some(nic) = point.nic() {
        let share = per_node_and_second(broadcast, counts.nic_ns) * nodes / 1e9;
        let used = if broadcast.is_mesh() { "sent or received" } else { "sent" };
        let evidence = |share| format!("the busiest node {used} {share} of its {}/s", bytes_text(nic as f64));
        add(share, Resource::Nic, "the nodes' NICs", &evidence, format!("Use faster NICs (network.nic), or {fewer}"));
    }
    if let Some(link) = point.network.usual.bandwidth {
        let share = per_node_and_second(broadcast, counts.window_bytes) / broadcast.peers() as f64 / link as f64;
        let evidence = |share| format!("a link carried {share} of its {}/s", bytes_text(link as f64));
        add(share, Resource::Link, "the links", &evidence, format!("Use faster links (network.bandwidth), or {fewer}"));
    }
    if broadcast.max_message.is_some() {
        let room = broadcast.updates_per_message();
        let most = (room * broadcast.gossip.fanout) as f64 / broadcast.gossip.interval.as_secs_f64();
        let evidence = |share| format!("a round has room for {room} updates, and {share} of it was used");
        let remedy = "Raise gossip.max_message, or lower gossip.interval or gossip.k".into();
        add(
            per_node_and_second(broadcast, counts.window_copies) / most,
            Resource::Window,
            "gossip.max_message",
            &evidence,
            remedy,
        );
    }
    let evidence = |share| format!("a node used {share} of a core");
    let remedy = match () {
        () if broadcast.message_cpu.is_zero() => "Use faster cores (gossip.validation, gossip.signing)",
        () if broadcast.is_eager() => "Use faster cores (gossip.message_cpu, gossip.validation), or send fewer copies",
        () => "Use faster cores (gossip.message_cpu), lower gossip.fanout, or put more updates into a message",
    };
    add(cpu_share(broadcast, counts), Resource::Cpu, "the nodes' CPUs", &evidence, remedy.into());
    all
}

fn cpu_share(broadcast: &Broadcast<'_>, counts: &StreamCounts) -> f64 {
    counts.work_ns as f64 / broadcast.point.cluster.nodes as f64 / broadcast.phases().window.as_nanos() as f64
}

/// Returns the bottleneck of a stream that fills no resource of its config.
fn of_workers(counts: &StreamCounts, own: &StreamLine) -> Bottleneck {
    let sent = format!("a node sent {}/s", bytes_text(own.bytes_per_s));
    let unknown = |evidence| Bottleneck {
        resource: Resource::Unknown,
        name: "none found".into(),
        evidence,
        remedy: String::new(),
    };
    let Some(real) = &own.real else { return unknown(sent) };
    let ran =
        format!("the busiest of {} workers used {} cores, and {sent}", real.hosts, three_digits(counts.cpu_share));
    let taken = real.interference.map_or(0.0, |lost| lost.others_share + lost.stolen_share);
    let sharing = if own.hosts.is_some() { 1 } else { real.hosts.div_ceil(quorumbench_machines::host::cores()) };
    if counts.cpu_share * sharing as f64 + taken < BUSY {
        return unknown(format!("{ran}; the network may be full"));
    }
    Bottleneck {
        resource: Resource::Cores,
        name: "the cores that nodes share".into(),
        evidence: ran,
        remedy: "Spread the nodes over more cores, or over machines with --hosts".into(),
    }
}

/// The utilisation from which a resource is the bottleneck of an overload, and that from which it can show one by itself.
const BUSY: f64 = 0.8;
const FULL: f64 = 0.7;
/// The share of its fullest resource below which a simulated rate is sustained.
///
/// This holds even if a burst of updates leaves a queue at the end of the window.
const MAX_SAFE_LOAD: f64 = 0.98;
/// The share of the due updates that a sustained rate completes.
const SUSTAINED: f64 = 0.99;
/// A first guess at the small copies that the workers of a machine handle, and the payload that doubles the work for one.
const USUAL_COPIES_PER_S: f64 = 2e6;
const BYTES_LIKE_A_COPY: f64 = 1000.0;
const UNKNOWN_COST: CommandCost = CommandCost {
    cpu_ns_per_command: f64::NAN,
    replica_cpu_ns_per_command: f64::NAN,
    client_cpu_ns_per_command: f64::NAN,
    syscalls_per_command: f64::NAN,
    copied_bytes_per_command: f64::NAN,
    wire_bytes_per_command: f64::NAN,
    commands_per_slot: f64::NAN,
    messages_per_slot: None,
    bytes_per_slot: None,
    rounds_per_slot: None,
};
