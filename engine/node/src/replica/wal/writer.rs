//! Group commit: forms batches, tracks those in flight, and determines how far the log is durable.

use std::collections::VecDeque;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use quorumbench_protocols::{Lsn, Nanos, Record, SnapshotStage};
use quorumbench_transports::gather::Gather;
use quorumbench_transports::storage::{FileBytes, FileWrite, FileWritten};
use zerocopy::IntoBytes;

use super::batch::{Extent, Waiting, pad};
use super::directory::{MARK, segment_name};
use super::error::WalError;
use super::format::{BatchHeader, Mark, SegmentHeader};
use super::records::stored_aside;
use super::segment_thread::{Done, FileOptions, Segment, SegmentTask, SegmentThread};
use super::stats::WalStats;
use super::{Identity, Options, WalDurability};

/// A log open for writing. See the [module](super) for the format on disk.
///
/// After each turn, [`append`](Self::append) its records, call [`submit`](Self::submit), carry out the writes, and report
/// each with [`written`](Self::written). Call `submit` again at [`deadline`](Self::deadline) at the latest.
#[derive(Debug)]
pub struct Wal {
    options: Options,
    identity: Identity,
    block: u32,
    /// Prepares segments. A batch may wait for that, so slow work goes to the other thread.
    segment_thread: SegmentThread,
    /// Writes and removes snapshots.
    snapshot_thread: SegmentThread,
    waiting: Waiting,
    current: Segment,
    /// The next segment, once it is prepared.
    next: Option<Segment>,
    /// Set while a batch waits for the next segment.
    stalled: bool,
    /// Full segments that are still needed, in order.
    closed: VecDeque<Closed>,
    /// Segments that are no longer needed and may be recycled, in order.
    released: VecDeque<PathBuf>,
    /// Files of zeros that were created with the log, and are not used yet.
    spares: Vec<PathBuf>,
    /// Batches in flight, in order.
    flights: VecDeque<Flight>,
    /// The number of the first batch in flight.
    first_flight: u64,
    /// Snapshots being written, in order.
    aside: VecDeque<Aside>,
    /// Snapshots on disk.
    snapshots: VecDeque<Lsn>,
    /// The last durable record.
    durable: Lsn,
    release: Release,
    marks: Marks,
    /// Buffers of completed writes, for reuse.
    buffers: Vec<FileBytes>,
    /// The last time that completed tasks were polled.
    polled: Nanos,
    stats: WalStats,
    failed: Option<WalError>,
}

/// A snapshot whose file is being written.
#[derive(Debug)]
struct Aside {
    lsn: Lsn,
    /// True if earlier records hold the same state.
    is_redundant: bool,
    /// The release that waits for it.
    release: Lsn,
}

/// The first record still needed.
#[derive(Debug)]
struct Release {
    requested: Lsn,
    /// The value in the last written batch.
    written: Lsn,
    /// The value in the last durable batch.
    durable: Lsn,
}

/// The initial state of a log.
#[derive(Debug)]
pub(super) struct Start {
    pub(super) file_options: FileOptions,
    pub(super) block: u32,
    pub(super) current: Segment,
    pub(super) closed: VecDeque<Closed>,
    pub(super) spares: Vec<PathBuf>,
    pub(super) last: Lsn,
    pub(super) release: Lsn,
    pub(super) snapshots: VecDeque<Lsn>,
    pub(super) marks: Marks,
}

/// A full segment.
#[derive(Debug)]
pub(super) struct Closed {
    pub(super) segment: Segment,
    /// The segment's last record.
    pub(super) last: Lsn,
}

/// The file of marks.
#[derive(Debug)]
pub(super) struct Marks {
    pub(super) file: Arc<File>,
    pub(super) generation: u64,
    /// The durable record in the last mark.
    pub(super) written: Lsn,
    /// The last time that a mark or a batch recorded how far the log is durable.
    pub(super) at: Nanos,
    pub(super) under_way: bool,
}

/// A batch in flight.
#[derive(Debug)]
struct Flight {
    segment: u64,
    last: Lsn,
    release: Lsn,
    begun: Nanos,
    written: bool,
}

/// The kind of a write: the lowest bit of its id.
const BATCH: u64 = 0;
const MARKS: u64 = 1;

/// The interval at which the segment thread is polled while something waits for it.
const POLL_NS: u64 = 200_000;
/// The time without writes after which a mark is written. Each batch covers the ones before it, so a mark during writing
/// would only cost another write and wake-up.
const MARK_NS: u64 = 1_000_000;

