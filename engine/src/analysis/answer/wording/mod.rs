//! The findings in words: labelled lines, always in the same order. Nothing here looks at a point or decides anything.

use quorumbench_harness::figures::Combine;
use quorumbench_harness::text::{joined, percent_text, rate_text, short_time_text, thousands, time_text};

use super::findings::{
    Basis, Caveat, Findings, Inequality, Knee, Measurement, Metric, Miss, NarrowMargin, Problem, Saturation, Slo,
    SloRate, Unfinished,
};
use crate::analysis::limits::Cause;
use crate::analysis::lines::{Entry, Line, Role};
use crate::analysis::lists::{grouped, listed};
use crate::analysis::places::{Scope, coordinate};

mod effects;
mod values;

pub(super) const SLO: &str = "SLO";
/// Most settings that Basis names. The report's section on the config has all.
const MAX_SETTINGS: usize = 8;
/// Most places that meet an SLO and are listed, if the best of them is named anyway.
const MAX_PLACES: usize = 3;

pub(super) fn lines(findings: &Findings) -> Vec<Line> {
    let mut lines = vec![Line::new("Problems", problems(findings)), Line::new(SLO, findings.slo.iter().flat_map(slo))];
    if findings.faults_were_harmless {
        let text = "none: after each fault, the gaps between responses were usual for this load";
        lines.push(Line::new("Downtime", [Entry::main(text)]));
    }
    lines.extend(findings.metrics.iter().map(values::line));
    lines.push(Line::new("Sustained", findings.knee.iter().map(|it| Entry::main(knee(it)))));
    lines.push(Line::new("What matters", effects::entries(findings)));
    lines.push(Line::new("Bottleneck", findings.bottlenecks.iter().map(|it| Entry::new(Role::Item, saturation(it)))));
    lines.push(Line::new("Not equal", findings.not_equal.iter().map(inequality)));
    lines.push(Line::new("Basis", basis(&findings.basis)));
    lines.retain(|line| !line.entries.is_empty());
    lines
}

/// Returns a text with a capital first letter, unless it begins with a percentile.
pub(crate) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    match letters.next().filter(|_| !letters.as_str().starts_with(|c: char| c.is_ascii_digit())) {
        Some(first) => first.to_uppercase().chain(letters).collect(),
        None => text.to_owned(),
    }
}

fn problems(findings: &Findings) -> Vec<Entry> {
    let mut texts: Vec<String> = findings.unfinished.iter().map(unfinished).collect();
    texts.extend(findings.problems.iter().map(problem));
    let absent: Vec<String> = findings.not_measured.iter().map(|metric| metric.0.as_absent()).collect();
    if !absent.is_empty() {
        texts.push(format!("Not measured at any point: {}.", joined(&absent, "and")));
    }
    texts.iter().map(Entry::main).collect()
}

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

