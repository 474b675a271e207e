//! The two families of chains, which share the section `[chain]`.

mod keys;
pub mod nakamoto;
pub mod tendermint;
