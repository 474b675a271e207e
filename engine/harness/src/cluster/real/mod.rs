//! Runs the nodes of a point in real time, as threads or processes on a real transport.

pub(crate) mod core_thread;
pub mod endpoint;
pub mod head_start;
pub mod loops;
pub(crate) mod pages;
pub(crate) mod processes;
pub(crate) mod sharing;
pub(crate) mod threads;
pub(crate) mod turns;
