//! An exported file, and the names and summaries of the points in it.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorumbench_config::spec::metrics::Combine;
use quorumbench_harness::results::{Coordinates, StoredRun};
use serde_json::Value as Json;

use crate::defaults::open_axes;
use crate::estimate::Estimate;
use crate::lists::bounds;
use quorumbench_config::spec::metrics::Metric;

/// File in an export format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExportFile {
    /// Name of the file.
    pub name: String,
    /// Content of the file.
    pub text: String,
}

impl ExportFile {
    pub(super) fn new(name: impl Into<String>, text: String) -> Self {
        Self { name: name.into(), text }
    }
}

/// Names of points, made of the coordinates that vary.
pub(super) struct Labels<'a> {
    pub(super) varied: BTreeSet<&'a str>,
}

impl<'a> Labels<'a> {
    /// Finds the axes with several values among the points of `runs`.
    pub(super) fn of(runs: impl IntoIterator<Item = &'a StoredRun>) -> Self {
        let runs = Vec::from_iter(runs);
        let mut first = BTreeMap::new();
        let mut varied: BTreeSet<&str> = runs.iter().flat_map(|run| open_axes(run)).collect();
        for (axis, value) in runs.into_iter().flat_map(|run| run.points.keys()).flatten() {
            if *first.entry(axis).or_insert(value) != value {
                varied.insert(axis.as_str());
            }
        }
        Self { varied }
    }

    /// Returns a point's coordinates on the axes that vary.
    pub(super) fn coordinates<'p>(&self, point: &'p Coordinates) -> impl Iterator<Item = (&'p str, &'p str)> {
        let varied = point.iter().filter(|(axis, _)| self.varied.contains(axis.as_str()));
        varied.map(|(axis, value)| (axis.as_str(), value.as_str()))
    }

    /// Returns a point's name, such as `protocol=raft/rate=20000`; with a single point, the experiment's name.
    pub(super) fn name(&self, run: &StoredRun, point: &Coordinates) -> String {
        // Paths stay as they are, but are quoted if they could be mistaken for a coordinate.
        let plain =
            |value: &str| if value.contains('/') && value.contains('=') { format!("{value:?}") } else { value.into() };
        self.joined(run, point, plain)
    }

    /// Returns a point's name, with axes and values encoded by `written`.
    pub(super) fn joined(&self, run: &StoredRun, point: &Coordinates, written: impl Fn(&str) -> String) -> String {
        let parts: Vec<String> =
            self.coordinates(point).map(|(axis, value)| format!("{}={}", written(axis), written(value))).collect();
        if parts.is_empty() { run.name().to_owned() } else { parts.join("/") }
    }
}

/// Encodes the characters that `is_special` as URLs do, and `%` too, so that different texts stay different.
pub(super) fn percent_encoded(text: &str, is_special: impl Fn(char) -> bool) -> String {
    let encoded = |c: char| utf8_percent_encode(&c.to_string(), NON_ALPHANUMERIC).to_string();
    text.chars().map(|c| if c == '%' || is_special(c) { encoded(c) } else { c.to_string() }).collect()
}

/// Metric over the repetitions of a point.
pub(super) struct Summary {
    pub(super) metric: Metric,
    /// The value as tables have it: the median, or the sum or the worst where the figure says so.
    pub(super) value: f64,
    pub(super) least: f64,
    pub(super) most: f64,
    pub(super) repetitions: usize,
}

/// Summarises those of the metrics that some line has.
pub(super) fn summaries(lines: &[Json], metrics: &[Metric]) -> Vec<Summary> {
    let summary = |&metric: &Metric| {
        let Estimate { value, values, .. } =
            Estimate::of(metric, lines.iter().filter_map(|line| metric.of(line)).collect())?;
        let [least, most] = if metric.combine == Combine::Sum { [value; 2] } else { bounds(values.iter().copied()) };
        Some(Summary { metric, value, least, most, repetitions: values.len() })
    };
    metrics.iter().filter_map(summary).collect()
}
