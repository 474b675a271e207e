//! `cargo +nightly fuzz run inputs`

#![no_main]

libfuzzer_sys::fuzz_target!(|data: &[u8]| {
    quorumbench_fuzz::inputs::parse(data);
});
