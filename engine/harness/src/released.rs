//! Released items that name a family. They do not grow: a new protocol is a `ProtocolInfo` in its family, and a new
//! condition stands at its key.

use serde::{Deserialize, Serialize};

use crate::families::{self, consensus, stores, swim};
use crate::registry::ProtocolInfo;
use crate::spec::{Point, RegisteredProtocol};

mod point_result;

pub use stores::crdt;

/// Epidemics among nodes: over bitsets by the million, as state machines in virtual time, and on real transports.
pub mod gossip {
    pub use crate::families::gossip::hosts::measure;
    pub use crate::families::gossip::{epidemic, population};
}

pub(crate) mod spec {
    pub use quorumbench_protocols::gossip::{Acts, Exchange, Interest, Judging, Pulls, Stop, Toss};

    pub use super::Applies;
    pub use crate::families::gossip::settings::{Gossip, PartnerChoice, Style, View};
    pub use crate::families::stores::settings::{
        Crdt, CrdtType, Database, DeletionName, DigestName, Replication, SyncName, Topology,
    };
    pub use crate::families::swim::settings::Swim;
    pub use crate::families::transactions::settings::Transactions;
}

pub(crate) mod check {
    /// Verifies the transactions of a measured run, over all of its consensus groups.
    pub mod transactions {
        pub use crate::families::transactions::check::verify;
    }
}

pub(crate) mod results {
    pub use super::point_result::PointResult;
    pub use crate::families::gossip::results::EpidemicLine;
    pub use crate::families::gossip::results::{EPIDEMIC_SCHEMA, Epidemic, EpidemicResult, Newcomers, Theory};
    pub use crate::families::stores::results::{
        CONVERGENCE_SCHEMA, Convergence, ConvergenceResult, Parts, Remainder, Restored,
    };
    pub use crate::families::swim::results::DetectionLine;
    pub use crate::families::swim::results::{DETECTION_SCHEMA, Detection, DetectionResult};
    pub use crate::families::transactions::results::{PerUser, TransactionResult, TransactionTheory};
}

pub(crate) mod sim {
    pub use crate::families::swim::properties as swim;
}

impl Point {
    /// Returns whether the results are simulated, and hence the same on every machine.
    pub fn is_computed(&self) -> bool {
        self.is_simulated()
    }
}

