//! The part of a result line that a system has, with the results of its check.

use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::spec::Point;
use quorumbench_config::spec::keys::{CLIENT_TIMEOUT, ELECTION_TIMEOUT, HEARTBEAT, INSERTS, RESEND, TRANSPORT};
use quorumbench_config::spec::settings::routing::Routing;
use quorumbench_harness::check::linearizability::Verdict;
use quorumbench_harness::check::witness::WitnessViolation;
use quorumbench_harness::cluster::reports::system::RecoveryStep;
use quorumbench_harness::cluster::{EventKind, Measured, RecordedOperation, SystemReport};
use quorumbench_harness::diagnosis::rules::check::{NOT_LINEARIZABLE, UNCHECKED};
use quorumbench_harness::family::{Checked, Findings, LinePart};
use quorumbench_harness::results::{Percentiles, PointRecord, PointWarning};
use quorumbench_protocols::Nanos;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::check::{self, HistoryFindings};
use super::cluster::logs;
use super::drill::{self, ElectionLine, LostWrite, MemberLine};
use super::evidence;
use super::warnings::events_missing;
use super::watches::{self, WatchFindings};
use crate::adapter::keys::UPGRADE_TO;
use crate::described::database::Database;
use crate::described::description::Description;
use crate::described::placeholders::setting_text;
use crate::info::SystemInfo;

pub(crate) const PART: LinePart =
    LinePart { key: "system", of: findings, schema: SchemaGenerator::subschema_for::<SystemLine<'_>> };

/// The service that was measured.
#[derive(Serialize, JsonSchema)]
struct SystemLine<'a> {
    /// The versions that its members told.
    versions: &'a BTreeSet<String>,
    /// The timers and settings that decide a failover, each as `name=value`; absent without faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    settings: Vec<String>,
    /// The command line of member 0; empty for a cluster that the run did not start.
    command: &'a [String],
    /// The members of such a cluster.
    endpoints: Vec<&'a str>,
    /// The start of the window in such a cluster, as in RFC 3339. Its operator's logs have times of that kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    began_at: Option<String>,
    /// The last error of a command to such a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    last_error: Option<&'a str>,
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
    /// The requests that brought started members up to their speed, before `run.warmup`.
    #[serde(skip_serializing_if = "Option::is_none")]
    warm_up: Option<WarmUpLine>,
    /// The folder with the members' logs, from that of the run; absent without `--keep-logs`.
    #[serde(skip_serializing_if = "Option::is_none")]
    logs: Option<String>,
    /// Absent without watchers.
    #[serde(skip_serializing_if = "Option::is_none")]
    watch: Option<WatchLine>,
    /// Null without `--check`.
    check: Option<SystemCheckLine>,
}

#[derive(Serialize, JsonSchema)]
struct WarmUpLine {
    /// The requests that succeeded.
    requests: u64,
    /// The time that they took.
    length_ns: u64,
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
    /// The steps after the measured part at which all keys were read again. Only a point's first repetition has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    recovery: Vec<RecoveryLine>,
}

#[derive(PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum RecoveryLine {
    /// A member that had been restarted served the reads.
    RestartedMember,
    /// All members were killed at once, and restarted.
    AllRestarted,
}

impl From<RecoveryStep> for RecoveryLine {
    fn from(step: RecoveryStep) -> Self {
        match step {
            RecoveryStep::RestartedMember(_) => Self::RestartedMember,
            RecoveryStep::AllRestarted => Self::AllRestarted,
        }
    }
}

