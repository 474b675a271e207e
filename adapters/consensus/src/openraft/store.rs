//! A node's vote, log and snapshot: in memory, and as records.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::storage::IOFlushed;
use quorumbench_protocols::chunked::{ChunkedQueue, HasBytes};
use quorumbench_protocols::{LogSize, Lsn, Malformed, Outbox, Payload, Record};

use super::message::{Batch, Entry, LogId, Types, Vote, batch_len, batch_of, payload_of};
use crate::adapter::{Identity, Journal, contiguous};

pub(super) struct Store {
    identity: Identity,
    pub(super) journal: Journal,
    pub(super) vote: Vote,
    /// The entry before the first one in `entries`.
    pub(super) purged: LogId,
    entries: ChunkedQueue<Kept>,
    /// The last entry that was delivered, or will be with the snapshot.
    pub(super) applied: LogId,
    /// Bytes of the batches delivered since the snapshot.
    pub(super) bytes_since_snapshot: usize,
    pub(super) snapshot: Checkpoint,
    /// The records of a snapshot that is not durable yet. All earlier ones are released once it is.
    unsynced_snapshot: Option<Range<Lsn>>,
    /// Callbacks, each with the record that it waits for.
    waiting: VecDeque<(Lsn, IOFlushed<Types>)>,
}

/// An entry of the log, which counts with the bytes of its batch.
#[derive(Debug)]
struct Kept(Entry);

impl HasBytes for Kept {
    fn bytes(&self) -> usize {
        batch_len(&self.0)
    }
}

/// The driver's state machine after an entry.
#[derive(Clone, Debug)]
pub(super) struct Checkpoint {
    pub(super) last: LogId,
    pub(super) state: Bytes,
}

impl Store {
    /// Replays `records`. Without any, a node starts from an empty snapshot at index 0, which holds the membership. So no node
    /// has to initialize the cluster, and an entry's index is its slot.
    pub(super) fn recover(identity: Identity, records: &[Record]) -> Result<Self, Malformed> {
        let mut store = Self {
            identity,
            journal: Journal::after(records),
            vote: Vote::new(0, identity.id.0),
            purged: ORIGIN,
            entries: ChunkedQueue::default(),
            applied: ORIGIN,
            bytes_since_snapshot: 0,
            snapshot: Checkpoint { last: ORIGIN, state: Bytes::new() },
            unsynced_snapshot: None,
            waiting: VecDeque::new(),
        };
        for record in records {
            store.replay(record).ok_or(Malformed { kind: record.head.kind, what: "not a record of openraft's log" })?;
        }
        Ok(store)
    }

    pub(super) fn save_vote(&mut self, vote: Vote, out: &mut Outbox) {
        self.vote = vote;
        self.journal.record(self.identity.head(VOTE, words(ORIGIN, vote)), || Payload::EMPTY, out);
    }

    pub(super) fn append(&mut self, entry: Entry, out: &mut Outbox) {
        record_entry(&mut self.journal, self.identity, &entry, out);
        self.entries.push(Kept(entry));
    }

    /// Drops the entries from `index` on. That needs no record: the next entry replaces them in a replay too, and until then
    /// they are merely not committed.
    pub(super) fn truncate(&mut self, index: u64) {
        self.entries.truncate(self.offset(index));
    }

    /// Drops the entries up to and with `last`.
    pub(super) fn purge(&mut self, last: LogId) {
        self.entries.remove_front(self.offset(last.index + 1));
        self.purged = self.purged.max(last);
    }

    /// Records a snapshot, and then the entries after it again, so that all earlier records can be released.
    pub(super) fn save_snapshot(&mut self, snapshot: Checkpoint, out: &mut Outbox) {
        let head = self.identity.head(SNAPSHOT, words(snapshot.last, self.vote));
        let first = self.journal.record(head, || snapshot.state.clone().into(), out);
        for Kept(entry) in self.entries.runs(self.offset(snapshot.last.index + 1)..self.entries.len()).flatten() {
            record_entry(&mut self.journal, self.identity, entry, out);
        }
        self.unsynced_snapshot = Some(first..self.journal.last + 1);
        self.snapshot = snapshot;
        self.bytes_since_snapshot = 0;
    }

