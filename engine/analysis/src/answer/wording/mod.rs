//! The findings in words: labelled lines, always in the same order. Nothing here looks at a point or decides anything.

use std::cmp::Reverse;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_config::text::{bytes_text, joined, percent_text, rate_text, short_time_text, thousands, time_text};

use super::caveats::{Basis, Caveat, Inequality, UnlimitedResource};
use super::disturbances::WorstRepetition;
use super::drill::Drill;
use super::findings::{Findings, IGNORE_BUSY, Knee, Miss, Problem, Saturation, Slo, SloRate, Unfinished, Value};
use super::steps::RollingRestart;
use crate::defaults::QUINNS_BBR;
use crate::limits::{Cause, SATURATING};
use crate::lines::{Entry, Line, Role};
use crate::lists::{grouped, listed};
use crate::places::{MAX_NAMED, Scope, coordinate};
use crate::verdict::Verdict;

mod effects;
mod values;

pub(super) use effects::{alternative, some_of};
pub(crate) use values::spread;
pub(super) use values::{marked, name, with_unit};

/// Most settings that Basis names. The report's section on the config has all.
const MAX_SETTINGS: usize = 14;

/// Returns the lines: the decision, the table, and then what qualifies them.
///
/// Problems come first only if they are grave: a safety violation, an invalid or unfinished run, a quorum that every
/// point lost, or a busy machine. `Downtime` appears only if the faults caused none, and `Sustained` only for a single
/// curve. `What matters` is a detail for `--verbose` if the answer has `Best` or `Sustained`. Empty lines are left out.
pub(super) fn lines(findings: &Findings) -> Vec<Line> {
    let [grave, others] = problems(findings);
    let label_of_others = if grave.is_empty() { "Problems" } else { "Other problems" };
    let is_decided = !findings.best.is_empty() || findings.knee.is_some();
    let mut lines = vec![Line::new("Tested", findings.tested.iter().map(Entry::main))];
    lines.extend(findings.drill.iter().map(Drill::disturbances_line));
    // A failure has a line of its own, which says more.
    let undecided =
        matches!(findings.verdict, Verdict::Undecided(_)).then(|| Entry::main(findings.verdict.to_string()));
    lines.extend([
        Line::new("Verdict", undecided),
        Line::new("Problems", grave),
        Line::new("Best", effects::best(findings)),
        Line::new("SLO", findings.slo.iter().flat_map(|it| slo(it, findings))),
        Line::new("Downtime", harmless_faults(findings).map(Entry::main)),
        Line::new("Disturbances", findings.worst_repetition.iter().flat_map(WorstRepetition::entries)),
        Line::new("Sustained", findings.knee.iter().map(|it| Entry::main(knee(it)))),
        Line { is_detail: is_decided, ..Line::new("What matters", effects::axes(findings)) },
    ]);
    lines.extend(findings.rolling_restart.iter().map(RollingRestart::line));
    lines.extend(values::lines(findings));
    lines.push(Line::new(label_of_others, others));
    let bottleneck =
        |(index, it)| Entry::new(if index == 0 { Role::Main } else { Role::Detail }, saturation(it, findings));
    lines.push(Line::new("Bottleneck", findings.bottlenecks.iter().enumerate().map(bottleneck)));
    lines.push(Line::new("Not equal", findings.not_equal.iter().map(inequality)));
    lines.extend(findings.drill.iter().map(Drill::untested_line));
    if findings.too_busy.is_some() && findings.is_verified {
        // The text that otherwise says so is left out with the metrics.
        lines.push(Line::new("Check", [Entry::main("all runs passed --check")]));
    }
    let [caveats, basis] = basis(findings);
    lines.extend([Line::new("Caveats", caveats), Line::new("Basis", basis)]);
    lines.retain(|line| !line.entries.is_empty() || !line.table.is_empty());
    lines
}

