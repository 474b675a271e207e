//! The outcomes of the trials so far. The turns of an interleaved run are processes of their own, and share theirs in a file.

use std::{env, fs};

use parking_lot::Mutex;
use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::reports::system::TrialFindings;
use quorumbench_harness::results::TRIALS_FILE;

type Outcome = Result<TrialFindings, String>;

static OUTCOMES: Mutex<Vec<(String, Outcome)>> = Mutex::new(Vec::new());

pub(super) fn get(point: &Point) -> Option<Outcome> {
    let mut outcomes = OUTCOMES.lock();
    if let Some(path) = env::var_os(TRIALS_FILE).filter(|_| outcomes.is_empty()) {
        // Without the file, or with that of another release, the trial runs again.
        *outcomes = fs::read(path).ok().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default();
    }
    let key = key_of(point);
    outcomes.iter().find(|(other, _)| *other == key).map(|(_, outcome)| outcome.clone())
}

pub(super) fn insert(point: &Point, outcome: Outcome) {
    let mut outcomes = OUTCOMES.lock();
    outcomes.push((key_of(point), outcome));
    if let Some((path, text)) = env::var_os(TRIALS_FILE).zip(serde_json::to_string(&*outcomes).ok()) {
        let _ = fs::write(path, text);
    }
}

/// Returns the settings that can change the outcome, as one text.
fn key_of(point: &Point) -> String {
    let reads = (point.read_share() > 0.0).then_some(point.reads.mode);
    let disk = (point.storage.durability, point.tests_syncs());
    format!("{:?}", (point.cluster.protocol.name(), point.cluster.replicas, disk, reads, &point.settings))
}
