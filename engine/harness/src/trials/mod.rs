//! The parts that families share to run trials among many nodes: hosts on real transports, links, limits and threads.

pub mod hosts;
pub(crate) mod limits;
pub(crate) mod links;
pub(crate) mod nics;
pub(crate) mod parallel;
