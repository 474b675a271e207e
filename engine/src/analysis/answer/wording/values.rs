//! The values of a metric in words, and as a table.

use quorumbench_harness::figures::{Combine, Figure, Scale};
use quorumbench_harness::text::terminal::visible;
use quorumbench_harness::text::{NONE, joined, percent_text, time_text};
use quorumbench_node::measure::MIN_WAIT_NS;

use super::capitalized;
use crate::analysis::answer::findings::{Extent, Findings, Value, ValueRow, Values};
use crate::analysis::estimate::reach;
use crate::analysis::lines::{Entry, Line, Role};
use crate::analysis::lists::{distinct, listed};
use crate::analysis::max_throughput::{MAX_THROUGHPUT, SLO_RATE};
use crate::analysis::places::axis_text;
use crate::analysis::points::setting_text;

pub(super) fn line(values: &Values, findings: &Findings) -> Line {
    let figure = values.metric.0;
    let all = || values.rows.iter().flat_map(|row| &row.values);
    let is_plain = figure.percentile().is_some()
        || ["throughput", "no-service", "mean", MAX_THROUGHPUT.name, SLO_RATE.name].contains(&figure.name);
    let mut notes = Vec::from_iter((!is_plain).then(|| figure.definition.to_owned()));
    let is_repeated = findings.basis.repetitions.is_some_and(|[_, most]| most > 1);
    if is_repeated && figure.combine == Combine::Sum {
        notes.push("the sum of all repetitions".into());
    } else if is_repeated && figure.is_share() && all().any(|it| it.value >= 1.0 && !it.doubts.is_empty()) {
        notes.push("in a typical repetition".into());
    }
    if figure.name == "no-service" && findings.problems.iter().any(|problem| problem.kind == "other_outage") {
        notes.push("without the outages that no fault caused".into());
    }
    let mut fixed = values.fixed.clone();
    if let [row] = &values.rows[..] {
        fixed.0.extend(row.at.0.iter().cloned());
    }
    notes.extend((!fixed.is_empty()).then(|| format!("at {fixed}")));
    let doubts = distinct(all().flat_map(|value| &value.doubts));
    notes.extend((!doubts.is_empty()).then(|| format!("* {}", joined(&doubts, "or"))));
    let label = capitalized(format!("{} {}", name(figure), values.part).trim_end());

    let is_detail = !values.is_main;
    if let ([row], 1) = (&values.rows[..], all().count()) {
        notes.insert(0, row_text(values, row));
        return Line { is_detail, ..Line::new(&label, [Entry::main(notes.join("; "))]) };
    }
    let notes = (!notes.is_empty()).then(|| Entry::main(notes.join("; ")));
    let key = |row: &ValueRow| if values.rows.len() > 1 { row.at.to_string() } else { String::new() };
    let rows = values.rows.iter().map(|row| Entry::new(Role::Row, row_text(values, row)).about(&key(row)));
    let line = Line { is_detail, ..Line::new(&label, rows.chain(notes)) };
    let (table, key_columns) = table(values);
    Line { table, key_columns, is_inline: values.rows.len() == 1 && all().all(has_plain_name), ..line }
}

/// Returns the name of a metric in a sentence.
pub(in crate::analysis::answer) fn name(figure: Figure) -> &'static str {
    match figure.name {
        name if name == MAX_THROUGHPUT.name => "max throughput",
        name if name == SLO_RATE.name => "rate within the SLO",
        _ => figure.label(),
    }
}

pub(super) const fn best_end(figure: Figure) -> &'static str {
    if figure.more_is_better { "highest" } else { "lowest" }
}

pub(in crate::analysis::answer) fn with_unit(figure: Figure, value: f64) -> String {
    match figure.scale {
        Scale::PerSecond => figure.short_text(value) + "/s",
        _ if figure.is_in_periods() => figure.text(value) + " periods",
        _ => figure.text(value),
    }
}

/// Formats a value that misses a condition. A share that must be high is rounded down, or it might seem to meet the condition.
pub(super) fn missed(figure: Figure, value: f64) -> String {
    if figure.is_share() && figure.more_is_better {
        return format!("{} %", (value * 1e5).floor() / 1e3);
    }
    with_unit(figure, value)
}

/// Formats a value with its unit, such as `at least 1,000/s`.
pub(super) fn amount(figure: Figure, value: &Value) -> String {
    let text = |value| with_unit(figure, value);
    match value.interval {
        _ if !value.value.is_finite() => "never".into(),
        _ if value.extent == Some(Extent::NoOutage) => "no outage".into(),
        None if value.is_bracket => "none".into(),
        _ if value.is_lower_bound => format!("at least {}", text(value.value)),
        Some([low, high]) if value.is_bracket && low < high => {
            format!("{} (fails at {})", text(low), figure.short_text(high))
        }
        _ => text(value.value),
    }
}

/// Returns the same with the interval, such as `2.12 ms ±3 %`. A wide one is given by its ends.
pub(super) fn amount_with_interval(figure: Figure, value: &Value) -> String {
    let text = amount(figure, value);
    let is_plain = value.value.is_finite() && !value.is_lower_bound && !value.is_bracket;
    match value.interval {
        Some(interval) if is_plain && value.extent != Some(Extent::NoOutage) => {
            text + &spread(figure, value.value, interval)
        }
        _ => text,
    }
}

