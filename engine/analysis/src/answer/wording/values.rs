//! The values of the metrics as a table, and in words.

use quorumbench_config::spec::metrics::{Combine, Metric, Scale};
use quorumbench_config::text::terminal::visible;
use quorumbench_config::text::{NONE, joined, percent_text, time_text};
use quorumbench_node::measure::MIN_WAIT_NS;

use super::capitalized;
use crate::answer::findings::{Extent, Findings, Value, ValueRow, Values};
use crate::estimate::reach;
use crate::lines::{Entry, Line, Role};
use crate::lists::{distinct, grouped, listed};
use crate::max_throughput::{MAX_THROUGHPUT, SLO_RATE};
use crate::places::axis_text;
use crate::points::{LED_BY, setting_text};

/// Returns the tables, each with a row for each candidate and a column for each metric, and then the same values as text. Only the
/// first table is no detail. Metrics whose rows are other things, such as regions, have another.
pub(super) fn lines(findings: &Findings) -> Vec<Line> {
    let (mut lines, mut texts) = (Vec::new(), Vec::new());
    for (_, alike) in grouped(&findings.metrics, |values| key_titles(values)) {
        let is_aside = |values: &Values| values.is_main && values.rows.len() == 1;
        let is_inline = !lines.is_empty() && alike.iter().all(|values| is_aside(values));
        texts.extend(alike.iter().map(|values| as_text(values, if is_inline { Role::Main } else { Role::Row })));
        if !is_inline {
            lines.push(Line { is_detail: !lines.is_empty(), ..table(&alike, findings) });
        }
    }
    lines.extend(texts);
    lines
}

fn as_text(values: &Values, role: Role) -> Line {
    let key = |row: &ValueRow| if values.rows.len() > 1 { row.at.to_string() } else { String::new() };
    let rows = values.rows.iter().map(|row| Entry::new(role, row_text(values, row)).about(&key(row)));
    let notes = notes(&[values]).into_iter().chain(definition(values.metric.0).map(str::to_owned));
    Line::new(&capitalized(&title(values)), rows.chain(notes.map(|note| Entry::new(role, note))))
}

fn title(values: &Values) -> String {
    format!("{} {}", name(values.metric.0), values.part).trim_end().to_owned()
}

/// Returns the settings that all rows share, and the meaning of the mark on their values.
fn notes(metrics: &[&Values]) -> Vec<String> {
    let has_one_row = metrics.iter().all(|values| values.rows.len() == 1);
    let shared = |values: &&Values| {
        let mut fixed = values.fixed.clone();
        if let ([row], true) = (&values.rows[..], has_one_row) {
            fixed.0.extend(row.at.0.iter().cloned());
        }
        (!fixed.is_empty()).then(|| format!("at {fixed}"))
    };
    let mut notes = distinct(metrics.iter().filter_map(shared));
    let values = metrics.iter().flat_map(|values| &values.rows).flat_map(|row| &row.values);
    let doubts = distinct(values.flat_map(|value| &value.doubts));
    notes.extend((!doubts.is_empty()).then(|| format!("* {}", joined(&doubts, "or"))));
    notes
}

/// Returns the definition of a metric that not everyone knows.
fn definition(metric: Metric) -> Option<&'static str> {
    let is_plain = metric.percentile().is_some()
        || ["throughput", "no-service", "mean", MAX_THROUGHPUT.name, SLO_RATE.name].contains(&metric.name);
    (!is_plain).then_some(metric.definition)
}

/// Returns the axes that name the rows of a table, and last the compared ones together.
fn key_titles(values: &Values) -> (Vec<String>, String) {
    let axes = distinct(values.rows.iter().flat_map(|row| &row.at.0).map(|(axis, _)| axis));
    (axes, listed(values.by.iter().filter(|axis| *axis != LED_BY), |axis| axis_text(axis).to_owned(), "+"))
}

