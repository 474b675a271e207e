//! The max throughputs of a run's searched curves, as a metric that compares between runs.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::MIN_ROUNDS;
use quorumbench_config::spec::metrics::{Metric, Scale, more};
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{Coordinates, StoredRun};
use serde_json::Value as Json;

use super::curves::{Curve, curve_of};
use super::estimate::Estimate;
use super::points::{Group, RATE, stored_groups};

/// The metric of a whole curve. No line has it.
pub(super) const HIGHEST_RATE: Metric =
    more("highest-rate", "/highest_rate", Scale::PerSecond, "highest sustained rate");

/// The max throughput of each searched curve of a run, by the curve's coordinates.
#[derive(Debug, Default)]
pub(super) struct MaxThroughputs(pub(super) BTreeMap<Coordinates, MaxThroughput>);

#[derive(Debug)]
pub(super) struct MaxThroughput {
    /// The highest rate that held; 0 if none did.
    pub(super) rate: f64,
    /// The same for each repetition.
    pub(super) rates: Vec<f64>,
    /// The next rate, if the cluster was what kept it from holding.
    pub(super) failed: Option<f64>,
    /// The max throughput, if many measured windows estimate it. It is finer and steadier than the rate.
    pub(super) measured: Option<Estimate>,
    /// The lines of the highest sustained rate, or else of the lightest rate.
    pub(super) lines: Vec<Json>,
}

impl MaxThroughputs {
    /// Returns none for a run with listed rates, and for one that may lack rates because it did not finish.
    pub(super) fn of(run: &StoredRun) -> Self {
        if run.manifest.get(SEARCHED).is_none() || run.unfinished().is_some() {
            return Self::default();
        }
        let groups = stored_groups(std::slice::from_ref(run)).unwrap_or_default();
        Self(
            groups
                .iter()
                .flat_map(Group::curves)
                .map(|curve| (curve.at.clone(), MaxThroughput::of(&curve)))
                .insert_all(),
        )
    }

    /// Returns whether a point is past the max throughput of its curve. Its metrics then tell how long it ran.
    pub(super) fn is_past(&self, point: &Coordinates) -> bool {
        let rate = point.get(RATE).and_then(|rate| rate.parse::<f64>().ok());
        !self.0.is_empty()
            && self.0.get(&curve_of(point)).is_some_and(|max_throughput| rate > Some(max_throughput.rate))
    }
}

impl MaxThroughput {
    /// Returns the best estimate of the highest rate that is sustained.
    pub(super) fn value(&self) -> f64 {
        self.measured.as_ref().map_or(self.rate, |max| max.value)
    }

    fn of(curve: &Curve<'_>) -> Self {
        Self {
            rate: curve.highest_rate(),
            rates: curve.highest_rates(),
            measured: curve
                .max_throughput()
                .filter(|max| !curve.lightest().is_simulated() && max.values.len() >= MIN_ROUNDS),
            failed: curve
                .past_max_throughput()
                .first()
                .filter(|_| curve.why_at_least().is_none())
                .map(|step| step.rate),
            lines: curve.highest_sustained().unwrap_or(&curve.steps[0]).point().lines.clone(),
        }
    }
}
