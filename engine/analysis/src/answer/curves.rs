//! The answer to a sweep of rates: the max throughput of each curve.
//!
//! Curves are ranked by max throughput, or with an SLO by the highest rate that meets it. If the question or the SLO
//! has a metric of latency, they are also compared at equal load. Simulated curves without a question get that
//! comparison if it has another winner, or breaks a tie. Measured curves with `run.repetitions = "auto"` show their
//! latencies at equal load without a verdict, because most rounds go to the max throughput.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Question;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::thousands;
use quorumbench_harness::diagnosis::doubts::WarningSeverity;
use quorumbench_harness::diagnosis::warnings::OVERLOADED;
use quorumbench_harness::results::{Coordinates, WORLD};
use serde_json::{Value as Json, json};

use super::cells::{Cell, Cells, Layout};
use super::findings::{Knee, Obstacle, ObstacleKind};
use super::obstacles;
use super::slo::closest_step;
use crate::curves::{Curve, Step};
use crate::estimate::Estimate;
use crate::limits::{Cause, Limits};
use crate::lists::grouped;
use crate::max_throughput::{MAX_THROUGHPUT, SLO_RATE};
use crate::places::stored_axes;
use crate::points::{Group, LED_BY, Point, RATE, Varied, contenders};

/// The curves that an answer tells of.
#[derive(Debug)]
pub(crate) struct Curves<'a> {
    pub(crate) all: Vec<Curve<'a>>,
    /// The axes on which they differ.
    pub(crate) axes: Vec<&'a Varied>,
    /// Those of the axes whose values are candidates.
    pub(crate) compared: Vec<&'a Varied>,
}

/// The cells of curves that compare with each other.
pub(crate) struct CurveCells<'a> {
    /// The highest rate at which each curve meets the SLO, if there is one.
    pub(super) within_slo: Option<Cells<'a>>,
    pub(crate) max_throughput: Cells<'a>,
    /// The metrics of the question at one rate, if the run has chosen the rates of several curves.
    pub(super) at_equal_load: Vec<Cells<'a>>,
    /// The same at the lowest rate that all of them have.
    pub(super) at_light_load: Vec<Cells<'a>>,
}

impl<'a> Curves<'a> {
    /// Takes all searched curves. Listed rates count only if they go past some max throughput, and only without faults and shedding, under
    /// which a rate may fail for other causes than the cluster's capacity.
    pub(crate) fn of(group: &'a Group, question: &Question) -> Self {
        let mut all = group.curves();
        all.retain(|curve| curve.is_searched() || curve.lightest().results[0].faults.is_empty());
        let has_end =
            |curve: &Curve<'_>| curve.is_searched() || curve.highest_sustained().is_some() && curve.limit().is_some();
        if !all.iter().any(has_end) || group.results().any(|result| result.shed > 0) {
            all.clear();
        }
        let points: Vec<&Point> = all.iter().map(Curve::lightest).collect();
        let mut axes = group.axes_but(&[WORLD, RATE, LED_BY]);
        axes.retain(|axis| axis.varies(&points));
        let named = |names: &Vec<String>| axes.iter().copied().filter(|axis| names.contains(&axis.name)).collect();
        let asked = question.by.iter().map(named).find(|axes: &Vec<_>| !axes.is_empty());
        let compared = asked.unwrap_or_else(|| Vec::from_iter(axes.first().copied()));
        Self { all, axes, compared }
    }

    /// Groups the curves that differ only in the compared axes, under the coordinates that they share.
    pub(crate) fn candidates(&self) -> Vec<(Coordinates, Vec<&Curve<'a>>)> {
        let is_among = |axes: &[&Varied], name: &str| axes.iter().any(|axis| axis.name == name);
        grouped(&self.all, |curve| {
            let mut shared = curve.at.clone();
            shared.retain(|name, _| name == WORLD || is_among(&self.axes, name) && !is_among(&self.compared, name));
            shared
        })
    }

