//! `cargo +nightly fuzz run replica_frames`

#![no_main]

// The fuzzer's hook would abort at the one panic that is expected. Any other still ends the process.
libfuzzer_sys::fuzz_target!(init: {
    drop(std::panic::take_hook());
    quorumbench_fuzz::init();
}, |data: &[u8]| {
    quorumbench_fuzz::frames::receive(data);
});