#[expect(clippy::unnecessary_wraps, reason = "a violation is stored with its point, whose failover was still measured")]
fn findings(point: &Point, measured: &Measured, check: bool) -> Result<Option<Findings>, WitnessViolation> {
    let Some(report) = &measured.system else { return Ok(None) };
    let (watch, watch_violation) = (point.watchers() > 0).then(|| watch_line(point, report)).unzip();
    let mut warnings = Vec::from_iter(watch.as_ref().and_then(|watch| events_missing(watch.missing, report)));
    let read_back = &report.read_back;
    let found = check.then(|| check::examine(report.first_writes.iter().chain(&report.history), read_back.reads()));
    let mut violation = None;
    let mut lost_writes = Vec::new();
    let mut lost = Vec::new();
    if let Some(found) = &found {
        lost_writes = drill::lost_writes(report, &found.lost_writes);
        lost = drill::lost_by_fault(report, &lost_writes, &measured.faults);
        if found.verdict == Some(Verdict::Unknown) {
            warnings.push(UNCHECKED.warn(
                "linearizability is undecided, because too many resent writes overlap on one key; use more keys",
            ));
        }
        violation = watch_violation.flatten();
        match judge(point, measured, report, found, &lost_writes) {
            Ok(warning) => warnings.extend(warning),
            Err(graver) => violation = Some(graver),
        }
    }
    // The figures of an unsafe setting tell what safety costs.
    let is_known_unsafe = report.trial.is_unreplicated || report.trial.is_unsynced;
    if !point.observes_faults()
        && !is_known_unsafe
        && let Some(WitnessViolation::OfFamily { detail, .. }) = &mut violation
    {
        let folder = report.logs_folder.clone().or_else(|| logs::save(&report.logs));
        detail.push_str(&logs::hint(folder.as_deref()));
    }
    let gap = read_back.gap.as_ref().map(|why| format!(": {why}"));
    if check && read_back.reads.is_none() {
        lost.fill(None);
        let why = gap.unwrap_or_default();
        warnings
            .push(UNCHECKED.warn(format!("the keys could not be read back, so writes may have been lost unseen{why}")));
    } else {
        warnings.extend(gap.map(|why| UNCHECKED.warn(format!("the check of the recovery did not end{why}"))));
    }
    lost_writes.truncate(MAX_LISTED_LOST_WRITES);
    let check = found.map(|found| SystemCheckLine {
        operations: (report.history.len() + read_back.reads().len()) as u64,
        unknown_writes: report.history.iter().filter(|each| each.answered_ns.is_none()).count() as u64,
        reads_of_writes: found.reads_of_writes,
        stale_reads: found.stale_reads.len() as u64,
        lost_writes: read_back.reads.as_ref().map(|_| found.lost_writes.len() as u64),
        recovery: read_back.steps.iter().map(|&step| step.into()).collect(),
        lost: lost_writes,
    });
    let checked_commands = check.as_ref().map(|check| check.operations);
    let line = SystemLine {
        versions: &report.versions,
        settings: measured.recording.timeline.as_ref().map(|_| failover_settings(point)).unwrap_or_default(),
        command: &report.command,
        endpoints: point.endpoints().collect(),
        began_at: report.began_at.map(|at| humantime::format_rfc3339_millis(at).to_string()),
        last_error: report.last_error.as_deref().filter(|_| point.is_attached()),
        routing: point.routing().name(),
        members: drill::members(report),
        elections: drill::elections(report),
        allowance: report.allowance.as_ref(),
        warm_up: report.warm_up.map(|it| WarmUpLine { requests: it.requests, length_ns: it.took.as_nanos() as u64 }),
        logs: report.logs_folder.as_ref().map(|folder| folder.display().to_string()),
        watch,
        check,
    };
    Ok(Some(Findings {
        value: json!(line),
        warnings,
        checked_commands,
        violation,
        is_known_unsafe,
        lost,
        ..Findings::default()
    }))
}

/// Says what the check has shown of systems that had faults, or whose load had no reads. It has then read only what it chose itself.
pub(crate) fn checked(runs: &[&PointRecord]) -> Option<Checked> {
    let of_systems = || runs.iter().filter(|run| !run.axes.contains_key(TRANSPORT.coordinate));
    let without_reads =
        of_systems().find(|run| run.operations.as_ref().is_some_and(|operations| !operations.has_reads()));
    let faults =
        match of_systems().flat_map(|run| &run.faults).filter(|fault| fault.at_ns.and(fault.lost).is_some()).count() {
            0 => without_reads.map(|_| String::new())?,
            1 => " in 1 fault".into(),
            count => format!(" in {count} faults"),
        };
    let steps_of = |run: &&PointRecord| Vec::deserialize(&run.parts.read::<Json>(PART.key)?["check"]["recovery"]).ok();
    let steps: Vec<Vec<RecoveryLine>> = of_systems().filter_map(steps_of).collect();
    let all_have = |step| !steps.is_empty() && steps.iter().all(|steps| steps.contains(&step));
    let recovery = match [RecoveryLine::RestartedMember, RecoveryLine::AllRestarted].map(all_have) {
        [true, true] => ", at a restarted member, or in a restart of all members",
        [true, false] => " or at a restarted member",
        [false, true] => " or in a restart of all members (no restarted member became the leader before that)",
        [false, false] => "",
    };
    let reads = if without_reads.is_some() { "the check's own reads are" } else { "the history is" };
    let advice = |run: &&PointRecord| {
        let has_inserts = run.axes.get(INSERTS.coordinate).and_then(Json::as_f64).is_some_and(|share| share > 0.5);
        let inserts = if has_inserts { " --set inserts=0.25" } else { "" };
        format!("a load without reads tests only those; --set reads=0.5{inserts} tests more")
    };
    let stale = if runs.iter().any(|run| run.axis("mode") == "stale") { ", except for stale reads" } else { "" };
    Some(Checked {
        properties: format!("no write was lost{faults}{recovery}, and {reads} linearizable{stale}"),
        is_linearizable: without_reads.is_none(),
        gap: without_reads.map(advice),
    })
}

