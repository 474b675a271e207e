//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod effects;
mod inject;
mod pacing;
mod plan;
mod report;

pub(super) use effects::Evidence;
pub(super) use inject::{ActiveFaults, FaultInjector};
pub(super) use pacing::{Pacer, Progress};
pub(super) use plan::{FaultPlan, FaultTarget};
pub(super) use report::of as reports;
pub use report::{FaultReport, Side, SplitReport};
