//! Takes a node's snapshots. A large one takes a step in each turn, so that the node goes on serving.
//!
//! A step of `kv` has 512 KiB, and commands are applied between steps. A step lasts about a millisecond, and longer if
//! it waits for fresh memory or has a larger value. Unless the protocol can [begin a snapshot](Protocol::begin_snapshot), its log
//! keeps the slots that come meanwhile, and writes them again after the snapshot.
//!
//! A snapshot is restored in such steps too, while the replica goes on voting and logging.
//! Reads and later slots wait until the restore is complete.

use bytes::BytesMut;
use quorumbench_protocols::mutant::Mutant;
use quorumbench_protocols::{Input, LogSize, Nanos, Protocol};

use super::service::Taking;
use super::{Node, StorageMode};
use crate::load::stubs::padded;
use crate::replica::machine::{Kv, Machine};
use crate::replica::session::Sessions;
use crate::settings::SnapshotBasis;

/// The thresholds at which a node takes a snapshot by itself: slots or bytes, whichever is reached first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotPolicy {
    /// Slots.
    pub slots: u64,
    /// Bytes of batches.
    pub bytes: u64,
    /// The slots and bytes to count.
    pub of: SnapshotBasis,
}

impl SnapshotPolicy {
    /// Takes snapshots only when the protocol asks for them.
    pub const NEVER: Self = Self { slots: u64::MAX, bytes: u64::MAX, of: SnapshotBasis::Delivered };

    fn is_due(self, since: LogSize, kept: LogSize) -> bool {
        let reached = |size: LogSize| size.slots >= self.slots || size.bytes >= self.bytes;
        reached(since) && (self.of == SnapshotBasis::Delivered || reached(kept))
    }
}

/// The multiple of the last snapshot's size that a log may reach. Snapshots then take a fifth of the disk's bandwidth (Ongaro's
/// thesis, section 5.1.2).
///
/// A replica then needs a disk of eight times its state, for the log, spare segments, and two snapshots while a new one
/// is written.
pub const SNAPSHOT_GROWTH: u64 = 4;
/// The largest snapshot whose memory is taken before the load. A larger one would delay the start of a run by seconds.
const MAX_RESERVED_BYTES: usize = 64 << 20;

impl<P: Protocol, M: Machine> Node<P, M> {
    /// Adds thresholds at which a snapshot is taken only if the log has also grown to four times the size of the last one.
    #[must_use]
    pub fn with_min_snapshots(self, min_snapshots: SnapshotPolicy) -> Self {
        Self { min_snapshots, ..self }
    }

    /// Takes the memory for so many keys, each of which has `entry_bytes` with its value. A node with a log on disk takes snapshots
    /// all the time, so it takes the memory for those too.
    pub fn reserve(&mut self, keys: usize, entry_bytes: usize) {
        self.service.machine.reserve(keys, entry_bytes);
        let bytes = Kv::snapshot_capacity(keys * (Kv::ENTRY_OVERHEAD + entry_bytes));
        if self.storage == StorageMode::Deferred && bytes <= MAX_RESERVED_BYTES {
            for (buffer, capacity) in &mut self.service.snapshot_buffers {
                buffer.resize(bytes, u8::MAX);
                buffer.clear();
                *capacity = bytes;
            }
        }
    }

    /// Begins a snapshot of the sessions and the state machine, if the policy or the protocol wants one.
    pub(super) fn snapshot(&mut self, now: Nanos) {
        if self.service.backlog.is_some() || self.service.snapshot_at.is_some() {
            self.snapshot_after_backlog(now);
        } else if self.is_snapshot_due() {
            self.begin_snapshot(now);
        }
    }

    /// Plans a snapshot for the last slot that waits, and begins it once that slot is applied. The protocol may have trimmed the
    /// earlier ones, and the backlog of a saturated replica never ends.
    #[inline(never)]
    fn snapshot_after_backlog(&mut self, now: Nanos) {
        if self.service.snapshot_at == Some(self.service.delivered) {
            self.service.snapshot_at = None;
            self.begin_snapshot(now);
        } else if self.service.snapshot_at.is_none() && !self.service.is_restoring() && self.is_snapshot_due() {
            let last = self.service.backlog.as_ref().and_then(|backlog| backlog.last_slot());
            if self.protocol.keep_log_after(last) {
                self.service.snapshot_at = last;
            }
        }
    }

