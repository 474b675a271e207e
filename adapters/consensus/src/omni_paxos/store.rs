//! The storage of omnipaxos: a log in memory, and the records from which it is rebuilt.
//!
//! The library's writes change only memory. [`Store::record`] then turns all writes of a turn into records. Appended entries get
//! one each. Any other change must be atomic: its records count only once the [`COMMIT`] record after them is durable.

use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use quorumbench_protocols::log::Entry;
use quorumbench_protocols::{Config, DeliveryKind, Malformed, Outbox, Payload, Record, Slot, Snapshot};

use super::CONFIGURATION;
use super::entry::{Batch, Prefix};
use crate::adapter::{Identity, Journal, contiguous};
use crate::history::{Cut, History};

/// A handle on a [`Store`]. The library owns its storage and never lends it, so the adapter keeps a second handle.
#[derive(Clone, Debug)]
pub(super) struct SharedStore(Arc<Mutex<Store>>);

/// The storage of omnipaxos.
#[derive(Debug)]
pub(super) struct Store {
    identity: Identity,
    promise: Ballot,
    accepted_round: Ballot,
    /// The last decided slot. It is recorded only along with other changes, because a node learns it again after a restart.
    pub(super) decided: Slot,
    /// The last slot that the library takes for trimmed. The log keeps it until it is delivered and nobody needs it.
    compacted: Slot,
    pub(super) history: History,
    /// The slot up to which the records equal the log.
    recorded: Slot,
    unrecorded: Change,
}

/// The largest kind of change since the last record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Append,
    /// A new promise or accepted round, with or without replaced entries.
    Rewrite,
    Snapshot,
}

