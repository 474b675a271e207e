//! The latencies of clients in several regions, as they are stored.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use quorumbench_config::sorting::InsertAll;
use quorumbench_config::text::folded;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Percentiles;
use crate::cluster::RegionTimes;
use quorumbench_config::text::histograms::encode_histogram;

/// Response times by the region of the client.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct ByRegion {
    worst: Worst,
    /// The regions by the letters and digits of their names, in lower case.
    pub each: BTreeMap<String, RegionLine>,
}

/// The highest percentiles of any region, in nanoseconds.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
struct Worst {
    p50: Option<u64>,
    p99: Option<u64>,
}

/// The commands of one region's clients.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct RegionLine {
    pub name: String,
    /// The indices of its clients.
    pub clients: Vec<usize>,
    /// Commands that were never answered. Their times count until they were given up.
    errors: u64,
    response_ns: Percentiles,
    /// The response times, encoded like the line's `histograms`; absent in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    histogram: Option<String>,
}

impl ByRegion {
    pub fn of(regions: &[RegionTimes]) -> Option<Self> {
        let worst = |quantile| {
            let measured = regions.iter().map(|region| &region.response).filter(|times| !times.is_empty());
            measured.map(|times: &Histogram<u64>| times.value_at_quantile(quantile)).max()
        };
        let line = |RegionTimes { name, clients, errors, response }: &RegionTimes| {
            let response_ns = Percentiles::from(response);
            let histogram = Some(encode_histogram(response));
            let clients = clients.clone();
            (folded(name), RegionLine { name: name.clone(), clients, errors: *errors, response_ns, histogram })
        };
        let each = regions.iter().map(line).insert_all();
        (regions.len() > 1).then(|| Self { worst: Worst { p50: worst(0.5), p99: worst(0.99) }, each })
    }
}
