//! The public items of `quorumbench-node`, each by its name. That crate has more, which no release promises.

/// Workload: arrivals on an absolute schedule, keys, commands.
///
/// The description continues in [`quorumbench_node::load`].
pub mod load {
    pub use quorumbench_node::load::{Arrivals, CommandStream, KvCommand, Mix, Schedule};

    /// The format of a batch, which is the same in memory, on the wire and in every log: a head and length-prefixed commands.
    ///
    /// The description continues in [`quorumbench_node::load::batch`].
    pub mod batch {
        pub use quorumbench_node::load::batch::{BatchHead, Commands, Writer};
    }

    /// Messages between clients and replicas: batches to order or to read, and four kinds of answers.
    pub mod request {
        pub use quorumbench_node::load::request::{Request, WindowLoad};
    }
}

/// A replica without I/O: its node, client sessions, state machine and log.
pub mod replica {
    /// State machines that the replicated log is applied to.
    pub mod machine {
        pub use quorumbench_node::replica::machine::{Bank, Kv, KvCommand, Machine, Null};
    }

    /// A replica: its protocol, its state machine, and one turn of its loop.
    ///
    /// The description continues in [`quorumbench_node::replica::node`].
    pub mod node {
        #[doc(hidden)]
        pub use quorumbench_node::replica::node::Storage;
        pub use quorumbench_node::replica::node::{Node, NodeStats, SnapshotPolicy, StorageMode};
    }

    /// Client sessions: which of a client's batches were applied, and their results, so that each is applied at most once.
    ///
    /// The description continues in [`quorumbench_node::replica::session`].
    pub mod session {
        pub use quorumbench_node::replica::session::{Seen, Sessions};
    }

    /// A replica that answers its clients alone, and merges the writes of others in the background.
    pub mod store {
        pub use quorumbench_node::replica::store::{Merge, Store};
    }

    /// A node's log on disk: everything the protocol promised or accepted, made durable before any other node is told.
    ///
    /// The description continues in [`quorumbench_node::replica::wal`].
    pub mod wal {
        #[doc(hidden)]
        pub use quorumbench_node::replica::wal::Durability;
        pub use quorumbench_node::replica::wal::{
            Cut, FileError, FileWrite, FileWritten, Identity, Image, Options, Problem, Recovered, Wal, WalDurability,
            WalError, WalStats, read,
        };
    }
}

/// Measurements of the clients. Each client records by itself, without locks, and the histograms are merged
/// afterwards, so that percentiles are never averaged.
pub mod measure {
    pub use quorumbench_node::measure::{
        BIN_NS, Bin, INTERVAL_NS, Interval, Packed, Recorder, Recording, SLICE_NS, Staleness, Tally, Timeline,
        TransactionCounts, TransactionRecording, Window, histogram,
    };

    /// Live figures of a running point.
    ///
    /// The description continues in [`quorumbench_node::measure::live`].
    pub mod live {
        pub use quorumbench_node::measure::live::{Figures, Gauge, Live, Slot, Snapshot};
    }
}

/// A client of the cluster, which stands for many users. It sends batches on schedule, finds the leader, resends unanswered
/// batches, and measures response times.
///
/// The description continues in [`quorumbench_node::client`].
pub mod client {
    pub use quorumbench_node::client::{Client, ClientOptions, Pace};
}
