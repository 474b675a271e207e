//! Faults of a measured cluster: their schedule, their injection into replicas, and their effects.

mod catch_up;
mod inject;
mod majority;
mod plan;
mod report;
mod split;

pub(super) use catch_up::CatchUpTargets;
pub(super) use inject::FaultInjector;
pub use majority::VotersUp;
pub(crate) use majority::voters_up;
pub(super) use plan::{FaultPlan, FaultTarget};
pub use report::FaultReport;
pub(super) use report::of as reports;
pub use split::{Side, SplitReport};