fn slo(slo: &Slo) -> Vec<Entry> {
    let verdict = match &slo.met_at {
        _ if slo.misses.is_empty() => "met".into(),
        Some(Scope { except: Some(rule), .. }) => format!("missed at {rule}, and met elsewhere"),
        Some(scope) if scope.at.is_empty() || scope.at.len() > MAX_PLACES && slo.best.is_some() => {
            format!("missed at {} of {} points, and met at the others", scope.of - scope.count, scope.of)
        }
        Some(scope) => {
            format!(
                "missed at {} of {} points, and met{}",
                scope.of - scope.count,
                scope.of,
                scope.full_suffix(usize::MAX)
            )
        }
        None if slo.curves.iter().any(|curve| curve.rate.is_some()) => "missed by some curves".into(),
        None => "missed".into(),
    };
    let mut entries = vec![Entry::main(format!("{} is {verdict}", slo.conditions))];
    // The verdict has already counted the points that miss a single condition.
    let text = if slo.met_at.is_some() && slo.misses.len() == 1 { worst_case } else { miss_text };
    entries.extend(slo.misses.iter().map(|miss| Entry::new(Role::Item, text(miss))));
    entries.extend(slo.narrow.iter().map(|narrow| Entry::main(narrow_margin(narrow))));
    if let Some(Measurement { metric: Metric(figure), at, value }) = &slo.best {
        let (end, name) = (values::best_end(*figure), figure.label());
        let near = match slo.near_best {
            0 => String::new(),
            1 => "; another may be as good".into(),
            count => format!("; {count} others may be as good"),
        };
        let value = values::with_unit(*figure, *value);
        entries.push(Entry::main(format!("of the points that meet it, {at} has the {end} {name}: {value}{near}")));
    }
    let rate = |curve: &&SloRate| (curve.rate.map(f64::to_bits), curve.is_lower_bound, curve.except.map(f64::to_bits));
    for (_, alike) in grouped(&slo.curves, rate) {
        let SloRate { rate: Some(rate), is_lower_bound, except, .. } = *alike[0] else { continue };
        let bound = if is_lower_bound { "at least " } else { "" };
        let except = except.map(|rate| format!(", but not at {}/s", thousands(rate))).unwrap_or_default();
        let names = joined(&alike.iter().map(|curve| &curve.name).collect::<Vec<_>>(), "and");
        entries.push(Entry::new(Role::Item, format!("met up to {bound}{}/s with {names}{except}", thousands(rate))));
    }
    entries
}

fn narrow_margin(NarrowMargin { closest, repetitions, scope }: &NarrowMargin) -> String {
    let (figure, place) = (closest.metric.0, closest.at.suffix());
    let (name, value) = (figure.label(), values::with_unit(figure, closest.value));
    let repetitions = if *repetitions == 1 {
        "a single repetition".into()
    } else {
        format!("the worst of {repetitions} repetitions")
    };
    let closest = if scope.count > 1 { place.as_str() } else { "" };
    let place = if scope.count > 1 { scope.suffix() } else { place.clone() };
    format!("the margin is narrow{place}: {name} is {value}{closest} in {repetitions}, and another may miss the SLO")
}

pub(super) fn miss_text(miss: &Miss) -> String {
    let text = worst_case(miss);
    match &miss.scope {
        None if miss.metric.is_some() => format!("no rate of a curve meets it: {text}"),
        Some(Scope { count, of: of @ 2.., .. }) => format!("{text}; {count} of {of} points miss it"),
        _ => text,
    }
}

fn worst_case(miss: &Miss) -> String {
    let Some(figure) = miss.metric.map(|metric| metric.0) else {
        return format!("no rate is sustained, not even{}", miss.at.suffix());
    };
    let name = figure.label();
    let repetitions = match miss.repetitions {
        0 | 1 => String::new(),
        all if figure.combine == Combine::Sum => format!(" (the sum of {all} repetitions)"),
        all => format!(" (the worst of {all} repetitions)"),
    };
    let place = miss.at.suffix();
    let bound = if miss.is_lower_bound { "at least " } else { "" };
    match miss.cause {
        Cause::Value { value } => format!("{name} is {bound}{}{place}{repetitions}", values::with_unit(figure, value)),
        Cause::Invalid { value, doubt, allowed_by } => {
            let allowing =
                allowed_by.map(|name| format!("; a condition on {name} would allow that")).unwrap_or_default();
            format!(
                "{name} is {bound}{}{place}, but that does not count ({doubt}{allowing})",
                values::with_unit(figure, value)
            )
        }
        Cause::Unproven { value, bound, trials } => {
            let [value, bound] = [value, bound].map(|share| figure.text(share));
            format!(
                "{name} is {value}{place}, but {} trials only prove {bound}; raise the trials",
                thousands(trials as f64)
            )
        }
        Cause::NeverEnded => format!("{name} never reached a finite value{place}"),
        Cause::UnfinishedTrials => format!("{name} was not reached in every trial{place}"),
        Cause::NotMeasured | Cause::Overloaded => format!("there is no value of {}{place}", figure.as_absent()),
        Cause::TooFewCommands { commands, needed } => {
            let [commands, needed] = [commands, needed].map(|count| thousands(count as f64));
            format!("{name} needs {needed} commands, and there were {commands}{place}")
        }
    }
}

