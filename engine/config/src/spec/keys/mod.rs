//! The table of keys. It defines each key's name, kind, range, default, documentation and field of a [`Point`] in one place.
//!
//! To add a key, add a row and a field for it; a family has a table of its own. Parsing, defaults, errors, coordinates, the
//! written-out config and the documentation all follow the tables, in their order.

pub mod condition;
pub mod conditions;
pub mod key;
pub(super) mod own_keys;
pub mod reference;
pub(super) mod rules;
pub(super) mod schema;
pub mod value;

use std::sync::LazyLock;
use std::time::Duration;

use quorumbench_node::settings::{OnConflict, Payloads, SyncTimes};
use serde_json::{Map, Value as Json};

use crate::installed::Installed;
use crate::spec::derived::congestion;
use crate::spec::keys::condition::Allows::{Name, Names};
use crate::spec::keys::conditions::{
    WITH_AUTO_LENGTH, WITH_BYZANTINE, WITH_CLIENT_LINKS, WITH_CLOSED_LOOP, WITH_COMMIT_NOTICE, WITH_DISCONNECTS,
    WITH_DISK, WITH_ELECTIONS, WITH_ENCRYPTION, WITH_GROUPS, WITH_HOSTS, WITH_JITTER, WITH_KV, WITH_LEADER,
    WITH_LEADER_DISK, WITH_LEADER_READS, WITH_LEARNERS, WITH_LOG, WITH_LOSS, WITH_NODE_LINKS, WITH_NODE_SOCKETS,
    WITH_OPEN_LOOP, WITH_OWN_LEADER, WITH_PACKETS, WITH_PROPOSERS, WITH_QUIC, WITH_QUORUMS, WITH_REAL_LINKS,
    WITH_REAL_TIME, WITH_REGIONS, WITH_RELAYS, WITH_REORDER, WITH_SEND_BUFFER, WITH_SHEDDING, WITH_SOCKETS,
    WITH_STREAMS, WITH_SYNCS, WITH_TCP, WITH_TRIALS, WITH_URING, WITH_VIRTUAL_LINKS, WITH_VIRTUAL_TIME,
};
use crate::spec::keys::key::{
    BATCH_BYTES, BATCH_COMMANDS, DAY, HOUR, Key, MAX_ROUNDS, MAX_SLOTS, MIN_ROUNDS, MINUTE, SECOND, axis, count,
    duration, key, size, table,
};
use crate::spec::keys::own_keys::own_key;
use crate::spec::keys::value::{AUTO, Kind, Value};
use crate::spec::metrics::Metric;
use crate::spec::settings::byzantine::ByzantineName;
use crate::spec::settings::implementation::{FormedBy, NoticeName, OnDisconnect};
use crate::spec::settings::names::{
    ArrivalName, Cipher, CounterName, Durability, Emulation, EntryName, JitterDistribution, MachineName, Mover, Pin,
    Placement, PreloadName, QuicCongestion, QuicStreams, ReadsMode, SnapshotBasis, TCP, TRANSPORTS, ThreadsName, Wait,
};
use crate::spec::settings::point::{Arrival, MAX_HOSTS, Point};
use crate::spec::settings::protocol::ProtocolName;
use crate::spec::settings::shedding::{OnRejection, Policy};

impl Point {
    /// All coordinates, varied or not, by coordinate name and in the shortest form of a config: `"64B"`, `64`, `"poisson"`.
    ///
    /// Axes that do not apply (the rate of a closed loop) are absent. So is a value that is left to the program: its
    /// choice does not make two experiments different.
    pub fn axes(&self) -> Map<String, Json> {
        let chosen_here = |(name, value): &&(&str, Value)| !is_left_open(name, value);
        let given = self.coordinates.iter().filter(chosen_here);
        given.map(|(name, value)| ((*name).to_owned(), value.to_json())).collect()
    }

    /// Returns whether the leader puts the batches of several clients into one slot.
    pub fn batches_at_leader(&self) -> bool {
        self.get::<FormedBy>(&FORMED_BY) == FormedBy::Leader
    }
}

/// Returns whether this value of a coordinate leaves the choice to the program.
fn is_left_open(coordinate: &str, value: &Value) -> bool {
    let is = |key: &Key, name| coordinate == key.coordinate && *value == Value::Choice(name);
    coordinate == WINDOW.coordinate && *value == Value::Count(0)
        || coordinate == CONGESTION.coordinate && matches!(value, Value::Label(name) if name == AUTO)
        || [QUIC_CONGESTION.coordinate, CLIENT_LOSS.coordinate].contains(&coordinate) && *value == Value::Auto
        || coordinate == GROUPS.coordinate && *value == Value::Auto
        || *value == Value::Auto && point_keys().iter().any(|key| key.coordinate == coordinate && key.start.is_some())
        || is(&PIN, Pin::Auto.name())
        || is(&PRELOAD, PreloadName::Auto.name())
        || is(&TRANSPORT, TCP.name)
        || is(&COMMIT_NOTICE, NoticeName::Auto.name())
}

