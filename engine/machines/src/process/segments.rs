//! Shared memory of System V, which outlives its processes. Each killed server of Postgres would leave a segment, and the kernel
//! allows only a few thousand.
#![expect(unsafe_code, reason = "rustix has no System V IPC")]

use std::{fs, ptr};

/// Lists the segments that one of these processes has created, and still uses.
pub(super) fn created_by(processes: &[u32]) -> Vec<i32> {
    let table = fs::read_to_string("/proc/sysvipc/shm").unwrap_or_default();
    let of_line = |line: &str| {
        let [_key, id, _mode, _bytes, creator, ..] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        // The creator of another program's segment may have had the same id.
        if processes.contains(&creator.parse().ok()?) && is_mapped(id, creator) { id.parse().ok() } else { None }
    };
    table.lines().filter_map(of_line).collect()
}

/// Makes the kernel remove a segment once no process uses it.
pub(super) fn remove(id: i32) {
    // SAFETY: `IPC_RMID` ignores the buffer.
    unsafe { libc::shmctl(id, libc::IPC_RMID, ptr::null_mut()) };
}

/// Returns whether a process has attached a segment, whose id then stands in place of an inode.
fn is_mapped(id: &str, process: &str) -> bool {
    let maps = fs::read_to_string(format!("/proc/{process}/maps")).unwrap_or_default();
    maps.lines().any(|line| line.contains("/SYSV") && line.split_whitespace().nth(4) == Some(id))
}
