//! Checks of memory: page handling, and free space.

use super::Finding;
use crate::host::{Root, Tuning, groups};

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    vec![huge_pages(root), swap(root), available(root), balancing(root)]
}

fn huge_pages(root: &Root) -> Finding {
    let check = "memory.huge_pages";
    match Tuning::read(root).transparent_hugepages.as_deref() {
        None => Finding::unknown(check, "the kernel does not say when it makes huge pages"),
        Some("always") => Finding::note(check, "transparent huge pages: always")
            .costs("the kernel may stop a thread to put pages together, and moves them behind its back: rare stalls in p99.9 and above")
            .todo("echo madvise > /sys/kernel/mm/transparent_hugepage/enabled"),
        Some(when) => Finding::ok(check, format!("transparent huge pages: {when}")),
    }
}

fn swap(root: &Root) -> Finding {
    let check = "memory.swap";
    let (Some(total), Some(free)) = (root.kib(MEMINFO, "SwapTotal"), root.kib(MEMINFO, "SwapFree")) else {
        return Finding::unknown(check, "the kernel does not say whether it swaps");
    };
    match (total, total.saturating_sub(free)) {
        (0, _) => Finding::ok(check, "there is none"),
        (_, 0) => Finding::ok(check, "nothing is swapped out"),
        (_, used) => Finding::warn(check, format!("{} MiB are swapped out", used >> 10))
            .costs("what comes back from a disk takes milliseconds")
            .todo("end what takes the memory; then swapoff -a"),
    }
}

fn available(root: &Root) -> Finding {
    let check = "memory.available";
    let (Some(total), Some(free)) =
        (root.kib(MEMINFO, "MemTotal").filter(|&total| total > 0), root.kib(MEMINFO, "MemAvailable"))
    else {
        return Finding::unknown(check, "the kernel does not say how much memory there is");
    };
    let share = |(total, free): &(u64, u64)| *free as f64 / *total as f64 * 100.0;
    let machine = (total, free);
    let least =
        limits(root).into_iter().chain([machine]).min_by(|a, b| share(a).total_cmp(&share(b))).unwrap_or(machine);
    let whose = if least == machine { "" } else { " that this container may have" };
    let share = share(&least);
    let what = format!("{share:.0} % of {} MiB{whose} are available", least.0 >> 10);
    if share >= 10.0 {
        return Finding::ok(check, what);
    }
    Finding::warn(check, what)
        .costs("the kernel takes pages back while it runs, and threads wait for that")
        .todo("end what takes the memory")
}

/// Returns the memory limits of this process's control groups, in KiB: the limit, and what is left of it. The page
/// cache, which the kernel reclaims first, counts as left.
fn limits(root: &Root) -> Vec<(u64, u64)> {
    let of_group = |(version, folder): (u8, String)| {
        let [limit, used, cache] = if version == 2 {
            ["memory.max", "memory.current", "inactive_file "]
        } else {
            ["memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file "]
        };
        let number = |name: &str| root.number::<u64>(&format!("{folder}/{name}"));
        let (limit, used) = (number(limit)?, number(used)?);
        let stat = root.text(&format!("{folder}/memory.stat")).unwrap_or_default();
        let cache = stat.lines().find_map(|line| line.strip_prefix(cache)?.trim().parse().ok()).unwrap_or(0);
        (limit > 0).then(|| (limit >> 10, limit.saturating_sub(used.saturating_sub(cache)) >> 10))
    };
    groups(root, "memory").into_iter().filter_map(of_group).collect()
}

fn balancing(root: &Root) -> Finding {
    let check = "memory.numa_balancing";
    match root.number::<u8>("/proc/sys/kernel/numa_balancing") {
        None => Finding::unknown(check, "the kernel does not move memory between nodes, or does not say so"),
        Some(0) => Finding::ok(check, "memory stays where it is"),
        Some(_) => Finding::note(check, "the kernel moves memory after the threads that use it")
            .costs(
                "it takes pages away for a moment to see who asks for them: each time a fault in the middle of the run",
            )
            .todo("sysctl -w kernel.numa_balancing=0"),
    }
}

const MEMINFO: &str = "/proc/meminfo";
