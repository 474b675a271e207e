//! The text of `run --dry-run`: what would be measured, for how long, and where.

use std::fmt::Write as _;
use std::time::{Duration, Instant};

use quorumbench_analysis::limits::{Limit, Limits};
use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Placement, Point, Run, Spec, StoppingRule, USUAL_RATES, duration_text};
use quorumbench_config::text::terminal::{fill, visible, wrap};
use quorumbench_config::text::{joined, share_text};
use quorumbench_harness::cluster::CpuLayout;
use quorumbench_machines::host::core_ids;
use quorumbench_systems::described_commands;
use serde_json::{Map, Value as Json};

use super::commands::runner_of;
use super::order::{first_rounds, lasts};
use super::rate_search;

/// Returns a summary for one screen: the settings that are not the defaults, and where the nodes go. `on_hosts` has the places
/// of each point, and is empty without `--hosts`.
pub(super) fn summary(spec: &Spec, on_hosts: &[String], width: usize) -> String {
    let mut places: Vec<String> = Vec::new();
    for place in places_of(spec, on_hosts) {
        places.extend((!places.contains(&place)).then_some(place));
    }
    let mut lines = spec.changes();
    shorten(&mut lines, MAX_TABLES, "tables");
    shorten(&mut places, MAX_PLACES, "ways to place them");
    let indented = |lines: Vec<String>| -> String {
        lines.iter().map(|line| wrap(&format!("  {}", visible(line)), width, "    ") + "\n").collect()
    };
    let ignored = match spec.ignored() {
        names if names.is_empty() => String::new(),
        names => format!("Settings without effect:\n{}", indented(vec![names.join(", ")])),
    };
    format!(
        "{}Settings other than the defaults:\n{}{ignored}Nodes:\n{}{}--verbose numbers the points for --point, and prints every key.\n",
        heading(spec, width),
        indented(if lines.is_empty() { vec!["none".into()] } else { lines }),
        indented(places),
        commands_text(spec)
    )
}

/// Returns the commands that start the described systems. They are not wrapped, so that they can be copied.
pub(crate) fn commands_text(spec: &Spec) -> String {
    let mut text = String::new();
    for (system, lines) in described_commands(&spec.points()) {
        if spec.points().iter().any(|point| point.cluster.protocol.name() == system && !point.is_attached()) {
            let _ = writeln!(text, "Starting {system} and warming it up add to the time.");
        }
        let _ = writeln!(text, "Commands of {system} at its first point, with other ports in the run:");
        lines.iter().for_each(|line| _ = writeln!(text, "  {}", visible(line)));
    }
    text
}

/// Returns the list of points with the axes that tell them apart and their places, and the whole config.
pub(super) fn details(spec: &Spec, on_hosts: &[String], width: usize) -> String {
    let mut text = heading(spec, width);
    let varied = spec.varied();
    for ((number, point), place) in (1..).zip(spec.points()).zip(places_of(spec, on_hosts)) {
        let mut axes = point.axes();
        axes.retain(|axis, _| varied.contains(&axis.as_str()) || ["protocol", "transport"].contains(&axis.as_str()));
        let _ = writeln!(text, "{number:3}  {}", object_text(&axes, width));
        let _ = writeln!(text, "{}", wrap(&format!("     {place}"), width, "     "));
    }
    let _ = writeln!(text, "{}\n{}", commands_text(spec), spec.to_toml());
    text
}

fn heading(spec: &Spec, width: usize) -> String {
    let (points, run) = (spec.points(), spec.run());
    let rounds = first_rounds(spec, spec.has_auto_rate());
    let lengths = lengths(&points, run);
    let seconds = |is_simulated: bool| {
        let all = points.iter().zip(&lengths);
        let alike = all.filter(|(point, _)| (point.is_virtual() && point.estimate().is_none()) == is_simulated);
        let run = Run { repetitions: rounds, ..run };
        alike.map(|(point, &length)| whole_time(point, length, run)).sum::<Duration>().as_secs_f64()
    };
    let times = [(seconds(false), ""), (seconds(true), " of simulated time")].into_iter();
    let times: Vec<_> =
        times.filter(|(seconds, _)| *seconds > 0.0).map(|(seconds, of)| format!("{seconds:.0} s{of}")).collect();
    let about = if points.iter().any(|point| point.until_answered.is_some() || point.lasts_until_stopped()) {
        "up to"
    } else {
        "about"
    };
    if let Some(StoppingRule { precision, budget }) = spec.stopping_rule() {
        let text = format!(
            "{}: {} x {} repetitions or more. These take {about} {}, and more follow until ratios are known to {}, or {} have passed",
            spec.name(),
            count_text(&points),
            rounds,
            times.join(" and "),
            share_text(precision),
            duration_text(budget)
        );
        return wrap(&text, width, "  ") + "\n";
    }
    let slo = Limits::of_config(spec).ok().flatten();
    let may_add_trials = slo.is_some_and(|slo| slo.limits().iter().any(Limit::may_add_trials));
    let added = if may_add_trials { "  more trials follow where the SLO needs them\n" } else { "" };
    format!(
        "{}: {} x {} repetitions, {about} {}\n{added}",
        spec.name(),
        count_text(&points),
        run.repetitions,
        times.join(" and ")
    )
}

