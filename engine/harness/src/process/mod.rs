//! The processes of a run: their start, their messages, the ports that they listen on, and their failures.

pub(crate) mod channel;
pub(crate) mod child;
pub(crate) mod container;
pub(crate) mod descriptors;
pub(crate) mod error;
pub mod foreign;
pub(crate) mod ports;
mod seccomp;
mod segments;
pub(crate) mod syncs;
pub(crate) mod tree;
pub(crate) mod user;
