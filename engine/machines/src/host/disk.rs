//! Sync times of the disk for logs, measured while the machine is idle.
//!
//! A commit cannot be faster than the sync that it waits for, so each result with synced logs also has the disk's own
//! sync times, measured just before the run.

use std::fs::{self, File, OpenOptions};
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Barrier};
use std::thread;
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use quorumbench_node::measure::histogram;
use quorumbench_node::replica::wal::open_to_write;
use quorumbench_transports::storage::AlignedBuffer;
use rustix::io::ReadWriteFlags;
use serde::{Deserialize, Serialize};

use crate::host;

/// Properties of the disk that a folder is on.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Disk {
    /// Name of the file system, or its magic number in hexadecimal if it is unknown.
    pub file_system: String,
    /// Nanoseconds for a write of [`Disk::BLOCK`] bytes and its sync, one at a time, while no core sleeps.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub syncs: Histogram<u64>,
    /// The same while cores may sleep: a sleeping core notices the disk's answer late.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub idle: Histogram<u64>,
    /// The same for simultaneous syncs, one file for each log on this disk.
    #[serde(with = "quorumbench_node::measure::v2")]
    pub together: Histogram<u64>,
}

impl Disk {
    /// Size of each write in bytes.
    pub const BLOCK: usize = 4096;

    /// Measures the disk of `folder`, where `logs` logs will be, for a second at most. Creates the folder if it is
    /// missing, and removes the files it wrote.
    ///
    /// All blocks are written before, as in a log, so that a sync writes only data and no metadata.
    ///
    /// # Errors
    /// An I/O error if the folder cannot be written to, is full, or does not support `O_DIRECT`.
    pub fn probe(folder: &Path, direct: bool, logs: usize) -> io::Result<Self> {
        fs::create_dir_all(folder)?;
        let files = (0..logs).map(|_| Probed::create(folder, direct, Self::BLOCK)).collect::<io::Result<Vec<_>>>()?;
        let (mut syncs, mut idle) = (histogram(), histogram());
        // Both measurements alternate, because a disk's speed changes over time.
        for _ in 0..TURNS {
            if let Some(file) = files.first() {
                with_awake_cores(|| one_after_the_other(file, PROBE / TURNS, &mut syncs))?;
                one_after_the_other(file, IDLE_PROBE / TURNS, &mut idle)?;
            }
        }
        let together = match files.len() {
            0 | 1 => syncs.clone(),
            all => with_awake_cores(|| at_once(&files, (syncs.len() as usize / all).clamp(MIN_SYNCS, MAX_SYNCS)))?,
        };
        Ok(Self { file_system: file_system(folder)?, syncs, idle, together })
    }

    /// Returns true if the file system is in memory.
    pub fn is_memory(&self) -> bool {
        ["tmpfs", "ramfs"].contains(&self.file_system.as_str())
    }

    /// Returns true if idle cores wake up so late that it lengthens syncs noticeably.
    pub(crate) fn wakes_cores_late(&self) -> bool {
        let [awake, idle] = [&self.syncs, &self.idle].map(|times| times.value_at_quantile(0.5));
        idle > awake + awake / 2 && idle > awake + LATE_NS
    }

    /// Returns true if syncs are faster than any device: then some layer confirms them without syncing.
    pub fn is_too_fast(&self) -> bool {
        self.syncs.value_at_quantile(0.5) < TOO_FAST_NS
    }
}

/// Median below which a sync cannot be real. The fastest devices, on a bus and behind a file system, need about 10 us
/// for a write and its sync (Optane, or a drive whose capacitors let it ignore the flush).
const TOO_FAST_NS: u64 = 5_000;

/// Shortest wake-up that counts as late.
const LATE_NS: u64 = 20_000;

/// Blocks in a probe's file, overwritten in turn: as many as a log writes before it needs new ones.
const BLOCKS: u64 = 64;
const MAX_SYNCS: usize = 1000;
const MIN_SYNCS: usize = 16;
const PROBE: Duration = Duration::from_millis(400);
const IDLE_PROBE: Duration = Duration::from_millis(100);
const TURNS: u32 = 4;

/// Runs `work` while threads keep all cores of this process awake. They yield to any other at once.
pub fn with_awake_cores<T>(work: impl FnOnce() -> T) -> T {
    thread::scope(|scope| {
        let working = Arc::new(());
        for _ in 0..host::cores() {
            let working = Arc::downgrade(&working);
            scope.spawn(move || {
                while working.strong_count() > 0 {
                    thread::yield_now();
                }
            });
        }
        work()
    })
}

/// Preallocated file whose blocks are overwritten in turn.
pub struct Probed {
    path: PathBuf,
    file: File,
    block: AlignedBuffer,
    /// True if writes bypass the page cache.
    direct: bool,
}

impl Probed {
    /// Creates a file in `folder` with blocks of so many bytes.
    pub fn create(folder: &Path, direct: bool, block_bytes: usize) -> io::Result<Self> {
        let path = folder.join(format!("probe-{}", host::random_name()));
        let buffered = OpenOptions::new().write(true).create_new(true).open(&path)?;
        let mut block = AlignedBuffer::default();
        block.extend_from_slice(&vec![1; block_bytes]);
        let mut probed = Self { path, file: buffered, block, direct };
        probed.file.write_all_at(&vec![0; BLOCKS as usize * block_bytes], 0)?;
        probed.file.sync_all()?;
        if direct {
            probed.file = open_to_write(&probed.path, true)?;
        }
        Ok(probed)
    }

