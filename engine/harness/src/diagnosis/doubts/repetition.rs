//! The input of the rules that raise warnings.

use quorumbench_config::spec::{Point, Run, Spec};
use quorumbench_machines::host::disk::Disk;

use crate::check::witness::WitnessViolation;
use crate::cluster::Measured;
use crate::results::PointRecord;

/// A repetition of a point with commands, before it is stored.
pub struct Repetition<'a> {
    pub spec: &'a Spec,
    pub point: &'a Point,
    pub run: Run,
    pub measured: &'a Measured,
    /// The results, without any warning, so that no rule depends on the order in which they run. A rule may call another.
    pub record: PointRecord,
    /// The disk of the replicas' logs, if it is a real one.
    pub disk: Option<&'a Disk>,
    /// True if the run has `--check`.
    pub is_checked: bool,
    /// A violation that the check has found in a running cluster.
    pub violation: Option<&'a WitnessViolation>,
}

impl<'a> Repetition<'a> {
    /// Describes a measurement that is not checked or stored, such as a probe.
    pub fn of_probe(spec: &'a Spec, point: &'a Point, run: Run, measured: &'a Measured) -> Self {
        let record = PointRecord::of(spec.name(), point, 0, run.seed, measured);
        Self { spec, point, run, measured, record, disk: None, is_checked: false, violation: None }
    }
}