    /// Returns the highest rate that all curves of a world have sustained, if possible well below their knees.
    pub(crate) fn equal_load(curves: &[&Curve<'_>]) -> Option<f64> {
        Self::common_rates(curves).pop()
    }

    /// Returns the rates that all curves of a world have sustained well below their knees, or else the lowest that they share.
    fn common_rates(curves: &[&Curve<'_>]) -> Vec<f64> {
        let candidates =
            contenders(curves.iter().filter(|curve| curve.highest_sustained().is_some()), |curve| curve.lightest());
        let lowest_max = candidates.iter().map(|curve| curve.highest_rate()).fold(f64::INFINITY, f64::min);
        let mut rates: Vec<f64> = candidates.iter().take(1).flat_map(|curve| &curve.steps).map(|it| it.rate).collect();
        rates.retain(|&rate| candidates.iter().all(|curve| curve.sustained(rate).is_some()));
        rates.truncate(rates.partition_point(|&rate| rate <= MAX_EQUAL_LOAD * lowest_max).max(1));
        rates
    }

    /// Returns the cells of all curves. Measured and simulated curves do not compare, and have their own.
    pub(crate) fn cells(&self, group: &'a Group, question: &Question, limits: Option<&Limits>) -> Vec<CurveCells<'a>> {
        let worlds = grouped(&self.all, |curve| curve.lightest().is_simulated());
        let of_world = |(is_simulated, curves): &(bool, Vec<&Curve<'a>>)| {
            let world = match is_simulated {
                _ if worlds.len() == 1 => "",
                true => "when simulated",
                false => "when measured",
            };
            let layout = |points, part| Layout::of_curves(group, points, [&self.axes, &self.compared], part);
            // More rounds go to a cell's point, so it is the one that measures the max throughput.
            let point = |curve: &&Curve<'a>| {
                curve.saturated().or(curve.past_max_throughput().first()).map_or(curve.lightest(), Step::point)
            };
            let by_point: BTreeMap<_, _> = curves.iter().map(|curve| (&point(curve).at, *curve)).insert_all();
            let of_curves = layout(curves.iter().map(point).collect(), world.into());
            let max_cell = |point: &'a Point| max_throughput_cell(by_point[&point.at], point, limits);
            let within_slo = limits.map(|limits| {
                of_curves.cells_of(SLO_RATE, &|point| slo_rate_cell(by_point[&point.at], max_cell(point), limits))
            });
            let at_rate = |&rate: &f64| -> Vec<Cells<'a>> {
                let points = curves.iter().filter_map(|curve| curve.sustained(rate)).map(Step::point).collect();
                let layout = layout(points, format!("at {}/s {world}", thousands(rate)).trim_end().into());
                let metrics = layout.metrics(question, limits).into_iter().filter(|it| it.name != "throughput");
                metrics.map(|metric| layout.cells_of(metric, &|point| equal_load_cell(point, metric, limits))).collect()
            };
            let rates =
                if curves.len() > 1 && curves[0].is_searched() { Self::common_rates(curves) } else { Vec::new() };
            CurveCells {
                within_slo,
                max_throughput: of_curves.cells_of(MAX_THROUGHPUT, &max_cell),
                at_equal_load: rates.last().map(at_rate).unwrap_or_default(),
                at_light_load: rates.first().map(at_rate).unwrap_or_default(),
            }
        };
        worlds.iter().map(of_world).collect()
    }

    /// Returns the knee of the only curve.
    pub(super) fn knee(&self) -> Option<Knee> {
        let [only] = &self.all[..] else { return None };
        let (highest, p99) = (only.highest_sustained()?, Metric::known("p99"));
        Some(Knee {
            rate: highest.rate,
            p99_ns: highest.point().value(p99)?,
            p99_interval: highest.point().estimate(p99)?.interval,
            p99_doubles_from: only.doubles_from(p99).map(|step| step.rate),
        })
    }

    /// Returns the curves as `--json` has them. `highest_rate` is the highest sustained rate, and `highest_p99_ns` the
    /// p99 there. `limit` says why the next rate was not sustained. `p99_doubles_from` is the rate at which p99 has
    /// doubled, which stands in for the knee if batches grow with the load.
    pub(super) fn documents(&self) -> impl Iterator<Item = Json> {
        let [p50, p99] = ["p50", "p99"].map(Metric::known);
        self.all.iter().map(move |curve| {
            let max = curve.max_throughput();
            json!({
                "axes": stored_axes(curve.lightest(), &self.axes),
                "rates": curve.steps.iter().map(|step| step.rate).collect::<Vec<_>>(),
                "highest_rate": curve.highest_sustained().map(|highest| highest.rate),
                "max_throughput": max.as_ref().map(|max| max.value),
                "max_throughput_interval": max.and_then(|max| max.interval),
                "limit": curve.limit(),
                "bottleneck": curve.bottleneck(),
                "lightest_p50_ns": curve.lightest().value(p50),
                "highest_p99_ns": curve.highest_sustained().and_then(|highest| highest.point().value(p99)),
                "p99_doubles_from": curve.doubles_from(p99).map(|step| step.rate),
            })
        })
    }
}

fn max_throughput_cell<'a>(curve: &Curve<'_>, point: &'a Point, limits: Option<&Limits>) -> Cell<'a> {
    let mut doubts = point.doubts(Metric::known("throughput"));
    doubts.retain(|doubt| doubt.kind.severity == WarningSeverity::Disturbing && !doubt.kind.is_of_overload);
    // Gossip sustains a higher rate if it misses more nodes. It fails if they spoil its median, and is marked if they spoil its p99.
    let highest = curve.highest_sustained().map(Step::point).filter(|_| !curve.is_judged_without_faults);
    let fails = |it: &Obstacle| matches!(it.kind, ObstacleKind::Failure | ObstacleKind::Outage);
    let failure_of = |name: &str| obstacles::of(highest?, Metric::known(name), None).filter(fails);
    let failure = failure_of("p50");
    if let Some((highest, flaw)) = highest.zip(failure.or_else(|| failure_of("p99"))) {
        doubts.extend(highest.doubts(Metric::known("p99")).into_iter().filter(|doubt| doubt.kind.mark == flaw.doubt));
    }
    Cell {
        name: String::new(),
        point,
        estimate: curve.max_throughput(),
        doubts,
        is_bound: curve.why_at_least().is_some(),
        extent: None,
        obstacle: curve.steps.iter().find_map(|step| obstacles::violation(step.point(), limits)).or(failure),
    }
}

/// Returns a cell at a rate that the run chose. The curve may meet the SLO at a lower one, so a miss is no obstacle.
fn equal_load_cell<'a>(point: &'a Point, metric: Metric, limits: Option<&Limits>) -> Cell<'a> {
    let obstacle = obstacles::of(point, metric, limits).filter(|it| it.kind != ObstacleKind::MissesSlo);
    Cell { obstacle: obstacle.map(|it| Obstacle { missed: None, ..it }), ..Cell::of(point, metric) }
}

