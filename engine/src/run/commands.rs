//! Measures a point whose clients send commands.

use std::sync::atomic::AtomicBool;

use super::{Experiment, Finished, Measured, Observer, PointError, PointRun, References, figures};
use crate::check::transactions;
use crate::check::witness::Claim;
use crate::cluster::{self, Extras, Outcome, Phase};
use crate::host;
use crate::results::warnings::warnings;
use crate::results::{PointResult, RunDir, StoreError};
use crate::spec::{Placement, Point};

/// The stored result, and the recordings behind it.
type Commands = (PointResult, Outcome);

impl Measured for Commands {
    fn store(&self, dir: &mut RunDir, index: usize, label: &str) -> Result<(), StoreError> {
        let (result, outcome) = self;
        dir.append(index, result, label, &outcome.recording, outcome.window_closed)
    }

    fn finish(self: Box<Self>, finished: &mut Finished, observer: &mut dyn Observer) {
        observer.finished(&self.0);
        finished.points.push(self.0);
    }
}

/// Runs a fresh cluster under load, and checks the run if the experiment asks for it.
pub(super) fn measure_point(
    experiment: &Experiment<'_>,
    point: &Point,
    point_run: PointRun,
    references: &mut References,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<Commands, PointError> {
    let disk = references.disks.under(point)?;
    let tcp_congestion = cluster::tcp_congestion(point).map_err(PointError::Drive)?;
    let is_elsewhere = point.is_virtual() || point.cluster.placement == Placement::Hosts;
    let probe = || if is_elsewhere { 0.0 } else { host::core_round_trip_ns() };
    let before = probe();
    let run = experiment.spec.run();
    let faults = experiment.spec.faults();
    // Stores are not linearizable, and their results say that they were not checked.
    let check = experiment.check && !point.cluster.protocol.merges();
    let extras = Extras { traced: check, live: observer.live() };
    let progress = &mut |phase| observer.phase(phase);
    let measured = cluster::measure_with(point, run, point_run.seed, &faults, extras, interrupted, progress);
    let (outcome, trace) = measured.map_err(PointError::Drive)?;
    let round_trip = [before, probe()];
    let mut checked_commands = 0;
    if check {
        observer.phase(Phase::Checking);
        let claim = Claim::of(point, outcome.recording.tally.completed).under(&faults, point);
        checked_commands = trace.verify_claim(point.cluster.machine, claim).map_err(PointError::Unsafe)?.commands;
        if let Some(recorded) = &outcome.recording.transactions {
            transactions::verify(&trace, recorded, point.transactions.rules.scheme).map_err(PointError::Unsafe)?;
        }
    }
    let warnings = warnings(point, &outcome, disk.as_ref(), round_trip);
    let mut result = figures::result(experiment.spec.name(), point, point_run, &outcome, &warnings);
    result.tcp_congestion = tcp_congestion;
    (result.checked, result.checked_commands) = (check, checked_commands);
    // The check has just verified that no acknowledged command is lost.
    result.faults.iter_mut().for_each(|fault| fault.lost = check.then_some(0));
    result.core_round_trip_ns = round_trip;
    references.floors.compare(point, &mut result);
    result.storage = disk.map(|disk| figures::storage(&disk, &outcome));
    Ok((result, outcome))
}
