//! Answers for failure detection: periods until a crash is known, false alarms, and messages.

use super::cases::{Axis, Case, along, axes};
use super::words::{by_axis, count, figure, percent, place, with};
use crate::results::{Detection, DetectionResult};

type Point<'a> = Case<'a, DetectionResult>;

/// Axes of conditions that cause false alarms.
const HARMS: [&str; 6] = ["loss", "delay", "jitter", "reorder", "slow_nodes", "slow_by"];

/// Describes the point with the last value of each axis, and then its neighbours. False alarms come first if their causes
/// vary.
pub(super) fn answer(cases: &[Point<'_>]) -> Vec<String> {
    let all: Vec<&Point<'_>> = cases.iter().collect();
    let axes = axes(&all);
    let ranks = |case: &&Point<'_>| -> Vec<_> {
        axes.iter().map(|axis| axis.values.iter().position(|value| value == case.at(&axis.name))).collect()
    };
    let Some(last) = cases.iter().max_by_key(ranks) else { return Vec::new() };
    let place = place(last, &axes, &[]);
    let lines: Vec<(&Axis, Vec<&Point<'_>>)> =
        axes.iter().map(|axis| (axis, along(last, &all, &axes, axis, |_, _| std::cmp::Ordering::Equal))).collect();
    if axes.iter().any(|axis| HARMS.contains(&axis.name.as_str())) {
        return [errors(last, &place)].into_iter().chain(errors_instead(&lines)).chain([times(last, "")]).collect();
    }
    let mut answer = vec![times(last, &place)];
    if cases.iter().any(|case| mean(case, |it| Some(it.false_alarms.mean)) > Some(0.0)) {
        answer.push([errors(last, "")].into_iter().chain(errors_instead(&lines)).collect::<Vec<_>>().join(" "));
    }
    for (axis, line) in &lines {
        for (title, of) in BY_AXIS {
            answer.extend(by_axis(title, axis, line, |case| mean(case, of).map(figure)));
        }
    }
    answer
}

type Figure = fn(&Detection) -> Option<f64>;

const FIRST: Figure = |detection| Some(detection.first_detection?.mean);
const ALL_KNOW: Figure = |detection| Some(detection.all_know?.mean);
const MESSAGES: Figure = |detection| Some(detection.messages.mean);
const BY_AXIS: [(&str, Figure); 3] = [
    ("Messages a node and period", MESSAGES),
    ("Periods until the first detection", FIRST),
    ("Periods until all know", ALL_KNOW),
];

fn mean(case: &Point<'_>, of: Figure) -> Option<f64> {
    case.median(|run| of(&run.detection))
}

fn times(case: &Point<'_>, place: &str) -> String {
    let load = format!("a node sends {} a period", count(mean(case, MESSAGES).unwrap_or_default(), "message"));
    let Some(first) = mean(case, FIRST) else { return format!("No crash of a member was detected{place}; {load}.") };
    let first = match mean(case, |it| it.first_detection?.half_interval).filter(|&half| half >= 0.005) {
        Some(half) => format!("{first:.2} \u{b1}{half:.2} periods"),
        None => count(first, "period"),
    };
    let theory = mean(case, |it| it.first_detection_theory).map(|periods| format!(" (theory: {})", figure(periods)));
    let known = mean(case, |it| Some(1.0 - it.unfinished as f64 / it.crashes as f64)).unwrap_or_default();
    let all = match mean(case, ALL_KNOW).map(figure) {
        None => "not known to all by the end".into(),
        Some(periods) if known < 1.0 => format!("in {} of the cases known to all after {periods}", percent(known)),
        Some(periods) => format!("known to all after {periods}"),
    };
    format!("A crash{place} is first detected after {first}{} and {all}; {load}.", theory.unwrap_or_default())
}

/// Returns the shares of false alarms and of false deaths, in percent.
fn shares(case: &Point<'_>) -> [String; 2] {
    let figures: [Figure; 2] = [|it| Some(it.false_alarms.mean), |it| Some(it.false_deaths.mean)];
    figures.map(|of| percent(mean(case, of).unwrap_or_default()))
}

fn errors(case: &Point<'_>, place: &str) -> String {
    let [alarms, deaths] = shares(case);
    format!("{alarms} of the probes are false alarms, and {deaths} of the nodes are falsely declared dead{place}.")
}

/// Lists the same two shares for the first value of each axis.
fn errors_instead(lines: &[(&Axis, Vec<&Point<'_>>)]) -> Option<String> {
    let first = |(axis, line): &(&Axis, Vec<&Point<'_>>)| {
        let [first, _, ..] = line[..] else { return None };
        Some(format!("{}: {}", with(&axis.name, first.at(&axis.name)), shares(first).join(" and ")))
    };
    let others: Vec<String> = lines.iter().filter_map(first).collect();
    (!others.is_empty()).then(|| format!("Instead {}.", others.join("; ")))
}
