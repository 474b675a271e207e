//! Phrases for coordinates, figures and differences.

use super::cases::{Axis, Case, Point, extent};
use crate::analysis::lists::median;
use crate::analysis::summary::LED_BY;
use crate::text::{digits, thousands, trimmed};

pub(super) use crate::text::short_time_text as time;

/// Largest number of sentences in an answer.
pub(super) const MAX_LINES: usize = 4;

/// Returns the value alone if it is clear without its axis, or else `axis=value`.
pub(super) fn name(axis: &str, value: &str) -> String {
    match axis {
        "protocol" | "transport" | "durability" | "mode" | "style" | "exchange" | "crdt_sync" | "digest"
        | "deletion" | "type" => value.to_owned(),
        "placement" if value == "processes" => "A process for each node".to_owned(),
        _ => format!("{axis}={value}"),
    }
}

/// Returns a text with a capital first letter.
pub(super) fn capitalized(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

/// Returns a noun with its article, `a` or `an`.
pub(super) fn one(noun: &str) -> String {
    let article = if noun.starts_with(['a', 'e', 'i', 'o', 'u']) { "an" } else { "a" };
    format!("{article} {noun}")
}

/// Formats a coordinate, with commas in large numbers.
pub(super) fn value(text: &str) -> String {
    let number = text.parse::<f64>().ok().filter(|number| number.fract() == 0.0);
    number.map_or_else(|| text.to_owned(), thousands)
}

/// Returns a coordinate as a phrase for the end of a sentence, such as `with 3 replicas`.
pub(super) fn with(axis: &str, value: &str) -> String {
    let value = self::value(value);
    match axis {
        "protocol" => format!("by {value}"),
        "transport" => format!("over {value}"),
        "placement" if value == "threads" => "with threads of one process".to_owned(),
        "durability" if value == "none" => "without a log on a disk".to_owned(),
        "commands" => format!("with batches of {value}"),
        "window" => format!("with a window of {value}"),
        "replicas" | "groups" | "proposers" if value == "1" => format!("with 1 {}", axis.trim_end_matches('s')),
        "replicas" | "groups" | "proposers" => format!("with {value} {axis}"),
        "accounts" => format!("with {value} accounts"),
        "cross" if value == "0" => "within one shard".to_owned(),
        "cross" if value == "1" => "over shards".to_owned(),
        "nodes" => format!("among {value} nodes"),
        "payload" => format!("with payloads of {value}"),
        "outstanding" => format!("with {value} commands in flight"),
        "rate" => format!("at {value} commands/s"),
        "election_timeout" => format!("with an election timeout of {value}"),
        "client_timeout" => format!("with a limit of {value}"),
        "sync" => format!("with syncs of {value}"),
        LED_BY => format!("led by {value}"),
        _ => format!("with {axis}={value}"),
    }
}

/// Returns a case's coordinates as phrases for the end of a sentence, without the axes in `but`.
pub(super) fn place<R>(case: &Case<'_, R>, axes: &[Axis], but: &[&str]) -> String {
    let named = axes.iter().filter(|axis| !but.contains(&axis.name.as_str()) && !case.at(&axis.name).is_empty());
    let phrases: Vec<String> = named.map(|axis| with(&axis.name, case.at(&axis.name))).collect();
    // Neighbouring phrases share a preposition.
    let mut text = String::new();
    let mut last = "";
    for phrase in &phrases {
        let (preposition, rest) = phrase.split_once(' ').unwrap_or(("", phrase));
        text += if preposition == last { ", " } else { " " };
        text += if preposition == last { rest } else { phrase };
        last = preposition;
    }
    text
}

/// Returns a case's protocol with its other coordinates.
pub(super) fn title<R>(case: &Case<'_, R>, axes: &[Axis]) -> String {
    format!("{}{}", case.at("protocol"), place(case, axes, &["protocol"]))
}

/// Joins the first few phrases, and counts the others.
pub(super) fn some_of(mut phrases: Vec<String>) -> String {
    const MAX_PHRASES: usize = 6;
    if phrases.len() > MAX_PHRASES {
        let more = phrases.split_off(MAX_PHRASES - 1).len();
        phrases.push(format!("{more} more"));
    }
    and(&phrases)
}

/// Returns the spread of values, such as ` (±3 % over 4 repetitions)`: half of their extent, relative to the median.
/// Empty for a single value.
pub(super) fn spread(values: &[f64]) -> String {
    let Some(middle) = median(values).filter(|&middle| values.len() > 1 && middle > 0.0) else { return String::new() };
    let [low, high] = extent(values);
    format!(" (\u{b1}{:.0} % over {} repetitions)", (high - low) / 2.0 / middle * 100.0, values.len())
}

/// Formats a ratio as `1.3 times`, or as `4 % more than` if it is small.
pub(super) fn times(ratio: f64) -> String {
    match ratio {
        _ if ratio < 1.095 => format!("{:.0} % more than", (ratio - 1.0) * 100.0),
        _ if ratio < 9.95 => format!("{ratio:.1} times"),
        _ => format!("{} times", thousands(ratio)),
    }
}

/// Formats a share of 1 as a percentage.
pub(super) fn percent(share: f64) -> String {
    let value = share * 100.0;
    let text = if value.abs() >= 9.95 || value == 0.0 { format!("{value:.0}") } else { figure(value) };
    format!("{text} %")
}

/// Formats a number with up to three digits, without trailing zeros.
pub(super) fn figure(value: f64) -> String {
    trimmed(&match value.abs() {
        size if size >= 99.95 => thousands(value),
        size if size >= 9.995 => format!("{value:.1}"),
        size if size >= 0.01 => format!("{value:.2}"),
        _ => digits(value),
    })
}

/// Formats a number with its unit, such as `1 round` or `1.5 rounds`.
pub(super) fn count(value: f64, unit: &str) -> String {
    let number = figure(value);
    let plural = if number == "1" { "" } else { "s" };
    format!("{number} {unit}{plural}")
}

/// Joins names, such as `raft, zab and echo`.
pub(super) fn and(names: &[String]) -> String {
    match names {
        [most @ .., last] if !most.is_empty() => format!("{} and {last}", most.join(", ")),
        _ => names.concat(),
    }
}

/// Returns the end of a sentence that compares a point with `echo`; empty unless the figures of `echo` are doubtful.
pub(super) fn doubts_about_echo(case: &Point<'_>) -> &'static str {
    let is_doubtful = case.runs.iter().any(|run| run.floor.as_ref().is_some_and(|floor| floor.echo_doubtful));
    if is_doubtful { ", whose own figures are doubtful" } else { "" }
}

/// Returns the beginning of a sentence about cases without a clear difference, such as `raft and zab tie`.
pub(super) fn tie(cases: &[&Point<'_>], axis: &Axis) -> String {
    let names: Vec<String> = cases.iter().map(|case| name(&axis.name, case.at(&axis.name))).collect();
    let is_untold = cases.iter().any(|case| case.runs.len() < 2);
    let why = if is_untold { "cannot be told apart from one repetition" } else { "tie" };
    format!("{} {why}", and(&names))
}

/// Lists the figure of each case that has it, by their values on an axis.
pub(super) fn by_axis<R>(
    figure: &str,
    axis: &Axis,
    cases: &[&Case<'_, R>],
    of: impl Fn(&Case<'_, R>) -> Option<String>,
) -> Option<String> {
    let figures = cases.iter().filter_map(|case| Some((case.at(&axis.name).to_owned(), of(case)?)));
    by_value(figure, axis, &figures.collect::<Vec<_>>())
}

/// Returns a sentence such as `Commands/s by transport: 412,000 with mem, 200,000 with tcp.`, shortened to a few values.
pub(super) fn by_value(figure: &str, axis: &Axis, figures: &[(String, String)]) -> Option<String> {
    pub(super) const MAX_VALUES: usize = 6;
    let last = figures.len().checked_sub(1).filter(|&last| last > 0)?;
    let step = figures.len().div_ceil(MAX_VALUES);
    let shown = figures.iter().enumerate().filter(|(place, _)| place % step == 0 || *place == last);
    let said: Vec<String> = shown.map(|(_, (at, figure))| format!("{figure} with {}", value(at))).collect();
    let title = match axis.name.as_str() {
        "commands" => "batch size".to_owned(),
        "outstanding" => "commands in flight".to_owned(),
        "reads" => "share of reads".to_owned(),
        name => name.replace('_', " "),
    };
    Some(format!("{figure} by {title}: {}.", said.join(", ")))
}
