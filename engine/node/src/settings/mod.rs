//! The values that configure the measured code, each with its written form. The keys that take them are in the harness.

pub mod distribution;
mod names;
mod operations;
mod payloads;
pub mod quoting;
mod sync_times;
pub mod units;

pub use distribution::Keys;
pub use names::{MachineName, SnapshotBasis};
pub use operations::{OnConflict, OperationKind, Shares};
pub use payloads::Payloads;
pub use sync_times::{SyncTimes, VirtualDisk, rounded};
