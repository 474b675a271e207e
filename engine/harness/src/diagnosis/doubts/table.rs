//! The table of warnings. A row with a rule stands beside that rule in `rules/`, and families add their own rows. The rows that are
//! written out here have no rule: they describe a variant of the enum `Warning` in `warnings.rs`, or are found in stored lines.

use quorumbench_node::measure::Effect;
use serde_json::Value as Json;

use super::faults;
use super::kind::Source::{self, Commands, Line};
use super::kind::WarningSeverity::{Disturbing, Doubtful, Failing};
use super::kind::{Found, WarningKind, found, loss_or_violation, warning};
use crate::cluster::EventKind;
use crate::diagnosis::rules;
use crate::diagnosis::warnings::{
    BUSY_MACHINE, GENERATOR_LIMITED, NO_MAJORITY, OVERLOADED, UNANSWERED, commands_beyond, is_mostly_lag,
};
use crate::fault_kinds::{FaultEffect, FaultInfo};
use crate::figures::{Figure, percentile_at, void};
use crate::registry;
use crate::results::{Bottleneck, FaultLine, PointRecord, PointWarning, Resource};
use crate::text::rate_text;

/// Returns all kinds of warning, the gravest first.
pub fn warning_kinds() -> impl Iterator<Item = &'static WarningKind> {
    SERVICE.iter().chain(registry::families().flat_map(|family| family.warning_kinds)).chain(MEASUREMENT).chain(NOTES)
}

pub fn named(code: &str) -> Option<&'static WarningKind> {
    warning_kinds().find(|kind| kind.code == code)
}

/// The code of a figure that stands over a doubtful floor, or leaves out the slowest cases.
pub const FLAGGED: &str = "flagged";
/// The code of a CPU time that lacks the cost of many sleeps.
pub const POLLED: &str = "polled";

/// The codes of figures that are only lower bounds, because the run or the client gave up first.
pub const LOWER_BOUNDS: [&str; 2] = [ENDLESS, GIVEN_UP];
/// The code of a downtime that lasted until the run ended.
pub const ENDLESS: &str = "endless";
const GIVEN_UP: &str = "given_up";

/// The figures that count commands without a result.
pub(crate) const ERRORS: &[&str] = &["errors", "availability"];
const HAD_ERRORS: &str = "had errors or timeouts";
const DISTURBED: &str = "disturbed";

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
    warning(NO_MAJORITY, "faults left too few replicas to decide anything", "use more replicas, or spread them over more zones")
        .marks(Doubtful, "fell behind without a quorum").unless_shared(),
    found("lasting_outage", Commands(faults::lasting_outage)),
    found(ENDLESS, Source::Figure).marks(Failing, "down until the run ended").reaches(is_endless).untold(),
    found("outage", Commands(faults::outage)),
    found("cut_off", Commands(faults::cut_off)),
    found("other_outage", Line(faults::other_outage)).of_overload(),
    rules::resend::RESEND_LIMITED,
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
    loss_or_violation(ERRORS, Some("/commands"), HAD_ERRORS).of_overload(),
    warning(UNANSWERED, "commands got no response in time; their latency is counted until the client gave up",
        "raise load.timeout, or lower the load")
        .marks(Failing, HAD_ERRORS).unless_shared().measured_by(ERRORS).of_overload(),
    loss_or_violation(&["shed", "availability"], Some("/commands"), "rejected commands").of_overload(),
    found(GIVEN_UP, Source::Figure).marks(Failing, "includes commands that failed or timed out").reaches(is_given_up).untold(),
    loss_or_violation(&["unsettled"], None, "left transactions unsettled").of_overload(),
    found("fell", Commands(faults::fell)),
    found("stays_slow", Commands(faults::stays_slow)),
    found("unfinished", Commands(faults::unfinished)),
    found("behind", Line(faults::not_caught_up)),
    found("deposed", Commands(deposed)).of_overload(),
    warning("lag_grows", "a replica's lag was still growing when its slowdown ended, or at the end of the run",
        "lower the load, or raise batch.window").told(""),
    rules::stalls::MACHINE,
    rules::stalls::SNAPSHOT,
    rules::stalls::SNAPSHOT_WRITE,
    rules::stalls::LOG,
    rules::stalls::PROTOCOL,
    rules::stalls::CLIENT,
    rules::lag::REPLICA_BEHIND,
    rules::connections::SLOW_START,
    rules::connections::UNSETTLED,
    rules::capped_setting::CAPPED_SETTING,
    rules::preload::PARTLY_PRELOADED,
    rules::hosts::SHARED_HOSTS,
    rules::hosts::LOCAL_CLIENT,
];

