//! The laws without a fault: quiet, equal throughput, max throughput, and advice that works.

use quorumbench_config::spec::Spec;
use quorumbench_node::settings::units::{duration_ns, size_bytes};
use serde_json::Value as Json;

use super::case::{Case, PROTOCOLS, scaled};
use super::run::{Run, Stop, number, warning};

/// The result of the closed loops.
#[derive(Clone, Copy)]
pub(super) struct Peak {
    /// The lowest throughput, which max throughput is at least.
    pub(super) per_s: f64,
    pub(super) wire_bytes_per_command: f64,
    /// The bytes a second that the clients of the case's protocol sent.
    request_bytes_per_s: f64,
}

/// Tries a closed loop of each protocol.
pub(super) fn closed_loop(case: &Case) -> Result<Peak, Stop> {
    let config = case.config(&PROTOCOLS, None);
    let mut run = Run::of(&config, 1.0, 3.0, 1)?;
    let round_s =
        PROTOCOLS.map(|protocol| run.mean(protocol, "/response_ns/max") / 1e9).into_iter().fold(0.0, f64::max);
    // A short window holds few rounds of the loop, and few lost packets.
    if round_s < 2.0 {
        run.require_quiet()?;
    }
    if round_s >= 2.0 || require_equal_throughput(&run).is_err() {
        let round_s = if round_s.is_finite() && round_s > 0.0 { round_s.max(2.0) } else { 10.0 };
        run = Run::of(&config, round_s, 4.0 * round_s, 1)?;
        run.require_quiet()?;
    }
    // Between regions, a congestion window takes many seconds to shrink to what its losses allow.
    if case.has("network.loss") && case.has("network.round_trips") || require_equal_throughput(&run).is_err() {
        run = long_run(&config)?;
        require_equal_throughput(&run).or_else(|stop| require_equal_throughput_on_routes(case, &run, stop))?;
    }
    Ok(peak_of(case, &run))
}

/// Measures the closed loops for long enough that a congestion window settles under packet loss.
pub(super) fn steady_peak(case: &Case) -> Result<Peak, Stop> {
    let run = long_run(&case.config(&PROTOCOLS, None))?;
    let point = run.point();
    // A leader that is the only voter does not wait for replication. In a closed loop, its own clients then take the share of those
    // that wait at a learner, which an open loop does not allow.
    if case.has("cluster.entry") && point.cluster.learners > 0 && point.cluster.replicas == point.cluster.learners + 1 {
        return steady_peak(&case.with("cluster.learners", "0"));
    }
    Ok(peak_of(case, &run))
}

fn long_run(config: &str) -> Result<Run, Stop> {
    Run::of(config, 5.0, 40.0, 2)
}

fn peak_of(case: &Case, run: &Run) -> Peak {
    // A window may hold a round of responses more than its share, which Little's law does not count.
    let outstanding = number(&run.lines()[0], "/axes/outstanding");
    let throughput = |protocol| {
        run.mean(protocol, "/completed_per_s").min(1e9 * outstanding / run.mean(protocol, "/response_ns/mean"))
    };
    Peak {
        per_s: PROTOCOLS.map(throughput).into_iter().fold(f64::INFINITY, f64::min),
        wire_bytes_per_command: run.mean("raft", "/cost/wire_bytes_per_command"),
        request_bytes_per_s: run.mean_of(case.protocol, request_bytes_per_s),
    }
}

fn request_bytes_per_s(line: &Json) -> f64 {
    let nodes = line["nodes"]["each"].as_array().expect("nodes");
    nodes.iter().filter(|node| node["role"] == "client").map(|client| number(client, "/sent_bytes_per_s")).sum()
}

/// Tries open loops of one protocol, below and above the throughput of the closed loop.
pub(super) fn open_loop(case: &Case, peak: Peak) -> Result<(), Stop> {
    let config = case.config(&[case.protocol], Some(&format!("{:.0}", 0.7 * peak.per_s)));
    let mut run = Run::of(&config, 1.0, 3.0, 1)?;
    // A short window may draw so many large values that its load is not below max throughput, and `overloaded` is true.
    let line = &run.lines()[0];
    if warning(line, "overloaded").is_some() && request_bytes_per_s(line) >= 0.95 * peak.request_bytes_per_s {
        run = Run::of(&config, 1.0, 30.0, 1)?;
    }
    run.require_quiet()?;
    advice_works(case, 2.0 * peak.per_s, 3.0)
        .or_else(|stop| stop.or_retry(|| advice_works(case, 2.0 * peak.per_s, 15.0)))?;
    // A curve costs more than all other runs together.
    if !case.seed.is_multiple_of(25) {
        return Ok(());
    }
    // A short window holds few of the rare large values.
    max_throughput(case, 2.0).or_else(|stop| stop.or_retry(|| max_throughput(case, 20.0)))
}

