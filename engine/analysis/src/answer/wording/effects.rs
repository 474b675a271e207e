//! The best settings and the effects of the axes in words.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{Combine, Metric};
use quorumbench_config::text::{joined, percent_text, thousands};

use super::values::{best_end, name};
use crate::answer::findings::{
    Alternative, Axis, Best, Candidate, Findings, MetricName, Obstacle, ObstacleKind, Relation, RuledOut, Span,
    TieBreak,
};
use crate::lines::{Entry, Role};
use crate::lists::{bounds, grouped, listed};
use crate::max_throughput::SLO_RATE;
use crate::places::{MAX_NAMED, Place, alternatives, axis_text, quoted};
use crate::points;

/// Returns a statement for each condition that has a best of its own, each with the remarks on it that are new.
pub(super) fn best(findings: &Findings) -> Vec<Entry> {
    if findings.best.is_empty() {
        return Vec::new();
    }
    let opening = findings.slo.iter().flat_map(|slo| &slo.remarks).filter(|remark| remark.opens_best);
    let mut entries: Vec<Entry> = opening.flat_map(|remark| &remark.texts).map(Entry::main).collect();
    let mut said = BTreeSet::new();
    for best in &findings.best {
        let text = match best.obstacle {
            Some(ref obstacle) => nearest(best, obstacle, findings),
            None if best.has_lost_quorum => format!("the faults leave no quorum; {}", leaders(best, findings)),
            None => leaders(best, findings),
        };
        let scope = best.scope.full_suffix(MAX_NAMED);
        let role = if best.scope.is_all() { Role::Main } else { Role::Item };
        entries.push(Entry::new(role, if scope.is_empty() { text } else { format!("{}: {text}", scope.trim_start()) }));
        if best.obstacle.is_some_and(|obstacle| obstacle.kind == ObstacleKind::Outage) && !best.has_effect {
            continue;
        }
        let remarks = best.remarks.iter().flat_map(|remark| &remark.texts);
        entries.extend(remarks.filter(|&text| said.insert(text)).map(Entry::main));
    }
    entries
}

pub(in crate::answer) fn alternative(Alternative { at, consequence, .. }: &Alternative) -> String {
    consequence.map_or_else(|| at.to_string(), |consequence| format!("{at} (but then {consequence})"))
}

/// Returns a statement for each axis. An axis of several studies has that of the first in which it has an effect.
pub(super) fn axes(findings: &Findings) -> Vec<Entry> {
    let spans = findings.what_matters.iter().map(|axis| (axis, &axis.largest));
    let entry = |(axes, alike): (&Vec<String>, Vec<(&Axis, &Span)>)| {
        let &(_, span) = alike.iter().find(|(_, span)| span.has_effect()).unwrap_or(&alike[0]);
        let text = largest_effect(span, findings.basis.conditions.measured);
        Entry::main(text).about(&listed(axes, |axis| axis_text(axis).to_owned(), "+"))
    };
    grouped(spans, |&(axis, _)| &axis.axes).into_iter().map(entry).collect()
}

