//! A benchmarking engine for distributed protocols.
//!
//! A [`Program`] has all subcommands of `quorumbench`, and measures protocols and systems of your own besides the built-in ones.
//!
//! | to | implement | add it with |
//! |---|---|---|
//! | measure a protocol | [`protocols::Protocol`] | [`Program::protocol`] |
//! | also check the properties of its paper | [`sim::CheckedProtocol`] | [`Program::checked_protocol`] |
//! | measure a key-value service | [`systems::System`] and [`systems::SystemSession`] | [`Program::system`] |
//!
//! This file is the whole public API. The crates `quorumbench-*` behind it are internal, and any release may change them.

#![warn(missing_docs)]

mod program;

/// The allocator that the built-in protocols are measured with. Make it the global one, as [`Program`] shows.
pub use mimalloc::MiMalloc as Allocator;
pub use program::Program;

/// The contract that a protocol implements: a state machine without I/O.
pub mod protocols {
    pub use quorumbench_protocols::{
        Change, CommitNotice, Config, Deliver, Delivery, DeliveryKind, Feature, Frame, Head, Input, Leadership,
        LogSize, Lsn, Malformed, Nanos, NodeId, Outbox, Payload, PeerSet, Prng, Protocol, ReadAnswer, ReadMode,
        ReadOutcome, Recipients, Record, Refusal, Setting, SettingError, Settings, Slot, Snapshot, Transmit,
    };

    /// A protocol's log.
    pub mod log {
        pub use quorumbench_protocols::log::Entry;
    }
}

/// Key-value services that run as processes of their own, such as etcd, under the engine's load, faults and checks.
pub mod systems {
    pub use quorumbench_systems::{
        MemberPlan, MemberPorts, MemberStatus, SessionBuffers, System, SystemReply, SystemRequest, SystemSession,
        SystemSettings,
    };
}

/// The state that a protocol shows to the simulator's checks.
pub mod sim {
    pub use quorumbench_simulator::{Abilities, Carried, CheckedProtocol, Membership, NodeView, Paper, Promised, Vote};
}
