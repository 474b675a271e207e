//! Finds the times at which a replica's state machine, a snapshot, its log or its protocol held it up, and long turns of clients.
//!
//! In a simulation, only writing a snapshot causes a stall, and only with `cost.disk_bandwidth`.

use quorumbench_node::measure::Window;
use quorumbench_node::replica::node::TurnWork;
use quorumbench_protocols::{Lsn, Nanos};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::control::LOOK_NS;

/// The stalls of one cause in the window: turns, or waits for the disk, of 5 ms or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Stall {
    pub cause: StallCause,
    /// The length of the longest.
    pub longest_ns: u64,
    /// The node that had the longest. Clients count from 0 too.
    pub replica: u32,
    /// The beginning of the longest, from the start of the window.
    pub at_ns: i64,
    /// Commands that the state machine applied or read in the longest; 0 in a wait for the disk.
    pub commands: u64,
    /// The number of stalls, on all nodes.
    pub count: u64,
}

/// The cause of a stall.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum StallCause {
    /// A turn applied commands to the state machine.
    Machine,
    /// A turn took or restored a snapshot, or a part of one.
    Snapshot,
    /// No record became durable while a snapshot was written.
    SnapshotWrite,
    /// No record became durable, or a turn prepared the writes of the log.
    Log,
    /// A turn did none of these, and took 20 ms or more with its sending.
    Protocol,
    /// A client's turn took as long.
    Client,
}

impl StallCause {
    /// Returns the code of the warning about such a stall.
    pub const fn code(self) -> &'static str {
        match self {
            Self::Machine => "machine_stall",
            Self::Snapshot | Self::SnapshotWrite => "snapshot_stall",
            Self::Log => "log_stall",
            Self::Protocol | Self::Client => "protocol_stall",
        }
    }

    /// Returns the longest of the stalls that have the same warning as this cause.
    pub(crate) fn longest_of(self, stalls: impl IntoIterator<Item = Stall>) -> Option<Stall> {
        stalls.into_iter().filter(|stall| stall.cause.code() == self.code()).max_by_key(|stall| stall.longest_ns)
    }
}

/// The stalls of one or more replicas, with one entry for each cause that occurred.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Stalls(pub(crate) Vec<Stall>);

impl Stalls {
    pub fn add(&mut self, stall: Stall) {
        let Some(known) = self.0.iter_mut().find(|known| known.cause == stall.cause) else {
            return self.0.push(stall);
        };
        let longest = if stall.longest_ns > known.longest_ns { stall } else { *known };
        *known = Stall { count: known.count + stall.count, ..longest };
    }
}

impl<'a> FromIterator<&'a Self> for Stalls {
    fn from_iter<I: IntoIterator<Item = &'a Self>>(all: I) -> Self {
        let mut sum = Self::default();
        all.into_iter().flat_map(|stalls| &stalls.0).for_each(|&stall| sum.add(stall));
        sum
    }
}

/// A finished turn of a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Turn {
    pub began: Nanos,
    /// The time at which the replica had done its part, and its log's part began.
    pub applied: Nanos,
    pub ended: Nanos,
    /// `None` unless the log has records to write, to a disk that no fault slows down.
    pub pending: Option<PendingRecords>,
}

/// The state of a log whose last records are not durable.
#[derive(Clone, Copy, Debug)]
pub struct PendingRecords {
    pub(crate) durable: Lsn,
    pub(crate) has_snapshot: bool,
}

/// Watches the turns of one replica, on its thread.
///
/// A thread that loses its core has long turns and long waits too. So a turn counts only if the thread ran for half of it, and a
/// wait only if the thread ran in its course and found it unfinished.
#[derive(Debug)]
pub(crate) struct StallWatch {
    replica: u32,
    /// The time that records wait on purpose.
    linger_ns: u64,
    /// A recent time, and the thread's CPU time then.
    reading: (Nanos, u64),
    wait: Option<DiskWait>,
    /// The beginning of the last turn that was a stall before its sending.
    named: Nanos,
}

#[derive(Debug)]
struct DiskWait {
    began: Nanos,
    /// The last turn that found it unfinished.
    seen: Nanos,
    pending: PendingRecords,
}

impl StallWatch {
    pub(crate) fn new(replica: u32, linger_ns: u64) -> Self {
        Self { replica, linger_ns, reading: (Nanos::ZERO, 0), wait: None, named: Nanos::NEVER }
    }

    /// Notes the beginning of a turn. `cpu_ns` takes a system call, and is rarely used.
    #[inline]
    pub(crate) fn begin(&mut self, now: Nanos, cpu_ns: impl Fn() -> u64) {
        if now >= self.reading.0 + MAX_READING_AGE_NS {
            self.reading = (now, cpu_ns());
        }
    }

