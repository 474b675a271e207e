//! Values of one metric at one point, over many runs.

use quorumbench_harness::results::Coordinates;

use super::changes;
use crate::lists::listed;
use quorumbench_config::spec::metrics::Metric;

/// Values of one metric at one point.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    /// Name of the experiment.
    pub name: String,
    /// Coordinates in which the experiment's points differ, and `host` and conditions such as `faults` where runs
    /// differ in them.
    pub point: Coordinates,
    /// Metric of the values.
    pub metric: Metric,
    /// Values of the runs that have the point, in the order of the runs.
    pub values: Vec<RunValue>,
    /// Index of the first value after each change.
    pub changes: Vec<usize>,
}

/// Value of one run.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub(crate) struct RunValue {
    /// Start time of the run, from its manifest.
    pub started: String,
    /// Commit that was measured; empty if unknown.
    pub commit: String,
    /// Median over the repetitions, or the sum of a count of losses or violations. Repetitions that answered nothing count as the worst times and costs.
    pub value: f64,
}

impl Series {
    /// Names the experiment and the point.
    pub(crate) fn place(&self) -> String {
        format!("{} {}", self.name, self.point_text()).trim_end().to_owned()
    }

    pub(crate) fn point_text(&self) -> String {
        listed(&self.point, |(axis, value)| format!("{axis}={value}"), "/")
    }

    /// Returns words such as `1 ms to 1.2 ms (+20.0 %)`.
    pub(super) fn shift_text(&self, from: f64, to: f64) -> String {
        let percent = percent_text(to / from).map(|percent| format!(" ({percent})")).unwrap_or_default();
        format!("{} to {}{percent}", self.metric.text(from), self.metric.text(to))
    }

    /// Returns the values from each change to the next.
    pub(super) fn stretches(&self) -> impl Iterator<Item = Vec<f64>> {
        let ranges = changes::clusters(&self.changes, self.values.len());
        ranges.map(|(from, to)| self.values[from..to].iter().map(|value| value.value).collect())
    }
}

impl RunValue {
    /// Names the run by its commit, or else by its time.
    pub(crate) fn name(&self) -> String {
        if self.commit.is_empty() { self.started.clone() } else { format!("commit {}", self.commit) }
    }
}

/// Formats a ratio as a change, such as `+20.0 %`; `None` if it is not finite.
pub(crate) fn percent_text(ratio: f64) -> Option<String> {
    ratio.is_finite().then(|| format!("{:+.1} %", (ratio - 1.0) * 100.0))
}
