//! Warnings that any system can get: about its errors, about the way to its members, and about what happened to them.

use quorumbench_config::spec::{Point, ReadsMode};
use quorumbench_config::text::{joined, thousands, time_text};
use quorumbench_harness::cluster::SystemReport;
use quorumbench_harness::diagnosis::doubts::WarningSeverity::{Disturbing, Failing};
use quorumbench_harness::diagnosis::doubts::{ERRORS, Repetition, WarningKind, warning};
use quorumbench_harness::diagnosis::warnings::NO_SYNC_DELAYED;
use quorumbench_harness::results::PointWarning;
use quorumbench_protocols::Nanos;

use super::cluster::removal::keys_text;
use crate::info::SystemInfo;

#[rustfmt::skip]
pub(crate) const WARNING_KINDS: &[WarningKind] = &[
    warning("wrong_reads", "reads of a system found nothing for keys that had been written, or values of a length that no write had",
        "run with --check, which compares whole values, and with --keep-logs to read the members' logs")
        .marks(Failing, "returned wrong values").told("Wrong reads: ").breaks_safety()
        .raised_by(|it| wrong_reads(it.measured.system.as_ref()?)),
    warning("unsynced", "a system with the durability fsync acknowledged a write while the syncs of all its members were held",
        "acknowledge a write only once it is synced, or set `durability` to \"page-cache\" in the config or the description")
        .marks(Failing, "acknowledged writes before syncing them").told("Unsynced: ").breaks_safety()
        .raised_by(unsynced),
    warning("server_errors", "a started system answered commands with errors that no fault explains, or lost their requests",
        "remove the cause that the quoted error names")
        .marks(Failing, "failed commands").measured_by(ERRORS).told("").of_overload()
        .raised_by(server_errors),
    warning("warming_up", "a started system was still getting faster after a minute of warm-up", "give the members more cores, on which a JIT compiler ends sooner")
        .marks(Disturbing, "still warming up").told("Still warming up: ").understates("the members were still warming up")
        .raised_by(|it| warming_up(it.measured.system.as_ref()?)),
    warning(NO_SYNC_DELAYED, "the fault slow-disk did not reach the log of a system, or a member made no sync in its time",
        "lengthen the fault, or make the system sync its log with fsync or fdatasync")
        .marks(Failing, "the fault missed the log").told("No effect: ")
        .raised_by(|it| no_sync_delayed(it.point, it.measured.system.as_ref()?)),
    warning("endpoint_lost", "an endpoint of the service did not respond for some time", "check that member").told("")
        .raised_by(|it| endpoint_lost(it.measured.system.as_ref()?)),
    warning("unknown_writes", "writes timed out at a member or lost their connection, and were sent again; some may have been applied twice",
        "check that your clients retry such writes, and can bear a repeated one").told("")
        .raised_by(|it| unknown_writes(it.measured.system.as_ref()?)),
    warning("forwarded",
        "requests went through a proxy, or the leader was unknown or not among the endpoints, so latencies include another round trip",
        "name all members; for etcd, authenticate with the role root; in a description, write `leads` without a placeholder").told("")
        .raised_by(|it| forwarded(it.point, it.measured.system.as_ref()?)),
    warning("keys_left", "the run could not remove its keys, or an unresponsive member may still commit some",
        "remove the keys once the members are back").told("")
        .raised_by(|it| keys_left(it.point, it.measured.system.as_ref()?)),
    warning("throttled",
        "commands were throttled in the client, so that open requests, or writes for a lagging follower, do not fill \
         a member's memory; their wait counts as latency and downtime",
        "if the members have memory to spare, raise `max_open_bytes` and `max_bytes`").told("")
        .raised_by(|it| throttled(it.point, it.measured.system.as_ref()?)),
    EVENTS_MISSING,
];

const EVENTS_MISSING: WarningKind = warning(
    "events_missing",
    "watchers never got some writes, which their latencies leave out; a compaction may have removed them, \
         or a watcher could not keep its watch open",
    "run with --check, which allows only those causes",
)
.told("");

