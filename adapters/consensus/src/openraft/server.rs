//! The answering side of openraft's RPCs.

use std::collections::BTreeMap;
use std::pin::pin;

use futures_channel::mpsc::{self, UnboundedSender};
use futures_util::StreamExt;
use openraft::raft::AppendEntriesRequest;
use quorumbench_protocols::NodeId;

use super::message::{Address, CallId, Chunk, LogId, Reply, Request, Types, Vote};
use super::runtime::Executor;
use super::storage::Storage;
use super::store::Checkpoint;

pub(super) type Raft = openraft::Raft<Types, Storage>;

/// Hands requests to openraft, in tasks that send the responses back.
pub(super) struct Server {
    raft: Raft,
    storage: Storage,
    /// The latest stream of appends from each peer.
    streams: BTreeMap<NodeId, AppendStream>,
    download: Option<Download>,
}

/// Requests that openraft must get in order and without a gap, as from a connection.
#[derive(Default)]
struct AppendStream {
    call: CallId,
    /// The sequence of the next request.
    next: u64,
    /// `None` once the stream is broken.
    requests: Option<UnboundedSender<AppendEntriesRequest<Types>>>,
}

/// The beginning of a leader's snapshot.
struct Download {
    vote: Vote,
    last: LogId,
    bytes: Vec<u8>,
}

impl Server {
    pub(super) fn new(raft: Raft, storage: Storage) -> Self {
        Self { raft, storage, streams: BTreeMap::new(), download: None }
    }

    pub(super) fn on_request(&mut self, address: Address, request: Request, executor: &mut Executor) {
        match request {
            Request::Append(request) => self.on_append(address, request, executor),
            Request::Heartbeat(request) => self.answer(address, executor, |raft| async move {
                raft.append_entries(request).await.ok().map(|response| Reply::Heartbeat(response.into()))
            }),
            Request::PreVote(request) => {
                self.answer(
                    address,
                    executor,
                    |raft| async move { raft.pre_vote(request).await.ok().map(Reply::PreVote) },
                );
            }
            Request::Vote(request) => {
                self.answer(address, executor, |raft| async move { raft.vote(request).await.ok().map(Reply::Vote) });
            }
            Request::Transfer(request) => self.answer(address, executor, |raft| async move {
                raft.handle_transfer_leader(request).await.ok().map(Reply::Transfer)
            }),
            Request::Chunk(chunk) => self.on_chunk(address, &chunk, executor),
        }
    }

    fn on_append(&mut self, address: Address, request: AppendEntriesRequest<Types>, executor: &mut Executor) {
        let stream = self.streams.entry(address.peer).or_default();
        if address.call > stream.call {
            let (sender, requests) = mpsc::unbounded();
            *stream = AppendStream { call: address.call, next: 0, requests: Some(sender) };
            let (raft, shared) = (self.raft.clone(), self.storage.shared.clone());
            executor.start(async move {
                let mut responses = pin!(raft.stream_append(requests));
                let mut address = Address { sequence: 0, ..address };
                while let Some(Ok(response)) = responses.next().await {
                    shared.lock().reply(address, &Reply::Append(response.into()));
                    address.sequence += 1;
                }
            });
        }
        let is_new = address.call == stream.call && address.sequence >= stream.next;
        let Some(requests) = stream.requests.as_ref().filter(|_| is_new) else { return };
        if address.sequence == stream.next {
            stream.next += 1;
            // openraft has closed the stream if it refused an earlier request.
            let _ = requests.unbounded_send(request);
        } else {
            stream.requests = None;
            self.answer(address, executor, |_| async { Some(Reply::Broken) });
        }
    }

    fn on_chunk(&mut self, address: Address, chunk: &Chunk, executor: &mut Executor) {
        let &Chunk { vote, last, .. } = chunk;
        if self.download.as_ref().is_some_and(|download| (download.vote, download.last) > (vote, last)) {
            return;
        }
        let download = self.download.take().filter(|download| (download.vote, download.last) == (vote, last));
        let mut bytes = download.map(|download| download.bytes).unwrap_or_default();
        if chunk.offset == bytes.len() {
            bytes.extend_from_slice(&chunk.bytes.0);
        }
        let shared = self.storage.shared.clone();
        // A leader that missed the last reply need not send everything again.
        let own = Some(shared.lock().store.snapshot.clone()).filter(|own| own.last == last);
        if own.is_none() && bytes.len() < chunk.total {
            let received = bytes.len();
            self.download = Some(Download { vote, last, bytes });
            return self.answer(address, executor, |_| async move { Some(Reply::Received(received)) });
        }
        let snapshot = self.storage.snapshot_of(own.unwrap_or(Checkpoint { last, state: bytes.into() }));
        self.answer(address, executor, |raft| async move {
            let response = raft.install_full_snapshot(vote, snapshot).await.ok()?;
            // openraft answers at once if it has the snapshot's entries, even if they are still being written.
            shared.sync().await;
            Some(Reply::Installed(response))
        });
    }

    /// Starts a task that sends the reply of `handle`, which has none if openraft has stopped.
    fn answer<F>(&self, address: Address, executor: &mut Executor, handle: impl FnOnce(Raft) -> F)
    where
        F: Future<Output = Option<Reply>> + Send + 'static,
    {
        let reply = handle(self.raft.clone());
        let shared = self.storage.shared.clone();
        executor.start(async move {
            if let Some(reply) = reply.await {
                shared.lock().reply(address, &reply);
            }
        });
    }
}
