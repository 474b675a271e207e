//! Workload: arrivals on an absolute schedule, keys, commands.
//!
//! Everything here is drawn from a seed before it is needed, costs nanoseconds a command, and is independent of the
//! transport, because the load generator must never be the bottleneck.

mod arrivals;
pub mod batch;
pub(crate) mod command;
mod commands;
pub(crate) mod keys;
pub(crate) mod kv;
pub(crate) mod outcomes;
pub(crate) mod planner;
pub(crate) mod preload;
pub(crate) mod probe;
pub mod request;
pub(crate) mod samples;
pub(crate) mod surge;
pub(crate) mod zipf;

pub use arrivals::{Arrivals, Schedule};
pub use commands::{CommandStream, Mix};
pub use kv::KvCommand;
