//! Command `quorumbench calibrate`: measures this machine's CPU and disk, and prints them as a `[cost]` table.
//!
//! The command times syncs of 4 KiB and of 1 MiB, and fits the six CPU costs to twelve short closed loops with 3 to 7
//! replicas. To test the fit, it predicts syncs of 64 KiB, and the CPU time of three loops with 9 replicas. The table's
//! comments give the errors. With few cores, the costs include the switches between threads.

pub(crate) mod cli;
mod disk;
mod fit;
mod runs;
