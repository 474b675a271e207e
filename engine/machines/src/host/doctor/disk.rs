//! Checks of the disk for logs.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use quorumbench_config::text::time_text;

use super::{Finding, Touches};
use crate::host::disk::{Disk, file_system};
use crate::host::{Root, chosen};

pub(super) fn findings(root: &Root, folder: &Path) -> Vec<Finding> {
    let there = there(folder);
    let device = root.is_real().then(|| std::fs::metadata(&there).ok()).flatten().map(|metadata| metadata.dev());
    let device = device.map_or_else(
        || FIRST.to_owned(),
        |device| format!("{}:{}", rustix::fs::major(device), rustix::fs::minor(device)),
    );
    [kind(file_system(&there).ok().as_deref()), cache(root, &device), scheduler(root, &device)]
        .map(|finding| finding.touching(Touches::SyncedLogs))
        .to_vec()
}

/// Advice on how to put logs elsewhere.
pub(crate) const OTHER_FOLDER: &str = "--set storage.path=DIR (doctor: --path DIR)";

/// Device number assumed in a test's file tree.
const FIRST: &str = "8:0";

/// Returns the folder or its nearest existing ancestor, which is on the disk where the folder would be created.
fn there(folder: &Path) -> PathBuf {
    let named = |path: &Path| if path.as_os_str().is_empty() { ".".into() } else { path.to_owned() };
    folder.ancestors().map(named).find(|path| path.is_dir()).unwrap_or_else(|| ".".into())
}

fn kind(name: Option<&str>) -> Finding {
    let check = "disk.file_system";
    match name {
        None => Finding::unknown(check, "the folder cannot be examined"),
        Some(name @ ("tmpfs" | "ramfs")) => Finding::warn(check, format!("{name}, a file system in memory"))
            .costs("a sync does nothing there, so results with durable logs would be misleading")
            .todo(format!("{OTHER_FOLDER} on a disk")),
        Some(name @ ("nfs" | "fuse")) => Finding::note(check, name)
            .costs("a sync goes over a network, or through another process")
            .todo(format!("{OTHER_FOLDER} on a local disk")),
        Some(name @ "btrfs") => Finding::note(check, name)
            .costs(
                "since Linux 6.15, storage.direct writes to files with checksums go through the page cache, and each \
                 is synced separately",
            )
            .todo(format!("chattr +C DIR, while it is empty, and {OTHER_FOLDER}: new files in it have no checksums")),
        Some(name) => Finding::ok(check, name),
    }
}

/// Returns the path of a setting of the device's queue; partitions use the queue of the whole disk.
fn of_queue(root: &Root, device: &str, name: &str) -> String {
    let queue = |up: &str| format!("/sys/dev/block/{device}/{up}queue/{name}");
    let own = queue("");
    if root.path(&own).exists() { own } else { queue("../") }
}

fn cache(root: &Root, device: &str) -> Finding {
    let check = "disk.write_cache";
    match root.text(&of_queue(root, device, "write_cache")).as_deref() {
        Some("write back") => Finding::ok(check, "the disk has a write cache, which the kernel flushes at every sync"),
        Some("write through") => Finding::note(
            check,
            "the disk reports no write cache, so the kernel never flushes it",
        )
        .costs(
            "a sync takes only as long as a write; if the device has a cache after all (virtual ones may), synced \
                 data can be lost",
        )
        .todo("compare durable results of this machine only with each other"),
        _ => Finding::unknown(check, "the kernel does not report whether the disk has a write cache"),
    }
}

fn scheduler(root: &Root, device: &str) -> Finding {
    let check = "disk.scheduler";
    let path = of_queue(root, device, "scheduler");
    match root.text(&path).and_then(|text| chosen(&text)).as_deref() {
        None => Finding::unknown(check, "the kernel does not report the disk's I/O scheduler"),
        Some(name @ ("bfq" | "kyber")) => Finding::note(check, name)
            .costs("this I/O scheduler can delay writes for fairness or for its own latency targets")
            .todo(format!("echo none > {path}")),
        Some(name) => Finding::ok(check, name),
    }
}

