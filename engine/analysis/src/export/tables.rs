//! Export as comma-separated values (RFC 4180).

use quorumbench_harness::results::{Coordinates, StoredRun};
use serde_json::Value as Json;

use super::document::{ExportFile, Labels, Summary, summaries};
use quorumbench_config::spec::metrics::{Metric, Unit};

/// Returns the long form: a line for each point, repetition and metric, with a column for each axis that varies in
/// any run.
pub(super) fn csv(runs: &[StoredRun], metrics: &[Metric]) -> Vec<ExportFile> {
    let axes = axes_of(runs);
    let ends = ["repetition", "metric", "value", "unit"];
    let mut table = vec![head(&axes, &ends)];
    for run in runs {
        for (point, lines) in &run.points {
            let beginning = beginning(run, point, &axes);
            for (number, line) in lines.iter().enumerate() {
                let repetition = line.get("repetition").and_then(Json::as_u64).unwrap_or(number as u64).to_string();
                for (metric, value) in metrics.iter().filter_map(|metric| Some((metric, metric.of(line)?))) {
                    let ends = [&repetition, metric.name, &value.to_string(), metric.unit.name()];
                    table.push(beginning.iter().map(String::as_str).chain(ends).map(str::to_owned).collect());
                }
            }
        }
    }
    documents(&table)
}

/// Returns the wide form for spreadsheets: a line for each point, with a column for each metric. No
/// file if there are no figures.
pub fn wide(runs: &[StoredRun]) -> Vec<ExportFile> {
    wide_of(runs, &Metric::all().collect::<Vec<_>>())
}

pub(super) fn wide_of(runs: &[StoredRun], metrics: &[Metric]) -> Vec<ExportFile> {
    let axes = axes_of(runs);
    let rows = runs.iter().flat_map(|run| run.points.iter().map(move |(point, lines)| (run, point, lines)));
    let rows: Vec<(Vec<String>, usize, Vec<Summary>)> = rows
        .map(|(run, point, lines)| (beginning(run, point, &axes), lines.len(), summaries(lines, metrics)))
        .filter(|(.., summaries)| !summaries.is_empty())
        .collect();
    let has = |metric: &Metric| rows.iter().any(|(.., summaries)| summaries.iter().any(|each| each.metric == *metric));
    let metrics: Vec<Metric> = metrics.iter().copied().filter(has).collect();
    let columns: Vec<String> = metrics.iter().map(|&metric| column(metric)).collect();
    let ends: Vec<&str> = std::iter::once("repetitions").chain(columns.iter().map(String::as_str)).collect();
    let mut table = vec![head(&axes, &ends)];
    for (beginning, repetitions, summaries) in rows {
        let value = |metric: &Metric| {
            let summary = summaries.iter().find(|summary| summary.metric == *metric);
            summary.map_or_else(String::new, |summary| summary.value.to_string())
        };
        let values = metrics.iter().map(value);
        table.push(beginning.into_iter().chain([repetitions.to_string()]).chain(values).collect());
    }
    documents(&table)
}

/// Returns the axes that vary in any run.
fn axes_of(runs: &[StoredRun]) -> Vec<&str> {
    let axes: std::collections::BTreeSet<&str> = runs.iter().flat_map(|run| Labels::of([run]).varied).collect();
    axes.into_iter().collect()
}

fn head(axes: &[&str], ends: &[&str]) -> Vec<String> {
    let axes = axes.iter().map(|axis| as_text(axis));
    let [begins, ends] = [&["run", "name", "commit"][..], ends].map(|names| names.iter().map(|&name| name.to_owned()));
    begins.chain(axes).chain(ends).collect()
}

/// Returns the first cells of a point's lines: its run and its coordinates.
fn beginning(run: &StoredRun, point: &Coordinates, axes: &[&str]) -> Vec<String> {
    let folder = run.path.file_name().unwrap_or_default().to_string_lossy();
    let coordinates = axes.iter().map(|axis| point.get(*axis).map_or("", String::as_str));
    [&*folder, run.name(), &run.commit].into_iter().chain(coordinates).map(as_text).collect()
}

/// Returns a metric's name with its unit, since the wide form has no column for units.
fn column(metric: Metric) -> String {
    let unit = match metric.unit {
        Unit::PerSecond => "_per_s",
        Unit::Nanoseconds => "_ns",
        Unit::Number => "",
    };
    format!("{}{unit}", metric.name)
}

/// Returns a text that spreadsheets do not evaluate: an apostrophe precedes any that would begin a formula.
pub(super) fn as_text(text: &str) -> String {
    let is_number = text.parse::<f64>().is_ok();
    let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r', '\n']);
    if is_formula && !is_number { format!("'{text}") } else { text.to_owned() }
}

fn documents(table: &[Vec<String>]) -> Vec<ExportFile> {
    if table.len() > 1 { vec![ExportFile::new("run.csv", csv_text(table))] } else { Vec::new() }
}

pub(super) fn csv_text(table: &[Vec<String>]) -> String {
    let mut writer = csv::Writer::from_writer(Vec::new());
    table
        .iter()
        .for_each(|row| writer.write_record(row).expect("writing to a Vec cannot fail, and rows are equally long"));
    String::from_utf8(writer.into_inner().expect("writing to a Vec cannot fail")).expect("fields are UTF-8")
}