fn harmless_faults(findings: &Findings) -> Option<String> {
    let p99 = if findings.faults_kept_p99 { ", and p99 stayed within 10 % of its earlier value" } else { "" };
    (findings.faults_were_harmless && findings.drill.is_none())
        .then(|| format!("none: after each fault, the gaps between responses were usual for this load{p99}"))
}

/// Returns the text of each problem but the downtime after a fault.
pub(super) fn problem_texts(findings: &Findings) -> Vec<String> {
    findings.problems.iter().filter(|it| it.kind != OUTAGE).map(problem).collect()
}

/// Returns a text with a capital first letter, unless it begins with a percentile or a key.
pub fn capitalized(text: &str) -> String {
    let is_key = text.split(' ').next().is_some_and(|word| word.trim_end_matches('.').contains('.'));
    let mut letters = text.chars();
    match letters.next() {
        Some(first) if !is_key && !letters.as_str().starts_with(|c: char| c.is_ascii_digit()) => {
            first.to_uppercase().chain(letters).collect()
        }
        _ => text.to_owned(),
    }
}

/// Returns the problems that stand above everything, and the others.
fn problems(findings: &Findings) -> [Vec<Entry>; 2] {
    let mut grave: Vec<Entry> = findings.unfinished.iter().map(unfinished).map(Entry::main).collect();
    let mut others = Vec::new();
    let is_listed = findings.drill.as_ref().is_some_and(Drill::has_disturbances) || findings.shows("no-service");
    for it in &findings.problems {
        let is_detail = it.kind == OUTAGE && is_listed || (it.is_of_baselines || it.is_limited) && !it.is_grave;
        let entry = Entry::new(if is_detail { Role::Detail } else { Role::Main }, problem(it));
        if it.is_grave { &mut grave } else { &mut others }.push(entry);
    }
    if let Some(share) = findings.too_busy {
        let can_simulate = findings.basis.systems.is_empty() && !findings.is_of_program;
        let simulate = if can_simulate { ", or simulate with --set transport=sim" } else { "" };
        grave.push(Entry::main(format!(
            "The machine was too busy to measure: other programs took {:.0} % of the cores. Run again when it is \
             idle{simulate}. {IGNORE_BUSY}=1 shows the times and rates anyway.",
            100.0 * share
        )));
    }
    let absent: Vec<String> = findings.not_measured.iter().map(|metric| metric.0.as_absent()).collect();
    if !absent.is_empty() {
        let why = if findings.has_saturating_loop { format!(" ({SATURATING})") } else { String::new() };
        grave.push(Entry::main(format!("Not measured at any point: {}{why}.", joined(&absent, "and"))));
    }
    [grave, others]
}

/// The kind of problem of a downtime after a fault.
const OUTAGE: &str = "outage";

fn unfinished(Unfinished { finished_points, planned_points, error }: &Unfinished) -> String {
    let why = error.as_ref().map(|error| format!(" ({})", error.trim_end_matches('.').replace('\n', " ")));
    format!("The run ended after {finished_points} of {planned_points} points{}.", why.unwrap_or_default())
}

fn problem(problem: &Problem) -> String {
    let Problem { scope, worst_at, repetitions: [count, all], .. } = problem;
    let mut what = capitalized(&problem.description);
    if problem.is_sum && *all > 1 {
        what = format!("{what} in {all} repetitions");
    }
    let repetitions = match () {
        () if *all == 1 || problem.is_sum => String::new(),
        () if count == all && problem.size.is_some() => format!(", in the worst of {all} repetitions"),
        () if problem.size.is_some() && 2 * count >= *all && *count > 1 => {
            format!(", in the worst of {count} affected repetitions out of {all}")
        }
        () if problem.kind == "overload" && 2 * count < *all => {
            format!(", in only {count} of {all} repetitions, so this may be a stall")
        }
        () => format!(", in {count} of {all} repetitions"),
    };
    let points = match (scope.count, scope.of, &scope.at[..]) {
        (2, 2, _) => "both points".into(),
        (_, of, _) if scope.is_all() => format!("all {of} points"),
        (count, of, [rule]) => format!("{count} of {of} points ({rule})"),
        (count, of, _) => format!("{count} of {of} points"),
    };
    if worst_at.is_empty() {
        format!("{what}{repetitions}.")
    } else if scope.count == 1 {
        format!("{what}. Seen at {worst_at}{repetitions}.")
    } else if problem.is_alike_everywhere {
        format!("{what}. Seen at {points}{repetitions}.")
    } else if problem.size.is_none() {
        format!("{what}. This example is at {worst_at}{repetitions}; {points} are affected.")
    } else if count == all && !repetitions.is_empty() {
        format!("{what}. This is the worst single repetition, at {worst_at}; {points} are affected.")
    } else {
        format!("{what}. This is the worst case, at {worst_at}{repetitions}; {points} are affected.")
    }
}

