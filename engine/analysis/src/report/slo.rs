//! The limits of an SLO, as lines in the charts of their metrics.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::results::StoredRun;
use serde::Serialize;

use crate::limits::{Limit, Limits};
use crate::lists::{bounds, distinct};

/// The limits that all runs of a report share.
pub(super) struct SloLines(Vec<Limit>);

/// A limit in a chart.
#[derive(Clone, Debug, Serialize)]
pub(super) struct SloLine {
    pub(super) value: f64,
    pub(super) text: String,
}

impl SloLine {
    pub(super) fn of(limit: &Limit) -> Self {
        Self { value: limit.value, text: format!("SLO: {}", limit.text()) }
    }
}

impl SloLines {
    pub(super) fn of(runs: &[StoredRun]) -> Self {
        let all: Vec<Option<Limits>> = runs.iter().map(Limits::of_run).collect();
        let are_alike = distinct(all.iter().flatten().map(Limits::text)).len() == 1 && all.iter().all(Option::is_some);
        let shared = if are_alike { all.into_iter().flatten().next() } else { None };
        Self(shared.map(|limits| limits.limits().to_vec()).unwrap_or_default())
    }

    /// Returns the percentiles of latency that have a limit.
    pub(super) fn percentiles(&self) -> impl Iterator<Item = Metric> {
        self.0.iter().map(|limit| limit.metric).filter(|metric| metric.percentile().is_some())
    }

    pub(super) fn limits(&self, metric: Metric) -> bool {
        self.0.iter().any(|limit| limit.metric == metric)
    }

    /// Returns the line of a metric, and adds it to the `extent` of the axis unless it would flatten the values.
    pub(super) fn line(&self, metric: Metric, extent: &mut Vec<f64>) -> Option<SloLine> {
        let limit = self.0.iter().find(|limit| limit.metric == metric)?;
        let [least, most] = bounds(extent.iter().copied());
        if (least / MAX_STRETCH..=most * MAX_STRETCH).contains(&limit.value) {
            extent.push(limit.value);
        }
        Some(SloLine::of(limit))
    }
}

/// Largest factor by which a limit extends an axis.
const MAX_STRETCH: f64 = 5.0;