impl SharedStore {
    pub(super) fn new(store: Store) -> Self {
        Self(Arc::new(Mutex::new(store)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Store> {
        self.0.lock().expect("a node that has panicked is not used again")
    }
}

impl Store {
    pub(super) fn new(config: &Config) -> Self {
        Self {
            identity: Identity::new(config),
            promise: Ballot::default(),
            accepted_round: Ballot::default(),
            decided: Slot::ZERO,
            compacted: Slot::ZERO,
            history: History::default(),
            recorded: Slot::ZERO,
            unrecorded: Change::Append,
        }
    }

    pub(super) fn recover(config: &Config, records: &[Record]) -> Result<Self, Malformed> {
        let mut store = Self::new(config);
        for (at, record) in records.iter().enumerate() {
            store.replay(record, &records[..at]).map_err(|what| Malformed { kind: record.head.kind, what })?;
        }
        store.compacted = store.history.log.trimmed();
        store.recorded = store.history.log.last();
        Ok(store)
    }

    fn replay(&mut self, record: &Record, earlier: &[Record]) -> Result<(), &'static str> {
        let [after, decided, promise, accepted_round, staged, _] = record.head.words;
        let after = Slot(after);
        match record.head.kind {
            STAGED | SNAPSHOT => return Ok(()),
            ENTRY if after == self.history.log.last() => self.push(record.body.clone()),
            ENTRY => return Err("an entry that does not continue the log"),
            COMMIT => {
                let first = earlier.len().checked_sub(staged as usize).ok_or("a change without its records")?;
                self.replay_change(after, &earlier[first..])?;
                self.promise = unpack(promise);
                self.accepted_round = unpack(accepted_round);
            }
            _ => return Err("no record of this adapter"),
        }
        // An entry is recorded with a slot that may have been decided after it.
        self.decided = self.decided.max(Slot(decided).min(self.history.log.last()));
        Ok(())
    }

    /// Replaces the log after a slot by staged entries, and the log before it by a snapshot if one comes first.
    fn replay_change(&mut self, after: Slot, mut staged: &[Record]) -> Result<(), &'static str> {
        if let Some((first, rest)) = staged.split_first().filter(|(first, _)| first.head.kind == SNAPSHOT) {
            self.history.install(Snapshot { slot: after, stamp: 0, body: first.body.clone() });
            staged = rest;
        }
        if self.history.log.stamp(after).is_none() || staged.iter().any(|record| record.head.kind != STAGED) {
            return Err("a change that does not fit the log");
        }
        self.history.log.truncate_after(after);
        staged.iter().for_each(|record| self.push(record.body.clone()));
        Ok(())
    }

    pub(super) fn note(&mut self, change: Change) {
        self.unrecorded = self.unrecorded.max(change);
    }

    /// Queues the records of all changes since the last call.
    pub(super) fn record(&mut self, journal: &mut Journal, out: &mut Outbox) {
        let change = std::mem::replace(&mut self.unrecorded, Change::Append);
        let before = journal.last;
        if let (Change::Snapshot, Some(snapshot)) = (change, &self.history.snapshot) {
            self.recorded = snapshot.slot;
            journal.record(self.identity.head(SNAPSHOT, [0; 6]), || snapshot.body.clone(), out);
        }
        let kind = if change == Change::Append { ENTRY } else { STAGED };
        for (slot, entry) in self.history.after(self.recorded) {
            let head = self.identity.head(kind, [slot.0 - 1, self.decided.0, 0, 0, 0, 0]);
            journal.record(head, || entry.body.clone(), out);
        }
        if change != Change::Append {
            let staged = journal.last.saturating_since(before);
            let words = [self.recorded.0, self.decided.0, pack(self.promise), pack(self.accepted_round), staged, 0];
            journal.record(self.identity.head(COMMIT, words), || Payload::EMPTY, out);
        }
        if change == Change::Snapshot {
            self.history.cut = Some(Cut { from: before + 1, until: journal.last });
        }
        self.recorded = self.history.log.last();
    }

    fn push(&mut self, body: Payload) {
        self.history.log.append(Entry { stamp: 0, kind: DeliveryKind::Batch, body });
    }

    /// Replaces the log after a slot.
    fn rewrite(&mut self, after: Slot, batches: impl Iterator<Item = Bytes>) {
        assert!(after <= self.history.log.last(), "omnipaxos leaves a gap in the log");
        self.history.log.truncate_after(after);
        self.recorded = self.recorded.min(after);
        self.note(Change::Rewrite);
        batches.for_each(|bytes| self.push(bytes.into()));
    }

    /// Takes from a snapshot what follows the slots that this node knew to be `decided`.
    fn extend_by(&mut self, Prefix { after, state, batches }: Prefix, decided: Slot) {
        let after = Slot(after);
        if let Some(state) = state.filter(|_| after > decided) {
            self.history.install(Snapshot { slot: after, stamp: 0, body: state.into() });
            self.note(Change::Snapshot);
        }
        let known = decided.saturating_since(after) as usize;
        if known < batches.len() {
            self.rewrite(after.max(decided), batches.into_iter().skip(known));
        }
    }

    fn batches(&self, from: Slot, to: Slot) -> impl Iterator<Item = Batch> {
        let entries = self.history.after(from).take(to.saturating_since(from) as usize);
        entries.map(|(slot, entry)| Batch { after: slot - 1, bytes: contiguous(entry.body.clone()) })
    }

    /// Returns the compacted part of the log, without what every node has.
    fn prefix(&self) -> Prefix {
        let History { snapshot, agreed, log, .. } = &self.history;
        let needed = snapshot.as_ref().filter(|snapshot| snapshot.slot > *agreed);
        let after = needed.map_or(log.trimmed(), |snapshot| snapshot.slot);
        Prefix {
            after: after.0,
            state: needed.map(|snapshot| contiguous(snapshot.body.clone())),
            batches: self.batches(after, self.compacted).map(|batch| batch.bytes).collect(),
        }
    }
}

impl Storage<Batch> for SharedStore {
    fn write_atomically(&mut self, ops: Vec<StorageOp<Batch>>) -> StorageResult<()> {
        let decided = self.lock().decided;
        let has_snapshot = ops.iter().any(|op| matches!(op, StorageOp::SetSnapshot(_)));
        for op in ops {
            match op {
                StorageOp::AppendEntry(entry) => self.append_entry(entry)?,
                StorageOp::AppendEntries(entries) => self.append_entries(entries)?,
                StorageOp::AppendOnPrefix(index, entries) => self.append_on_prefix(index, entries)?,
                StorageOp::SetPromise(ballot) => self.set_promise(ballot)?,
                StorageOp::SetDecidedIndex(index) => self.set_decided_idx(index)?,
                StorageOp::SetAcceptedRound(ballot) => self.set_accepted_round(ballot)?,
                StorageOp::SetCompactedIdx(index) => self.set_compacted_idx(index)?,
                StorageOp::SetStopsign(sign) => self.set_stopsign(sign)?,
                StorageOp::Trim(index) if !has_snapshot => self.trim(index)?,
                StorageOp::Trim(_) => {}
                StorageOp::SetSnapshot(prefix) => self.lock().extend_by(prefix.unwrap_or_default(), decided),
            }
        }
        Ok(())
    }

