//! Consensus, stores and transactions: clients send commands to a cluster.

use serde_json::Value as Json;

use crate::check::witness::Claim;
use crate::cluster::{self, Extras, Measured, Outcome, Phase, Stall};
use crate::host;
use crate::host::instructions::Instructions;
use crate::registry;
use crate::results::warnings::warnings;
use crate::results::{FamilyParts, HostsLine, PointLine, PointResult};
use crate::run::figures;
use crate::run::finished::{Finished, RunError};
use crate::run::job::Job;
use crate::run::placed;
use crate::run::references::References;
use crate::run::runner::Runner;
use crate::run::{settings, stalls};
use crate::spec::{Placement, Point};

/// Returns the runner of a point: that of a family, or else the one with clients and a cluster.
pub(super) fn runner_of(point: &Point) -> &'static dyn Runner {
    registry::families().find_map(|family| (family.runner)(point)).unwrap_or(&Commands)
}

struct Commands;

impl Runner for Commands {
    fn run(&self, mut job: Job<'_>) -> Result<(), RunError> {
        let instructions = count(&mut job)?;
        let (result, outcome, hosts, stalls) = measure(&mut job)?;
        let mut line = PointLine::of(&result, &outcome.recording, hosts);
        line.instructions = instructions;
        line.stalls = stalls;
        line.parts = FamilyParts::of(job.point, &outcome);
        job.dir.append_point(job.finished.count(), &line, job.label, &outcome.recording, outcome.window_closed)?;
        job.observer.finished(&result);
        job.finished.points.push(result);
        Ok(())
    }

    fn restore(
        &self,
        point: &Point,
        line: Json,
        finished: &mut Finished,
        references: &mut References,
    ) -> serde_json::Result<()> {
        let result = serde_json::from_value(line)?;
        references.remember(point, &result);
        finished.points.push(result);
        Ok(())
    }
}

const LIMIT_REACHED: &str = "limit_reached: run.duration ended the window while the point waited for run.until_answered, \
                             or for a fault; raise the duration";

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

/// Runs a fresh cluster under load, and checks the run if the experiment asks for it.
fn measure(job: &mut Job<'_>) -> Result<(PointResult, Outcome, Option<HostsLine>, Vec<Stall>), RunError> {
    let Job { experiment, point, point_run, label, interrupted, ref mut observer, ref mut references, .. } = *job;
    let failed = |source| RunError::of_point(label, source);
    let violated = |breach| RunError::Unsafe { label: label.into(), breach: Box::new(breach) };
    let disk = references.disk_under(point)?;
    let tcp_congestion = cluster::tcp_congestion(point).map_err(failed)?;
    let is_elsewhere = point.is_virtual() || point.cluster.placement == Placement::Hosts;
    let probe = || if is_elsewhere { 0.0 } else { host::core_round_trip_ns() };
    let before = probe();
    let run = experiment.spec.run();
    let faults = point.faults();
    // Replicas that merge (CRDTs) are not linearizable, so their results say that they were not checked.
    let check = experiment.check && !point.cluster.protocol.merges();
    let extras = Extras { traced: check, live: observer.live() };
    let progress = &mut |phase| observer.phase(phase);
    let measured = cluster::measure_placed(point, run, point_run.seed, faults, extras, interrupted, progress);
    let Measured { outcome, trace, hosts, stalls } = measured.map_err(failed)?;
    let round_trip = [before, probe()];
    let mut checked_commands = 0;
    if check {
        observer.phase(Phase::Checking);
        let claim = Claim::of(point, outcome.recording.tally.completed).under(faults, point);
        checked_commands = trace.verify_claim(point.cluster.machine, claim).map_err(violated)?.commands;
        registry::families().try_for_each(|family| (family.check)(point, &outcome, &trace)).map_err(violated)?;
    }
    let warnings = warnings(point, &outcome, disk.as_ref(), round_trip);
    let mut result = figures::result(experiment.spec.name(), point, point_run, &outcome, &warnings);
    if point.until_answered.is_some() && u128::from(outcome.window_ns) == run.duration.as_nanos() {
        result.warnings.push(LIMIT_REACHED.into());
    }
    result.tcp_congestion = tcp_congestion;
    (result.checked, result.checked_commands) = (check, checked_commands);
    if check {
        // The check has just verified that no acknowledged command is lost.
        result.faults.iter_mut().for_each(|fault| fault.lost = Some(0));
    }
    result.warnings.extend(Vec::from_iter(registry::families().flat_map(|family| (family.warnings)(point, &result))));
    result.warnings.extend(settings::warnings(point, &outcome, &result));
    result.warnings.extend(hosts.iter().flat_map(|hosts| placed::warnings(point, &outcome, hosts, check)));
    result.warnings.extend(stalls::warnings(&stalls, result.response_ns.p50));
    result.chosen.extend(hosts.iter().flat_map(|hosts| placed::chosen(point, hosts)));
    result.core_round_trip_ns = round_trip;
    references.compare(point, &mut result);
    result.storage = disk.map(|disk| figures::storage(&disk, &outcome));
    Ok((result, outcome, hosts.map(|hosts| placed::line(point, &hosts)), stalls))
}
