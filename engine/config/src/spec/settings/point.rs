//! A point of an experiment: every setting of one run, typed.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use quorumbench_node::load::CommandStream;
use quorumbench_node::load::batch::BatchHead;
use quorumbench_node::settings::{Keys, OnConflict, Payloads, Shares, SyncTimes, VirtualDisk};
use quorumbench_protocols::Settings;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::quorum::{self, Quorums};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::fault_kinds::Fault;
use crate::spec::keys::value::{FromValue, Value};
use crate::spec::settings::names::{
    ArrivalName, Cipher, CounterName, Durability, Emulation, EntryName, MachineName, Mover, Pin, Placement,
    PreloadName, QuicCongestion, QuicStreams, ReadsMode, SnapshotBasis, ThreadsName, TransportName, Wait,
};
use crate::spec::settings::network::Network;
use crate::spec::settings::protocol::ProtocolName;

/// A combination of the values that a config lists.
///
/// A point is sent to the processes of its nodes without its coordinates, which only results need.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Point {
    /// Protocol, nodes and transport.
    pub cluster: Cluster,
    /// Limits of a batch, which fills one slot.
    pub batch: Batch,
    /// Workload of the clients.
    pub load: Load,
    /// Path that reads take.
    pub reads: Reads,
    /// Quorum sizes of Paxos.
    pub quorum: Quorum,
    /// Durability of acknowledged commands.
    pub storage: Storage,
    /// Tuning of the transport.
    pub transport_options: TransportOptions,
    /// Links of the virtual network, or emulated on the real one.
    pub network: Network,
    /// Virtual time that a simulated node's work takes.
    pub cost: Cost,
    /// A bug that a test plants in the protocol.
    #[serde(skip)]
    pub mutant: Switch,
    /// Answers after which the window closes and faults go on; `None` if only the clock counts.
    #[serde(default)]
    pub until_answered: Option<u64>,
    /// The longest time by which the window may outlast `run.duration`, until the cluster has recovered from its faults.
    #[serde(skip)]
    pub max_overtime: Duration,
    /// True if the check of a system goes on to the members that the run has restarted.
    #[serde(skip)]
    pub checks_recovery: bool,
    /// True if the values of a simulated store are stubs, and padding stands for the rest of their bytes.
    #[serde(default)]
    pub has_stub_values: bool,
    /// True if clients resend on evidence of a loss, and `load.resend` only times the move to another replica.
    #[serde(default)]
    pub resends_on_evidence: bool,
    /// The connections of all drivers to a described system.
    #[serde(default)]
    pub driver_connections: usize,
    /// Assignment of nodes to threads.
    #[serde(default = "blank")]
    pub threads: ThreadsName,
    /// Source of the counts of instructions.
    #[serde(default = "blank")]
    pub counter: CounterName,
    /// True if the program chose `batch.window`.
    #[serde(default)]
    pub has_auto_window: bool,
    /// Values of the protocol's own keys, and the notice of commits.
    #[serde(default)]
    pub settings: Settings,
    /// Values of the keys without a field that differ from their defaults, each with its key's coordinate.
    pub(in crate::spec) family_values: Vec<(String, Value)>,
    /// Most nodes of any point of the config that would load cores unevenly if it were pinned; 0 without one.
    #[serde(default)]
    pub(in crate::spec) most_uneven_nodes: usize,
    /// The percentiles of `cost.sync`, unless it is one duration.
    #[serde(default)]
    pub(in crate::spec) sync_spread: Option<SyncTimes>,
    /// `network.client_loss`, unless it is that of the other links.
    #[serde(default)]
    pub(in crate::spec) client_loss: Option<f64>,
    /// The disks of `[[disks]]`, each with the id of its replica.
    #[serde(default)]
    pub disks: Vec<(usize, VirtualDisk)>,
    /// The thresholds for snapshots that the program chose.
    #[serde(default)]
    pub auto_snapshots: AutoSnapshots,
    /// Only the conductor needs them.
    #[serde(skip)]
    pub(in crate::spec) faults: Vec<Fault>,
    /// Value of each axis that applies to this point, in the table's order.
    #[serde(skip)]
    pub(in crate::spec) coordinates: Vec<(&'static str, Value)>,
}