    fn append_entry(&mut self, entry: Batch) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Batch>) -> StorageResult<()> {
        let mut store = self.lock();
        entries.into_iter().for_each(|entry| store.push(entry.bytes.into()));
        Ok(())
    }

    fn append_on_prefix(&mut self, from_idx: usize, entries: Vec<Batch>) -> StorageResult<()> {
        self.lock().rewrite(Slot(from_idx as u64), entries.into_iter().map(|entry| entry.bytes));
        Ok(())
    }

    fn set_promise(&mut self, n_prom: Ballot) -> StorageResult<()> {
        let mut store = self.lock();
        if std::mem::replace(&mut store.promise, n_prom) != n_prom {
            store.note(Change::Rewrite);
        }
        Ok(())
    }

    fn set_decided_idx(&mut self, ld: usize) -> StorageResult<()> {
        self.lock().decided = Slot(ld as u64);
        Ok(())
    }

    fn get_decided_idx(&self) -> StorageResult<usize> {
        Ok(self.lock().decided.0 as usize)
    }

    fn set_accepted_round(&mut self, na: Ballot) -> StorageResult<()> {
        let mut store = self.lock();
        store.accepted_round = na;
        store.note(Change::Rewrite);
        Ok(())
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(Some(self.lock().accepted_round).filter(|ballot| *ballot != Ballot::default()))
    }

    fn get_entries(&self, from: usize, to: usize) -> StorageResult<Vec<Batch>> {
        let store = self.lock();
        let to = Slot(to as u64);
        Ok(if to <= store.history.log.last() { store.batches(Slot(from as u64), to).collect() } else { Vec::new() })
    }

    fn get_log_len(&self) -> StorageResult<usize> {
        let store = self.lock();
        Ok(store.history.log.last().saturating_since(store.compacted) as usize)
    }

    fn get_suffix(&self, from: usize) -> StorageResult<Vec<Batch>> {
        let store = self.lock();
        Ok(store.batches(Slot(from as u64), store.history.log.last()).collect())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(Some(self.lock().promise).filter(|ballot| *ballot != Ballot::default()))
    }

    fn set_stopsign(&mut self, _: Option<StopSign>) -> StorageResult<()> {
        Err("the adapter changes no members".into())
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(None)
    }

    /// Notes that every node has the log up to `idx`: only then does the library trim without a snapshot.
    fn trim(&mut self, idx: usize) -> StorageResult<()> {
        self.lock().history.agreed = Slot(idx as u64);
        Ok(())
    }

    fn set_compacted_idx(&mut self, idx: usize) -> StorageResult<()> {
        self.lock().compacted = Slot(idx as u64);
        Ok(())
    }

    fn get_compacted_idx(&self) -> StorageResult<usize> {
        Ok(self.lock().compacted.0 as usize)
    }

    fn set_snapshot(&mut self, snapshot: Option<Prefix>) -> StorageResult<()> {
        self.write_atomically(vec![StorageOp::SetSnapshot(snapshot)])
    }

    fn get_snapshot(&self) -> StorageResult<Option<Prefix>> {
        Ok(Some(self.lock().prefix()))
    }
}

/// Returns a ballot as one word. Its priority and its node's id are small.
fn pack(ballot: Ballot) -> u64 {
    u64::from(ballot.n) << 32 | u64::from(ballot.priority) << 16 | ballot.pid
}

fn unpack(word: u64) -> Ballot {
    let configuration = if word == 0 { 0 } else { CONFIGURATION };
    Ballot::with(configuration, (word >> 32) as u32, u32::from((word >> 16) as u16), word & 0xffff)
}

/// The kind of a record with an appended entry, whose body is the batch.
const ENTRY: u8 = 0x10;
/// The kind of a record with an entry of an atomic change, whose body is the batch.
const STAGED: u8 = 0x11;
/// The kind of a record with a snapshot, which begins an atomic change.
pub(super) const SNAPSHOT: u8 = 0x12;
/// The kind of the record that ends an atomic change. It has the ballots, and the number of the change's earlier records.
const COMMIT: u8 = 0x13;
