//! A replica's log on disk, on the replica's thread. The replica's transport carries out the writes and reports their
//! completion.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use quorumbench_config::spec::{self, Point};
use quorumbench_machines::host::{self, scratch};
use quorumbench_machines::process::foreign::Sweeper;
use quorumbench_node::measure::Window;
use quorumbench_node::replica::wal::{Identity, Options, Recovered, Wal, WalDurability};
use quorumbench_protocols::{Nanos, NodeId};
use quorumbench_transports::storage::{FileWrite, FileWritten};
use quorumbench_transports::{Clock, Counters, Transport};

use super::footprint::LogRoom;
use super::replica::Replica;
use crate::cluster::reports::control::{Control, LOOK_NS};
use crate::cluster::reports::stalls::PendingRecords;

/// A replica's log. Records appended in a turn are on their way to the disk before the thread waits again, unless they
/// linger to fill a batch.
pub struct Log {
    wal: Wal,
    /// Buffer, reused each turn.
    writes: Vec<FileWrite>,
    written: Vec<FileWritten>,
    /// Number of unfinished writes.
    under_way: usize,
    /// Finished writes that are reported only at the given time, to imitate a slower disk.
    held: VecDeque<(Nanos, FileWritten)>,
    extra_ns: u64,
    /// Durations of writes in the measured window since the last [`take_times`](Self::take_times), in nanoseconds.
    times: Vec<u64>,
}

/// Options of a replica's log, and the identity of its owner.
#[derive(Clone, Debug)]
pub(crate) struct LogPlace {
    options: Options,
    identity: Identity,
}

impl LogPlace {
    /// Returns the place of replica `id`'s log in run `run`; `None` where nothing is written to a disk.
    pub(crate) fn of(point: &Point, run: u64, id: NodeId, snapshot_kind: impl Fn() -> Option<u8>) -> Option<Self> {
        let storage = &point.storage;
        let durability = match storage.durability {
            spec::Durability::None => return None,
            spec::Durability::PageCache => WalDurability::PageCache,
            spec::Durability::Fsync => WalDurability::Fsync,
        };
        let options = Options {
            dir: folder(point, run).join(format!("replica-{}", id.0)),
            durability,
            direct: storage.direct,
            linger: storage.linger,
            max_batch: storage.max_batch,
            segment_bytes: storage.segment,
            in_flight: storage.in_flight,
        };
        let protocol = Identity::protocol(point.cluster.protocol.name());
        let identity = Identity { run, node: id, group: 0, protocol, snapshot_kind: snapshot_kind() };
        Some(Self { options, identity })
    }

