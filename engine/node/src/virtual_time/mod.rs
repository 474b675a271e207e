//! Tools for simulations: a queue of events in virtual time, and the network and disks that cause them.

mod congestion;
pub mod disk;
pub mod fault;
pub mod network;
pub mod nics;
pub mod queue;
pub mod send_buffer;
mod sender;
pub mod streams;
