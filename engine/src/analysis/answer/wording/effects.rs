//! The best settings and the effects of the axes in words.

use std::collections::BTreeSet;

use quorumbench_harness::figures::{Combine, Figure};
use quorumbench_harness::sorting::SharedSort;
use quorumbench_harness::text::{joined, percent_text, thousands};

use super::values::{amount, amount_with_interval, best_end, missed, name, with_unit};
use crate::analysis::answer::caveats::Caveat;
use crate::analysis::answer::findings::{
    Alternative, Axis, Best, Candidate, Extent, Findings, Metric, Obstacle, ObstacleKind, RuledOut, Saturation, Span,
    TieBreak, Value, Verdict,
};
use crate::analysis::lines::{Entry, Role};
use crate::analysis::lists::{bounds, distinct, grouped, listed};
use crate::analysis::max_throughput::SLO_RATE;
use crate::analysis::places::{MAX_NAMED, Place, alternatives, axis_text, quoted};
use crate::analysis::points;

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
    if findings.has_only_nearest() {
        for caveat in &findings.basis.caveats {
            if let Caveat::Hint { text } = caveat {
                entries.insert(1, Entry::main(text));
            }
        }
    }
    entries
}

pub(in crate::analysis::answer) fn alternative(Alternative { at, extremes, consequence }: &Alternative) -> String {
    let but = consequence.map(|it| format!(", but then {it}")).unwrap_or_default();
    let values = listed(extremes, |(Metric(figure), ends)| named(*figure, &ends[1]) + &range(*figure, ends), ", ");
    format!("{at} ({values}{but})")
}

/// Returns a statement for each axis. An axis of several studies has that of the first in which it has an effect.
pub(super) fn axes(findings: &Findings) -> Vec<Entry> {
    let spans = findings.what_matters.iter().filter_map(|axis| Some((axis, axis.largest.as_ref()?)));
    let entry = |(axes, alike): (&Vec<String>, Vec<(&Axis, &Span)>)| {
        let &(axis, span) = alike.iter().find(|(_, span)| span.has_effect()).unwrap_or(&alike[0]);
        let spans: Vec<&Span> = axis.elsewhere.iter().chain([span]).collect();
        let text = listed(&spans, |span| largest_effect(span, findings.basis.conditions.measured), "; ");
        Entry::main(text).about(&listed(axes, |axis| axis_text(axis).to_owned(), "+"))
    };
    grouped(spans, |&(axis, _)| &axis.axes).into_iter().map(entry).collect()
}

fn leaders(best: &Best, findings: &Findings) -> String {
    let figure = best.metric.0;
    let metric = format!("{} {}", name(figure), best.part).trim_end().to_owned();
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
    let texts = value_texts(best);
    if best.is_only_eligible {
        let claim = match &findings.slo {
            _ if best.is_only_supported && findings.unfinished.is_none() => "supports this",
            _ if best.is_only_candidate => "has a result",
            Some(slo) if slo.met_at.as_ref().is_some_and(|met| met.count == best.scope.count) => "meets the SLO",
            Some(_) => "meets the SLO and is not ruled out",
            None => "is not ruled out",
        };
        return format!("{}{everywhere}{}", format!("only {} {claim} {}", best.at, best.part).trim_end(), with(&texts));
    }
    let excludes_some = findings.slo.as_ref().is_some_and(|slo| slo.met_at.is_some());
    let within_slo = if excludes_some && figure.name != SLO_RATE.name { " within the SLO" } else { "" };
    // Settings that are only too noisy to tell from the best may have quite another value.
    let whose = match &best.tie_break {
        _ if best.undecided.is_empty() || best.has_lower_bounds => String::new(),
        Some(tie_break) if !tie_break.best.contains(&best.at) => " at best".into(),
        _ => format!(" with {}", best.at),
    };
    let value = texts.first().map(|(_, text)| format!(": {text}{whose}")).unwrap_or_default();
    let others = if all.len() == 1 { texts.get(1..).unwrap_or_default() } else { &[] };
    let (names, end) = (alternatives(&all), best_end(figure));
    let mut clauses = vec![format!("{names} has the {end} {metric}{within_slo}{everywhere}{value}{}", with(others))];
    if !best.undecided.is_empty() {
        let cause = if best.has_lower_bounds {
            "lower bounds cannot tell which"
        } else if figure.name == SLO_RATE.name {
            "the offered rates are too far apart to tell which"
        } else {
            "too noisy to tell which"
        };
        let why = findings.bottlenecks.iter().find_map(|saturation| match saturation {
            Saturation::LowerBound { why, .. } if best.has_lower_bounds && best.part.is_empty() => Some(why),
            _ => None,
        });
        clauses.push(why.map_or_else(|| cause.into(), |why| format!("{cause}: {why}")));
    } else if !best.tied.is_empty() {
        let has_none = best.tie_break.is_none() && best.values.len() > 1;
        let also = if has_none { ", and no other metric below separates them" } else { "" };
        clauses.push(format!("they tie{}{also}", within(best.within)));
    }
    if best.ties_somewhere {
        clauses.push("at some of these values, other settings are about as good".into());
    }
    if let Some(TieBreak { metric: Metric(figure), best, values, values_at }) = &best.tie_break {
        let values = listed(values, |value| amount(*figure, value), " against ") + &place(values_at);
        let best = alternatives(&best.iter().collect::<Vec<_>>());
        clauses.push(format!("of these, {best} has the {} {} ({values})", best_end(*figure), name(*figure)));
    } else if all.len() == 1 || best.scope.is_all() {
        clauses.extend(best.next.as_ref().map(|next| runner_up(figure, next)));
    }
    clauses.join("; ")
}

