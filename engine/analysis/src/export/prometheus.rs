//! Prometheus' text exposition format, version 0.0.4, for the textfile collector of `node_exporter`, which refuses
//! timestamps.

use std::fmt::Write as _;

use quorumbench_harness::results::StoredRun;
use serde_json::Value as Json;

use super::document::{ExportFile, Labels};
use quorumbench_config::spec::metrics::{Metric, Unit};

/// Returns a gauge for each metric, with a sample for each point and repetition, labelled with the axes that vary.
pub(super) fn prometheus(run: &StoredRun, metrics: &[Metric]) -> Vec<ExportFile> {
    let labels = Labels::of([run]);
    let mut samples = Vec::new();
    for (point, lines) in &run.points {
        let mut names = vec!["experiment".to_owned(), "repetition".to_owned()];
        let mut coordinates = String::new();
        for (axis, value) in labels.coordinates(point) {
            let name = label_name(axis, &names);
            let _ = write!(coordinates, ",{name}=\"{}\"", escaped(value));
            names.push(name);
        }
        for (number, line) in lines.iter().enumerate() {
            let repetition = line.get("repetition").and_then(Json::as_u64).unwrap_or(number as u64);
            let labels = format!("experiment=\"{}\",repetition=\"{repetition}\"{coordinates}", escaped(run.name()));
            samples.push((labels, line));
        }
    }
    let mut text = String::new();
    for &metric in metrics {
        let (name, scale) = name(metric);
        let mut values = samples.iter().filter_map(|(labels, line)| Some((labels, metric.of(line)?))).peekable();
        if values.peek().is_some() {
            let _ = write!(text, "# HELP {name} {} of a point's run.\n# TYPE {name} gauge\n", metric.name);
        }
        for (labels, value) in values {
            let _ = writeln!(text, "{name}{{{labels}}} {}", value * scale);
        }
    }
    if text.is_empty() { Vec::new() } else { vec![ExportFile::new("metrics.prom", text)] }
}

/// Returns a metric's name in Prometheus, and the factor for its values: times are in seconds.
fn name(metric: Metric) -> (String, f64) {
    let base = metric.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    match metric.unit {
        Unit::PerSecond => (format!("quorumbench_{base}_commands_per_second"), 1.0),
        Unit::Nanoseconds => (format!("quorumbench_{base}_seconds"), 1e-9),
        Unit::Number => (format!("quorumbench_{base}"), 1.0),
    }
}

/// Returns a valid label name for an axis that is not in `taken`.
fn label_name(axis: &str, taken: &[String]) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() { c } else { '_' };
    let mut name: String = axis.chars().map(plain).collect();
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) {
        name.insert_str(0, "axis_");
    }
    while taken.contains(&name) {
        name.push('_');
    }
    name
}

fn escaped(value: &str) -> String {
    value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}