impl Wal {
    pub(super) fn start(options: Options, identity: Identity, start: Start) -> Result<Self, WalError> {
        let Start { file_options, block, current, closed, spares, last, release, snapshots, marks } = start;
        let segment_thread = SegmentThread::start("wal-segments", file_options.clone())?;
        let snapshot_thread = SegmentThread::start("wal-snapshots", file_options)?;
        let mut wal = Self {
            options,
            identity,
            block,
            segment_thread,
            snapshot_thread,
            waiting: Waiting::new(last, identity.snapshot_kind),
            current,
            next: None,
            stalled: false,
            closed,
            released: VecDeque::new(),
            spares,
            flights: VecDeque::new(),
            first_flight: 0,
            aside: VecDeque::new(),
            snapshots,
            durable: last,
            release: Release { requested: release, written: release, durable: release },
            marks,
            buffers: Vec::new(),
            polled: Nanos::ZERO,
            stats: WalStats::default(),
            failed: None,
        };
        wal.let_go();
        wal.prepare_next();
        Ok(wal)
    }

    /// Appends a turn's records.
    ///
    /// # Errors
    /// If the log has failed; the records are then dropped.
    ///
    /// # Panics
    /// If the records do not directly follow the last one.
    pub fn append(&mut self, now: Nanos, records: &mut Vec<Record>) -> Result<(), WalError> {
        let before = self.waiting.last();
        self.waiting.append(now, records);
        self.stats.records += self.waiting.last().saturating_since(before);
        self.check()
    }

    /// Releases the records before `before`, which must be a snapshot whose record and all earlier ones are durable. Their
    /// segments are recycled once the snapshots so far have their files, and a batch that contains the release is durable.
    pub fn release(&mut self, before: Lsn) {
        let release = self.aside.back_mut().map_or(&mut self.release.requested, |aside| &mut aside.release);
        *release = before.max(*release);
    }

    /// Adds the writes that are due to `writes`: batches, up to the limit in flight, and a mark. Returns the last durable
    /// record if it has advanced, which also happens when the file of a snapshot is complete.
    ///
    /// # Errors
    /// If the log has failed, now or earlier.
    pub fn submit(&mut self, now: Nanos, writes: &mut Vec<FileWrite>) -> Result<Option<Lsn>, WalError> {
        self.check()?;
        self.polled = now;
        self.take_done()?;
        let durable = self.advance();
        while self.is_due(now) {
            let extent = self.extent();
            if !self.has_room(extent) {
                break;
            }
            writes.push(self.batch(now, extent));
        }
        writes.extend(self.mark(now));
        Ok(durable)
    }

    /// Takes a completed write. Returns the last durable record if it has advanced.
    ///
    /// # Errors
    /// If the write failed. Every later call then fails too.
    pub fn written(&mut self, now: Nanos, written: FileWritten) -> Result<Option<Lsn>, WalError> {
        let FileWritten { id, result, mut bytes } = written;
        self.check()?;
        if let Err(error) = result {
            let path = self.options.dir.join(self.name_of(id));
            return Err(self.fail(WalError::io(&path, error.doing())(error.into())));
        }
        let number = id >> 1;
        match id & 1 {
            BATCH => {
                bytes.clear();
                if self.buffers.len() < self.options.in_flight {
                    self.buffers.push(bytes);
                }
                self.batch_written(now, number);
            }
            _ => self.marks.under_way = false,
        }
        Ok(self.advance())
    }

    /// The latest time to call [`submit`](Self::submit) again if nothing else happens; [`Nanos::NEVER`] if there is no need.
    pub fn deadline(&self) -> Nanos {
        if self.failed.is_some() {
            return Nanos::NEVER;
        }
        let mark = if self.lacks_mark() { self.marks.at.later(MARK_NS) } else { Nanos::NEVER };
        let batch = match self.waiting.since() {
            Some(since) if self.flights.len() < self.most_flights() && !self.stalled => self.due_at(since),
            _ => Nanos::NEVER,
        };
        let poll = if self.waits_for_segment() { self.polled.later(POLL_NS) } else { Nanos::NEVER };
        mark.min(batch).min(poll)
    }

    /// Nanoseconds that the batch of this write has been in flight; `None` if the write is not a batch.
    pub fn under_way_for(&self, now: Nanos, id: u64) -> Option<u64> {
        (id & 1 == BATCH).then(|| self.flight(id >> 1))?.map(|flight| now.saturating_since(flight.begun))
    }

    /// The batch of this number, if it is in flight.
    fn flight(&self, number: u64) -> Option<&Flight> {
        self.flights.get(self.place(number)?)
    }

    /// The index of a batch among those in flight.
    fn place(&self, number: u64) -> Option<usize> {
        usize::try_from(number.checked_sub(self.first_flight)?).ok()
    }

    /// The last durable record.
    pub fn durable(&self) -> Lsn {
        self.durable
    }