fn runner_up(figure: Figure, Candidate { at, value, ratio, verdict }: &Candidate) -> String {
    let distance = match ratio.filter(|_| has_telling_ratios(figure)) {
        Some(ratio) => size(ratio),
        None if value.is_bracket && value.interval.is_some() => with_unit(figure, value.value),
        None => amount(figure, value),
    };
    let doubt = if verdict.differs() || figure.combine == Combine::Sum { "" } else { ", but that may be noise" };
    format!("next is {at} ({distance}{doubt})")
}

fn nearest(best: &Best, obstacle: &Obstacle, findings: &Findings) -> String {
    let slo = findings.slo.as_ref();
    let nearest = alternatives(&best.leaders());
    let (doubt, values) = (obstacle.doubt, with(&value_texts(best)));
    let (claim, why) = match (obstacle.kind, obstacle.missed) {
        (kind @ (ObstacleKind::MissesSlo | ObstacleKind::Failure), Some((Metric(figure), value)))
            if best.scope.count == 1 =>
        {
            let or_worse = if best.tied.is_empty() { "" } else { " or worse" };
            let more = if obstacle.missed_conditions > 1 { ", and another condition is missed" } else { "" };
            let flaw = if kind == ObstacleKind::Failure { format!(" ({doubt})") } else { String::new() };
            let cause = if obstacle.is_without_fault { super::WITHOUT_FAULT } else { "" };
            let worst = match findings.basis.repetitions {
                Some([_, most]) if most > 1 && figure.combine == Combine::Sum => {
                    format!(" in {most} repetitions together, because a condition on a count limits their sum")
                }
                _ if obstacle.distance < 1.0 => " in the worst repetition".into(),
                _ => String::new(),
            };
            (
                "meets the SLO",
                format!(
                    "{flaw}, where {} reaches {}{or_worse}{worst}{cause}{more}",
                    name(figure),
                    missed(figure, value)
                ),
            )
        }
        (ObstacleKind::MissesSlo, _) => ("meets the SLO", String::new()),
        (ObstacleKind::Overload, _) => {
            let completed = 100.0 * (1.0 - obstacle.distance);
            let doubt = if obstacle.may_be_stall { "; a longer run.duration would rule out stalls" } else { "" };
            ("carries the load", format!(", which completes {completed:.0} % of it{doubt}"))
        }
        (ObstacleKind::Failure, _) if slo.is_some() && obstacle.missed_conditions == 0 => {
            if slo.is_some_and(|slo| slo.allowing(obstacle).is_some()) {
                let better = best.better.as_ref().map(|it| format!("; {} meets them too", alternative(it)));
                return format!(
                    "{nearest} is the best if you accept that it {doubt}: it meets the conditions of the SLO{values}{}",
                    better.unwrap_or_default()
                );
            }
            return format!("{nearest} meets the conditions of the SLO{values}, but is ruled out ({doubt})");
        }
        _ if !best.has_effect => return format!("every setting fails ({doubt})"),
        _ => ("is free of problems", format!(" ({doubt}){values}")),
    };
    let which = if best.has_passed_over { " that is free of problems" } else { "" };
    format!("no setting{which} {claim}; the nearest is {nearest}{why}")
}

