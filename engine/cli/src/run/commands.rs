//! Consensus, stores and transactions: clients send commands to a cluster.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::spec::{Placement, Point, Run, curve_id};
use quorumbench_harness::check::witness::{Claim, Trace, WitnessViolation};
use quorumbench_harness::cluster::{self, Connections, DriveError, Extras, Measured, Phase};
use quorumbench_harness::diagnosis::doubts::Repetition;
use quorumbench_harness::diagnosis::warnings::{
    LIVELOCK, NOT_LINEARIZABLE, NOT_SETTLED, NOTHING_PROMISED, OVERLOADED, UNCHECKED, VIOLATED,
};
use quorumbench_harness::family::{self, Findings};
use quorumbench_harness::results::searched::SearchedCurve;
use quorumbench_harness::results::{
    Bottleneck, ByOperation, ByRegion, FamilyParts, OwnCount, PointRecord, PointWarning, Resource, StorageStats,
};
use quorumbench_harness::runner::Runner;
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::{Experiment, Job, PointRun, Threshold};
use quorumbench_harness::runner::observer::Observer;
use quorumbench_harness::runner::references::{Instrument, References};
use quorumbench_machines::host;
use quorumbench_machines::host::instructions::Instructions;
use quorumbench_node::measure::live::Live;
use serde::Deserialize;
use serde_json::Value as Json;

use super::hosts::run_of;
use super::settling::{Goal, Outcome, Settled, settle};

/// Returns the runner of a point: that of a family, or else the one with clients and a cluster.
pub(super) fn runner_of(point: &Point) -> &'static dyn Runner {
    family::families().find_map(|family| (family.runner)(point)).unwrap_or(&Commands)
}

/// Returns whether a point has clients and a cluster in virtual time. Such a point takes one core, and others do not disturb it.
pub fn is_virtual(point: &Point) -> bool {
    point.is_virtual() && family::families().all(|family| (family.runner)(point).is_none())
}

struct Commands;

/// A point's measurements, and what its checks found.
pub(super) struct Examined {
    measured: Measured,
    parts: FamilyParts,
    found: Findings,
    tcp_congestion: Option<String>,
    /// The round trip between cores, before and after the point.
    round_trip: [f64; 2],
}

impl AsRef<Measured> for Examined {
    fn as_ref(&self) -> &Measured {
        &self.measured
    }
}

impl Outcome for Examined {
    fn ends_run(&self) -> bool {
        self.found.violation.is_some() && !self.found.is_known_unsafe
    }
}

impl Settled<Examined> {
    /// Returns true if the point was overloaded, and neither failed nor violated a property.
    fn has_only_fallen_behind(&self) -> bool {
        let Examined { measured, found, .. } = &self.outcome;
        self.record.is_warned(OVERLOADED) && measured.failure.is_none() && found.violation.is_none()
    }
}

impl Runner for Commands {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        count(&mut job)?;
        // The disk is probed while no cluster uses it.
        job.references.disk_under(job.point)?;
        let Job { experiment, point, point_run, label, interrupted, to_prove, .. } = job;
        // A simulated repetition depends on its seed alone, whichever thread computes it.
        let identity = (!point.is_virtual()).then(|| Json::Object(point.axes()).to_string());
        let mut retries = if is_far_below_the_max_throughput(&job) { MAX_STALL_RETRIES } else { 0 };
        loop {
            let known = identity.as_ref().and_then(|identity| job.references.instruments.get(identity)).cloned();
            let task = Task { experiment, point, point_run, label, to_prove };
            let settled = task.measure(known, interrupted, job.observer)?;
            job.references.instruments.extend(identity.clone().map(|identity| (identity, settled.instrument.clone())));
            if retries == 0 || !settled.has_only_fallen_behind() {
                return store(job, settled);
            }
            retries -= 1;
        }
    }

    fn restore(
        &self,
        point: &Point,
        line: &Json,
        finished: &mut Finished,
        references: &mut References,
    ) -> serde_json::Result<()> {
        let result = PointRecord::deserialize(line)?;
        if result.is_warned(VIOLATED) {
            let breach =
                WitnessViolation::OfFamily { property: "safety", detail: "a stored point has failed its check".into() };
            finished.failure = Some(RunError::Unsafe { label: String::new(), breach: Box::new(breach) });
        }
        references.remember(point, &result);
        Ok(())
    }
}

/// Returns true for a measured rate of a curve that only a stall of the machine can overload: at most half of one that a probe has
/// sustained.
fn is_far_below_the_max_throughput(Job { point, dir, .. }: &Job<'_>) -> bool {
    let curves = SearchedCurve::all_in(dir.manifest()).unwrap_or_default();
    let highest_rate =
        curves.iter().find(|curve| curve_id(&curve.axes) == point.curve_id()).and_then(|curve| curve.highest_rate);
    let is_light =
        point.load.arrival.rate().zip(highest_rate).is_some_and(|(rate, highest_rate)| 2.0 * rate <= highest_rate);
    is_light && !point.is_virtual() && point.faults().is_empty()
}