/// Tells for each threshold for snapshots whether it is `auto`, and so only the least that a replica waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AutoSnapshots {
    pub slots: bool,
    pub bytes: bool,
}

impl Point {
    /// Number of nodes on the transport: replicas, which come first, and clients. Gossip has [`Cluster::nodes`] instead.
    pub const fn nodes(&self) -> usize {
        self.replica_nodes() + self.load.clients
    }

    /// Returns whether the point runs in virtual time. Its results never compare with those of real time.
    pub fn is_virtual(&self) -> bool {
        self.cluster.transport == TransportName::Sim
    }

    /// Returns whether the results are simulated, and hence the same on every machine.
    pub fn is_simulated(&self) -> bool {
        !self.cluster.transport.is_real() || self.cluster.protocol.reconciles()
    }

    /// Returns whether clients run transactions instead of single commands.
    pub fn has_transactions(&self) -> bool {
        self.cluster.machine == MachineName::Bank
    }

    pub fn shares(&self) -> Shares {
        Shares::new(self.load.reads, self.load.inserts, self.load.cas, self.load.rmw)
    }

    pub fn payloads(&self) -> Payloads {
        self.load.payloads.clone().unwrap_or_else(|| Payloads::constant(self.load.payload))
    }

    /// Returns the rule of a read-modify-write, with [`OnConflict::Auto`] resolved.
    pub fn on_conflict(&self) -> OnConflict {
        match self.load.on_conflict {
            OnConflict::Auto if self.load.is_ycsb => OnConflict::Overwrite,
            OnConflict::Auto => OnConflict::Retry,
            chosen => chosen,
        }
    }

    /// Returns whether any write has a condition.
    pub fn swaps(&self) -> bool {
        self.load.cas > 0.0 || self.load.rmw > 0.0 && self.on_conflict() != OnConflict::Overwrite
    }

    /// Returns whether a replica that is killed and restarted still knows its promises: from its log, or because a thread
    /// keeps its records in memory. A process that restarted without them could vote twice.
    pub fn remembers(&self) -> bool {
        self.cluster.placement == Placement::Threads || self.storage.durability != Durability::None
    }

    /// Returns whether this point can run over several hosts: its nodes exchange messages, over sockets in the hosts' own network.
    pub fn fits_hosts(&self) -> bool {
        let has_sockets = self.cluster.protocol.sends_messages() && self.cluster.transport.has_sockets();
        has_sockets && self.network.emulation != Emulation::Packets && !self.is_attached()
    }

    /// Returns the core that node `index` of `nodes` on a machine with these cores is pinned to, if it is.
    pub fn pinned(&self, cores: &[usize], nodes: usize, index: usize) -> Option<usize> {
        (self.pin_on(cores.len(), nodes) == Pin::Spread).then(|| cores[index % cores.len()])
    }

    /// Returns the number of logs that get a CPU of their own on a machine with so many `cpus`, beside these `replicas` and all its
    /// `nodes`. Either all do, or none.
    pub fn pinned_logs(&self, replicas: usize, nodes: usize, cpus: usize) -> usize {
        let has_logs = self.storage.durability != Durability::None;
        if has_logs && nodes + replicas <= cpus { replicas } else { 0 }
    }

    /// Returns how threads are pinned on a machine: as configured, or what [`Pin::Auto`] means there. On one machine that is
    /// the same for all points of a config.
    pub fn pin_on(&self, cores: usize, nodes: usize) -> Pin {
        let most = if self.cluster.placement == Placement::Hosts { nodes } else { usize::MAX };
        match self.cluster.pin {
            Pin::Auto if self.most_uneven_nodes.min(most) > cores => Pin::Off,
            Pin::Auto => Pin::Spread,
            chosen => chosen,
        }
    }

    /// Returns whether the nodes run in real time on this machine.
    pub fn runs_locally(&self) -> bool {
        !self.is_virtual() && self.cluster.placement != Placement::Hosts
    }

    /// Returns whether the nodes of each core take turns on one thread.
    pub fn shares_threads(&self) -> bool {
        self.threads == ThreadsName::Shared
    }

