//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod clients;
mod done;
pub(super) mod downtime;
mod effects;
mod inject;
pub(super) mod observed;
mod offer;
pub(crate) mod outcome;
mod pacing;
mod plan;
mod recovery;
mod report;
mod roster;
pub(crate) mod running;

pub(crate) use clients::set_client_fault;
pub(crate) use effects::Evidence;
pub(crate) use inject::{ActiveFaults, FaultInjector, Slowdowns};
pub use observed::OBSERVED;
pub(crate) use offer::Offer;
pub(crate) use pacing::{Pacer, Progress};
pub(crate) use plan::{FaultPlan, FaultTarget};
pub(crate) use report::of as reports;
pub use report::{FaultReport, Side, SplitReport};
