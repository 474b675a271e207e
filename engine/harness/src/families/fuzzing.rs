//! Entries to private parsers, for the targets in `fuzz/`.

use std::sync::LazyLock;

use quorumbench_protocols::Frame;

use super::editing;
use super::systems::described;
use crate::cluster::feed_replica;
use crate::families::systems::adapter::{System as _, SystemSession, SystemSettings};
use crate::families::systems::described::commands::sample_settings;
use crate::families::systems::info::SystemInfo;
use crate::spec::ExperimentKind;
use crate::spec::{DescriptionFile, Point, Spec};

/// Gives a replica of the point, or a host of its trials, one frame in each turn.
pub fn feed(point: &Point, frames: &[Frame]) {
    match point.cluster.protocol.experiment() {
        ExperimentKind::Commands => feed_replica(point, frames),
        ExperimentKind::Epidemics => super::gossip::FEED_HOST(point, frames),
        ExperimentKind::Detection => super::swim::FEED_HOST(point, frames),
        ExperimentKind::Reconciliation => {}
    }
}

/// Returns a session of each kind that the point's system has.
pub fn sessions(point: &Point) -> Vec<Box<dyn SystemSession>> {
    let Some(info) = SystemInfo::of(point.cluster.protocol) else { return Vec::new() };
    let settings = SystemSettings::of(point);
    let questions = info.limit_questions.iter().map(|question| question(&settings));
    [info.adapter.session(&settings), info.adapter.status_session(&settings)].into_iter().chain(questions).collect()
}

/// Returns a session with the first member of a described system; `None` if the description is invalid.
pub fn described_session(text: &str) -> Option<Box<dyn SystemSession>> {
    static POINT: LazyLock<Point> =
        LazyLock::new(|| Spec::parse("name = 'fuzz'", "fuzz.toml", &[]).expect("a config").points().remove(0));
    let settings = sample_settings(&POINT);
    let (description, _) =
        described::parse::parse(&DescriptionFile { path: "fuzz.toml".into(), text: text.into() }).ok()?;
    description.sample_commands(&POINT);
    Some(description.session(&settings))
}

/// Returns whether the bytes are an editing trace.
pub fn is_trace(bytes: &[u8]) -> bool {
    editing::trace::parse(bytes).is_ok()
}
