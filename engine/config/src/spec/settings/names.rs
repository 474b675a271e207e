//! Names that a config chooses between, each with one line on its purpose.

use quorumbench_node::settings::OnConflict;
pub use quorumbench_node::settings::{MachineName, SnapshotBasis};
pub use quorumbench_protocols::names::Choice;
use quorumbench_protocols::{Feature, ReadMode};
use quorumbench_protocols::{commit, gossip, nwr, swim};
pub use quorumbench_transports::Wait;
pub use quorumbench_transports::quic::Congestion as QuicCongestion;
pub(crate) use quorumbench_transports::quic::{Cipher, Streams as QuicStreams};
pub(crate) use quorumbench_transports::shape::Distribution as JitterDistribution;

use crate::fault_kinds::{FaultName, RestartOrder};

/// Lets keys choose the variants of these enums by name.
#[macro_export]
macro_rules! choices {
    ($($type:ty),+) => {
        $crate::spec::keys::value::from_value! { $($type: $crate::spec::Value::Choice(name) => Self::named(name)?;)+ }
    };
}
pub use choices;

choices!(Wait, Cipher, QuicCongestion, QuicStreams, JitterDistribution);
choices!(MachineName, SnapshotBasis, OnConflict, FaultName, RestartOrder);
// Rust's orphan rule keeps these from the families that use them.
choices!(commit::Decider, commit::Scheme, commit::Termination, commit::Work, nwr::Confirm, swim::Targets);
choices!(gossip::Acts, gossip::Exchange, gossip::Interest, gossip::Judging, gossip::Pulls, gossip::Stop, gossip::Toss);

