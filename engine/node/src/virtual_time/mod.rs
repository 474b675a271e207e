//! Tools for simulations: a queue of events in virtual time, and the network and disks that cause them.

pub(crate) mod cards;
mod congestion;
pub(crate) mod disk;
pub(crate) mod fault;
pub(crate) mod network;
pub(crate) mod queue;
mod sender;
pub(crate) mod streams;