fn slo(slo: &Slo, findings: &Findings) -> Vec<Entry> {
    let mut entries = vec![Entry::main(format!("{} is {}", slo.conditions, slo_verdict(slo, findings)))];
    let remarks = slo.remarks.iter().filter(|remark| !remark.opens_best || findings.best.is_empty());
    entries.extend(remarks.flat_map(|remark| &remark.texts).map(Entry::main));
    for miss in &slo.misses {
        let is_plain = matches!(miss.cause, Cause::Value { .. }) && miss.scope.is_some() && !miss.is_without_fault;
        // With several conditions, the table does not tell which one is missed.
        let is_in_table = !slo.conditions.contains(',')
            && miss.repetitions == 1
            && miss.metric.is_some_and(|metric| findings.shows(metric.0.name));
        // If the best settings meet the SLO, the misses of the others decide nothing.
        let is_detail = is_plain && (is_in_table || slo.met_at.is_some() && !findings.best.is_empty());
        entries.push(Entry::new(if is_detail { Role::Detail } else { Role::Item }, miss_item(miss, slo)));
    }
    entries.extend(rates_within(&slo.curves).iter().map(|rate| Entry::new(Role::Detail, format!("met {rate}"))));
    entries
}

/// Returns words such as `met` or `missed by some curves`.
fn slo_verdict(slo: &Slo, findings: &Findings) -> String {
    let missed = |scope: &Scope| format!("missed at {} of {} points, and met", scope.of - scope.count, scope.of);
    match &slo.met_at {
        _ if slo.misses.is_empty() => "met".into(),
        _ if slo.is_undecided() => if slo.met_at.is_some() { "undecided at some points" } else { "undecided" }.into(),
        Some(Scope { except: Some(rule), .. }) => format!("missed at {rule}, and met elsewhere"),
        Some(scope) if scope.at.is_empty() || scope.at.len() > MAX_NAMED && !findings.best.is_empty() => {
            missed(scope) + " at the others"
        }
        Some(scope) => missed(scope) + &scope.full_suffix(usize::MAX),
        None if slo.curves.iter().any(|curve| curve.rate.is_some()) => "missed by some curves".into(),
        None => "missed".into(),
    }
}

/// Words a miss below the verdict. That has the number of points that miss the SLO, which a single condition need not repeat.
fn miss_item(miss: &Miss, slo: &Slo) -> String {
    let text = match (&slo.misses[..], miss.cause, &miss.scope) {
        ([_], Cause::Value { .. }, Some(Scope { count: 2.., .. })) => {
            format!("the smallest miss: {}", missed_value(miss))
        }
        ([_], _, Some(_)) if slo.met_at.is_some() => missed_value(miss),
        _ => miss_text(miss),
    };
    let before = miss.p99_before_fault_ns.map(|ns| format!("; before.p99, without the fault, is {}", time_text(ns)));
    text + &before.unwrap_or_default()
}

