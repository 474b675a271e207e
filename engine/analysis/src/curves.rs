//! Curves: the points of an open loop that differ only in their rate, and the highest rate that each holds.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::diagnosis::doubts::warning_kinds;
use quorumbench_harness::results::{Coordinates, PointRecord, Resource, Shortfall, setting_of};
use serde_json::Value as Json;

use super::lists::{grouped, median};
use super::max_throughput::share_overloads;
use super::points::{Group, LED_BY, Point, RATE, value_text};

/// A ratio of rates that two steps of the ladder exceed, and one does not.
pub(super) const TWO_STEPS: f64 = 1.2;

/// Points that differ only in their rate.
#[derive(Debug)]
pub(super) struct Curve<'a> {
    /// Coordinates without the rate, and without the leader, whom overload may depose.
    pub(super) at: Coordinates,
    /// At least one step, by rising rate.
    pub(super) steps: Vec<Step<'a>>,
    /// True if faults cost answers at every rate, so that only the probes tell which rates hold.
    pub(super) is_judged_without_faults: bool,
    /// The index of the step whose windows measure the max throughput, if any does.
    pub(super) saturated: Option<usize>,
    /// The rate at which a similar curve measures its max throughput, if this one lacks it.
    pub(super) lacking_overload: Option<f64>,
    /// True if the run compares values of `load.in_flight_limit`, so that the limit is part of what is measured.
    compares_limits: bool,
}

/// One rate of a curve.
#[derive(Debug)]
pub(super) struct Step<'a> {
    /// Commands a second that were offered.
    pub(super) rate: f64,
    /// A point for each leader, first that with the most repetitions.
    pub(super) points: Vec<&'a Point>,
    /// `None` if the rate held in more than half of the repetitions.
    pub(super) shortfall: Option<Shortfall>,
}

impl Group {
    /// Returns the curves in the order of the axes; none unless the rate varies or was searched.
    pub(super) fn curves(&self) -> Vec<Curve<'_>> {
        let varies = self.axis(RATE).is_some();
        let open = self.points.iter().filter(|point| (varies || point.is_searched) && !point.results.is_empty());
        let rated = open.filter_map(|point| Some((point.axis(RATE).parse::<f64>().ok()?, point)));
        let places = grouped(rated, |(_, point)| curve_of(&point.at));
        let compares_limits = self.axis("in_flight_limit").is_some();
        let mut curves: Vec<_> =
            places.into_iter().map(|(at, points)| Curve::of(at, points, compares_limits)).collect();
        share_overloads(&mut curves);
        let axes = self.axes_but(&[RATE, LED_BY]);
        curves
            .shared_sort_by_cached_key(|curve| axes.iter().map(|axis| axis.rank(curve.lightest())).collect::<Vec<_>>());
        curves
    }
}

/// Returns the places of the points that a run has overloaded on purpose, to find the max throughput of these curves.
pub(super) fn provoked_overloads<'a>(curves: &[Curve<'a>]) -> BTreeSet<&'a Coordinates> {
    let searched = curves.iter().filter(|curve| curve.is_searched() && curve.highest_sustained().is_some());
    searched.flat_map(Curve::past_max_throughput).flat_map(|step| &step.points).map(|point| &point.at).collect()
}

/// Returns the coordinates that a point shares with the others of its curve.
pub(super) fn curve_of(point: &Coordinates) -> Coordinates {
    let mut at = point.clone();
    at.retain(|axis, _| ![RATE, LED_BY].contains(&axis.as_str()));
    at
}

impl<'a> Curve<'a> {
    fn of(at: Coordinates, mut points: Vec<(f64, &'a Point)>, compares_limits: bool) -> Self {
        points.shared_sort_by(|a, b| a.0.total_cmp(&b.0).then(b.1.lines.len().cmp(&a.1.lines.len())));
        let mut steps: Vec<Step<'a>> = Vec::new();
        for alike in points.chunk_by(|a, b| a.0.total_cmp(&b.0).is_eq()) {
            let points = alike.iter().map(|&(_, point)| point).collect();
            let mut step = Step { rate: alike[0].0, points, shortfall: None };
            step.shortfall = step.judge(steps.iter().rfind(|lower| lower.holds()));
            steps.push(step);
        }
        for index in (0..steps.len().saturating_sub(1)).rev() {
            if steps[index].holds() && steps[index].is_out_of_reach(&steps[index + 1..]) {
                steps[index].shortfall = Some(Shortfall::Cluster);
            }
        }
        let lightest = steps[0].point();
        let is_spoilt = !lightest.results[0].faults.is_empty() && !steps.iter().any(Step::holds);
        let end = lightest.search_end.filter(|_| is_spoilt);
        if let Some(end) = end {
            steps.iter_mut().for_each(|step| step.shortfall = end.shortfall.filter(|_| step.rate >= end.rate));
        }
        Self {
            at,
            steps,
            is_judged_without_faults: end.is_some(),
            saturated: None,
            lacking_overload: None,
            compares_limits,
        }
        .with_max_throughput()
    }

    /// Returns the point with the lowest rate.
    pub(super) fn lightest(&self) -> &'a Point {
        self.steps[0].point()
    }