/// Most times that such a window is measured again.
const MAX_STALL_RETRIES: usize = 2;

/// Derives the figures of a measured point, compares them with those of its baselines, and stores them.
pub(super) fn store(mut job: Job<'_>, settled: Settled<Examined>) -> Result<(), RunError> {
    let instructions = count(&mut job)?;
    let Settled { instrument: Instrument { point, run, .. }, outcome: mut examined, unsettled, .. } = settled;
    let point = &point;
    let is_eventful = examined.found.violation.is_some() || !examined.measured.faults.is_empty();
    if matches!(examined.measured.failure, Some(DriveError::Interrupted)) && job.finished.planned > 1 && !is_eventful {
        // `--resume` measures such a point of a sweep again, in full.
        return Err(RunError::Interrupted);
    }
    examined.found.warnings.extend(unsettled.iter().map(|it| PointWarning::new(NOT_SETTLED, &it.text)));
    let mut result = evaluate(&mut job, point, run, &mut examined)?;
    result.bounds = unsettled.map(|unsettled| unsettled.bounds).unwrap_or_default();
    let Examined { measured, parts, found: Findings { violation, is_known_unsafe, .. }, .. } = examined;
    let limit = Bottleneck::find(point, &measured, &result, job.references.disk_under(job.point)?.as_ref());
    let limit = limit.filter(|_| !result.is_warned(LIVELOCK));
    let connections = Connections::of(&measured.connections);
    let Measured {
        recording, failure, stalls, stages, nodes, layout, regions, operations, other_outage, counts, ..
    } = measured;
    result.add_timeline(point, &recording, operations.as_ref());
    result.instructions = instructions;
    result.stalls = stalls;
    result.connections = connections;
    result.counters = OwnCount::all(&counts, recording.tally.completed);
    result.regions = ByRegion::of(&regions);
    result.operations = operations.map(|operations| ByOperation::of(point, &operations, &recording));
    (result.stages, result.nodes, result.layout) = (stages, Some(nodes), layout);
    if !job.point.load.arrival.is_open() || result.is_behind() && result.commands > 0 {
        result.limit = limit;
    } else {
        result.saturated = limit.filter(|limit| limit.resource != Resource::Unknown);
    }
    result.other_outage = other_outage;
    result.longest_wait = measured.longest_wait;
    result.parts = parts;
    job.store(&result, &recording, measured.window_closed)?;
    match (violation.map(|breach| RunError::Unsafe { label: job.label.into(), breach: Box::new(breach) }), failure) {
        (Some(error), _) if is_known_unsafe => {
            job.finished.failure = Some(error);
            Ok(())
        }
        (Some(error), _) => Err(error),
        (None, Some(error)) => Err(RunError::of_point(job.label, error)),
        (None, None) => Ok(()),
    }
}

/// Returns the instructions of the point, which its first repetition counts.
fn count(job: &mut Job<'_>) -> Result<Option<Instructions>, RunError> {
    if let Some(counted) = job.references.instructions.get(&job.point_run.point) {
        return Ok(counted.clone());
    }
    let counted = cluster::counting::count(job.point, job.experiment.spec.run(), job.dir.path(), job.interrupted);
    let counted = counted.map_err(|source| RunError::of_point(job.label, source))?;
    job.references.instructions.insert(job.point_run.point, counted.clone());
    Ok(counted)
}

/// A repetition of a point that is to be measured.
#[derive(Clone, Copy)]
pub(super) struct Task<'a> {
    pub(super) experiment: &'a Experiment<'a>,
    pub(super) point: &'a Point,
    pub(super) point_run: PointRun,
    pub(super) label: &'a str,
    pub(super) to_prove: &'a [Threshold],
}

impl Task<'_> {
    /// Measures the point until it has settled, starting from the instrument of an earlier repetition if one is `known`.
    pub(super) fn measure(
        self,
        known: Option<Instrument>,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<Settled<Examined>, RunError> {
        let Self { experiment, point, point_run, label, to_prove } = self;
        let mut instrument = known.unwrap_or_else(|| Instrument {
            point: point.with_whole_values_if(is_traced(experiment, point)),
            run: run_of(experiment.spec, point),
            ample: BTreeSet::new(),
        });
        // The check of a recovery takes as long as several failovers.
        instrument.point.checks_recovery = point_run.repetition == 0;
        settle(experiment.spec, &Goal::of(experiment.spec, to_prove), instrument, &mut |point, run| {
            let live = observer.live();
            measure(experiment, (point, run), (point_run, label), live, interrupted, &mut |phase| observer.phase(phase))
        })
    }
}

fn is_traced(experiment: &Experiment<'_>, point: &Point) -> bool {
    has_log_to_check(experiment, point) || point.byzantine() == ByzantineName::Twins
}

