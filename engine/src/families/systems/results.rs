//! The part of a result line that a system has, with the results of its check.

use std::collections::BTreeSet;

use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::check::{self, HistoryFindings};
use crate::analysis::doubts::{Trouble, warning};
use crate::check::linearizability::Verdict;
use crate::check::witness::WitnessViolation;
use crate::cluster::{EventKind, Measured};
use crate::registry::{Findings, LinePart};
use crate::results::warnings::NOT_LINEARIZABLE;
use crate::spec::Point;

pub(super) const PART: LinePart =
    LinePart { key: "system", of: findings, schema: SchemaGenerator::subschema_for::<SystemLine<'_>> };

#[rustfmt::skip]
pub(super) const TROUBLES: &[Trouble] = &[
    warning("endpoint_lost", "a member of the service did not answer at the end", "check that member").told(""),
    warning("forwarded", "the leader was not among the endpoints, so writes took one more round trip", "name all members").told(""),
];

/// The service that was measured.
#[derive(Serialize, JsonSchema)]
struct SystemLine<'a> {
    /// The versions that its members told.
    versions: &'a BTreeSet<String>,
    /// The command line of member 0; empty for a cluster that the run did not start.
    command: &'a [String],
    /// The members of such a cluster.
    endpoints: Vec<&'a str>,
    /// Null without `--check`.
    check: Option<SystemCheckLine>,
}

/// The results of the check. Reads with the mode `stale` are not part of it.
#[derive(Serialize, JsonSchema)]
struct SystemCheckLine {
    /// Requests in the history. Each copy of a command is one.
    operations: u64,
    /// Writes among them whose outcome is unknown.
    unknown_writes: u64,
    /// Reads that found a value. The check reads each written key once more at the end.
    reads_of_writes: u64,
    /// Reads that missed an acknowledged write, as the system's documents allow.
    stale_reads: u64,
    /// Acknowledged writes that were missing at the end. A run with any is invalid, and is not stored.
    lost_writes: u64,
}

fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    let Some(report) = &measured.system else { return Ok(None) };
    let mut warnings = Vec::from_iter(report.is_forwarded.then(|| {
        "forwarded: the leader is not among the endpoints, so each write took one more round trip; name all members"
            .into()
    }));
    if !report.lost_endpoints.is_empty() {
        warnings.push(format!("endpoint_lost: no answer at the end from {}", report.lost_endpoints.join(" and ")));
    }
    let found =
        check.then(|| check::examine(&[&report.first_writes[..], &report.history].concat(), &report.last_reads));
    if let Some(found) = &found {
        warnings.extend(judge(point, measured, found)?);
    }
    let check = found.map(|found| SystemCheckLine {
        operations: (report.history.len() + report.last_reads.len()) as u64,
        unknown_writes: report.history.iter().filter(|each| each.answered_ns.is_none()).count() as u64,
        reads_of_writes: found.reads_of_writes,
        stale_reads: found.stale_reads.len() as u64,
        lost_writes: found.lost_writes,
    });
    let checked_commands = check.as_ref().map(|check| check.operations);
    let line = SystemLine {
        versions: &report.versions,
        command: &report.command,
        endpoints: point.endpoints().collect(),
        check,
    };
    Ok(Some(Findings { value: json!(line), warnings, checked_commands, ..Findings::default() }))
}

/// Returns the warning about stale reads that the system's documents allow, and any other finding as an error.
fn judge(point: &Point, measured: &Measured, found: &HistoryFindings) -> Result<Option<String>, WitnessViolation> {
    let system = point.cluster.protocol;
    let violated = |property, detail| Err(WitnessViolation::OfFamily { property, detail });
    if found.lost_writes > 0 {
        return violated("durability", format!("{system} has lost {} acknowledged writes", found.lost_writes));
    }
    if let Some(first) = found.wrong_swaps.first() {
        let (count, key) = (found.wrong_swaps.len(), first.key);
        let what = if first.is_write { "lost an update" } else { "failed without a cause" };
        return violated(
            "compare-and-swap",
            format!("{system} judged {count} of them wrongly; one of key {key} {what}"),
        );
    }
    match &found.verdict {
        None => {}
        Some(Verdict::Unknown) => {
            return violated(
                "linearizability",
                "undecided, because too many commands overlap on one key; use more keys".into(),
            );
        }
        Some(verdict) => return violated("linearizability", verdict.detail()),
    }
    let Some(first) = found.stale_reads.first() else { return Ok(None) };
    let reads =
        if found.stale_reads.len() == 1 { "1 read".into() } else { format!("{} reads", found.stale_reads.len()) };
    let stale =
        format!("{reads} missed an acknowledged write, such as one of key {} at member {}", first.key, first.member);
    let leaders = measured.outcome.events.iter().filter(|event| event.kind == EventKind::Leader).count();
    match system.card().system.and_then(|card| card.stale_reads).filter(|_| leaders > 1) {
        Some(document) => Ok(Some(format!(
            "{NOT_LINEARIZABLE}: {stale}, which is documented for a deposed leader of {system} ({document}); no write was lost"
        ))),
        None => violated("linearizability", stale),
    }
}
