//! `cargo +nightly fuzz run database_replies`

#![no_main]

libfuzzer_sys::fuzz_target!(init: quorumbench_fuzz::init(), |data: &[u8]| {
    quorumbench_fuzz::databases::receive(data);
});
