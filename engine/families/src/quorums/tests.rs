//! Real stores on links that delay each frame on its own.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::BytesMut;
use quorumbench_config::spec::{Keys, MachineName};
use quorumbench_harness::check::linearizability::Verdict;
use quorumbench_node::load::KvCommand;
use quorumbench_node::load::batch::{BatchHead, Writer};
use quorumbench_node::load::request::Request;
use quorumbench_node::replica::store::{Coordination, Store};
use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::nwr::{Confirm, NwrRules};
use quorumbench_protocols::{Config, Frame, Head, LogSize, Nanos, NodeId, Payload, Prng, ReadMode, Slot};

use super::coordinator::Coordinator;
use super::results::Samples;
use super::sample::{Batch, Sample};

const MS: u64 = 1_000_000;
const ALWAYS: Range<Nanos> = Nanos::ZERO..Nanos::NEVER;

/// Returns the delay of a frame to a replica; `None` if it is lost.
type Link = Box<dyn FnMut(&Head, NodeId) -> Option<u64>>;

struct World {
    replicas: Vec<(Store, Coordinator)>,
    link: Link,
    /// Frames with their recipients, by time and in the order of sending.
    frames: BTreeMap<(Nanos, u64), (NodeId, Frame)>,
    sent: u64,
    now: Nanos,
    asked: u64,
    answered: u64,
}

impl World {
    fn new(replicas: usize, rules: NwrRules, heartbeat_ns: u64, link: Link) -> Self {
        let replica = |id: usize| {
            let (heartbeat, election_timeout) = (Nanos(heartbeat_ns), Nanos(6 * heartbeat_ns));
            let config = Config { heartbeat, election_timeout, ..Config::new(NodeId(id as u32), replicas) };
            let limit = LogSize { slots: u64::MAX, bytes: u64::MAX };
            let mut coordinator = Coordinator::new(&config, rules, Keys::Uniform { count: 1 });
            coordinator.measure(ALWAYS);
            (Store::new(&config, Propagation::Broadcast, MachineName::Kv, limit, id as u64), coordinator)
        };
        let replicas = (0..replicas).map(replica).collect();
        Self { replicas, link, frames: BTreeMap::new(), sent: 0, now: Nanos(1), asked: 0, answered: 0 }
    }

    /// Gives a replica one command at once.
    fn ask(&mut self, replica: u32, command: KvCommand<'_>) {
        let client = NodeId(self.replicas.len() as u32);
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::next(client.0, self.asked, 0, None));
        writer.command(|chunk| command.write(chunk));
        let body = Payload::from(writer.finish());
        let read = Request::Read { mode: ReadMode::Stale, least: Slot::ZERO };
        let request = if matches!(command, KvCommand::Get(_)) { read } else { Request::Submit };
        let head = Head { body_len: body.len() as u32, ..request.head(client) };
        self.asked += 1;
        self.turn(NodeId(replica), Some(Frame { head, body }));
    }

    fn run_for(&mut self, length_ns: u64) {
        let end = self.now + length_ns;
        while self.step(end) {}
        self.now = end;
    }

    /// Takes the next turn before `end`, and returns whether there was one.
    fn step(&mut self, end: Nanos) -> bool {
        let deadlines = (0..).zip(&self.replicas).map(|(id, (store, _))| (store.exchange().deadline(), NodeId(id)));
        let (round_at, id) = deadlines.min().expect("a replica");
        if let Some(first) = self.frames.first_entry().filter(|first| first.key().0 <= round_at.min(end)) {
            let ((at, _), (to, frame)) = first.remove_entry();
            self.now = at;
            self.turn(to, Some(frame));
        } else if round_at <= end {
            self.now = self.now.max(round_at);
            self.turn(id, None);
        } else {
            return false;
        }
        true
    }

    fn turn(&mut self, id: NodeId, frame: Option<Frame>) {
        let replicas = self.replicas.len() as u32;
        let (store, coordinator) = &mut self.replicas[id.0 as usize];
        store.inbox.extend(frame);
        store.turn(self.now, Some(coordinator));
        for transmit in store.transmits().drain(..) {
            for to in transmit.to.iter() {
                if to.0 == replicas {
                    self.answered += 1;
                } else if let Some(delay_ns) = (self.link)(&transmit.head, to) {
                    let frame = Frame { head: transmit.head, body: transmit.body.clone() };
                    self.sent += 1;
                    self.frames.insert((self.now + delay_ns, self.sent), (to, frame));
                }
            }
        }
    }

    fn samples(&mut self) -> Samples {
        Samples::of(&self.replicas.iter_mut().map(|(_, coordinator)| coordinator.take_notes()).collect::<Vec<_>>(), 0)
    }
}