/// Lists the timers and settings of started members, the write concern, and the ways in which the client differs from its default.
fn failover_settings(point: &Point) -> Vec<String> {
    let (description, is_started) = (Description::of(point), !point.is_attached());
    let timers = [
        (&ELECTION_TIMEOUT, is_started && description.is_none_or(|it| it.takes_election_timeout)),
        (&HEARTBEAT, is_started && description.is_none_or(|it| it.takes_heartbeat)),
        (&CLIENT_TIMEOUT, point.load.timeout.is_some()),
        (&RESEND, !point.is_auto(&RESEND)),
    ];
    let timers = timers.into_iter().filter(|&(_, applies)| applies);
    let timers = timers.filter_map(|(key, _)| Some(format!("{}={}", key.coordinate, point.coordinate(key)?)));
    let of_members = description.iter().filter(|_| is_started).flat_map(|it| &it.settings).map(|(name, _)| &**name);
    let of_wire = description.and_then(Description::database).map_or(&[][..], Database::write_concern);
    let pool = point.pool_key().filter(|_| point.connects_for_each_command()).map(|key| key.name);
    let names = of_members.filter(|name| !of_wire.contains(name)).chain(of_wire.iter().copied()).chain(pool);
    let settings = names.filter_map(|name| Some(format!("{name}={}", setting_text(&point.settings, name)?)));
    timers
        .chain(settings)
        .chain(point.system_text(UPGRADE_TO).map(|changes| format!("upgraded to {changes}")))
        .collect()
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

/// Returns the warning about stale reads that the system's documents allow, and any other finding as an error.
fn judge(
    point: &Point,
    measured: &Measured,
    report: &SystemReport,
    found: &HistoryFindings,
    lost: &[LostWrite],
) -> Result<Option<PointWarning>, WitnessViolation> {
    let system = point.cluster.protocol;
    let violated = |property, detail| Err(WitnessViolation::OfFamily { property, detail });
    let last_reads = report.read_back.reads();
    let after = match report.read_back.steps.last() {
        Some(RecoveryStep::RestartedMember(member)) => format!(", when member {member} served after its restart"),
        Some(RecoveryStep::AllRestarted) => ", after a restart of all members".into(),
        None => String::new(),
    };
    let quoted = |read: Option<&RecordedOperation>| {
        read.map(|read| format!("; {}", evidence::of(point, report, read))).unwrap_or_default()
    };
    if let Some((first, last)) = lost.first().zip(lost.last()) {
        let writes =
            if lost.len() == 1 { "1 acknowledged write".into() } else { format!("{} acknowledged writes", lost.len()) };
        let [from, until] = [first, last].map(|write| format!("{:.2} s", write.at_ns.max(0) as f64 / 1e9));
        let when = match () {
            () if found.lost_writes[0].client as usize == point.nodes() => {
                "by the check while a member was down".into()
            }
            () if from == until => format!("at {from}"),
            () => format!("between {from} and {until}"),
        };
        let example = quoted(last_reads.iter().find(|read| read.key == found.lost_writes[0].key));
        return violated("durability", format!("{system} has lost {writes}, made {when}{after}{example}"));
    }
    if let Some(first) = found.wrong_swaps.first() {
        let (count, key) = (found.wrong_swaps.len(), first.key);
        let what = if first.is_write { "lost an update" } else { "failed without a cause" };
        return violated(
            "compare-and-swap",
            format!("{system} judged {count} of them wrongly; one of key {key} {what}"),
        );
    }
    let leaders = measured.events.iter().filter(|event| event.kind == EventKind::Leader).count();
    let document = SystemInfo::of(system).and_then(|info| info.stale_reads).filter(|_| leaders > 1);
    let stale = stale_reads(point, found);
    match (&stale, document, &found.verdict) {
        (Some(stale), None, _) => {
            let example = quoted(found.stale_reads.iter().min_by_key(|read| read.sent_ns));
            violated("linearizability", format!("{stale}; that write was lost, or not yet applied there{example}"))
        }
        (.., Some(Verdict::Violation { key, operations, .. })) => {
            let key = String::from_utf8_lossy(key);
            let is_blamed = |read: &&RecordedOperation| operations.contains(&check::operation_of(read));
            let reads =
                report.history.iter().chain(last_reads).filter(|read| !read.is_write && read.key.to_string() == key);
            let example = quoted(reads.filter(is_blamed).min_by_key(|read| read.answered_ns));
            let cause = "a read was stale, or returned a value that nobody wrote";
            violated(
                "linearizability",
                format!("the operations on key {key} of {system} fit no order{after}: {cause}{example}"),
            )
        }
        _ => Ok(stale.zip(document).map(|(stale, document)| {
            NOT_LINEARIZABLE.warn(format!(
                "{stale}, which is documented for a deposed leader of {system} ({document}); no write was lost"
            ))
        })),
    }
}

/// Describes the stale reads by the earliest of them; `None` without any.
fn stale_reads(point: &Point, found: &HistoryFindings) -> Option<String> {
    let first = found.stale_reads.iter().min_by_key(|read| read.sent_ns)?;
    let reads = match found.stale_reads.len() {
        1 => "1 stale read".into(),
        count => format!("{count} stale reads"),
    };
    // A driver does not tell which member has served a read.
    let place = if point.routing() == Routing::Driver { String::new() } else { format!(" at member {}", first.member) };
    Some(format!("{reads} missed an acknowledged write, such as one of key {}{place}", first.key))
}

const MAX_LISTED_LOST_WRITES: usize = 10_000;