    /// Returns the highest step that held.
    pub(super) fn highest_sustained(&self) -> Option<&Step<'a>> {
        self.steps.iter().rfind(|step| step.holds())
    }

    /// Returns the step with this rate, if it held.
    pub(super) fn sustained(&self, rate: f64) -> Option<&Step<'a>> {
        self.steps.iter().find(|step| step.rate.total_cmp(&rate).is_eq() && step.holds())
    }

    pub(super) fn is_searched(&self) -> bool {
        self.lightest().is_searched
    }

    /// Returns the highest sustained rate; 0 without one.
    pub(super) fn highest_rate(&self) -> f64 {
        self.highest_sustained().map_or(0.0, |highest| highest.rate)
    }

    /// Returns the highest rate that held in each repetition that all rates have; 0 where none did.
    pub(super) fn highest_rates(&self) -> Vec<f64> {
        let mut highest = BTreeMap::new();
        for step in &self.steps {
            for result in
                step.results().filter(|result| !step.takes_rounds() || result.repetition < self.first_rounds())
            {
                let rate = highest.entry(result.repetition).or_insert(0.0);
                if step.shortfall_of(result).is_none() || self.is_judged_without_faults && step.holds() {
                    *rate = step.rate;
                }
            }
        }
        highest.into_values().collect()
    }

    /// Returns the step from which a metric stays at twice its value under the lightest load, or more, up to the max throughput.
    pub(super) fn doubles_from(&self, metric: Metric) -> Option<&Step<'a>> {
        let twice = 2.0 * self.lightest().value(metric).filter(|&value| value > 0.0)?;
        let held = self.steps.iter().rev().filter(|step| step.holds());
        held.take_while(|step| step.point().value(metric) >= Some(twice)).last()
    }

    /// Returns the steps above the max throughput: all, if none held.
    pub(super) fn past_max_throughput(&self) -> &[Step<'a>] {
        &self.steps[self.steps.iter().rposition(Step::holds).map_or(0, |highest| highest + 1)..]
    }

    /// Returns what ended the curve; `None` if its highest rate held.
    pub(super) fn limit(&self) -> Option<Shortfall> {
        self.past_max_throughput().first()?.shortfall
    }

    /// Says why the max throughput is only a lower bound, with the remedy; `None` if it is that of the cluster on its machines.
    pub(super) fn why_at_least(&self) -> Option<&'static str> {
        const MAX_UNANSWERED_WRITES: f64 = 0.2;
        match self.limit() {
            Some(Shortfall::Cluster) if !self.is_searched() && self.unanswered_writes() > MAX_UNANSWERED_WRITES => {
                Some("the overloaded disk had not finished many of its writes; --set rate=auto finds the maximum")
            }
            Some(Shortfall::Cluster) => {
                let result = &self.lightest().results[0];
                warning_kinds().filter(|kind| result.is_warned(kind.code)).find_map(|kind| kind.understates)
            }
            Some(Shortfall::Generator) => Some("the load generator was the bottleneck; add cores or hosts"),
            Some(Shortfall::InFlightLimit) if self.compares_limits => None,
            Some(Shortfall::InFlightLimit) => Some("the limit on commands in flight was the bottleneck"),
            Some(Shortfall::Emulation) => Some("the emulated links were the bottleneck; try network.mover \"netem\""),
            None => Some("no higher rate was measured"),
        }
    }
}

/// The share by which the throughput of a sustained rate may fall short of it.
const MAX_MISSING_SHARE: f64 = 0.05;