fn knee(knee: &Knee) -> String {
    let doubles =
        knee.p99_doubles_from.map(|rate| format!("; from {}/s on, p99 is twice that at low load", thousands(rate)));
    format!("up to {}/s, with a p99 of {}{}", thousands(knee.rate), time_text(knee.p99_ns), doubles.unwrap_or_default())
}

fn saturation(saturation: &Saturation) -> String {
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
        Saturation::NotReached { highest_rate } => format!(
            "not reached: every rate up to {}/s was sustained. --set rate=auto finds it.",
            rate_text(*highest_rate)
        ),
    }
}

fn inequality(inequality: &Inequality) -> Entry {
    match inequality {
        Inequality::Setting { name, values } => {
            // Alone, this axis does not say what it is the mode of.
            let name = if name == "mode" { "reads.mode" } else { name };
            Entry::main(listed(values, |(value, scope)| coordinate(name, &[value]) + &scope.suffix(), "; "))
        }
        // A terminal has this below its table.
        Inequality::Library { name, differences } => Entry::new(Role::Detail, differences).about(name),
    }
}

fn basis(basis: &Basis) -> Vec<Entry> {
    let Some([fewest, most]) = basis.repetitions else { return Vec::new() };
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
        None if most == 1 && basis.has_ratio_of_one_seed => amount += ", so ratios have no interval",
        None => {}
    }
    // A terminal names the systems above its tables.
    let mut entries: Vec<Entry> = basis.systems.iter().map(|system| Entry::new(Role::Detail, system)).collect();
    entries.push(Entry::main(format!("{}; {amount}", basis.conditions.text(MAX_SETTINGS))));
    entries.extend(precision(basis).map(Entry::main));
    if !basis.ignored_settings.is_empty() {
        entries.push(Entry::main(format!("settings that had no effect: {}", joined(&basis.ignored_settings, "and"))));
    }
    // A terminal names shared cores below its table.
    let role = |caveat: &Caveat| if matches!(caveat, Caveat::SharedCores) { Role::Detail } else { Role::Main };
    entries.extend(basis.caveats.iter().map(|it| Entry::new(role(it), caveat(it))));
    entries
}

fn precision(basis: &Basis) -> Option<String> {
    let worst = basis.precisions.iter().map(|&(_, precision)| precision).reduce(f64::max)?;
    if !basis.ran_out_of_budget {
        return Some(format!("results are known to within {}", percent_text(worst)));
    }
    // A tail is far noisier than a median, and would hide how well the main metric is known.
    let each =
        basis.precisions.iter().map(|(metric, it)| format!("{} for {}", percent_text(*it), values::name(metric.0)));
    Some(format!(
        "results are known to within {}; raise run.budget to narrow that",
        joined(&each.collect::<Vec<_>>(), "and")
    ))
}

fn caveat(caveat: &Caveat) -> String {
    match *caveat {
        Caveat::NoNic { axis, is_simulated } => {
            let (more, cost) =
                if axis == "fanout" { ("a larger fan-out", "time") } else { ("another replica", "bandwidth") };
            let remedy = if is_simulated { "set network.nic" } else { "simulate with transport=sim and network.nic" };
            format!("nodes have no NIC here, so {more} costs a sender no {cost}; {remedy}")
        }
        Caveat::MaxThroughputWithoutFaults => {
            "requests failed at every rate, so max throughput was measured without faults, and latency with them".into()
        }
        Caveat::SharedCores => "nodes shared cores, so the max throughput is this machine's".into(),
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
