//! Stores without a leader: CRDTs, quorums and shared texts.

mod convergence;
mod editing;
mod merging;
mod quorums;
