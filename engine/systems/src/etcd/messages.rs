//! The fields of etcd's messages that a run needs, with their numbers from etcd's API, version 3.

use bytes::Bytes;
use prost::Message;

#[derive(Message)]
pub(super) struct PutRequest {
    #[prost(string, tag = "1")]
    pub(super) key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) value: Vec<u8>,
}

/// A request to read keys, and without `serializable` one to delete them.
#[derive(Message)]
pub(super) struct RangeRequest {
    #[prost(string, tag = "1")]
    pub(super) key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) range_end: Vec<u8>,
    #[prost(bool, tag = "7")]
    pub(super) serializable: bool,
}

#[derive(Message)]
pub(super) struct RangeResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(message, repeated, tag = "2")]
    pub(super) kvs: Vec<KeyValue>,
}

#[derive(Message)]
pub(super) struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) key: Bytes,
    #[prost(uint64, tag = "3")]
    pub(super) mod_revision: u64,
    #[prost(bytes = "bytes", tag = "5")]
    pub(super) value: Bytes,
}

#[derive(Message)]
pub(super) struct PutResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
}

#[derive(Message)]
pub(super) struct TxnRequest {
    #[prost(message, required, tag = "1")]
    pub(super) compare: Compare,
    #[prost(message, required, tag = "2")]
    pub(super) success: PutOp,
    #[prost(message, required, tag = "3")]
    pub(super) failure: RangeOp,
}

/// A test for equality.
#[derive(Message)]
pub(super) struct Compare {
    #[prost(int32, tag = "2")]
    pub(super) target: i32,
    #[prost(string, tag = "3")]
    pub(super) key: String,
    /// Zero for an absent key.
    #[prost(uint64, required, tag = "6")]
    pub(super) mod_revision: u64,
}

/// The [`Compare::target`] for the revision of a key's last write.
pub(super) const TARGET_MOD: i32 = 2;

#[derive(Message)]
pub(super) struct PutOp {
    #[prost(message, required, tag = "2")]
    pub(super) request_put: PutRequest,
}

#[derive(Message)]
pub(super) struct RangeOp {
    #[prost(message, required, tag = "1")]
    pub(super) request_range: RangeRequest,
}

#[derive(Message)]
pub(super) struct TxnResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "2")]
    pub(super) succeeded: bool,
    #[prost(message, required, tag = "3")]
    pub(super) response: ResponseOp,
}

#[derive(Message)]
pub(super) struct ResponseOp {
    #[prost(message, required, tag = "1")]
    pub(super) response_range: RangeResponse,
}

#[derive(Message)]
pub(super) struct StatusResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(string, tag = "2")]
    pub(super) version: String,
    #[prost(uint64, tag = "3")]
    pub(super) db_size: u64,
    #[prost(uint64, tag = "4")]
    pub(super) leader: u64,
    #[prost(uint64, tag = "6")]
    pub(super) raft_term: u64,
    #[prost(uint64, tag = "7")]
    pub(super) raft_applied_index: u64,
    #[prost(uint64, tag = "9")]
    pub(super) db_size_in_use: u64,
    #[prost(bool, tag = "10")]
    pub(super) is_learner: bool,
    /// Zero before etcd 3.6, and negative without a quota.
    #[prost(int64, tag = "12")]
    pub(super) db_size_quota: i64,
}

#[derive(Message)]
pub(super) struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    pub(super) cluster_id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) member_id: u64,
    #[prost(uint64, tag = "3")]
    pub(super) revision: u64,
    #[prost(uint64, tag = "4")]
    pub(super) raft_term: u64,
}

#[derive(Message)]
pub(super) struct WatchRequest {
    #[prost(message, required, tag = "1")]
    pub(super) create_request: WatchCreateRequest,
}

#[derive(Message)]
pub(super) struct WatchCreateRequest {
    #[prost(string, tag = "1")]
    pub(super) key: String,
    #[prost(bytes = "vec", tag = "2")]
    pub(super) range_end: Vec<u8>,
    #[prost(uint64, tag = "3")]
    pub(super) start_revision: u64,
    #[prost(bool, tag = "6")]
    pub(super) prev_kv: bool,
    /// True to get a large backlog in several messages.
    #[prost(bool, tag = "8")]
    pub(super) fragment: bool,
}

#[derive(Message)]
pub(super) struct WatchResponse {
    #[prost(message, required, tag = "1")]
    pub(super) header: ResponseHeader,
    #[prost(bool, tag = "3")]
    pub(super) created: bool,
    #[prost(bool, tag = "4")]
    pub(super) canceled: bool,
    #[prost(uint64, tag = "5")]
    pub(super) compact_revision: u64,
    #[prost(string, tag = "6")]
    pub(super) cancel_reason: String,
    #[prost(message, repeated, tag = "11")]
    pub(super) events: Vec<Event>,
}

#[derive(Message)]
pub(super) struct Event {
    #[prost(message, required, tag = "2")]
    pub(super) kv: KeyValue,
}

#[derive(Message)]
pub(super) struct MoveLeaderRequest {
    #[prost(uint64, tag = "1")]
    pub(super) target_id: u64,
}

#[derive(Message)]
pub(crate) struct AuthenticateRequest {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) password: String,
}

#[derive(Message)]
pub(super) struct AuthenticateResponse {
    #[prost(string, tag = "2")]
    pub(super) token: String,
}
