//! Epidemics among nodes: over bitsets by the million, as state machines in virtual time, and on real transports.
//! Failure detection by gossip runs on the same hosts and links.

pub mod epidemic;
pub(crate) mod hosts;
mod links;
pub mod population;
pub(crate) mod swim;

pub use hosts::measure;