/// Returns words such as `up to 5,000/s with raft and zab` for each of the highest rates that meet the SLO, in descending order.
fn rates_within(curves: &[SloRate]) -> Vec<String> {
    let except = |curve: &SloRate| joined(&curve.except.iter().copied().map(thousands).collect::<Vec<_>>(), "or");
    let rate = |curve: &&SloRate| (curve.rate.map(f64::to_bits), curve.is_lower_bound, except(curve));
    let text = |((.., except), alike): ((_, _, String), Vec<&SloRate>)| {
        let SloRate { rate, is_lower_bound, .. } = *alike[0];
        let bound = if is_lower_bound { "at least " } else { "" };
        let except = if except.is_empty() { except } else { format!(", but not at {except}/s") };
        let names = joined(&alike.iter().map(|curve| &curve.name).collect::<Vec<_>>(), "and");
        Some(format!("up to {bound}{}/s with {names}{except}", thousands(rate?)))
    };
    let mut groups = grouped(curves, rate);
    groups.shared_sort_by_key(|&((rate, ..), _)| Reverse(rate));
    groups.into_iter().filter_map(text).collect()
}

pub(super) fn miss_text(miss: &Miss) -> String {
    let text = missed_value(miss);
    match &miss.scope {
        None if matches!(miss.cause, Cause::TooFewCommands { .. }) => {
            format!("the low rates of a curve could not be judged, and the others miss it: {text}")
        }
        None if miss.metric.is_some() => format!("no rate of a curve meets it: {text}"),
        Some(Scope { count: count @ 2.., of, .. }) if matches!(miss.cause, Cause::Value { .. }) => {
            let points = if count == of { format!("all {of}") } else { format!("{count} of {of}") };
            format!("{text}, which comes nearest; {points} points miss it")
        }
        Some(Scope { count, of: of @ 2.., .. }) if matches!(miss.cause, Cause::Invalid { .. }) => {
            format!("{text}; {count} of {of} points miss it only for such a reason")
        }
        Some(Scope { count, of: of @ 2.., .. }) if miss.cause.is_undecided() => {
            format!("{text}; {count} of {of} points are undecided")
        }
        Some(Scope { count, of: of @ 2.., .. }) => format!("{text}; {count} of {of} points miss it"),
        _ => text,
    }
}

fn missed_value(miss: &Miss) -> String {
    let Some(metric) = miss.metric.map(|metric| metric.0) else {
        return format!("no rate is sustained, not even{}", miss.at.suffix());
    };
    let name = metric.label();
    let repetitions = match miss.repetitions {
        0 | 1 => String::new(),
        all if metric.combine == Combine::Sum => format!(" (the sum of {all} repetitions)"),
        all => format!(" (the worst of {all} repetitions)"),
    };
    let cause = if miss.is_without_fault { " in an outage that did not begin with a fault" } else { "" };
    let place = format!("{cause}{}", miss.at.suffix());
    let bound = if miss.is_lower_bound { "at least " } else { "" };
    match miss.cause {
        Cause::Value { value } => format!("{name} is {bound}{}{place}{repetitions}", values::missed(metric, value)),
        Cause::Invalid { value, doubt, allowed_by } => {
            let allowing =
                allowed_by.map(|name| format!("; a condition on {name} would allow that")).unwrap_or_default();
            format!("{name} is {bound}{}{place}, but that does not count ({doubt}{allowing})", with_unit(metric, value))
        }
        Cause::Unproven { value, bound, trials } => {
            let [value, bound] = [value, bound].map(|share| metric.text(share));
            format!("{name} is {value}{place}, but {} trials only prove {bound}", thousands(trials as f64))
        }
        Cause::Unsettled { value, doubt } => format!("{name} is {bound}{}{place} ({doubt})", with_unit(metric, value)),
        Cause::NeverEnded => format!("{name} never reached a finite value{place}"),
        Cause::UnfinishedTrials => format!("{name} was not reached in every trial{place}"),
        Cause::NotMeasured | Cause::Overloaded => format!("there is no value of {}{place}", metric.as_absent()),
        Cause::TooFewCommands { commands, needed } => {
            let [commands, needed] = [commands, needed].map(|count| thousands(count as f64));
            format!("{name} needs {needed} commands, and the window had {commands}{place}")
        }
    }
}

