//! The parts of a load that `Load`, which is released, has no field for.

use quorumbench_node::settings::{KeyPattern, OnConflict, Payloads};
use serde::{Deserialize, Serialize};

use super::names::names;

/// The operations of a load besides reads and writes, and the keys and values of all.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Operations {
    pub(super) inserts: f64,
    pub(super) cas: f64,
    pub(super) rmw: f64,
    pub(super) on_conflict: OnConflict,
    pub(super) keys: KeyPattern,
    /// `None` for one size.
    pub(super) payloads: Option<Payloads>,
    pub(super) preload: PreloadName,
    pub(super) preload_limit: Option<usize>,
    pub(super) is_ycsb: bool,
}

names! {
    /// A value of `load.preload`.
    PreloadName {
        Auto = "auto": "if the load reads or compares values",
        On = "on": "always",
        Off = "off": "never: the store begins empty",
    }
}
