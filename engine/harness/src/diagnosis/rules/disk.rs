//! Logs whose syncs reach no device.

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const FAST_SYNC: WarningKind = warning(
    "fast_sync",
    "the logs were in memory, or a sync was faster than any device, so some layer does not wait for the disk",
    "set storage.path to a disk, and check its write cache",
)
.told_last()
.raised_by(fast_sync);

fn fast_sync(Repetition { disk, .. }: &Repetition<'_>) -> Option<String> {
    let disk = (*disk)?;
    if disk.is_memory() {
        return Some(format!("the logs were on {}, which is memory: set storage.path to a disk", disk.file_system));
    }
    let p50_us = disk.syncs.value_at_quantile(0.5) as f64 / 1e3;
    disk.is_too_fast().then(|| {
        format!("a sync alone took {p50_us:.1} us, faster than any device: some layer does not wait for the disk")
    })
}
