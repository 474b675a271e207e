//! The machines that quorumbench runs on, with their processes and links.
//!
//! **This crate is internal, and any release may change it.** Each folder imports only from folders above it in this table:
//!
//! | folder | content |
//! |---|---|
//! | `host` | this machine: description, disk, doctor |
//! | `process` | child processes of a run: start, messages, ports, failures |
//! | `packets` | emulated links that carry real packets |
//! | `remote` | other machines: reaching them, and the agent on each |

pub mod host;
pub mod packets;
pub mod process;
pub mod remote;
