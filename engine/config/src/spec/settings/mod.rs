//! The typed settings of a point.

pub mod byzantine;
mod consensus;
mod family_values;
pub(crate) mod implementation;
pub mod names;
pub(super) mod network;
pub(super) mod own;
pub(crate) mod point;
pub(super) mod protocol;
pub(super) mod protocol_info;
pub(super) mod regions;
pub mod routing;
pub mod shedding;
