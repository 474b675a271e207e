//! The input of the rules that raise warnings.

use crate::check::witness::WitnessViolation;
use crate::cluster::Measured;
use crate::host::disk::Disk;
use crate::results::PointRecord;
use crate::spec::{Point, Run, Spec};

/// A repetition of a point with commands, before it is stored.
pub struct Repetition<'a> {
    pub spec: &'a Spec,
    pub point: &'a Point,
    pub run: Run,
    pub measured: &'a Measured,
    /// The results. Rules see only the released warnings in them, so that none depends on the order in which they run.
    pub record: PointRecord,
    /// The disk of the replicas' logs, if it is a real one.
    pub disk: Option<&'a Disk>,
    /// True if the run has `--check`.
    pub is_checked: bool,
    /// A violation that the check has found in a running cluster.
    pub violation: Option<&'a WitnessViolation>,
}
