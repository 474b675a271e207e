//! A replica whose loop waits for each sync of its log, as etcd's does (`raftNode.start` in `etcdserver/raft.go`).
//!
//! A turn's frames leave, and then its records are synced. Until they are durable, the protocol still takes frames, as the
//! goroutine of etcd's Raft node does. But it is not flushed, no timer fires, and nothing is sent. The state
//! machine goes on with the slots that it was given before, as etcd's does in a goroutine of its own.
//!
//! etcd counts time in ticks of that loop, and Go's ticker keeps one tick for a receiver that is busy. So the protocol's clock
//! stops after one tick of a sync. A replica therefore never suspects its peers because of its own slow disk.
//!
//! A sync that stalls all replicas at once thus causes no election. Followers wait just as the leader does. Unlike
//! etcd, a replica also waits while it writes a snapshot, and serves no stale reads during a wait.

use std::time::Duration;

use quorumbench_protocols::{Lsn, Nanos, Outbox, Record, Transmit};

/// The sync that a replica waits for, and the output that waits with it.
#[derive(Debug)]
pub struct BlockingSyncs {
    tick_ns: u64,
    sync: Option<PendingSync>,
    /// The time that the protocol's clock has lost in all finished syncs.
    lost_ns: u64,
    transmits: Vec<Transmit>,
    records: Vec<Record>,
    release: Option<Lsn>,
}

#[derive(Clone, Copy, Debug)]
struct PendingSync {
    /// The node's last record in it; `None` if only other groups have any.
    last: Option<Lsn>,
    /// True until the records of the other groups on this core are durable too.
    awaits_others: bool,
    clock_stops_at: Nanos,
}

impl PendingSync {
    fn is_over(self, durable: Option<Lsn>) -> bool {
        durable >= self.last && !self.awaits_others
    }
}

impl BlockingSyncs {
    pub fn new(tick: Duration) -> Self {
        let tick_ns = tick.as_nanos() as u64;
        Self { tick_ns, sync: None, lost_ns: 0, transmits: Vec::new(), records: Vec::new(), release: None }
    }

    /// Begins to wait for the records up to `last`.
    pub(super) fn block(&mut self, now: Nanos, last: Lsn) {
        self.sync = Some(PendingSync { last: Some(last), awaits_others: false, clock_stops_at: now + self.tick_ns });
    }

    /// Begins to wait for a sync of all consensus groups on this core, which share one loop.
    pub fn await_others(&mut self, now: Nanos) {
        let without_records = PendingSync { last: None, awaits_others: true, clock_stops_at: now + self.tick_ns };
        self.sync.get_or_insert(without_records).awaits_others = true;
    }

    /// Notes the end of that sync.
    pub fn on_others_durable(&mut self) {
        self.sync.iter_mut().for_each(|sync| sync.awaits_others = false);
    }

    /// Takes the output of a turn during a sync.
    pub(super) fn hold(&mut self, out: &mut Outbox) {
        self.transmits.append(&mut out.transmits);
        self.records.append(&mut out.records);
        self.release = self.release.max(out.release.take());
    }

    /// Ends the wait if its records are `durable`, and returns the held output to `out`. Returns whether the replica may go on.
    pub(super) fn try_resume(&mut self, now: Nanos, durable: Option<Lsn>, out: &mut Outbox) -> bool {
        let Some(sync) = self.sync else { return true };
        if !sync.is_over(durable) {
            return false;
        }
        self.lost_ns = self.clock_lag_ns(now);
        self.sync = None;
        self.hold(out);
        std::mem::swap(&mut self.transmits, &mut out.transmits);
        std::mem::swap(&mut self.records, &mut out.records);
        out.release = self.release.take();
        true
    }

    /// Returns the time by which the protocol's clock is behind.
    pub(super) fn clock_lag_ns(&self, now: Nanos) -> u64 {
        self.lost_ns + self.sync.map_or(0, |sync| now.saturating_since(sync.clock_stops_at))
    }

    /// Returns the time of the next turn; `None` unless the replica waits.
    pub(super) fn deadline(&self, durable: Option<Lsn>) -> Option<Nanos> {
        self.sync.map(|sync| if sync.is_over(durable) { Nanos::ZERO } else { Nanos::NEVER })
    }
}
