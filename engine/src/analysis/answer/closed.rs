//! Answers for closed loops: the highest throughput.

use super::cases::{self, Axis, Difference, NOISE, Point, amount, difference, extent, having, led_alike, lossiest};
use super::words::{and, by_axis, doubts_about_echo, name, percent, place, spread, tie, time, times, with};
use crate::analysis::lists::listed;
use crate::text::thousands;

/// Returns the answer about the first axis, then a line for each other axis around the best point.
pub(super) fn answer(cases: &[&Point<'_>], axes: &[Axis]) -> Vec<String> {
    let lossiest = lossiest(cases, axes);
    let Some(best) = fastest(&lossiest) else { return Vec::new() };
    let Some((asked, others)) = axes.split_first() else { return vec![alone(best)] };
    let mut lines = match asked.name.as_str() {
        "durability" | "placement" => price(cases, axes, asked),
        _ if asked.is_quantity() => vec![scale(best, cases, axes, asked)],
        _ => vec![contest(&lossiest, axes, asked)],
    };
    if let Some(limit) = limit_of_bytes(best, cases, axes) {
        let is_asked = axes.iter().all(|axis| axis.name == "payload" || axis.name == "protocol");
        lines.insert(usize::from(!is_asked), limit);
    }
    let rate = |case: &Point<'_>| Some(thousands(case.rate()));
    lines.extend(others.iter().filter_map(|axis| by_axis("Commands/s", axis, &along(best, cases, axes, axis), rate)));
    lines.truncate(3);
    lines.extend(floor(best));
    lines
}

fn throughput(case: &Point<'_>) -> Vec<f64> {
    case.each(|run| Some(run.completed_per_s))
}

pub(super) fn fastest<'c, 'a>(cases: &[&'c Point<'a>]) -> Option<&'c Point<'a>> {
    cases.iter().copied().max_by(|a, b| a.rate().total_cmp(&b.rate()))
}

/// Describes the only point.
fn alone(case: &Point<'_>) -> String {
    let rates = throughput(case);
    let p50 = case.p50().map(|ns| format!(", with a p50 of {}", time(ns))).unwrap_or_default();
    format!("{} carries {} commands/s{}{p50}.", case.subject(), thousands(case.rate()), spread(&rates))
}

/// Ranks the values of an axis, each at its best point.
fn contest(cases: &[&Point<'_>], axes: &[Axis], asked: &Axis) -> String {
    let alike = led_alike(cases, asked);
    let of_value = |value: &String| fastest(&having(alike.as_deref().unwrap_or(cases), &asked.name, value));
    let mut ranked: Vec<&Point<'_>> = asked.values.iter().filter_map(of_value).collect();
    ranked.sort_by(|a, b| b.rate().total_cmp(&a.rate()));
    let title = |case: &Point<'_>| name(&asked.name, case.at(&asked.name));
    let Some(first) = ranked.first().copied() else { return "No command was answered.".into() };
    if alike.is_none() {
        let figure = |case: &&Point<'_>| {
            format!("{} {} commands/s{}", title(case), thousands(case.rate()), place(case, axes, &[&asked.name]))
        };
        let all: Vec<String> = ranked.iter().map(figure).collect();
        return format!("Chance gave them other leaders, so they do not compare: {}; set cluster.leader.", and(&all));
    }
    let rates = throughput(first);
    // Points between two that tie count as tied too.
    let last_tied = ranked.iter().rposition(|case| difference(&rates, &throughput(case)) != Difference::Clear);
    let (level, behind) = ranked.split_at(last_tied.unwrap_or_default() + 1);
    let at = |case: &Point<'_>| place(case, axes, &[&asked.name]);
    if level.len() == 1 {
        let ratios: Vec<String> = behind
            .iter()
            .take(3)
            .map(|case| format!("{} {}", times(first.rate() / case.rate()), title(case)))
            .collect();
        let ratios = if ratios.is_empty() { String::new() } else { format!(", {}", and(&ratios)) };
        let (carried, spread) = (thousands(first.rate()), spread(&rates));
        return format!("{} is fastest: {carried} commands/s{spread}{}{ratios}.", title(first), at(first));
    }
    // Each value is listed with its own throughput.
    let carried: Vec<String> = level.iter().map(|case| thousands(case.rate())).collect();
    let is_one_place = level.iter().all(|case| at(case) == at(first));
    let at = if is_one_place { at(first) } else { String::new() };
    let behind = listed(behind, |case| format!("; {} {}", title(case), thousands(case.rate())), "");
    let width = |case: &&Point<'_>| {
        let [low, high] = extent(&throughput(case));
        (high - low) / case.rate()
    };
    let widest = level.iter().max_by(|a, b| width(a).total_cmp(&width(b)));
    let spread = widest.map(|case| spread(&throughput(case))).unwrap_or_default();
    format!("{}: {} commands/s{spread}{at}{behind}.", tie(level, asked), and(&carried))
}

