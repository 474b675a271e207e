//! Entries to private parsers, for the targets in `fuzz/`.

use std::sync::LazyLock;

use quorumbench_config::spec::{DescriptionFile, Point, Spec};

use super::adapter::{System as _, SystemSession, SystemSettings};
use super::described;
use super::described::commands::sample_settings;
use super::described::database::connection_string::ConnectionString;
use super::info::SystemInfo;

/// Returns a session of each kind that the point's system has.
pub fn sessions(point: &Point) -> Vec<Box<dyn SystemSession>> {
    let Some(info) = SystemInfo::of(point.cluster.protocol) else { return Vec::new() };
    let settings = SystemSettings::of(point);
    let questions = info.limit_questions.iter().map(|question| question(&settings));
    [info.adapter.session(&settings), info.adapter.status_session(&settings)].into_iter().chain(questions).collect()
}

/// Returns whether a text is a valid connection string. One that would ask a name server counts as invalid.
pub fn is_connection_string(text: &str) -> bool {
    !text.to_ascii_lowercase().contains("+srv") && ConnectionString::parse(text).is_ok()
}

/// Returns a session with the first member of a described system; `None` if the description is invalid.
pub fn described_session(text: &str) -> Option<Box<dyn SystemSession>> {
    static POINT: LazyLock<Point> =
        LazyLock::new(|| Spec::parse("name = 'fuzz'", "fuzz.toml", &[]).expect("a config").points().remove(0));
    let settings = sample_settings(&POINT);
    let (description, _) =
        described::parse::parse(&DescriptionFile { path: "fuzz.toml".into(), text: text.into() }).ok()?;
    description.sample_commands(&POINT);
    Some(description.session(&description.with_defaults(settings)))
}