    /// Adds a turn to `stalls` if it was one, and so a wait for the disk that it ended.
    #[inline]
    pub(crate) fn end(
        &mut self,
        turn: Turn,
        window: Window,
        work: impl Fn() -> TurnWork,
        cpu_ns: impl Fn() -> u64,
        stalls: &mut Stalls,
    ) {
        let replica = self.replica;
        let mut add = |cause, began: Nanos, ended: Nanos, commands| {
            let at_ns = began.0.cast_signed() - window.from.0.cast_signed();
            if ended > window.from && began < window.until {
                stalls.add(Stall {
                    cause,
                    longest_ns: ended.saturating_since(began),
                    replica,
                    at_ns,
                    commands,
                    count: 1,
                });
            }
        };
        if turn.ended >= turn.began + MIN_STALL_NS
            && self.has_run(turn, cpu_ns())
            && let Some((cause, commands)) = cause_of(turn, work())
        {
            add(cause, turn.began, turn.ended, commands);
            self.named = turn.began;
        }
        if let Some(wait) = self.follow_disk(turn, window) {
            add(
                if wait.pending.has_snapshot { StallCause::SnapshotWrite } else { StallCause::Log },
                wait.began,
                turn.began,
                0,
            );
        }
    }

    /// Adds a turn to `stalls` if it was long with its sending, although its parts were not.
    #[inline]
    pub(crate) fn sent(
        &self,
        turn: Turn,
        cause: StallCause,
        window: Window,
        cpu_ns: impl Fn() -> u64,
        stalls: &mut Stalls,
    ) {
        let longest_ns = turn.ended.saturating_since(turn.began);
        if longest_ns >= MIN_PROTOCOL_STALL_NS
            && turn.began != self.named
            && window.overlap_ns(turn.began, turn.ended) > 0
            && self.has_run(turn, cpu_ns())
        {
            let at_ns = turn.began.0.cast_signed() - window.from.0.cast_signed();
            stalls.add(Stall { cause, longest_ns, replica: self.replica, at_ns, commands: 0, count: 1 });
        }
    }

    /// Returns the time of a turn that tells a slow disk from a thread without a core.
    pub(crate) fn deadline(&self) -> Nanos {
        self.wait.as_ref().filter(|wait| !wait.is_stall()).map_or(Nanos::NEVER, |wait| wait.began + MIN_STALL_NS)
    }

    fn has_run(&self, turn: Turn, cpu_ns: u64) -> bool {
        let (read_at, read_cpu_ns) = self.reading;
        let min_cpu_ns = cpu_ns.saturating_sub(read_cpu_ns + turn.began.saturating_since(read_at));
        2 * min_cpu_ns >= turn.ended.saturating_since(turn.began)
    }

    /// Returns the wait that a turn has ended, if it was a stall. The end of the window ends a wait too.
    fn follow_disk(&mut self, turn: Turn, window: Window) -> Option<DiskWait> {
        // A running replica takes a turn at least once in that time.
        self.wait.take_if(|wait| turn.began > wait.seen + 2 * LOOK_NS);
        let pending = turn.pending.filter(|_| turn.began < window.until);
        let ended = self.wait.take_if(|wait| pending.is_none_or(|pending| pending.durable > wait.pending.durable));
        if let Some(pending) = pending {
            let first = DiskWait { began: turn.ended + self.linger_ns, seen: turn.began, pending };
            let wait = self.wait.get_or_insert(first);
            wait.seen = turn.began;
            wait.pending.has_snapshot |= pending.has_snapshot;
        }
        ended.filter(DiskWait::is_stall)
    }
}

impl DiskWait {
    fn is_stall(&self) -> bool {
        self.seen >= self.began + MIN_STALL_NS
    }
}

/// Returns the cause of a long turn with its commands; `None` if it is too short to be blamed on the protocol.
fn cause_of(turn: Turn, work: TurnWork) -> Option<(StallCause, u64)> {
    let is_log = turn.ended.saturating_since(turn.applied) > turn.applied.saturating_since(turn.began);
    let cause = match (work.has_snapshot, is_log) {
        (true, _) => StallCause::Snapshot,
        (false, true) => StallCause::Log,
        (false, false) if work.commands > 0 => StallCause::Machine,
        (false, false) if turn.ended >= turn.began + MIN_PROTOCOL_STALL_NS => StallCause::Protocol,
        (false, false) => return None,
    };
    Some((cause, work.commands))
}

