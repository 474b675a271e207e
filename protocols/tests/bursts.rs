//! A protocol does the same whether it steps a turn's frames and batches together, or one by one.

use std::collections::{BTreeSet, VecDeque};

use bytes::Bytes;
use quorumbench_protocols::baselines::Star;
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::zab::Zab;
use quorumbench_protocols::{Config, Frame, Input, Lsn, Nanos, NodeId, Outbox, Payload, Prng, Protocol};

const NODES: usize = 3;
const STRANGER: NodeId = NodeId(9);

/// The input of a turn.
#[derive(Clone)]
struct Turn {
    now: Nanos,
    frames: Vec<Frame>,
    batches: VecDeque<Payload>,
    durable: Lsn,
    merges_records: bool,
}

/// The numbers of frames and batches that were stepped together.
#[derive(Default)]
struct Bursts {
    frames: usize,
    batches: usize,
    /// The kinds of those frames.
    kinds: BTreeSet<u8>,
}

fn take_turn(node: &mut impl Protocol, mut turn: Turn, mut bursts: Option<&mut Bursts>) -> (Outbox, usize) {
    let mut out = Outbox { merges_records: turn.merges_records, ..Outbox::default() };
    let mut malformed = 0;
    let mut frames = turn.frames.drain(..);
    while let Some(frame) = frames.next() {
        malformed += usize::from(node.step(turn.now, Input::Frame(&frame), &mut out).is_err());
        if let Some(bursts) = &mut bursts {
            let before = frames.len();
            let kind = frames.as_slice().first().map(|frame| frame.head.kind);
            node.step_frames(turn.now, &mut frames, &mut out);
            bursts.frames += before - frames.len();
            if frames.len() < before {
                bursts.kinds.extend(kind);
            }
        }
    }
    while let Some(batch) = turn.batches.pop_front() {
        node.step(turn.now, Input::Submit(&batch), &mut out).expect("a batch");
        if let Some(bursts) = &mut bursts {
            let before = turn.batches.len();
            node.step_batches(turn.now, &mut turn.batches, &mut out);
            bursts.batches += before - turn.batches.len();
        }
    }
    node.step(turn.now, Input::Durable(turn.durable), &mut out).expect("a record that was written");
    if turn.now >= node.deadline() {
        node.step(turn.now, Input::Timeout, &mut out).expect("a timeout");
    }
    node.flush(turn.now, &mut out);
    (out, malformed)
}

/// Returns all that a driver can see after a turn.
fn observed(node: &impl Protocol, (out, malformed): &(Outbox, usize)) -> impl PartialEq + std::fmt::Debug {
    let transmits: Vec<_> = out.transmits.iter().map(|it| (it.to, it.head, it.body.clone())).collect();
    let whole_records = if out.merges_records { &[] } else { &out.records[..] };
    let records: Vec<_> = whole_records.iter().map(|it| (it.lsn, it.head, it.body.clone())).collect();
    let deliveries: Vec<_> = out.deliveries.iter().map(|it| (it.slot, it.kind, it.body.clone())).collect();
    let last = out.records.last().map(|record| record.lsn);
    (transmits, records, last, deliveries, *malformed, node.deadline(), node.room(), node.kept(), node.uncommitted())
}

/// Loses, repeats, reorders or damages one of the frames.
fn disturb(frames: &mut Vec<Frame>, prng: &mut Prng) {
    let at = prng.below(frames.len() as u64) as usize;
    match prng.below(10) {
        0 => drop(frames.remove(at)),
        1 => frames.insert(at, frames[at].clone()),
        2 => frames[at].head.flags = 0xff,
        3 => frames[at].head.group += 1,
        4 => frames[at].head.body_len += 1,
        5 => frames[at].head.from = STRANGER,
        6 => frames[at].head.kind = 0x7f,
        // The newest frame overtakes others, and may tell of their decision.
        7 | 8 => frames[at..].rotate_right(1),
        _ => frames[at].body = Payload::Pieces(frames[at].body.pieces().into()),
    }
}

fn compare<P: Protocol + Clone>(has_faults: bool) -> Bursts {
    let mut bursts = Bursts::default();
    for seed in 0..12 {
        let mut prng = Prng::new(seed);
        let mut singly: Vec<_> =
            (0..NODES as u32).map(|id| P::new(&Config::new(NodeId(id), NODES), prng.next_u64())).collect();
        let mut together = singly.clone();
        let mut inboxes = vec![Vec::new(); NODES];
        let mut written = [Lsn::ZERO; NODES];
        for step in 0..2000 {
            let id = prng.below(NODES as u64) as usize;
            // Each node in turn stands still for longer than an election timeout.
            if has_faults && step % 500 >= 300 && step as usize / 500 % NODES == id {
                // A node that also loses its frames has to catch up.
                if seed >= 8 {
                    inboxes[id].clear();
                }
                continue;
            }
            let mut frames = std::mem::take(&mut inboxes[id]);
            if has_faults && !frames.is_empty() && prng.below(25) == 0 {
                disturb(&mut frames, &mut prng);
            }
            let batches = (0..prng.below(20)).map(|_| Bytes::from(prng.below(2000).to_string()).into()).collect();
            let merges_records = seed % 2 == 0;
            let durable =
                Lsn(written[id].0.saturating_sub(if merges_records { 0 } else { prng.below(2) * prng.below(8) }));
            let turn = Turn { now: Nanos(step * 4_000_000), frames, batches, durable, merges_records };
            let expected = take_turn(&mut singly[id], turn.clone(), None);
            let output = take_turn(&mut together[id], turn, Some(&mut bursts));
            assert_eq!(observed(&together[id], &output), observed(&singly[id], &expected), "seed {seed}, step {step}");
            let (out, _) = output;
            written[id] = out.records.last().map_or(written[id], |record| record.lsn);
            for sent in out.transmits {
                // Raft also responds to a sender that it does not know, which could be a new member.
                sent.to
                    .iter()
                    .filter(|&to| to != STRANGER)
                    .for_each(|to| inboxes[to.0 as usize].push(Frame { head: sent.head, body: sent.body.clone() }));
            }
        }
    }
    assert!(bursts.frames > 5000 && bursts.batches > 5000, "{} frames, {} batches", bursts.frames, bursts.batches);
    bursts
}

#[test]
fn bursts_change_nothing_in_raft() {
    compare::<Raft>(true);
}

#[test]
fn bursts_change_nothing_in_multipaxos() {
    assert_eq!(compare::<MultiPaxos>(true).kinds.len(), 2, "accepts, and decided slots for a node that catches up");
}

#[test]
fn bursts_change_nothing_in_zab() {
    compare::<Zab>(true);
}

#[test]
fn bursts_change_nothing_in_star() {
    compare::<Star>(false);
}