    /// Returns the port of replica `id`; with 0 the system chooses one.
    pub fn port(&self, id: usize) -> u16 {
        let base = self.cluster.base_port;
        if base == 0 { 0 } else { base + id as u16 }
    }

    /// Returns whether the run's own process moves each packet, and so can lose or delay it.
    pub(in crate::spec) fn moves_packets(&self) -> bool {
        (self.network.emulation, self.network.mover) == (Emulation::Packets, Mover::Tun)
    }

    /// Returns whether the nodes communicate through the memory of one process.
    pub(in crate::spec) fn shares_memory(&self) -> bool {
        self.cluster.protocol.sends_messages() && self.cluster.transport == TransportName::Mem
    }
}

/// Most hosts that share the nodes of trials; with more, they wait for each other more than for messages.
pub(in crate::spec) const MAX_HOSTS: usize = 63;

/// `[cluster]`: protocol, nodes and transport.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Cluster {
    /// Protocol that orders the batches.
    pub protocol: ProtocolName,
    /// Number of replicas, learners and spares included.
    pub replicas: usize,
    /// Nodes of each replica, one for each of its cores. It is 1 while a config is validated.
    pub cores: usize,
    /// Number of nodes that gossip.
    pub nodes: usize,
    /// Threads or processes that share these nodes; 0 until [`Point::on_cores`] has counted them for a machine.
    pub workers: usize,
    /// Replicas after the voters that receive everything and never vote.
    pub learners: usize,
    /// Replicas after the learners that are no members until a fault adds them.
    pub spares: usize,
    /// Consensus groups over the same nodes, numbered from 0.
    pub groups: u16,
    /// Replicas of each group; 0 for all.
    pub copies: usize,
    /// The first leader.
    pub leader: FirstLeader,
    /// Route of a client's commands to the leader.
    pub entry: EntryName,
    /// Transport between the nodes.
    pub transport: TransportName,
    /// State machine to which delivered commands are applied.
    pub machine: MachineName,
    /// Waiting strategy of a node's thread.
    pub wait: Wait,
    /// Assignment of nodes' threads to cores.
    pub pin: Pin,
    /// Threads of one process, or a process for each node.
    pub placement: Placement,
    /// Address on which replicas listen.
    pub bind: IpAddr,
    /// Replica `i` listens on `base_port + i`; 0 lets the system choose the ports.
    pub base_port: u16,
    /// The shortest election timeout.
    pub election_timeout: Duration,
    /// Interval between heartbeats of an idle leader.
    pub heartbeat: Duration,
    /// Slots after which a replica takes a snapshot.
    pub snapshot_slots: u64,
    /// Bytes of batches after which a replica takes a snapshot.
    pub snapshot_bytes: u64,
    /// Which slots and bytes count towards these two limits.
    pub snapshot_basis: SnapshotBasis,
    /// Number of replicas to which clients send commands, in a leaderless protocol.
    pub proposers: usize,
    /// Mean back-off of a proposer that is overtaken for the first time, in a leaderless protocol.
    pub backoff: Duration,
}

/// `cluster.leader`: the first leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FirstLeader {
    /// Replica 0; with several consensus groups, each voter in turn.
    Auto,
    /// This replica, for every group.
    Replica(usize),
    /// The first replica in this region, for every group.
    Region(String),
}

impl FromValue for FirstLeader {
    fn from_value(value: &Value) -> Option<Self> {
        match value {
            Value::Auto => Some(Self::Auto),
            Value::Label(region) => Some(Self::Region(region.clone())),
            _ => usize::from_value(value).map(Self::Replica),
        }
    }
}

/// `[batch]`: limits of a batch, which fills one slot.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Batch {
    /// Most commands in a slot.
    pub commands: usize,
    /// Most bytes in a slot, header included.
    pub bytes: usize,
    /// Longest time that a batch waits to fill up.
    pub linger: Duration,
    /// Most slots in flight.
    pub window: usize,
}

impl Batch {
    /// Bytes of a batch before its first command.
    pub const HEADER_BYTES: usize = BatchHead::BYTES;

    /// Bytes before each command: its length.
    pub const PREFIX_BYTES: usize = BatchHead::PREFIX;

    /// Bytes of a key-value command besides the value that it writes.
    pub const KEY_BYTES: usize = CommandStream::KV_OVERHEAD;
}

