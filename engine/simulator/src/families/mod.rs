//! The checks that only one family of protocols has.

pub(crate) mod consensus;
pub(crate) mod swim;
pub(crate) mod tendermint;