fn table(metrics: &[&Values], findings: &Findings) -> Line {
    let (axes, by) = key_titles(metrics[0]);
    let mut head: Vec<String> = axes.iter().map(|axis| axis_text(axis).to_owned()).collect();
    head.extend((!by.is_empty()).then(|| by.clone()));
    let key_columns = head.len();
    let mut cells = Vec::new();
    for values in metrics {
        let metric = values.metric.0;
        let all = || values.rows.iter().flat_map(|row| row.values.iter().map(move |value| (&row.at, value)));
        let mut add_column = |title: String, text: &dyn Fn(&Value) -> Option<String>| {
            let count = cells.len();
            cells.extend(all().filter_map(|(at, value)| Some(((at, &value.name), head.len(), text(value)?))));
            head.extend((cells.len() > count).then_some(title));
        };
        add_column(title(values), &|value| Some(with_notes(&marked(metric, value), extent(value).as_slice())));
        add_column("theory".into(), &|value| Some(metric.text(value.theory?)));
        add_column("reference".into(), &|value| {
            Some(format!("{} ({})", metric.short_text(value.reference?), gap(value)?))
        });
    }
    let mut table = vec![head];
    for ((at, name), own) in grouped(cells, |cell| cell.0) {
        let setting = |axis: &String| at.0.iter().find(|it| it.0 == *axis).map(|it| setting_text(axis, &it.1));
        let mut row: Vec<String> = axes.iter().map(|axis| setting(axis).unwrap_or_else(|| NONE.into())).collect();
        // A name such as `relays=off` need not repeat its heading.
        row.push(name.strip_prefix(&format!("{by}=")).unwrap_or(name).to_owned());
        row.truncate(key_columns);
        row.resize(table[0].len(), NONE.into());
        own.into_iter().for_each(|(_, column, text)| row[column] = text);
        table.push(row);
    }
    table.iter_mut().flatten().for_each(|text| *text = visible(text));
    let mut notes = notes(metrics);
    let is_repeated = findings.basis.repetitions.is_some_and(|[_, most]| most > 1);
    let explained = |values: &&Values| {
        let metric = values.metric.0;
        let sum = if is_repeated && metric.combine == Combine::Sum { "; the sum of all repetitions" } else { "" };
        Some(format!("{}: {}{sum}", name(metric), definition(metric)?))
    };
    notes.extend(distinct(metrics.iter().filter_map(explained)));
    Line { table, key_columns, ..Line::new("Results", notes.iter().map(Entry::main)) }
}

/// Returns the name of a metric in a sentence.
pub(in crate::answer) fn name(metric: Metric) -> &'static str {
    match metric.name {
        name if name == MAX_THROUGHPUT.name => "max throughput",
        name if name == SLO_RATE.name => "rate within the SLO",
        _ => metric.label(),
    }
}

pub(super) const fn best_end(metric: Metric) -> &'static str {
    if metric.more_is_better { "highest" } else { "lowest" }
}

pub(in crate::answer) fn with_unit(metric: Metric, value: f64) -> String {
    match metric.scale {
        Scale::PerSecond => metric.short_text(value) + "/s",
        _ if metric.is_in_periods => metric.text(value) + " periods",
        _ => metric.text(value),
    }
}

/// Formats a value that misses a condition. A share that must be high is rounded down, or it might seem to meet the condition.
pub(super) fn missed(metric: Metric, value: f64) -> String {
    if metric.is_share() && metric.more_is_better {
        return format!("{} %", (value * 1e5).floor() / 1e3);
    }
    with_unit(metric, value)
}

/// Formats a value with its unit, such as `at least 1,000/s`.
fn amount(metric: Metric, value: &Value) -> String {
    let text = |value| with_unit(metric, value);
    match value.interval {
        _ if !value.value.is_finite() => "never".into(),
        _ if value.extent == Some(Extent::NoOutage) => "no outage".into(),
        None if value.is_bracket => "none".into(),
        _ if value.is_lower_bound => format!("at least {}", text(value.value)),
        Some([low, high]) if value.is_bracket && low < high => {
            format!("{} (fails at {})", text(low), metric.short_text(high))
        }
        _ => text(value.value),
    }
}