/// Returns the time of one repetition of each point. The longest simulated trials are sampled, since their estimates know
/// neither the speed nor the cores of this machine; the others are corrected by what those have shown.
fn lengths(points: &[Point], run: Run) -> Vec<Duration> {
    let mut lengths: Vec<Duration> = points.iter().map(|point| lasts(point, run)).collect();
    let mut order: Vec<usize> =
        (0..points.len()).filter(|&at| points[at].is_simulated() && points[at].estimate().is_some()).collect();
    if order.iter().map(|&at| lengths[at]).sum::<Duration>() * (run.repetitions as u32) < MIN_SAMPLED_RUN {
        return lengths;
    }
    order.shared_sort_by_key(|&at| std::cmp::Reverse(lengths[at]));
    let began = Instant::now();
    let (mut estimated, mut sampled) = (Duration::ZERO, Duration::ZERO);
    for at in order {
        let pilot = if began.elapsed() < MAX_SAMPLING { runner_of(&points[at]).pilot(&points[at]) } else { None };
        if let Some(length) = pilot {
            estimated += std::mem::replace(&mut lengths[at], length);
            sampled += length;
        } else if !estimated.is_zero() {
            lengths[at] = lengths[at].mul_f64(sampled.div_duration_f64(estimated));
        }
    }
    lengths
}

/// Returns the time of all repetitions of a point, or of the curve that it stands for.
fn whole_time(point: &Point, length: Duration, run: Run) -> Duration {
    let repeated = length.saturating_mul(run.repetitions as u32);
    if point.has_auto_rate() { rate_search::lasts(point, run) + USUAL_RATES * repeated } else { repeated }
}

fn count_text(points: &[Point]) -> String {
    let curves = points.iter().filter(|point| point.has_auto_rate()).count();
    let whose = if curves == 1 { "one curve".into() } else { format!("each of {curves} curves") };
    match (points.len() - curves, curves) {
        (others, 0) => format!("{others} points"),
        (0, _) => format!("about ten rates for {whose}"),
        (others, _) => format!("{others} points and about ten rates for {whose}"),
    }
}

fn shorten(lines: &mut Vec<String>, most: usize, things: &str) {
    if lines.len() > most {
        let rest = lines.split_off(most - 1);
        lines.push(format!("and {} more {things}", rest.len()));
    }
}

/// Says for each point on which hosts or cores its nodes run, and in which regions they are.
fn places_of(spec: &Spec, on_hosts: &[String]) -> Vec<String> {
    let cores = core_ids();
    let place = |(index, point): (usize, &Point)| {
        let machine = on_hosts.get(index).cloned().unwrap_or_else(|| on_this_machine(point, &cores));
        regions(point).map_or_else(|| machine.clone(), |regions| format!("{machine}; {regions}"))
    };
    spec.points().iter().enumerate().map(place).collect()
}

fn on_this_machine(point: &Point, cores: &[usize]) -> String {
    let cluster = &point.cluster;
    let tasks = if cluster.placement == Placement::Threads { "threads" } else { "processes" };
    match () {
        () if point.is_attached() => "the members are at their endpoints; clients on this machine".into(),
        () if cluster.protocol.orders() && point.is_virtual() => {
            format!("{} simulated replicas", point.cluster.replicas)
        }
        () if point.is_simulated() => "simulated on this machine".into(),
        () if !cluster.protocol.orders() => {
            format!("nodes spread over {} {tasks} on this machine", point.on_cores(1, cores.len()).cluster.workers)
        }
        () => {
            let places = CpuLayout::of(point).map_or_else(
                || format!("{} replicas and their clients, on any core", point.cluster.replicas),
                |layout| layout.text(point.cluster.replicas, point.cluster.cores),
            );
            format!("{tasks} on this machine: {places}")
        }
    }
}

fn regions(point: &Point) -> Option<String> {
    let regions = point.network.round_trips.as_ref()?;
    if !point.cluster.protocol.orders() {
        let names: Vec<_> = (0..point.places()).map(|node| &regions.names()[regions.of_replica(node)]).collect();
        return Some(format!("regions {} in turn", joined(&names, "and")));
    }
    let names = point.region_names();
    let (of_replicas, of_clients) = names.split_at(point.replica_nodes());
    Some(format!(
        "replicas in {}; clients in {}",
        of_replicas[..point.cluster.replicas].join(", "),
        of_clients[..point.client_places()].join(", ")
    ))
}

/// Formats an object as JSON, wrapped to follow a number of three digits.
fn object_text(object: &Map<String, Json>, width: usize) -> String {
    const BEGIN: &str = "  1  {";
    let end = |index: usize| if index < object.len() { "," } else { "" };
    let members = (1..).zip(object).map(|(index, (key, value))| format!("\"{key}\":{value}{}", end(index)));
    let members: Vec<String> = members.collect();
    let indent = " ".repeat(BEGIN.len() - 1);
    // The last line needs room for the closing brace.
    format!("{{{}}}", fill(members.iter().map(String::as_str), "", BEGIN.len(), width - 1, &indent))
}

/// The estimated time of trials from which they are sampled, and the time after which no further sample begins.
const MIN_SAMPLED_RUN: Duration = Duration::from_secs(3);
const MAX_SAMPLING: Duration = Duration::from_secs(1);
/// Most lines of settings and of places in a summary, before they are wrapped.
const MAX_TABLES: usize = 10;
const MAX_PLACES: usize = 4;
