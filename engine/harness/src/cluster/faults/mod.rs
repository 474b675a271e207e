//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod clients;
mod done;
mod effects;
mod inject;
pub(super) mod observed;
mod offer;
mod pacing;
mod plan;
mod recovery;
mod report;
mod roster;

pub(super) use clients::set_client_fault;
pub(super) use effects::Evidence;
pub(super) use inject::{ActiveFaults, FaultInjector, Slowdowns};
pub use observed::OBSERVED;
pub(super) use offer::Offer;
pub(super) use pacing::{Pacer, Progress};
pub(super) use plan::{FaultPlan, FaultTarget};
pub(super) use report::of as reports;
pub use report::{FaultReport, Side, SplitReport};