/// `[load]`: workload of the clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Load {
    /// Timing of commands.
    pub arrival: Arrival,
    /// Client threads.
    pub clients: usize,
    /// Bytes of one command's value; of a mix, the largest.
    pub payload: usize,
    /// The mix of sizes; `None` for one size.
    pub(in crate::spec) payloads: Option<Payloads>,
    /// Share of commands that are reads, 0 to 1.
    pub reads: f64,
    /// Share of commands that write a new key.
    pub inserts: f64,
    /// Share of commands that are compare-and-swaps.
    pub(crate) cas: f64,
    /// Share of commands that are read-modify-writes.
    pub rmw: f64,
    /// The rule of a read-modify-write whose key has changed, as the config has it.
    pub(in crate::spec) on_conflict: OnConflict,
    /// Distribution of the keys that commands access.
    pub keys: Keys,
    /// Whether the keys are written before the load begins, as the config has it.
    pub(in crate::spec) preload: PreloadName,
    /// Most bytes that these writes may take in all replicas; `None` for the default.
    pub preload_limit: Option<usize>,
    /// True if a workload of YCSB decides the operations.
    pub(in crate::spec) is_ycsb: bool,
    /// Time without an answer after which a client resends.
    pub resend: Duration,
    /// False if a command fails in place of being sent again.
    pub retries: bool,
    /// Time from its intended send after which a command is given up; `None` for no limit.
    pub timeout: Option<Duration>,
    /// Most commands in flight in an open loop. Commands due beyond this limit are sent late, not dropped.
    pub in_flight_limit: usize,
}

/// `[reads]`: path that reads take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reads {
    /// Through the log, or one of the ways beside it.
    pub mode: ReadsMode,
    /// Followers and learners of Raft and Multi-Paxos answer linearizable reads too.
    pub followers: bool,
}

/// Timing of commands.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub enum Arrival {
    /// Open loop, exponential gaps.
    Poisson {
        /// Commands a second.
        rate: f64,
    },
    /// Open loop, equal gaps.
    Constant {
        /// Commands a second.
        rate: f64,
    },
    /// Closed loop.
    Closed {
        /// Commands in flight, over all clients.
        outstanding: usize,
    },
}

impl Arrival {
    /// The name in a config.
    pub const fn name(self) -> ArrivalName {
        match self {
            Self::Poisson { .. } => ArrivalName::Poisson,
            Self::Constant { .. } => ArrivalName::Constant,
            Self::Closed { .. } => ArrivalName::Closed,
        }
    }

    /// Returns whether commands are sent on a schedule, regardless of earlier answers.
    pub const fn is_open(self) -> bool {
        !matches!(self, Self::Closed { .. })
    }

    /// Commands a second that are offered; `None` for a closed loop.
    pub const fn rate(self) -> Option<f64> {
        match self {
            Self::Poisson { rate } | Self::Constant { rate } => Some(rate),
            Self::Closed { .. } => None,
        }
    }

    /// The arrival of this name, before its rate or its number outstanding is set.
    pub(in crate::spec) const fn unset(name: ArrivalName) -> Self {
        match name {
            ArrivalName::Poisson => Self::Poisson { rate: 0.0 },
            ArrivalName::Constant => Self::Constant { rate: 0.0 },
            ArrivalName::Closed => Self::Closed { outstanding: 0 },
        }
    }

    /// Sets the rate of an open loop; a closed loop has none and stays unchanged.
    pub(in crate::spec) const fn set_rate(&mut self, to: f64) {
        if let Self::Poisson { rate } | Self::Constant { rate } = self {
            *rate = to;
        }
    }

    /// Sets the number outstanding of a closed loop; an open loop has none and stays unchanged.
    pub(in crate::spec) const fn set_outstanding(&mut self, to: usize) {
        if let Self::Closed { outstanding } = self {
            *outstanding = to;
        }
    }
}

/// `[quorum]`: replicas that each phase of Paxos needs; `None` for a majority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quorum {
    /// Replicas needed to become leader.
    pub phase1: Option<usize>,
    /// Replicas needed to decide a slot.
    pub phase2: Option<usize>,
}

