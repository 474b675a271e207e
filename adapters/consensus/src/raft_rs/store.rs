//! The storage of raft-rs: a log in memory, and the records from which it is rebuilt.

use std::cell::Cell;

use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{Config, DeliveryKind, Head, Malformed, Outbox, Payload, Record, Slot, Snapshot};
use raft::{GetEntriesContext, RaftState, Storage, StorageError, eraftpb};

use crate::adapter::{Identity, Journal, contiguous};
use crate::history::{Cut, History};
use crate::links::library_id;

/// The storage of raft-rs, without the commit index, which a node learns again after a restart.
#[derive(Debug)]
pub(super) struct Store {
    identity: Identity,
    members: eraftpb::ConfState,
    term: u64,
    vote: u64,
    pub(super) history: History,
    pub(super) journal: Journal,
    /// Set if the library asked for a snapshot, and none reached the log.
    pub(super) lacks_snapshot: Cell<bool>,
}

impl Store {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            identity: Identity::new(config),
            members: (config.voters.iter().map(library_id), []).into(),
            term: 0,
            vote: raft::INVALID_ID,
            history: History::default(),
            journal: Journal::default(),
            lacks_snapshot: Cell::new(false),
        }
    }

    pub(super) fn recover(config: &Config, records: &[Record]) -> Result<Self, Malformed> {
        let mut store = Self { journal: Journal::after(records), ..Self::new(config) };
        for record in records {
            store.replay(record).map_err(|what| Malformed { kind: record.head.kind, what })?;
        }
        Ok(store)
    }

    /// Replays a record. An entry that the log has already was only recorded again after a snapshot.
    fn replay(&mut self, Record { head, body, .. }: &Record) -> Result<(), &'static str> {
        let [slot, stamp, term, vote, ..] = head.words;
        let slot = Slot(slot);
        let log = &mut self.history.log;
        match head.kind {
            VOTE => (self.term, self.vote) = (term, vote),
            ENTRY if slot <= log.trimmed() || slot > log.last() + 1 => {
                return Err("an entry that does not continue the log");
            }
            ENTRY if log.stamp(slot) == Some(stamp) => {}
            ENTRY => {
                log.truncate_after(slot - 1);
                log.append(Entry { stamp, kind: kind_of(body.len()), body: body.clone() });
            }
            SNAPSHOT if slot < log.trimmed() => return Err("a snapshot out of order"),
            SNAPSHOT => {
                if log.stamp(slot) == Some(stamp) {
                    log.trim_to(slot);
                } else {
                    log.reset(slot, stamp);
                }
                self.history.snapshot = Some(Snapshot { slot, stamp, body: body.clone() });
                (self.term, self.vote) = (term, vote);
            }
            _ => return Err("no record of this adapter"),
        }
        Ok(())
    }

    /// Stores term and vote. They come before the entries of their term, because a crash may keep any prefix of the records.
    pub(super) fn set_hard_state(&mut self, state: &eraftpb::HardState, out: &mut Outbox) {
        if (state.term, state.vote) != (self.term, self.vote) {
            (self.term, self.vote) = (state.term, state.vote);
            let head = self.head(VOTE, Slot::ZERO, 0);
            self.journal.record(head, || Payload::EMPTY, out);
        }
    }

    /// Stores entries, which replace everything from the first of them on.
    pub(super) fn append(&mut self, entries: Vec<eraftpb::Entry>, out: &mut Outbox) {
        let Some(first) = entries.first() else { return };
        self.history.log.truncate_after(Slot(first.index - 1));
        for eraftpb::Entry { index, term, data, .. } in entries {
            let head = self.head(ENTRY, Slot(index), term);
            self.journal.record(head, || data.clone().into(), out);
            self.history.log.append(Entry { stamp: term, kind: kind_of(data.len()), body: data.into() });
        }
    }

    /// Replaces the log by a leader's snapshot.
    pub(super) fn install(&mut self, snapshot: &eraftpb::Snapshot, out: &mut Outbox) {
        let eraftpb::SnapshotMetadata { index, term, .. } = *snapshot.get_metadata();
        self.history.install(Snapshot { slot: Slot(index), stamp: term, body: snapshot.data.clone().into() });
        self.record_snapshot(out);
    }

    /// Records the last snapshot and the entries after it, so that earlier records can be released.
    pub(super) fn record_snapshot(&mut self, out: &mut Outbox) {
        let Some(Snapshot { slot, stamp, body }) = &self.history.snapshot else { return };
        let head = self.head(SNAPSHOT, *slot, *stamp);
        let from = self.journal.record(head, || body.clone(), out);
        for (slot, entry) in self.history.after(*slot) {
            let head = self.head(ENTRY, slot, entry.stamp);
            self.journal.record(head, || entry.body.clone(), out);
        }
        self.history.cut = Some(Cut { from, until: self.journal.last });
        self.lacks_snapshot.set(false);
    }

    fn head(&self, kind: u8, slot: Slot, stamp: u64) -> Head {
        self.identity.head(kind, [slot.0, stamp, self.term, self.vote, 0, 0])
    }
}