/// Returns words such as ` ±3 %` or ` (1.20 to 8.00)`; none if both ends look like the value.
pub(in crate::analysis) fn spread(figure: Figure, value: f64, [low, high]: [f64; 2]) -> String {
    let reach = reach(value, [low, high]);
    match [low, high].map(|end| if end.is_finite() { figure.short_text(end) } else { "never".into() }) {
        [low, high] if low == high => String::new(),
        _ if reach <= MAX_SYMMETRIC && !figure.is_share() => format!(" \u{b1}{}", percent_text(reach)),
        [low, high] => {
            let text = figure.short_text(value);
            let unit = text.find(' ').map_or("", |space| &text[space..]);
            let [low, high] = low.strip_suffix(unit).zip(high.strip_suffix(unit)).map_or([&*low, &*high], Into::into);
            format!(" ({low} to {high})")
        }
    }
}

fn row_text(values: &Values, row: &ValueRow) -> String {
    let are_plain = row.values.iter().all(has_plain_name);
    let text = |value: &Value| {
        let (amount, notes) = cell(values.metric.0, value);
        let text = match &values.by[..] {
            _ if are_plain => format!("{} {amount}", value.name),
            [axis, ..] if values.is_quantity => format!("{}={}: {amount}", axis_text(axis), value.name),
            _ => format!("{}: {amount}", value.name),
        };
        with_notes(text.trim_start(), &notes)
    };
    listed(&row.values, text, if are_plain { ", " } else { "; " })
}

/// Returns false for a name such as `rumor k=2`, which would run into its value.
fn has_plain_name(value: &Value) -> bool {
    !value.name.contains(['=', ','])
        && !value.name.ends_with(|c: char| c.is_ascii_digit())
        && !value.name.starts_with(|c: char| c.is_ascii_digit())
}

/// Returns the name of a value, and for the first of some amounts also their axis.
fn title(values: &Values, index: usize, name: &str) -> String {
    if index == 0 && values.is_quantity { format!("{}={name}", axis_text(&values.by[0])) } else { name.into() }
}

/// Returns a table with a column for each name; or, if that is narrower, with a row for each. The number is that of the columns
/// that name the rows.
fn table(values: &Values) -> (Vec<Vec<String>>, usize) {
    let axes = distinct(values.rows.iter().flat_map(|row| &row.at.0).map(|(axis, _)| axis));
    let names = distinct(values.rows.iter().flat_map(|row| &row.values).map(|value| &value.name));
    let text = |row: &ValueRow, name: &String| {
        let Some(value) = row.values.iter().find(|value| value.name == *name) else { return NONE.to_owned() };
        let (text, notes) = cell(values.metric.0, value);
        // Several columns have no room for theory and references.
        if values.rows.len() == 1 { with_notes(&text, &notes) } else { with_notes(&text, extent(value).as_slice()) }
    };
    let by = listed(&values.by, |axis| axis_text(axis).to_owned(), "+");
    // A name such as `relays=off` need not repeat its heading.
    let prefix = format!("{by}=");
    let short = |name: &String| name.strip_prefix(&prefix).unwrap_or(name).to_owned();
    let (wide, heads) = if let [row] = &values.rows[..] {
        let metric = name(values.metric.0).to_owned();
        let head = [by.clone()].into_iter().chain(names.iter().map(short)).collect();
        (
            vec![head, [metric.clone()].into_iter().chain(names.iter().map(|name| text(row, name))).collect()],
            vec![metric],
        )
    } else {
        let titles = names.iter().enumerate().map(|(index, name)| title(values, index, name));
        let mut wide = vec![axes.iter().map(|axis| axis_text(axis).to_owned()).chain(titles).collect::<Vec<_>>()];
        for row in &values.rows {
            let setting = |axis: &String| {
                row.at.0.iter().find(|it| it.0 == *axis).map_or_else(|| NONE.into(), |it| setting_text(axis, &it.1))
            };
            wide.push(axes.iter().map(setting).chain(names.iter().map(|name| text(row, name))).collect());
        }
        (wide, values.rows.iter().map(|row| row.at.to_string()).collect())
    };
    let mut tall = vec![[by].into_iter().chain(heads).collect::<Vec<_>>()];
    for name in &names {
        tall.push([short(name)].into_iter().chain(values.rows.iter().map(|row| text(row, name))).collect());
    }
    let width = |table: &[Vec<String>]| table.iter().map(|row| row.join("  ").chars().count()).max();
    let keys = wide[0].len() - names.len();
    let (table, keys) =
        if width(&wide) > Some(MAX_WIDE) && width(&tall) < width(&wide) { (tall, 1) } else { (wide, keys) };
    (table.iter().map(|row| row.iter().map(|text| visible(text)).collect()).collect(), keys)
}

/// The width, in characters, up to which the compared values are columns.
const MAX_WIDE: usize = 56;
/// The largest share that is given as plus or minus.
const MAX_SYMMETRIC: f64 = 0.5;

/// Returns a value with its marks, and the notes that go with it.
fn cell(figure: Figure, value: &Value) -> (String, Vec<String>) {
    let mut text = amount_with_interval(figure, value);
    if !value.doubts.is_empty() {
        text.push('*');
    }
    let theory = value.theory.map(|theory| format!("theory {}", figure.text(theory)));
    let reference = value.reference.filter(|_| value.value.is_finite()).map(|reference| {
        let percent = (100.0 * (value.value / reference - 1.0)).round() as i64;
        format!("{percent:+} % against the reference of {}", figure.short_text(reference))
    });
    (text, extent(value).into_iter().chain(theory).chain(reference).collect())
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
