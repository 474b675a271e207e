//! SWIM, whose seeds draw trials of failure detection instead of worlds with clients.

pub(crate) mod cli;
pub mod properties;
