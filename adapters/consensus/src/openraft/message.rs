//! openraft's types, and its requests and responses as frames. Bodies are encoded with postcard.

use std::fmt;

use bytes::Bytes;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, ConflictHint, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias;
use openraft::{EmptyNode, EntryPayload, LogIdOptionExt};
use quorumbench_protocols::{Head, Malformed, NodeId, Payload};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::runtime::Executor;

openraft::declare_raft_types!(
    pub(super) Types: D = Batch, R = (), NodeId = u32, Node = EmptyNode, AsyncRuntime = Executor
);

pub(super) type Entry = alias::EntryOf<Types>;
pub(super) type LogId = alias::LogIdOf<Types>;
pub(super) type Vote = alias::VoteOf<Types>;

pub(super) const REQUEST: u8 = 1;
pub(super) const REPLY: u8 = 2;

/// A client's batch in an entry.
#[derive(Clone, Debug)]
pub(super) struct Batch(pub(super) Bytes);

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

impl Serialize for Batch {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.0)
    }
}

impl<'de> Deserialize<'de> for Batch {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(|bytes| Self(Bytes::copy_from_slice(bytes)))
    }
}

/// Returns the batch of an entry that has one.
pub(super) fn batch_of(entry: &Entry) -> Option<&Bytes> {
    match &entry.payload {
        EntryPayload::Normal(batch) => Some(&batch.0),
        EntryPayload::Blank | EntryPayload::Membership(_) => None,
    }
}

pub(super) fn payload_of(entry: &Entry) -> Payload {
    batch_of(entry).cloned().map_or(Payload::EMPTY, Payload::from)
}

pub(super) fn batch_len(entry: &Entry) -> usize {
    batch_of(entry).map_or(0, Bytes::len)
}

/// The number of a call, which no other call of the same node has whose reply would matter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CallId {
    /// The last record that the caller recovered from. A leader has recorded its vote, so it restarts with a higher number.
    pub(super) incarnation: u64,
    pub(super) number: u64,
}

/// The place of a request, and of the reply to it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Address {
    /// The other node.
    pub(super) peer: NodeId,
    pub(super) call: CallId,
    /// The number of the call's requests before this one.
    pub(super) sequence: u64,
}

impl Address {
    pub(super) fn of(head: &Head) -> Self {
        let [incarnation, number, sequence, ..] = head.words;
        Self { peer: head.from, call: CallId { incarnation, number }, sequence }
    }

    pub(super) fn words(&self) -> [u64; 6] {
        [self.call.incarnation, self.call.number, self.sequence, 0, 0, 0]
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// The next request of a stream.
    Append(AppendEntriesRequest<Types>),
    Heartbeat(AppendEntriesRequest<Types>),
    PreVote(VoteRequest<Types>),
    Vote(VoteRequest<Types>),
    Transfer(TransferLeaderRequest<Types>),
    Chunk(Chunk),
}

impl Request {
    /// Returns a size that the encoding seldom exceeds.
    pub(super) fn capacity(&self) -> usize {
        match self {
            Self::Append(append) => {
                FIXED_BYTES + append.entries.iter().map(|entry| ENTRY_BYTES + batch_len(entry)).sum::<usize>()
            }
            Self::Chunk(chunk) => FIXED_BYTES + chunk.bytes.0.len(),
            _ => FIXED_BYTES,
        }
    }

    /// Checks what openraft takes for granted in a request of `sender`.
    pub(super) fn check(&self, sender: NodeId) -> Result<(), Malformed> {
        let leads = |vote: &Vote| vote.committed && vote.leader_id.node_id == sender.0;
        let is_possible = match self {
            Self::Append(append) | Self::Heartbeat(append) => leads(&append.vote) && is_consecutive(append),
            Self::PreVote(request) | Self::Vote(request) => request.vote.leader_id.node_id == sender.0,
            Self::Transfer(request) => leads(request.from_leader()),
            Self::Chunk(chunk) => {
                let end = chunk.offset.saturating_add(chunk.bytes.0.len());
                leads(&chunk.vote) && chunk.last.leader_id <= chunk.vote.leader_id && end <= chunk.total
            }
        };
        is_possible.then_some(()).ok_or(Malformed { kind: REQUEST, what: "a request that its sender cannot make" })
    }
}

fn is_consecutive(append: &AppendEntriesRequest<Types>) -> bool {
    let follows = |before: Option<LogId>, entry: &Entry| {
        let is_next = entry.log_id.index.checked_sub(1) == before.index() && Some(entry.log_id) > before;
        (is_next && !matches!(entry.payload, EntryPayload::Membership(_))).then_some(Some(entry.log_id))
    };
    append.entries.iter().try_fold(append.prev_log_id, follows).is_some()
}

/// A part of a snapshot. openraft leaves it to the application how snapshots travel.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub(super) vote: Vote,
    /// The last entry in the snapshot.
    pub(super) last: LogId,
    pub(super) offset: usize,
    pub(super) total: usize,
    pub(super) bytes: Batch,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Reply {
    Append(AppendReply),
    /// A request of the stream is missing, so the follower has closed it.
    Broken,
    Heartbeat(AppendReply),
    PreVote(VoteResponse<Types>),
    Vote(VoteResponse<Types>),
    Transfer(TransferLeaderResponse<Types>),
    /// The bytes of a snapshot that the follower has.
    Received(usize),
    Installed(SnapshotResponse<Types>),
}

/// An [`AppendResult`], whose encoding openraft leaves to the application.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum AppendReply {
    Matched(Option<LogId>),
    Conflict { log_id: LogId, hint: Option<Vec<LogId>> },
    HigherVote(Vote),
}

impl From<AppendResult<Types>> for AppendReply {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(matched) => Self::Matched(matched),
            Err(AppendError::Conflict { log_id, hint }) => {
                Self::Conflict { log_id, hint: hint.map(|hint| hint.log_ids) }
            }
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote),
        }
    }
}

impl From<AppendReply> for AppendResult<Types> {
    fn from(reply: AppendReply) -> Self {
        match reply {
            AppendReply::Matched(matched) => Ok(matched),
            AppendReply::Conflict { log_id, hint } => {
                Err(AppendError::Conflict { log_id, hint: hint.map(ConflictHint::new) })
            }
            AppendReply::HigherVote(vote) => Err(AppendError::HigherVote(vote)),
        }
    }
}

pub(super) fn encode(message: &impl Serialize, capacity: usize) -> Bytes {
    postcard::to_extend(message, Vec::with_capacity(capacity)).expect("a vector takes every message").into()
}

pub(super) fn decode<M: DeserializeOwned>(kind: u8, body: &[u8]) -> Result<M, Malformed> {
    match postcard::take_from_bytes(body) {
        Ok((message, [])) => Ok(message),
        _ => Err(Malformed { kind, what: "not a message of openraft" }),
    }
}

/// Room for a message without its entries or bytes.
pub(super) const FIXED_BYTES: usize = 48;
/// Room for an entry without its batch.
const ENTRY_BYTES: usize = 16;
