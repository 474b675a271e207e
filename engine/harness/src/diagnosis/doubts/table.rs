//! The table of warnings. A row with a rule stands beside that rule in `rules/`, and families add their own rows. The rows that are
//! written out here have no rule: they are found in stored lines.

use quorumbench_config::fault_kinds::FaultEffect;
use quorumbench_config::installed::Installed;
use quorumbench_config::spec::metrics::{Metric, void};
use quorumbench_config::text::rate_text;
use quorumbench_node::measure::Effect;
use serde_json::Value as Json;

use super::faults;
use super::kind::Source::{self, Commands, Line};
use super::kind::WarningSeverity::{Doubtful, Failing};
use super::kind::{Found, WarningKind, found, loss_or_violation};
use crate::cluster::EventKind;
use crate::diagnosis::rules;
use crate::diagnosis::rules::generator::is_late;
use crate::diagnosis::warnings::{GENERATOR_LIMITED, OVERLOADED, commands_beyond};
use crate::results::{Bottleneck, PointRecord, PointWarning, Resource, bounds_in, current_code};

/// The rows that families add.
pub(crate) static FAMILY_WARNINGS: Installed<&WarningKind> = Installed::empty();

/// Returns all kinds of warning, the gravest first.
pub fn warning_kinds() -> impl Iterator<Item = &'static WarningKind> {
    SERVICE.iter().chain(FAMILY_WARNINGS.iter().copied()).chain(MEASUREMENT).chain(NOTES)
}

/// Returns the kind of a code, which may be that of a stored run.
pub fn named(code: &str) -> Option<&'static WarningKind> {
    let code = current_code(code);
    warning_kinds().find(|kind| kind.code == code)
}

/// The code of a metric that stands over a doubtful baseline, or leaves out the slowest cases.
pub const FLAGGED: &str = "flagged";
/// The code of a CPU time that lacks the cost of many sleeps.
pub const POLLED: &str = "polled";

/// The codes of metrics that are only lower bounds, because the run or the client gave up first.
pub const LOWER_BOUNDS: [&str; 4] = [ENDLESS, GIVEN_UP, RESTARTED, PENDING];
/// The codes of those that a longer fault or window would have measured. An SLO that such a bound meets is undecided.
pub const UNDECIDING: [&str; 2] = [RESTARTED, PENDING];
const RESTARTED: &str = "restarted";
const PENDING: &str = "pending";
/// The code of a downtime that lasted until the run ended.
pub const ENDLESS: &str = "endless";
const GIVEN_UP: &str = "given_up";

/// The metrics that count commands without a result.
pub const ERRORS: &[&str] = &["errors", "failed-commands", "availability"];

