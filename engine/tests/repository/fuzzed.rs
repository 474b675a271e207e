//! A short run of the fuzz targets that need the engine's private parsers.
#![expect(unreachable_pub, reason = "libraries for the fuzzer, modules here")]

use quorumbench_protocols::Prng;

#[path = "../../../fuzz/src/databases.rs"]
mod databases;
#[path = "../../../fuzz/src/described.rs"]
mod described;
#[path = "../../../fuzz/src/frames.rs"]
mod frames;
#[path = "../../../fuzz/src/inputs.rs"]
mod inputs;
#[path = "../../../fuzz/src/replies.rs"]
mod replies;

/// Returns the first byte, and up to `max_len` further ones, of which most are small.
fn bytes(prng: &mut Prng, first: u8, max_len: u64) -> Vec<u8> {
    let len = prng.below(max_len);
    let mut byte = || match prng.below(16) {
        0 => prng.next_u64() as u8,
        1 => u8::MAX - prng.below(8) as u8,
        2..=8 => 0,
        _ => prng.below(12) as u8,
    };
    std::iter::once(first).chain((0..len).map(|_| byte())).collect()
}

#[test]
fn no_frame_stops_a_replica_or_a_host() {
    let mut prng = Prng::new(1);
    let frames: usize = (0..=u8::MAX).map(|point| frames::receive(&bytes(&mut prng, point, 2000))).sum();
    assert!(frames > 2000, "{frames}");
}

#[test]
fn no_reply_stops_a_session() {
    let mut prng = Prng::new(2);
    let replies: usize = (0..2048_u32).map(|round| replies::receive(&bytes(&mut prng, round as u8, 60))).sum();
    assert!(replies > 20, "{replies}");
}

#[test]
fn no_reply_stops_the_session_of_a_described_system() {
    let mut prng = Prng::new(4);
    let replies: usize = (0..2048_u32).map(|round| described::receive(&bytes(&mut prng, round as u8, 60))).sum();
    assert!(replies > 200, "{replies}");
}

#[test]
fn no_reply_stops_the_session_of_a_database() {
    let mut prng = Prng::new(5);
    let replies: usize = (0..2048_u32).map(|round| databases::receive(&bytes(&mut prng, round as u8, 60))).sum();
    assert!(replies > 200, "{replies}");
}

#[test]
fn each_sample_is_valid_and_no_change_stops_its_parser() {
    let mut prng = Prng::new(3);
    for (choice, (sample, parser)) in (0..).zip(inputs::PARSERS) {
        assert!(sample.is_empty() || parser(sample.as_bytes()), "{sample}");
        assert!((0..50).filter(|_| inputs::parse(&bytes(&mut prng, choice, 12))).count() < 50, "{sample}");
    }
}
