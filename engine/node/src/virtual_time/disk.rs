//! Disk of a node in virtual time: it tells when written records are durable.
//!
//! With group commit, as in databases, only one sync runs at a time. Records written meanwhile wait and share the next one,
//! so a busy disk makes more records durable with each sync rather than syncing more often. Without it, syncs overlap.
//! On a busy disk with group commit, a record takes between one and two syncs to become durable.
//!
//! The simulator also keeps the records, for nodes that crash and restart (`journal`). Measured nodes never read them
//! again.

use std::collections::VecDeque;
use std::time::Duration;

use quorumbench_protocols::mutant::{Mutant, Switch};
use quorumbench_protocols::{Head, Lsn, Nanos, Prng, Record};

use super::fault::{Injected, SimFault};
use crate::settings::{SyncTimes, VirtualDisk};

mod journal;

pub use journal::Rotten;

/// Behaviour of a disk. Chances are in parts of 65,536.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskOptions {
    /// Minimum time from a write to the end of its sync.
    pub sync_min_ns: u64,
    /// Range of sync times above the minimum.
    pub sync_spread_ns: u64,
    /// Chance that a sync takes far longer.
    pub slow_chance: u16,
    /// Maximum extra time of such a sync.
    pub slow_ns: u64,
    /// True if syncs may complete out of order.
    pub any_order: bool,
    /// Chance that a sync fails.
    pub failure: u16,
    /// True if some records that were not synced may survive a crash.
    pub torn: bool,
}

#[derive(Debug)]
pub struct Disk {
    options: DiskOptions,
    /// The times of a disk with group commit, which add to those of the options.
    group_commit: Option<SyncTimes>,
    /// Bytes written a second; `None` for unlimited bandwidth.
    bandwidth: Option<usize>,
    /// Records that wait for the next sync; no bytes if there are none.
    waiting: Written,
    /// Syncs in progress, in the order in which they began: the last record of each, and whether it is complete.
    syncs: VecDeque<(Lsn, bool)>,
    /// Latest end of a sync so far.
    last_end: Nanos,
    /// End of a stall: no later write is durable before this time.
    stalled_until: Nanos,
    /// Last record of the longest durable prefix.
    durable: Lsn,
    /// Kept records, in order.
    records: Vec<Record>,
    /// The node's own snapshots whose bodies a crash would lose, and the release that waits for them.
    unstored: Vec<Lsn>,
    held_release: Lsn,
    /// True if a durable record no longer matches its checksum.
    rotten: bool,
    prng: Prng,
    mutant: Switch,
    pub injected: Injected,
}

/// Consecutive records.
#[derive(Clone, Copy, Debug, Default)]
pub struct Written {
    /// Position of the last record.
    last: Lsn,
    bytes: u64,
}

/// A sync that has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sync {
    /// Position of the last record that it makes durable.
    pub last: Lsn,
    pub ends: Nanos,
    /// The part of its time that its bytes take.
    pub writing_ns: u64,
    pub fails: bool,
}

impl Written {
    pub fn new(last: Lsn, bytes: u64) -> Self {
        Self { last, bytes }
    }

    /// Sums up a turn's records; `None` if there are none.
    #[inline]
    pub fn of(records: &[Record]) -> Option<Self> {
        let bytes = records.iter().map(|record| (Head::BYTES + record.body.len()) as u64).sum();
        records.last().map(|record| Self { last: record.lsn, bytes })
    }
}

impl Disk {
    /// Creates an empty disk whose syncs overlap. Their times and faults are drawn from `prng`.
    pub fn new(options: DiskOptions, prng: Prng) -> Self {
        Self {
            options,
            group_commit: None,
            bandwidth: None,
            waiting: Written::default(),
            syncs: VecDeque::new(),
            last_end: Nanos::ZERO,
            stalled_until: Nanos::ZERO,
            durable: Lsn::ZERO,
            records: Vec::new(),
            unstored: Vec::new(),
            held_release: Lsn::ZERO,
            rotten: false,
            prng,
            mutant: Switch::default(),
            injected: Injected::default(),
        }
    }

    /// Creates a disk with group commit. Each sync takes a time that is drawn from `prng`, and the time for its bytes.
    pub fn with_group_commit(VirtualDisk { sync, bandwidth }: VirtualDisk, prng: Prng) -> Self {
        Self { group_commit: Some(sync), bandwidth, ..Self::new(DiskOptions::default(), prng) }
    }

    /// Plants a bug in the disk.
    #[must_use]
    pub fn with_mutant(self, mutant: Switch) -> Self {
        Self { mutant, ..self }
    }

    /// Writes records, which wait for the next sync.
    pub fn write(&mut self, written: Written) {
        self.waiting = Written { last: written.last, bytes: self.waiting.bytes + written.bytes };
    }

