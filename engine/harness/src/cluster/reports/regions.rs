//! Response times by the region of the client.

use hdrhistogram::Histogram;
use quorumbench_config::spec::Point;
use quorumbench_node::measure::histogram;

use super::node_report::NodeReport;

/// The commands of one region's clients.
#[derive(Debug)]
pub struct RegionTimes {
    pub(crate) name: String,
    pub(crate) clients: Vec<usize>,
    pub(crate) errors: u64,
    pub(crate) response: Histogram<u64>,
}

impl RegionTimes {
    /// Merges the recordings of each region's clients; none without regions.
    pub fn all(point: &Point, nodes: &[NodeReport]) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for (client, (name, node)) in
            point.region_names().into_iter().zip(nodes).skip(point.replica_nodes()).enumerate()
        {
            let Some(recording) = &node.recording else { continue };
            let index = all.iter().position(|region| region.name == name).unwrap_or_else(|| {
                all.push(Self { name: name.into(), clients: Vec::new(), errors: 0, response: histogram() });
                all.len() - 1
            });
            all[index].clients.push(client);
            all[index].errors += recording.tally.unanswered;
            all[index].response += &recording.response;
        }
        all
    }
}
