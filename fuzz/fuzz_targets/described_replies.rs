//! `cargo +nightly fuzz run described_replies`

#![no_main]

libfuzzer_sys::fuzz_target!(init: quorumbench_fuzz::init(), |data: &[u8]| {
    quorumbench_fuzz::described::receive(data);
});
