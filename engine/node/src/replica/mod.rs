//! A replica without I/O: its node, client sessions, state machine and log.

pub mod machine;
pub mod node;
pub(crate) mod reconfiguration;
pub(crate) mod rollback;
pub mod session;
pub mod store;
pub(crate) mod trace;
pub mod wal;
