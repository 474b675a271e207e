//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod clients;
mod disturbances;
mod done;
pub(super) mod downtime;
mod effects;
mod inject;
pub(super) mod observed;
mod offer;
pub mod outcome;
mod pacing;
mod partial_outages;
mod pending;
mod plan;
mod recovery;
mod report;
mod roster;
pub mod running;

pub(crate) use clients::set_client_fault;
pub use done::{StopOutcome, StopReport};
pub use effects::Evidence;
pub use inject::ActiveFaults;
pub(crate) use inject::{FaultInjector, Slowdowns};
pub use observed::OBSERVED;
pub(crate) use offer::Offer;
pub(crate) use pacing::Pacer;
pub use pacing::Progress;
pub(crate) use pending::RecoveryWatch;
pub(crate) use plan::FaultPlan;
pub use plan::FaultTarget;
pub use report::{FaultReport, Side, SplitReport};
