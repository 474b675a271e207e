//! The downtime that no fault accounts for: the longest wait, which SLOs judge, and the outage that an answer mentions.

use quorumbench_config::spec::Point;
use quorumbench_node::measure::{Outage, Recording, Wait, Window};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::cluster::reports::event::{Event, has_election};

/// The longest time in which all commands, or some, were not served, however short it was.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct LongestWait {
    /// The length within the window; 0 below 25 ms. Waits on the small side of a partition are left out.
    length_ns: u64,
    /// True if an outage that no fault began lasted until the end of the window.
    is_lower_bound: bool,
}

/// The measurements of a point in which its waits show.
pub(crate) struct Downtime<'a> {
    pub point: &'a Point,
    pub recording: &'a Recording,
    pub events: &'a [Event],
}

impl Downtime<'_> {
    /// Returns the longest outage that no fault began, if it stands out. A point without faults has only its longest wait.
    pub(crate) fn other_outage(&self, longest_wait: Option<(Wait, Window)>) -> Option<Outage> {
        let alone = longest_wait.map(|(Wait { during, .. }, window)| Outage {
            at_ns: during.start.saturating_since(window.from),
            length_ns: during.end.min(window.until).saturating_since(during.start),
            lasted: during.end >= window.until,
            of: if self.point.load.clients * usize::from(self.point.cluster.groups) > 1 { "some commands" } else { "" }
                .into(),
        });
        let others = self.recording.timeline.iter().flat_map(|timeline| timeline.other_outages.clone());
        others.chain(alone).filter(|outage| self.stands_out(outage)).max_by_key(|outage| outage.length_ns)
    }

    /// Returns the longest wait, given its length; `None` for a point that can have no faults.
    pub(crate) fn longest_wait(&self, length_ns: u64) -> Option<LongestWait> {
        let others = &self.recording.timeline.as_ref()?.other_outages;
        let is_lower_bound = others.iter().any(|outage| outage.lasted && self.stands_out(outage));
        Some(LongestWait { length_ns, is_lower_bound })
    }

    fn stands_out(&self, outage: &Outage) -> bool {
        let service = &self.recording.service;
        let by_design_ns = self.point.wait_for_blocks().max(8 * self.point.longest_way()).as_nanos() as u64;
        let usual_ns = longest_usual_wait_ns(service.value_at_quantile(0.5)).max(by_design_ns);
        has_election(self.events, &(outage.at_ns..outage.at_ns + outage.length_ns))
            || outage.length_ns > usual_ns.max(MIN_OTHER_OUTAGE_NS) && !service.is_empty()
    }
}

/// Returns the longest wait that a median latency explains. It has a cap, because a long outage raises the median itself.
pub(crate) fn longest_usual_wait_ns(median_ns: u64) -> u64 {
    (10 * median_ns).min(MAX_USUAL_WAIT_NS)
}

/// The shortest wait without a fault or an election that counts as an outage. Busy machines cause shorter ones.
pub(crate) const MIN_OTHER_OUTAGE_NS: u64 = 100_000_000;
const MAX_USUAL_WAIT_NS: u64 = 1_000_000_000;
