//! The basis of an answer: its conditions, its precision and its caveats, and the choices in which its candidates are not equal.

use std::env;

use quorumbench_config::spec::metrics::{Metric, ResultKind};
use quorumbench_config::spec::{MAX_ROUNDS, ProtocolName};
use quorumbench_harness::diagnosis::doubts::{Telling, warning_kinds};
use quorumbench_harness::diagnosis::warnings::BUSY_MACHINE;
use quorumbench_harness::results::{Coordinates, PointWarning, Resource, StoredRun, WORLD};
use serde_json::Value as Json;

use super::caveats::{Basis, Caveat, Inequality};
use super::cells::Row;
use super::comparisons::{Compared, Study};
use super::findings::{IGNORE_BUSY, MetricName};
use super::{IGNORED, assumptions};
use crate::conditions::{Conditions, partial_settings};
use crate::curves::Curve;
use crate::defaults::{
    CONGESTION, FOLLOWER_READS, FORMED_BY, ON_DISCONNECT, RELAYS, TLS, congestion_of, has_quinns_bbr, implied_choice,
};
use crate::lists::{distinct, grouped};
use crate::places::{Scope, Settings};
use crate::points::{Group, Point, amount, contenders};
use crate::roles::is_condition;
use crate::subjects;

pub(super) fn of(run: &StoredRun, groups: &[Group], compared: &Compared<'_>, is_comparison: bool) -> Basis {
    let points = || groups.iter().flat_map(|group| &group.points);
    let lines = || points().flat_map(|point| &point.lines);
    let repetitions = || points().map(|point| point.repetitions);
    let trials = || lines().filter_map(|line| line[ResultKind::of(line).key]["trials"].as_u64());
    let has_auto_repetitions = points().any(|point| point.has_auto_repetitions);
    let rows = if has_auto_repetitions { compared.precisions() } else { Vec::new() };
    let by_metric = grouped(&rows, |(metric, ..)| metric.name).into_iter();
    let precisions: Vec<(MetricName, f64)> =
        by_metric.map(|(_, rows)| (MetricName(rows[0].0), rows.iter().map(|row| row.2).fold(0.0, f64::max))).collect();
    let is_short = precisions.iter().any(|&(_, it)| Some(it) > run.manifest["spec"]["run"]["precision"].as_f64());
    let ignored = run.manifest[IGNORED].as_array().into_iter().flatten().filter_map(Json::as_str);

    let mut caveats = Vec::new();
    if is_comparison && !points().any(has_failures) {
        caveats.push(Caveat::NoFaults);
    }
    if compared.curves.iter().flat_map(|curves| &curves.all).any(|curve| curve.is_judged_without_faults) {
        caveats.push(Caveat::MaxThroughputWithoutFaults);
    }
    let mut max_throughputs =
        compared.curves.iter().flat_map(|curves| &curves.all).filter_map(Curve::highest_sustained);
    if max_throughputs.any(|highest| highest.point().results[0].is_warned("shared_cores")) {
        caveats.push(Caveat::SharedCores);
    }
    for group in groups {
        caveats.extend(
            [without_nics(group), short_windows(group), interference(group), slow_baseline(group)]
                .into_iter()
                .flatten(),
        );
        caveats.extend(assumptions::unlimited(group));
        caveats.extend(simulated_bottlenecks(group));
        if group.results().any(|result| result.checked && !result.is_virtual()) {
            caveats.push(Caveat::Checked);
        }
    }
    caveats.extend(groups.iter().flat_map(assumptions::others));
    let last = warning_kinds().filter(|kind| kind.telling == Telling::Last);
    let warnings = last.filter_map(|kind| lines().find_map(|line| PointWarning::text_in(line, kind.code)));
    caveats.extend(warnings.map(|text| Caveat::Warning { text: text.into() }));
    Basis {
        systems: subjects::sentences(run),
        conditions: Conditions::of_runs(std::slice::from_ref(run)),
        repetitions: repetitions().min().zip(repetitions().max()).map(Into::into),
        trials: trials().min(),
        most_trials: trials().max().filter(|&most| Some(most) != trials().min()),
        has_auto_repetitions,
        precisions,
        ran_out_of_budget: is_short && repetitions().max() < Some(MAX_ROUNDS) && run.manifest["error"].is_null(),
        ignored_settings: ignored.map(str::to_owned).collect(),
        caveats,
    }
}