/// Returns the same with the interval, such as `2.12 ms ±3 %`. A wide one is given by its ends.
pub(super) fn amount_with_interval(metric: Metric, value: &Value) -> String {
    let text = amount(metric, value);
    let is_plain = value.value.is_finite() && !value.is_lower_bound && !value.is_bracket;
    match value.interval {
        Some(interval) if is_plain && value.extent != Some(Extent::NoOutage) => {
            text + &spread(metric, value.value, interval)
        }
        _ => text,
    }
}

/// Returns words such as ` ±3 %` or ` (1.20 to 8.00)`; none if both ends look like the value.
pub(crate) fn spread(metric: Metric, value: f64, [low, high]: [f64; 2]) -> String {
    let reach = reach(value, [low, high]);
    match [low, high].map(|end| if end.is_finite() { metric.short_text(end) } else { "never".into() }) {
        [low, high] if low == high => String::new(),
        _ if reach <= MAX_SYMMETRIC && !metric.is_share() => format!(" \u{b1}{}", percent_text(reach)),
        [low, high] => {
            let text = metric.short_text(value);
            let unit = text.find(' ').map_or("", |space| &text[space..]);
            let [low, high] = low.strip_suffix(unit).zip(high.strip_suffix(unit)).map_or([&*low, &*high], Into::into);
            format!(" ({low} to {high})")
        }
    }
}

fn row_text(values: &Values, row: &ValueRow) -> String {
    let metric = values.metric.0;
    let are_plain = row.values.iter().all(has_plain_name);
    let text = |value: &Value| {
        let amount = marked(metric, value);
        let text = match &values.by[..] {
            _ if are_plain => format!("{} {amount}", value.name),
            [axis, ..] if values.is_quantity => format!("{}={}: {amount}", axis_text(axis), value.name),
            _ => format!("{}: {amount}", value.name),
        };
        let theory = value.theory.map(|theory| format!("theory {}", metric.text(theory)));
        let reference = gap(value).zip(value.reference);
        let reference = reference.map(|(gap, it)| format!("{gap} against the reference of {}", metric.short_text(it)));
        with_notes(text.trim_start(), &extent(value).into_iter().chain(theory).chain(reference).collect::<Vec<_>>())
    };
    listed(&row.values, text, if are_plain { ", " } else { "; " })
}

/// Returns false for a name such as `rumor k=2`, which would run into its value.
fn has_plain_name(value: &Value) -> bool {
    !value.name.contains(['=', ','])
        && !value.name.ends_with(|c: char| c.is_ascii_digit())
        && !value.name.starts_with(|c: char| c.is_ascii_digit())
}

/// The largest share that is given as plus or minus.
const MAX_SYMMETRIC: f64 = 0.5;

pub(in crate::answer) fn marked(metric: Metric, value: &Value) -> String {
    amount_with_interval(metric, value) + if value.doubts.is_empty() { "" } else { "*" }
}

/// Returns the distance of a value from its reference, such as `+4 %`.
fn gap(value: &Value) -> Option<String> {
    let ratio = Some(value.value / value.reference?).filter(|ratio| ratio.is_finite())?;
    Some(format!("{:+} %", (100.0 * (ratio - 1.0)).round() as i64))
}

fn extent(value: &Value) -> Option<String> {
    let text = match value.extent? {
        // Another setting's outage may be no longer than this.
        Extent::NoOutage if value.value >= MIN_WAIT_NS as f64 => {
            return Some(format!("usual waits: {}", time_text(value.value)));
        }
        Extent::NoOutage => return None,
        Extent::Writes => "writes only",
        Extent::LargeSide => "large side",
    };
    Some(text.into())
}

fn with_notes(text: &str, notes: &[String]) -> String {
    if notes.is_empty() { text.into() } else { format!("{text} ({})", notes.join("; ")) }
}
