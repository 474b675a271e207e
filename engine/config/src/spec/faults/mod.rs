//! `[[faults]]`: faults injected into the cluster during the measurement.

use super::settings::point::Point;
use crate::fault_kinds::Fault;

mod axes;
mod check;
mod members;
mod network;
mod nodes;
mod setting;
mod shards;
mod systems;

pub use axes::fault_values;
pub(super) use axes::{assume_targets, axis_named, key_named, set, varied};
pub(super) use check::lay;
pub use members::fewest_voters;
pub(super) use setting::LIST;

impl Point {
    /// The faults injected at this point, one entry per occurrence, in the order of the config.
    pub fn faults(&self) -> &[Fault] {
        &self.faults
    }

    pub fn has_rolling_restart(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.is_rolling())
    }

    pub fn has_partition(&self) -> bool {
        self.faults.iter().any(|fault| fault.kind.info().is_partition())
    }

    /// Returns the point as a probe measures it: without faults, and for a fixed time.
    #[must_use]
    pub fn without_faults(&self) -> Self {
        Self { faults: Vec::new(), until_answered: None, ..self.clone() }
    }

    /// Undoes [`without_faults`](Self::without_faults).
    #[must_use]
    pub fn with_faults_of(self, original: &Self) -> Self {
        Self { faults: original.faults.clone(), until_answered: original.until_answered, ..self }
    }
}