fn knee(knee: &Knee) -> String {
    let doubles = knee
        .p99_doubles_from
        .map(|rate| format!("; from {}/s on, p99 is at least twice that at low load", thousands(rate)));
    let p99 = Value { value: knee.p99_ns, interval: knee.p99_interval, ..Value::default() };
    let p99 = values::amount_with_interval(Metric::known("p99"), &p99);
    format!("up to {}/s, with a p99 of {p99}{}", thousands(knee.rate), doubles.unwrap_or_default())
}

fn saturation(saturation: &Saturation, findings: &Findings) -> String {
    match saturation {
        Saturation::Found { bottleneck, evidence_at, scope } => {
            let mut bottleneck = bottleneck.clone();
            if !evidence_at.is_empty() {
                bottleneck.evidence = format!("{} (at {evidence_at})", bottleneck.evidence);
            }
            bottleneck.text(&scope.suffix())
        }
        Saturation::LowerBound { why, scope } => {
            format!("max throughput is only a lower bound{}: {why}", scope.suffix())
        }
        Saturation::NotReached { highest_rate } => {
            // A running cluster refuses the rate `auto`.
            let remedy = if findings.drill.is_some() { "Higher rates may find it" } else { "--set rate=auto finds it" };
            format!("not reached: every rate up to {}/s was sustained. {remedy}.", rate_text(*highest_rate))
        }
    }
}

fn inequality(inequality: &Inequality) -> Entry {
    match inequality {
        Inequality::Setting { name, values } => {
            // Alone, this axis does not say what it is the mode of.
            let name = if name == "mode" { "reads.mode" } else { name };
            Entry::main(listed(values, |(value, scope)| coordinate(name, &[value]) + &scope.suffix(), "; "))
        }
        Inequality::Ignored { settings, scope } => Entry::main(format!("{settings} had no effect{}", scope.suffix())),
        Inequality::HiddenDelay => {
            Entry::main("emulation=shape hides the delay from TCP and QUIC; compare them with emulation=packets")
        }
        Inequality::LargeDatagrams { bytes } => Entry::main(format!(
            "QUIC's datagrams have up to {} bytes on loopback; transport.mtu=1452B gives it Ethernet's, which cost more CPU time",
            thousands(*bytes)
        )),
        Inequality::ForwarderCpu => Entry::main(
            "the CPU time of TCP lacks the work that its kernel does in the packet forwarder; compare CPU time with emulation=none",
        ),
        Inequality::ExperimentalBbr => Entry::main(QUINNS_BBR),
        Inequality::Library { name, differences } => Entry::new(Role::Detail, differences).about(name),
    }
}

/// Returns the caveats that may change the decision, and the basis with all others.
fn basis(findings: &Findings) -> [Vec<Entry>; 2] {
    let basis = &findings.basis;
    let Some([fewest, most]) = basis.repetitions else { return Default::default() };
    let noun = match () {
        () if !basis.conditions.measured => "seed",
        () if basis.has_auto_repetitions => "round",
        () => "repetition",
    };
    let mut amount = match most {
        1 => format!("1 {noun}"),
        _ if fewest == most => format!("{most} {noun}s"),
        _ => format!("up to {most} {noun}s"),
    };
    let up_to = basis.most_trials.map(|most| format!(" to {}", thousands(most as f64))).unwrap_or_default();
    match basis.trials {
        Some(trials) if most == 1 => amount = format!("{}{up_to} trials", thousands(trials as f64)),
        Some(trials) => amount = format!("{amount} of {}{up_to} trials", thousands(trials as f64)),
        None => {}
    }
    let mut details = basis.systems.clone();
    details.push(format!("{}; {amount}", basis.conditions.text(MAX_SETTINGS)));
    details.extend(precision(basis));
    let mut summary = format!("{}, {amount}", if basis.conditions.measured { "measured" } else { "simulated" });
    let mut caveats = Vec::new();
    for it in &basis.caveats {
        match it {
            Caveat::NoFaults => {
                summary = format!("{summary}; {}", caveat(it));
                details.push(caveat(it));
            }
            Caveat::NoNic { .. } | Caveat::Unlimited { .. } | Caveat::Warning { .. } => caveats.push(caveat(it)),
            _ => details.push(caveat(it)),
        }
    }
    if let Some(best) = findings.best.iter().find(|best| best.recommended().len() > 1 && !best.undecided.is_empty()) {
        let remedy = match () {
            () if best.has_brackets => "list closer rates in load.rate",
            () if basis.has_auto_repetitions => "raise run.budget",
            () => "try --set repetitions=auto",
        };
        caveats.extend((!best.has_lower_bounds).then(|| format!("to tell the best settings apart, {remedy}")));
    }
    if !basis.ignored_settings.is_empty() {
        caveats.push(format!("settings that had no effect: {}", joined(&basis.ignored_settings, "and")));
    }
    let details = details.iter().map(|text| Entry::new(Role::Detail, text));
    [caveats.iter().map(Entry::main).collect(), details.chain([Entry::new(Role::Summary, summary)]).collect()]
}

