//! Warnings about points. A file has a warning's row and its rule, and `doubts/table.rs` lists the row. A family keeps
//! its own warnings in the same form.
//!
//! The test of a new rule stands in its file too, if a short simulation can provoke it. The others are in `engine/tests/`.

pub(crate) mod baseline;
pub(crate) mod capped_setting;
pub mod check;
pub(crate) mod disk;
pub mod elections;
pub(crate) mod generator;
pub mod hosts;
pub(crate) mod hot_key;
pub(crate) mod lag;
pub(crate) mod links;
pub(crate) mod machine;
pub mod not_settled;
pub mod overload;
pub(crate) mod partial;
pub(crate) mod preload;
pub(crate) mod proposers;
pub(crate) mod snapshot_storm;
pub(crate) mod stalls;
pub mod trials;
pub(crate) mod window;
