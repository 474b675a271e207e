//! Safety checks of client histories and replica traces, in code that shares nothing with the protocols.
//!
//! There are two checkers:
//!
//! - [`linearizability`] looks for an order of operations. Its only input is a [`History`] with the time of each
//!   operation, and it asks whether any order explains every client's results. It knows nothing of the system. It serves the
//!   simulator, quorums and outside systems.
//! - [`witness`] verifies an order that is already known: the slots of the replicated log. From the batches that every
//!   replica applied and the results that every client received, it checks that this order is complete, the same on all
//!   replicas and consistent with real time, and that replaying it gives the same results. This takes only one pass, so it
//!   can check a run at full speed (`run --check`). The check of transactions builds on it, across consensus groups.
//!
//! Both are **safety** checks, and neither reports a correct run. Times are taken outside the interval that they stand for
//! (before the send, after the receipt), so an operation never looks shorter than it was. An operation without an answer may
//! have taken effect or not, and both are accepted.
//!
//! A search may give up. [`Verdict::Unknown`] is not a pass: callers must treat it as a failure.
#![expect(clippy::disallowed_methods, reason = "the checks sort all operations of a run")]

pub mod history;
pub mod linearizability;
pub mod witness;

pub use history::{History, HistoryError, Op, Operation, OperationOutcome};
pub use linearizability::{Limits, Verdict};
