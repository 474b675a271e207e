//! The parts of a load that `Load`, which is released, has no field for.

use quorumbench_node::settings::{KeyPattern, OnConflict, Payloads};
use serde::{Deserialize, Serialize};

use crate::spec::settings::names::names;

/// The operations of a load besides reads and writes, and the keys and values of all.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Operations {
    pub(in crate::spec) inserts: f64,
    pub(in crate::spec) cas: f64,
    pub(in crate::spec) rmw: f64,
    pub(in crate::spec) on_conflict: OnConflict,
    pub(in crate::spec) keys: KeyPattern,
    /// `None` for one size.
    pub(in crate::spec) payloads: Option<Payloads>,
    pub(in crate::spec) preload: PreloadName,
    pub(in crate::spec) preload_limit: Option<usize>,
    pub(in crate::spec) is_ycsb: bool,
}

names! {
    /// A value of `load.preload`.
    PreloadName {
        Auto = "auto": "if the load reads or compares values",
        On = "on": "always",
        Off = "off": "never: the store begins empty",
    }
}
