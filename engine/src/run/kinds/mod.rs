//! Kinds of experiments, each an implementation of [`Kind`].

mod commands;
mod detection;
mod epidemics;
mod kind;
mod reconciliation;

use crate::spec::{ExperimentKind, Point};
use commands::Commands;
use detection::FailureDetection;
use epidemics::Epidemics;
use kind::Kind;
use reconciliation::Reconciliation;

/// Returns the kind of a point.
pub(super) fn of(point: &Point) -> &'static dyn Kind {
    match point.cluster.protocol.experiment() {
        ExperimentKind::Commands => &Commands,
        ExperimentKind::Epidemics => &Epidemics,
        ExperimentKind::Reconciliation => &Reconciliation,
        ExperimentKind::Detection => &FailureDetection,
    }
}
