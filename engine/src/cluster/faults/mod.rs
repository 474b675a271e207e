//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod inject;
mod plan;
mod report;
mod split;

pub(super) use inject::{ActiveFaults, FaultInjector};
pub(super) use plan::{FaultPlan, FaultTarget};
pub use report::FaultReport;
pub(super) use report::of as reports;
pub(crate) use split::voters_up;
pub use split::{Side, SplitReport, VotersUp};
