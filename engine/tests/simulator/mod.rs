//! The deterministic simulator, and the planted bugs that it must find.

#[cfg(feature = "mutants")]
mod mutants;
mod seeds;
