//! A running cluster, whatever its nodes run on.

use std::time::Duration;

use quorumbench_config::installed::Installed;
use quorumbench_config::spec::{Point, Run};
use quorumbench_machines::packets::Network;
use quorumbench_machines::process::error::DriveError;
use quorumbench_protocols::Nanos;

use super::FaultTarget;
use super::outcome::ClusterReport;
use crate::cluster::nodes::setup::NodeSetup;
use crate::cluster::reports::control::{Begun, Control, LOOK_NS};

/// Time in which every node on this machine learns of a schedule.
pub(crate) const LEAD_NS: u64 = LOOK_NS + 5_000_000;
/// Longest sleep of the conductor between two checks of the cluster.
const TICK: Duration = Duration::from_millis(5);

/// Runs the members of systems, which are processes of other programs.
#[derive(Clone, Copy, Debug)]
pub struct SystemRunner {
    /// Lengthens a run for the latency that the system has shown in its trial.
    pub fit: FitRun,
    pub start: StartCluster,
}

pub(crate) static SYSTEM_RUNNER: Installed<SystemRunner> = Installed::empty();

type FitRun = fn(&Point, Run, &mut dyn FnMut() -> bool) -> Result<Run, DriveError>;

/// Starts a cluster and its clients. It calls the last argument every few milliseconds, and gives up if that returns false.
pub(crate) type StartCluster =
    fn(&Point, Run, &[NodeSetup], &Control, Network, &mut dyn FnMut() -> bool) -> Result<Box<dyn Cluster>, DriveError>;

/// A running cluster with its clients, in threads, processes or virtual time. Dropping it ends all of them.
pub trait Cluster: FaultTarget {
    fn now(&self) -> Nanos {
        self.control().clock().now()
    }

    /// Lets the nodes run for a moment, and no longer than `until`.
    fn run_until(&mut self, until: Nanos) {
        std::thread::sleep(TICK.min(Duration::from_nanos(until.saturating_since(self.now()))));
    }

    /// Returns how long it takes until all nodes know of the start.
    fn first_lead_ns(&self) -> u64 {
        self.lead_ns()
    }

    /// Returns how long it takes at most until all nodes under load know that the window closes early.
    fn lead_ns(&self) -> u64 {
        LEAD_NS
    }

    /// Tells all nodes when load and window begin and end. A second call closes the window early.
    fn begin(&mut self, begun: Begun);

    /// Checks that every node still runs. Call it every few milliseconds.
    ///
    /// # Errors
    /// A node has failed.
    fn check(&mut self) -> Result<(), DriveError>;

    /// Returns the time at which an error has stopped the load, if the window up to then is still worth reporting.
    fn load_stopped_at(&self) -> Option<Nanos> {
        None
    }

    /// Ends every node and gathers their reports.
    ///
    /// # Errors
    /// A node has failed.
    fn end(self: Box<Self>) -> Result<ClusterReport, DriveError>;
}