    #[inline]
    fn is_snapshot_due(&self) -> bool {
        let asked = self.wants_snapshot || self.protocol.wants_snapshot();
        // Only a snapshot releases the records in memory.
        let kept = if self.memory_log.is_some() { self.service.since } else { self.protocol.kept() };
        let since = self.service.since;
        let since_due = self.since_due();
        let has_outgrown_state = since_due.bytes >= SNAPSHOT_GROWTH * self.service.snapshot_bytes;
        let is_due =
            self.snapshots.is_due(since, kept) || self.min_snapshots.is_due(since_due, kept) && has_outgrown_state;
        (asked || is_due) && self.service.taking.is_none()
    }

    /// Returns the log since the last snapshot was due. Each replica notices that at the end of another turn. If it counted from there,
    /// the replicas' snapshots would drift apart over hours, and tail latency would depend on the length of the run.
    #[inline]
    fn since_due(&self) -> LogSize {
        let (since, overshoot) = (self.service.since, self.service.overshoot);
        LogSize { slots: since.slots + overshoot.slots, bytes: since.bytes + overshoot.bytes }
    }

    /// Returns the log since this snapshot was due, as if its slots had equal sizes. A replica that is far behind starts afresh.
    fn overshoot(&self) -> LogSize {
        let LogSize { slots, bytes } = self.since_due();
        let scaled =
            |count: u64, by: u64, of: u64| u64::try_from(u128::from(count) * u128::from(by) / u128::from(of.max(1)));
        let of_slots = scaled(self.min_snapshots.slots, bytes, slots).unwrap_or(u64::MAX);
        let due_bytes = of_slots.min(self.min_snapshots.bytes).max(SNAPSHOT_GROWTH * self.service.snapshot_bytes);
        match bytes.checked_sub(due_bytes).filter(|&late| late < due_bytes / 2) {
            Some(late) => LogSize { slots: scaled(late, slots, bytes).unwrap_or(0), bytes: late },
            None => LogSize::default(),
        }
    }

    /// Returns whether a snapshot is being taken, or deliveries wait.
    pub(super) fn has_steps(&self) -> bool {
        self.service.taking.is_some() || self.service.backlog.is_some()
    }

    /// Takes the next step of each.
    #[inline(never)]
    pub(super) fn take_steps(&mut self, now: Nanos) {
        if let Some(taking) = self.service.taking.take() {
            self.continue_snapshot(now, taking);
        }
        if self.service.backlog.is_some() {
            self.applier(now).1.work_off_backlog();
            // Under load, slots wait again after every flush.
            self.snapshot(now);
        }
    }

    #[cold]
    fn begin_snapshot(&mut self, now: Nanos) {
        // Fresh memory costs page faults. The protocol still holds the last snapshot, but not the one before it.
        let (mut bytes, capacity) = std::mem::take(&mut self.service.snapshot_buffers[0]);
        if !bytes.try_reclaim(capacity) {
            bytes = BytesMut::new();
        }
        let lost = Sessions::default();
        let sessions = if self.service.mutant.is(Mutant::R12b) { &lost } else { &self.service.sessions };
        sessions.encode(&mut bytes);
        let omitted = sessions.kept_results().map(|results| self.service.machine.omitted_in(results)).sum();
        (self.service.since, self.service.overshoot) = (LogSize::default(), self.overshoot());
        let slot = self.service.delivered;
        // A peer that waits for the snapshot needs the slots after it too.
        let is_for_peer = self.protocol.wants_snapshot();
        let keeps_log = !self.protocol.begin_snapshot(slot, &mut self.outbox) || is_for_peer;
        self.continue_snapshot(now, Taking { slot, bytes, omitted, keeps_log });
    }

    /// Takes one step, or all of them if the protocol cannot keep its log meanwhile.
    fn continue_snapshot(&mut self, now: Nanos, mut taking: Taking) {
        self.service.last_snapshot_turn = self.stats.turns;
        while self.service.machine.snapshot_step(&mut taking.bytes).is_pending() {
            if self.protocol.keep_log_after(taking.keeps_log.then_some(taking.slot)) {
                self.service.taking = Some(taking);
                return;
            }
        }
        self.stats.snapshots += 1;
        self.wants_snapshot = false;
        let (capacity, bytes) = (taking.bytes.capacity(), taking.bytes.split().freeze());
        self.service.snapshot_buffers[0] = (taking.bytes, capacity);
        self.service.snapshot_buffers.reverse();
        let body = padded(bytes, taking.omitted + self.service.machine.omitted_in_snapshot());
        self.service.snapshot_bytes = body.len() as u64;
        self.step(now, Input::Snapshot { slot: taking.slot, body: &body });
        self.protocol.keep_log_after(None);
    }
}
