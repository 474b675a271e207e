//! A warm cluster that the probes and points of one curve share. Starting and warming up a database can take ten times as long as
//! measuring it.
//!
//! At most one cluster is idle, and only until something else is measured. The kernel ends its members with the thread that has
//! started them, so it belongs to that thread.

use std::cell::{Cell, RefCell};
use std::marker::PhantomData;

use quorumbench_config::spec::{Emulation, OperationKind, Placement, Point};
use quorumbench_harness::cluster::nodes::setup::NodeSetup;
use quorumbench_harness::cluster::reports::system::WarmUp;

use super::members::{Drivers, StartedMembers};

thread_local! {
    static IS_SHARING: Cell<bool> = const { Cell::new(false) };
    static IDLE: RefCell<Option<WarmCluster>> = const { RefCell::new(None) };
}

/// Members that are warm, and have their keys.
pub(super) struct WarmCluster {
    pub(super) curve: String,
    pub(super) driver_connections: usize,
    /// Dropped first, so that they do not see their members fail.
    pub(super) drivers: Option<Drivers>,
    pub(super) members: StartedMembers,
    /// The id in the names of the keys.
    pub(super) run: u64,
    pub(super) warm_up: Option<WarmUp>,
    /// The estimated bytes of all writes so far.
    pub(super) written_bytes: u64,
}

/// Lets this thread's curves share their clusters. Dropping it stops the last one.
#[derive(Debug)]
pub struct SharedClusters(PhantomData<*const ()>);

impl SharedClusters {
    /// Begins to share.
    pub fn begin() -> Self {
        IS_SHARING.set(true);
        Self(PhantomData)
    }

    /// Stops the idle cluster, unless this point may use it. It would disturb the measurement.
    pub fn stop_unless_for(point: &Point) {
        IDLE.with_borrow_mut(|idle| drop(idle.take_if(|idle| idle.curve != point.curve_id())));
    }
}

impl Drop for SharedClusters {
    fn drop(&mut self) {
        IS_SHARING.set(false);
        IDLE.take();
    }
}

/// Returns whether a point needs nothing of a fresh cluster, and leaves nothing that would change the next one.
///
/// Points with faults, emulated links, hosts, `--check`, watchers, compare-and-swap or inserts get a fresh cluster.
pub(super) fn is_allowed(point: &Point, setups: &[NodeSetup]) -> bool {
    IS_SHARING.get()
        && setups.iter().all(|setup| !setup.record.trace && !setup.record.timeline)
        && !point.is_attached()
        && point.cluster.placement != Placement::Hosts
        && point.network.emulation == Emulation::None
        && point.watchers() == 0
        && !point.swaps()
        && point.shares().of(OperationKind::Insert) == 0.0
}

/// Takes the idle cluster, if it is that of the point's curve and still runs.
pub(super) fn take(point: &Point) -> Option<WarmCluster> {
    let mut idle = IDLE.take()?;
    // A driver learns the size of its pool when it starts.
    (idle.curve == point.curve_id()
        && idle.driver_connections == point.driver_connections
        && idle.members.check().is_ok())
    .then_some(idle)
}

/// Keeps a cluster for the next point, unless its logs and old versions have grown large.
pub(super) fn keep(cluster: WarmCluster) {
    IDLE.set((cluster.written_bytes < MAX_WRITTEN_BYTES).then_some(cluster));
}

const MAX_WRITTEN_BYTES: u64 = 512 << 20;
