//! openraft's traits for the network: the calling side of its RPCs.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use futures_channel::mpsc::UnboundedReceiver;
use futures_util::future::{self, BoxFuture, Either};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, Stream, StreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{EmptyNode, RaftNetworkFactory, RaftNetworkV2};
use openraft_rt::AsyncRuntime;
use quorumbench_protocols::{Config, NodeId};

use super::message::{Address, Batch, Chunk, Reply, Request, Types, Vote};
use super::runtime::{Executor, Sleep};
use super::shared::Shared;
use super::store::ORIGIN;

type RpcResult<T> = Result<T, RPCError<Types>>;

/// The caller of one peer. One that names its own node is the factory of the others.
#[derive(Clone)]
pub(super) struct Client {
    shared: Shared,
    peer: NodeId,
    /// Unset for heartbeats, whose single request needs no stream.
    is_pipelined: bool,
    max_entries_in_flight: usize,
    chunk: usize,
    heartbeat: Duration,
    election_timeout: Duration,
}

impl Client {
    pub(super) fn factory(config: &Config, shared: Shared) -> Self {
        Self {
            shared,
            peer: config.id,
            is_pipelined: true,
            max_entries_in_flight: MAX_WINDOWS_IN_FLIGHT * config.window,
            chunk: config.chunk.max(1),
            heartbeat: Duration::from_nanos(config.heartbeat.0),
            election_timeout: Duration::from_nanos(config.election_timeout.0),
        }
    }

    /// Sends one request and waits for its reply. openraft puts its own timeout around all such calls.
    async fn call(&self, request: Request) -> Option<Reply> {
        let (mut address, mut replies) = self.shared.lock().call(self.peer);
        self.shared.lock().request(&mut address, &request);
        replies.next().await.map(|(_, reply)| reply)
    }

    /// Sends a snapshot, a few chunks at a time. A follower keeps its chunks if this fails, so the next attempt resumes.
    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Bytes>,
        patience: Duration,
    ) -> RpcResult<SnapshotResponse<Types>> {
        let (mut address, mut replies) = self.shared.lock().call(self.peer);
        let last = snapshot.meta.last_log_id.unwrap_or(ORIGIN);
        let total = snapshot.snapshot.len();
        let mut send = |offset: usize| {
            let end = total.min(offset + self.chunk);
            let bytes = Batch(snapshot.snapshot.slice(offset..end));
            self.shared.lock().request(&mut address, &Request::Chunk(Chunk { vote, last, offset, total, bytes }));
            end
        };
        let mut sent = send(0);
        let mut in_transit = None;
        loop {
            match Executor::timeout(patience, replies.next()).await {
                Ok(Some((_, Reply::Installed(response)))) => return Ok(response),
                Ok(Some((_, Reply::Received(received)))) if received <= total => {
                    in_transit.get_or_insert_with(|| InTransit::new(&self.shared));
                    sent = sent.max(received);
                    while sent < total.min(received + MAX_CHUNKS_IN_FLIGHT * self.chunk) {
                        sent = send(sent);
                    }
                }
                _ => return Err(no_reply()),
            }
        }
    }
}

impl RaftNetworkFactory<Types> for Client {
    type Network = Self;

    async fn new_client(&mut self, peer: u32, _: &EmptyNode) -> Self {
        Self { peer: NodeId(peer), ..self.clone() }
    }

    async fn new_heartbeat_client(&mut self, peer: u32, _: &EmptyNode) -> Self {
        Self { peer: NodeId(peer), is_pipelined: false, ..self.clone() }
    }
}