/// Requires the throughputs of Raft, Multi-Paxos and ZAB to be within 15 %, apart from ZAB's COMMITs and snapshots.
///
/// A slot is dropped from the log once all replicas have it. Multi-Paxos first records that it is decided (*Paxos Made
/// Live*, section 5.5), and ZAB tells its followers with a later COMMIT, so a log keeps up to twice the commands in
/// flight. If these come near `cluster.snapshot_bytes`, one protocol may write more snapshots than another, which can
/// halve its throughput on a saturated disk.
fn require_equal_throughput(run: &Run) -> Result<(), Stop> {
    let [raft, multipaxos, zab] = PROTOCOLS.map(|protocol| run.mean_of(protocol, requests_per_s));
    // ZAB sends its COMMITs as messages of their own, which matters where a CPU pays for each, or each may be lost.
    let has_busy_cpu = run.lines().iter().any(|line| line["limit"]["resource"] == "cpu");
    let is_unsteady = run.lines().iter().any(|line| number(line, "/axes/loss") + number(line, "/axes/reorder") > 0.0);
    let messages = run.mean("zab", "/cost/messages_per_slot") / run.mean("raft", "/cost/messages_per_slot");
    let commits = if has_busy_cpu || is_unsteady { messages.clamp(1.0, 1.5) } else { 1.0 };
    // The protocols trim their logs at different times, so the commands in flight may cause snapshots in only some of them.
    let has_small_log = run.lines()[0]["axes"]["snapshot_bytes"] != "256MiB";
    let snapshots = |protocol: &str| {
        let is_named =
            |line: &Json| line["limit"]["remedy"].as_str().is_some_and(|text| text.contains("snapshot_bytes"));
        let is_slowed = run.lines().iter().any(|line| line["axes"]["protocol"] == protocol && is_named(line));
        if has_small_log && is_slowed { 2.0 } else { 1.0 }
    };
    let low =
        (raft * snapshots("raft")).min(multipaxos * snapshots("multipaxos")).min(zab * commits * snapshots("zab"));
    let high = raft.max(multipaxos).max(zab);
    run.require("equal protocols", low >= 0.85 * high, || {
        format!("the throughputs are {raft:.0}, {multipaxos:.0} and {zab:.0}/s")
    })
}

/// Follows the advice of `partly_relayed`, and compares again. Returns `stop` if no point has that warning.
///
/// A follower that has fallen out of the relay routes returns sooner with Multi-Paxos, because an acceptor takes slots
/// in any order. Where several groups share a saturated link, the direct copies of Raft and ZAB can double throughput.
fn require_equal_throughput_on_routes(case: &Case, run: &Run, stop: Stop) -> Result<(), Stop> {
    if run.lines().iter().all(|line| warning(line, "partly_relayed").is_none()) {
        return Err(stop);
    }
    let advised = long_run(&case.with("batch.window", "4096").config(&PROTOCOLS, None))?;
    let remaining = advised.lines().iter().find_map(|line| warning(line, "partly_relayed"));
    advised.require("advice works", remaining.is_none(), || remaining.unwrap_or_default().to_owned())?;
    require_equal_throughput(&advised)
}

/// Returns the throughput with each swap of a read-modify-write, since chance decides how often one at a hot key is repeated.
fn requests_per_s(line: &Json) -> f64 {
    let [share, conflicts] =
        [&line["axes"]["rmw"], &line["operations"]["conflicts"]].map(|it| it.as_f64().unwrap_or(0.0));
    number(line, "/completed_per_s") * (1.0 + share / (1.0 - conflicts))
}

