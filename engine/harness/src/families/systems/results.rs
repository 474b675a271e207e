//! The part of a result line that a system has, with the results of its check.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_protocols::Nanos;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use super::check::{self, HistoryFindings};
use super::drill::{self, ElectionLine, LostWrite, MemberLine};
use super::watches::{self, WatchFindings};
use crate::check::linearizability::Verdict;
use crate::check::witness::WitnessViolation;
use crate::cluster::{EventKind, Measured, SystemReport};
use crate::diagnosis::doubts::{WarningKind, warning};
use crate::diagnosis::warnings::{NOT_LINEARIZABLE, UNCHECKED};
use crate::registry::{Findings, LinePart};
use crate::results::{Percentiles, PointWarning};
use crate::spec::{Point, ReadsMode};
use crate::text::{joined, thousands};

pub(super) const PART: LinePart =
    LinePart { key: "system", of: findings, schema: SchemaGenerator::subschema_for::<SystemLine<'_>> };

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("endpoint_lost", "an endpoint of the service did not respond for some time", "check that member").told(""),
    warning("new_leader", "a running cluster elected a leader under the load", "unless you caused it, read the members' logs").told(""),
    warning("unknown_writes", "writes timed out at a member or lost their connection, and were sent again; some may have been applied twice",
        "check that your clients retry such writes, and can bear a repeated one").told(""),
    warning("proxied", "several members responded at one address, so latencies include a proxy and forwarding",
        "name the members")
        .told(""),
    warning("cached_reads", "stale reads went through a proxy, which may serve them from its cache",
        "name the members, or set reads.mode to \"index\"").told(""),
    warning("role_unknown", "this user may not ask the members for the leader, so writes may take one more round trip",
        "name only the leader, or authenticate with the role root").told(""),
    warning("login_expired", "requests were rejected and sent again because their authentication token had expired",
        "give tokens a longer lifetime")
        .told(""),
    warning("keys_left", "the run could not remove its keys, or an unresponsive member may still commit some",
        "remove the keys once the members are back").told(""),
    warning("throttled",
        "commands were throttled in the client, so that open requests, or writes for a lagging follower, do not fill \
         a member's memory; their wait counts as latency and downtime",
        "if the members have memory to spare, raise `max_open_bytes` and `max_bytes`").told(""),
    warning("events_missing",
        "watchers never got some writes, which their latencies leave out; a compaction may have removed them, \
         or a watcher could not keep its watch open",
        "run with --check, which allows only those causes").told(""),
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
    /// The rule that chose the member for each command; absent in older lines, which have "leader".
    #[serde(default)]
    routing: &'a str,
    /// The service of each member of such a cluster, by its endpoint.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    members: BTreeMap<&'a str, MemberLine>,
    /// The elections in such a cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    elections: Vec<ElectionLine<'a>>,
    /// The estimated bytes that the point was allowed to add to a member of such a cluster, and their limit in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    allowance: Option<&'a (u64, String)>,
    /// Absent without watchers.
    #[serde(skip_serializing_if = "Option::is_none")]
    watch: Option<WatchLine>,
    /// Null without `--check`.
    check: Option<SystemCheckLine>,
}

/// The events of all watchers.
#[derive(Serialize, JsonSchema)]
struct WatchLine {
    /// Events that came, those of the warm-up included.
    events: usize,
    /// Acknowledged writes that a watcher never got, counted for each watcher.
    missing: u64,
    /// Times from the sending of a write in the window until its event.
    delay_ns: Percentiles,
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
    /// Acknowledged writes that were missing at the end. A run with any is invalid. Null if the keys could not be read back.
    lost_writes: Option<u64>,
    /// The first 10,000 of those writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost: Vec<LostWrite>,
}

fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    let Some(report) = &measured.system else { return Ok(None) };
    let mut warnings = warnings(report);
    warnings.extend(unknown_writes(report));
    warnings.extend(keys_left(point, report));
    warnings.extend(throttled(point, report));
    warnings.extend(cached_reads(point, report));
    let (watch, watch_violation) = (point.watchers() > 0).then(|| watch_line(point, report)).unzip();
    warnings.extend(watch.as_ref().and_then(|watch| events_missing(watch, report)));
    let found =
        check.then(|| check::examine(&[&report.first_writes[..], &report.history].concat(), &report.last_reads));
    let mut violation = None;
    let mut lost_writes = Vec::new();
    let mut lost = Vec::new();
    if let Some(found) = &found {
        lost_writes = drill::lost_writes(report, &found.lost_writes);
        lost = drill::lost_by_fault(&lost_writes, &measured.outcome.faults);
        if found.verdict == Some(Verdict::Unknown) {
            warnings.push(PointWarning::new(
                UNCHECKED,
                "linearizability is undecided, because too many commands overlap on one key; use more keys",
            ));
        }
        violation = watch_violation.flatten();
        match judge(point, measured, found, &lost_writes) {
            Ok(warning) => warnings.extend(warning),
            Err(graver) => violation = Some(graver),
        }
    }
    if !point.observes_faults()
        && let Some(violation) = violation
    {
        return Err(violation);
    }
    if report.lacks_last_reads {
        lost.fill(None);
        warnings
            .push(PointWarning::new(UNCHECKED, "the keys could not be read back, so writes may have been lost unseen"));
    }
    lost_writes.truncate(MAX_LISTED_LOST_WRITES);
    let check = found.map(|found| SystemCheckLine {
        operations: (report.history.len() + report.last_reads.len()) as u64,
        unknown_writes: report.history.iter().filter(|each| each.answered_ns.is_none()).count() as u64,
        reads_of_writes: found.reads_of_writes,
        stale_reads: found.stale_reads.len() as u64,
        lost_writes: (!report.lacks_last_reads).then_some(found.lost_writes.len() as u64),
        lost: lost_writes,
    });
    let checked_commands = check.as_ref().map(|check| check.operations);
    let line = SystemLine {
        versions: &report.versions,
        command: &report.command,
        endpoints: point.endpoints().collect(),
        routing: point.routing().name(),
        members: drill::members(report),
        elections: drill::elections(report),
        allowance: report.allowance.as_ref(),
        watch,
        check,
    };
    Ok(Some(Findings { value: json!(line), warnings, checked_commands, violation, lost, ..Findings::default() }))
}