/// Warnings of the machine and of the measurement.
#[rustfmt::skip]
const MEASUREMENT: &[WarningKind] = &[
    warning(BUSY_MACHINE, "other programs, or the hypervisor, took at least 10 % of the CPU time of the cores in use",
        "measure on an idle machine")
        .marks(Disturbing, DISTURBED).unless_shared().noise().told("The machine was disturbed: "),
    warning("late_rounds", "gossip nodes began their rounds more than half a cycle late", "raise gossip.interval")
        .marks(Disturbing, DISTURBED).told("The machine was too slow: ").of_generator(),
    warning("stalled_hosts", "a worker thread of gossip nodes stalled for more than half a cycle",
        "raise gossip.interval")
        .marks(Disturbing, DISTURBED).told("The machine was disturbed: "),
    warning("link_limited", "the packet forwarder of emulated links could not keep up", "lower the load, or set network.mover")
        .marks(Disturbing, DISTURBED).told("The emulated links were the bottleneck: ").of_overload().of_generator(),
    found("generator", Line(late_generator)).of_overload().noise(),
    warning(GENERATOR_LIMITED, "in an open loop, most of a percentile is send lag, and only such percentiles are marked; in a closed loop, a \
        client thread was over 90 % busy, or waited for a core over 10 % of the time although each node had one", "raise load.clients, or add hosts")
        .marks(Disturbing, "limited by the generator").unless_shared().reaches(is_late).of_overload().noise().of_generator(),
    warning("late", "commands waited because load.in_flight_limit was reached; their wait is counted", "raise load.in_flight_limit")
        .marks(Disturbing, "throttled by load.in_flight_limit").unless_shared().of_overload().noise(),
    rules::limit_reached::LIMIT_REACHED,
    found(FLAGGED, Source::Figure).marks(Failing, "unfinished trials, or a doubtful baseline").reaches(is_flagged).untold(),
    found(POLLED, Source::Figure).marks(Doubtful, "lowered by polling").unless_shared().reaches(is_polled).untold(),
    found("no_tail", Source::Figure).marks(Doubtful, "too few commands").reaches(lacks_tail).untold(),
];

/// Warnings that change no verdict.
#[rustfmt::skip]
const NOTES: &[WarningKind] = &[
    warning("leader_changed", "another replica became the leader in the measured window",
        "without a fault, raise cluster.election_timeout")
        .after(|fault| fault.leader_ns.is_some()),
    warning("no_leader", "the leader was lost, and there was no new one at the end",
        "raise run.duration or cluster.election_timeout"),
    warning("littles_law", "throughput times latency differs from the commands in flight", "raise run.warmup").after(FaultLine::loses_side),
    warning("no_steady_state", "throughput was never steady for half of the measured window", "raise run.warmup")
        .after(FaultLine::loses_side),
    warning("too_few_samples", "fewer than ten commands lie beyond a percentile, which tables mark with ~", "raise run.duration"),
    warning("dropped_frames", "frames were dropped because a link was full or down", "without a fault, lower the load")
        .after(cuts_off),
    warning("disturbed", "connections were lost, or came from outside the cluster",
        "use ports that no other program uses").after(cuts_off),
    rules::malformed_frames::MALFORMED_FRAMES,
    rules::window::WINDOW_LIMITED,
    rules::lag::REPLICA_LAGGED,
    rules::proposers::MORE_PROPOSERS,
    warning("coarse_link", "frames were sent late by over a tenth of an emulated delay",
        "set cluster.wait to \"spin\", or use longer delays"),
    warning("shared_cores", "nodes shared cores, so latencies include waiting for one", "use more cores, or --hosts"),
    rules::machine::CPU_QUOTA,
    warning("cores_moved", "the hypervisor moved the virtual cores during the point", "repeat the run, or use dedicated cores"),
    rules::machine::IDLE_CPU,
    warning("memory_disk", "the logs were in memory", "set storage.path to a disk").told_last(),
    warning("fast_sync", "a sync was faster than any device, so some layer does not wait for the disk",
        "check the disk's write cache").told_last(),
    warning("slow_floor", "a baseline was slower than the point, so there is no ratio to it", "measure on an idle machine"),
    rules::hosts::CLIENT_BESIDE_REPLICA,
    rules::hosts::SMALL_DATAGRAMS,
    rules::hosts::LOOSE_CLOCKS,
    warning("debug_build", "the program was built without optimisation", "build it with --release"),
];

