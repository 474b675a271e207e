//! Items that exist only because they were released, and the public names of the families' types. They do not grow: a new protocol
//! is a `ProtocolInfo` in its family, and a new field of a result goes into `PointRecord`.

use serde::{Deserialize, Serialize};

use crate::families::{self, consensus, stores, swim};
use crate::registry::ProtocolInfo;
use crate::spec::RegisteredProtocol;

/// Declares the protocols that have a variant of their own, each with its `ProtocolInfo`.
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