/// Returns the settings that the program chose differently for candidates which the question compares, and the differences of
/// libraries.
pub(super) fn inequalities(run: &StoredRun, groups: &[Group], compared: &Compared<'_>) -> Vec<Inequality> {
    let asked = || compared.studies.iter().map(|study| &study.asked()[0]).filter(|cells| cells.quantity().is_none());
    let mut found = Vec::new();
    for group in groups.iter().filter(|group| group.results().next().is_some()) {
        let points = contenders(&group.points, |point| point);
        let own = points.iter().filter_map(|point| own_settings(point)).flat_map(|settings| settings.keys());
        let own = distinct(own.map(String::as_str));
        let optional = [FOLLOWER_READS, ON_DISCONNECT, FORMED_BY, RELAYS, CONGESTION, TLS].into_iter();
        let optional = optional.filter(|&name| distinct(points.iter().filter_map(|it| it.at.get(name))).len() <= 1);
        let names = group.choices().into_iter().chain(optional).chain(own.iter().map(String::as_str));
        for name in distinct(names.chain([CONSISTENCY])).iter().map(String::as_str) {
            // A config that compares QUIC's own congestion controls knows that they differ.
            if name == CONGESTION && group.axis("quic_congestion").is_some() {
                continue;
            }
            let values = |row: &Row<'_>| distinct(row.candidates().iter().filter_map(|cell| choice(cell.point, name)));
            if !asked().flat_map(|cells| &cells.rows).any(|row| values(row).len() > 1) {
                continue;
            }
            let chosen: Vec<_> = points.iter().filter_map(|point| Some((choice(point, name)?, &point.at))).collect();
            let all: Vec<_> = chosen.iter().map(|&(_, place)| place).collect();
            let with_scope = |(value, alike): (String, Vec<(String, &Coordinates)>)| {
                let some: Vec<_> = alike.into_iter().map(|(_, place)| place).collect();
                (value, Scope::of(&some, &all, &group.axes_but(&[WORLD])))
            };
            let values = grouped(chosen, |(value, _)| value.clone()).into_iter().map(with_scope).collect();
            found.push(Inequality::Setting { name: name.into(), values });
        }
        found.extend(ignored_conditions(group, &points));
        let with_bbr = points.iter().filter(|point| has_quinns_bbr(&point.lines[0])).count();
        found.extend((1..points.len()).contains(&with_bbr).then_some(Inequality::ExperimentalBbr));
        let compares_quic = |row: &Row<'_>| {
            let has = |transports: &[&str]| {
                row.candidates().iter().any(|cell| transports.contains(&cell.point.axis("transport")))
            };
            has(&["quic"]) && has(&["uring", "tokio-tcp"])
        };
        if asked().flat_map(|cells| &cells.rows).any(compares_quic) {
            let asks_for_cpu =
                compared.studies.iter().flat_map(Study::asked).any(|cells| cells.metric.name.ends_with("cpu"));
            found.extend(unrealistic_links(&points, asks_for_cpu));
        }
    }
    for (name, about) in run.manifest["protocols"].as_object().into_iter().flatten() {
        let differences = about["differences"].as_str().map(str::to_owned);
        found.extend(differences.map(|differences| Inequality::Library { name: name.clone(), differences }));
    }
    found
}