impl Quorum {
    /// Both quorums of a cluster of this size; `None` unless every phase 1 quorum intersects every phase 2 quorum.
    pub fn of(self, replicas: usize) -> Option<Quorums> {
        let or_majority = |phase: Option<usize>| phase.unwrap_or(quorum::majority(replicas));
        Quorums::flexible(replicas, or_majority(self.phase1), or_majority(self.phase2))
    }
}

/// `[storage]`: durability of acknowledged commands.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Storage {
    /// Failures that an acknowledged command survives.
    pub durability: Durability,
    /// Folder of the logs; `None` for the run's own folder.
    #[serde(with = "crate::spec::parsing::any_path")]
    pub path: Option<PathBuf>,
    /// Write logs with direct I/O, bypassing the page cache.
    pub direct: bool,
    /// Longest time that records wait for others to share a write.
    pub linger: Duration,
    /// Bytes of waiting records that trigger a write at once.
    pub max_batch: usize,
    /// Most log writes in flight at once.
    pub in_flight: usize,
    /// Bytes of one log segment, allocated in advance.
    pub segment: usize,
}

/// `[transport]`: tuning of the transport.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct TransportOptions {
    /// The congestion control of TCP sockets, which QUIC follows by default.
    pub congestion: String,
    /// Frame size in bytes from which the kernel sends without copying; `None` for never.
    pub zero_copy_threshold: Option<usize>,
    /// Payload size in bytes below which the payload is copied next to its header.
    pub gather_threshold: usize,
    /// Cipher of QUIC and of TLS.
    pub cipher: Cipher,
    /// Largest QUIC datagram that path MTU discovery tries, in bytes.
    pub mtu: usize,
    /// Bytes in flight to one peer over QUIC.
    pub window: usize,
    /// Congestion control of QUIC.
    pub quic_congestion: QuicCongestion,
    /// QUIC packets after which an acknowledgement is sent at once.
    pub ack_every: usize,
    /// Frames to a peer that share a QUIC stream.
    pub streams: QuicStreams,
    /// Silence after which a QUIC connection is lost.
    pub idle_timeout: Duration,
}

/// `[cost]`: virtual time that a simulated node's work takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cost {
    /// Each turn of the event loop: waking up, and the system calls for a batch of inputs.
    pub turn: Duration,
    /// Each frame received or sent.
    pub frame: Duration,
    /// Each 1024 bytes received or sent.
    pub kib: Duration,
    /// A disk sync. Syncs run one at a time, and writes made meanwhile share the next. Zero makes writes durable at once,
    /// apart from the time for their bytes. Of a spread, this is the median.
    pub sync: Duration,
    /// Disk bandwidth in bytes a second, on top of each sync; `None` for unlimited.
    pub disk_bandwidth: Option<usize>,
}

/// `[run]`: duration, repetitions and seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// Time before the measurement starts.
    pub warmup: Duration,
    /// Length of the measurement.
    pub duration: Duration,
    /// Runs of each point, each on a fresh cluster.
    pub repetitions: usize,
    /// Seed of all randomness.
    pub seed: u64,
}

/// Returns settings before any key is applied. To postcard, zero bytes are zeros, empty lists and first variants.
/// Every key overwrites its field; the settings have no `Default`, because these values make no valid point.
pub(in crate::spec) fn blank<T: DeserializeOwned>() -> T {
    postcard::from_bytes(&[0; size_of::<Point>()]).expect("zeros encode settings")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn a_point_goes_to_a_process_as_it_is() {
        let all = ["transport=[uring,sim]", "machine=kv", "protocol=[raft,multipaxos]", "keys=[uniform:7,zipf:9:0.5]"];
        let more = ["round_trips=a-b 5ms", "arrival=[poisson,closed]", "bind=::1", "zero_copy_threshold=1KiB"];
        let set: Vec<String> = all.iter().chain(&more).map(ToString::to_string).collect();
        for point in Spec::parse("name = 'x'", "x", &set).unwrap_or_else(|error| panic!("{error}")).points() {
            let bytes = postcard::to_allocvec(&point).expect("all can be written");
            let there: Point = postcard::from_bytes(&bytes).expect("what was written");
            assert_eq!(Point { coordinates: point.coordinates.clone(), ..there }, point);
        }
    }
}
