//! Messages between the nodes and the conductor: orders and events while a point runs, and the nodes' measurements afterwards.

pub(crate) mod connections;
pub(crate) mod control;
pub(crate) mod event;
pub(crate) mod meter;
pub(crate) mod node_report;
pub(crate) mod orders;
pub(crate) mod peer_traffic;
pub(crate) mod regions;
pub(crate) mod roles;
pub(crate) mod stages;
pub(crate) mod stalls;
pub(crate) mod system;
pub(crate) mod utilisation;
pub(crate) mod work;
