//! The typed settings of a point.

pub mod byzantine;
mod consensus;
mod family_values;
pub(crate) mod implementation;
pub(crate) mod names;
pub(super) mod network;
pub(super) mod own;
pub mod point;
pub(super) mod protocol;
pub(super) mod protocol_info;
pub(super) mod regions;
pub(crate) mod routing;
pub(crate) mod shedding;