    /// Makes the `count`th block durable as logs do, and returns the nanoseconds it took.
    pub fn sync(&self, count: usize) -> io::Result<u64> {
        let offset = count as u64 % BLOCKS * self.block.len() as u64;
        let begin = Instant::now();
        if self.direct {
            let took = rustix::io::pwritev2(&self.file, &[IoSlice::new(&self.block)], offset, ReadWriteFlags::DSYNC)?;
            if took < self.block.len() {
                return Err(io::ErrorKind::WriteZero.into());
            }
        } else {
            self.file.write_all_at(&self.block, offset)?;
            self.file.sync_data()?;
        }
        Ok(begin.elapsed().as_nanos() as u64)
    }
}

impl Drop for Probed {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.path);
    }
}

/// Writes and syncs until `limit` has passed, with a minimum number of syncs, and records their durations in `times`.
fn one_after_the_other(probed: &Probed, limit: Duration, times: &mut Histogram<u64>) -> io::Result<()> {
    let begin = Instant::now();
    for count in 0..MAX_SYNCS / TURNS as usize {
        if count >= MIN_SYNCS / TURNS as usize && begin.elapsed() > limit {
            break;
        }
        times.saturating_record(probed.sync(count)?);
    }
    Ok(())
}

/// Syncs all files at the same moment, `rounds` times, and returns the durations.
fn at_once(all: &[Probed], rounds: usize) -> io::Result<Histogram<u64>> {
    let ready = Barrier::new(all.len());
    let rounds_of = |probed: &Probed| {
        let mut times: io::Result<_> = Ok(histogram());
        for count in 0..rounds {
            // A thread whose disk has failed must still reach the barrier.
            ready.wait();
            times = times.and_then(|mut times| {
                times.saturating_record(probed.sync(count)?);
                Ok(times)
            });
        }
        times
    };
    thread::scope(|scope| {
        let each: Vec<_> = all.iter().map(|probed| scope.spawn(|| rounds_of(probed))).collect();
        let mut times = histogram();
        for one in each {
            let one = one.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
            times.add(one).map_err(io::Error::other)?;
        }
        Ok(times)
    })
}

/// Magic numbers of file systems, as `statfs(2)` returns them.
const FILE_SYSTEMS: [(u64, &str); 11] = [
    (0xEF53, "ext4"),
    (0x5846_5342, "xfs"),
    (0x9123_683E, "btrfs"),
    (0x0102_1994, "tmpfs"),
    (0x8584_58F6, "ramfs"),
    (0x794C_7630, "overlay"),
    (0x2FC1_2FC1, "zfs"),
    (0xF2F5_2010, "f2fs"),
    (0xCA45_1A4E, "bcachefs"),
    (0x6969, "nfs"),
    (0x6573_5546, "fuse"),
];

/// Returns the name of the file system of an existing folder.
pub fn file_system(folder: &Path) -> io::Result<String> {
    let number = rustix::fs::statfs(folder)?.f_type.cast_unsigned();
    let known = FILE_SYSTEMS.iter().find(|(each, _)| *each == number);
    Ok(known.map_or_else(|| format!("{number:#x}"), |(_, name)| (*name).into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_says_what_it_found_and_leaves_nothing() {
        let folder = tempfile::tempdir().expect("a folder");
        let logs = folder.path().join("logs");
        let disk = Disk::probe(&logs, false, 3).expect("it can be written to");
        assert!(!disk.file_system.is_empty());
        assert!(disk.syncs.len() >= MIN_SYNCS as u64);
        assert!(disk.together.len() >= 3 * MIN_SYNCS as u64 && disk.together.len().is_multiple_of(3));
        assert!(disk.idle.len() >= MIN_SYNCS as u64);
        assert_eq!(fs::read_dir(&logs).expect("it was made").count(), 0);
    }

    #[test]
    fn memory_is_no_disk() {
        let disk = Disk::probe(Path::new("/dev/shm"), false, 1).expect("every Linux has it");
        assert_eq!(disk.file_system, "tmpfs");
        assert!(disk.is_memory());
    }

    #[test]
    fn a_folder_that_cannot_be_is_an_error() {
        assert!(Disk::probe(Path::new("/proc/nowhere"), false, 1).is_err());
    }

    /// Returns a disk whose syncs take `awake` nanoseconds, and `idle` while cores may sleep.
    fn with(awake: u64, idle: u64) -> Disk {
        let of = |ns| {
            let mut times = histogram();
            times.saturating_record(ns);
            times
        };
        Disk { file_system: "ext4".into(), syncs: of(awake), idle: of(idle), together: of(awake) }
    }

    #[test]
    fn a_core_that_wakes_up_late_is_noticed() {
        assert!(with(162_000, 3_998_000).wakes_cores_late());
        assert!(!with(162_000, 200_000).wakes_cores_late());
        assert!(!with(10_000, 25_000).wakes_cores_late(), "that is a wake-up, and no late one");
    }
}