/// Returns the highest measured rate that meets the SLO. The true one lies between that and the next.
fn slo_rate_cell<'a>(curve: &Curve<'_>, max: Cell<'a>, limits: &Limits) -> Cell<'a> {
    let Some(rate) = limits.highest_within(curve).map(|step| step.rate) else {
        let miss = obstacles::missed_slo(closest_step(limits, curve).point(), limits);
        let obstacle = max.obstacle.or(miss).or(Some(Obstacle::new(ObstacleKind::Overload, OVERLOADED)));
        return Cell { estimate: Some(Estimate::without_values(0.0, None)), is_bound: false, obstacle, ..max };
    };
    let is_bound = rate >= curve.highest_rate() && max.is_bound;
    let next = curve.steps.iter().map(|step| step.rate).find(|&next| next > rate && !is_bound);
    Cell {
        estimate: Some(Estimate::without_values(rate, next.map(|next| [rate, next]))),
        is_bound,
        obstacle: failure_below(curve, rate, limits),
        ..max
    }
}

/// Finds a simulated curve that meets the SLO at this `rate`, but not below it: a failing warning made it miss the SLO at a lower
/// rate, or it misses the SLO at several light loads.
///
/// The answer rules that curve out. Light loads are the rates below half of `rate`, at which a long `batch.linger` can
/// miss an SLO.
fn failure_below(curve: &Curve<'_>, rate: f64, limits: &Limits) -> Option<Obstacle> {
    let mut light_misses = 0;
    for step in curve.steps.iter().filter(|step| step.rate < rate && step.holds() && step.point().is_simulated()) {
        match limits.first_miss(step) {
            Some((_, Cause::Invalid { doubt, .. })) => return Some(Obstacle::new(ObstacleKind::Doubt, doubt)),
            Some((metric, Cause::Value { .. })) if metric.name != "throughput" && 2.0 * step.rate <= rate => {
                light_misses += 1;
            }
            _ => {}
        }
    }
    (light_misses > 1).then(|| Obstacle::new(ObstacleKind::Doubt, "misses the SLO at light loads"))
}

/// The largest share of the lowest max throughput at which curves are compared. Nearer to it, one curve's queue decides.
const MAX_EQUAL_LOAD: f64 = 0.75;
