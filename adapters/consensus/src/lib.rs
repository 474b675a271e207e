//! Consensus libraries as protocols of quorumbench. Each adapter is behind a feature with the name of its library.
//!
//! An adapter implements [`Protocol`](quorumbench_protocols::Protocol) with a library's released crate. It gives the library
//! time, storage and a network, and adds nothing to its protocol. `docs/systems/libraries.md` says what differs for each.

#[cfg(any(feature = "omnipaxos", feature = "openraft", feature = "raft-rs"))]
mod adapter;
#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod history;
#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod links;
#[cfg(feature = "omnipaxos")]
mod omni_paxos;
#[cfg(feature = "openraft")]
mod openraft;
#[cfg(feature = "raft-rs")]
mod raft_rs;
#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod ticker;

#[cfg(feature = "omnipaxos")]
pub use omni_paxos::OmniPaxos;
#[cfg(feature = "openraft")]
pub use openraft::OpenRaft;
#[cfg(feature = "raft-rs")]
pub use raft_rs::RaftRs;