fn precision(basis: &Basis) -> Option<String> {
    let worst = basis.precisions.iter().map(|&(_, precision)| precision).reduce(f64::max)?;
    if !basis.ran_out_of_budget {
        return Some(format!("results are known to within {}", percent_text(worst)));
    }
    // A tail is far noisier than a median, and would hide how well the main metric is known.
    let each = basis.precisions.iter().map(|(metric, it)| format!("{} for {}", percent_text(*it), name(metric.0)));
    Some(format!(
        "results are known to within {}; raise run.budget to narrow that",
        joined(&each.collect::<Vec<_>>(), "and")
    ))
}

fn caveat(caveat: &Caveat) -> String {
    match *caveat {
        Caveat::NoNic { is_simulated, .. } => {
            let remedy = if is_simulated { "set network.nic" } else { "simulate with transport=sim and network.nic" };
            format!("nodes have no NIC here, so sending more takes no time; {remedy}")
        }
        Caveat::NoFaults => "fault tolerance was not tested".into(),
        Caveat::MaxThroughputWithoutFaults => {
            "requests failed at every rate, so max throughput was measured without faults, and latency with them".into()
        }
        Caveat::SharedCores => "nodes shared cores, so the max throughput is this machine's".into(),
        Caveat::Unlimited { resource: UnlimitedResource::Disk, demand } => format!(
            "a disk writes up to {}/s, and no limit is set; a slower one (cost.disk_bandwidth) would change this answer",
            bytes_text(demand)
        ),
        Caveat::Unlimited { resource: UnlimitedResource::Nic, demand } => format!(
            "a replica sends up to {}/s, and no limit is set; a slower NIC (network.nic) would change this answer",
            bytes_text(demand)
        ),
        Caveat::Unlimited { resource: UnlimitedResource::Cpu, demand } => format!(
            "applying a command is simulated as free; a replica could not reach {}/s if that took over {} (cost.command)",
            rate_text(demand),
            time_text(1e9 / demand)
        ),
        Caveat::Checked => "--check recorded every command, which lowers throughput".into(),
        Caveat::SimulatedNic => "a simulated NIC was within about 5 % of real TCP in tests up to 1 Gbit/s".into(),
        Caveat::SimulatedCpu => "a simulated CPU is only as exact as [cost], which `calibrate` measures".into(),
        Caveat::ShortWindows { window_ns, total_ns } => {
            let [window, total] = [window_ns, total_ns].map(short_time_text);
            format!("percentiles are from windows of {window} (at least {total} per point), so they miss rare stalls")
        }
        Caveat::Interference { share } => format!("other programs took {:.0} % of the cores on average", 100.0 * share),
        Caveat::SlowBaseline { points } => {
            let whom = if points == 1 { "one point".into() } else { format!("{points} points") };
            format!("a baseline, which does less, was slower than {whom}, so it is no reference there")
        }
        Caveat::Warning { ref text } => text.clone(),
    }
}