/// Measures writes and syncs for half a second.
pub(super) fn sync(folder: &Path) -> Vec<Finding> {
    let folder = there(folder);
    match Disk::probe(&folder, false, 1) {
        Ok(disk) => judge(&disk),
        Err(error) => vec![
            Finding::warn("disk.sync", format!("{} cannot be written to: {error}", folder.display()))
                .costs("durable logs cannot be stored there")
                .todo(OTHER_FOLDER)
                .touching(Touches::SyncedLogs),
        ],
    }
}

/// Returns the findings from a measurement of the disk.
pub(super) fn judge(disk: &Disk) -> Vec<Finding> {
    vec![speed(disk), wake_up(disk).touching(Touches::SyncedLogs)]
}

fn wake_up(disk: &Disk) -> Finding {
    let check = "disk.wake_up";
    let [awake, idle] = [&disk.syncs, &disk.idle].map(|times| time_text(times.value_at_quantile(0.5) as f64));
    let what = format!("a sync takes {idle} at p50 if cores may sleep, and {awake} if none does");
    if !disk.wakes_cores_late() {
        return Finding::ok(check, what);
    }
    Finding::warn(check, what)
        .costs(
            "an idle core handles the disk's interrupt late: at low load, synced commands wait for cores, not for the \
             disk",
        )
        .todo("--set cluster.wait=yield, or follow the advice of cpu.idle")
}

fn speed(disk: &Disk) -> Finding {
    let check = "disk.sync";
    let [p50, p99] = [0.5, 0.99].map(|quantile| disk.syncs.value_at_quantile(quantile));
    let what = format!("4 KiB and its sync take {} at p50 and {} at p99", time_text(p50 as f64), time_text(p99 as f64));
    let finding = if disk.is_memory() {
        Finding::warn(check, format!("{what}, in memory")).costs("nothing is durable there")
    } else if disk.is_too_fast() {
        Finding::warn(check, what).costs(
            "no device syncs that fast: some layer acknowledges syncs without doing them, so commits are not \
                 durable",
        )
    } else {
        return Finding::ok(check, what).touching(Touches::SyncedLogs);
    };
    finding.todo(format!("{OTHER_FOLDER} on a disk that syncs")).touching(Touches::SyncedLogs)
}

#[cfg(test)]
mod tests {
    use quorumbench_node::measure::histogram;

    use super::super::Severity;
    use super::*;

    #[test]
    fn syncs_too_fast_to_be_real_are_found() {
        let disk = |file_system: &str, ns: u64| {
            let mut syncs = histogram();
            syncs.saturating_record_n(ns, 100);
            Disk { file_system: file_system.into(), together: syncs.clone(), idle: syncs.clone(), syncs }
        };
        assert_eq!(speed(&disk("ext4", 100_000)).level, Severity::Ok);
        assert_eq!(speed(&disk("ext4", 900)).level, Severity::Warn);
        assert_eq!(speed(&disk("tmpfs", 100_000)).level, Severity::Warn);
        let mut sleepy = disk("ext4", 100_000);
        assert_eq!(wake_up(&sleepy).level, Severity::Ok);
        sleepy.idle.saturating_record_n(4_000_000, 1000);
        assert_eq!(wake_up(&sleepy).level, Severity::Warn);
    }

    #[test]
    fn memory_is_no_place_for_logs() {
        assert_eq!(kind(Some("tmpfs")).level, Severity::Warn);
        assert_eq!(kind(Some("nfs")).level, Severity::Note);
        assert_eq!(kind(Some("ext4")).level, Severity::Ok);
        assert!(kind(Some("btrfs")).level == Severity::Note && kind(Some("btrfs")).todo.contains("chattr +C"));
        assert_eq!(kind(None).level, Severity::Unknown);
    }

    #[test]
    fn a_folder_without_a_disk_is_said() {
        assert_eq!(sync(Path::new("/proc/nowhere"))[0].level, Severity::Warn);
    }
}
