//! Consensus libraries as protocols of quorumbench. Each adapter is behind a feature with the name of its library.

#[cfg(any(feature = "omnipaxos", feature = "raft-rs"))]
mod adapter;
