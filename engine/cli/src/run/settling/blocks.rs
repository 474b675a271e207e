//! Confidence intervals from consecutive blocks of a window. Commands that share a stall or a queue are not independent, but
//! blocks of time nearly are (sectioning: Asmussen and Glynn, *Stochastic Simulation*, 2007, section III.5a).

use hdrhistogram::Histogram;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{OperationKind, Point};
use quorumbench_harness::cluster::Measured;
use quorumbench_node::measure::{INTERVAL_NS, Interval};

/// The blocks of a window, each of whole seconds.
pub(super) struct Blocks<'a> {
    whole: &'a Histogram<u64>,
    /// The response times, and the commands per second.
    each: Vec<(Histogram<u64>, f64)>,
}

impl<'a> Blocks<'a> {
    /// Returns `None` for a window that is too short to be divided.
    pub(super) fn of(measured: &'a Measured) -> Option<Self> {
        let intervals = &measured.recording.intervals;
        let seconds = intervals.len().min((measured.window_ns / INTERVAL_NS) as usize);
        if seconds < MIN_BLOCKS {
            return None;
        }
        let block = |index: usize| merged(&intervals[index * seconds / MIN_BLOCKS..(index + 1) * seconds / MIN_BLOCKS]);
        Some(Self { whole: &measured.recording.response, each: (0..MIN_BLOCKS).map(block).collect() })
    }

    /// Returns a metric's value, and half of its 95 % interval as a share of it. The latency of all commands stands for that of a
    /// kind of operation, or of a region.
    pub(super) fn estimate(&self, metric: Metric) -> Option<(f64, f64)> {
        let latency = |times: &Histogram<u64>| match metric.quantile() {
            Some(quantile) => Some(times.value_at_quantile(quantile) as f64),
            None => metric.place.ends_with("/mean").then(|| times.mean()),
        };
        let of_block = |(times, per_s): &(_, f64)| if metric.more_is_better { Some(*per_s) } else { latency(times) };
        let values: Vec<f64> = self.each.iter().map(of_block).collect::<Option<_>>()?;
        let count = values.len() as f64;
        let value = if metric.more_is_better { values.iter().sum::<f64>() / count } else { latency(self.whole)? };
        let variance = values.iter().map(|each| (each - value) * (each - value)).sum::<f64>() / (count - 1.0);
        (value > 0.0).then(|| (value, STUDENT_T * (variance / count).sqrt() / value))
    }
}

fn merged(intervals: &[Interval]) -> (Histogram<u64>, f64) {
    let mut sum = intervals[0].clone();
    for interval in &intervals[1..] {
        sum.completed += interval.completed;
        sum.response.merge(&interval.response);
    }
    (sum.response.unpack(), sum.completed as f64 / intervals.len() as f64)
}

/// Returns the share of a point's commands that a latency is of.
pub(super) fn share_of(metric: Metric, point: &Point) -> f64 {
    let kind = metric.operation().and_then(|(kind, _)| OperationKind::named(kind));
    kind.map(|kind| point.shares().of(kind)).filter(|&share| share > 0.0).unwrap_or(1.0)
}

pub(super) const MIN_BLOCKS: usize = 5;
/// The 97.5th percentile of Student's t with four degrees of freedom.
const STUDENT_T: f64 = 2.776;
