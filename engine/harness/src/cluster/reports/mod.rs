//! Messages between the nodes and the conductor: orders and events while a point runs, and the nodes' measurements afterwards.

pub(crate) mod connections;
pub mod control;
pub mod event;
pub(crate) mod meter;
pub mod node_report;
pub mod orders;
pub(crate) mod peer_traffic;
pub(crate) mod regions;
pub(crate) mod roles;
pub(crate) mod stages;
pub(crate) mod stalls;
pub mod system;
pub(crate) mod utilisation;
pub(crate) mod work;