fn leaders(best: &Best, findings: &Findings) -> String {
    let metric = best.metric.0;
    let subject = format!("{} {}", name(metric), best.part).trim_end().to_owned();
    let conditions: Vec<&str> = best.conditions.iter().map(|axis| axis_text(axis)).collect();
    let is_everywhere = best.scope.is_all() && best.scope.of > 1;
    let everywhere =
        if is_everywhere { format!(" at every value of {}", joined(&conditions, "and")) } else { String::new() };
    let mut all = best.leaders();
    if best.undecided.is_empty() {
        // List tied amounts from the smallest, because that one is enough.
        all.shared_sort_by_cached_key(|place| {
            place.0.iter().map(|(_, it)| points::amount(it).map(f64::to_bits)).collect::<Vec<_>>()
        });
    }
    if best.is_only_eligible {
        let claim = match &findings.slo {
            _ if best.is_only_supported && findings.unfinished.is_none() => "supports this",
            _ if best.is_only_candidate => "has a result",
            Some(slo) if slo.met_at.as_ref().is_some_and(|met| met.count == best.scope.count) => "meets the SLO",
            Some(_) => "meets the SLO and is not ruled out",
            None => "is not ruled out",
        };
        return format!("only {} {claim} {}", best.at, best.part).trim_end().to_owned() + &everywhere;
    }
    let excludes_some = findings.slo.as_ref().is_some_and(|slo| slo.met_at.is_some());
    let within_slo = if excludes_some && metric.name != SLO_RATE.name { " within the SLO" } else { "" };
    let (names, goal) = (alternatives(&all), format!("the {} {subject}{within_slo}{everywhere}", best_end(metric)));
    let share = if best.undecided.is_empty() { "share" } else { "may have" };
    if let Some(TieBreak { metric: MetricName(second), best, .. }) = &best.tie_break {
        let (winners, end, second) = (alternatives(&Vec::from_iter(best)), best_end(*second), name(*second));
        return format!("{winners} has the {end} {second} of the {} settings that {share} {goal}", all.len());
    }
    let verdict = match () {
        () if all.len() == 1 => format!("{names} has {goal}"),
        () if !best.undecided.is_empty() && best.has_lower_bounds => {
            format!("lower bounds cannot tell whether {names} has {goal}")
        }
        () if !best.undecided.is_empty() && best.has_brackets => {
            format!("the offered rates are too far apart to tell whether {names} has {goal}")
        }
        () if !best.undecided.is_empty() => format!("too noisy to tell whether {names} has {goal}"),
        () if best.has_effect => format!("a tie{} for {goal}: {names}", within(best.within)),
        () => format!("no difference{} in {subject}{within_slo}{everywhere}: {names}", within(best.within)),
    };
    let next = best.next.as_ref().map(|next| runner_up(best, next));
    verdict + &next.unwrap_or_default()
}

/// Words the best of the other settings. Beside several leaders it has no ratio, which would be true of only one.
fn runner_up(best: &Best, Candidate { at, ratio, verdict, .. }: &Candidate) -> String {
    let metric = best.metric.0;
    let has_ratio = has_telling_ratios(metric) && best.leaders().len() == 1;
    let size = if has_ratio { ratio.map(|ratio| format!(", {}", size(ratio))) } else { None };
    let doubt = if verdict.differs() || metric.combine == Combine::Sum { "" } else { ", but that may be noise" };
    format!("; next is {at}{}{doubt}", size.unwrap_or_default())
}

fn nearest(best: &Best, obstacle: &Obstacle, findings: &Findings) -> String {
    let slo = findings.slo.as_ref();
    let (nearest, doubt) = (alternatives(&best.leaders()), obstacle.doubt);
    let (claim, why) = match obstacle.kind {
        ObstacleKind::MissesSlo => ("meets the SLO", String::new()),
        ObstacleKind::Failure if obstacle.missed.is_some() => ("meets the SLO", format!(" ({doubt})")),
        ObstacleKind::Overload => {
            let completed = 100.0 * (1.0 - obstacle.distance);
            let doubt = if obstacle.may_be_stall { "; a stall may explain that" } else { "" };
            ("carries the load", format!(", which completes {completed:.0} % of it{doubt}"))
        }
        ObstacleKind::Failure if slo.is_some() && obstacle.missed_conditions == 0 => {
            if slo.is_some_and(|slo| slo.allowing(obstacle).is_some()) {
                let better = best.better.as_ref().map(|it| format!("; {} meets them too", alternative(it)));
                return format!(
                    "{nearest} is the best if you accept that it {doubt}: it meets the conditions of the SLO{}",
                    better.unwrap_or_default()
                );
            }
            return format!("{nearest} meets the conditions of the SLO, but is ruled out ({doubt})");
        }
        _ if !best.has_effect => return format!("every setting fails ({doubt})"),
        _ => ("is free of problems", format!(" ({doubt})")),
    };
    let which = if best.has_passed_over { " that is free of problems" } else { "" };
    format!("no setting{which} {claim}; the nearest is {nearest}{why}")
}

