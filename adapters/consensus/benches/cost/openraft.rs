//! Drives openraft without the adapter, as its own benchmark does: on Tokio, with a store in memory and calls between the nodes.

use std::collections::{BTreeSet, VecDeque};
use std::hint::black_box;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::{fmt, io};

use bytes::Bytes;
use futures_util::future::{self, BoxFuture};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::{
    Config, EmptyNode, EntryPayload, LogIdOptionExt, LogState, RaftLogReader, RaftNetworkFactory, RaftNetworkV2,
    RaftSnapshotBuilder,
};
use openraft_rt_tokio::TokioRuntime;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::runtime::{Builder, Runtime};

use crate::Cluster;

openraft::declare_raft_types!(Types: D = Batch, R = (), NodeId = u32, Node = EmptyNode, AsyncRuntime = TokioRuntime);

type Raft = openraft::Raft<Types, Store>;
type RpcResult<T> = Result<T, RPCError<Types>>;

pub(crate) fn bare() -> Box<dyn Cluster> {
    let runtime = Builder::new_current_thread().enable_time().build().expect("a runtime needs no resources");
    // The nodes stand still while other contestants are measured.
    let config = Arc::new(Config { election_timeout_min: 60_000, election_timeout_max: 120_000, ..Config::default() });
    let stores: [Store; 3] = Default::default();
    let network = Network::default();
    let start = |id: u32| {
        Raft::new(id, config.clone(), network.clone(), stores[id as usize].clone(), stores[id as usize].clone())
    };
    let nodes = [0, 1, 2].map(|id| runtime.block_on(start(id)).expect("an empty store is valid"));
    let leader = network.nodes.get_or_init(|| nodes)[0].clone();
    runtime.block_on(async {
        leader.initialize(BTreeSet::from([0, 1, 2])).await.expect("the cluster is new");
        leader.wait(None).applied_index_at_least(Some(1), "the election").await.expect("the first node leads");
    });
    Box::new(Nodes { runtime, leader, stores })
}

struct Nodes {
    runtime: Runtime,
    leader: Raft,
    stores: [Store; 3],
}

impl Cluster for Nodes {
    fn turn(&mut self, batch: &Bytes, count: usize) {
        self.runtime.block_on(async {
            for _ in 1..count {
                self.leader.client_write_ff(Batch(batch.clone()), None).await.expect("the first node runs");
            }
            self.leader.client_write(Batch(batch.clone())).await.expect("the first node leads");
        });
    }

    fn delivered(&self) -> [u64; 3] {
        self.stores.each_ref().map(|store| store.lock().batches)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Batch(Bytes);

impl fmt::Display for Batch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a batch")
    }
}

#[derive(Clone, Default)]
struct Network {
    nodes: Arc<OnceLock<[Raft; 3]>>,
    peer: usize,
}

impl Network {
    fn peer(&self) -> &Raft {
        &self.nodes.get().expect("all nodes have started")[self.peer]
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Self;

    async fn new_client(&mut self, peer: u32, _: &EmptyNode) -> Self {
        Self { nodes: self.nodes.clone(), peer: peer as usize }
    }
}

impl RaftNetworkV2<Types> for Network {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> RpcResult<AppendResult<Types>> {
        acknowledged(self.peer().append_entries(transmit(&request)).await)
    }

    fn stream_append<S>(
        &mut self,
        requests: S,
        _: RPCOption,
    ) -> BoxFuture<'_, RpcResult<BoxStream<'_, RpcResult<AppendResult<Types>>>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + Send + Unpin + 'static,
    {
        future::ok(self.peer().stream_append(requests.map(|request| transmit(&request))).map(acknowledged).boxed())
            .boxed()
    }

    async fn vote(&mut self, request: VoteRequest<Types>, _: RPCOption) -> RpcResult<VoteResponse<Types>> {
        received(self.peer().vote(transmit(&request)).await)
    }