    /// Returns whether everything is durable and marked.
    pub fn is_idle(&self) -> bool {
        !self.has_pending() && !self.marks.under_way && !self.lacks_mark()
    }

    /// Returns whether a record is not durable yet.
    pub fn has_pending(&self) -> bool {
        self.durable < self.waiting.last()
    }

    pub fn is_writing_snapshot(&self) -> bool {
        !self.aside.is_empty()
    }

    #[cfg(test)]
    pub(super) fn unstored_snapshots(&self) -> impl Iterator<Item = Lsn> {
        self.aside.iter().map(|aside| aside.lsn)
    }

    /// Counters since the log was opened.
    pub fn stats(&self) -> WalStats {
        WalStats { prepared_bytes: self.segment_thread.written(), ..self.stats }
    }

    pub(super) fn waits_for_segment(&self) -> bool {
        self.stalled || self.awaited_snapshot().is_some()
    }

    /// Returns the first snapshot whose record and all later ones are not durable before its file is. The log goes on beside one
    /// redundant snapshot. A second one waits, or a slow disk would let them pile up in memory.
    fn awaited_snapshot(&self) -> Option<Lsn> {
        let is_passed = self.aside.front().is_some_and(|first| first.is_redundant);
        self.aside.get(usize::from(is_passed)).map(|aside| aside.lsn)
    }

    fn check(&self) -> Result<(), WalError> {
        self.failed.clone().map_or(Ok(()), Err)
    }

    fn fail(&mut self, error: WalError) -> WalError {
        self.failed = Some(error.clone());
        error
    }

    fn syncs(&self) -> bool {
        self.options.durability == WalDurability::Fsync
    }

    fn most_flights(&self) -> usize {
        self.options.in_flight.max(1)
    }

    fn due_at(&self, since: Nanos) -> Nanos {
        if self.waiting.bytes() >= self.options.max_batch {
            since
        } else {
            since.later(self.options.linger.as_nanos() as u64)
        }
    }

    fn is_due(&self, now: Nanos) -> bool {
        self.flights.len() < self.most_flights() && self.waiting.since().is_some_and(|since| self.due_at(since) <= now)
    }

    fn extent(&self) -> Extent {
        let most = self.options.least_segment(self.block) as usize - self.block as usize;
        self.waiting.extent(self.options.max_batch, most)
    }

    /// Bytes of a batch on disk.
    fn padded(&self, extent: Extent) -> u64 {
        extent.bytes.next_multiple_of(self.block as usize) as u64
    }

    /// Returns whether a batch fits into the current segment, after switching to the next one if necessary.
    fn has_room(&mut self, extent: Extent) -> bool {
        let padded = self.padded(extent);
        if self.current.at + padded <= self.current.len {
            return true;
        }
        let needed = u64::from(self.block) + padded;
        match self.next.take() {
            Some(next) if next.len >= needed => {
                let last = self.waiting.first() - 1;
                let segment = std::mem::replace(&mut self.current, next);
                self.closed.push_back(Closed { segment, last });
                self.prepare_next();
                self.stalled = false;
                return true;
            }
            Some(next) => {
                let from = Some(self.options.dir.join(segment_name(next.sequence)));
                self.segment_thread.leave(SegmentTask::Prepare { sequence: next.sequence, bytes: needed, from });
            }
            None => {}
        }
        self.stalled = true;
        false
    }

    fn prepare_next(&mut self) {
        let (sequence, bytes) = (self.current.sequence + 1, self.options.least_segment(self.block));
        let from = self.released.pop_front().or_else(|| self.spares.pop());
        self.segment_thread.leave(SegmentTask::Prepare { sequence, bytes, from });
    }

    fn take_done(&mut self) -> Result<(), WalError> {
        while let Some(done) = self.segment_thread.done().or_else(|| self.snapshot_thread.done()) {
            match done.map_err(|error| self.fail(error))? {
                Done::Prepared(segment) => {
                    self.next = Some(segment);
                    self.stalled = false;
                }
                Done::SetAside(lsn) => {
                    self.stats.syncs += u64::from(self.syncs());
                    let release = self.aside.pop_front().map_or(Lsn::ZERO, |aside| aside.release);
                    self.release.requested = self.release.requested.max(release);
                    self.snapshots.push_back(lsn);
                }
            }
        }
        Ok(())
    }

