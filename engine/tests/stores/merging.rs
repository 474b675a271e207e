//! Replicas that merge: they answer alone, converge, and are as stale as their links and rounds make them.

use std::time::Duration;

use bytes::BytesMut;
use quorumbench_config::spec::MachineName;
use quorumbench_harness::cluster::{Fault, FaultKind, Measured, Target};
use quorumbench_node::load::KvCommand;
use quorumbench_node::load::batch::{BatchHead, Writer};
use quorumbench_node::load::request::Request;
use quorumbench_node::replica::store::Store;
use quorumbench_protocols::deltas::Propagation;
use quorumbench_protocols::{Config, Frame, Head, LogSize, Nanos, NodeId, Payload, Prng};
use support::desk::{Desk, fails};
use support::reported::lines;

use crate::support;

const MS: u64 = 1_000_000;
const CLIENT: NodeId = NodeId(9);
const NO_LIMIT: LogSize = LogSize { slots: u64::MAX, bytes: u64::MAX };
const PROPAGATIONS: [Propagation; 2] = [Propagation::Broadcast, Propagation::AntiEntropy];

/// Three stores on a network that reorders frames.
struct Cluster {
    stores: Vec<Store>,
    now: Nanos,
    sequence: u64,
    prng: Prng,
}

impl Cluster {
    fn new(propagation: Propagation, limit: LogSize, seed: u64) -> Self {
        let configs = (0..3).map(|id| Config { window: 1, ..Config::new(NodeId(id), 3) });
        let stores = configs
            .zip(3 * seed..)
            .map(|(config, seed)| Store::new(&config, propagation, MachineName::Kv, limit, seed));
        Self { stores: stores.collect(), now: Nanos::ZERO, sequence: 0, prng: Prng::new(seed) }
    }

