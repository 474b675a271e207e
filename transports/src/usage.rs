//! Resource usage of child processes.

/// Returns the CPU time of all children that this process has waited for, to a microsecond.
#[allow(unsafe_code)]
pub fn children_cpu_ns() -> u64 {
    // SAFETY: `rusage` has only integers, so zeros are valid, and `getrusage` writes only to it.
    let usage = unsafe {
        let mut usage: libc::rusage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    [usage.ru_utime, usage.ru_stime]
        .iter()
        .map(|time| time.tv_sec as u64 * 1_000_000_000 + time.tv_usec as u64 * 1000)
        .sum()
}
