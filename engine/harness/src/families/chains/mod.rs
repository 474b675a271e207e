//! The two families of chains, which share the section `[chain]`.

mod keys;
pub(super) mod nakamoto;
pub(super) mod tendermint;
