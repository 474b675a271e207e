//! Checks of this process's resource limits.

use super::{Finding, Touches};
use crate::host::Root;

pub(super) fn findings(root: &Root) -> Vec<Finding> {
    vec![files(root).touching(Touches::Sockets), locked(root).touching(Touches::IoUring)]
}

/// Open files that suffice for hundreds of gossip nodes over sockets, each with a connection to every partner.
const ENOUGH_FILES: u64 = 4096;
/// Bytes that the rings of the largest clusters lock on kernels that count them: about 100 KiB a node, and a page for
/// each end of each connection.
const ENOUGH_LOCKED: u64 = 64 << 20;
/// Usual limit in bytes, which suffices for a few replicas and a dozen clients.
const USUAL_LOCKED: u64 = 8 << 20;
/// First Linux release that counts rings towards the limit.
const COUNTS_RINGS: (u32, u32) = (6, 14);

fn files(root: &Root) -> Finding {
    let check = "limits.files";
    let what = |limit: u64| format!("{limit} files may be open at once");
    match soft(root, "Max open files") {
        None => Finding::unknown(check, "the kernel does not report the limit of open files"),
        Some(NO_LIMIT) => Finding::ok(check, "the number of open files is unlimited"),
        Some(limit) if limit >= ENOUGH_FILES => Finding::ok(check, what(limit)),
        Some(limit) => Finding::note(check, what(limit))
            .costs("every pair of nodes has a connection, so a run with many nodes cannot start")
            .todo("ulimit -n 65536, as root; a run raises its own limit only up to the hard one"),
    }
}

fn locked(root: &Root) -> Finding {
    let check = "limits.locked_memory";
    let what = |limit: u64| format!("{} KiB of memory may be locked", limit >> 10);
    match soft(root, "Max locked memory") {
        None => Finding::unknown(check, "the kernel does not report the limit of locked memory"),
        Some(NO_LIMIT) => Finding::ok(check, "locked memory is unlimited"),
        Some(limit) if limit >= ENOUGH_LOCKED => Finding::ok(check, what(limit)),
        Some(limit) if limit >= USUAL_LOCKED && !counts_rings(root) => Finding::ok(check, what(limit)),
        Some(limit) => Finding::note(check, what(limit))
            .costs("the rings of many nodes exceed the limit: then a run on uring cannot start, and `tcp` is tokio-tcp")
            .todo("ulimit -l unlimited, or LimitMEMLOCK=infinity in the service's unit"),
    }
}

/// Returns true if the kernel counts rings towards the limit, or does not tell its version.
fn counts_rings(root: &Root) -> bool {
    let release = root.word("/proc/sys/kernel/osrelease").unwrap_or_default();
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map_while(|number| number.parse::<u32>().ok());
    numbers.next().zip(numbers.next()).is_none_or(|release| release >= COUNTS_RINGS)
}

/// Value of an unlimited resource.
const NO_LIMIT: u64 = u64::MAX;

/// Returns the soft limit of a resource.
fn soft(root: &Root, name: &str) -> Option<u64> {
    let text = root.text("/proc/self/limits")?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    match line.split_whitespace().next()? {
        "unlimited" => Some(NO_LIMIT),
        number => number.parse().ok(),
    }
}