/// Warnings of the service, which come before those that families add.
#[rustfmt::skip]
const SERVICE: &[WarningKind] = &[
    rules::check::VIOLATED,
    rules::partial::PARTIAL,
    rules::elections::TIMEOUT_TOO_SHORT,
    rules::hot_key::HOT_KEY,
    rules::snapshot_storm::SNAPSHOT_STORM,
    found("no_quorum", Commands(faults::no_quorum)),
    found("no_election", Commands(faults::no_election)),
    found("minority", Line(faults::lacks_quorum)).marks(Doubtful, "lost the quorum").unless_shared().untold(),
    rules::overload::NO_MAJORITY,
    found("lasting_outage", Commands(faults::lasting_outage)),
    found(ENDLESS, Source::Metric).marks(Failing, "down until the run ended").reaches(is_endless).untold(),
    found(RESTARTED, Source::Metric).marks(Failing, "down until the leader was restarted").reaches(is_restarted).untold(),
    found("outage", Commands(faults::outage)),
    found("cut_off", Commands(faults::cut_off)),
    found("other_outage", Line(faults::other_outage)).of_overload(),
    rules::proposers::LIVELOCK,
    found("void", Line(no_result)).marks(Failing, "without a valid result").of_overload().noise(),
    rules::check::NOT_LINEARIZABLE,
    rules::check::UNCHECKED,
    loss_or_violation(&["lost"], None, "lost writes").breaks_safety(),
    loss_or_violation(&["split"], None, "violated atomicity").breaks_safety(),
    loss_or_violation(&["anomalies"], Some("/transactions/counts/audits"), "failed audits").breaks_safety(),
    found("overload", Commands(overload)).of_overload().noise(),
    rules::overload::OVERLOADED,
    rules::overload::EARLY_OVERLOAD,
    found("dead_client", Commands(faults::dead_client)),
    loss_or_violation(ERRORS, Some("/commands"), "had errors or timeouts").of_overload(),
    loss_or_violation(&["shed", "availability"], Some("/commands"), "rejected commands").of_overload(),
    found(GIVEN_UP, Source::Metric).marks(Failing, "includes commands that failed or timed out").reaches(is_given_up).untold(),
    loss_or_violation(&["unsettled"], None, "left transactions unsettled").of_overload(),
    found("fell", Commands(faults::fell)),
    found("stays_slow", Commands(faults::stays_slow)),
    found("unfinished", Commands(faults::unfinished)),
    found("behind", Line(faults::not_caught_up)),
    found("deposed", Commands(deposed)).of_overload(),
    rules::lag::REPLICA_LAGGED,
    rules::stalls::MACHINE,
    rules::stalls::SNAPSHOT,
    rules::stalls::LOG,
    rules::stalls::PROTOCOL,
    rules::lag::REPLICA_BEHIND,
    rules::not_settled::NOT_SETTLED,
    found(PENDING, Source::Metric).marks(Failing, "not settled, and may be higher").reaches(is_pending).untold(),
    rules::capped_setting::CAPPED_SETTING,
    rules::preload::PARTLY_PRELOADED,
    rules::hosts::SHARED_HOSTS,
];

/// Warnings of the machine and of the measurement.
#[rustfmt::skip]
const MEASUREMENT: &[WarningKind] = &[
    rules::machine::BUSY_MACHINE,
    rules::trials::LATE_ROUNDS,
    rules::links::LINK_LIMITED,
    found("generator", Line(late_generator)).of_overload().noise(),
    rules::generator::GENERATOR_LIMITED,
    found(FLAGGED, Source::Metric).marks(Failing, "unfinished trials, or a doubtful baseline").reaches(is_flagged).untold(),
    found(POLLED, Source::Metric).marks(Doubtful, "lowered by polling").unless_shared().reaches(is_polled).untold(),
    found("no_tail", Source::Metric).marks(Doubtful, "too few commands").reaches(lacks_tail).untold(),
];

/// Warnings that change no verdict.
#[rustfmt::skip]
const NOTES: &[WarningKind] = &[
    rules::elections::LEADER_CHANGED,
    rules::links::DISTURBED,
    rules::window::WINDOW_LIMITED,
    rules::machine::SHARED_CORES,
    rules::machine::CPU_QUOTA,
    rules::disk::FAST_SYNC,
    rules::baseline::SLOW_FLOOR,
    rules::hosts::LOOSE_CLOCKS,
    rules::machine::DEBUG_BUILD,
];

fn no_result(line: &Json) -> Option<Found> {
    void(line).map(|why| Found { size: None, text: why.to_owned() })
}

/// Finds a load that was too high. An outage that lasted explains the missing answers better.
fn overload(result: &PointRecord) -> Option<Found> {
    let offered = result
        .offered_per_s
        .filter(|_| result.is_warned(OVERLOADED) && !result.effects.iter().any(Effect::has_lasted))?;
    let [answered, of] = [result.completed_per_s, offered].map(rate_text);
    let load = if result.is_stream() { "updates" } else { "commands" };
    let text = if answered == of {
        format!("{OVERLOADED}: only {:.1} % of {of} {load}/s completed", 100.0 * (1.0 - result.missing_share()))
    } else {
        format!("{OVERLOADED}: only {answered} of {of} {load}/s completed")
    };
    Some(Found { size: Some(1.0 - result.completed_per_s / offered), text })
}

