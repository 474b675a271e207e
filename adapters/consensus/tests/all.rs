//! The tests of the adapters. Each needs the feature of its library: `cargo test -p quorumbench-libraries --all-features`.

#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod cluster;
#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod contract;
#[cfg(feature = "cost")]
mod omni_paxos;
#[cfg(feature = "raft-rs")]
mod raft_rs;