/// Requires a bottleneck of an overloaded point, and that its first advice raises the throughput or moves the bottleneck.
fn advice_works(case: &Case, rate: f64, duration_s: f64) -> Result<(), Stop> {
    let run_of = |case: &Case| Run::of(&case.config(&[case.protocol], Some(&format!("{rate:.0}"))), 1.0, duration_s, 1);
    let run = run_of(case)?;
    let line = &run.lines()[0];
    if warning(line, "overloaded").is_none() {
        return Ok(());
    }
    let limit = &line["limit"];
    let followed = follow(case, line);
    run.require("advice works", followed.is_some(), || format!("there is no advice to follow in {limit}"))?;
    let Some(followed) = followed else { return Ok(()) };

    let next = run_of(&followed)?;
    let after = &next.lines()[0];
    let has_moved = after["limit"]["name"] != limit["name"] && after["limit"]["resource"] != "unknown";
    let gain = number(after, "/completed_per_s") / number(line, "/completed_per_s");
    run.require("advice works", gain >= 1.1 || has_moved, || format!("{limit} gives {gain:.2} times the throughput"))
}

/// Doubles or halves the first key that the remedy names.
fn follow(case: &Case, line: &Json) -> Option<Case> {
    let (verb, rest) = line["limit"]["remedy"].as_str()?.split_once(' ')?;
    let first_advice = rest.split(',').next()?;
    let (name, factor) = match verb {
        "Raise" => (first_advice.split(' ').next()?, 2.0),
        "Lower" => (first_advice.split(' ').next()?, 0.5),
        // Better hardware has its key in brackets: a bandwidth, or else a cost.
        "Use" => {
            let name = first_advice.split(['(', ')']).nth(1)?;
            (name, if name.ends_with("nic") || name.ends_with("bandwidth") { 2.0 } else { 0.5 })
        }
        // The simulation has no BBR. Its effect is that random losses no longer shrink the congestion window.
        "Try" => return Some(case.without_losses()),
        _ => return None,
    };
    let key = Spec::keys().iter().find(|key| key.full_label() == name)?;
    let value = [&line["chosen"], &line["axes"]].into_iter().find_map(|values| values.get(key.coordinate))?;
    let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    Some(case.with(name, &scaled(&value, factor)?))
}

fn max_throughput(case: &Case, duration_s: f64) -> Result<(), Stop> {
    let config = case.config(&[case.protocol], Some("'auto'"));
    let (short, long) = (Run::of(&config, 0.5, duration_s, 1)?, Run::of(&config, 0.5, 3.0 * duration_s, 1)?);
    let max_of = |run: &Run| number(&run.document, "/curves/0/max_throughput");
    for run in [&short, &long] {
        let max = max_of(run);
        let highest = number(&run.document, "/curves/0/highest_rate");
        run.require("max throughput", max >= highest, || format!("{max:.0}/s is below {highest:.0}/s"))?;
        let bound = arithmetic_bound(run);
        run.require("max throughput", max <= 1.03 * bound, || format!("{max:.0}/s is above {bound:.0}/s"))?;
    }
    let (before, after) = (max_of(&short), max_of(&long));
    let resources = [&short, &long].map(|run| &run.document["curves"][0]["bottleneck"]["resource"]);
    // The rates of a curve are 12 % apart.
    let is_same = (after / before).ln().abs() <= 1.13_f64.ln() && resources[0] == resources[1];
    short.require("max throughput", is_same, || {
        format!("three times the length turns {before:.0}/s into {after:.0}/s, with the bottlenecks {resources:?}")
    })
}

/// Returns the commands per second at which the values of writes alone would fill a NIC, a disk or a CPU.
fn arithmetic_bound(run: &Run) -> f64 {
    let point = run.point();
    let replicas = point.cluster.replicas as f64;
    let axes = &run.lines()[0]["axes"];
    let copies = axes["copies"].as_f64().filter(|&copies| copies > 0.0).unwrap_or(replicas);
    // The share of all commands that one replica stores.
    let stored = (1.0 - point.load.reads) * copies / replicas;
    let is_star = point.cluster.groups == 1 && axes["relays"] == "off";
    let sent = if is_star { ((replicas - point.cluster.learners as f64) / 2.0).floor() } else { 1.0 };
    let bytes = stored * point.payloads().mean() as f64;
    let nic = axes["card"].as_str().and_then(size_bytes).map(|nic| nic as f64 / (bytes * sent));
    let disk = point.disk_of(0).bandwidth.map(|disk| disk as f64 / bytes);
    let command_ns = axes["command"].as_str().and_then(|text| duration_ns(text).ok()).expect("a duration");
    let cpu = 1e9 * point.cluster.cores as f64 / (stored * command_ns as f64);
    nic.into_iter().chain(disk).fold(cpu, f64::min)
}