impl WarningKind {
    const fn of_generator(self) -> Self {
        Self { is_of_generator: true, ..self }
    }
}

fn cuts_off(fault: &FaultLine) -> bool {
    FaultInfo::named(&fault.kind).is_some_and(FaultInfo::cuts_off)
}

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
        result.is_warned("leader_changed") || result.is_warned("no_leader") || is_reelected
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
    let why = PointWarning::text_in(line, GENERATOR_LIMITED).filter(|_| is_late(line, Figure::known("p50")))?;
    let state = match Bottleneck::in_line(line) {
        Some(limit) if limit.name == "load.in_flight_limit" => "throttled by load.in_flight_limit",
        Some(limit) if limit.resource != Resource::Generator => "delayed",
        _ => "the bottleneck",
    };
    Some(Found { size: None, text: format!("the load generator was {state}: {why}") })
}

fn is_late(line: &Json, figure: Figure) -> bool {
    let is_lag = |key: &str| {
        let lag_ns = percentile_at(line, &format!("/send_lag_ns/{key}"));
        is_mostly_lag(figure.of(line).unwrap_or(0.0) as u64, lag_ns.unwrap_or(0))
    };
    let overall = figure.operation().map_or(figure, |(_, overall)| Figure::known(overall));
    line["axes"]["arrival"] == "closed" || overall.percentile().is_some_and(is_lag)
}

/// Returns true if a figure of one repetition has one of the [`LOWER_BOUNDS`].
pub fn is_cut_short(line: &Json, figure: Figure) -> bool {
    is_endless(line, figure) || is_given_up(line, figure)
}

/// Returns true if so many commands were never answered that a percentile only tells when they were given up.
fn is_given_up(line: &Json, figure: Figure) -> bool {
    let all = if figure.percentile().is_none() { figure.commands(line) } else { line["commands"].as_u64() };
    let beyond = figure.quantile().zip(all).map(|(quantile, all)| (1.0 - quantile) * all as f64);
    beyond.zip(figure.errors(line)).is_some_and(|(beyond, errors)| errors as f64 > beyond)
}

fn is_endless(line: &Json, figure: Figure) -> bool {
    figure.has_lasted(line) || figure.name == "no-service" && line["longest_wait"]["is_lower_bound"] == true
}

fn is_flagged(line: &Json, figure: Figure) -> bool {
    figure.doubted_if.and_then(|place| line.pointer(place)).is_some_and(|flag| *flag == true || flag.as_u64() > Some(0))
}

fn is_polled(line: &Json, figure: Figure) -> bool {
    figure.place.ends_with("cpu_ns_per_command") && line["nodes"]["polled"] == true
}

fn lacks_tail(line: &Json, figure: Figure) -> bool {
    figure
        .quantile()
        .zip(figure.commands(line))
        .is_some_and(|(quantile, count)| (1..commands_beyond(quantile, 1)).contains(&count))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::diagnosis::doubts::failing;

    #[test]
    fn an_unfinished_outage_without_a_fault_meets_no_limit_on_downtime() {
        let downtime = Figure::known("downtime");
        for is_lower_bound in [false, true] {
            let line = json!({"timeline": {}, "longest_wait": {"length_ns": 600, "is_lower_bound": is_lower_bound}});
            assert_eq!(downtime.limited_value(&line), Some(600.0));
            let code = failing(&[line], downtime, &[downtime]).map(|doubt| doubt.kind.code);
            assert_eq!(code, is_lower_bound.then_some(ENDLESS));
        }
    }
}