/// Runs reads and writes of two keys over links that lose and reorder frames, a quarter of which are slow.
fn under_faults(replicas: usize, rules: NwrRules, seed: u64) -> World {
    let mut prng = Prng::new(seed);
    let mut chance = prng.fork(1);
    let longest: Vec<u64> = (0..replicas * replicas).map(|_| if prng.below(4) == 0 { 40 * MS } else { MS }).collect();
    let link = move |head: &Head, to: NodeId| {
        (chance.below(10) > 0).then(|| chance.below(longest[head.from.0 as usize * replicas + to.0 as usize]))
    };
    let mut world = World::new(replicas, rules, 20 * MS, Box::new(link));
    for _ in 0..100 {
        let key = prng.below(2).to_le_bytes();
        let command = if prng.below(4) == 0 { KvCommand::Put(&key, b"value") } else { KvCommand::Get(&key) };
        world.ask(prng.below(replicas as u64) as u32, command);
        world.run_for(prng.below(4 * MS));
    }
    world.run_for(1500 * MS);
    world
}

/// Replicas, W and R.
const OVERLAPPING: [(usize, usize, usize); 5] = [(3, 2, 2), (3, 3, 1), (3, 1, 3), (5, 3, 3), (5, 4, 2)];

#[test]
fn confirmed_reads_are_linearizable_and_all_commands_are_answered() {
    for (seed, (replicas, write, read)) in (0..20).zip(OVERLAPPING.into_iter().cycle()) {
        for confirm in [Confirm::WriteBack, Confirm::Metadata] {
            let mut world = under_faults(replicas, NwrRules::new(write, read, confirm), seed);
            assert_eq!(world.answered, world.asked, "{confirm}, seed {seed}");
            assert_eq!(world.samples().check(), Verdict::Linearizable, "{confirm}, seed {seed}");
            assert!(world.replicas.iter().all(|(store, _)| store.stats().malformed == 0));
        }
    }
}

#[test]
fn quorums_that_overlap_give_no_stale_read_but_inverted_ones() {
    let mut violations = 0;
    for (seed, (replicas, write, read)) in (0..20).zip(OVERLAPPING.into_iter().cycle()) {
        let samples = under_faults(replicas, NwrRules::new(write, read, Confirm::None), seed).samples();
        assert_eq!(samples.reads().stale, 0, "seed {seed}");
        let is_violated = !samples.check().is_linearizable();
        assert!(!is_violated || samples.reads().inverted > 0, "seed {seed}");
        violations += u32::from(is_violated);
    }
    assert!(violations > 0);
}

#[cfg(feature = "mutants")]
#[test]
fn every_planted_bug_breaks_linearizability() {
    use quorumbench_protocols::mutant::{Mutant, Switch};

    for &mutant in Mutant::ALL.iter().filter(|mutant| mutant.protocol() == super::NAME) {
        let confirm = if matches!(mutant, Mutant::N5 | Mutant::N6) { Confirm::Metadata } else { Confirm::WriteBack };
        let found = (0..500).zip(OVERLAPPING.into_iter().cycle()).find(|&(seed, (replicas, write, read))| {
            let mut rules = NwrRules::new(write, read, confirm);
            assert_eq!(under_faults(replicas, rules, seed).samples().check(), Verdict::Linearizable, "seed {seed}");
            rules.mutant = Switch::on(mutant);
            matches!(under_faults(replicas, rules, seed).samples().check(), Verdict::Violation { .. })
        });
        println!("{}: {found:?}", mutant.name());
        assert!(found.is_some(), "no seed finds {}", mutant.name());
    }
}

#[test]
fn random_frames_are_refused_or_harmless() {
    let mut prng = Prng::new(1);
    for confirm in Confirm::ALL {
        let mut world = World::new(3, NwrRules::new(2, 2, *confirm), 20 * MS, Box::new(|_, _| None));
        for _ in 0..2000 {
            let to = prng.below(3) as u32;
            world.ask(to, KvCommand::Get(&[0; 8]));
            let length = [0, 24, 27, prng.below(100)][prng.below(4) as usize];
            let body: Vec<u8> = (0..length).map(|_| if prng.below(8) == 0 { prng.below(9) as u8 } else { 0 }).collect();
            let words = [prng.below(world.asked / 3 + 2), 0, 0, 0, 0, 0];
            let (kind, from) = (15 + prng.below(9) as u8, NodeId(prng.below(4) as u32));
            let head = Head { kind, from, words, body_len: length as u32, ..Head::default() };
            world.turn(NodeId(to), Some(Frame { head, body: bytes::Bytes::from(body).into() }));
        }
        assert!(world.replicas.iter().all(|(store, _)| (1..2000).contains(&store.stats().malformed)));
    }
}