    /// Calls back once all records so far are durable.
    pub(super) fn when_durable(&mut self, callback: IOFlushed<Types>) {
        if self.journal.durable >= self.journal.last {
            callback.io_completed(Ok(()));
        } else {
            self.waiting.push_back((self.journal.last, callback));
        }
    }

    pub(super) fn on_durable(&mut self, lsn: Lsn, out: &mut Outbox) {
        self.journal.on_durable(lsn);
        let durable = self.waiting.partition_point(|(record, _)| *record <= lsn);
        self.waiting.drain(..durable).for_each(|(_, callback)| callback.io_completed(Ok(())));
        if let Some(records) = self.unsynced_snapshot.take_if(|records| records.end - 1 <= lsn) {
            out.release = Some(records.start);
        }
    }

    /// Returns whether a snapshot at `index` would be newer than the last one, and that one is durable.
    pub(super) fn takes_snapshot(&self, index: u64) -> bool {
        self.unsynced_snapshot.is_none() && index > self.snapshot.last.index
    }

    /// The entries that the log has of these `indexes`.
    pub(super) fn entries(&self, indexes: Range<u64>) -> impl Iterator<Item = &Entry> {
        self.entries.runs(self.offset(indexes.start)..self.offset(indexes.end)).flatten().map(|Kept(entry)| entry)
    }

    pub(super) fn log_id(&self, index: u64) -> Option<LogId> {
        self.entries(index..index.saturating_add(1)).next().map(|entry| entry.log_id)
    }

    pub(super) fn last(&self) -> LogId {
        self.entries.last().map_or(self.purged, |Kept(entry)| entry.log_id)
    }

    pub(super) fn size(&self) -> LogSize {
        LogSize { slots: self.entries.len() as u64, bytes: self.entries.bytes() as u64 }
    }

    fn replay(&mut self, record: &Record) -> Option<()> {
        let [term, node, index, vote_term, vote_node, is_committed] = record.head.words;
        let log_id = LogId::new(LeaderId { term, node_id: node.try_into().ok()? }, index);
        let leader_id = LeaderId { term: vote_term, node_id: vote_node.try_into().ok()? };
        let vote = Vote { leader_id, committed: is_committed == 1 };
        let body = contiguous(record.body.clone());
        match record.head.kind {
            VOTE => self.vote = vote,
            BATCH => self.replay_entry(Entry { log_id, payload: EntryPayload::Normal(Batch(body)) })?,
            BLANK => self.replay_entry(Entry { log_id, payload: EntryPayload::Blank })?,
            SNAPSHOT if log_id > self.purged && index < u64::MAX => {
                if self.log_id(index) != Some(log_id) {
                    self.truncate(0);
                }
                self.purge(log_id);
                self.vote = vote;
                self.applied = log_id;
                self.snapshot = Checkpoint { last: log_id, state: body };
            }
            _ => return None,
        }
        Some(())
    }

    /// Keeps the later entries if the log has this one: a crash may have come before all were recorded again.
    fn replay_entry(&mut self, entry: Entry) -> Option<()> {
        let index = entry.log_id.index;
        if index <= self.purged.index || index - 1 > self.last().index {
            return None;
        }
        if self.log_id(index) != Some(entry.log_id) {
            self.truncate(index);
            self.entries.push(Kept(entry));
        }
        Some(())
    }

    /// Returns the number of entries before `index`.
    fn offset(&self, index: u64) -> usize {
        (index.saturating_sub(self.purged.index + 1) as usize).min(self.entries.len())
    }
}

fn record_entry(journal: &mut Journal, identity: Identity, entry: &Entry, out: &mut Outbox) {
    let kind = if batch_of(entry).is_some() { BATCH } else { BLANK };
    let head = identity.head(kind, words(entry.log_id, Vote::new(0, 0)));
    journal.record(head, || payload_of(entry), out);
}

fn words(log_id: LogId, vote: Vote) -> [u64; 6] {
    let (writer, voted) = (log_id.leader_id, vote.leader_id);
    [writer.term, writer.node_id.into(), log_id.index, voted.term, voted.node_id.into(), vote.committed.into()]
}

/// The entry that every node has from the start.
pub(super) const ORIGIN: LogId = LogId { leader_id: LeaderId { term: 0, node_id: 0 }, index: 0 };

const VOTE: u8 = 0x10;
const BATCH: u8 = 0x11;
const BLANK: u8 = 0x12;
pub(super) const SNAPSHOT: u8 = 0x13;
