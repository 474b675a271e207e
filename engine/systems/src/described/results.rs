//! The part of a result line that a described system has: what its trial found, and how it differs from the config.

use std::collections::BTreeMap;

use quorumbench_config::spec::keys::{DURABILITY, ELECTION_TIMEOUT, MODE};
use quorumbench_config::spec::{Point, ReadsMode};
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::family::{Findings, LinePart};
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::description::Description;

pub(super) const PART: LinePart =
    LinePart { key: "described", of: findings, schema: SchemaGenerator::subschema_for::<DescribedLine> };

/// A system that a file describes.
#[derive(Serialize, JsonSchema)]
struct DescribedLine {
    /// The settings in which the system goes its own way, by the names of their axes.
    own_settings: BTreeMap<&'static str, &'static str>,
    /// True if its members tell the index of their last applied write, without which `caught-up` is absent.
    tells_applied: bool,
    /// The CPU time of the drivers in the window, which no metric of the members includes; absent without a driver.
    #[serde(skip_serializing_if = "Option::is_none")]
    driver_cpu_ns: Option<u64>,
    /// The reason why the trial could not test the durability `fsync`; absent if it did, or if the system claims less.
    #[serde(skip_serializing_if = "Option::is_none")]
    untested_sync: Option<String>,
}

#[expect(clippy::unnecessary_wraps, reason = "the parts of other families can fail")]
fn findings(point: &Point, measured: &Measured, _: bool) -> Result<Option<Findings>, WitnessViolation> {
    let (Some(description), Some(report)) = (Description::of(point), &measured.system) else { return Ok(None) };
    let mut own_settings = BTreeMap::new();
    if let Some(durability) = description.durability
        && !point.is_attached()
    {
        own_settings.insert(DURABILITY.coordinate, durability.name());
    }
    if !description.takes_election_timeout && !point.is_attached() {
        own_settings.insert(ELECTION_TIMEOUT.coordinate, "own");
    }
    if report.trial.has_local_reads && point.read_share() > 0.0 && point.reads.mode == ReadsMode::Index {
        own_settings.insert(MODE.coordinate, "local");
    }
    let line = DescribedLine {
        own_settings,
        tells_applied: report.tells_applied,
        driver_cpu_ns: report.driver_cpu_ns,
        untested_sync: report.trial.untested_sync.map(|why| why.to_string()),
    };
    Ok(Some(Findings { value: json!(line), ..Findings::default() }))
}
