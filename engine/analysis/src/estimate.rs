//! A metric over the repetitions of a point: its value and its interval.

use quorumbench_config::spec::MIN_ROUNDS;
use quorumbench_config::spec::metrics::{Combine, Metric, ResultKind, Scale};
use quorumbench_harness::diagnosis::warnings::{MIN_TAIL, commands_beyond};
use serde_json::Value as Json;

use super::compare::statistics::{Design, least_observations, median, median_interval};
use super::lists::bounds;
use super::points::Point;
use super::ratios::{LogSample, precision_of};

/// A metric over the repetitions of a point.
#[derive(Clone, Debug)]
pub struct Estimate {
    /// Infinite if most repetitions never came to a result.
    pub(super) value: f64,
    /// The range of a few repetitions, or the 95 % interval of the value of many, or that of a mean over trials. `None` for a
    /// single value, and for a sum.
    pub(super) interval: Option<[f64; 2]>,
    /// The value of each repetition that has one.
    pub(super) values: Vec<f64>,
    /// The round of each of these values, as far as that is known.
    pub(super) rounds: Vec<u64>,
    /// True if the interval comes from trials, because there are too few repetitions for a test.
    pub(super) is_of_trials: bool,
}

/// Returns the distance from a value to the further end of its interval, as a share of the value.
pub(super) fn reach(value: f64, [low, high]: [f64; 2]) -> f64 {
    (high / value - 1.0).max(1.0 - low / value)
}

impl Estimate {
    /// Combines the values of repetitions; `None` without any.
    pub fn of(metric: Metric, values: Vec<f64>) -> Option<Self> {
        let worst = values.iter().copied().reduce(|a, b| metric.worse(a, b))?;
        let range = (values.len() > 1).then(|| bounds(values.iter().copied()));
        let (value, interval) = match metric.combine {
            Combine::Median if values.len() >= MANY => (median(&values), Some(median_interval(&values))),
            Combine::Median => (median(&values), range),
            Combine::Worst => (worst, range),
            Combine::Sum => (values.iter().sum(), None),
        };
        Some(Self { value, interval, values, rounds: Vec::new(), is_of_trials: false })
    }

    /// Combines the repetitions of a point.
    pub(super) fn of_lines<'a>(metric: Metric, lines: impl IntoIterator<Item = &'a Json>) -> Option<Self> {
        let of_line = |line: &Json| Some((line["repetition"].as_u64().unwrap_or_default(), metric.rank_value(line)?));
        let (rounds, values) = lines.into_iter().filter_map(of_line).unzip();
        Some(Self { rounds, ..Self::of(metric, values)? }.trimmed(metric))
    }

    /// Replaces the median of ten values or more by their trimmed geometric mean. That needs a third fewer rounds for the same
    /// precision, and does not jump between the two speeds that a virtual machine may have.
    ///
    /// The mean is that of the middle 80 %. Answers, tables and charts use it, but `compare`, `history` and `export`
    /// always use medians.
    pub(super) fn trimmed(self, metric: Metric) -> Self {
        let [least, most] = bounds(self.values.iter().copied());
        if metric.combine != Combine::Median || self.values.len() < MIN_ROUNDS || least >= most {
            return self;
        }
        match LogSample::of(&self.values) {
            Some(logs) => Self { value: logs.value(), interval: Some(logs.interval()), ..self },
            None => self,
        }
    }

    /// Returns an estimate that has no repetitions behind it.
    pub(super) const fn without_values(value: f64, interval: Option<[f64; 2]>) -> Self {
        Self { value, interval, values: Vec::new(), rounds: Vec::new(), is_of_trials: false }
    }

    /// Returns the share to within which the value is known; `None` if more rounds would not narrow its interval.
    pub(super) fn precision(&self, metric: Metric) -> Option<f64> {
        if metric.combine == Combine::Median { precision_of(LogSample::of(&self.values)?.interval()) } else { None }
    }

    /// Returns the share of the cases that this share leaves out.
    pub(super) fn complement(&self) -> Self {
        Self {
            value: 1.0 - self.value,
            interval: self.interval.map(|[low, high]| [1.0 - high, 1.0 - low]),
            values: self.values.iter().map(|value| 1.0 - value).collect(),
            ..self.clone()
        }
    }

    /// Returns the interval, or else the value twice.
    pub(super) fn ends(&self) -> [f64; 2] {
        self.interval.unwrap_or([self.value; 2])
    }
}

/// Number of values from which the interval of their median is narrower than their range.
const MANY: usize = 6;

/// Returns the fewest repetitions, or trials, that can show a difference.
pub(super) fn fewest_repetitions() -> usize {
    least_observations(Design::Samples, 1)
}

impl Point {
    /// Returns a metric over the repetitions; `None` if none has it.
    pub(super) fn estimate(&self, metric: Metric) -> Option<Estimate> {
        let mut estimate = Estimate::of_lines(metric, &self.lines)?;
        // Near saturation, a stall of the machine leaves a queue for the rest of a short window, and multiplies its latency by ten.
        // More windows may meet one than a trimmed mean leaves out.
        if self.is_searched && self.has_auto_repetitions && !self.is_simulated() && metric.scale == Scale::Time {
            estimate = Estimate { rounds: estimate.rounds, ..Estimate::of(metric, estimate.values)? };
        }
        let ends = self.lines.iter().map(|line| trials_interval(metric, line)).collect::<Option<Vec<_>>>();
        Some(match ends.filter(|_| self.lines.len() < fewest_repetitions()) {
            Some(ends) => Estimate { interval: Some(bounds(ends.concat())), is_of_trials: true, ..estimate },
            None => estimate,
        })
    }

    /// Returns the value of an [`estimate`](Self::estimate), if it is finite.
    pub(super) fn value(&self, metric: Metric) -> Option<f64> {
        self.estimate(metric).map(|estimate| estimate.value).filter(|value| value.is_finite())
    }

    /// Returns the value that theory predicts, over the repetitions as the metric is.
    pub(super) fn theory(&self, metric: Metric) -> Option<f64> {
        let values = self.lines.iter().filter_map(|line| metric.theory_of(line)).collect();
        Estimate::of(metric, values).map(|estimate| estimate.value)
    }

    /// Returns whether a read quorum may miss all replicas of a write quorum.
    pub(super) fn has_disjoint_quorums(&self) -> bool {
        let sizes = ["read", "write", "replicas"].map(|axis| self.axis(axis).parse::<usize>().ok());
        matches!(sizes, [Some(read), Some(write), Some(replicas)] if read + write <= replicas)
    }

    /// Returns the commands that a percentile has behind it and those that it needs, if they are too few.
    pub(super) fn too_few(&self, metric: Metric) -> Option<[u64; 2]> {
        let quantile = metric.quantile().filter(|&quantile| quantile > 0.5)?;
        let count = self.lines.iter().filter_map(|line| metric.commands(line)).min()?;
        Some([count, commands_beyond(quantile, MIN_TAIL)]).filter(|[count, needed]| count < needed)
    }
}

/// Returns the 95 % interval of a mean over enough trials.
fn trials_interval(metric: Metric, line: &Json) -> Option<[f64; 2]> {
    line[ResultKind::of(line).key]["trials"].as_u64().filter(|&trials| trials as usize >= fewest_repetitions())?;
    let (mean, half) = metric.of(line).zip(metric.half_interval(line))?;
    let most = if metric.scale == Scale::Share { 1.0 } else { f64::INFINITY };
    Some([(mean - half).max(0.0), (mean + half).min(most)])
}
