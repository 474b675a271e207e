//! Measures the spread of a disk's syncs, and its bandwidth.

use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use hdrhistogram::Histogram;
use quorumbench_config::spec::{Point, SyncTimes, rounded};
use quorumbench_machines::host::disk::{self, Disk, Probed};
use quorumbench_node::measure::histogram;
use quorumbench_node::virtual_time::disk::{Disk as Model, Written};
use quorumbench_protocols::{Lsn, Nanos, Prng};

/// The measurements of a disk.
#[derive(Debug)]
pub(super) struct DiskCosts {
    pub(super) sync: SyncTimes,
    /// Bytes a second; `None` if large writes took no longer than small ones.
    pub(super) bandwidth: Option<u64>,
    /// The number of small syncs.
    pub(super) syncs: u64,
    /// The mean that these costs predict for further syncs of [`HELD_OUT_BYTES`], over the measured one.
    pub(super) ratio: f64,
}

const LARGE_BYTES: usize = 1 << 20;
pub(super) const HELD_OUT_BYTES: usize = 64 << 10;
const SIZES: [usize; 3] = [Disk::BLOCK, HELD_OUT_BYTES, LARGE_BYTES];

impl DiskCosts {
    /// Measures the disk of a folder; `None` if its syncs cannot be real.
    pub(super) fn of_folder(folder: &Path, interrupted: &AtomicBool) -> io::Result<Option<Self>> {
        let disk = Disk::probe(folder, false, 1)?;
        if disk.is_memory() || disk.is_too_fast() {
            return Ok(None);
        }
        let files =
            SIZES.map(|bytes| Probed::create(folder, false, bytes)).into_iter().collect::<io::Result<Vec<_>>>()?;
        let sync = |size: usize, count| {
            if interrupted.load(Ordering::Relaxed) {
                Err(io::Error::other("interrupted"))
            } else {
                files[size].sync(count)
            }
        };
        disk::with_awake_cores(|| Self::measure(sync, LIMIT_NS)).map(Some)
    }

    /// Measures the virtual disk of a point; `None` if it takes no time.
    pub(super) fn of_model(point: &Point) -> io::Result<Option<Self>> {
        let disk = point.disk_of(0);
        if disk.sync.is_zero() && disk.bandwidth.is_none() {
            return Ok(None);
        }
        let sync = |size: usize, count: usize| {
            let mut model = Model::with_group_commit(disk.clone(), Prng::new(count as u64));
            model.write(Written::new(Lsn(1), SIZES[size] as u64));
            Ok(model.sync(Nanos::ZERO).map_or(0, |sync| sync.ends.0))
        };
        Self::measure(sync, u64::MAX).map(Some)
    }

    /// Syncs each size for up to `limit_ns`. Large ones come last, because a disk that throttles them slows those after them.
    /// `sync` receives the index of the size, and the number of its syncs so far.
    fn measure(sync: impl Fn(usize, usize) -> io::Result<u64>, limit_ns: u64) -> io::Result<Self> {
        let mut times = SIZES.map(|_| histogram());
        for (size, times) in times.iter_mut().enumerate() {
            let mut spent_ns = 0;
            while spent_ns < limit_ns && times.len() < MAX_SYNCS {
                let ns = sync(size, times.len() as usize)?;
                times.saturating_record(ns);
                spent_ns += ns;
            }
        }
        let [small, held_out, large] = &times;
        let byte_ns = ((large.mean() - small.mean()) / (LARGE_BYTES - Disk::BLOCK) as f64).max(0.0);
        let sync = percentiles(small, (byte_ns * Disk::BLOCK as f64) as u64).map_err(io::Error::other)?;
        let mean_ns =
            (0..SHARES).map(|at| sync.quantile_ns((f64::from(at) + 0.5) / f64::from(SHARES)) as f64).sum::<f64>();
        let ratio = (mean_ns / f64::from(SHARES) + byte_ns * HELD_OUT_BYTES as f64) / held_out.mean();
        let bandwidth = (byte_ns > 0.0).then(|| rounded((1e9 / byte_ns) as u64));
        Ok(Self { sync, bandwidth, syncs: small.len(), ratio })
    }
}

/// Returns the percentiles that have ten syncs beyond them, without the time of the bytes, which virtual time adds.
fn percentiles(times: &Histogram<u64>, bytes_ns: u64) -> Result<SyncTimes, String> {
    let is_known = |percent: &f64| *percent <= 90.0 || (100.0 - percent) * times.len() as f64 >= 1000.0;
    let percents = [10.0, 50.0, 90.0, 99.0, 99.9].into_iter().filter(is_known);
    SyncTimes::measured(percents.map(|percent| (percent, times.value_at_percentile(percent).saturating_sub(bytes_ns))))
}

const LIMIT_NS: u64 = 2_000_000_000;
const MAX_SYNCS: u64 = 20_000;
/// Steps in which the mean of a distribution is summed up.
const SHARES: u32 = 10_000;