impl RaftNetworkV2<Types> for Client {
    type SnapshotData = Bytes;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        let Some(Reply::Heartbeat(response)) = self.call(Request::Heartbeat(request)).await else {
            return Err(no_reply());
        };
        Ok(response.into())
    }

    fn stream_append<S>(
        &mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'_, RpcResult<BoxStream<'_, RpcResult<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        if !self.is_pipelined {
            return stream_append_sequential(self, requests, option);
        }
        let (address, replies) = self.shared.lock().call(self.peer);
        let pipeline = Pipeline {
            client: self,
            requests: Some(requests),
            address,
            replies,
            in_flight: VecDeque::new(),
            entries_in_flight: 0,
            patience: option.soft_ttl().max(self.election_timeout / 2),
            timeout: None,
        };
        future::ok(pipeline.boxed()).boxed()
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let Some(Reply::Vote(response)) = self.call(Request::Vote(request)).await else { return Err(no_reply()) };
        Ok(response)
    }

    async fn pre_vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        let Some(Reply::PreVote(response)) = self.call(Request::PreVote(request)).await else { return Err(no_reply()) };
        Ok(response)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, Bytes>,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        match future::select(pin!(cancel), pin!(self.send_snapshot(vote, snapshot, option.soft_ttl()))).await {
            Either::Left((closed, _)) => Err(closed.into()),
            Either::Right((response, _)) => Ok(response?),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        _: RPCOption,
    ) -> RpcResult<TransferLeaderResponse<Types>> {
        let Some(Reply::Transfer(response)) = self.call(Request::Transfer(request)).await else {
            return Err(no_reply());
        };
        Ok(response)
    }

    /// Returns the pauses between attempts. A leader without a majority pauses long enough for an
    /// election, because its requests may still arrive and keep the followers from holding one.
    fn backoff(&self) -> Option<Backoff> {
        let Self { shared, heartbeat, election_timeout, .. } = self.clone();
        let pause = move || if shared.lock().has_lease { heartbeat } else { 3 * election_timeout };
        Some(Backoff::new(std::iter::repeat_with(pause)))
    }
}

/// A stream of appends to one follower: sends the requests without waiting, and yields the responses in order.
struct Pipeline<'a, S> {
    client: &'a Client,
    /// `None` after the last request.
    requests: Option<S>,
    /// The address of the next request.
    address: Address,
    replies: UnboundedReceiver<(u64, Reply)>,
    /// The entries in each unanswered request. One without entries counts as one.
    in_flight: VecDeque<usize>,
    entries_in_flight: usize,
    /// The longest wait for the next response. openraft suggests less than a heartbeat, but then it would send everything again
    /// whenever TCP retransmits or a disk stalls.
    patience: Duration,
    timeout: Option<Sleep>,
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Pipeline<'_, S> {
    /// Returns the next response. A follower stops at its first error, so a success also stands for lost ones before it.
    fn receive(&mut self, context: &mut Context<'_>) -> Option<RpcResult<AppendResult<Types>>> {
        while let Poll::Ready(Some((sequence, reply))) = self.replies.poll_next_unpin(context) {
            let oldest = self.address.sequence - self.in_flight.len() as u64;
            if !(oldest..self.address.sequence).contains(&sequence) {
                continue;
            }
            self.entries_in_flight -= self.in_flight.drain(..=(sequence - oldest) as usize).sum::<usize>();
            self.timeout = None;
            return Some(if let Reply::Append(response) = reply { Ok(response.into()) } else { Err(broken()) });
        }
        None
    }

    fn send(&mut self, context: &mut Context<'_>) {
        while self.entries_in_flight < self.client.max_entries_in_flight
            && let Some(requests) = &mut self.requests
            && let Poll::Ready(request) = requests.poll_next_unpin(context)
        {
            let Some(request) = request else { return self.requests = None };
            let entries = request.entries.len().max(1);
            self.in_flight.push_back(entries);
            self.entries_in_flight += entries;
            self.client.shared.lock().request(&mut self.address, &Request::Append(request));
        }
    }
}

impl<S: Stream<Item = AppendEntriesRequest<Types>> + Unpin> Stream for Pipeline<'_, S> {
    type Item = RpcResult<AppendResult<Types>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if let Some(response) = self.receive(context) {
            return Poll::Ready(Some(response));
        }
        self.send(context);
        if self.in_flight.is_empty() {
            return if self.requests.is_some() { Poll::Pending } else { Poll::Ready(None) };
        }
        let patience = self.patience;
        self.timeout
            .get_or_insert_with(|| Executor::sleep(patience))
            .poll_unpin(context)
            .map(|()| Some(Err(no_reply())))
    }
}

/// A guard that counts a snapshot as being in transit.
struct InTransit<'a>(&'a Shared);

impl<'a> InTransit<'a> {
    fn new(shared: &'a Shared) -> Self {
        shared.lock().snapshots_in_transit += 1;
        Self(shared)
    }
}

impl Drop for InTransit<'_> {
    fn drop(&mut self) {
        self.0.lock().snapshots_in_transit -= 1;
    }
}

/// Returns an error after which openraft backs off.
fn no_reply() -> RPCError<Types> {
    Unreachable::from_string("no reply").into()
}

/// Returns an error after which openraft tries again at once.
fn broken() -> RPCError<Types> {
    NetworkError::from_string("a request was lost").into()
}

/// Limit on a follower's unacknowledged entries, as in [`Config::window`].
const MAX_WINDOWS_IN_FLIGHT: usize = 8;
const MAX_CHUNKS_IN_FLIGHT: usize = 4;
