//! A validator with real signatures, and frames that no honest peer sends.

use bytes::Bytes;
use quorumbench_protocols::tendermint::{SignedVote, Tendermint, own_votes};
use quorumbench_protocols::{Config, Frame, Head, Input, Nanos, NodeId, Outbox, Prng, Protocol, Setting, Settings};

use super::cryptography::Keys;

const VOTE_BYTES: usize = size_of::<SignedVote>();
const NOW: Nanos = Nanos(1);

fn validator(id: u32, signatures: &str) -> Tendermint<Keys> {
    let mut validator = Tendermint::new(&Config::new(NodeId(id), 4), 1);
    validator
        .configure(&Settings::default().with("signatures", Setting::Text(signatures.into())))
        .expect("valid settings");
    validator
}

/// Steps an input with a disk that takes no time. Returns the frames, and the number of deliveries.
fn turn(validator: &mut Tendermint<Keys>, input: Input<'_>) -> Result<(Vec<Frame>, usize), &'static str> {
    let mut out = Outbox::default();
    validator.step(NOW, input, &mut out).map_err(|malformed| malformed.what)?;
    validator.flush(NOW, &mut out);
    while let Some(lsn) = std::mem::take(&mut out.records).last().map(|record| record.lsn) {
        validator.step(NOW, Input::Durable(lsn), &mut out).expect("no frame");
        validator.flush(NOW, &mut out);
    }
    Ok((
        out.transmits.into_iter().map(|sent| Frame { head: sent.head, body: sent.body }).collect(),
        out.deliveries.len(),
    ))
}

/// Lets validators 0 to 2 decide a batch. Returns all their frames, and last the decision that validator 3 gets if it asks.
fn decided(signatures: &str) -> Vec<Frame> {
    const ASK: u8 = 6;
    let mut validators: Vec<_> = (0..3).map(|id| validator(id, signatures)).collect();
    let mut frames = turn(&mut validators[0], Input::Submit(&Bytes::from_static(b"batch").into())).expect("a batch").0;
    let mut next = 0;
    while let Some(frame) = frames.get(next).cloned() {
        for to in (0..3).filter(|&to| to != frame.head.from.0 as usize) {
            frames.extend(turn(&mut validators[to], Input::Frame(&frame)).expect("an honest frame").0);
        }
        next += 1;
    }
    let ask = with_body(Head { kind: ASK, from: NodeId(3), words: [1, 0, 0, 0, 0, 0], ..Head::default() }, Vec::new());
    frames.extend(turn(&mut validators[0], Input::Frame(&ask)).expect("an honest frame").0);
    frames
}

fn with_body(head: Head, body: Vec<u8>) -> Frame {
    Frame { head: Head { body_len: body.len() as u32, ..head }, body: Bytes::from(body).into() }
}

fn changed(frame: &Frame, change: impl FnOnce(&mut Vec<u8>)) -> Frame {
    let mut body = frame.body.pieces().concat();
    change(&mut body);
    with_body(frame.head, body)
}

fn deliveries(frame: &Frame) -> Result<usize, &'static str> {
    turn(&mut validator(3, "ed25519"), Input::Frame(frame)).map(|(_, deliveries)| deliveries)
}

#[test]
fn a_vote_with_any_changed_byte_is_refused() {
    let vote =
        decided("ed25519").into_iter().find(|frame| !own_votes(&frame.head, &frame.body).is_empty()).expect("a vote");
    assert_eq!(deliveries(&vote), Ok(0));
    assert_eq!(deliveries(&changed(&vote, |body| body[VOTE_BYTES - 1] ^= 1)), Err("a signature is forged"));
    (0..VOTE_BYTES).for_each(|at| assert!(deliveries(&changed(&vote, |body| body[at] ^= 1)).is_err(), "byte {at}"));
}

#[test]
fn a_decision_needs_a_quorum_of_different_signers_for_its_block() {
    let decision = decided("ed25519").pop().expect("a decision");
    assert_eq!(deliveries(&decision), Ok(1));
    let twice = changed(&decision, |body| body.copy_within(..VOTE_BYTES, VOTE_BYTES));
    assert_eq!(deliveries(&twice), Err("the certificate names a signer twice"));
    let mut fewer = changed(&decision, |body| drop(body.drain(..VOTE_BYTES)));
    fewer.head.words[2] -= 1;
    assert_eq!(deliveries(&fewer), Err("the certificate has no quorum"));
    let other = changed(&decision, |body| *body.last_mut().expect("a batch") ^= 1);
    assert_eq!(deliveries(&other), Err("the certificate has a vote for something else"));
}

#[test]
fn damaged_frames_are_refused_or_harmless() {
    let (frames, mut prng) = (decided("none"), Prng::new(1));
    let mut refused = 0;
    for _ in 0..500 {
        let mut validator = validator(3, "none");
        for frame in &frames {
            let mut frame = changed(frame, |body| {
                let at = prng.below(4 * body.len() as u64) as usize;
                body.get_mut(at).into_iter().for_each(|byte| *byte = prng.next_u64() as u8 >> prng.below(8));
            });
            match prng.below(24) as usize {
                word @ 0..4 => frame.head.words[word] = prng.next_u64() >> prng.below(64),
                4 => frame.head.kind = prng.below(12) as u8,
                _ => {}
            }
            refused += u32::from(turn(&mut validator, Input::Frame(&frame)).is_err());
        }
    }
    assert!(refused > 100);
}