fn deposed(result: &PointRecord) -> Option<Found> {
    let elections = || result.events.iter().filter(|event| event.kind == EventKind::Leader.name());
    let is_reelected =
        elections().zip(elections().skip(1)).any(|(last, next)| next.at_ns >= 0 && next.node == last.node);
    let is_lost = if result.faults.is_empty() {
        result.is_warned("leader_changed") || is_reelected
    } else {
        let first_fault = result.faults.iter().filter_map(|fault| fault.at_ns).min().unwrap_or_default();
        // A crash or a pause explains an election when it begins, and another when it ends. Other faults may cause any number.
        let explained = result.faults.iter().map(|fault| {
            let stops = matches!(fault.effect(), Some(FaultEffect::Crash | FaultEffect::Pause));
            stops.then(|| 1 + usize::from(fault.until_ns.is_some()))
        });
        let count = elections().filter(|election| election.at_ns > 0).count();
        elections().any(|election| (1..first_fault).contains(&election.at_ns))
            || explained.sum::<Option<usize>>().is_some_and(|explained| count > explained)
    };
    is_lost.then(|| Found { size: None, text: "a leader was deposed although no fault hit it".into() })
}

/// Finds a generator that limited throughput, or made up most of the median response time.
fn late_generator(line: &Json) -> Option<Found> {
    let why = PointWarning::text_in(line, GENERATOR_LIMITED).filter(|_| is_late(line, Metric::known("p50")))?;
    let state = match Bottleneck::in_line(line) {
        Some(limit) if limit.name == "load.in_flight_limit" => "throttled by load.in_flight_limit",
        Some(limit) if limit.resource != Resource::Generator => "delayed",
        _ => "the bottleneck",
    };
    Some(Found { size: None, text: format!("the load generator was {state}: {why}") })
}

/// Returns true if a metric of one repetition has one of the [`LOWER_BOUNDS`].
pub fn is_cut_short(line: &Json, metric: Metric) -> bool {
    [is_endless, is_given_up, is_restarted, is_pending].iter().any(|is| is(line, metric))
}

fn is_restarted(line: &Json, metric: Metric) -> bool {
    let mut effects = line["effects"].as_array().into_iter().flatten();
    metric.name == "no-service" && effects.any(|effect| effect["ended_by_restart"] == true)
}

fn is_pending(line: &Json, metric: Metric) -> bool {
    !metric.more_is_better && matches!(bounds_in(line, metric), Some([Some(_), None]))
}

/// Returns true if so many commands were never answered that a percentile only tells when they were given up.
fn is_given_up(line: &Json, metric: Metric) -> bool {
    let all = if metric.percentile().is_none() { metric.commands(line) } else { line["commands"].as_u64() };
    let beyond = metric.quantile().zip(all).map(|(quantile, all)| (1.0 - quantile) * all as f64);
    beyond.zip(metric.errors(line)).is_some_and(|(beyond, errors)| errors as f64 > beyond)
}

fn is_endless(line: &Json, metric: Metric) -> bool {
    metric.has_lasted(line) || metric.name == "no-service" && line["longest_wait"]["is_lower_bound"] == true
}

fn is_flagged(line: &Json, metric: Metric) -> bool {
    metric.doubted_if.and_then(|place| line.pointer(place)).is_some_and(|flag| *flag == true || flag.as_u64() > Some(0))
}

fn is_polled(line: &Json, metric: Metric) -> bool {
    metric.place.ends_with("cpu_ns_per_command") && line["nodes"]["polled"] == true
}

fn lacks_tail(line: &Json, metric: Metric) -> bool {
    metric
        .quantile()
        .zip(metric.commands(line))
        .is_some_and(|(quantile, count)| (1..commands_beyond(quantile, 1)).contains(&count))
}