fn wrong_reads(report: &SystemReport) -> Option<String> {
    let kinds = [
        (report.counts.empty_reads, "found nothing, although their keys exist"),
        (report.counts.wrong_reads, "returned a value of a length that no write had"),
    ];
    let seen = kinds.into_iter().filter(|&(reads, _)| reads > 0);
    listed(seen.map(|(reads, what)| format!("{} reads {what}", thousands(reads as f64))))
}

fn unsynced(repetition: &Repetition<'_>) -> Option<String> {
    let (system, report) = (repetition.point.cluster.protocol, repetition.measured.system.as_ref()?);
    report.trial.is_unsynced.then(|| {
        format!(
            "{system} acknowledged a write while the syncs of all its members were held, so a power failure can lose \
             acknowledged writes"
        )
    })
}

fn server_errors(Repetition { point, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    // Without retries, the errors that a fault explains fail their commands too.
    let is_unexplained = !point.is_attached() && (point.load.retries || record.faults.is_empty());
    let last_error = measured.server_error().filter(|_| is_unexplained)?;
    let [errors, commands] = [record.errors, record.commands].map(|count| thousands(count as f64));
    Some(format!("{errors} of {commands} commands failed; the last error: {last_error}"))
}

fn no_sync_delayed(point: &Point, report: &SystemReport) -> Option<String> {
    Some(match report.trial.missed_log.filter(|_| point.has_slow_disk()) {
        Some(why) => format!(
            "slow-disk does not reach the log, because {why}; sync the log with fsync or fdatasync to test that"
        ),
        None => {
            format!("slow-disk delayed nothing, because member {} made no sync in that time", report.never_delayed?)
        }
    })
}

fn warming_up(report: &SystemReport) -> Option<String> {
    let warm_up = report.warm_up.filter(|warm_up| warm_up.is_unsettled)?;
    let (took, requests) = (time_text(warm_up.took.as_nanos() as f64), thousands(warm_up.requests as f64));
    Some(format!("the members were still getting faster after {took} and {requests} requests"))
}

fn endpoint_lost(report: &SystemReport) -> Option<String> {
    let absences = report.absences.iter().filter(|absence| absence.until.is_none_or(|until| until > start(report)));
    let absences = absences.map(|absence| {
        let from = if absence.from < start(report) { "the start".into() } else { time(report, absence.from) };
        let until = absence.until.map_or("the end".into(), |until| time(report, until));
        format!("{} between {from} and {until} ({})", report.endpoints[absence.endpoint], absence.cause)
    });
    Some(format!("no response from {}", listed(absences)?))
}

fn proxied(point: &Point, report: &SystemReport) -> Option<String> {
    let proxies = listed(report.proxies.iter().map(|&proxy| report.endpoints[proxy].clone()))?;
    let has_stale_reads = point.read_share() > 0.0 && point.reads.mode == ReadsMode::Stale;
    let cache = if has_stale_reads { ", which may have served the stale reads from its cache" } else { "" };
    Some(format!("several members respond at {proxies}, so the latencies include a proxy{cache}; name the members"))
}

fn role_unknown(point: &Point, report: &SystemReport) -> Option<String> {
    let text = if point.has_own_wire() {
        "the description cannot tell the leader of a running cluster, so elections are unseen, and writes may have taken one \
         more round trip"
    } else {
        "this user may not ask for the members' status, so the leader is unknown, and writes may have taken one more round trip"
    };
    report.is_denied.then(|| text.into())
}

fn forwarded(point: &Point, report: &SystemReport) -> Option<String> {
    let text = "the leader is not among the endpoints, so each write took one more round trip; name all members";
    let texts = [proxied(point, report), role_unknown(point, report), report.is_forwarded.then(|| text.into())];
    texts.into_iter().flatten().next()
}

fn unknown_writes(report: &SystemReport) -> Option<String> {
    let window = report.window?;
    let writes = match report.by_member.unknown.iter().filter(|&&sent_at| window.contains(sent_at)).count() {
        0 => return None,
        1 => "1 write was".into(),
        count => format!("{} writes were", thousands(count as f64)),
    };
    Some(format!("{writes} sent again after a timeout or a lost connection, and may have been applied twice"))
}

fn keys_left(point: &Point, report: &SystemReport) -> Option<String> {
    let remedy = report.removal.as_ref().map(|command| format!("; `{command}` removes them")).unwrap_or_default();
    if let Some(message) = &report.keys_left {
        return Some(format!("{message}{remedy}"));
    }
    let writes = Some(report.counts.abandoned).filter(|&writes| writes > 0 && point.is_attached())?;
    let keys = keys_text(point, &point.root());
    Some(format!("an unresponsive member has {writes} writes, so keys {keys} may still appear{remedy}"))
}

fn throttled(point: &Point, report: &SystemReport) -> Option<String> {
    if report.counts.throttled == 0 {
        return None;
    }
    let system = point.cluster.protocol;
    let commands = thousands(report.counts.throttled as f64);
    let keys = if SystemInfo::of(system)?.keeps_versions {
        format!("`{system}.max_open_bytes`")
    } else {
        format!("`{system}.max_bytes` and `{system}.max_open_bytes`")
    };
    Some(format!(
        "{commands} commands waited in the client to protect the members' memory, which counts as latency and downtime; \
         if they have more to spare, raise {keys}"
    ))
}

pub(crate) fn events_missing(missing: u64, report: &SystemReport) -> Option<PointWarning> {
    if missing == 0 {
        return None;
    }
    let count = thousands(missing as f64);
    Some(match report.watchers.iter().find_map(|watcher| watcher.failure.as_ref()) {
        Some(cause) => EVENTS_MISSING
            .warn(format!("{count} events are unchecked, because a watcher could not keep its watch open: {cause}")),
        None => EVENTS_MISSING.warn(format!("{count} events never reached their watchers")),
    })
}

fn start(report: &SystemReport) -> Nanos {
    report.window.map_or(Nanos::ZERO, |window| window.from)
}

/// Returns a time as seconds since the window opened.
fn time(report: &SystemReport, at: Nanos) -> String {
    format!("{:.2} s", at.saturating_since(start(report)) as f64 / 1e9)
}

/// Joins the first few of some texts; `None` without any.
fn listed(texts: impl Iterator<Item = String>) -> Option<String> {
    const MAX_LISTED: usize = 8;
    let mut texts: Vec<String> = texts.collect();
    let rest = texts.split_off(MAX_LISTED.min(texts.len()));
    texts.extend((!rest.is_empty()).then(|| format!("{} more", rest.len())));
    (!texts.is_empty()).then(|| joined(&texts, "and"))
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn writes_that_timed_out_in_the_window_are_counted_in_a_warning() {
        let window = quorumbench_node::measure::Window { from: Nanos(10), until: Nanos(20) };
        let mut report = SystemReport { window: Some(window), ..SystemReport::default() };
        report.by_member.unknown.push(Nanos(5));
        assert_eq!(unknown_writes(&report), None);
        report.by_member.unknown.extend([Nanos(11), Nanos(12)]);
        assert!(unknown_writes(&report).is_some_and(|warning| warning.starts_with("2 writes")));
    }

    #[test]
    fn writes_that_a_users_member_may_still_commit_are_named_with_their_removal() {
        let mut report = SystemReport { removal: Some("etcdctl del".into()), ..SystemReport::default() };
        let warning = |endpoints: &str, report: &SystemReport| {
            let config = format!("name = 'x'\ncluster.protocol = 'etcd'\netcd.endpoints = '{endpoints}'");
            keys_left(&Spec::parse(&config, "x.toml", &[]).expect("a config").points()[0], report)
        };
        assert_eq!(warning("127.0.0.1:1", &report), None);
        report.counts.abandoned = 3;
        let left = warning("127.0.0.1:1", &report).expect("a warning");
        assert!(left.contains("3 writes, so keys below /quorumbench may still appear; `etcdctl del"), "{left}");
        assert_eq!(warning("auto", &report), None, "started members are removed with their keys");
    }
}
