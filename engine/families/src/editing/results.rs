//! The part of a result line that editing has, its metrics, and the check of each replica's text.

use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Bytes, Number, Time};
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less};
use quorumbench_config::spec::{MachineName, Point};
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::rules::check::UNCHECKED;
use quorumbench_harness::family::{Checked, Findings, LinePart};
use quorumbench_harness::results::PointRecord;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::editors::EditorName;
use super::keys::{EDITOR, is_editing};
use super::typing::TypingNotes;

pub(super) const PART: LinePart =
    LinePart { key: "text", of: findings, schema: SchemaGenerator::subschema_for::<TextLine> };

pub(super) const TABLES: &[Table] = &[Table {
    section: "text",
    title: "Updates and merges of the editor",
    legend: &[],
    needs: Needs::Own(&HAS_TEXT),
    metrics: METRICS,
}];

const HAS_TEXT: Requirement = Requirement { text: "cluster.machine \"text\"", is_met: is_editing };

const METRICS: &[Metric] = &[
    less("update-bytes", "/text/update_bytes", Bytes, "mean size of the update for one edit").rank(0).compared(),
    less("longest-merge", "/text/longest_merge_ns", Time, "longest time to merge the updates that arrived together")
        .rank(0),
    less("largest-merge", "/text/largest_merge", Number, "most updates merged at once").rank(1),
];

/// The work of the editors in the window.
#[derive(Serialize, JsonSchema)]
struct TextLine {
    /// The crate and version of the editor; null for the built-in one.
    library: Option<&'static str>,
    /// Mean bytes of an edit's update, in the editor's own encoding.
    update_bytes: Option<f64>,
    /// Longest call that merged the updates of one turn; null in virtual time.
    longest_merge_ns: Option<u64>,
    /// Most updates in such a call.
    largest_merge: u64,
}

fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    if !is_editing(point) {
        return Ok(None);
    }
    let read = |(replica, notes): (usize, &Vec<u8>)| Some((replica, postcard::from_bytes::<TypingNotes>(notes).ok()?));
    let all: Vec<(usize, TypingNotes)> = measured.notes.iter().enumerate().filter_map(read).collect();
    let notes = || all.iter().map(|(_, notes)| notes);
    if let Some((replica, at)) = all.iter().find_map(|(replica, notes)| Some((replica, notes.wrong_from?))) {
        let detail =
            format!("the text of replica {replica} differs from the edits that it merged, from character {at} on");
        return Err(WitnessViolation::OfFamily { property: "convergence", detail });
    }
    let edits: u64 = notes().map(|notes| notes.edits).sum();
    let line = TextLine {
        library: point.get::<EditorName>(&EDITOR).adapter().and_then(|adapter| adapter.version),
        update_bytes: (edits > 0).then(|| notes().map(|notes| notes.update_bytes).sum::<u64>() as f64 / edits as f64),
        longest_merge_ns: notes().filter_map(|notes| notes.longest_merge_ns).max(),
        largest_merge: notes().map(|notes| notes.largest_merge).max().unwrap_or(0),
    };
    let waiting = all.iter().find(|(_, notes)| check && notes.is_waiting).map(|(replica, _)| {
        UNCHECKED.warn(format!("replica {replica} still lacked an update at the end, so its text was not checked"))
    });
    let checked = notes().filter(|notes| check && !notes.is_waiting).map(|notes| notes.known_edits).max();
    Ok(Some(Findings {
        value: json!(line),
        warnings: Vec::from_iter(waiting),
        checked_commands: checked,
        ..Findings::default()
    }))
}

/// Says what the check has shown of these runs, if one is of editing.
pub(super) fn checked(runs: &[&PointRecord]) -> Option<Checked> {
    runs.iter().any(|run| run.axis("machine") == MachineName::Text.name()).then(|| Checked {
        properties: "each replica's text is the result of the edits that it merged".into(),
        is_linearizable: false,
        gap: None,
    })
}
