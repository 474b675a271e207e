//! The public paths of the crates below this one.

pub(crate) mod harness;
pub(crate) mod node;
pub(crate) mod simulator;
