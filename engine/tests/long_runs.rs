//! A client's recording of a long run takes little memory, because each completed second is stored in packed form.

// An allocator requires `unsafe`. No other code here uses it.
#![allow(unsafe_code)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use quorumbench_node::measure::{INTERVAL_NS, Recorder, Window};
use quorumbench_protocols::{Nanos, Prng};

/// Counts the bytes allocated by this thread.
struct Counting;

thread_local! {
    static HELD: Cell<usize> = const { Cell::new(0) };
}

fn held_mib() -> usize {
    HELD.get() >> 20
}

// SAFETY: every call goes to the system's allocator with the arguments as they came, and the count
// lives in a thread-local without destructor or lazy initialisation, so it allocates nothing itself.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        HELD.set(HELD.get().wrapping_add(layout.size()));
        // SAFETY: the caller's promises are handed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        HELD.set(HELD.get().wrapping_sub(layout.size()));
        // SAFETY: `at` came from `System` with this layout, since all of this type's memory does.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// Commands per second of each client.
const PER_SECOND: u64 = 1000;

/// Records `seconds` seconds of response times around a millisecond, spread over a factor of 20.
fn record(recorder: &mut Recorder, seconds: u64, seed: u64) {
    let mut prng = Prng::new(seed);
    for sent in (0..seconds * PER_SECOND).map(|command| Nanos(command * INTERVAL_NS / PER_SECOND)) {
        let took = (2e5 * 20_f64.powf(prng.unit())) as u64;
        recorder.sent(sent, 1);
        recorder.answered(sent + took, sent, 1);
        recorder.took(sent + took, sent, sent, 1);
    }
}

#[test]
fn ten_minutes_of_64_clients_take_a_few_hundred_mebibytes() {
    let window = Window { from: Nanos(0), until: Nanos(600 * INTERVAL_NS) };
    let before = held_mib();
    let mut recorder = Recorder::new(window);
    record(&mut recorder, 600, 1);
    let one = held_mib() - before;
    assert!(64 * one < 400, "{one} MiB for one of 64");
}

#[test]
fn a_further_second_takes_less_than_two_kibibytes() {
    let held_after = |seconds: u64| {
        let before = HELD.get();
        let mut recorder = Recorder::new(Window { from: Nanos(0), until: Nanos(seconds * INTERVAL_NS) });
        record(&mut recorder, seconds, 1);
        HELD.get().wrapping_sub(before)
    };
    let per_second = (held_after(110) - held_after(10)) / 100;
    assert!(per_second < 2048, "{per_second} bytes");
}

#[ctor::ctor]
fn install_families() {
    quorumbench_cli::install_families(Vec::new());
}