fn events_missing(watch: &WatchLine, report: &SystemReport) -> Option<PointWarning> {
    if watch.missing == 0 {
        return None;
    }
    let count = thousands(watch.missing as f64);
    Some(match report.watchers.iter().find_map(|watcher| watcher.failure.as_ref()) {
        Some(cause) => PointWarning::new(
            "events_missing",
            format!("{count} events are unchecked, because a watcher could not keep its watch open: {cause}"),
        ),
        None => PointWarning::new("events_missing", format!("{count} events never reached their watchers")),
    })
}

fn unknown_writes(report: &SystemReport) -> Option<PointWarning> {
    let window = report.window?;
    let writes = match report.by_member.unknown.iter().filter(|&&sent_at| window.contains(sent_at)).count() {
        0 => return None,
        1 => "1 write was".into(),
        count => format!("{} writes were", thousands(count as f64)),
    };
    Some(PointWarning::new(
        "unknown_writes",
        format!("{writes} sent again after a timeout or a lost connection, and may have been applied twice"),
    ))
}

fn cached_reads(point: &Point, report: &SystemReport) -> Option<PointWarning> {
    let has_stale_reads = point.read_share() > 0.0 && point.reads.mode == ReadsMode::Stale;
    let text = "a proxy may have served the stale reads from its cache, as etcd's gRPC proxy does; name the \
                   members to measure them";
    (has_stale_reads && !report.proxies.is_empty()).then(|| PointWarning::new("cached_reads", text))
}

fn keys_left(point: &Point, report: &SystemReport) -> Option<PointWarning> {
    if let Some(message) = &report.keys_left {
        return Some(PointWarning::new("keys_left", message));
    }
    let writes = Some(report.counts.abandoned).filter(|&writes| writes > 0 && point.is_attached())?;
    let root = point.root();
    let removal = point.cluster.protocol.info().system?.removal_below(&root);
    let remedy = removal.map(|command| format!("; `{command}` removes them")).unwrap_or_default();
    Some(PointWarning::new(
        "keys_left",
        format!("an unresponsive member has {writes} writes, whose keys may still appear below {root}{remedy}"),
    ))
}

fn throttled(point: &Point, report: &SystemReport) -> Option<PointWarning> {
    if report.counts.throttled == 0 {
        return None;
    }
    let system = point.cluster.protocol;
    let commands = thousands(report.counts.throttled as f64);
    let keys = if system.info().system?.keeps_versions {
        format!("`{system}.max_open_bytes`")
    } else {
        format!("`{system}.max_bytes` and `{system}.max_open_bytes`")
    };
    Some(PointWarning::new(
        "throttled",
        format!(
            "{commands} commands waited in the client to protect the members' memory, which counts as latency and downtime; \
         if they have more to spare, raise {keys}"
        ),
    ))
}

fn watch_line(point: &Point, report: &SystemReport) -> (WatchLine, Option<WitnessViolation>) {
    let is_measured = |sent_ns| report.window.is_some_and(|window| window.contains(Nanos(sent_ns)));
    let WatchFindings { delays, missing, violation } =
        watches::examine(&report.history, &report.watchers, point.prefixes(), is_measured);
    let line = WatchLine {
        events: report.watchers.iter().map(|watcher| watcher.events.len()).sum(),
        missing,
        delay_ns: Percentiles::from(&delays),
    };
    (line, violation.map(|detail| WitnessViolation::OfFamily { property: "watch", detail }))
}

