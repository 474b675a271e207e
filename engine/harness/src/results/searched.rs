//! The record of how a run with `load.rate = "auto"` found its rates.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use super::shortfall::Shortfall;

/// Key of the [curves](SearchedCurve) in a manifest.
pub const SEARCHED: &str = "scouted";

/// The search for the max throughput of one curve.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SearchedCurve {
    /// The axes of its points, with the rate `auto`.
    pub axes: Map<String, Json>,
    pub probes: Vec<Probe>,
    /// The highest rate that held.
    #[serde(rename = "top")]
    pub highest_rate: Option<f64>,
    /// The probe above that rate; `None` if the search ended before a rate failed.
    pub end: Option<Probe>,
}

/// A short open loop without faults.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Probe {
    pub rate: f64,
    pub window_ns: u64,
    /// `None` if the rate held.
    pub shortfall: Option<Shortfall>,
}

impl SearchedCurve {
    /// Returns the curves in a manifest; `None` if the config listed its rates.
    pub fn all_in(manifest: &Json) -> Option<Vec<Self>> {
        Vec::deserialize(manifest.get(SEARCHED)?).ok()
    }
}