    async fn full_snapshot(
        &mut self,
        vote: VoteOf<Types>,
        snapshot: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Ok(received(self.peer().install_full_snapshot(vote, snapshot).await)?)
    }
}

/// Encodes a message and decodes it.
fn transmit<M: Serialize + DeserializeOwned>(message: &M) -> M {
    let len = postcard::serialize_with_flavor(message, postcard::ser_flavors::Size::default())
        .expect("any message has a size");
    let encoded = postcard::to_extend(message, Vec::with_capacity(len)).expect("it can be encoded");
    postcard::from_bytes(&encoded).expect("a peer's message is valid")
}

fn received<M: Serialize + DeserializeOwned>(response: Result<M, impl ToString>) -> RpcResult<M> {
    response.map(|response| transmit(&response)).map_err(|error| NetworkError::from_string(error).into())
}

/// Transmits the response to an append. A rejection has no encoding of its own, and none occurs while the nodes are measured.
fn acknowledged(response: Result<AppendResult<Types>, impl ToString>) -> RpcResult<AppendResult<Types>> {
    let response = response.map_err(NetworkError::from_string)?;
    Ok(response.map(|matched| transmit(&matched)))
}

/// A node's log, and a state machine that counts.
#[derive(Clone, Default)]
struct Store(Arc<Mutex<Content>>);

#[derive(Default)]
struct Content {
    vote: Option<VoteOf<Types>>,
    purged: Option<LogIdOf<Types>>,
    entries: VecDeque<EntryOf<Types>>,
    applied: SnapshotMetaOf<Types>,
    batches: u64,
}

impl Store {
    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().expect("no task has panicked")
    }
}

impl Content {
    /// Returns the number of entries before `index`.
    fn offset(&self, index: u64) -> usize {
        (index.saturating_sub(self.purged.next_index()) as usize).min(self.entries.len())
    }
}

impl RaftLogReader<Types> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> io::Result<Vec<EntryOf<Types>>> {
        let content = self.lock();
        let offset = |bound: Bound<&u64>| bound.map(|&index| content.offset(index));
        Ok(content.entries.range((offset(range.start_bound()), offset(range.end_bound()))).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<Types>>> {
        Ok(self.lock().vote)
    }
}

impl RaftLogStorage<Types> for Store {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let content = self.lock();
        let last_log_id = content.entries.back().map(|entry| entry.log_id).or(content.purged);
        Ok(LogState { last_purged_log_id: content.purged, last_log_id })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &VoteOf<Types>) -> io::Result<()> {
        self.lock().vote = Some(*vote);
        Ok(())
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<Types>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<Types>> + Send,
    {
        self.lock().entries.extend(entries);
        callback.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogIdOf<Types>>) -> io::Result<()> {
        let mut content = self.lock();
        let kept = content.offset(last.next_index());
        content.entries.truncate(kept);
        Ok(())
    }

    async fn purge(&mut self, last: LogIdOf<Types>) -> io::Result<()> {
        let mut content = self.lock();
        let dropped = content.offset(last.index + 1);
        content.entries.drain(..dropped);
        content.purged = Some(last);
        Ok(())
    }
}

impl RaftStateMachine<Types> for Store {
    type SnapshotData = ();
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<Types>>, StoredMembershipOf<Types>)> {
        let applied = self.lock().applied.clone();
        Ok((applied.last_log_id, applied.last_membership))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            let mut content = self.lock();
            content.applied.last_log_id = Some(entry.log_id);
            match black_box(entry.payload) {
                EntryPayload::Normal(_) => content.batches += 1,
                EntryPayload::Membership(members) => {
                    content.applied.last_membership = StoredMembershipOf::<Types>::new(Some(entry.log_id), members);
                }
                EntryPayload::Blank => {}
            }
            responder.into_iter().for_each(|responder| responder.send(()));
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, (): ()) -> io::Result<()> {
        self.lock().applied = meta.clone();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, ()>>> {
        self.build_snapshot().await.map(Some)
    }
}

impl RaftSnapshotBuilder<Types> for Store {
    type SnapshotData = ();

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, ()>> {
        Ok(SnapshotOf::<Types, ()> { meta: self.lock().applied.clone(), snapshot: () })
    }
}
