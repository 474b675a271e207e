//! The count of a point's elections, and where they have left the leaders.

use quorumbench_config::spec::Point;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use crate::cluster::{EventKind, Measured};
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::family::{Findings, LinePart};

pub(super) const PART: LinePart = LinePart {
    key: "elections",
    of: |point, measured, _| Ok(findings(point, measured)),
    schema: SchemaGenerator::subschema_for::<Elections>,
};

pub(super) const LEADERS_CONCENTRATED: WarningKind = warning(
    "leaders_concentrated",
    "a busy replica ended up leading more groups than any did at first, which lowers max throughput",
    "lower the load",
)
.told("")
.raised_by(concentrated_leaders);

/// The elections in the window.
#[derive(Serialize, JsonSchema)]
struct Elections {
    /// Times that a replica became the leader of a group, even if it had led before.
    won: usize,
}

fn findings(point: &Point, measured: &Measured) -> Option<Findings> {
    if !point.cluster.protocol.elects() {
        return None;
    }
    let events = measured.events.iter();
    let won = events.filter(|event| event.at_ns >= 0 && event.kind == EventKind::Leader).count();
    // Events are those of the first group, but outlast a replica's crash.
    let won = won.max(measured.elections as usize);
    Some(Findings { value: json!(Elections { won }), ..Findings::default() })
}

/// Warns if a busy replica has come to lead more groups than any did at first.
fn concentrated_leaders(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    if !point.cluster.protocol.elects() {
        return None;
    }
    let groups_led = &measured.groups_led;
    let before = groups_led.iter().map(|led| led[0]).max().filter(|&most| most > 0)?;
    let concentrated = groups_led.iter().zip(&measured.nodes.each).enumerate().filter(|(_, (led, _))| led[1] > before);
    let used = concentrated.map(|(id, (led, node))| {
        let [nic, cpu] = [node.nic_sent, node.busy].map(Option::unwrap_or_default);
        (id, led[1], if nic > cpu { "NIC" } else { "CPU" }, nic.max(cpu))
    });
    let (id, after, resource, share) = used.max_by(|a, b| a.3.total_cmp(&b.3)).filter(|used| used.3 >= MIN_BUSY)?;
    Some(format!(
        "{} ended up leading {after} groups, where none led more than {before} at first, and its \
         {resource} was {:.0} % busy; leaders are not rebalanced, so lower the load",
        point.replica_name(id),
        100.0 * share
    ))
}

/// The utilisation over the whole window from which a replica may be overloaded at its end.
const MIN_BUSY: f64 = 0.8;
