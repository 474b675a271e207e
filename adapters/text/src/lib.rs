//! Text CRDTs as editors of quorumbench. Each adapter is behind a feature with the name of its library.
//!
//! An adapter implements [`Editor`](quorumbench_protocols::crdt::Editor) with a library's released crate. An edit is one
//! transaction of the library, and its update is in the library's own encoding. The template is of author 0.

#[cfg(feature = "automerge")]
mod automerge_text;
#[cfg(feature = "loro")]
mod loro_text;
#[cfg(feature = "yrs")]
mod yrs_text;

#[cfg(feature = "automerge")]
pub use automerge_text::AutomergeText;
#[cfg(feature = "loro")]
pub use loro_text::LoroText;
#[cfg(feature = "yrs")]
pub use yrs_text::YrsText;
