//! The parts that families share to run trials among many nodes: hosts on real transports, links and limits.

pub(crate) mod hosts;
pub(crate) mod limits;
pub(crate) mod links;
pub(crate) mod nics;
