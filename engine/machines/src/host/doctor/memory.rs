//! Checks of memory: page handling, and free space.

use super::Finding;
use crate::host::{Root, Tuning, groups};

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    vec![huge_pages(root), swap(root), available(root), balancing(root)]
}

fn huge_pages(root: &Root) -> Finding {
    let check = "memory.huge_pages";
    match Tuning::read(root).transparent_hugepages.as_deref() {
        None => Finding::unknown(check, "the kernel does not report its setting of transparent huge pages"),
        Some("always") => Finding::note(check, "transparent huge pages: always")
            .costs("the kernel may stop a thread to compact memory: rare stalls in p99.9 and above")
            .todo("echo madvise > /sys/kernel/mm/transparent_hugepage/enabled"),
        Some(when) => Finding::ok(check, format!("transparent huge pages: {when}")),
    }
}

fn swap(root: &Root) -> Finding {
    let check = "memory.swap";
    let (Some(total), Some(free)) = (root.kib(MEMINFO, "SwapTotal"), root.kib(MEMINFO, "SwapFree")) else {
        return Finding::unknown(check, "the kernel does not report swap");
    };
    match (total, total.saturating_sub(free)) {
        (0, _) => Finding::ok(check, "there is no swap"),
        (_, 0) => Finding::ok(check, "nothing is swapped out"),
        (_, used) => Finding::warn(check, format!("{} MiB are swapped out", used >> 10))
            .costs("reading a swapped page takes milliseconds")
            .todo("stop the programs that use the memory; then swapoff -a"),
    }
}

fn available(root: &Root) -> Finding {
    let check = "memory.available";
    let (Some(total), Some(free)) =
        (root.kib(MEMINFO, "MemTotal").filter(|&total| total > 0), root.kib(MEMINFO, "MemAvailable"))
    else {
        return Finding::unknown(check, "the kernel does not report the size of memory");
    };
    let share = |(total, free): &(u64, u64)| *free as f64 / *total as f64 * 100.0;
    let machine = (total, free);
    let least =
        limits(root).into_iter().chain([machine]).min_by(|a, b| share(a).total_cmp(&share(b))).unwrap_or(machine);
    let whose = if least == machine { "" } else { " that this container may use" };
    let share = share(&least);
    let what = format!("{share:.0} % of {} MiB{whose} are available", least.0 >> 10);
    if share >= 10.0 {
        return Finding::ok(check, what);
    }
    Finding::warn(check, what)
        .costs("the kernel reclaims pages during a run, and threads wait for that")
        .todo("stop the programs that use the memory")
}

/// Returns the memory that this process can still take, if the kernel tells.
pub fn available_bytes() -> Option<u64> {
    let root = Root::default();
    let left = limits(&root).into_iter().map(|(_, left)| left);
    left.chain(root.kib(MEMINFO, "MemAvailable")).min().map(|kib| kib << 10)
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
        None => Finding::unknown(check, "the kernel has no NUMA balancing, or does not report it"),
        Some(0) => Finding::ok(check, "NUMA balancing is off"),
        Some(_) => Finding::note(check, "NUMA balancing is on: the kernel moves pages to the threads that use them")
            .costs("the kernel unmaps pages to sample their use, which causes page faults during a run")
            .todo("sysctl -w kernel.numa_balancing=0"),
    }
}

const MEMINFO: &str = "/proc/meminfo";