fn largest_effect(span: &Span, is_measured: bool) -> String {
    let metric = span.metric.0;
    let subject = format!("{} {}", name(metric), span.part).trim_end().to_owned();
    let failing_at =
        if span.failing_at == span.at || span.failing.is_empty() { String::new() } else { span.failing_at.suffix() };
    let mut clauses: Vec<String> = span
        .failing
        .iter()
        .map(|RuledOut { names, doubt }| format!("fails with {} ({doubt}){failing_at}", some_of(names)))
        .collect();
    let Some((worst, verdict)) = span.worst.as_ref().zip(span.verdict) else {
        return format!("{}, but not with {}{}", clauses.join("; "), span.best.name, place(&span.at));
    };
    let ratio = span.ratio.filter(|&ratio| has_telling_ratios(metric) && distance(ratio, false) != "0");
    let [best_name, worst_name] = [&span.best, worst].map(|value| quoted(&value.name));
    let contrast = match ratio {
        Some(ratio) => {
            let evidence = match span.interval {
                Some(interval) if verdict.differs() => interval_text(ratio, interval),
                _ => String::new(),
            };
            format!("{subject} is {}{evidence} with {worst_name} than with {best_name}", size(ratio))
        }
        None => format!("{subject} is worse with {worst_name} than with {best_name}"),
    };
    let otherwise = if clauses.is_empty() || !failing_at.is_empty() { "" } else { "otherwise " };
    clauses.push(match verdict {
        Relation::Higher | Relation::Lower => format!("{otherwise}{contrast}"),
        Relation::Same => format!("{otherwise}no effect on {subject}{}", within(span.within)),
        Relation::TooNoisy => format!("{otherwise}too noisy to tell: {contrast}"),
        Relation::Unknown => format!("{otherwise}lower bounds cannot tell: {contrast}"),
    });
    let is_without_cases = metric.combine == Combine::Sum && worst.value == 0.0 && span.failing.is_empty();
    let caution = if is_without_cases {
        "; none occurred with the best settings, but a longer run or other faults may cause some"
    } else {
        ""
    };
    let source = if span.is_of_one_repetition && is_measured { " (from a single repetition)" } else { "" };
    let there = if span.at.is_empty() { "" } else { "there, " };
    let misses =
        span.missing_slo.iter().map(|it| format!("; {there}{} misses the SLO with {}", it.doubt, some_of(&it.names)));
    format!("{}{}{source}{caution}{}", clauses.join("; "), place(&span.at), misses.collect::<Vec<_>>().concat())
}

fn place(at: &Place) -> String {
    if at.is_empty() { String::new() } else { format!(", at {at}") }
}

pub(in crate::answer) fn some_of(names: &[String]) -> String {
    let separator = if names.iter().any(|name| name.contains(", ")) { "; " } else { ", " };
    match names.split_at_checked(MAX_NAMES) {
        Some((first, more @ [_, _, ..])) => format!("{} and {} more", first.join(separator), more.len()),
        _ if names.len() > 2 && separator == "; " => names.join(separator),
        _ => joined(names, "and"),
    }
}

fn within(share: f64) -> String {
    if share > 0.0 { format!(" within {}", percent_text(share)) } else { String::new() }
}

/// Returns false for shares and counts of violations, whose values say more than their ratios.
fn has_telling_ratios(metric: Metric) -> bool {
    !metric.is_share() && metric.combine != Combine::Sum
}

/// Returns words such as `18 % lower` or `2.0x higher`.
fn size(ratio: f64) -> String {
    let unit = if is_multiple(ratio) { "" } else { " %" };
    format!("{}{unit} {}", distance(ratio, is_multiple(ratio)), if ratio < 1.0 { "lower" } else { "higher" })
}

/// Returns the interval of a ratio in the unit of its [`size`], such as ` (12 to 24 %)`; nothing if it rounds to the ratio.
fn interval_text(ratio: f64, ends: [f64; 2]) -> String {
    let [low, high] = bounds(ends);
    let ends = if ratio < 1.0 { [high, low] } else { [low, high] };
    match ends.map(|end| distance(end, is_multiple(ratio))) {
        [near, far] if near == far || (low..=high).contains(&1.0) => String::new(),
        [near, far] => format!(" ({near} to {far}{})", if is_multiple(ratio) { "" } else { " %" }),
    }
}

fn is_multiple(ratio: f64) -> bool {
    ratio.max(ratio.recip()) >= MIN_MULTIPLE
}

/// Formats the distance of a ratio from 1, as a multiple or as a number of percent.
fn distance(ratio: f64, as_multiple: bool) -> String {
    match ratio.max(ratio.recip()) {
        _ if !as_multiple => format!("{:.0}", 100.0 * (ratio - 1.0).abs()),
        factor @ ..1.495 => format!("{factor:.2}x"),
        factor @ ..9.95 => format!("{factor:.1}x"),
        factor => format!("{}x", thousands(factor)),
    }
}

/// The ratio from which a difference is a multiple, and no percentage.
const MIN_MULTIPLE: f64 = 1.5;
/// Most candidates that are listed one by one.
const MAX_NAMES: usize = 3;