const SHARE: Kind = Kind::Number { min: 0.0, max: 1.0 };

/// Most commands in flight. Each takes a slot of memory in its client.
pub(in crate::spec) const IN_FLIGHT: u64 = 1 << 24;

pub const MAX_CLIENTS: usize = 64;

/// Most consensus groups. Each is a protocol node on every replica, and a session of every client.
pub(in crate::spec) const MAX_GROUPS: u64 = 256;

/// Axes that a search may change, by full name or coordinate name. Not in the table, because it is no property of a point.
pub(in crate::spec) static TUNE: Key =
    Key { doc: "the axes that `quorumbench tune` may change", ..key("tune", Kind::Label { max: 64 }, "") };

pub(in crate::spec) static METRICS: Key = Key {
    section: "question",
    usual_name: Some("metrics"),
    doc: "one to three metrics that the answer reports; the first one decides the winner",
    ..key("figures", Kind::Label { max: 64 }, "")
};

pub(in crate::spec) static BY: Key = Key {
    section: "question",
    doc: "the axis that is compared, then those that make the answer's rows; `a+b` compares the combinations of two",
    ..key("by", Kind::Label { max: 64 }, "")
};

pub(in crate::spec) static REFERENCE: Key = Key {
    section: "question",
    doc: "values of the first metric from another source, such as `replicas=5: 18_000`, which the answer compares \
          with the run's",
    ..key("reference", Kind::Label { max: 64 }, "")
};

pub(in crate::spec) static SLO: Key = Key {
    section: "question",
    doc: "the SLO: conditions on metrics, such as `p99<5ms`, that every repetition must meet; `--slo` replaces them",
    ..key("slo", Kind::Label { max: 64 }, "")
};

/// The keys that describe the links between nodes.
pub(in crate::spec) static NODE_LINK_KEYS: [&Key; 7] =
    [&DELAY, &JITTER, &LOSS, &REORDER, &BANDWIDTH, &ROUND_TRIPS, &NIC];

/// All keys of a config, except those of its [lists](crate::spec::parsing::tables).
pub(in crate::spec) fn all() -> impl Iterator<Item = &'static Key> + Clone {
    point_keys().iter().copied().chain([&TUNE, &METRICS, &BY, &REFERENCE, &SLO])
}

