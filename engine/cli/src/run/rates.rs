//! The rates of a run with `load.rate = "auto"`: those around the searched highest sustained rates, and those that close gaps afterwards.
//!
//! A curve gets every fourth step from a tenth of the lowest highest sustained rate among the curves; one ten times lower, for the idle
//! latency; and its highest sustained rate, two steps below it and one above. Light rates with fewer than 20 commands in a window are left
//! out.
//!
//! In real time, the highest sustained rate moves from one window to the next. A curve then also gets a rate that overloads it in all of them, so that
//! their throughput estimates its max throughput. Where that takes many rounds, the steps next to the highest sustained rate are left out.
//!
//! In virtual time, the overloaded rate is one step above the highest sustained rate. It is raised if the cluster
//! completes more there than the previous step offered, or if only the probe failed at that rate.
//!
//! `--dry-run` and `--point` count whole curves. `--resume` keeps the rates that were chosen, but restarts an
//! unfinished search. With `--interleave`, the new build chooses the rates for both, so the base need not support
//! `auto`.

use std::sync::atomic::AtomicBool;

use quorumbench_analysis::gaps::{Gap, Wanted};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{CurveRates, Point, Spec};
use quorumbench_config::text::three_digits;
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::results::Shortfall;
use quorumbench_harness::results::searched::SearchedCurve;
use quorumbench_harness::runner::finished::RunError;
use serde_json::json;

use super::ahead::{Ahead, threads_for};
use super::ladder::{self, SATURATING};
use super::rate_search::{self, search_rates};
use crate::progress::SearchProgress;

/// Searches the curves among `points`, which are those of `spec` with a folder for their logs. Returns the config with the rates
/// of each curve. Those near its highest sustained rate are at the distances `around` it, or else at the usual ones.
pub(super) fn searched(
    spec: &Spec,
    points: &[Point],
    around: Option<&[i32]>,
    interrupted: &AtomicBool,
    tell: &mut dyn FnMut(&str, SearchProgress<'_>),
) -> Result<(Spec, Vec<SearchedCurve>), RunError> {
    let curves: Vec<&Point> = points.iter().filter(|point| point.has_auto_rate()).collect();
    let found: Vec<_> = curves.iter().copied().zip(search_all(spec, &curves, interrupted, tell)?).collect();
    // A point that waits for answers would wait long at a light rate.
    let window_s = if points[0].until_answered.is_some() { 1.0 } else { spec.run().duration.as_secs_f64() };
    let lightest = ladder::step(MIN_COMMANDS / window_s);
    let mut rates = CurveRates::new();
    for (point, curve) in &found {
        let compared = found.iter().filter(|(other, _)| other.is_virtual() == point.is_virtual());
        let lowest_max_step = compared.filter_map(|(_, other)| other.highest_rate.map(ladder::step)).min();
        let around = match around {
            // A curve without an end has no bend to show.
            _ if curve.end.is_none() => &[0],
            Some(around) => around,
            // A stream has few updates in a window, so the step above its highest sustained rate may be sustained by chance.
            None if point.is_virtual() && point.is_stream() => &[-2, -1, 0, 1, 2],
            None if point.is_virtual() || !point.faults().is_empty() => &[-2, -1, 0, 1],
            None if spec.stopping_rule().is_some() => &[-2, 0, SATURATING],
            None => &[-2, -1, 0, 1, SATURATING],
        };
        let steps = match curve.highest_rate.zip(lowest_max_step) {
            Some((highest_rate, lowest_max_step)) => {
                ladder::choose(ladder::step(highest_rate), lowest_max_step, lightest, around)
            }
            // One point shows what is wrong, as it would in any run.
            None => [lightest].into(),
        };
        rates.insert(point.curve_id(), steps.into_iter().map(ladder::rate).collect());
    }
    Ok((with_rates(spec, &rates)?, found.into_iter().map(|(_, curve)| curve).collect()))
}

/// Searches each curve; those in virtual time on all cores, if no other is among them.
fn search_all(
    spec: &Spec,
    curves: &[&Point],
    interrupted: &AtomicBool,
    tell: &mut dyn FnMut(&str, SearchProgress<'_>),
) -> Result<Vec<SearchedCurve>, RunError> {
    let is_virtual = curves.iter().all(|point| point.is_virtual());
    let threads = if is_virtual { threads_for(curves.iter().copied(), spec.run()) } else { 0 };
    let compute =
        |at, stop: &AtomicBool, probing: &mut dyn FnMut(Option<f64>)| search_rates(spec, curves[at], stop, probing);
    Ahead::scope(curves.len(), threads, &compute, |ahead| {
        let mut found = Vec::new();
        for (at, point) in curves.iter().enumerate() {
            let label = Some(spec.label(point)).filter(|label| !label.is_empty()).unwrap_or_else(|| spec.name().into());
            let probing = &mut |rate| tell(&label, SearchProgress::Probing(rate));
            let searched =
                if is_virtual { ahead.take(at, interrupted, probing) } else { compute(at, interrupted, probing) };
            let (text, curve) = match searched {
                Ok(curve) => (finding(&curve), curve),
                Err(DriveError::Interrupted) => return Err(RunError::Interrupted),
                Err(error) => {
                    (format!("failed: {error}"), SearchedCurve { axes: point.axes(), ..SearchedCurve::default() })
                }
            };
            tell(&label, SearchProgress::Found(&text));
            found.push(curve);
        }
        Ok(found)
    })
}

/// Returns the config with a further rate in each gap; `None` if there is none to add.
pub(super) fn narrowed(spec: &Spec, gaps: &[Gap]) -> Result<Option<Spec>, RunError> {
    let mut rates = CurveRates::new();
    for point in spec.points() {
        rates.entry(point.curve_id()).or_default().extend(point.load.arrival.rate());
    }
    for gap in gaps {
        let step = match gap.wanted {
            Wanted::Between(low, high) => ladder::between(low, high),
            Wanted::Near(rate) => Some(ladder::step(rate)),
        };
        rates.entry(gap.curve.clone()).or_default().extend(step.map(ladder::rate));
    }
    Ok(Some(with_rates(spec, &rates)?).filter(|longer| longer.points().len() > spec.points().len()))
}

fn with_rates(spec: &Spec, rates: &CurveRates) -> Result<Spec, RunError> {
    rate_search::with_rates(spec, rates).map_err(|error| RunError::of_point("", error))
}

fn finding(curve: &SearchedCurve) -> String {
    let probes = curve.probes.len();
    let Some(highest_rate) = curve.highest_rate else { return format!("no rate was sustained in {probes} probes") };
    let about = if curve.end.and_then(|end| end.shortfall) == Some(Shortfall::Cluster) { "about" } else { "at least" };
    let advice = if curve.end.is_none() { "; no bottleneck was reached: add costs" } else { "" };
    let unit = Metric::known("throughput").title_in(&json!({"axes": curve.axes}));
    format!("{about} {} {unit}, in {probes} probes{advice}", three_digits(highest_rate))
}

/// Fewest commands in the window of a light rate.
const MIN_COMMANDS: f64 = 20.0;
