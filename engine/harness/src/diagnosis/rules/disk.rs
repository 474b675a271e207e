//! Logs whose syncs reach no device.

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const MEMORY_DISK: WarningKind =
    warning("memory_disk", "the logs were in memory", "set storage.path to a disk").told_last().raised_by(memory_disk);

pub(crate) const FAST_SYNC: WarningKind = warning(
    "fast_sync",
    "a sync was faster than any device, so some layer does not wait for the disk",
    "check the disk's write cache",
)
.told_last()
.raised_by(fast_sync);

fn memory_disk(Repetition { disk, .. }: &Repetition<'_>) -> Option<String> {
    let file_system = &disk.filter(|disk| disk.is_memory())?.file_system;
    Some(format!("the logs were on {file_system}, which is memory: set storage.path to a disk"))
}

fn fast_sync(Repetition { disk, .. }: &Repetition<'_>) -> Option<String> {
    let p50_us = disk.filter(|disk| !disk.is_memory() && disk.is_too_fast())?.syncs.value_at_quantile(0.5) as f64 / 1e3;
    Some(format!("a sync alone took {p50_us:.1} us, faster than any device: some layer does not wait for the disk"))
}
