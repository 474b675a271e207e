//! Built-in protocols as guests: they pass as they are, and each planted breach is named by its rule.
#![expect(clippy::disallowed_types, reason = "a guest is some protocol")]

use std::collections::VecDeque;
use std::vec::Drain;

use quorumbench_config::spec::ReadsMode;
use quorumbench_protocols::multipaxos::MultiPaxos;
use quorumbench_protocols::raft::Raft;
use quorumbench_protocols::{
    Config, DeliveryKind, Feature, Frame, Head, Input, Malformed, Nanos, NodeId, Outbox, Payload, Protocol, Record,
    Setting, SettingError, Settings,
};

use crate::Coverage;
use crate::Opaque;
use crate::ScenarioOverrides;
use crate::SimFault;
use crate::checks::property;
use crate::runner::run_refereed;
use crate::variant::Variant;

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

    fn step_frames(&mut self, now: Nanos, frames: &mut Drain<'_, Frame>, out: &mut Outbox) {
        match &*self.breach {
            "takes-requests" => frames.for_each(drop),
            "takes-last-frame" => drop(frames.next_back()),
            _ => {}
        }
        self.raft.step_frames(now, frames, out);
    }

    fn step_batches(&mut self, now: Nanos, batches: &mut VecDeque<Payload>, out: &mut Outbox) {
        if self.breach == "takes-last-batch" {
            batches.pop_back();
        }
        self.raft.step_batches(now, batches, out);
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
        let failure = run_refereed::<Opaque<Breaker>>(1, &overrides, Some(&breach(name)), None, None).0.failure;
        let detail = failure.map(|failure| failure.violation.detail).unwrap_or_default();
        assert!(detail.contains(&format!("(rule {rule} of the contract)")), "{name}: {detail}");
    }
}

/// Returns the seeds whose clients send bursts.
fn burst_seeds() -> impl Iterator<Item = u64> {
    (1..).filter(|&seed| Variant::draw(seed).is_some_and(|variant| variant.has_bursts))
}

#[test]
fn a_burst_takes_only_its_own_frames_and_only_from_the_front() {
    let overrides = ScenarioOverrides { length: Some(30), ..ScenarioOverrides::default() };
    for name in ["takes-requests", "takes-last-frame", "takes-last-batch"] {
        let run = |seed| run_refereed::<Opaque<Breaker>>(seed, &overrides, Some(&breach(name)), None, None).0.failure;
        let violation = burst_seeds().take(20).find_map(run).expect("a seed finds it").violation;
        assert_eq!(violation.property, property::CONTRACT, "{name}: {violation}");
        assert!(violation.detail.contains("(rule 9 of the contract)"), "{name}: {violation}");
    }
}

#[test]
fn a_guest_runs_its_burst_methods() {
    let overrides = ScenarioOverrides { length: Some(30), ..ScenarioOverrides::default() };
    let mut coverage = Coverage::default();
    for seed in burst_seeds().take(12) {
        let (outcome, reached) = run_refereed::<Opaque<Raft>>(seed, &overrides, Some(&Settings::default()), None, None);
        assert_eq!(outcome.failure, None, "seed {seed}");
        coverage += reached;
    }
    let Coverage { leader_bursts, follower_bursts, merged_bursts, applied_bursts, .. } = coverage;
    assert!(
        [leader_bursts, follower_bursts, merged_bursts, applied_bursts].iter().all(|&count| count > 10),
        "{coverage:?}"
    );
}

#[test]
fn settings_that_a_node_refuses_are_a_failure_and_no_panic() {
    let failure =
        run_refereed::<Opaque<Breaker>>(1, &ScenarioOverrides::default(), Some(&breach("refuses")), None, None)
            .0
            .failure;
    assert!(failure.expect("it fails").violation.detail.contains("`breach` is refused"));
}

#[test]
fn correct_protocols_pass_by_their_deliveries_alone() {
    let overrides = ScenarioOverrides { length: Some(30), ..ScenarioOverrides::default() };
    for seed in 1..=8 {
        let raft = run_refereed::<Opaque<Breaker>>(seed, &overrides, Some(&breach("none")), None, None).0;
        let paxos = run_refereed::<Opaque<MultiPaxos>>(seed, &overrides, Some(&Settings::default()), None, None).0;
        assert!(raft.stats.slots > 0 && paxos.stats.slots > 0);
        assert_eq!((raft.failure, paxos.failure), (None, None), "seed {seed}");
    }
}