/// Declares an enum of names that keys choose between, and that can be stored in results.
#[macro_export]
macro_rules! names {
    ($(#[$about:meta])* $type:ident { $($variants:tt)+ }) => {
        quorumbench_protocols::names! {
            $(#[$about])*
            #[derive(serde::Serialize, serde::Deserialize)]
            $type { $($variants)+ }
        }
        $crate::spec::settings::names::choices!($type);
    };
}
pub use names;

names! {
    /// Transport that carries frames between nodes.
    TransportName {
        Uring = "uring": "TCP on io_uring: batched submissions, received in place",
        Mem = "mem": "in-memory queues between threads of one process: the upper bound for all transports",
        TokioTcp = "tokio-tcp": "TCP on tokio: the usual implementation, and the portable fallback",
        Quic = "quic": "QUIC in the node's own loop: every byte encrypted, every peer authenticated",
        Sim = "sim": "a simulated network in virtual time, with the delays in [network]; never compared with real ones",
        Population = "population": "no transport: gossip simulated in rounds, over up to 100 million nodes in memory",
    }
}

impl TransportName {
    /// Returns whether frames go through the kernel's sockets.
    pub const fn has_sockets(self) -> bool {
        self.is_tcp() || matches!(self, Self::Quic)
    }

    /// Returns whether runs take real time.
    pub const fn is_real(self) -> bool {
        !matches!(self, Self::Sim | Self::Population)
    }

    /// Returns whether frames go over TCP.
    pub const fn is_tcp(self) -> bool {
        matches!(self, Self::Uring | Self::TokioTcp)
    }
}

names! {
    /// Emulation of slower or lossy links on a real transport.
    Emulation {
        None = "none": "no emulation: the machine's own links",
        Shape = "shape": "each node delays the frames that it sends; needs no privileges",
        Packets = "packets": "real links between network namespaces, which delay and drop the packets of TCP and \
                              QUIC; needs a user namespace, or root",
    }
}

names! {
    /// Component that forwards the packets of emulated links.
    Mover {
        Tun = "tun": "a process of our own, between TUN devices: seeded, and the same on every kernel",
        Netem = "netem": "the kernel's netem, on a veth pair between any two nodes; needs iproute2",
    }
}

names! {
    /// Durability of an acknowledged command.
    Durability {
        None = "none": "memory only: measures ordering alone, and a crash would lose the data",
        PageCache = "page-cache": "a log, written to the kernel: survives a killed process, not a power cut",
        Fsync = "fsync": "a log, synced before anything is acknowledged: survives both",
    }
}

names! {
    /// Assignment of nodes' threads to cores.
    Pin {
        Auto = "auto": "spread; but off at every point of a config that has more nodes than cores, and either logs on a disk or values of 8 KiB or more over sockets",
        Spread = "spread": "each thread on a core of its own: idle cores first, and one socket while it has room; where there are too few, round robin over them",
        Off = "off": "no pinning: the kernel places threads, possibly differently in each run",
    }
}

names! {
    /// Assignment of nodes to threads.
    ThreadsName {
        Own = "own": "each node has a thread of its own, as in a deployment",
        Shared = "shared": "a thread for each core, on which its nodes take turns: for closed loops with fewer cores than nodes",
    }
}

names! {
    /// Source of the counts of instructions.
    CounterName {
        Off = "off": "nothing is counted",
        Auto = "auto": "hardware where the kernel has such counters, and otherwise valgrind",
        Hardware = "hardware": "the processor's counters, through perf_event_open",
        Valgrind = "valgrind": "Valgrind's Callgrind, which takes some seconds for each point",
    }
}

names! {
    /// Separation of replicas and clients.
    Placement {
        Threads = "threads": "threads of one process: nothing between them but the transport",
        Processes = "processes": "separate processes, each with its own memory and allocator, as in a deployment",
        Hosts = "hosts": "processes on the hosts that --hosts names",
    }
}

names! {
    /// Timing of commands: the kind of an [`Arrival`](crate::spec::Arrival).
    ArrivalName {
        Poisson = "poisson": "open loop, exponential gaps: independent users",
        Constant = "constant": "open loop, equal gaps",
        Closed = "closed": "closed loop, a fixed number in flight: finds peak throughput, hides queueing",
    }
}

names! {
    /// Route of a client's commands to the leader.
    EntryName {
        Leader = "leader": "each client finds the leader, and stays with it",
        Redirect = "redirect": "each client sends every batch to a replica of its own, and again to the leader that this one names",
        Forward = "forward": "each client sends every batch to a replica of its own, which forwards it to the leader \
                              and passes the response back",
    }
}

names! {
    /// Path that reads take.
    ReadsMode {
        Log = "log": "through the log, like writes: linearizable, at the price of a write",
        Index = "index": "by the leader, once a majority has confirmed its leadership; under zab or with `followers` \
                          also by any replica that asks the leader: linearizable, one round trip for many reads",
        Lease = "lease": "by the leader, at once while it holds a lease: linearizable if clocks run within 1 % of true time",
        Stale = "stale": "by any replica, once it has what the client has seen: may be stale, but each client gets \
                          monotonic reads and reads its own writes",
    }
}

impl ReadsMode {
    /// The read mode to request from the protocol; `None` for reads through the log.
    pub const fn beside_the_log(self) -> Option<ReadMode> {
        match self {
            Self::Log => None,
            Self::Index => Some(ReadMode::Index),
            Self::Lease => Some(ReadMode::Lease),
            Self::Stale => Some(ReadMode::Stale),
        }
    }

    /// The feature that a protocol with a log needs for such reads.
    pub const fn feature(self) -> Option<Feature> {
        match self {
            Self::Log => None,
            Self::Index => Some(Feature::IndexReads),
            Self::Lease => Some(Feature::LeaseReads),
            Self::Stale => Some(Feature::StaleReads),
        }
    }
}

names! {
    /// Timing of the nodes' turns.
    Rounds {
        Synchronous = "synchronous": "all nodes at once, in synchronous cycles",
        Asynchronous = "asynchronous": "each node by its own clock, at its own offset",
    }
}

/// The choice `tcp`, which leaves the implementation to the program.
pub(in crate::spec) const TCP: Choice = Choice {
    name: "tcp",
    purpose: "the fastest TCP on this machine: uring if io_uring is available, otherwise tokio-tcp",
};

/// Choices of `cluster.transport`: `tcp` and every transport.
pub const TRANSPORTS: &[Choice] = &{
    let mut choices = [TCP; TransportName::CHOICES.len() + 1];
    let mut index = 1;
    while index < choices.len() {
        choices[index] = TransportName::CHOICES[index - 1];
        index += 1;
    }
    choices
};

/// Returns the transport of this name; `tcp` counts as [`TransportName::Uring`].
pub fn transport_named(name: &str) -> Option<TransportName> {
    if name == TCP.name { Some(TransportName::Uring) } else { TransportName::named(name) }
}

names! {
    /// A value of `load.preload`.
    PreloadName {
        Auto = "auto": "if the load reads or compares values",
        On = "on": "always",
        Off = "off": "never: the store begins empty",
    }
}
