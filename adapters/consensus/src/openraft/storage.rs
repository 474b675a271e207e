//! openraft's traits for the log and the state machine. Writes become records, and applied entries become deliveries.

use std::io;
use std::ops::{Bound, RangeBounds};

use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use openraft::storage::{EntryResponder, IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{EntryPayload, LogIdOptionExt, LogState, Membership, RaftLogReader, RaftSnapshotBuilder};
use quorumbench_protocols::{Config, Delivery, DeliveryKind, Payload, PeerSet, Slot};

use super::message::{Entry, LogId, Types, Vote, batch_len};
use super::shared::Shared;
use super::store::{Checkpoint, ORIGIN};

/// openraft's log, state machine and snapshot builder.
#[derive(Clone)]
pub(super) struct Storage {
    pub(super) shared: Shared,
    voters: PeerSet,
    /// The bytes of batches at which a request to a follower is full.
    max_request_bytes: usize,
}

impl Storage {
    pub(super) fn new(config: &Config, shared: Shared) -> Self {
        Self { shared, voters: config.voters, max_request_bytes: config.chunk.max(1) }
    }

    pub(super) fn snapshot_of(&self, Checkpoint { last, state }: Checkpoint) -> SnapshotOf<Types, Bytes> {
        let meta = SnapshotMetaOf::<Types> { last_log_id: Some(last), last_membership: self.membership() };
        SnapshotOf::<Types, Bytes> { meta, snapshot: state }
    }

    fn membership(&self) -> StoredMembershipOf<Types> {
        let voters = self.voters.iter().map(|id| id.0).collect();
        StoredMembershipOf::<Types>::new(Some(ORIGIN), Membership::new_with_defaults(vec![voters], []))
    }
}

impl RaftLogReader<Types> for Storage {
    async fn try_get_log_entries<R: RangeBounds<u64> + Send>(&mut self, range: R) -> io::Result<Vec<Entry>> {
        let start = match range.start_bound() {
            Bound::Included(&first) => first,
            Bound::Excluded(&before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(&last) => last + 1,
            Bound::Excluded(&end) => end,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.shared.lock().store.entries(start..end).cloned().collect())
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let store = &self.shared.lock().store;
        if start <= store.purged.index {
            return Ok(Vec::new());
        }
        let mut bytes = 0;
        let fitting = store.entries(start..end).take_while(|entry| {
            bytes += batch_len(entry);
            bytes <= self.max_request_bytes
        });
        Ok(store.entries(start..start + fitting.count().max(1) as u64).cloned().collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(Some(self.shared.lock().store.vote))
    }
}

impl RaftLogStorage<Types> for Storage {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> io::Result<LogState<Types>> {
        let store = &self.shared.lock().store;
        Ok(LogState { last_purged_log_id: Some(store.purged), last_log_id: Some(store.last()) })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        self.shared.write(|store, out| store.save_vote(*vote, out));
        self.shared.sync().await;
        Ok(())
    }

    async fn append<I: IntoIterator<Item = Entry> + Send>(
        &mut self,
        entries: I,
        callback: IOFlushed<Types>,
    ) -> io::Result<()> {
        self.shared.write(|store, out| {
            entries.into_iter().for_each(|entry| store.append(entry, out));
            store.when_durable(callback);
        });
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        self.shared.lock().store.truncate(last.next_index());
        Ok(())
    }

    async fn purge(&mut self, last: LogId) -> io::Result<()> {
        self.shared.lock().store.purge(last);
        Ok(())
    }
}

impl RaftStateMachine<Types> for Storage {
    type SnapshotData = Bytes;
    type SnapshotBuilder = Self;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembershipOf<Types>)> {
        Ok((Some(self.shared.lock().store.applied), self.membership()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + Send,
    {
        // No entry has a responder, because the driver answers the clients.
        while let Some((entry, _)) = entries.try_next().await? {
            let (kind, body) = match entry.payload {
                EntryPayload::Normal(batch) => (DeliveryKind::Batch, batch.0.into()),
                EntryPayload::Blank | EntryPayload::Membership(_) => (DeliveryKind::Noop, Payload::EMPTY),
            };
            self.shared.write(|store, out| {
                store.applied = entry.log_id;
                store.bytes_since_snapshot += body.len();
                out.deliveries.push(Delivery { slot: Slot(entry.log_id.index), kind, body });
            });
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self {
        self.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, state: Bytes) -> io::Result<()> {
        let last = meta.last_log_id.unwrap_or(ORIGIN);
        self.shared.write(|store, out| store.save_snapshot(Checkpoint { last, state: state.clone() }, out));
        self.shared.sync().await;
        self.shared.write(|store, out| {
            store.applied = last;
            out.deliveries.push(Delivery { slot: Slot(last.index), kind: DeliveryKind::Snapshot, body: state.into() });
        });
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, Bytes>>> {
        self.build_snapshot().await.map(Some)
    }
}

impl RaftSnapshotBuilder<Types> for Storage {
    type SnapshotData = Bytes;

    /// Returns the driver's last snapshot. openraft is told to build one only when the driver has done so.
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, Bytes>> {
        Ok(self.snapshot_of(self.shared.lock().store.snapshot.clone()))
    }
}
