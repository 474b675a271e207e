//! Settings that follow from several keys, or that the program chooses, with the checks of their keys.

pub(super) mod auto_rate;
pub(super) mod auto_repetitions;
pub(super) mod congestion;
pub(super) mod copies;
pub(super) mod cores;
pub(super) mod disks;
pub(super) mod estimate;
pub(super) mod flow_control;
pub(super) mod leader;
pub(super) mod links;
pub(super) mod load;
pub(super) mod places;
pub(super) mod placing;
mod protocol_config;
pub mod relays;
pub(super) mod room;
pub(super) mod run_length;
pub(crate) mod settling;
pub(super) mod snapshots;
pub(super) mod systems;
pub(super) mod tcp;
pub(super) mod threads;
pub(super) mod window;
pub(super) mod workloads;