    /// Builds a batch, and queues its snapshots to be written.
    fn batch(&mut self, now: Nanos, extent: Extent) -> FileWrite {
        let mut bytes = self.buffers.pop().unwrap_or_else(|| FileBytes::new(self.options.direct));
        let (first, last) = (self.waiting.first(), extent.last);
        let run = self.identity.run;
        let Segment { sequence, len, at, .. } = self.current;
        if at == 0 {
            bytes.extend_from_slice(SegmentHeader::new(&self.identity, self.block, sequence, first, len).as_bytes());
            pad(&mut bytes, self.block);
        }
        if self.release.requested <= self.durable {
            self.release.written = self.release.requested;
        }
        let release = self.release.written;
        let header = BatchHeader::new(run, sequence, first, (last.0 + 1 - first.0) as u32, self.durable, release);
        for Record { lsn, head, body } in self.waiting.encode(extent, header, &mut bytes) {
            let is_redundant = stored_aside(&head, self.identity.snapshot_kind) == Some(SnapshotStage::Finished);
            self.aside.push_back(Aside { lsn, is_redundant, release: Lsn::ZERO });
            self.snapshot_thread.leave(SegmentTask::SetAside(self.identity, lsn, body));
        }
        pad(&mut bytes, self.block);
        let padded = bytes.len() as u64;
        self.current.at += padded;
        // The batch records the same as a mark.
        self.marks.at = now;
        self.stats.batches += 1;
        self.stats.bytes += padded;
        let id = (self.first_flight + self.flights.len() as u64) << 1 | BATCH;
        self.flights.push_back(Flight { segment: sequence, last, release, begun: now, written: false });
        FileWrite { id, file: Arc::clone(&self.current.file), offset: at, bytes, sync: self.syncs() }
    }

    /// Returns whether a newer mark is needed and may be written. One is written at a time, since two might both be torn.
    fn lacks_mark(&self) -> bool {
        self.durable > self.marks.written && !self.marks.under_way
    }

    /// Builds a mark, if one is due.
    fn mark(&mut self, now: Nanos) -> Option<FileWrite> {
        if !self.lacks_mark() || now < self.marks.at.later(MARK_NS) {
            return None;
        }
        let generation = self.marks.generation.wrapping_add(1);
        let mut gather = Gather::default();
        gather.append(Mark::new(&self.identity, generation, self.durable).as_bytes());
        let file = Arc::clone(&self.marks.file);
        self.marks = Marks { file: Arc::clone(&file), generation, written: self.durable, at: now, under_way: true };
        let (offset, bytes) = (Mark::offset(generation), FileBytes::Gathered(gather));
        Some(FileWrite { id: MARKS, file, offset, bytes, sync: false })
    }

    fn batch_written(&mut self, now: Nanos, number: u64) {
        let Some(flight) = self.place(number).and_then(|place| self.flights.get_mut(place)) else { return };
        flight.written = true;
        let took = now.saturating_since(flight.begun);
        self.stats.syncs += u64::from(self.syncs());
        self.stats.longest_sync_ns = self.stats.longest_sync_ns.max(took);
    }

    /// Removes durable batches from those in flight. A batch is durable once it and everything before it is written.
    fn advance(&mut self) -> Option<Lsn> {
        let before = self.durable;
        let aside = self.awaited_snapshot();
        while let Some(&Flight { last, release, written: true, .. }) = self.flights.front()
            && aside.is_none_or(|lsn| last < lsn)
        {
            self.flights.pop_front();
            self.first_flight += 1;
            self.durable = last;
            self.release.durable = release;
        }
        if self.durable == before {
            return None;
        }
        self.let_go();
        Some(self.durable)
    }

    /// Recycles segments and removes snapshots that a durable batch released, in ascending order, so that a crash leaves no
    /// gap.
    fn let_go(&mut self) {
        let release = self.release.durable;
        let unused = self.released.len();
        while let Some(closed) = self.closed.front().filter(|closed| closed.last < release) {
            self.released.push_back(self.options.dir.join(segment_name(closed.segment.sequence)));
            self.closed.pop_front();
        }
        // The log will need as many segments again until its next snapshot, and the syncs of a new one take longer.
        let freed = self.released.len() - unused;
        while freed > 0 && self.released.len() > freed + 1 {
            self.released.pop_front().into_iter().for_each(|path| self.segment_thread.leave(SegmentTask::Remove(path)));
        }
        let gone: Vec<_> = self.snapshots.iter().copied().filter(|&lsn| lsn < release).collect();
        if !gone.is_empty() {
            self.snapshots.retain(|&lsn| lsn >= release);
            self.snapshot_thread.leave(SegmentTask::Forget(gone));
        }
    }

    /// The name of the file of a write.
    fn name_of(&self, id: u64) -> String {
        let number = id >> 1;
        match id & 1 {
            BATCH => segment_name(self.flight(number).map_or(self.current.sequence, |flight| flight.segment)),
            _ => MARK.to_owned(),
        }
    }
}
