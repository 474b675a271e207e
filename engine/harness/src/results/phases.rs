//! The commands before, during and after the faults, as they are stored. A command counts for the phase in which it ended.

use std::collections::BTreeMap;
use std::ops::Range;

use hdrhistogram::Histogram;
use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Point;
use quorumbench_config::text::folded;
use quorumbench_config::text::histograms::encode_histogram;
use quorumbench_node::measure::{BIN_NS, CommandOutcome, Effect, OperationRecording, SLICE_NS, Timeline};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{FaultLine, Percentiles};

/// The phases of a window. Their edges are multiples of 50 ms, and one without a length is absent.
#[derive(Debug, Default, Serialize, Deserialize, JsonSchema)]
pub struct Phases {
    /// Until the first fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    before: Option<PhaseLine>,
    /// From then until the last fault has ended, with its outage and all commands that it affected.
    #[serde(skip_serializing_if = "Option::is_none")]
    during: Option<PhaseLine>,
    #[serde(skip_serializing_if = "Option::is_none")]
    after: Option<PhaseLine>,
}

/// The commands that ended in a phase. Fields are those of the whole line, and latencies have two digits.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct PhaseLine {
    /// The start, in nanoseconds from that of the window.
    at_ns: u64,
    until_ns: u64,
    completed_per_s: f64,
    errors: u64,
    failed_attempts: u64,
    shed: u64,
    /// The share of the commands that succeeded; null without any.
    availability: Option<f64>,
    response_ns: Percentiles,
    histograms: PhaseHistograms,
    /// Absent for a load without keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    operations: Option<PhaseParts>,
    /// Absent unless clients are in several regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    regions: Option<PhaseParts>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct PhaseHistograms {
    response: String,
}

/// The response times of each kind of operation, or of each region.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct PhaseParts {
    each: BTreeMap<String, PhasePart>,
}

#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct PhasePart {
    response_ns: Percentiles,
    histogram: String,
}

impl Phases {
    pub fn of(
        point: &Point,
        faults: &[FaultLine],
        window_ns: u64,
        timeline: &Timeline,
        operations: Option<&OperationRecording>,
    ) -> Self {
        let began = faults.iter().zip(&timeline.effects).filter_map(|(fault, effect)| span(fault, effect, window_ns));
        let during = began.reduce(|all, next| all.start.min(next.start)..all.end.max(next.end));
        let [start, end] = during.map_or([window_ns; 2], |during| {
            [during.start / SLICE_NS, during.end / SLICE_NS + 1].map(|slice| window_ns.min(slice * SLICE_NS))
        });
        let [before, during, after] = [0..start, start..end, end..window_ns]
            .map(|phase| (!phase.is_empty()).then(|| PhaseLine::of(point, phase, window_ns, timeline, operations)));
        Self { before, during, after }
    }
}

/// Returns the time from a fault's start until it is over, with all its effects on commands; `None` if it never began.
fn span(fault: &FaultLine, effect: &Effect, window_ns: u64) -> Option<Range<u64>> {
    let at_ns = Some(fault.at_ns?.max(0).cast_unsigned()).filter(|&at_ns| at_ns < window_ns)?;
    let outages = effect.outage.iter().chain(&effect.cut_off).map(|outage| outage.at_ns + outage.length_ns);
    let ends = outages.chain(effect.disturbance.iter().map(|it| it.until_ns));
    let ends = ends.chain(fault.stop.and_then(|stop| stop.back_after_ns).map(|ns| at_ns + ns));
    Some(at_ns..ends.chain(fault.until_ns.map(|ns| ns.max(0).cast_unsigned())).fold(at_ns, u64::max))
}

impl PhaseLine {
    fn of(
        point: &Point,
        phase: Range<u64>,
        window_ns: u64,
        timeline: &Timeline,
        operations: Option<&OperationRecording>,
    ) -> Self {
        // The last phase also has the commands that ended after the window.
        let ended = phase.start..if phase.end == window_ns { u64::MAX } else { phase.end };
        let slices = (ended.start / SLICE_NS) as usize..(ended.end / SLICE_NS) as usize;
        let count = |all: &mut dyn Iterator<Item = (u64, u64)>| -> u64 {
            all.filter(|(at_ns, _)| ended.contains(at_ns)).map(|(_, count)| count).sum()
        };
        let [errors, shed] =
            [CommandOutcome::Failed, CommandOutcome::Shed].map(|it| count(&mut timeline.setbacks.ended_as(it)));
        let bins = &timeline.bins()[(phase.start / BIN_NS) as usize..phase.end.div_ceil(BIN_NS) as usize];
        let completed: u64 = bins.iter().map(|bin| u64::from(bin.completed)).sum();
        let response = timeline.times.sum(slices.clone());
        let commands = response.len() + shed;
        // If all commands were given up, their times are no latencies.
        let is_void = errors > 0 && errors >= response.len();
        let operations = operations.filter(|_| !is_void).map(|operations| {
            let mut kinds: Vec<_> = timeline.by_kind.iter().map(|(&kind, it)| (kind, it.sum(slices.clone()))).collect();
            let usual = kinds.iter().fold(response.clone(), |rest, (_, times)| rest - times);
            kinds.push((operations.usual(), usual));
            PhaseParts::of(kinds.into_iter().map(|(kind, times)| (kind.name().into(), times)))
        });
        let names = point.region_names();
        let regions = timeline.by_region.iter().map(|(&node, times)| (folded(names[node]), times.sum(slices.clone())));
        Self {
            at_ns: phase.start,
            until_ns: phase.end,
            completed_per_s: completed as f64 * 1e9 / (phase.end - phase.start) as f64,
            errors,
            failed_attempts: count(&mut timeline.setbacks.failed_attempts()),
            shed,
            availability: (commands > 0).then(|| 1.0 - (errors + shed) as f64 / commands as f64),
            response_ns: if is_void { Percentiles::default() } else { Percentiles::from(&response) },
            histograms: PhaseHistograms { response: encode_histogram(&response) },
            operations,
            regions: Some(PhaseParts::of(regions)).filter(|regions| !is_void && !regions.each.is_empty()),
        }
    }
}

impl PhaseParts {
    fn of(parts: impl Iterator<Item = (String, Histogram<u64>)>) -> Self {
        let part = |times| PhasePart { response_ns: Percentiles::from(&times), histogram: encode_histogram(&times) };
        Self { each: parts.map(|(name, times)| (name, part(times))).insert_all() }
    }
}
