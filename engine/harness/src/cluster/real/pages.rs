//! The size of the memory pages that a cluster's nodes get.

use quorumbench_config::spec::{MachineName, Point};
use rustix::thread::{disable_transparent_huge_pages, transparent_huge_pages_are_disabled};

/// Keeps this process and its new children from getting huge pages, until it is dropped.
///
/// The allocator asks for huge pages, so a buffer takes its whole size even if its connection is silent, and connections grow as
/// the square of the nodes. Only the tables of a state machine gain from huge pages, and are a quarter slower without them.
pub(crate) struct SmallPages(());

impl SmallPages {
    /// Begins to use small pages, if the point has many nodes on this machine and no tables.
    pub(crate) fn of(point: &Point) -> Option<Self> {
        let is_wanted =
            point.runs_locally() && point.cluster.machine == MachineName::Null && point.nodes() >= MIN_NODES;
        let is_begun = is_wanted
            && transparent_huge_pages_are_disabled() == Ok(false)
            && disable_transparent_huge_pages(true).is_ok();
        is_begun.then(|| Self(()))
    }
}

impl Drop for SmallPages {
    fn drop(&mut self) {
        let _ = disable_transparent_huge_pages(false);
    }
}

/// Fewer nodes waste less than about 250 MiB.
const MIN_NODES: usize = 22;