/// Returns the ways in which the links of a comparison between QUIC and TCP favour one of them.
fn unrealistic_links(points: &[&Point], asks_for_cpu: bool) -> impl Iterator<Item = Inequality> {
    let has = |emulation: &str| points.iter().any(|point| is_quic(point) && point.axis("emulation") == emulation);
    let on_loopback =
        |point: &&&Point| is_quic(point) && point.axis("emulation") != "packets" && point.lines[0]["hosts"].is_null();
    let smallest = points.iter().filter(on_loopback).filter_map(|point| amount(point.axis("mtu"))).reduce(f64::min);
    [
        has("shape").then_some(Inequality::HiddenDelay),
        smallest.filter(|&bytes| bytes > MAX_JUMBO_BYTES).map(|bytes| Inequality::LargeDatagrams { bytes }),
        (asks_for_cpu && has("packets")).then_some(Inequality::ForwarderCpu),
    ]
    .into_iter()
    .flatten()
}

/// Returns true if a point has faults, loses messages, or has a key that stands for a fault.
fn has_failures(point: &Point) -> bool {
    let is_failure =
        |axis: &&String| axis.ends_with("loss") || ["crash", "partition", "split_nodes"].contains(&axis.as_str());
    !point.lines[0]["faults"][0].is_null()
        || !["", "none"].contains(&point.axis("liar"))
        || point.at.keys().filter(is_failure).any(|axis| amount(point.axis(axis)) > Some(0.0))
}

fn is_quic(point: &Point) -> bool {
    point.axis("transport") == "quic"
}

/// Returns the delays, losses and other conditions that the config sets, and that only some of these points met.
fn ignored_conditions(group: &Group, points: &[&Point]) -> Vec<Inequality> {
    let all: Vec<&Coordinates> = points.iter().map(|point| &point.at).collect();
    let mut partial = partial_settings(&all).0;
    partial.retain(|(axis, _)| is_condition(axis));
    let lacking = |(axis, _): &(String, String)| -> Vec<&Coordinates> {
        all.iter().copied().filter(|at| !at.contains_key(axis)).collect()
    };
    let inequality = |(some, settings): (Vec<&Coordinates>, Vec<(String, String)>)| Inequality::Ignored {
        settings: Settings(settings),
        scope: Scope::of(&some, &all, &group.axes_but(&[WORLD])),
    };
    grouped(partial, lacking).into_iter().map(inequality).collect()
}

/// Returns the mean share of the cores that other programs took, if it leaves no metric of this run to believe. Faults, counts and long
/// delays do not depend on it, and a running cluster on this machine is such a program itself.
pub(super) fn too_busy(groups: &[Group], compared: &Compared<'_>) -> Option<f64> {
    let metric = compared.studies.first()?.asked()[0].metric;
    let group = groups.iter().find(|group| group.results().next().is_some())?;
    let has_endpoints = |point: &Point| !point.lines[0]["system"]["endpoints"][0].is_null();
    let is_cpu_bound = |point: &Point| point.is_closed() || point.value(Metric::known("p50")) < Some(MAX_CPU_BOUND_NS);
    let is_sensitive = !metric.is_of_faults() && !metric.is_count() && group.points.iter().any(is_cpu_bound);
    let is_exempt = group.points.iter().any(|point| point.is_simulated() || has_endpoints(point));
    let share = mean_interference(group);
    (is_sensitive && !is_exempt && share >= MAX_INTERFERENCE && env::var_os(IGNORE_BUSY).is_none()).then_some(share)
}

/// Returns the value that the program or the protocol chose for a setting.
fn choice(point: &Point, name: &str) -> Option<String> {
    if name == CONSISTENCY {
        // A chain's consistency depends on its confirmations, and on the share of Byzantine replicas.
        let protocol = ProtocolName::named(point.axis("protocol")).filter(|protocol| !protocol.is_chain())?;
        return Some(if protocol.merges() { "eventual" } else { "strong" }.into());
    }
    if let Some(own) = own_settings(point).and_then(|settings| settings.get(name)?.as_str()) {
        return Some(own.into());
    }
    let line = &point.lines[0];
    if name == CONGESTION {
        return congestion_of(line).map(Into::into);
    }
    if name == ON_DISCONNECT && line["faults"][0].is_null() {
        return None;
    }
    Some(point.setting(name))
        .filter(|value| !["", "native"].contains(&value.as_str()))
        .or_else(|| implied_choice(line, name).map(Into::into))
}

