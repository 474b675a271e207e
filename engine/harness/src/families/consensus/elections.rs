//! The count of a point's elections.

use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use crate::cluster::{EventKind, Measured};
use crate::registry::{Findings, LinePart};
use crate::spec::Point;

pub(super) const PART: LinePart = LinePart {
    key: "elections",
    of: |point, measured, _| Ok(findings(point, measured)),
    schema: SchemaGenerator::subschema_for::<Elections>,
};

/// The elections in the window.
#[derive(Serialize, JsonSchema)]
struct Elections {
    /// Times that a replica became the leader of the first group, even if it had led before.
    won: usize,
}

fn findings(point: &Point, measured: &Measured) -> Option<Findings> {
    if !point.cluster.protocol.elects() {
        return None;
    }
    let events = measured.outcome.events.iter();
    let won = events.filter(|event| event.at_ns >= 0 && event.kind == EventKind::Leader).count();
    Some(Findings { value: json!(Elections { won }), ..Findings::default() })
}
