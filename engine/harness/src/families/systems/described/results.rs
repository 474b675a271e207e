//! The part of a result line that a described system has: what its trial found, and how it differs from the config.

use std::collections::BTreeMap;

use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use crate::check::witness::WitnessViolation;
use crate::cluster::{Measured, SystemReport, TrialFindings};
use crate::diagnosis::doubts::WarningSeverity::Failing;
use crate::diagnosis::doubts::{WarningKind, warning};
use crate::registry::{Findings, LinePart};
use crate::results::PointWarning;
use crate::spec::keys::{DURABILITY, ELECTION_TIMEOUT, MODE};
use crate::spec::{Point, ReadsMode};
use crate::text::thousands;

pub(super) const PART: LinePart =
    LinePart { key: "described", of: findings, schema: SchemaGenerator::subschema_for::<DescribedLine> };

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("unreplicated", "a described system acknowledged a write while all its followers were paused",
        "acknowledge a write only once a majority has it")
        .marks(Failing, "acknowledged writes before replicating them").told("Unreplicated: ").breaks_safety(),
    warning("local_reads", "a described system served a read while all its followers were paused, so it has a lease, or its reads may be stale",
        "ask for consistent reads in the description, or run with --check and a paused leader"),
    warning("serial_server", "a described system handles the requests of a connection one after another, which limits its throughput",
        "handle each line concurrently, and reply in any order")
        .told("Serial server: ").understates("the server handles a connection's requests one after another"),
    warning("server_errors", "a described system answered requests with errors that no fault explains; their commands were sent again",
        "remove the cause that the quoted error names")
        .told(""),
    warning("no_keep_alive", "a described system closes each HTTP connection after one response, so latencies include a TCP handshake",
        "serve HTTP/1.1 with Content-Length or chunks"),
];

/// A system that a file describes.
#[derive(Serialize, JsonSchema)]
struct DescribedLine {
    /// The settings in which the system goes its own way, by the names of their axes.
    own_settings: BTreeMap<&'static str, &'static str>,
    /// True if its members tell the index of their last applied write, without which `caught-up` is absent.
    tells_applied: bool,
    /// The CPU time of the driver in the window, which no metric of the members includes; absent without a driver.
    #[serde(skip_serializing_if = "Option::is_none")]
    driver_cpu_ns: Option<u64>,
}

#[expect(clippy::unnecessary_wraps, reason = "the parts of other families can fail")]
fn findings(point: &Point, measured: &Measured, _: bool) -> Result<Option<Findings>, WitnessViolation> {
    let (Some(description), Some(report)) = (point.description(), &measured.system) else { return Ok(None) };
    let mut own_settings = BTreeMap::new();
    if let Some(durability) = description.durability {
        own_settings.insert(DURABILITY.coordinate, durability.name());
    }
    if !description.takes_election_timeout {
        own_settings.insert(ELECTION_TIMEOUT.coordinate, "own");
    }
    if report.trial.has_local_reads && point.read_share() > 0.0 && point.reads.mode == ReadsMode::Index {
        own_settings.insert(MODE.coordinate, "local");
    }
    let line = DescribedLine { own_settings, tells_applied: report.tells_applied, driver_cpu_ns: report.driver_cpu_ns };
    let mut warnings = warnings(&description.name, report.trial);
    warnings.extend(server_errors(point, report));
    Ok(Some(Findings { value: json!(line), warnings, ..Findings::default() }))
}

/// Warns of error replies. A failover brings some about, so with faults they must be most of all replies.
fn server_errors(point: &Point, report: &SystemReport) -> Option<PointWarning> {
    let SystemReport { counts, last_error, .. } = report;
    let explained = if point.faults().is_empty() { 0 } else { counts.all / 2 };
    let [errors, all] = [counts.errors, counts.all].map(|count| thousands(count as f64));
    (counts.errors > explained).then(|| {
        PointWarning::new(
            "server_errors",
            format!("{errors} of {all} requests got an error; the last one: {last_error}"),
        )
    })
}

fn warnings(system: &str, trial: TrialFindings) -> Vec<PointWarning> {
    let all = [
        (
            trial.is_unreplicated,
            "unreplicated",
            "acknowledged a write while all its followers were paused, so a failover can lose acknowledged writes",
        ),
        (
            trial.has_local_reads,
            "local_reads",
            "served a read while all its followers were paused, so it has a lease, or its reads may be stale",
        ),
        (
            trial.is_serial,
            "serial_server",
            "handles the requests of a connection one after another, so its max throughput is a lower bound",
        ),
        (
            trial.closes_connections,
            "no_keep_alive",
            "closes each connection after one response, so latencies include a TCP handshake",
        ),
    ];
    all.into_iter()
        .filter(|(is_found, ..)| *is_found)
        .map(|(_, code, text)| PointWarning::new(code, format!("{system} {text}")))
        .collect()
}
