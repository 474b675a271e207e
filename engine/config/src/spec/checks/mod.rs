//! Checks of combinations of settings: those that are refused, and those that have no effect.

pub(super) mod caps;
pub mod conflict;
pub mod ignored;
pub(super) mod names;
pub(super) mod netem;
pub(super) mod timeout;