/// Returns the settings that a described system does not take from the config.
fn own_settings(point: &Point) -> Option<&serde_json::Map<String, Json>> {
    point.lines[0]["described"]["own_settings"].as_object()
}

fn without_nics(group: &Group) -> Option<Caveat> {
    let grows = |name: &&str| group.axis(name).is_some_and(|axis| axis.values.len() > 1);
    let gossips = group.points.iter().any(|point| point.axis("protocol") == "gossip");
    let axis = ["replicas", "fanout", "relays"].into_iter().find(grows).or(gossips.then_some("protocol"))?;
    let has_nic = |point: &Point| point.lines[0]["hosts"].is_object() || !["", "off"].contains(&point.axis("card"));
    let point = group.points.first().filter(|_| !group.points.iter().any(has_nic))?;
    Some(Caveat::NoNic { axis, is_simulated: point.axis("transport") == "sim" })
}

fn short_windows(group: &Group) -> Option<Caveat> {
    let points = group.points.iter().filter(|point| !point.is_closed() && point.has_noisy_windows());
    let point = points.min_by_key(|point| point.results.len())?;
    let window_ns = point.results.first()?.window_ns as f64;
    let total_ns = window_ns * point.results.len() as f64;
    (window_ns < MIN_LONG_WINDOW_NS).then_some(Caveat::ShortWindows { window_ns, total_ns })
}

/// Finds interference that single windows are too short to show.
fn interference(group: &Group) -> Option<Caveat> {
    let share = mean_interference(group);
    let is_problem = group.points.iter().any(|point| point.share_warned(BUSY_MACHINE) >= 0.5);
    (group.points.iter().any(Point::has_many_windows) && share >= MIN_INTERFERENCE && !is_problem)
        .then_some(Caveat::Interference { share })
}

fn mean_interference(group: &Group) -> f64 {
    let taken = group.results().filter_map(|result| result.interference);
    let shares: Vec<f64> = taken.map(|taken| taken.others_share + taken.stolen_share).collect();
    shares.iter().sum::<f64>() / shares.len() as f64
}

fn slow_baseline(group: &Group) -> Option<Caveat> {
    // The single rates of a measured curve are not compared with the baseline's, and have too few windows for that.
    let compared = group.points.iter().filter(|point| point.is_simulated() || !point.is_searched);
    let points = compared.filter(|point| point.share_warned("slow_floor") > 0.5).count();
    (points > 0).then_some(Caveat::SlowBaseline { points })
}

fn simulated_bottlenecks(group: &Group) -> Vec<Caveat> {
    let curves = group.curves();
    let simulated = curves.iter().filter(|curve| curve.lightest().is_simulated());
    let mut resources: Vec<Resource> = simulated.filter_map(|curve| Some(curve.bottleneck()?.resource)).collect();
    // A stream has no `[cost]`: its CPU times are those that the user has set.
    resources.retain(|&resource| resource != Resource::Cpu || curves[0].lightest().axis("stream") != "true");
    let caveats = [(Resource::Nic, Caveat::SimulatedNic), (Resource::Cpu, Caveat::SimulatedCpu)];
    caveats.into_iter().filter(|(resource, _)| resources.contains(resource)).map(|(_, caveat)| caveat).collect()
}

/// A property of the protocol, and not a config key: replicas either agree on an order, or merge their writes.
const CONSISTENCY: &str = "consistency";
/// The largest packet of a real network.
const MAX_JUMBO_BYTES: f64 = 9000.0;
const MIN_LONG_WINDOW_NS: f64 = 1e9;
/// The mean share from which interference counts. The kernel's ticks alone make up some percent in short windows.
const MIN_INTERFERENCE: f64 = 0.15;
/// The mean share from which a run has no metrics.
const MAX_INTERFERENCE: f64 = 0.3;
/// The median latency up to which waiting for a core can dominate it.
const MAX_CPU_BOUND_NS: f64 = 10e6;