/// Returns the warnings about the way to the members, and about all that happened to them.
fn warnings(report: &SystemReport) -> Vec<PointWarning> {
    let SystemReport { endpoints, counts, .. } = report;
    let start = report.window.map_or(Nanos::ZERO, |window| window.from);
    let time = |at: Nanos| format!("{:.2} s", at.saturating_since(start) as f64 / 1e9);
    let absences = report.absences.iter().map(|absence| {
        let from = if absence.from < start { "the start".into() } else { time(absence.from) };
        let until = absence.until.map_or("the end".into(), time);
        format!("{} between {from} and {until} ({})", endpoints[absence.endpoint], absence.cause)
    });
    let elections = report.elections.iter().skip(1).filter(|election| election.at >= start).map(|election| {
        let leader = election.leader.map_or("a member", |leader| &endpoints[leader]);
        format!("{leader} at {} in term {}", time(election.at), election.term)
    });
    let proxies = report.proxies.iter().map(|&proxy| endpoints[proxy].clone());
    let forwarded = "the leader is not among the endpoints, so each write took one more round trip; name all members";
    let unknown = "this user may not ask for the members' status, so the leader is unknown, and writes may have taken \
                   one more round trip";
    let expired = PointWarning::new(
        "login_expired",
        format!(
            "{} requests were sent again because their authentication token had expired",
            thousands(counts.expired as f64)
        ),
    );
    let warnings = [
        report.is_forwarded.then(|| PointWarning::new("forwarded", forwarded)),
        listed(absences).map(|absences| PointWarning::new("endpoint_lost", format!("no response from {absences}"))),
        listed(elections).map(|elections| PointWarning::new("new_leader", format!("the cluster elected {elections}"))),
        listed(proxies).map(|proxies| {
            PointWarning::new(
                "proxied",
                format!("several members respond at {proxies}, so the latencies include a proxy"),
            )
        }),
        report.is_denied.then(|| PointWarning::new("role_unknown", unknown)),
        (counts.expired > 0).then_some(expired),
    ];
    warnings.into_iter().flatten().collect()
}

/// Joins the first few of some texts; `None` without any.
fn listed(texts: impl Iterator<Item = String>) -> Option<String> {
    const MAX_LISTED: usize = 8;
    let mut texts: Vec<String> = texts.collect();
    let rest = texts.split_off(MAX_LISTED.min(texts.len()));
    texts.extend((!rest.is_empty()).then(|| format!("{} more", rest.len())));
    (!texts.is_empty()).then(|| joined(&texts, "and"))
}

/// Returns the warning about stale reads that the system's documents allow, and any other finding as an error.
fn judge(
    point: &Point,
    measured: &Measured,
    found: &HistoryFindings,
    lost: &[LostWrite],
) -> Result<Option<PointWarning>, WitnessViolation> {
    let system = point.cluster.protocol;
    let violated = |property, detail| Err(WitnessViolation::OfFamily { property, detail });
    if let Some((first, last)) = lost.first().zip(lost.last()) {
        let count = lost.len();
        let [from, until] = [first, last].map(|write| write.at_ns.max(0) as f64 / 1e9);
        return violated(
            "durability",
            format!("{system} has lost {count} acknowledged writes, made between {from:.2} s and {until:.2} s"),
        );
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
        None | Some(Verdict::Unknown) => {}
        Some(verdict) => return violated("linearizability", verdict.detail()),
    }
    let Some(first) = found.stale_reads.first() else { return Ok(None) };
    let reads =
        if found.stale_reads.len() == 1 { "1 read".into() } else { format!("{} reads", found.stale_reads.len()) };
    let stale =
        format!("{reads} missed an acknowledged write, such as one of key {} at member {}", first.key, first.member);
    let leaders = measured.outcome.events.iter().filter(|event| event.kind == EventKind::Leader).count();
    match system.info().system.and_then(|info| info.stale_reads).filter(|_| leaders > 1) {
        Some(document) => Ok(Some(PointWarning::new(
            NOT_LINEARIZABLE,
            format!("{stale}, which is documented for a deposed leader of {system} ({document}); no write was lost"),
        ))),
        None => violated("linearizability", stale),
    }
}

const MAX_LISTED_LOST_WRITES: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    #[test]
    fn writes_that_timed_out_in_the_window_are_counted_in_a_warning() {
        let window = quorumbench_node::measure::Window { from: Nanos(10), until: Nanos(20) };
        let mut report = SystemReport { window: Some(window), ..SystemReport::default() };
        report.by_member.unknown.push(Nanos(5));
        assert_eq!(unknown_writes(&report), None);
        report.by_member.unknown.extend([Nanos(11), Nanos(12)]);
        assert!(
            unknown_writes(&report).is_some_and(|warning| warning.to_string().starts_with("unknown_writes: 2 writes"))
        );
    }

    #[test]
    fn writes_that_a_users_member_may_still_commit_are_named_with_their_removal() {
        let mut report = SystemReport::default();
        let warning = |endpoints: &str, report: &SystemReport| {
            let config = format!("name = 'x'\ncluster.protocol = 'etcd'\netcd.endpoints = '{endpoints}'");
            keys_left(&Spec::parse(&config, "x.toml", &[]).expect("a config").points()[0], report)
        };
        assert_eq!(warning("127.0.0.1:1", &report), None);
        report.counts.abandoned = 3;
        let left = warning("127.0.0.1:1", &report).expect("a warning");
        assert!(
            left.text().contains("3 writes, whose keys may still appear below /quorumbench; `etcdctl del"),
            "{left}"
        );
        assert_eq!(warning("auto", &report), None, "started members are removed with their keys");
    }
}
