//! The values that configure the measured code, each with its written form. The keys that take them are in the harness.

pub(crate) mod distribution;
mod names;
mod operations;
mod payloads;
pub(crate) mod quoting;
mod sync_times;
pub(crate) mod units;

pub(crate) use distribution::KeyPattern;
pub use distribution::Keys;
pub use names::{MachineName, SnapshotBasis};
pub(crate) use operations::{OnConflict, OperationKind, Shares};
pub(crate) use payloads::Payloads;
pub(crate) use sync_times::{SyncTimes, VirtualDisk, rounded};
