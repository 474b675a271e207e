//! A running cluster, whatever its nodes run on.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorumbench_protocols::Nanos;

use super::control::{Begun, LOOK_NS};
use super::endpoint::Endpoint;
use super::faults::FaultTarget;
use super::loops::{ClientEnd, ReplicaEnd, run_client};
use super::node_report::NodeReport;
use super::orders::Shared;
use super::outcome::ClusterReport;
use super::setup::NodeSetup;
use crate::process::error::DriveError;
use crate::spec::Point;

/// Time between the first answers and the first command: long enough for every client on this machine to learn of the start.
pub(super) const LEAD_NS: u64 = LOOK_NS + 5_000_000;
/// Longest sleep of the conductor between two checks of the cluster.
const TICK: Duration = Duration::from_millis(5);

/// A running cluster with its clients, in threads, processes or virtual time. Dropping it ends all of them.
pub(super) trait Cluster: FaultTarget {
    fn now(&self) -> Nanos {
        self.control().clock().now()
    }

    /// Lets the nodes run for a moment, and no longer than `until`.
    fn run_until(&mut self, until: Nanos) {
        std::thread::sleep(TICK.min(Duration::from_nanos(until.saturating_since(self.now()))));
    }

    /// Returns how long it takes at most until all nodes know of the start.
    fn lead_ns(&self) -> u64 {
        LEAD_NS
    }

    /// Tells all clients when load and window begin.
    fn begin(&mut self, begun: Begun);

    /// Checks that every node still runs. Call it every few milliseconds.
    ///
    /// # Errors
    /// A node has failed.
    fn check(&mut self) -> Result<(), DriveError>;

    /// Ends every node and gathers their reports.
    ///
    /// # Errors
    /// A node has failed.
    fn end(self: Box<Self>) -> Result<ClusterReport, DriveError>;
}

impl From<ReplicaEnd> for NodeReport {
    fn from(mut end: ReplicaEnd) -> Self {
        let counted = end.report();
        Self { timings: Some(end.meter.timings), applied: end.replica.take_traces(), ..counted }
    }
}

impl From<ClientEnd> for NodeReport {
    fn from(end: ClientEnd) -> Self {
        let counted = end.report();
        Self { timings: Some(end.meter.timings), recording: end.recording, asked: end.traces, ..counted }
    }
}

/// Returns the work of a client's thread.
pub(super) fn client_body(
    point: &Point,
    setup: NodeSetup,
    endpoint: Endpoint,
    shared: Arc<Shared>,
) -> impl FnOnce() -> io::Result<ClientEnd> + use<> {
    let (client, pace) = (setup.client(point), setup.pace(point));
    move || run_client(client, pace, endpoint, shared.shaped.as_ref(), &shared.orders, &shared.control)
}