    /// Removes the files of a replica that died before its log was complete. It has promised nothing yet.
    pub(crate) fn clear(&self) -> io::Result<()> {
        match fs::remove_dir_all(&self.options.dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Creates an empty log, with the segments that the load will need.
    pub(crate) fn create(self, room: LogRoom, control: &Control) -> io::Result<Log> {
        let segments = room.bytes.div_ceil(self.options.segment_bytes as u64).min(MAX_PREPARED_SEGMENTS);
        let clock = control.clock();
        // In its own time, the load cannot write more bytes than the zeros have.
        let until = (clock.now() + room.load_ns).min(Nanos(MAX_PREPARING_NS));
        let mut wants_more = |spares| 1 + (spares as u64) < segments && clock.now() < until && !control.stopped();
        Ok(Log::new(Wal::create_with_spares(self.options, self.identity, &mut wants_more)?))
    }

    /// Opens the log that the replica left, after an orderly stop or a crash, and returns its contents too.
    pub(crate) fn open(self) -> io::Result<(Log, Recovered)> {
        let (wal, recovered) = Wal::open(self.options, self.identity)?;
        Ok((Log::new(wal), recovered))
    }
}

/// The most segments that are filled with zeros before the load, so that a short run measures a log in steady use.
/// With the default size, these last until the first snapshot frees some. Further segments are only allocated, as
/// etcd's are, and their syncs can take 50 % longer.
const MAX_PREPARED_SEGMENTS: u64 = 6;
/// The time from a point's start after which no further segment is filled. The conductor waits three times as long.
const MAX_PREPARING_NS: u64 = 5_000_000_000;

/// Returns the folder of a run's logs.
pub fn folder(point: &Point, run: u64) -> PathBuf {
    let path = point.storage.path.as_deref().unwrap_or(Path::new("."));
    host::at_home(path).join(format!("run-{run:016x}"))
}

/// Folder of a run's logs, removed when the run is over, however it ends.
#[derive(Debug)]
pub(crate) struct LogFolder {
    pub(crate) path: PathBuf,
    /// Removes the folder if the run is killed. `None` in a program that cannot start one.
    _sweeper: Option<Sweeper>,
}

impl LogFolder {
    /// Creates the folder of run `run`; `None` where nothing is written to a disk, or can be. The replicas report the latter.
    pub(crate) fn of(point: &Point, run: u64) -> Option<Self> {
        (point.storage.durability != spec::Durability::None).then(|| Self::create(folder(point, run)).ok())?
    }

    /// Creates a folder, whose name must be new.
    pub(crate) fn create(path: PathBuf) -> io::Result<Self> {
        scratch::create(&path)?;
        Ok(Self { _sweeper: Sweeper::start(&path, 0).ok(), path })
    }
}

impl Drop for LogFolder {
    /// Ignores files that cannot be removed: the run is over, and its results are safe.
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

impl Log {
    fn new(wal: Wal) -> Self {
        Self {
            wal,
            writes: Vec::new(),
            written: Vec::new(),
            under_way: 0,
            held: VecDeque::new(),
            extra_ns: 0,
            times: Vec::new(),
        }
    }

    /// Counts the bytes written without the transport: zeros that prepare segments, and snapshots.
    pub fn counters(&self) -> Counters {
        Counters { file_bytes: self.wal.stats().prepared_bytes, ..Counters::default() }
    }

    /// Returns when the log next needs a turn, if nothing else happens.
    pub fn deadline(&self) -> Nanos {
        self.held.front().map_or(Nanos::NEVER, |&(due, _)| due).min(self.wal.deadline())
    }

    /// Returns `None` if all records are durable, or a fault slows the disk down.
    pub fn pending(&self) -> Option<PendingRecords> {
        let is_pending = self.wal.has_pending() && self.extra_ns == 0;
        is_pending.then(|| PendingRecords { durable: self.wal.durable(), has_snapshot: self.wal.is_writing_snapshot() })
    }

    /// Makes every write take `extra` longer from now on; zero ends the fault.
    pub fn slow_down(&mut self, extra: Duration) {
        self.extra_ns = extra.as_nanos() as u64;
    }

    /// Tells the replica what has become durable.
    pub fn take(
        &mut self,
        now: Nanos,
        window: Option<Window>,
        transport: &mut dyn Transport,
        replica: &mut dyn Replica,
    ) -> io::Result<()> {
        self.collect(transport);
        self.hold(now);
        for written in self.written.drain(..) {
            if window.is_some_and(|window| window.contains(now))
                && let Some(took_ns) = self.wal.under_way_for(now, written.id)
            {
                self.times.push(took_ns);
            }
            if let Some(lsn) = self.wal.written(now, written)? {
                replica.durable(lsn);
            }
        }
        Ok(())
    }

    /// Appends the replica's records of the last turn, and starts the writes that are due.
    pub fn give(&mut self, now: Nanos, transport: &mut dyn Transport, replica: &mut dyn Replica) -> io::Result<()> {
        self.wal.append(now, replica.records())?;
        if let Some(before) = replica.take_release() {
            self.wal.release(before);
        }
        if let Some(lsn) = self.wal.submit(now, &mut self.writes)? {
            replica.durable(lsn);
        }
        for write in self.writes.drain(..) {
            transport.write_file(write)?;
            self.under_way += 1;
        }
        Ok(())
    }

    /// Waits for the unfinished writes of a replica that has ended while its transport lives on. Otherwise its successor
    /// would take their completions for its own.
    pub fn leave(&mut self, clock: Clock, transport: &mut dyn Transport) -> io::Result<()> {
        let mut unheard = Vec::new();
        while self.under_way > 0 {
            transport.recv(clock.now() + LOOK_NS, &mut unheard)?;
            unheard.clear();
            self.collect(transport);
            self.written.clear();
        }
        Ok(())
    }

    /// Delays finished writes while the disk is slowed down, and leaves in `written` those that are due.
    fn hold(&mut self, now: Nanos) {
        if self.extra_ns == 0 && self.held.is_empty() {
            return;
        }
        let due = now + self.extra_ns;
        self.held.extend(self.written.drain(..).map(|written| (due, written)));
        let is_due = |(due, _): &(Nanos, FileWritten)| self.extra_ns == 0 || *due <= now;
        let count = self.held.iter().take_while(|held| is_due(held)).count();
        self.written.extend(self.held.drain(..count).map(|(_, written)| written));
    }

    fn collect(&mut self, transport: &mut dyn Transport) {
        transport.written(&mut self.written);
        self.under_way -= self.written.len();
    }

    /// Takes the durations of writes in the measured window since the last call, in nanoseconds.
    pub(crate) fn take_times(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.times)
    }
}