impl Storage for Store {
    fn initial_state(&self) -> raft::Result<RaftState> {
        let commit = self.history.log.trimmed().0;
        let hard_state = eraftpb::HardState { term: self.term, vote: self.vote, commit, ..Default::default() };
        Ok(RaftState::new(hard_state, self.members.clone()))
    }

    fn entries(
        &self,
        low: u64,
        high: u64,
        max_size: impl Into<Option<u64>>,
        _: GetEntriesContext,
    ) -> raft::Result<Vec<eraftpb::Entry>> {
        if low <= self.history.log.trimmed().0 {
            return Err(StorageError::Compacted.into());
        }
        let count = (high - low) as usize;
        let mut room = max_size.into().unwrap_or(u64::MAX);
        let mut entries = Vec::with_capacity(count.min(room as usize / size_of::<eraftpb::Entry>()));
        for (slot, entry) in self.history.after(Slot(low - 1)).take(count) {
            let len = entry.body.len() as u64;
            if len > room && !entries.is_empty() {
                break;
            }
            room = room.saturating_sub(len);
            let data = contiguous(entry.body.clone());
            entries.push(eraftpb::Entry { index: slot.0, term: entry.stamp, data, ..Default::default() });
        }
        Ok(entries)
    }

    fn term(&self, index: u64) -> raft::Result<u64> {
        let log = &self.history.log;
        match log.stamp(Slot(index)) {
            Some(term) => Ok(term),
            None if index < log.trimmed().0 => Err(StorageError::Compacted.into()),
            None => Err(StorageError::Unavailable.into()),
        }
    }

    fn first_index(&self) -> raft::Result<u64> {
        Ok(self.history.log.trimmed().0 + 1)
    }

    fn last_index(&self) -> raft::Result<u64> {
        Ok(self.history.log.last().0)
    }

    fn snapshot(&self, request_index: u64, _to: u64) -> raft::Result<eraftpb::Snapshot> {
        let needed = self.history.log.trimmed().max(Slot(request_index));
        let Some(Snapshot { slot, stamp, body }) = self.history.snapshot.as_ref().filter(|last| last.slot >= needed)
        else {
            self.lacks_snapshot.set(true);
            return Err(StorageError::SnapshotTemporarilyUnavailable.into());
        };
        let mut snapshot = eraftpb::Snapshot { data: contiguous(body.clone()), ..Default::default() };
        let metadata = snapshot.mut_metadata();
        metadata.index = slot.0;
        metadata.term = *stamp;
        metadata.set_conf_state(self.members.clone());
        Ok(snapshot)
    }
}

/// Returns the kind of an entry with `len` bytes: a leader begins its term with an empty one.
fn kind_of(len: usize) -> DeliveryKind {
    if len == 0 { DeliveryKind::Noop } else { DeliveryKind::Batch }
}

/// The kind of a record with term and vote.
const VOTE: u8 = 0x10;
/// The kind of a record with an entry, whose body is the batch.
const ENTRY: u8 = 0x11;
/// The kind of a record with a snapshot, term and vote.
pub(super) const SNAPSHOT: u8 = 0x12;