#[test]
fn a_sample_keeps_fewer_keys_or_ends_when_it_is_full() {
    for (keys, commands, kept) in [
        (Keys::Uniform { count: 1 << 20 }, 20_000, 5000),
        (Keys::Zipf { count: 1 << 20, exponent: 1.0 }, 40_000, 32_767),
    ] {
        let mut sample = Sample::new(keys, 64);
        sample.window = ALWAYS;
        for key in 0..commands {
            let at = Nanos(key);
            let batch = Batch { coordinator: NodeId(0), is_write: false, commands: 1, began: at, ended: at };
            if sample.count(batch) {
                sample.add(&batch, &key.to_le_bytes(), Default::default);
            }
        }
        assert_eq!(Samples::of(&[sample.take_notes()], 0).reads().all, kept);
    }
}

/// A one-way delay in milliseconds: Pareto with this share, minimum and shape, and otherwise exponential with this rate.
#[derive(Clone, Copy)]
struct Fit(f64, f64, f64, f64);

impl Fit {
    fn draw_ns(self, prng: &mut Prng) -> u64 {
        let Self(share, minimum, shape, rate) = self;
        let tail = 1.0 - prng.unit();
        let milliseconds = if prng.unit() < share { minimum * tail.powf(-1.0 / shape) } else { -tail.ln() / rate };
        (milliseconds * 1e6) as u64
    }
}

/// Returns the share of reads that see a write which ended so long before, with N = 3 and R = W = 1. The paper's coordinators
/// hold no copy, so replica 0 writes and replica 1 reads, without a link between them and with quorums of two.
fn fresh_share(write: Fit, others: Fit, after_ms: f64) -> f64 {
    const DELTA: u8 = 1;
    let mut prng = Prng::new(1);
    let link = move |head: &Head, to: NodeId| {
        (head.from.0 + to.0 != 1).then(|| if head.kind == DELTA { write } else { others }.draw_ns(&mut prng))
    };
    let mut world = World::new(5, NwrRules::new(2, 2, Confirm::None), 1 << 60, Box::new(link));
    for trial in 0..100_000_u64 {
        world.run_for(60_000 * MS);
        world.ask(0, KvCommand::Put(&trial.to_le_bytes(), b""));
        while world.answered < world.asked {
            world.step(Nanos::NEVER);
        }
        world.run_for(1 + (after_ms * 1e6) as u64);
        world.ask(1, KvCommand::Get(&trial.to_le_bytes()));
        while world.answered < world.asked {
            world.step(Nanos::NEVER);
        }
    }
    let reads = world.samples().reads();
    1.0 - reads.stale as f64 / reads.all as f64
}

/// The fits and figures are those of Bailis, Venkataraman, Franklin, Hellerstein and Stoica, *Probabilistically Bounded
/// Staleness for Practical Partial Quorums*, VLDB 2012.
///
/// With N = 3 and R = W = 1, a read right after a write sees that write in 97.4 % of the cases for `LinkedIn`'s SSDs,
/// 43.4 % for its disks, and 88.7 % for Yammer. The paper reports 97.4, 43.9 and 89.3 %.
#[test]
#[ignore = "long"]
fn staleness_is_that_of_bailis_et_al() {
    let ssd = Fit(0.9122, 0.235, 10.0, 1.66);
    for (name, write, others, at_once, settled_ms) in [
        ("SSD", ssd, ssd, 0.974, 1.85),
        ("disk", Fit(0.38, 1.05, 1.51, 0.183), ssd, 0.439, 45.5),
        ("Yammer", Fit(0.939, 3.0, 3.35, 0.0028), Fit(0.982, 1.5, 3.8, 0.0217), 0.893, 1364.0),
    ] {
        let [first, early, late] = [0.0, 0.7, 1.3].map(|share| fresh_share(write, others, share * settled_ms));
        println!("{name}: {first}, {early}, {late}");
        assert!((first - at_once).abs() < 0.01 && early < 0.999 && late >= 0.999, "{name}: {first}, {early}, {late}");
    }
}
