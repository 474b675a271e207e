//! Builds the replicas and clients of a point. They are the same in real and in virtual time.

pub(crate) mod build;
pub(crate) mod client;
pub(crate) mod footprint;
pub(crate) mod groups;
pub(crate) mod layout;
pub mod log;
pub(crate) mod replica;
pub(crate) mod resources;
pub mod setup;
