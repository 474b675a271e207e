//! Status of a run, and a forecast of its remaining time.

use std::time::{Duration, Instant};

use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::cluster::Phase;
use quorumbench_harness::runner::observer::Planned;
use quorumbench_node::measure::live::Figures;

/// Status of a run, as displays show it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Status {
    /// Name of the experiment.
    pub name: String,
    /// Index of the current point, from 0.
    pub index: usize,
    /// Number of points.
    pub total: usize,
    /// Coordinates of the point on the axes that vary.
    pub label: String,
    /// All coordinates of the point.
    pub axes: Vec<(String, String)>,
    /// Phase of the point; `None` before the first, and for points with trials.
    pub phase: Option<Phase>,
    /// Finished trials of the point, and their total.
    pub trials: Option<(usize, usize)>,
    /// Live figures of the point's clients.
    pub figures: Figures,
    /// Remaining time of the run.
    pub left: Option<Duration>,
}

impl Status {
    /// Describes the current point in a line. Throughput comes first, so that narrow terminals do not cut it off.
    pub(crate) fn text(&self) -> String {
        let what = match (self.trials, self.phase) {
            (Some((finished, of)), _) => format!("trial {finished} of {of}"),
            (None, Some(phase)) => phase.text().to_owned(),
            (None, None) => String::new(),
        };
        let figures = self.figures;
        let loaded = matches!(self.phase, Some(Phase::WarmingUp | Phase::Measuring)) && figures.throughput > 0.0;
        let figures = match figures.p99_ns.filter(|_| loaded) {
            Some(p99) => format!("{}/s, p99 {}", thousands(figures.throughput), time_text(p99 as f64)),
            None => String::new(),
        };
        let parts = [figures.as_str(), what.as_str(), self.label.as_str()];
        parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join("  ")
    }
}

/// Forecast of a run's remaining time, from its plan and the time taken so far.
#[derive(Debug)]
pub(crate) struct Forecast {
    plan: Vec<Planned>,
    began: Instant,
    /// Index of the current point, and its start.
    index: usize,
    point_began: Instant,
}

impl Forecast {
    /// Begins the forecast at `now`.
    pub(crate) fn new(plan: Vec<Planned>, now: Instant) -> Self {
        Self { plan, began: now, index: 0, point_began: now }
    }

    /// Records that point `index` begins, and returns its coordinates.
    pub(crate) fn begin(&mut self, index: usize, now: Instant) -> Vec<(String, String)> {
        (self.index, self.point_began) = (index, now);
        self.plan.get(index).map(|point| point.axes.clone()).unwrap_or_default()
    }

    /// Estimates the remaining time: the planned time, scaled by how much longer the points before took than planned.
    pub(crate) fn left(&self, now: Instant) -> Duration {
        let (before, rest) = self.plan.split_at(self.index.min(self.plan.len()));
        let sum = |points: &[Planned]| points.iter().map(|point| point.lasts).sum::<Duration>();
        let planned = sum(before);
        let took = self.point_began.saturating_duration_since(self.began);
        let slower = if planned.is_zero() { 1.0 } else { took.as_secs_f64() / planned.as_secs_f64() };
        let Some((current, rest)) = rest.split_first() else { return Duration::ZERO };
        let stretched = |lasts: Duration| lasts.mul_f64(slower.min(1000.0));
        let current = stretched(current.lasts).saturating_sub(now.saturating_duration_since(self.point_began));
        current + stretched(sum(rest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_left_follows_the_planned_durations() {
        let planned = |seconds| Planned { axes: Vec::new(), lasts: Duration::from_secs(seconds) };
        let began = Instant::now();
        let mut forecast = Forecast::new(vec![planned(1), planned(1), planned(8)], began);
        let after = |seconds: u64| began + Duration::from_secs(seconds);
        assert_eq!(forecast.left(began), Duration::from_secs(10));
        assert_eq!(forecast.left(after(1)), Duration::from_secs(9));
        forecast.begin(2, after(2));
        assert_eq!(forecast.left(after(2)), Duration::from_secs(8), "not a third of the time");
        // Each point took half as long again as planned.
        forecast.begin(2, after(3));
        assert_eq!(forecast.left(after(3)), Duration::from_secs(12));
        assert_eq!(forecast.left(after(40)), Duration::ZERO, "what takes longer than it should is nearly done");
        forecast.begin(3, after(40));
        assert_eq!(forecast.left(after(40)), Duration::ZERO);
    }
}