impl<'a> Step<'a> {
    /// Returns the point with the most repetitions.
    pub(super) fn point(&self) -> &'a Point {
        self.points[0]
    }

    pub(super) fn holds(&self) -> bool {
        self.shortfall.is_none()
    }

    /// Returns whether a run may add rounds to this step alone.
    pub(super) fn takes_rounds(&self) -> bool {
        self.point().has_auto_repetitions && !self.point().is_simulated()
    }

    /// Formats the rate.
    pub(super) fn text(&self) -> String {
        value_text(self.point().axis(RATE))
    }

    /// Returns the shortfall of a repetition. A longer probe may have seen a queue for which its window was too short. In real
    /// time, where probes fail by stalls too, it must be twice as long. Probes have no faults, and a fault can raise the max
    /// throughput: a dead follower takes none of the leader's bandwidth.
    fn shortfall_of(&self, result: &PointRecord) -> Option<Shortfall> {
        let factor = if result.is_virtual() { 1 } else { 2 };
        let longer = self
            .point()
            .search_end
            .filter(|probe| probe.rate <= self.rate && probe.window_ns / factor >= result.window_ns);
        match longer {
            Some(probe) if result.faults.is_empty() => probe.shortfall,
            _ => result.shortfall(),
        }
    }

    pub(super) fn results(&self) -> impl Iterator<Item = &'a PointRecord> {
        self.points.iter().flat_map(|point| &point.results)
    }

    /// Returns whether this rate is beyond all that the cluster completed, here and at the `higher` rates that overloaded it. A window with
    /// a few hundred commands cannot tell its own growing queue from chance.
    fn is_out_of_reach(&self, higher: &[Self]) -> bool {
        let results = self.results().chain(higher.iter().flat_map(Self::results));
        let most_per_s = results.map(|result| result.completed_per_s).fold(0.0, f64::max);
        !self.point().is_simulated()
            && higher.iter().all(|step| step.shortfall == Some(Shortfall::Cluster))
            && self.results().all(|result| result.faults.is_empty() && result.missing_share() > MAX_MISSING_SHARE)
            && most_per_s < (1.0 - MAX_MISSING_SHARE) * self.rate
    }

    /// Returns the commonest shortfall, unless most repetitions have none. `held` is the nearest lower step that held.
    fn judge(&self, held: Option<&Self>) -> Option<Shortfall> {
        let shortfalls: Vec<Shortfall> = self.results().filter_map(|result| self.shortfall_of(result)).collect();
        if 2 * shortfalls.len() < self.results().count() {
            return None;
        }
        let kinds = grouped(shortfalls, |&shortfall| shortfall);
        let (commonest, _) = kinds.into_iter().max_by_key(|(shortfall, alike)| (alike.len(), *shortfall))?;
        // In virtual time the bottleneck knows better: a client whose NIC is full sends on time, and one that is late may still
        // saturate the cluster.
        let bottleneck = if self.point().is_simulated() { self.point().bottleneck() } else { None };
        let commonest = match bottleneck.map(|bottleneck| bottleneck.resource) {
            Some(Resource::Generator) => Shortfall::Generator,
            Some(Resource::Cpu | Resource::Elections) if commonest == Shortfall::Generator => Shortfall::Cluster,
            _ => commonest,
        };
        // The search has tried a higher limit.
        let is_capped = match self.point().search_end {
            Some(probe) => probe.shortfall == Some(Shortfall::InFlightLimit),
            None => held.is_some_and(|held| self.is_capped(held)),
        };
        Some(if is_capped && commonest == Shortfall::Cluster { Shortfall::InFlightLimit } else { commonest })
    }

    /// Returns whether `load.in_flight_limit` left no room for a queue in the cluster: by Little's law, this throughput
    /// needs much of it at the service times of a rate that `held`.
    fn is_capped(&self, held: &Self) -> bool {
        let times: Vec<f64> = held.results().map(|result| result.service_ns.p90 as f64 / 1e9).collect();
        let service_s = median(&times).unwrap_or_default();
        let limit =
            setting_of(&self.point().lines[0], "in_flight_limit").and_then(Json::as_f64).unwrap_or(f64::INFINITY);
        let mut waiting = self.results().filter(|result| result.late + result.errors > 0);
        waiting.any(|result| MIN_HEADROOM * result.completed_per_s * service_s > limit)
    }
}

/// Factor by which service times must be free to grow before the cluster counts as the limit. Group commit alone doubles them.
const MIN_HEADROOM: f64 = 3.0;
