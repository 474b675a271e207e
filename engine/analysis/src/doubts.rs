//! The doubts about the metrics of a point, over its repetitions.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::MIN_ROUNDS;
use quorumbench_config::spec::metrics::{Combine, Metric, Scale};
use quorumbench_harness::diagnosis::doubts::{Doubt, FLAGGED, POLLED, WarningKind, doubts, is_cut_short};
use quorumbench_harness::diagnosis::warnings::{GENERATOR_LIMITED, OVERLOADED};
use quorumbench_harness::results::{Percentiles, PointWarning};
use serde::Deserialize;
use serde_json::Value as Json;

use super::points::{Point, amount};

impl Point {
    pub(super) fn doubts(&self, metric: Metric) -> Vec<Doubt> {
        let mut doubts = self.all_doubts(Some(metric));
        // The worst repetition, or a sum, has all the noise in it.
        doubts.retain(|doubt| metric.combine != Combine::Median || !self.outvotes(doubt.kind, doubt.share));
        doubts
    }

    /// Returns true if the value that an SLO judges is only a lower bound in some repetition.
    pub(super) fn is_cut_short(&self, metric: Metric) -> bool {
        self.lines.iter().any(|line| is_cut_short(line, metric))
    }

    /// Returns true if the worst downtime that an SLO judges is longer than any that a fault began.
    pub(super) fn is_worst_without_fault(&self, metric: Metric) -> bool {
        let worst = |of: &dyn Fn(&Json) -> Option<f64>| self.lines.iter().filter_map(of).fold(0.0, f64::max);
        let other_outage = worst(&|line| line["other_outage"]["length_ns"].as_f64());
        metric.name == "no-service" && other_outage > worst(&|line| metric.of(line))
    }

    /// Returns true if a warning in this share of the repetitions is noise, which the interval of a metric includes.
    pub(super) fn outvotes(&self, kind: &WarningKind, share: f64) -> bool {
        // A rate is sustained if most repetitions sustain it, however few they are.
        let has_votes = kind.code == OVERLOADED || self.has_noisy_windows();
        kind.is_noise && has_votes && share < 0.5
    }

    /// Returns true if the point's run measures so many windows that some meet a pause of the machine.
    pub(super) fn has_noisy_windows(&self) -> bool {
        self.has_many_windows() || self.has_auto_repetitions && !self.is_simulated()
    }

    /// Returns true if the point was measured often enough for a trimmed mean.
    pub(super) fn has_many_windows(&self) -> bool {
        !self.is_simulated() && self.lines.len() >= MIN_ROUNDS
    }

    /// Returns the range that a value of a single repetition could have had with another seed. It is wide for a time or an
    /// availability that includes an election which waited for a timeout, because each is drawn between the setting and twice that.
    pub(super) fn range_over_seeds(&self, metric: Metric, value: f64) -> [f64; 2] {
        let election = amount(self.axis("election_timeout")).zip(self.value(Metric::known("new-leader")));
        let Some((timeout, took)) = election.filter(|(timeout, took)| took.is_finite() && *took >= timeout / 2.0)
        else {
            return [value; 2];
        };
        // More than two rounds of votes means that the election waited for a quorum, as it would with any seed.
        let (sooner, later) = ((took - timeout).clamp(0.0, 3.0 * timeout), (2.0 * timeout - took).max(0.0));
        if metric.scale == Scale::Time && value >= timeout / 2.0 {
            [value - sooner, value + later]
        } else if let Some(result) = self.results.first()
            && metric.name == "availability"
            && value < 1.0
        {
            let window_ns = result.window_ns as f64;
            [(value - later / window_ns).max(0.0), (value + sooner / window_ns).min(1.0)]
        } else {
            [value; 2]
        }
    }

    /// Returns the medians of two regions if half of the commands come from the faster ones, and those two are far apart. Chance then
    /// decides which of them the median of all commands is.
    pub(super) fn median_step(&self) -> Option<[f64; 2]> {
        const MIN_STEP: f64 = 1.1;
        let regions = self.lines.first()?["regions"]["each"].as_object()?.values();
        let mut times: Vec<_> = regions.filter_map(|it| Percentiles::deserialize(&it["response_ns"]).ok()).collect();
        times.shared_sort_by_key(|times| times.p50);
        let all: f64 = times.iter().map(|times| times.count as f64).sum();
        let mut faster: f64 = 0.0;
        for pair in times.windows(2) {
            faster += pair[0].count as f64;
            // The number of commands in one half has a standard deviation of half the root of all.
            let is_half = (faster - all / 2.0).abs() <= 1.5 * all.sqrt();
            if is_half && pair[1].p50 as f64 > MIN_STEP * pair[0].p90 as f64 {
                return Some([pair[0].p50 as f64, pair[1].p50 as f64]);
            }
        }
        None
    }

    /// Returns the share of the repetitions with a warning.
    pub(super) fn share_warned(&self, code: &str) -> f64 {
        self.lines.iter().filter(|line| PointWarning::text_in(line, code).is_some()).count() as f64
            / self.lines.len() as f64
    }

    /// Returns the number of repetitions in which nothing was answered.
    pub(super) fn void_repetitions(&self) -> usize {
        self.results.iter().filter(|result| result.completed_per_s == 0.0).count()
    }

    /// Returns true if those are too few to change the trimmed mean of many windows, or the median of a few.
    pub(super) fn trims_void_repetitions(&self) -> bool {
        let most = if self.has_many_windows() { self.lines.len() / 10 } else { (self.lines.len() - 1) / 2 };
        self.has_noisy_windows() && self.void_repetitions() <= most
    }

    /// Returns the warnings that put a metric in doubt, or without one the point.
    pub(super) fn warned(&self, metric: Option<Metric>) -> Vec<PointWarning> {
        let void = self.void_repetitions() > 0 && !self.trims_void_repetitions();
        let void = void.then(|| PointWarning::new("void", "no command completed in the measured window"));
        let doubts = self.all_doubts(metric).into_iter();
        let doubts = doubts.filter(|doubt| doubt.kind.is_stored() && !self.outvotes(doubt.kind, doubt.share));
        void.into_iter().chain(doubts.map(|doubt| PointWarning::new(doubt.kind.code, doubt.found.text))).collect()
    }

    fn all_doubts(&self, metric: Option<Metric>) -> Vec<Doubt> {
        self.known_doubts.get(metric.map_or("", |metric| metric.name), || doubts(&self.lines, metric))
    }

    /// Returns true if a metric has a doubt that its neighbours in a table need not have.
    pub(super) fn is_doubted(&self, metric: Metric) -> bool {
        let is_own = |code| [FLAGGED, POLLED].contains(&code) || code == GENERATOR_LIMITED && !self.is_closed();
        self.doubts(metric).iter().any(|doubt| is_own(doubt.kind.code))
    }
}
