//! Settings from which a node is made, in any thread or process.

use quorumbench_config::spec::{Arrival, Point};
use quorumbench_machines::host::NodeCpus;
use quorumbench_node::client::{Client, Pace};
use quorumbench_node::load::{Arrivals, Schedule};
use quorumbench_protocols::{Nanos, NodeId, Prng};
use serde::{Deserialize, Serialize};

use super::client::client;
use super::footprint::{Footprint, LogRoom};
use super::layout::CpuLayout;

/// Optional records that nodes keep.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct RecordOptions {
    /// Requests, answers and applied commands.
    pub trace: bool,
    /// Completion times of commands, and the status of replicas.
    pub timeline: bool,
    /// The fate of each client's commands.
    pub fates: bool,
    /// Live counters of the clients.
    pub live: bool,
    /// The records of replicas without a disk, because a fault restarts one.
    pub restarts: bool,
}

/// Settings of one node, made before the node itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeSetup {
    id: u32,
    /// Seed of the replica, or of the client's commands.
    pub seed: u64,
    /// Seed of the client's arrivals.
    pace_seed: u64,
    pub cpus: NodeCpus,
    pub record: RecordOptions,
    /// The memory that a replica takes before its first start.
    pub footprint: Option<Footprint>,
    pub(crate) log_room: LogRoom,
}

impl NodeSetup {
    /// Returns the settings of all nodes of `point`, replicas first.
    pub fn all(point: &Point, seed: u64, record: RecordOptions, layout: &CpuLayout) -> Vec<Self> {
        let mut prng = Prng::new(seed);
        let setup = |index: usize| {
            let cpus = NodeCpus { own: layout.nodes.get(index).copied(), log: layout.logs.get(index).copied() };
            let seed = prng.next_u64();
            let pace_seed = if index < point.replica_nodes() { 0 } else { prng.next_u64() };
            Self { id: index as u32, seed, pace_seed, cpus, record, footprint: None, log_room: LogRoom::default() }
        };
        (0..point.nodes()).map(setup).collect()
    }

    pub fn id(&self) -> NodeId {
        NodeId(self.id)
    }

    pub(crate) fn is_replica(&self, point: &Point) -> bool {
        self.client_index(point).is_none()
    }

    /// Returns the client's index among the clients; `None` for a replica.
    fn client_index(&self, point: &Point) -> Option<usize> {
        (self.id as usize).checked_sub(point.replica_nodes())
    }

    /// Returns a name for messages, such as `replica 2` or `client 0`.
    pub fn name(&self, point: &Point) -> String {
        self.client_index(point).map_or_else(|| point.replica_name(self.id as usize), |index| format!("client {index}"))
    }

    pub fn client(&self, point: &Point) -> Client {
        client(point, self.id(), self.seed, self.record)
    }

    pub fn pace(&self, point: &Point) -> impl FnOnce(Nanos) -> Pace + use<> {
        pace(point, self.client_index(point).expect("only clients have a pace"), self.pace_seed)
    }
}

/// Returns client `index`'s share of the load. Rates are divided evenly, and constant arrivals of the clients take turns.
/// Outstanding commands are divided evenly too, the remainder going to the first clients.
pub fn pace(point: &Point, index: usize, seed: u64) -> impl FnOnce(Nanos) -> Pace + use<> {
    let (arrival, clients) = (point.load.arrival, point.load.clients);
    move |begin| {
        let open = |schedule, rate: f64| {
            Pace::Open(Arrivals::new(schedule, rate / clients as f64, begin, seed).in_turn(index, clients))
        };
        match arrival {
            Arrival::Poisson { rate } => open(Schedule::Poisson, rate),
            Arrival::Constant { rate } => open(Schedule::Constant, rate),
            Arrival::Closed { outstanding } => {
                Pace::Closed { outstanding: outstanding / clients + usize::from(index < outstanding % clients) }
            }
        }
    }
}
