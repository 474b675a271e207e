//! The rules that raise warnings.

pub mod elections;
pub mod hosts;
pub mod hot_key;
pub mod lag;
pub mod settings;
pub mod stalls;
