//! The processes of a run: their start, their messages, the ports that they listen on, and their failures.

pub mod channel;
pub mod child;
pub mod container;
pub(crate) mod descriptors;
pub mod error;
pub mod firewall;
pub mod foreign;
pub mod ports;
mod seccomp;
mod segments;
pub mod syncs;
pub mod tree;
pub mod user;
