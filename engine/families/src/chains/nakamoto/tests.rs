//! Miners on links with one delay, without clients.

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use quorumbench_protocols::mutant::Switch;
use quorumbench_protocols::nakamoto::{Nakamoto, NakamotoCounts};
use quorumbench_protocols::{Config, Frame, Head, Input, Nanos, NodeId, Outbox, Prng, Protocol, Setting, Settings};
use zerocopy::FromBytes;

use super::theory::{double_spend, selfish_share};

const INTERVAL_NS: u64 = 1_000_000;
const MINERS: u32 = 4;

fn miner(id: u32, byzantine: &str, mutant: Switch) -> Nakamoto {
    let config = Config { heartbeat: Nanos(20 * INTERVAL_NS), mutant, ..Config::new(NodeId(id), MINERS as usize) };
    let settings = Settings::default()
        .with("interval", Setting::Duration(Duration::from_nanos(INTERVAL_NS)))
        .with("confirmations", Setting::Count(6))
        .with("kept-bytes", Setting::Count(100))
        .with("liar", Setting::Text(byzantine.into()));
    let mut miner = Nakamoto::new(&config, id.into());
    miner.configure(&settings).expect("valid settings");
    miner.count_during(Nanos::ZERO..Nanos::NEVER);
    miner
}

/// The view of miner 1, which has one batch under way at a time.
struct Mined {
    counts: NakamotoCounts,
    answered: u64,
    kept_bytes: u64,
}

/// The links between all miners.
#[derive(Clone, Copy)]
enum Links {
    Quick,
    /// Links that take a quarter of an interval, and lose batches, so that only a batch's origin can put it into a block.
    Poor,
}

fn mine(blocks: u64, links: Links, byzantine: &str, mutant: Switch) -> Mined {
    const BATCH: u8 = 1;
    let (delay_ns, lost) = match links {
        Links::Quick => (1, None),
        Links::Poor => (INTERVAL_NS / 4, Some(BATCH)),
    };
    let mut miners: Vec<_> = (0..MINERS).map(|id| miner(id, byzantine, mutant)).collect();
    let mut frames: VecDeque<(Nanos, NodeId, Frame)> = VecDeque::new();
    let mut out = Outbox::default();
    let (mut now, mut answered, mut submitted) = (Nanos(1), 0_u64, 0_u64);
    while now.0 < blocks * INTERVAL_NS {
        let (due, mut id) = (0..).zip(&miners).map(|(id, miner)| (miner.deadline(), id)).min().expect("a miner");
        let batch = Bytes::from(submitted.to_le_bytes().to_vec()).into();
        let frame = frames.front().is_some_and(|first| first.0 <= due).then(|| frames.pop_front()).flatten();
        now = now.max(frame.as_ref().map_or(due, |(at, ..)| *at));
        id = frame.as_ref().map_or(id, |(_, to, _)| to.0 as usize);
        let input = frame.as_ref().map_or(Input::Timeout, |(.., frame)| Input::Frame(frame));
        miners[id].step(now, input, &mut out).expect("an honest frame");
        miners[id].flush(now, &mut out);
        answered += u64::from(
            id == 1 && out.deliveries.iter().any(|delivery| delivery.body.pieces().concat() == answered.to_le_bytes()),
        );
        if id == 1 && submitted == answered {
            miners[1].step(now, Input::Submit(&batch), &mut out).expect("a batch");
            submitted += 1;
        }
        for sent in out.transmits.iter().filter(|sent| Some(sent.head.kind) != lost) {
            frames.extend(
                sent.to.iter().map(|to| (now + delay_ns, to, Frame { head: sent.head, body: sent.body.clone() })),
            );
        }
        out.clear();
    }
    let counts = NakamotoCounts::read_from_bytes(&miners[1].notes()).expect("counts");
    Mined { counts, answered, kept_bytes: miners[1].kept().bytes }
}

/// Returns the first property that the miners lack.
fn broken(mutant: Switch) -> Option<&'static str> {
    let selfish = mine(20_000, Links::Quick, "selfish", mutant).counts;
    let wait = 5000.0 / mine(5000, Links::Quick, "none", mutant).answered as f64;
    let forked = mine(3000, Links::Poor, "none", mutant);
    assert!(forked.kept_bytes < 1000);
    [
        (
            "the first block seen wins a tie",
            (selfish.of_first as f64 / selfish.in_chain as f64 - selfish_share(0.25, 0.0)).abs() < 0.02,
        ),
        ("abandoned batches return", forked.answered > 200),
        ("z confirmations", (wait - 6.0).abs() < 0.3),
    ]
    .into_iter()
    .find_map(|(property, holds)| (!holds).then_some(property))
}

#[test]
fn ties_confirmations_and_abandoned_batches_follow_the_rules() {
    assert_eq!(broken(Switch::default()), None);
}

#[cfg(feature = "mutants")]
#[test]
fn every_planted_bug_is_found_by_the_right_name() {
    use quorumbench_protocols::mutant::Mutant;

    for &mutant in Mutant::ALL.iter().filter(|mutant| mutant.protocol() == super::NAKAMOTO) {
        assert_eq!(broken(Switch::on(mutant)), Some(mutant.breaks()[0]), "{}", mutant.name());
    }
}

#[test]
fn the_formulas_give_the_published_figures() {
    for (share, published) in [
        (selfish_share(0.25, 0.0), 0.195),
        (selfish_share(0.4, 0.0), 0.484),
        (double_spend(0.1, 2), 0.056),
        (double_spend(0.3, 6), 0.156),
    ] {
        assert!((share - published).abs() < 0.0006, "{share} is not {published}");
    }
    assert_eq!([0.1, 0.3].map(|power| (1..100).find(|&z| double_spend(power, z) < 0.001)), [Some(6), Some(32)]);
}

#[test]
fn random_frames_are_refused_or_harmless() {
    let mut prng = Prng::new(1);
    let (mut miner, mut out) = (miner(0, "selfish", Switch::default()), Outbox::default());
    let mut refused = 0;
    for step in 1..20_000 {
        let length = [0, 4, 4, 20, 21][prng.below(5) as usize];
        let body: Vec<u8> = (0..length).map(|_| u8::from(prng.below(6) == 0)).collect();
        let words = [(step / 50 + prng.below(8)).saturating_sub(4), prng.below(3), prng.below(3), prng.below(5), 0, 0];
        let head = Head { kind: prng.below(6) as u8, from: NodeId(1), words, body_len: length, ..Head::default() };
        let now = Nanos(step * INTERVAL_NS / 20);
        refused += u32::from(
            miner.step(now, Input::Frame(&Frame { head, body: Bytes::from(body).into() }), &mut out).is_err(),
        );
        miner.step(now, Input::Timeout, &mut out).expect("no frame");
        miner.flush(now, &mut out);
        out.clear();
    }
    assert!((1..20_000).contains(&refused));
}