/// Returns the value of each metric with the best settings, or its range under several conditions, each after the words that name it.
fn value_texts(best: &Best) -> Vec<(String, String)> {
    let single = best
        .values
        .iter()
        .map(|(Metric(figure), value)| (named(*figure, value), amount_with_interval(*figure, value) + side(value)));
    let ranges = best.extremes.iter().map(|(Metric(figure), ends)| {
        // If all settings tie, the conditions are what a reader wants to compare.
        let [low, high] = ends.each_ref().map(|end| amount(*figure, end) + side(end));
        let text = if *figure == best.metric.0 && !best.has_effect && low != high {
            format!("from {low} at {} to {high} at {}", ends[0].name, ends[1].name)
        } else {
            range(*figure, ends)
        };
        (named(*figure, &ends[1]), text)
    });
    single.chain(ranges).collect()
}

/// Returns the words before the value of a metric.
fn named(figure: Figure, highest: &Value) -> String {
    match highest.extent {
        Some(Extent::NoOutage) => String::new(),
        _ if figure.combine == Combine::Sum && highest.value > 0.0 => format!("total {} ", name(figure)),
        _ => format!("{} ", name(figure)),
    }
}

fn side(value: &Value) -> &'static str {
    if value.extent == Some(Extent::LargeSide) { " on the large side of the partition" } else { "" }
}

fn range(figure: Figure, ends: &[Value; 2]) -> String {
    // The rate within an SLO is a range already, of which the lower end was measured.
    let text =
        |end: &Value| if end.is_bracket { with_unit(figure, end.value) } else { amount(figure, end) } + side(end);
    let is_from_none = ends[0].extent == Some(Extent::NoOutage) && ends[1].extent != ends[0].extent;
    format!("{}{}", if is_from_none { "from " } else { "" }, distinct(ends.iter().map(text)).join(" to "))
}

/// Returns words such as `, with p99 3.10 ms and errors 0`; none without values.
fn with(values: &[(String, String)]) -> String {
    let texts: Vec<String> = values.iter().map(|(name, text)| format!("{name}{text}")).collect();
    if texts.is_empty() { String::new() } else { format!(", with {}", joined(&texts, "and")) }
}

fn largest_effect(span: &Span, is_measured: bool) -> String {
    let figure = span.metric.0;
    let metric = format!("{} {}", name(figure), span.part).trim_end().to_owned();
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
    let [best_amount, worst_amount] = [&span.best, worst].map(|value| amount(figure, value));
    let ratio = span.ratio.filter(|&ratio| has_telling_ratios(figure) && distance(ratio, false) != "0");
    let [mut best_name, worst_name] = [&span.best, worst].map(|value| quoted(&value.name));
    if verdict.differs() && ratio.is_some() && span.tied.len() < MAX_NAMES {
        best_name =
            joined(&[best_name].into_iter().chain(span.tied.iter().map(|name| quoted(name))).collect::<Vec<_>>(), "or");
    }
    let contrast = match ratio {
        Some(ratio) => {
            let evidence = match span.interval {
                Some(interval) if verdict.differs() => interval_text(ratio, interval),
                _ => String::new(),
            };
            format!("{metric} is {}{evidence} with {worst_name} than with {best_name}", size(ratio))
        }
        None => format!("{metric} is {worst_amount} with {worst_name}, and {best_amount} with {best_name}"),
    };
    let otherwise = if clauses.is_empty() || !failing_at.is_empty() { "" } else { "otherwise " };
    clauses.push(match verdict {
        Verdict::Higher | Verdict::Lower => format!("{otherwise}{contrast}"),
        Verdict::Same => format!("{otherwise}no effect on {metric}{}", within(span.within)),
        Verdict::TooNoisy => format!("{otherwise}too noisy to tell: {contrast}"),
        Verdict::Unknown => format!("{otherwise}lower bounds cannot tell: {contrast}"),
    });
    let is_without_cases = figure.combine == Combine::Sum && worst.value == 0.0 && span.failing.is_empty();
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

pub(in crate::analysis::answer) fn some_of(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMES) {
        Some((first, more @ [_, _, ..])) => format!("{} and {} more", first.join(", "), more.len()),
        _ => joined(names, "and"),
    }
}

fn within(share: f64) -> String {
    if share > 0.0 { format!(" within {}", percent_text(share)) } else { String::new() }
}

/// Returns false for shares and counts of violations, whose values say more than their ratios.
fn has_telling_ratios(figure: Figure) -> bool {
    !figure.is_share() && figure.combine != Combine::Sum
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

pub(in crate::analysis::answer) fn is_multiple(ratio: f64) -> bool {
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