// A key must come after the keys that its condition depends on.
table! {
    std::convert::identity;
    "" {
        /// the experiment's name, part of its results' folder
        NAME = key("name", Kind::Label { max: 64 }, "").required().without_commands()
            .applied_by(|to, value| to.name = value.get());
    }
    "cluster" {
        /// the protocol
        PROTOCOL = axis("protocol", Kind::Choice(ProtocolName::CHOICES), "raft").without_commands() => cluster.protocol;
        /// the number of replicas in the cluster, learners included
        REPLICAS = axis("replicas", count(1, 63), "3").given() => cluster.replicas;
        /// nodes that gossip
        NODES = axis("nodes", count(2, 100_000_000), "1000").given().only(WITH_TRIALS).without_commands() => cluster.nodes;
        /// the last replicas, which receive everything and never vote; ZooKeeper calls them observers
        LEARNERS = Key { usual_name: Some("learners"), ..axis("observers", count(0, 62), "0") }
            .given().only(WITH_LEARNERS) => cluster.learners;
        /// the first leader, by its id or region; auto for replica 0, and in turn for several groups
        LEADER = axis("leader", Kind::Leader, "auto").only(WITH_LEADER) => cluster.leader;
        /// the route of a client's commands to the leader
        ENTRY = axis("entry", Kind::Choice(EntryName::CHOICES), "leader").only(WITH_ELECTIONS) => cluster.entry;
        /// consensus groups over the same nodes and connections; auto for one per core of each replica, which is the default with several cores
        GROUPS = axis("groups", count(1, MAX_GROUPS), "1").or_auto() => cluster.groups;
        /// cores of each replica, among which its groups are divided; each has its own thread, connections and log
        CORES = axis("cores", count(1, 63), "1").given().of_family().applied_by(|to, _| to.point.cluster.cores = 1);
        /// replicas of each group, placed in turn over all replicas; 0 for all
        COPIES = axis("copies", count(0, 63), "0").given().only(WITH_GROUPS) => cluster.copies;
        /// the transport between nodes
        TRANSPORT = axis("transport", Kind::Choice(TRANSPORTS), "tcp").without_commands() => cluster.transport;
        /// threads or processes that nodes share, each with an endpoint of the transport; 0 for one on each core, and at least 2
        HOSTS = Key { usual_name: Some("workers"), ..axis("hosts", count(0, MAX_HOSTS as u64), "0") }
            .only(WITH_HOSTS).of_trials();
        /// the state machine that commands are applied to
        MACHINE = axis("machine", Kind::Choice(MachineName::CHOICES), "null").given() => cluster.machine;
        /// how nodes wait for input; CPU time per command excludes the polling that block does before it sleeps
        WAIT = axis("wait", Kind::Choice(Wait::CHOICES), "block").only(WITH_REAL_TIME) => cluster.wait;
        /// the cores that nodes run on
        PIN = axis("pin", Kind::Choice(Pin::CHOICES), "auto").only(WITH_REAL_TIME) => cluster.pin;
        /// a thread for each node, or one for each core
        THREADS = axis("threads", Kind::Choice(ThreadsName::CHOICES), "own").only(WITH_REAL_TIME) => threads;
        /// threads of one process, or a process for each node, or for each of cluster.workers
        PLACEMENT = axis("placement", Kind::Choice(Placement::CHOICES), "threads")
            .only(WITH_NODE_SOCKETS).without_commands() => cluster.placement;
        /// the address that replicas listen on
        BIND = key("bind", Kind::Address, "127.0.0.1").only(WITH_NODE_SOCKETS).without_commands() => cluster.bind;
        /// replica i listens on base_port + i; 0 for ports of the system's choice
        BASE_PORT = key("base_port", count(0, 65535), "0").only(WITH_NODE_SOCKETS).without_commands() => cluster.base_port;
        /// the shortest time without word from the leader after which a follower starts an election
        ELECTION_TIMEOUT = axis("election_timeout", duration(Duration::from_millis(1), HOUR), "300ms")
            => cluster.election_timeout;
        /// the interval of an idle leader's heartbeats; below half of election_timeout
        HEARTBEAT = axis("heartbeat", duration(Duration::from_micros(100), HOUR), "50ms") => cluster.heartbeat;
        /// when the leader tells its followers of a commit
        COMMIT_NOTICE = axis("commit_notice", Kind::Choice(NoticeName::CHOICES), "auto").only(WITH_COMMIT_NOTICE)
            .applied_by(|to, value| {
                if COMMIT_NOTICE.applies_to(&to.point) {
                    to.point.set_commit_notice(value.get());
                }
            });
        /// what a follower does when its connection to the leader closes
        ON_DISCONNECT = axis("on_disconnect", Kind::Choice(OnDisconnect::CHOICES), "wait").only(WITH_DISCONNECTS)
            .applied_by(|to, value| {
                if ON_DISCONNECT.applies_to(&to.point) {
                    to.point.set_on_disconnect(value.get());
                }
            });
        /// slots after which a replica takes a snapshot and trims its log; auto for 1,048,576, once they have four times the bytes of the last snapshot
        SNAPSHOT_SLOTS = axis("snapshot_slots", count(1, 1 << 40), "auto").or_listed_auto()
            .applied_by(|to, value| to.point.set_snapshot_slots(value.get()));
        /// bytes of batches after which a replica takes a snapshot; auto for four times the last snapshot, and at least 256 MiB
        SNAPSHOT_BYTES = axis("snapshot_bytes", size(1, 1 << 40), "auto").or_listed_auto()
            .applied_by(|to, value| to.point.set_snapshot_bytes(value.get()));
        /// the slots and bytes that count towards the next snapshot
        SNAPSHOT_BASIS = axis("snapshot_basis", Kind::Choice(SnapshotBasis::CHOICES), "auto") => cluster.snapshot_basis;
        /// slots that the log keeps behind a snapshot; a follower that lags by more may need the snapshot
        TRAILING_SLOTS = axis("trailing_slots", count(0, 1 << 40), "5_000").only(WITH_OWN_LEADER).of_family();
        /// replicas that propose; clients are spread over them; auto for all voters that can have a client, which is the default with a protocol of your own
        PROPOSERS = axis("proposers", count(1, 63), "1").given().or_auto().only(WITH_PROPOSERS) => cluster.proposers;
        /// the mean pause of a proposer that was preempted; with 0us proposers may compete for ever
        BACKOFF = axis("backoff", duration(Duration::ZERO, MINUTE), "1ms").only(WITH_PROPOSERS) => cluster.backoff;
        /// the Byzantine behaviour of replica 0, from the start
        BYZANTINE = Key { usual_name: Some("byzantine"), ..axis("liar", Kind::Choice(ByzantineName::CHOICES), "none") }
            .given().only(WITH_BYZANTINE).of_family();
        /// the routes on which followers pass the leader's frames on, so that it sends fewer copies
        RELAYS = axis("relays", Kind::Relays, "off").only(WITH_RELAYS).of_family();
    }
    "batch" {
        /// most commands per batch, which fills one log slot
        COMMANDS = axis("commands", count(1, BATCH_COMMANDS), "64") => batch.commands;
        /// most bytes per batch; a larger command has a batch to itself
        BYTES = axis("bytes", size(1, BATCH_BYTES), "64KiB") => batch.bytes;
        /// the longest wait for more commands in a batch
        LINGER = axis("linger", duration(Duration::ZERO, Duration::from_secs(1)), "0us") => batch.linger;
        /// slots in flight: the pipeline's depth; 0 for enough that it does not limit throughput, but no more bytes than the links and disks can take
        WINDOW = axis("window", count(0, MAX_SLOTS as u64), "0") => batch.window;
        /// where commands are batched; commands, bytes and linger apply there
        FORMED_BY = axis("formed_by", Kind::Choice(FormedBy::CHOICES), "client").only(WITH_OWN_LEADER).of_family();
    }
    "load" {
        /// true if updates of gossip begin at random nodes all the time, at load.rate; false for trials
        STREAM = axis("stream", Kind::Switch, "false").when(&PROTOCOL, Name("gossip")).of_trials();
        /// the schedule of the clients
        ARRIVAL = axis("arrival", Kind::Choice(ArrivalName::CHOICES), "poisson").with_streams()
            .applied_by(|to, value| to.point.load.arrival = Arrival::unset(value.get()));
        /// offered load, in commands or updates per second; auto chooses each curve's rates, up to and past its max throughput
        RATE = axis("rate", Kind::Number { min: 0.001, max: 1e9 }, "10_000").or_auto().only(WITH_OPEN_LOOP).with_streams()
            .applied_by(|to, value| to.point.load.arrival.set_rate(value.get()));
        /// commands in flight, over all clients; auto raises them until throughput no longer rises
        OUTSTANDING = axis("outstanding", count(1, IN_FLIGHT), "1024").auto_by_default().instrument().only(WITH_CLOSED_LOOP)
            .applied_by(|to, value| to.point.load.arrival.set_outstanding(value.count()));
        /// client threads; auto for one, and more while they are the bottleneck
        CLIENTS = axis("clients", count(1, MAX_CLIENTS as u64), "1").auto_by_default().instrument() => load.clients;
        /// a workload of YCSB, which decides the payload, the keys and the share of each operation
        YCSB = axis("ycsb", Kind::Ycsb, "off").only(WITH_KV)
            .applied_by(|to, value| to.point.load.is_ycsb = *value != Value::Off);
        /// bytes of a command's value
        PAYLOAD = axis("payload", Kind::Payloads { max: BATCH_BYTES }, "16B").applied_by(|to, value| {
            let mix: Payloads = value.get();
            to.point.load.payload = mix.largest();
            to.point.load.payloads = Some(mix).filter(|mix| !mix.is_constant());
        });
        /// the share of commands that read
        READS = axis("reads", SHARE, "0.0").only(WITH_KV) => load.reads;
        /// the share of commands that write a new key
        INSERTS = axis("inserts", SHARE, "0.0").only(WITH_KV) => load.inserts;
        /// the share of compare-and-swaps: writes on the condition that the key is as their client last saw it
        CAS = axis("cas", SHARE, "0.0").only(WITH_KV) => load.cas;
        /// the share of read-modify-writes: a read, and then a compare-and-swap of what it found
        RMW = axis("rmw", SHARE, "0.0").only(WITH_KV) => load.rmw;
        /// what a read-modify-write does if its key has changed since the read
        ON_CONFLICT = axis("on_conflict", Kind::Choice(OnConflict::CHOICES), "auto").chosen().only(WITH_KV) => load.on_conflict;
        /// the keys that commands touch
        KEYS = axis("keys", Kind::Keys, "uniform:1e6").only(WITH_KV) => load.keys;
        /// whether all keys are written before the warm-up
        PRELOAD = axis("preload", Kind::Choice(PreloadName::CHOICES), "auto").only(WITH_KV) => load.preload;
        /// most bytes that preloading may take in all replicas together; auto for 4 GiB, and for less in a system
        PRELOAD_LIMIT = key("preload_limit", size(1, 1 << 50), "auto").or_auto().instrument().only(WITH_KV) => load.preload_limit;
        /// time without a response after which a client sends a command again, to model your own client; auto resends when there is evidence of a loss; off never does, so that each error fails its command
        RESEND = axis("resend", Kind::DurationOrOff { min: Duration::from_millis(1), max: HOUR }, "1s")
            .auto_by_default().instrument().chosen().applied_by(|to, value| {
                to.point.load.retries = *value != Value::Off;
                to.point.load.resend = value.get::<Option<_>>().unwrap_or(Duration::from_secs(1));
            });
        /// time after which a command times out, and its user sees an error; 0us for never
        CLIENT_TIMEOUT = axis("timeout", duration(Duration::ZERO, MINUTE), "0us").chosen().known_as("client_timeout")
            .applied_by(|to, value| to.point.load.timeout = Some(value.duration()).filter(|limit| !limit.is_zero()));
        /// most commands in flight; those due beyond it are sent late, and counted; auto rises while it is the bottleneck
        IN_FLIGHT_LIMIT = axis("in_flight_limit", count(1, IN_FLIGHT), "65536").auto_by_default().instrument().chosen()
            .only(WITH_OPEN_LOOP) => load.in_flight_limit;
    }
    "shedding" {
        /// the limit beyond which the leader of each group rejects batches for its log
        POLICY = axis("policy", Kind::Choice(Policy::CHOICES), "none").only(WITH_SHEDDING).of_family();
        /// commands accepted but not yet applied at which a leader starts to reject batches
        MAX_QUEUE = axis("max_queue", count(1, IN_FLIGHT), "1000").when(&POLICY, Name(Policy::Queue.name())).of_family();
        /// commands per second that a leader accepts
        MAX_RATE = axis("max_rate", Kind::Number { min: 0.001, max: 1e9 }, "10_000")
            .when(&POLICY, Name(Policy::Rate.name())).of_family();
        /// time for which a leader saves up the rate that it does not use: the size of its token bucket
        MAX_BURST = axis("max_burst", duration(Duration::ZERO, MINUTE), "10ms").when(&POLICY, Name(Policy::Rate.name())).of_family();
        /// what a client does with a rejected batch
        ON_REJECTION = axis("on_rejection", Kind::Choice(OnRejection::CHOICES), "fail")
            .when(&POLICY, Names(|name| name != Policy::None.name())).of_family();
    }
    "reads" {
        /// how reads are served; if they bypass the log, a batch has only reads or only writes
        MODE = axis("mode", Kind::Choice(ReadsMode::CHOICES), "log").only(WITH_KV) => reads.mode;
        /// true if followers and learners serve linearizable reads too, after asking the leader
        FOLLOWERS = axis("followers", Kind::Switch, "false").only(WITH_LEADER_READS) => reads.followers;
    }
    "quorum" {
        /// replicas that must promise before one may lead; phase1 and phase2 together exceed the number of replicas
        PHASE1 = axis("phase1", Kind::Quorum { max: 63 }, "majority").only(WITH_QUORUMS) => quorum.phase1;
        /// replicas that must accept a slot, the leader included
        PHASE2 = axis("phase2", Kind::Quorum { max: 63 }, "majority").only(WITH_QUORUMS) => quorum.phase2;
    }
    "run" {
        /// duration of the load before the measurement; auto for as long as the cluster needs to reach a steady state
        WARMUP = key("warmup", duration(Duration::ZERO, DAY), "1s").auto_by_default().with_streams().of_family()
            .applied_by(|to, value| to.run.warmup = value.duration());
        /// duration of the measurement; auto for as long as the results need to settle, and until the cluster has recovered from all faults
        DURATION = key("duration", duration(Duration::from_millis(1), DAY), "5s").auto_by_default().with_streams().of_family()
            .applied_by(|to, value| to.run.duration = value.duration());
        /// completed commands that end the measurement early; a fault waits for as many to start or end; 0 for off
        UNTIL_ANSWERED = key("until_answered", count(0, i64::MAX as u64), "0")
            .applied_by(|to, value| to.point.until_answered = Some(value.get()).filter(|&commands| commands > 0));
        /// true to measure a running cluster until Ctrl-C, which then is no failure; run.duration is the upper limit
        UNTIL_STOPPED = key("until_stopped", Kind::Switch, "false").of_family();
        /// how instructions are counted, in a simulation; auto if the question names a metric of instructions
        INSTRUCTIONS = key("instructions", Kind::Choice(CounterName::CHOICES), "off") => counter;
        /// runs of each point, each on a fresh cluster, except in the searched curve of a started system; auto takes ten, and adds more until run.precision or run.budget is reached; if it is not set, one is taken wherever one is enough, and in real time if run.duration is set
        REPETITIONS = key("repetitions", count(1, MAX_ROUNDS as u64), "auto").or_auto().without_commands()
            .applied_by(|to, value| to.run.repetitions = if *value == Value::Auto { MIN_ROUNDS } else { value.count() });
        /// the relative precision that the answer's results and ratios must reach, at 95 % confidence
        PRECISION = key("precision", Kind::Number { min: 0.001, max: 0.5 }, "0.05").without_commands().only(WITH_AUTO_LENGTH);
        /// the time after which a run stops lengthening its windows and adding rounds; auto for 10 s for each simulated point and ten rounds of the others, and at least 1 min
        BUDGET = key("budget", duration(Duration::ZERO, DAY), "1m").auto_by_default().without_commands().only(WITH_AUTO_LENGTH);
        /// the seed of all randomness
        SEED = key("seed", count(0, i64::MAX as u64), "1").without_commands()
            .applied_by(|to, value| to.run.seed = value.get());
    }
    "storage" {
        /// where a command is stored before it is acknowledged
        DURABILITY = axis("durability", Kind::Choice(Durability::CHOICES), "none")
            .only(WITH_LOG) => storage.durability;
        /// true if a replica waits for each sync of its log, as etcd does, and meanwhile sends nothing, not even heartbeats
        BLOCKING = axis("blocking", Kind::Switch, "false").only(WITH_LEADER_DISK).of_family();
        /// the folder that logs are written to while a point runs; auto for the run's own
        PATH = axis("path", Kind::Folder, "auto").only(WITH_DISK) => storage.path;
        /// true to write logs past the kernel's cache, with O_DIRECT
        DIRECT = axis("direct", Kind::Switch, "false").only(WITH_SYNCS) => storage.direct;
        /// the longest wait for more records before a write
        STORAGE_LINGER = axis("linger", duration(Duration::ZERO, SECOND), "0us").known_as("storage_linger")
            .only(WITH_DISK) => storage.linger;
        /// bytes of records that are written without waiting for more
        MAX_BATCH = axis("max_batch", size(1, BATCH_BYTES), "1MiB").only(WITH_DISK) => storage.max_batch;
        /// most writes of one log under way at once
        WRITES = axis("in_flight", count(1, 64), "4").known_as("storage_in_flight")
            .only(WITH_DISK) => storage.in_flight;
        /// bytes of one preallocated file of a log
        SEGMENT = axis("segment", size(64 << 10, 1 << 32), "64MiB").only(WITH_DISK) => storage.segment;
    }
    "transport" {
        /// the congestion control, by Linux's name; QUIC has cubic, reno and an experimental bbr that is not Linux's; auto for cubic, or for TCP the system's own if this user may not set that
        CONGESTION = axis("congestion", Kind::Label { max: 15 }, "auto")
            .only(WITH_SOCKETS) => transport_options.congestion;
        /// true to encrypt and authenticate TCP with mutual TLS 1.3, as QUIC always does
        TLS = axis("tls", Kind::Switch, "false").only(WITH_TCP).of_family();
        /// frames from this size on are sent with SEND_ZC
        ZERO_COPY_THRESHOLD = axis("zero_copy_threshold", Kind::SizeOrOff { min: 1, max: BATCH_BYTES }, "off")
            .only(WITH_URING) => transport_options.zero_copy_threshold;
        /// payloads below this size are copied next to their headers
        GATHER_THRESHOLD = axis("gather_threshold", size(0, BATCH_BYTES), "4KiB")
            .only(WITH_SOCKETS) => transport_options.gather_threshold;
        /// the cipher of QUIC and of TLS
        CIPHER = axis("cipher", Kind::Choice(Cipher::CHOICES), "aes-128-gcm")
            .only(WITH_ENCRYPTION) => transport_options.cipher;
        /// the largest datagram that is tried; 1452 B is what an Ethernet carries
        MTU = axis("mtu", size(1200, 65_507), "32700B").only(WITH_QUIC) => transport_options.mtu;
        /// bytes in flight to one peer: at least the path's bandwidth-delay product
        QUIC_WINDOW = axis("window", size(64 << 10, 1 << 30), "4MiB").known_as("quic_window")
            .only(WITH_QUIC) => transport_options.window;
        /// the congestion control of QUIC alone; auto for that of transport.congestion
        QUIC_CONGESTION = axis("quic_congestion", Kind::Choice(QuicCongestion::CHOICES), "auto").or_auto().only(WITH_QUIC)
            .applied_by(|to, value| {
                let options = &mut to.point.transport_options;
                let shared = congestion::of_quic(&options.congestion).unwrap_or_default();
                options.quic_congestion = if *value == Value::Auto { shared } else { value.get() };
            });
        /// later packets whose acknowledgement makes QUIC declare a packet lost; its allowance in time grows in step, from an eighth of the round trip at 3 to a whole one at 24
        PACKET_THRESHOLD = axis("packet_threshold", count(3, 1_000_000), "3").only(WITH_QUIC).of_family();
        /// packets received that trigger an immediate acknowledgement
        ACK_EVERY = axis("ack_every", count(1, 1000), "10").only(WITH_QUIC) => transport_options.ack_every;
        /// the frames that share a stream of QUIC: a lost one delays the others of its stream
        STREAMS = axis("streams", Kind::Choice(QuicStreams::CHOICES), "peer")
            .only(WITH_STREAMS) => transport_options.streams;
        /// silence after which a connection is lost; keep-alives are sent after a quarter of it
        IDLE_TIMEOUT = axis("idle_timeout", duration(Duration::from_millis(10), HOUR), "10s")
            .only(WITH_QUIC) => transport_options.idle_timeout;
    }
    "network" {
        /// the emulation of slow or lossy links over a real transport
        EMULATION = axis("emulation", Kind::Choice(Emulation::CHOICES), "none")
            .only(WITH_REAL_LINKS).without_commands() => network.emulation;
        /// the packet forwarder of emulated packets
        MOVER = axis("mover", Kind::Choice(Mover::CHOICES), "tun").chosen().only(WITH_PACKETS) => network.mover;
        /// the longest packet, IP header included
        NETWORK_MTU = axis("mtu", size(1280, 65_535), "1500B").chosen().known_as("network_mtu")
            .only(WITH_PACKETS) => network.mtu;
        /// one-way delay between two replicas, or two nodes that gossip, within a region
        DELAY = axis("delay", duration(Duration::ZERO, MINUTE), "50us")
            .only(WITH_NODE_LINKS).without_commands() => network.usual.delay;
        /// one-way delay between a client and a replica, within a region
        CLIENT_DELAY = axis("client_delay", duration(Duration::ZERO, MINUTE), "50us")
            .only(WITH_CLIENT_LINKS) => network.client_delay;
        /// mean of an additional random delay, which keeps the order
        JITTER = axis("jitter", duration(Duration::ZERO, MINUTE), "0us")
            .only(WITH_NODE_LINKS).without_commands() => network.usual.jitter;
        /// the distribution of the jitter
        JITTER_DISTRIBUTION = axis("jitter_distribution", Kind::Choice(JitterDistribution::CHOICES), "exponential")
            .only(WITH_JITTER).without_commands() => network.usual.jitter_distribution;
        /// share of lost packets; for gossip, of messages
        LOSS = axis("loss", Kind::Number { min: 0.0, max: 0.9 }, "0.0")
            .only(WITH_NODE_LINKS).without_commands() => network.usual.loss;
        /// share of lost packets between a client and a replica, within a region; auto for network.loss
        CLIENT_LOSS = axis("client_loss", Kind::Number { min: 0.0, max: 0.9 }, "auto").or_auto().only(WITH_CLIENT_LINKS)
            .applied_by(|to, value| to.point.client_loss = (*value != Value::Auto).then(|| value.get()));
        /// length of loss bursts, as a multiple of their length under independent losses (Gilbert's model)
        LOSS_BURST = axis("loss_burst", Kind::Number { min: 1.0, max: 1e6 }, "1.0")
            .only(WITH_LOSS) => network.usual.loss_burst;
        /// share of packets that later ones overtake; for gossip, of messages
        REORDER = axis("reorder", Kind::Number { min: 0.0, max: 0.9 }, "0.0")
            .only(WITH_NODE_LINKS).without_commands() => network.usual.reorder;
        /// additional delay of packets that are overtaken
        REORDER_DELAY = axis("reorder_delay", duration(Duration::from_micros(1), MINUTE), "1ms")
            .only(WITH_REORDER).without_commands() => network.usual.reorder_delay;
        /// the bandwidth of each link, in bytes per second
        BANDWIDTH = axis("bandwidth", Kind::SizeOrOff { min: 1, max: 1 << 50 }, "off")
            .only(WITH_NODE_LINKS).without_commands() => network.usual.bandwidth;
        /// NIC bandwidth: bytes per second that a node can send, and receive, over all links, packet headers included
        NIC = Key { usual_name: Some("nic"), ..axis("card", Kind::SizeOrOff { min: 1000, max: 1 << 50 }, "off") }
            .only(WITH_VIRTUAL_LINKS).of_trials();
        /// the send buffer of each simulated or emulated TCP connection, as Linux's tcp_wmem; 80 % of it can be in flight
        SEND_BUFFER = axis("send_buffer", Kind::SizeOrOff { min: 4 << 10, max: 1 << 40 }, "4MiB").chosen()
            .only(WITH_SEND_BUFFER).of_family();
        /// regions, and the round-trip times between them; one-way: before a file declares one-way delays
        ROUND_TRIPS = axis("round_trips", Kind::Regions, "off")
            .only(WITH_NODE_LINKS).without_commands() => network.round_trips;
        /// the regions of the replicas or nodes, round robin; auto for those of round_trips
        REGIONS = axis("regions", Kind::Places, AUTO).chosen().only(WITH_REGIONS).without_commands().applied_by(|to, value| {
            if let (Some(regions), Value::Label(names)) = (&mut to.point.network.round_trips, value) {
                regions.place_replicas(names);
            }
        });
        /// the regions of the clients, round robin; all for each that has a replica, auto for that of replica 0
        CLIENT_REGIONS = axis("client_regions", Kind::Places, AUTO).only(WITH_REGIONS).applied_by(|to, value| {
            let replicas = to.point.cluster.replicas;
            if let (Some(regions), Value::Label(names)) = (&mut to.point.network.round_trips, value) {
                regions.place_clients(names, replicas);
            }
        });
        /// true if a client uses its nearest replica where any may serve it; false for all in turn
        NEAREST = axis("nearest", Kind::Switch, "true").chosen().only(WITH_CLIENT_LINKS).of_family();
    }
    "cost" {
        /// simulated CPU time per turn: waking up and the system calls of a batch of inputs
        TURN = axis("turn", duration(Duration::ZERO, SECOND), "5us").only(WITH_VIRTUAL_TIME) => cost.turn;
        /// simulated CPU time per frame, received or sent
        FRAME = axis("frame", duration(Duration::ZERO, SECOND), "150ns").only(WITH_VIRTUAL_TIME) => cost.frame;
        /// simulated CPU time per 1024 bytes, received or sent
        KIB = axis("kib", duration(Duration::ZERO, SECOND), "200ns").only(WITH_VIRTUAL_TIME) => cost.kib;
        /// simulated CPU time for each peer that a turn sends to
        SEND = axis("send", duration(Duration::ZERO, SECOND), "0s").only(WITH_VIRTUAL_TIME).of_family();
        /// simulated CPU time for each slot that a replica orders and applies, whatever its commands
        SLOT = axis("slot", duration(Duration::ZERO, SECOND), "0s").only(WITH_VIRTUAL_TIME).of_family();
        /// simulated CPU time for each command that a replica applies or reads
        COMMAND = axis("command", duration(Duration::ZERO, SECOND), "0s").only(WITH_VIRTUAL_TIME).of_family();
        /// simulated time of a disk's sync; one runs at a time, and waiting writes share the next; 0us for none
        SYNC = axis("sync", Kind::SyncTimes { max: MINUTE }, "0us").only(WITH_VIRTUAL_TIME)
            .applied_by(|to, value| {
                let times: SyncTimes = value.get();
                to.point.cost.sync = times.median();
                to.point.sync_spread = Some(times).filter(|times| !times.is_constant());
            });
        /// the bandwidth of a simulated disk, in bytes per second: the bytes of a sync add to its time
        DISK_BANDWIDTH = axis("disk_bandwidth", Kind::SizeOrOff { min: 1, max: 1 << 50 }, "off")
            .only(WITH_VIRTUAL_TIME) => cost.disk_bandwidth;
    }
}

