//! Warnings that any protocol with commands can get. A file has a warning's row, its rule and its test, and
//! `doubts/table.rs` lists the row. A family keeps its own in the same form.

pub(crate) mod capped_setting;
pub(crate) mod check;
pub(crate) mod connections;
pub(crate) mod elections;
pub(crate) mod hosts;
pub(crate) mod hot_key;
pub(crate) mod lag;
pub(crate) mod limit_reached;
pub(crate) mod machine;
pub(crate) mod malformed_frames;
pub(crate) mod overload;
pub(crate) mod partial;
pub(crate) mod preload;
pub(crate) mod proposers;
pub(crate) mod resend;
pub(crate) mod snapshot_storm;
pub(crate) mod stalls;
pub(crate) mod window;