/// Describes what each other value of an axis costs compared with the first, in the setting with the highest throughput.
fn price(cases: &[&Point<'_>], axes: &[Axis], asked: &Axis) -> Vec<String> {
    let base = &asked.values[0];
    let with_value = |free: &Point<'_>, value: &str| {
        cases.iter().copied().find(|case| case.at(&asked.name) == value && case.matches(free, axes, &[&asked.name]))
    };
    let is_whole = |free: &&Point<'_>| asked.values.iter().all(|value| with_value(free, value).is_some());
    let bases: Vec<&Point<'_>> = having(cases, &asked.name, base).into_iter().filter(is_whole).collect();
    let Some(free) = fastest(&bases) else { return vec![contest(cases, axes, asked)] };
    let cost = |value: &String| {
        let paid = with_value(free, value)?;
        let share = 1.0 - paid.rate() / free.rate();
        let delay = paid.p50()? - free.p50()?;
        let title = name(&asked.name, value);
        Some(if difference(&throughput(free), &throughput(paid)) != Difference::Clear {
            format!("{title} costs no throughput that these runs can tell")
        } else if share < 0.0 {
            format!("{title} costs nothing: it carries {} {base}", times(1.0 - share))
        } else if delay > 0.0 {
            format!("{title} costs {} of throughput and {} of p50", percent(share), time(delay))
        } else {
            format!("{title} costs {} of throughput", percent(share))
        })
    };
    let mut costs = asked.values[1..].iter().rev().filter_map(cost);
    let at = place(free, axes, &[&asked.name, "protocol"]);
    let protocol = free.subject();
    let carried = format!("{protocol} carries {} commands/s {}{at}", thousands(free.rate()), with(&asked.name, base));
    let mut lines = vec![match costs.next() {
        Some(cost) => format!("{cost}; {carried}."),
        None => format!("{carried}."),
    }];
    lines.extend(costs.map(|cost| format!("{cost}.")));
    let dearest = asked.values.last().map(String::as_str).unwrap_or_default();
    let share = |free: &&Point<'_>| Some(1.0 - with_value(free, dearest)?.rate() / free.rate());
    let mut shares: Vec<f64> = bases.iter().filter_map(share).collect();
    shares.sort_by(f64::total_cmp);
    if let [least, .., most] = shares[..] {
        let title = name(&asked.name, dearest);
        let (least, most) = (percent(least.max(0.0)), percent(most.max(0.0)));
        let count = shares.len();
        lines.push(format!("Over all {count} settings, {title} costs between {least} and {most} of throughput."));
    }
    lines
}

/// Describes how throughput depends on a quantity, and where the gain ends.
fn scale(best: &Point<'_>, cases: &[&Point<'_>], axes: &[Axis], asked: &Axis) -> String {
    let line = along(best, cases, axes, asked);
    let [first, .., last] = &line[..] else { return alone(best) };
    let is_near = |case: &&&Point<'_>| {
        case.rate() > (1.0 - NOISE) * best.rate() || difference(&throughput(best), &throughput(case)) == Difference::Tie
    };
    let near: Vec<usize> = line.iter().enumerate().filter(|(_, case)| is_near(case)).map(|(place, _)| place).collect();
    let (from, to) = (near.first().copied().unwrap_or_default(), near.last().copied().unwrap_or_default());
    let with = |case: &Point<'_>| with(&asked.name, case.at(&asked.name));
    let protocol = best.subject();
    let carried = |case: &Point<'_>| format!("{} commands/s{}", thousands(case.rate()), spread(&throughput(case)));
    let (end, less) = (line.len() - 1, |case: &Point<'_>| percent(1.0 - case.rate() / best.rate()));
    let [with_first, with_last] = [first, last].map(|case| with(case));
    if from == 0 && to == end {
        return format!("{protocol} carries about {} {with_first} and {with_last} alike.", carried(best));
    }
    let carries = format!("{protocol} carries {} {}", carried(line[from]), with(line[from]));
    if from == 0 {
        let flat =
            if to > 0 { format!(", less than 10 % less up to {}", line[to].at(&asked.name)) } else { String::new() };
        return format!("{carries}{flat}, and {} less {with_last}.", less(last));
    }
    let gain = times(line[from].rate() / first.rate());
    let rest = match to {
        _ if from == end => "the gain has not ended there".to_owned(),
        _ if to == end => "more gains less than 10 %".to_owned(),
        _ => format!("{} less {with_last}", less(last)),
    };
    format!("{carries}, {gain} what it does {with_first}; {rest}.")
}

/// Names the payload from which bytes take more time than commands do, if payloads vary.
///
/// The model is a fixed time for each command plus a time for each byte, fitted to the smallest and the largest payload.
fn limit_of_bytes(best: &Point<'_>, cases: &[&Point<'_>], axes: &[Axis]) -> Option<String> {
    let payloads = axes.iter().find(|axis| axis.name == "payload")?;
    let size = |case: &Point<'_>| amount(case.at("payload"));
    let line = along(best, cases, axes, payloads);
    let [first, .., last] = &line[..] else { return None };
    let [least, most] = [size(first)?, size(last)?];
    let per_byte = (1.0 / last.rate() - 1.0 / first.rate()) / (most - least);
    let fixed = 1.0 / first.rate() - per_byte * least;
    let is_limited = |case: &&&Point<'_>| size(case).is_some_and(|bytes| per_byte * bytes >= fixed);
    let protocol = best.subject();
    Some(match line.iter().find(is_limited) {
        Some(case) => {
            let megabytes = thousands(case.rate() * size(case)? / 1e6);
            let payload = case.at("payload");
            format!("From payloads of {payload} on, bytes limit {protocol}, not commands: {megabytes} MB/s there.")
        }
        None => format!("Commands limit {protocol}, not bytes, up to payloads of {}.", last.at("payload")),
    })
}

/// Returns the points that differ from `best` only on this axis, sorted by their values.
fn along<'c, 'a>(best: &Point<'a>, cases: &[&'c Point<'a>], axes: &[Axis], axis: &Axis) -> Vec<&'c Point<'a>> {
    cases::along(best, cases, axes, axis, |a, b| a.rate().total_cmp(&b.rate()))
}

/// Compares the best point with `echo`, a server without replication.
fn floor(best: &Point<'_>) -> Option<String> {
    let ratio = best.median(|run| run.floor.as_ref()?.echo_throughput_ratio)?;
    let (subject, share, doubts) = (best.subject(), percent(ratio), doubts_about_echo(best));
    Some(format!("{subject} carries {share} of what one server does that replicates nothing (echo){doubts}."))
}
