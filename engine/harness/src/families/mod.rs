//! The families that need only the harness. The others have crates of their own.

pub mod consensus;
pub mod libraries;
