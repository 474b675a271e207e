//! Says what a result means: whether its figures can be believed, and what limited them.

mod bottleneck;
pub mod doubts;
pub mod rules;
#[cfg(test)]
pub(crate) mod tests;
pub mod warnings;
