//! Workload: arrivals on an absolute schedule, keys, commands.
//!
//! Everything here is drawn from a seed before it is needed, costs nanoseconds a command, and is independent of the
//! transport, because the load generator must never be the bottleneck.

mod arrivals;
pub mod batch;
pub mod bundle;
pub mod command;
mod commands;
pub mod error_reply;
pub mod keys;
pub mod kv;
pub mod outcomes;
pub mod packing;
pub mod planner;
pub mod preload;
pub mod probe;
pub mod request;
pub mod samples;
pub mod stubs;
pub mod surge;
pub mod zipf;

pub use arrivals::{Arrivals, Schedule};
pub use commands::{CommandStream, Mix};
pub use kv::KvCommand;
