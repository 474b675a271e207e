//! Keeps the memory of one point for the next.
//!
//! By default, mimalloc returns memory to the kernel a second after it was freed. The nodes of a later point then fault it in again
//! while they are measured. On a virtual machine, that stalled a third of all windows of 50 ms for milliseconds.

use std::ffi::c_long;
use std::sync::Once;

/// Lets the allocator keep freed memory for longer, unless the environment sets that time.
pub(super) fn keep_freed_memory() {
    static SET: Once = Once::new();
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        SET.call_once(|| mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, KEPT_MS));
    }
}

/// Longer than the default run, and short enough that a long one returns the memory of an unusual point.
const KEPT_MS: c_long = 120_000;
