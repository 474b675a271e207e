//! Says what a result means: whether its figures can be believed, and what limited them.

mod bottleneck;
pub mod doubts;
pub mod rules;
pub mod warnings;