/// Runs a fresh cluster under load, and checks the run if the experiment asks for it.
fn measure(
    experiment: &Experiment<'_>,
    (point, run): (&Point, Run),
    (point_run, label): (PointRun, &str),
    live: Option<Arc<Live>>,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(Phase),
) -> Result<Examined, RunError> {
    let failed = |source| RunError::of_point(label, source);
    let violated = |breach| RunError::Unsafe { label: label.into(), breach: Box::new(breach) };
    let tcp_congestion = cluster::tcp_congestion(point).map_err(failed)?;
    let is_elsewhere = point.is_virtual() || point.cluster.placement == Placement::Hosts;
    let probe = || if is_elsewhere { 0.0 } else { host::core_round_trip_ns() };
    let before = probe();
    let check = has_log_to_check(experiment, point);
    let extras = Extras { traced: is_traced(experiment, point), live };
    let measured = cluster::measure(point, run, point_run.seed, point.faults(), extras, interrupted, progress);
    let mut measured = measured.map_err(failed)?;
    let round_trip = [before, probe()];
    if experiment.check {
        progress(Phase::Checking);
    }
    let has_logs = check && point.cluster.protocol.info().reports_log;
    let (parts, found) = examine(point, &measured, experiment.check, has_logs).map_err(violated)?;
    measured.trace = Trace::default();
    Ok(Examined { measured, parts, found, tcp_congestion, round_trip })
}

/// Replicas that merge have no log to trace. Unless their family checks them, their results say that none did.
fn has_log_to_check(experiment: &Experiment<'_>, point: &Point) -> bool {
    experiment.check && !point.cluster.protocol.merges()
}

/// Returns a point's figures with their warnings.
fn evaluate(job: &mut Job<'_>, point: &Point, run: Run, examined: &mut Examined) -> Result<PointRecord, RunError> {
    let Job { experiment, point_run, ref mut references, .. } = *job;
    let Examined { measured, found, tcp_congestion, round_trip, .. } = examined;
    let mut record = PointRecord::of(experiment.spec.name(), point, point_run.repetition, point_run.seed, measured);
    record.tcp_congestion = tcp_congestion.take();
    record.add_chosen_congestion(point);
    record.core_round_trip_ns = *round_trip;
    (record.checked, record.checked_commands) = (found.checked_commands.is_some(), found.checked_commands.unwrap_or(0));
    if has_log_to_check(experiment, point) && !found.excuses {
        // The check has just verified that no acknowledged command is lost.
        record.faults.iter_mut().for_each(|fault| fault.lost = Some(0));
    }
    record.faults.iter_mut().zip(&found.lost).for_each(|(fault, &lost)| fault.lost = lost);

    let disk = references.disk_under(point)?;
    let repetition = Repetition {
        spec: experiment.spec,
        point,
        run,
        measured,
        record,
        disk: disk.as_ref(),
        is_checked: experiment.check,
        violation: found.violation.as_ref(),
    };
    let mut record = repetition.with_warnings(std::mem::take(&mut found.warnings));
    record.checked &= found.violation.is_none();
    if let Some(hosts) = &measured.hosts {
        record.add_hosts(point, hosts);
    }
    references.compare(point, &mut record);
    if point.cluster.protocol.info().reports_log {
        record.storage = disk.map(|disk| StorageStats::of(point, &disk, measured));
    }
    Ok(record)
}

/// Returns the families' parts of the line, and the sum of all findings. The logs are verified if the run `has_logs` to check;
/// `excuses` then stays set only if they have a violation.
fn examine(
    point: &Point,
    measured: &Measured,
    check: bool,
    has_logs: bool,
) -> Result<(FamilyParts, Findings), WitnessViolation> {
    let mut parts = FamilyParts::default();
    let mut sum = Findings::default();
    for part in family::families().flat_map(|family| family.parts) {
        let Some(findings) = (part.of)(point, measured, check)? else { continue };
        parts.add(part.key, findings.value);
        sum.warnings.extend(findings.warnings);
        sum.checked_commands = sum.checked_commands.or(findings.checked_commands);
        sum.excuses |= findings.excuses;
        sum.is_known_unsafe |= findings.is_known_unsafe;
        sum.violation = sum.violation.or(findings.violation);
        sum.lost.extend(findings.lost);
    }
    if has_logs {
        let claim = Claim::of(point, measured.recording.tally.completed).under(point.faults(), point);
        match measured.trace.verify_point(point, claim) {
            Ok(verified) => (sum.checked_commands, sum.excuses) = (Some(verified.commands), false),
            Err(violation) if sum.excuses => {
                sum.checked_commands = Some(claim.answered);
                sum.warnings.push(PointWarning::new(UNCHECKED, NOTHING_PROMISED));
                // A family's own words come first: it knows which replicas are honest.
                if !sum.warnings.iter().any(|warning| warning.code() == NOT_LINEARIZABLE) {
                    sum.warnings.push(PointWarning::new(NOT_LINEARIZABLE, violation.to_string()));
                }
            }
            Err(violation) => return Err(violation),
        }
        family::families().try_for_each(|family| (family.check)(point, measured))?;
    }
    Ok((parts, sum))
}