    /// Begins a sync of all records that wait, unless there are none or group commit lets them wait.
    pub fn sync(&mut self, now: Nanos) -> Option<Sync> {
        if self.waiting.bytes == 0 || self.group_commit.is_some() && !self.syncs.is_empty() {
            return None;
        }
        let Written { last, bytes } = std::mem::take(&mut self.waiting);
        let options = &self.options;
        let draw = self.prng.next_u64();
        let seconds = self.bandwidth.map_or(0.0, |per_second| bytes as f64 / per_second as f64);
        let writing_ns = (seconds * 1e9) as u64;
        let share = (draw >> 32) as f64 / 2_f64.powi(32);
        let mut ends = now + options.sync_min_ns + writing_ns;
        ends += self.group_commit.as_ref().map_or(0, |times| times.quantile_ns(share));
        ends += self.prng.below(options.sync_spread_ns + 1);
        if (draw as u16) < options.slow_chance {
            self.injected[SimFault::SlowDisk] += 1;
            ends += self.prng.below(options.slow_ns + 1);
        }
        ends = ends.max(self.stalled_until);
        if !options.any_order {
            ends = ends.max(self.last_end);
        } else if ends < self.last_end {
            self.injected[SimFault::DiskOrder] += 1;
        }
        self.last_end = self.last_end.max(ends);
        self.syncs.push_back((last, false));
        Some(Sync { last, ends, writing_ns, fails: ((draw >> 16) as u16) < options.failure })
    }

    /// Completes the sync of the records up to `last`. Returns the last durable record if it has advanced.
    pub fn synced(&mut self, last: Lsn) -> Option<Lsn> {
        self.syncs.iter_mut().find(|sync| sync.0 == last)?.1 = true;
        let before = self.durable;
        while let Some(&(lsn, true)) = self.syncs.front() {
            self.durable = lsn;
            self.syncs.pop_front();
        }
        if self.mutant.is(Mutant::R5c) {
            return Some(last);
        }
        (self.durable > before).then_some(self.durable)
    }

    /// Sets the time that is added to all later syncs.
    pub fn slow_down(&mut self, time: Duration) {
        self.options.sync_min_ns = time.as_nanos() as u64;
    }

    /// Stalls the disk: later writes become durable only `nanos` after all earlier ones.
    pub fn stall(&mut self, now: Nanos, nanos: u64) {
        self.stalled_until = now.max(self.stalled_until).max(self.last_end) + nanos;
    }

    /// Ends the disk's faults: syncs complete in order and in their usual time, and do not fail.
    pub fn stop_faults(&mut self) {
        (self.options.failure, self.options.slow_chance, self.options.any_order) = (0, 0, false);
        self.stalled_until = Nanos::ZERO;
    }

    /// Returns whether everything written is durable.
    pub fn is_idle(&self) -> bool {
        self.syncs.is_empty() && self.waiting.bytes == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn any_time() -> DiskOptions {
        DiskOptions { sync_min_ns: 10, sync_spread_ns: 100, ..DiskOptions::default() }
    }

    fn of_100_ns(bandwidth: Option<usize>) -> Disk {
        let sync = SyncTimes::constant(Duration::from_nanos(100));
        Disk::with_group_commit(VirtualDisk { sync, bandwidth }, Prng::new(1))
    }

    /// Writes a thousand bytes, and returns the end of the sync that this begins.
    fn write(disk: &mut Disk, now: u64, last: u64) -> Option<Nanos> {
        disk.write(Written { last: Lsn(last), bytes: 1000 });
        disk.sync(Nanos(now)).map(|sync| sync.ends)
    }

    #[test]
    fn writes_during_a_sync_share_the_next() {
        let mut disk = of_100_ns(None);
        assert_eq!(write(&mut disk, 5, 1), Some(Nanos(105)));
        assert_eq!(write(&mut disk, 6, 2), None);
        assert_eq!(write(&mut disk, 104, 3), None);
        assert_eq!(disk.synced(Lsn(1)), Some(Lsn(1)));
        assert_eq!(disk.sync(Nanos(105)), Some(Sync { last: Lsn(3), ends: Nanos(205), writing_ns: 0, fails: false }));
        assert_eq!((disk.synced(Lsn(3)), disk.sync(Nanos(205))), (Some(Lsn(3)), None));
        assert_eq!(write(&mut disk, 400, 4), Some(Nanos(500)), "it was idle");
    }

    #[test]
    fn bytes_take_their_time() {
        let mut disk = of_100_ns(Some(1_000_000_000));
        assert_eq!(write(&mut disk, 0, 1), Some(Nanos(1100)));
        write(&mut disk, 1, 2);
        write(&mut disk, 2, 3);
        disk.synced(Lsn(1));
        disk.slow_down(Duration::from_nanos(50));
        assert_eq!(disk.sync(Nanos(1100)).map(|sync| sync.ends), Some(Nanos(1100 + 150 + 2000)));
    }

    #[test]
    fn syncs_in_any_order_report_a_durable_prefix() {
        let mut disk = Disk::new(DiskOptions { any_order: true, ..any_time() }, Prng::new(1));
        let ends: Vec<_> = (1..=4).map(|at| write(&mut disk, at, at)).collect();
        assert!(ends.windows(2).any(|pair| pair[0] > pair[1]), "out of order");
        let reported: Vec<_> = [2, 4, 1, 3].into_iter().map(|last| disk.synced(Lsn(last))).collect();
        assert_eq!(reported, [None, None, Some(Lsn(2)), Some(Lsn(4))]);
    }

    #[test]
    fn a_stalled_disk_delays_what_comes_and_not_what_came() {
        let mut disk = Disk::new(any_time(), Prng::new(1));
        let before = write(&mut disk, 1, 1);
        disk.stall(Nanos(1), 1_000_000);
        assert!(before < Some(Nanos(1_000_000)) && write(&mut disk, 1, 2) >= Some(Nanos(1_000_000)));
        disk.crash();
        assert!(write(&mut disk, 1, 3) < Some(Nanos(1_000_000)), "it works again after a crash");
    }
}
