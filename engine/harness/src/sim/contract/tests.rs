//! Built-in protocols as guests: they pass as they are, and each planted breach is named by its rule.
#![expect(clippy::disallowed_types, reason = "a guest is some protocol")]

use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::{
    Config, DeliveryKind, Feature, Head, Input, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, Record, Setting,
    SettingError, Settings,
};

use crate::sim::runner::run_refereed;
use crate::sim::{Opaque, ScenarioOverrides, SimFault};
use crate::spec::ReadsMode;

/// Raft with the breach that the setting `breach` names.
struct Breaker {
    raft: Raft,
    breach: String,
}

impl Protocol for Breaker {
    const SNAPSHOT_RECORD: Option<u8> = Raft::SNAPSHOT_RECORD;
    const FEATURES: &'static [Feature] = Raft::FEATURES;

    fn new(config: &Config, seed: u64) -> Self {
        Self { raft: Raft::new(config, seed), breach: String::new() }
    }

    fn recover(config: &Config, seed: u64, records: &[Record]) -> Result<Self, Malformed> {
        Ok(Self { raft: Raft::recover(config, seed, records)?, breach: String::new() })
    }

    fn configure(&mut self, settings: &Settings) -> Result<(), SettingError> {
        settings.text("breach")?.clone_into(&mut self.breach);
        if self.breach == "refuses" { Err(SettingError::new("breach", "is refused")) } else { Ok(()) }
    }

    fn step(&mut self, now: Nanos, input: Input<'_>, out: &mut Outbox) -> Result<(), Malformed> {
        let before = out.records.len();
        match (&*self.breach, input) {
            ("drops-batches", Input::Submit(_)) | ("drops-reads", Input::Read { .. }) => {}
            _ => self.raft.step(now, input, out)?,
        }
        self.change_records(&mut out.records[before..]);
        Ok(())
    }

    fn flush(&mut self, now: Nanos, out: &mut Outbox) {
        let (records, transmits) = (out.records.len(), out.transmits.len());
        self.raft.flush(now, out);
        self.change_records(&mut out.records[records..]);
        for transmit in &mut out.transmits[transmits..] {
            match &*self.breach {
                "foreign-kind" => transmit.head.kind |= Head::FIRST_FOREIGN_KIND,
                "wrong-sender" => transmit.head.from = NodeId(40),
                _ => {}
            }
        }
        for delivery in &mut out.deliveries {
            match &*self.breach {
                "slots-from-zero" => delivery.slot = delivery.slot - 1,
                "cuts-batches" if delivery.kind == DeliveryKind::Batch => {
                    delivery.body = delivery.body.slice(0, delivery.body.len() - 1);
                }
                _ => {}
            }
        }
    }

    fn deadline(&self) -> Nanos {
        if self.breach == "spins" { Nanos::ZERO } else { self.raft.deadline() }
    }

    fn room(&self) -> usize {
        self.raft.room()
    }

    fn leader(&self) -> Option<NodeId> {
        self.raft.leader()
    }

    fn wants_snapshot(&self) -> bool {
        self.raft.wants_snapshot()
    }
}

impl Breaker {
    fn change_records(&self, records: &mut [Record]) {
        for record in records {
            match &*self.breach {
                "skips-numbers" => record.lsn += 1,
                "own-records" => (record.head.body_len, record.body) = (0, Payload::EMPTY),
                _ => {}
            }
        }
    }
}

fn breach(name: &str) -> Settings {
    Settings::default().with("breach", Setting::Text(name.into()))
}

#[test]
fn each_broken_rule_is_named() {
    let overrides = ScenarioOverrides {
        without: SimFault::ALL.to_vec(),
        length: Some(10),
        reads: Some(ReadsMode::Index),
        ..ScenarioOverrides::default()
    };
    for (name, rule) in [
        ("slots-from-zero", 2),
        ("cuts-batches", 2),
        ("drops-batches", 3),
        ("foreign-kind", 4),
        ("wrong-sender", 4),
        ("skips-numbers", 5),
        ("own-records", 6),
        ("drops-reads", 7),
        ("spins", 8),
    ] {
        let failure = run_refereed::<Opaque<Breaker>>(1, &overrides, Some(&breach(name)), None, None).failure;
        let detail = failure.map(|failure| failure.violation.detail).unwrap_or_default();
        assert!(detail.contains(&format!("(rule {rule} of the contract)")), "{name}: {detail}");
    }
}

#[test]
fn settings_that_a_node_refuses_are_a_failure_and_no_panic() {
    let failure =
        run_refereed::<Opaque<Breaker>>(1, &ScenarioOverrides::default(), Some(&breach("refuses")), None, None).failure;
    assert!(failure.expect("it fails").violation.detail.contains("`breach` is refused"));
}

#[test]
fn correct_protocols_pass_by_their_deliveries_alone() {
    let overrides = ScenarioOverrides { length: Some(30), ..ScenarioOverrides::default() };
    for seed in 1..=8 {
        let raft = run_refereed::<Opaque<Breaker>>(seed, &overrides, Some(&breach("none")), None, None);
        let paxos = run_refereed::<Opaque<MultiPaxos>>(seed, &overrides, Some(&Settings::default()), None, None);
        assert!(raft.stats.slots > 0 && paxos.stats.slots > 0);
        assert_eq!((raft.failure, paxos.failure), (None, None), "seed {seed}");
    }
}
