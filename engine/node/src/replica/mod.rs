//! A replica without I/O: its node, client sessions, state machine and log.

pub mod machine;
pub mod node;
pub mod reconfiguration;
mod results;
pub mod rollback;
pub mod session;
pub mod store;
pub mod trace;
pub mod wal;
