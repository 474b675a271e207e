//! Records of a client's batches and their answers, to verify a run afterwards.

use serde::{Deserialize, Serialize};

use crate::load::CommandStream;

/// A batch as its client saw it. Its sequence is its index in [`ClientTrace::asked`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Asked {
    /// Time at which it was first sent.
    pub sent_ns: u64,
    /// Time of its answer; [`Asked::UNANSWERED`] if none came.
    pub answered_ns: u64,
    /// [`digest`](crate::replica::trace::digest) of the results in the answer.
    pub told: u64,
    /// Number of its commands.
    pub commands: u32,
    /// Number of batches that its client sent from this one on, itself included, before it was answered; 0 if it was not.
    /// Later ones were sent with the answer known, even if their timestamps are equal.
    pub overlapping: u32,
}

impl Asked {
    /// Value of `answered_ns` for a batch without an answer.
    pub const UNANSWERED: u64 = u64::MAX;
}

/// All batches that one client sent to one group, with their answers.
#[derive(Clone, Debug)]
pub struct ClientTrace {
    /// The consensus group.
    pub group: u16,
    /// The client's node id.
    pub client: u32,
    /// Stream of the client's commands, at its beginning.
    pub commands: CommandStream,
    /// The client's batches, by sequence.
    pub asked: Vec<Asked>,
    /// Batches of reads that bypassed the log.
    pub served: Vec<Served>,
    /// True if the reads in `served` may be stale.
    pub stale: bool,
}

/// A batch of reads that bypassed the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// The batch's sequence.
    pub sequence: u64,
    /// Last slot that the state machine had applied, according to the answer.
    pub slot: u64,
}
