//! Keeps the memory of one point for the next.
//!
//! By default, mimalloc returns memory to the kernel a second after it was freed. The nodes of a later point then fault it in again
//! while they are measured. On a virtual machine, that stalled a third of all windows of 50 ms for milliseconds.
#![allow(unsafe_code)]

use std::ffi::{c_int, c_long};
use std::sync::Once;

// This links the library, also into a program that uses another allocator.
use mimalloc as _;

/// Lets the allocator keep freed memory for longer, unless the environment sets that time.
pub(super) fn keep_freed_memory() {
    static SET: Once = Once::new();
    if std::env::var_os("MIMALLOC_PURGE_DELAY").is_none() {
        // SAFETY: the function stores a number in a table, after checking its index. No node runs yet.
        SET.call_once(|| unsafe { mi_option_set(PURGE_DELAY, KEPT_MS) });
    }
}

// The crate `mimalloc` links this, and has no wrapper for its options.
unsafe extern "C" {
    fn mi_option_set(option: c_int, value: c_long);
}

/// `mi_option_purge_delay` in `mimalloc.h`, which keeps the numbers of its options between versions.
const PURGE_DELAY: c_int = 15;
/// Longer than the default run, and short enough that a long one returns the memory of an unusual point.
const KEPT_MS: c_long = 120_000;
