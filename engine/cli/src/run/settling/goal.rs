//! The results that a measurement must settle, and the time that it may take.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumbench_config::spec::keys::OUTSTANDING;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Fault, FaultKind, Point, Spec};
use quorumbench_harness::results::Bounds;
use quorumbench_harness::runner::job::Threshold;

/// The question of a config, as far as a single measurement answers it.
pub(in crate::run) struct Goal {
    /// The metrics that the question or the SLO names.
    named: Vec<Metric>,
    /// True if the question names none, so that the answer has the usual ones.
    has_usual_metrics: bool,
    pub(super) limits: Vec<Threshold>,
    pub(super) precision: f64,
    /// The time for one repetition of one point.
    pub(super) budget: Duration,
    /// The longest time for which a window waits for a cluster to recover.
    max_overtime: Duration,
}

impl Goal {
    /// Returns the longest time for which a point's window waits. A rolling restart has a limit for each step, whatever the budget is.
    pub(super) fn overtime_of(&self, point: &Point) -> Duration {
        let of_step = |fault: &Fault| match fault.kind {
            FaultKind::RollingRestart { grace, wait, .. } => {
                grace + fault.lasts.unwrap_or_default() + wait + MAX_RETURN_TIME
            }
            _ => Duration::ZERO,
        };
        point.faults().iter().map(of_step).sum::<Duration>().clamp(self.max_overtime, MAX_OVERTIME)
    }

    /// Returns the goal of a config's points, whose SLO has these limits.
    pub(in crate::run) fn of(spec: &Spec, limits: &[Threshold]) -> Self {
        let rule = spec.settling_rule();
        Self {
            named: spec.metrics().iter().copied().chain(limits.iter().map(|limit| limit.metric)).collect(),
            has_usual_metrics: spec.metrics().is_empty(),
            limits: limits.to_vec(),
            precision: rule.precision,
            budget: spec.budget_per_point(),
            max_overtime: rule.budget.min(MAX_OVERTIME),
        }
    }

    /// Returns the goal of a probe, which only tells whether a rate is sustained.
    pub(in crate::run) fn of_probe(spec: &Spec) -> Self {
        Self { named: Vec::new(), has_usual_metrics: false, limits: Vec::new(), ..Self::of(spec, &[]) }
    }

    /// Returns whether a window must be long enough to be divided into blocks, which tell how surely an SLO is met. The rough runs of a
    /// search need none, since precise ones confirm its choice.
    pub(super) fn needs_blocks(&self) -> bool {
        !self.limits.is_empty() && !self.is_rough()
    }

    /// Returns whether the results only need to be approximate. Those that decide an SLO never are.
    pub(super) fn is_rough(&self) -> bool {
        self.precision >= MIN_ROUGH_PRECISION && self.limits.iter().all(|limit| limit.value.is_none())
    }

    /// Returns the latencies of a point that must settle, and the throughput of a closed loop.
    pub(super) fn metrics(&self, point: &Point) -> Vec<Metric> {
        let usual = ["p50", "p99"].into_iter().filter(|_| self.has_usual_metrics).map(Metric::known);
        let mut metrics = Vec::new();
        // The latency of a closed loop that saturates the cluster is that of its own queue.
        for metric in self.named.iter().copied().chain(usual).filter(|_| !point.is_auto(&OUTSTANDING)) {
            if metric.place.contains("/response_ns/") && metric.phase().is_none() && !metrics.contains(&metric) {
                metrics.push(metric);
            }
        }
        metrics.extend((!point.load.arrival.is_open()).then(|| Metric::known("throughput")));
        metrics
    }

    /// Returns the same bounds for all these latencies of a point, and others for its throughput.
    pub(super) fn bounds(&self, point: &Point, of_latency: Bounds, of_throughput: Bounds) -> BTreeMap<String, Bounds> {
        let metrics = self.metrics(point).into_iter().chain([Metric::known("throughput")]);
        metrics.map(|it| (it.name.to_owned(), if it.more_is_better { of_throughput } else { of_latency })).collect()
    }
}

const MIN_ROUGH_PRECISION: f64 = 0.15;
/// The time that a restarted replica has to catch up.
const MAX_RETURN_TIME: Duration = Duration::from_secs(120);
/// A window with faults is recorded by the millisecond.
const MAX_OVERTIME: Duration = Duration::from_secs(3600);