/// The shortest stall. It exceeds the kernel's tick, so that a deadline for it programs no timer.
pub(crate) const MIN_STALL_NS: u64 = 5_000_000;
/// The same for a turn of the protocol alone, which may take a whole window of batches.
const MIN_PROTOCOL_STALL_NS: u64 = 20_000_000;
const MAX_READING_AGE_NS: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const WINDOW: Window = Window { from: Nanos(100 * MS), until: Nanos(1000 * MS) };

    /// Returns the causes and milliseconds of the stalls in a turn from 200 to 210 ms.
    fn in_turn(applied_ms: u64, cpu_ms: u64, commands: u64, has_snapshot: bool) -> Vec<(StallCause, u64)> {
        let (mut watch, mut stalls) = (StallWatch::new(1, 0), Stalls::default());
        let turn =
            Turn { began: Nanos(200 * MS), applied: Nanos(applied_ms * MS), ended: Nanos(210 * MS), pending: None };
        watch.begin(turn.began, || 50 * MS);
        let work = TurnWork { began: turn.began, commands, has_snapshot };
        watch.end(turn, WINDOW, || work, || (50 + cpu_ms) * MS, &mut stalls);
        stalls.0.iter().map(|stall| (stall.cause, stall.longest_ns / MS)).collect()
    }

    /// Returns the stalls in short turns, each with its millisecond and the last durable record while others are pending.
    fn in_waits(turns: &[(u64, Option<u64>)], has_snapshot: bool) -> Vec<Stall> {
        let (mut watch, mut stalls) = (StallWatch::new(1, 0), Stalls::default());
        for &(ms, durable) in turns {
            let pending = durable.map(|durable| PendingRecords { durable: Lsn(durable), has_snapshot });
            let turn = Turn { began: Nanos(ms * MS), applied: Nanos(ms * MS), ended: Nanos(ms * MS), pending };
            watch.end(turn, WINDOW, TurnWork::default, || 0, &mut stalls);
        }
        stalls.0
    }

    #[test]
    fn a_long_turn_is_blamed_on_its_work() {
        assert_eq!(in_turn(210, 9, 64, false), [(StallCause::Machine, 10)]);
        assert_eq!(in_turn(210, 9, 64, true), [(StallCause::Snapshot, 10)]);
        assert_eq!(in_turn(202, 9, 64, false), [(StallCause::Log, 10)]);
        assert_eq!(in_turn(210, 9, 0, false), []);
    }

    #[test]
    fn any_other_turn_of_20_ms_is_blamed_on_the_protocol() {
        let turn = Turn { began: Nanos::ZERO, applied: Nanos(20 * MS), ended: Nanos(20 * MS), pending: None };
        assert_eq!(cause_of(turn, TurnWork::default()), Some((StallCause::Protocol, 0)));
    }

    #[test]
    fn a_turn_that_is_long_with_its_sending_is_a_stall_if_the_thread_ran() {
        for (ended_ms, cpu_ms, count) in [(230, 25, 1), (230, 5, 0), (215, 15, 0)] {
            let (mut watch, mut stalls) = (StallWatch::new(1, 0), Stalls::default());
            let began = Nanos(200 * MS);
            watch.begin(began, || 0);
            let turn = Turn { began, applied: began, ended: Nanos(ended_ms * MS), pending: None };
            watch.sent(turn, StallCause::Client, WINDOW, || cpu_ms * MS, &mut stalls);
            assert_eq!(stalls.0.iter().filter(|stall| stall.longest_ns == 30 * MS).count(), count);
        }
    }

    #[test]
    fn a_thread_without_a_core_has_no_stall() {
        assert_eq!(in_turn(210, 4, 64, true), []);
        assert_eq!(in_waits(&[(200, Some(1)), (230, None)], false), [], "no turn saw the wait");
        assert_eq!(in_waits(&[(200, Some(1)), (205, Some(1)), (500, None)], false), [], "it was paused");
    }

    #[test]
    fn a_wait_for_the_disk_lasts_until_a_record_is_durable() {
        let turns = [(200, Some(1)), (205, Some(1)), (212, Some(2)), (217, Some(2)), (230, Some(2)), (242, None)];
        let at_ns = (112 * MS).cast_signed();
        let stall = Stall { cause: StallCause::Log, longest_ns: 30 * MS, replica: 1, at_ns, commands: 0, count: 2 };
        assert_eq!(in_waits(&turns, false), [stall]);
        assert_eq!(in_waits(&turns, true), [Stall { cause: StallCause::SnapshotWrite, ..stall }]);
    }

    #[test]
    fn only_stalls_that_reach_into_the_window_count() {
        assert_eq!(in_waits(&[(50, Some(1)), (55, Some(1)), (70, None)], false), []);
        let unfinished = in_waits(&[(980, Some(1)), (985, Some(1)), (1000, Some(1)), (1020, Some(1))], false);
        assert_eq!((unfinished[0].longest_ns, unfinished[0].count), (20 * MS, 1));
    }
}