    /// Sends a batch to a store, and returns the answer of the same turn.
    fn ask(&mut self, at: usize, commands: &[KvCommand<'_>]) -> (Option<Request>, Payload) {
        self.sequence += 1;
        let mut chunk = BytesMut::new();
        let mut writer = Writer::new(&mut chunk, BatchHead::next(CLIENT.0, self.sequence, self.sequence, None));
        commands.iter().for_each(|command| writer.command(|chunk| command.write(chunk)));
        let store = &mut self.stores[at];
        store.inbox.push(Frame { head: Request::Submit.head(CLIENT), body: writer.finish().into() });
        store.turn(self.now, None);
        let mut answers = store.transmits().extract_if(.., |sent| sent.head.kind >= Head::FIRST_FOREIGN_KIND);
        answers.next().map(|answer| (Request::read(&answer.head), answer.body)).expect("an answer")
    }

    /// Runs steps of 10 ms. A frame arrives as often as `copies` says for its sender and recipient.
    fn run(&mut self, steps: usize, mut copies: impl FnMut(u32, u32) -> u64) {
        for _ in 0..steps {
            self.now += 10 * MS;
            let mut sent: Vec<_> = self.stores.iter_mut().flat_map(|store| store.transmits().drain(..)).collect();
            self.prng.shuffle(&mut sent);
            for (to, sent) in sent.iter().flat_map(|sent| sent.to.iter().map(move |to| (to.0, sent))) {
                let frames =
                    (0..copies(sent.head.from.0, to)).map(|_| Frame { head: sent.head, body: sent.body.clone() });
                self.stores[to as usize].inbox.extend(frames);
            }
            self.stores.iter_mut().for_each(|store| store.turn(self.now, None));
        }
    }
}

#[test]
fn every_store_ends_with_the_last_writes_although_frames_are_lost_doubled_and_reordered() {
    for (seed, propagation) in (0..20).zip(PROPAGATIONS.into_iter().cycle()) {
        let mut cluster = Cluster::new(propagation, NO_LIMIT, seed);
        let mut single = Cluster::new(propagation, NO_LIMIT, seed);
        let mut prng = Prng::new(seed).fork(1);
        for value in 0..150 {
            let [key, other, value] = [prng.below(30), prng.below(30), value].map(|byte| [byte as u8]);
            let commands = [KvCommand::Put(&key, &value), KvCommand::Get(&key), KvCommand::Delete(&other)];
            cluster.ask(prng.below(3) as usize, &commands);
            single.ask(0, &commands);
            cluster.run(1, |_, _| prng.below(3));
        }
        cluster.run(200, |_, _| 1);
        for (at, key) in (0..3).flat_map(|at| (0..30).map(move |key| (at, [key]))) {
            let read = [KvCommand::Get(&key)];
            assert_eq!(cluster.ask(at, &read).1, single.ask(0, &read).1, "seed {seed}, store {at}, key {key:?}");
        }
        for store in &cluster.stores {
            assert_eq!((store.exchange().merged(), store.exchange().kept()), (150, LogSize::default()));
            assert_eq!((store.stats().applied, store.stats().malformed), (300, 0), "each write once, and no read");
        }
    }
}

#[test]
fn a_write_reaches_a_store_that_never_hears_its_origin() {
    for propagation in PROPAGATIONS {
        let mut cluster = Cluster::new(propagation, NO_LIMIT, 1);
        cluster.ask(0, &[KvCommand::Put(b"k", b"v")]);
        cluster.run(100, |from, to| u64::from(from == 1 || to == 1));
        assert!(cluster.ask(2, &[KvCommand::Get(b"k")]).1.pieces().concat().ends_with(b"v"), "{propagation:?}");
    }
}

#[test]
fn each_side_of_a_split_reads_its_own_write_and_the_later_one_replaces_the_other_afterwards() {
    for propagation in PROPAGATIONS {
        let mut cluster = Cluster::new(propagation, NO_LIMIT, 1);
        let values = |cluster: &mut Cluster| {
            [0, 1, 2].map(|at| cluster.ask(at, &[KvCommand::Get(b"k")]).1.pieces().concat().pop().map(char::from))
        };
        for (at, value) in [(0, b"a"), (2, b"b")] {
            cluster.ask(at, &[KvCommand::Put(b"k", value)]);
            cluster.run(50, |from, to| u64::from(from != 2 && to != 2));
        }
        assert_eq!(values(&mut cluster), ['a', 'a', 'b'].map(Some), "{propagation:?}");
        cluster.run(100, |_, _| 1);
        assert_eq!(values(&mut cluster), [Some('b'); 3], "{propagation:?}");
    }
}

#[test]
fn a_store_is_busy_while_it_keeps_too_much_for_its_peers() {
    let mut cluster = Cluster::new(Propagation::Broadcast, LogSize { slots: 1, ..NO_LIMIT }, 1);
    let write = [KvCommand::Put(b"k", b"v")];
    cluster.ask(0, &write);
    cluster.run(30, |_, to| u64::from(to != 2));
    assert!(matches!(cluster.ask(0, &write).0, Some(Request::Busy { .. })));
    cluster.run(30, |_, _| 1);
    assert!(matches!(cluster.ask(0, &write).0, Some(Request::Applied { .. })));
}

#[test]
fn random_frames_are_counted_as_malformed_and_stop_no_store() {
    let mut cluster = Cluster::new(Propagation::AntiEntropy, NO_LIMIT, 1);
    let mut prng = Prng::new(1);
    for _ in 0..2000 {
        let words = [0; 6].map(|_| [0, 1, 2, 3, 1 << 61, u64::MAX][prng.below(6) as usize]);
        let body: bytes::Bytes =
            words.into_iter().flat_map(u64::to_le_bytes).take(4 * prng.below(9) as usize).collect();
        let [kind, from] = [6, 4].map(|bound| prng.below(bound) as u8);
        let head = Head { kind, from: NodeId(from.into()), words, body_len: body.len() as u32, ..Head::default() };
        cluster.stores[0].inbox.push(Frame { head, body: body.into() });
    }
    cluster.run(20, |_, _| 1);
    assert!(cluster.stores[0].stats().malformed > 1000);
    assert!(matches!(cluster.ask(0, &[KvCommand::Put(b"k", b"v")]).0, Some(Request::Applied { .. })));
}

/// Measures replicas that are 5 ms apart, with clients 50 us away.
fn measure(protocol: &str, faults: &[Fault]) -> Measured {
    let config = format!(
        "cluster = {{ protocol = '{protocol}', transport = 'sim', heartbeat = '40ms' }}
        network = {{ delay = '5ms' }}
        load = {{ rate = 1000, clients = 3, resend = '50ms' }}
        run = {{ warmup = '100ms', duration = '2s' }}"
    );
    support::measure(&config, faults)
}

#[test]
fn a_broadcast_is_stale_for_one_delay_and_gossip_for_about_a_round() {
    for (protocol, expected) in [("crdt-store", 5 * MS..5 * MS + 50_000), ("gossip-store", 20 * MS..60 * MS)] {
        let outcome = measure(protocol, &[]);
        assert!(outcome.recording.response.value_at_quantile(0.99) < 150_000, "{protocol} waits for no peer");
        let staleness = outcome.staleness.expect("measured");
        let p50 = staleness.times.value_at_quantile(0.5);
        assert!(expected.contains(&p50), "{protocol}: {p50}");
        assert!(staleness.merged_share() > Some(0.95), "{protocol}");
    }
}

#[test]
#[ignore = "long"]
fn a_store_is_stale_for_as_long_as_it_was_away_and_catches_up() {
    for (protocol, kind) in [("crdt-store", FaultKind::Partition), ("gossip-store", FaultKind::Kill)] {
        let for_good = Fault::new(Duration::from_millis(500), kind).on(Target::Id(2));
        let outcome = measure(protocol, &[for_good.lasting(Duration::from_millis(600))]);
        let longest = outcome.staleness.expect("measured").times.max();
        assert!((590 * MS..850 * MS).contains(&longest), "{protocol}: {longest}");
        assert!(outcome.faults[0].catch_up_ns.is_some_and(|ns| ns < 100 * MS), "{:?}", outcome.faults);
        let share = measure(protocol, &[for_good]).staleness.and_then(|staleness| staleness.merged_share());
        assert!(share.is_some_and(|share| (0.55..0.7).contains(&share)), "half of the merges of 1.5 s: {share:?}");
    }
}

#[test]
#[ignore = "long"]
fn processes_answer_over_tcp_and_report_staleness() {
    let desk = Desk::new(
        "name = 'stores'
        cluster = { protocol = ['crdt-store', 'gossip-store'], transport = 'tokio-tcp', placement = 'processes' }
        load = { rate = 500, clients = 2 }
        run = { warmup = '10ms', duration = '2m', until_answered = 100 }",
    );
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let points = lines(&desk.only_run("results"));
    assert_eq!(points.iter().filter(|point| point["staleness_ns"].is_object()).count(), 2);
}

#[test]
#[ignore = "long unless optimised"]
fn the_bundled_config_shows_staleness_beside_raft_and_only_raft_is_checked() {
    let desk = Desk::new("");
    let set = ["transport=sim", "rate=[500,1000]", "run.warmup=10ms", "run.duration=300ms"].map(|set| ["--set", set]);
    let said =
        desk.run(&[&["run", "replicas-that-merge", "--quiet", "--verbose", "--check"], set.as_flattened()].concat());
    assert!(said.out.contains(" Not checked: ") && said.out.contains(" lowest p50"), "{said:?}");
    assert!(said.out.contains(" staleness ") && said.out.contains(" wire bytes"), "{said:?}");
    let run = desk.only_run("results");
    let report = std::fs::read_to_string(run.join("report.html")).expect("a report");
    assert!(report.contains("p99 of the time until a write reaches another replica, by throughput"));
    for point in lines(&run) {
        assert_eq!(point["checked"], point["axes"]["protocol"] == "raft");
        assert_eq!(point["checked"], point["staleness_ns"].is_null());
    }
}

#[test]
fn settings_that_need_a_log_are_refused() {
    let desk = Desk::new("name = 'x'\ncluster = { protocol = 'crdt-store', transport = 'sim', machine = 'kv' }");
    fails(&desk.run(&["run", "x.toml", "--check"]), 2, &["not linearizable"]);
    for (set, why) in [("groups=2", "has no log"), ("cost.sync=1ms", "has no log"), ("mode=index", "has no leader")] {
        fails(&desk.run(&["run", "x.toml", "--set", set]), 2, &[why]);
    }
}
