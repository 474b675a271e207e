//! `cargo +nightly fuzz run inputs`

#![no_main]

libfuzzer_sys::fuzz_target!(init: quorumbench_fuzz::init(), |data: &[u8]| {
    quorumbench_fuzz::inputs::parse(data);
});
