//! The values of a metric in words, and as a table.

use quorumbench_harness::figures::{Figure, Scale};
use quorumbench_harness::text::terminal::visible;
use quorumbench_harness::text::{NONE, joined, percent_text};

use super::capitalized;
use crate::analysis::answer::findings::{Extent, Value, ValueRow, Values};
use crate::analysis::lines::{Entry, Line, Role};
use crate::analysis::lists::{distinct, listed};
use crate::analysis::max_throughput::MAX_THROUGHPUT;
use crate::analysis::places::axis_text;
use crate::analysis::points::setting_text;

pub(super) fn line(values: &Values) -> Line {
    let figure = values.metric.0;
    let all = || values.rows.iter().flat_map(|row| &row.values);
    let is_plain = figure.percentile().is_some()
        || ["throughput", "no-service", "mean", MAX_THROUGHPUT.name].contains(&figure.name);
    let mut notes = Vec::from_iter((!is_plain).then(|| figure.definition.to_owned()));
    let mut fixed = values.fixed.clone();
    if let [row] = &values.rows[..] {
        fixed.0.extend(row.at.0.iter().cloned());
    }
    notes.extend((!fixed.is_empty()).then(|| format!("at {fixed}")));
    let doubts = distinct(all().flat_map(|value| &value.doubts));
    notes.extend((!doubts.is_empty()).then(|| format!("* {}", joined(&doubts, "or"))));
    let label = capitalized(format!("{} {}", name(figure), values.part).trim_end());

    if let [row] = &values.rows[..] {
        notes.insert(0, row_text(values, row));
        let entry = Entry::main(notes.join("; "));
        return Line { is_detail: !values.is_main, ..Line::new(&label, [entry]) };
    }
    let notes = (!notes.is_empty()).then(|| Entry::main(notes.join("; ")));
    let rows = values.rows.iter().map(|row| Entry::new(Role::Row, row_text(values, row)).about(&row.at.to_string()));
    Line { table: table(values), is_detail: !values.is_main, ..Line::new(&label, notes.into_iter().chain(rows)) }
}

/// Returns the name of a metric in a sentence.
pub(super) fn name(figure: Figure) -> &'static str {
    if figure.name == MAX_THROUGHPUT.name { "max throughput" } else { figure.label() }
}

pub(super) const fn best_end(figure: Figure) -> &'static str {
    if figure.more_is_better { "highest" } else { "lowest" }
}

pub(super) fn with_unit(figure: Figure, value: f64) -> String {
    if figure.scale == Scale::PerSecond { figure.short_text(value) + "/s" } else { figure.text(value) }
}

/// Formats a value with its unit, such as `at least 1,000/s`.
pub(super) fn amount(figure: Figure, value: &Value) -> String {
    let text = |value| with_unit(figure, value);
    match value.interval {
        _ if !value.value.is_finite() => "never".into(),
        _ if value.is_lower_bound => format!("at least {}", text(value.value)),
        Some([low, high]) if value.is_bracket => format!("{} to {}", figure.short_text(low), text(high)),
        _ => text(value.value),
    }
}

fn row_text(values: &Values, row: &ValueRow) -> String {
    // A name such as `rumor k=2` would run into its value.
    let has_long_names = row.values.iter().any(|value| value.name.contains('='));
    let text = |(index, value): (usize, &Value)| {
        let (amount, mut notes) = cell(values.metric.0, value);
        if values.is_quantity || has_long_names {
            notes.insert(0, title(values, index, &value.name));
            return with_notes(&amount, &notes);
        }
        with_notes(format!("{} {amount}", value.name).trim_start(), &notes)
    };
    listed(row.values.iter().enumerate(), text, ", ")
}

/// Returns the name of a value, and for the first of some amounts also their axis.
fn title(values: &Values, index: usize, name: &str) -> String {
    if index == 0 && values.is_quantity { format!("{}={name}", axis_text(&values.by[0])) } else { name.into() }
}

/// Returns a table with a column for each name; or, if that is narrower, with a row for each.
fn table(values: &Values) -> Vec<Vec<String>> {
    let axes = distinct(values.rows.iter().flat_map(|row| &row.at.0).map(|(axis, _)| axis));
    let names = distinct(values.rows.iter().flat_map(|row| &row.values).map(|value| &value.name));
    let text = |row: &ValueRow, name: &String| {
        row.values
            .iter()
            .find(|value| value.name == *name)
            .map_or_else(|| NONE.into(), |it| with_notes(&cell(values.metric.0, it).0, extent(it).as_slice()))
    };
    let titles = names.iter().enumerate().map(|(index, name)| title(values, index, name));
    let mut wide = vec![axes.iter().map(|axis| axis_text(axis).to_owned()).chain(titles).collect::<Vec<_>>()];
    for row in &values.rows {
        let setting = |axis: &String| {
            row.at.0.iter().find(|it| it.0 == *axis).map_or_else(|| NONE.into(), |it| setting_text(axis, &it.1))
        };
        wide.push(axes.iter().map(setting).chain(names.iter().map(|name| text(row, name))).collect());
    }
    let by = listed(&values.by, |axis| axis_text(axis).to_owned(), "+");
    let mut tall = vec![[by].into_iter().chain(values.rows.iter().map(|row| row.at.to_string())).collect::<Vec<_>>()];
    for name in &names {
        tall.push([name.clone()].into_iter().chain(values.rows.iter().map(|row| text(row, name))).collect());
    }
    let width = |table: &[Vec<String>]| table.iter().map(|row| row.join("  ").chars().count()).max();
    let table = if width(&wide) > Some(MAX_WIDE) && width(&tall) < width(&wide) { tall } else { wide };
    table.iter().map(|row| row.iter().map(|text| visible(text)).collect()).collect()
}

/// The width, in characters, up to which the compared values are columns.
const MAX_WIDE: usize = 56;

/// Returns a value with its marks, and the notes that go with it.
fn cell(figure: Figure, value: &Value) -> (String, Vec<String>) {
    let mut text = amount(figure, value);
    // Other metrics have their intervals in the tables of results, and a max throughput is in none of those.
    if let Some([low, high]) = value.interval.filter(|_| figure.name == MAX_THROUGHPUT.name && !value.is_bracket) {
        text = format!("{text} \u{b1}{}", percent_text((high / value.value - 1.0).max(1.0 - low / value.value)));
    }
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
        Extent::NoOutage => "no outage",
        Extent::Writes => "writes only",
        Extent::LargeSide => "large side",
    };
    Some(text.into())
}

fn with_notes(text: &str, notes: &[String]) -> String {
    if notes.is_empty() { text.into() } else { format!("{text} ({})", notes.join("; ")) }
}