/// Declares the protocols that have a variant of their own, each with its description.
macro_rules! protocol_names {
    ($($(#[$doc:meta])* $variant:ident = $info:expr,)+) => {
        /// Protocol under test.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum ProtocolName {
            $($(#[$doc])* $variant,)+
            /// Any other protocol: a library, or one that a `Program` adds. [`named`](Self::named) finds it.
            Registered(RegisteredProtocol),
        }

        impl ProtocolName {
            /// The protocols that have a variant of their own. [`all`](Self::all) returns the others too.
            pub const ALL: &'static [Self] = &[$(Self::$variant),+];

            #[doc(hidden)]
            pub const fn info(self) -> &'static ProtocolInfo {
                match self {
                    $(Self::$variant => &$info,)+
                    Self::Registered(protocol) => protocol.info,
                }
            }
        }
    };
}

protocol_names! {
    /// Raft.
    Raft = consensus::RAFT,
    /// Multi-Paxos.
    MultiPaxos = consensus::MULTIPAXOS,
    /// ZAB.
    Zab = consensus::ZAB,
    /// Basic Paxos.
    Paxos = consensus::PAXOS,
    /// The floor without replication.
    Echo = consensus::ECHO,
    /// The floor with a fixed leader.
    Star = consensus::STAR,
    /// Epidemics.
    Gossip = families::gossip::GOSSIP,
    /// SWIM.
    Swim = swim::SWIM,
    /// Replicated data types.
    Crdt = stores::CRDT,
    /// Anti-entropy between databases.
    Database = stores::DATABASE,
    /// The store that broadcasts its writes.
    CrdtStore = stores::CRDT_STORE,
    /// The store that gossips its writes.
    GossipStore = stores::GOSSIP_STORE,
}

/// Name of a condition under which a key has an effect. Elsewhere its values make no points, and it keeps its default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applies {
    /// Wherever the section applies, or under a condition that has no name here.
    Always,
    /// With a protocol that orders commands.
    Ordered,
    /// With gossip.
    Gossip,
    /// With SWIM.
    Swim,
    /// With SWIM among nodes of which some are slow.
    SlowNodes,
    /// With gossip or SWIM.
    SharedHosts,
    /// With gossip among nodes of which some join late.
    Newcomers,
    /// With rumors that anti-entropy backs up.
    BackedUp,
    /// With anti-entropy, alone or beside rumors.
    Digests,
    /// With gossip or SWIM on a real transport.
    Hosts,
    /// With gossip whose nodes can crash: all of it.
    Lasting,
    /// With gossip whose nodes choose partners.
    Partners,
    /// With gossip whose contacts follow configurable rules.
    Epidemic,
    /// With such gossip in synchronous cycles.
    Cycles,
    /// With simulated gossip whose nodes have clocks of their own, so that messages can be delayed.
    Delayed,
    /// With simulated gossip.
    Imagined,
    /// With partners chosen by distance.
    Spatial,
    /// With gossip over an overlay of partial views.
    PartialView,
    /// With gossip over a tree.
    Tree,
    /// With a tree that grows over several broadcasts. On real transports, a trial has only the first.
    Grown,
    /// With nodes that crash.
    Crash,
    /// With rumor spreading.
    Rumor,
    /// With rumors that lose interest after contacts that already knew them.
    Feedback,
    /// With such rumors, where nodes pull.
    Pulled,
    /// With such rumors, where useless contacts are counted.
    Counted,
    /// With such counters, where both ends of a contact push and pull.
    Compared,
    /// With rumors that lose interest regardless of feedback.
    Blind,
    /// With such rumors, where a coin decides.
    Tossed,
    /// With gossip in cycles, where nodes limit their contacts.
    Refused,
    /// With gossip in cycles, unless rumors ignore feedback.
    Judged,
    /// With protocols that order nothing.
    Unordered,
    /// With replicas that reconcile: data types and databases.
    Replicated,
    /// With a replicated data type.
    Crdt,
    /// With a replicated database.
    Database,
    /// With a database, or a data type that has elements.
    Keyed,
    /// With a data type whose updates can remove or decrement.
    Removals,
    /// With synchronisation by deltas.
    Delta,
    /// With a topology whose number of neighbours can be chosen.
    Degree,
    /// With databases that exchange recent updates first.
    RecentList,
    /// With the peel-back method.
    PeelBack,
    /// With death certificates.
    Certificates,
    /// With dormant death certificates.
    DormantCertificates,
    /// With a temporary partition.
    Partition,
    /// With an open loop.
    OpenLoop,
    /// With a closed loop.
    ClosedLoop,
    /// With a protocol that decides slots without a leader.
    Leaderless,
    /// With a protocol that has one leader.
    Led,
    /// With a protocol that has observers.
    Observers,
    /// With the key-value machine.
    Kv,
    /// With a protocol whose quorums need not be majorities.
    Quorums,
    /// With a transport on sockets.
    Sockets,
    /// With a transport on TCP.
    Tcp,
    /// With the transport on QUIC.
    Quic,
    /// With the transport on QUIC, between nodes of several consensus groups.
    Streams,
    /// With several consensus groups.
    ManyGroups,
    /// With the transport on `io_uring`.
    Uring,
    /// With threads in real time.
    Threads,
    /// In virtual time.
    Sim,
    /// With nodes that communicate over links: ordered commands, gossip or SWIM.
    Talking,
    /// With such nodes on a real transport.
    Emulable,
    /// With emulated links.
    Emulated,
    /// With emulated links, or in virtual time.
    Links,
    /// With such links between nodes that order commands or gossip. Gossip in virtual time has no links.
    Ways,
    /// With ordered commands or SWIM, or with emulated links.
    Shaped,
    /// With links that are emulated packet by packet.
    Packets,
    /// With links that have jitter.
    Jitter,
    /// With links that lose packets.
    Loss,
    /// With links that reorder packets.
    Reorder,
    /// With a protocol that writes a log.
    Log,
    /// With a log on a disk.
    Disk,
    /// With a log on a disk that is synced.
    Synced,
    /// With a protocol that elects its leader.
    Elected,
    /// With a protocol whose followers answer no linearizable reads by default, and such reads beside the log.
    LeaderReads,
    /// With linearizable reads beside the log.
    ConfirmedReads,
    /// With transactions.
    Bank,
    /// With transactions that take locks.
    Locks,
    /// With transactions whose coordinator may stop waiting for votes.
    TimedVotes,
    /// With two-phase commit.
    TwoPhase,
    /// With two-phase commit after the application's work.
    Xa,
    /// With three-phase commit.
    ThreePhase,
    /// With transfers over several participants.
    Crossing,
}

impl Applies {
    /// Returns whether the condition depends on the protocol, directly or through other keys.
    pub fn asks_the_protocol(self) -> bool {
        !matches!(
            self,
            Self::Always
                | Self::Hosts
                | Self::Imagined
                | Self::Grown
                | Self::OpenLoop
                | Self::ClosedLoop
                | Self::Kv
                | Self::Sockets
                | Self::Tcp
                | Self::Quic
                | Self::Streams
                | Self::ManyGroups
                | Self::Uring
                | Self::Threads
                | Self::Sim
                | Self::Emulable
                | Self::Emulated
                | Self::Links
                | Self::Ways
                | Self::Packets
                | Self::Jitter
                | Self::Loss
                | Self::Reorder
                | Self::ConfirmedReads
                | Self::Bank
                | Self::Locks
                | Self::TimedVotes
                | Self::TwoPhase
                | Self::Xa
                | Self::ThreePhase
                | Self::Crossing
        )
    }
}