/// The keys that families add.
pub static FAMILY_KEYS: Installed<&Key> = Installed::empty();

/// Returns all keys of a point, section by section, which is also the order in which points vary.
pub(in crate::spec) fn point_keys() -> &'static [&'static Key] {
    static KEYS: LazyLock<Vec<&Key>> = LazyLock::new(|| {
        let mut keys = built_in();
        for info in ProtocolName::all().iter().map(|protocol| protocol.info()) {
            for setting in info.settings {
                // Systems have the same keys.
                let is_free = info.system.is_none() && !is_coordinate(setting.name, &keys);
                keys.push(Box::leak(Box::new(own_key(info.name, setting, is_free))));
            }
        }
        keys
    });
    &KEYS
}

/// Returns the keys that no protocol declares for itself.
pub(in crate::spec) fn built_in() -> Vec<&'static Key> {
    let mut keys = ROWS.to_vec();
    for &key in FAMILY_KEYS.iter() {
        let end_of_section = keys.iter().rposition(|each| each.section == key.section).map(|last| last + 1);
        keys.insert(end_of_section.unwrap_or(keys.len()), key);
    }
    keys
}

/// Returns whether `name` means something else among a point's coordinates, in an override, or as a column.
fn is_coordinate(name: &str, keys: &[&Key]) -> bool {
    let is_key = keys.iter().any(|key| key.coordinate == name || key.section == name);
    // A protocol may have a setting such as `p1`, although that is also a percentile.
    let is_metric = Metric::named(name).is_some_and(|metric| metric.listed() == metric);
    is_key || OTHER_COORDINATES.contains(&name) || is_top_level(name) || is_metric
}

/// Coordinates that faults and results add, the keys of a question, and the columns of tables and exports.
#[rustfmt::skip]
const OTHER_COORDINATES: &[&str] = &[
    "case", "world", "led_by", "figures", "by", "reference", "commit", "counter", "fault", "host", "metric", "notes", "repetition",
    "repetitions", "theory", "unit", "value", "version",
];

/// Returns whether a config has a key or table of this name, whatever its protocols.
pub(crate) fn is_top_level(name: &str) -> bool {
    let is_named = |key: &&Key| if key.section.is_empty() { key.name == name } else { key.section == name };
    built_in().iter().chain(&[&TUNE, &METRICS]).any(is_named) || ["faults", "links", "disks"].contains(&name)
}

/// Names of the sections, in the table's order.
pub fn sections() -> Vec<&'static str> {
    let mut sections: Vec<_> = all().map(|key| key.section).filter(|section| !section.is_empty()).collect();
    sections.dedup();
    sections
}

/// Index of a key in the table.
pub fn position(key: &Key) -> usize {
    point_keys().iter().position(|each| each.coordinate == key.coordinate).expect("keys are made by the table")
}
