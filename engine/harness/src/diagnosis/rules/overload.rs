//! An open loop that did not sustain its rate, because of the load or for lack of a majority.

use quorumbench_config::spec::Point;
use quorumbench_config::text::{rate_text, time_text};
use quorumbench_node::measure::{BIN_NS, Effect};

use crate::cluster::{Measured, VotersUp, voters_up};
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;
use crate::results::FaultLine;

pub const OVERLOADED: WarningKind = warning(
    warnings::OVERLOADED,
    "the rate was not sustained: a queue kept growing, so latencies depend on the length of the run",
    LESS_LOAD,
)
.marks(WarningSeverity::Failing, warnings::OVERLOADED)
.reaches(|_, metric| metric.name != "throughput")
.of_overload()
.noise()
.after(FaultLine::loses_side)
.raised_by(overloaded);

pub(crate) const EARLY_OVERLOAD: WarningKind =
    warning("early_overload", "the cluster fell behind before the first fault", LESS_LOAD)
        .marks(WarningSeverity::Failing, warnings::OVERLOADED)
        .told("Overloaded: ")
        .of_overload()
        .raised_by(early_overload);

const LESS_LOAD: &str = "lower load.rate, or let \"auto\" find the max throughput";

pub(crate) const NO_MAJORITY: WarningKind = warning(
    "no_majority",
    "faults left too few replicas to decide anything",
    "use more replicas, or spread them over more zones",
)
.marks(WarningSeverity::Doubtful, "fell behind without a quorum")
.unless_shared()
.raised_by(no_majority);

impl Repetition<'_> {
    /// Returns whether it gets the warning `overloaded`.
    pub fn is_overloaded(&self) -> bool {
        overloaded(self).is_some()
    }
}

/// Warns if an open loop fell behind its rate, and nothing else explains the missing responses.
fn overloaded(repetition: &Repetition<'_>) -> Option<String> {
    let Repetition { point, measured, record, .. } = repetition;
    if no_majority(repetition).is_some() {
        return None;
    }
    // Faults, timeouts and the bursts of a chain change response times in ways of their own, which hide the growth of a queue.
    let shows_queue = record.faults.is_empty()
        && record.errors == 0
        && !point.cluster.protocol.is_chain()
        && record.offered_per_s.is_some()
        && record.completed_per_s != 0.0;
    let has_lasting_outage = effects(measured).iter().any(Effect::has_lasted);
    let Some(share) = too_low_share(point, measured).filter(|_| !has_lasting_outage) else {
        // A queue may grow too slowly to show in the number of responses alone.
        let due = record.commands.saturating_sub(record.shed) as f64 * 1e9 / record.window_ns as f64;
        return (shows_queue && record.is_behind()).then(|| overload_text(record.completed_per_s / due.max(1.0)));
    };
    let tally = &measured.recording.tally;
    // Commands that have failed have a warning of their own, and build no queue.
    let ended = (tally.completed + record.errors) as f64;
    let have_failed =
        (measured.server_error().is_some() || !point.load.retries) && !is_short(ended, record.commands as f64);
    if have_failed || shows_queue && !record.has_growing_queue() {
        return None;
    }
    Some(if tally.is_void() {
        format!("only {:.1} % of the offered load completed, and none of the commands due in the window", share * 100.0)
    } else {
        overload_text(share)
    })
}

pub fn overload_text(share: f64) -> String {
    format!(
        "only {:.1} % of the offered load completed; the percentiles reflect the length of the run, not the speed of \
         the system",
        share * 100.0
    )
}

/// Returns the share of the offered commands that completed, if it is lower than chance, timeouts and faults explain.
fn too_low_share(point: &Point, measured: &Measured) -> Option<f64> {
    let tally = &measured.recording.tally;
    let offered_per_s = measured.offered_per_s(point)?;
    // Commands that were given up at a time limit build no queue, and may only have taken longer than that.
    let has_limit = point.load.timeout.is_some() && tally.unanswered > 0;
    // With fewer miners, blocks take longer than the config says.
    let has_lost_miners = !measured.faults.is_empty() && point.usual_wait_ns() > 0;
    if has_limit && !applied_too_few(point, measured)
        || has_lost_miners
        || stops_client(point, measured)
        || may_hold_writes(point, measured)
    {
        return None;
    }
    let offered = offered_per_s * measured.window_ns as f64 / 1e9;
    // Random arrivals differ from the offered number: allow three standard deviations.
    let intended = (tally.intended as f64).max(offered - 3.0 * offered.sqrt()).min(offered);
    let intended = intended - measured.shed(point) as f64;
    let share = tally.completed as f64 / intended;
    // A chain answers in bursts, so the window's end may find the commands of some blocks waiting.
    let in_blocks = offered_per_s * point.wait_for_blocks().as_secs_f64();
    let usual = (3.0 * offered.sqrt()).max(in_blocks.min(offered / 2.0));
    (share < 0.99 && intended - tally.completed as f64 > usual).then_some(share)
}

/// Warns if responses are missing and too few replicas were up. It names the group, if each has voters of its own.
fn no_majority(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    if measured.recording.tally.unanswered == 0 && too_low_share(point, measured).is_none() {
        return None;
    }
    let window_ns = measured.window_ns.cast_signed();
    let history = voters_up(point, &measured.events);
    let begins = history.iter().map(|state| state.from_ns.clamp(0, window_ns));
    let lengths = begins.clone().zip(begins.skip(1).chain([window_ns])).map(|(begin, end)| end.abs_diff(begin));
    let lacking = history.iter().zip(lengths).filter(|&(state, length)| !state.is_quorum && length > 0);
    let VotersUp { up, of, .. } = lacking.clone().map(|(state, _)| state.voters).min_by_key(|voters| voters.up)?;
    let length = time_text(lacking.map(|(_, ns)| ns).sum::<u64>() as f64);
    let mut faults = measured.faults.iter().zip(effects(measured));
    let worst = faults.find(|(fault, _)| fault.voters.is_some_and(|voters| voters.up == up));
    let place =
        worst.and_then(|(_, effect)| effect.group).map(|group| format!(", in group {group}")).unwrap_or_default();
    Some(format!("for {length} too few replicas were up to decide anything, {up} of {of} at worst{place}"))
}

fn effects(measured: &Measured) -> &[Effect] {
    measured.recording.timeline.as_ref().map_or(&[], |timeline| &timeline.effects)
}

/// Returns whether a log without faults got through clearly fewer commands than were offered.
fn applied_too_few(point: &Point, measured: &Measured) -> bool {
    let commands = logged_and_due(point, measured);
    measured.faults.is_empty() && commands.is_some_and(|[logged, due]| is_short(logged, due))
}

/// Returns the commands that the log got through, and those that were offered to it; `None` unless one log has them all.
fn logged_and_due(point: &Point, measured: &Measured) -> Option<[f64; 2]> {
    let has_all = point.cluster.protocol.has_log() && point.cluster.protocol.info().reports_log && !point.is_sharded();
    let logged = if point.reads_apart().is_some() { 1.0 - point.load.reads } else { 1.0 };
    let due = measured.recording.tally.intended as f64 * logged - measured.shed(point) as f64;
    has_all.then_some([measured.busiest.commands as f64, due])
}

fn is_short(count: f64, due: f64) -> bool {
    due - count > (0.1 * due).max(4.0 * due.sqrt())
}

/// Returns whether a running cluster's last fault was so late that its members may still hold the writes of that time. A follower of
/// etcd holds one for 7 s if it has forwarded it to a dead leader. `early_overload` still finds a rate that is too high.
fn may_hold_writes(point: &Point, measured: &Measured) -> bool {
    const MAX_HELD_NS: u64 = 10_000_000_000;
    let mut times = measured.faults.iter().filter_map(|fault| fault.at_ns);
    point.observes_faults() && times.any(|at_ns| measured.window_ns.cast_signed().abs_diff(at_ns) < MAX_HELD_NS)
}

/// Returns whether a fault hit a client. Its commands are then late through no fault of the cluster or the generator.
pub(super) fn stops_client(point: &Point, measured: &Measured) -> bool {
    measured.faults.iter().filter_map(|fault| fault.node).any(|node| node.0 as usize >= point.replica_nodes())
}

/// Warns if an open loop lacked answers in both halves of the time before its first fault.
pub(super) fn early_overload(repetition: &Repetition<'_>) -> Option<String> {
    let Repetition { point, measured, .. } = repetition;
    if repetition.is_overloaded() {
        return None;
    }
    let timeline =
        measured.recording.timeline.as_ref().filter(|_| point.load.arrival.is_open() && point.usual_wait_ns() == 0)?;
    let first_ns =
        measured.faults.iter().filter_map(|fault| fault.at_ns).min()?.clamp(0, measured.window_ns.cast_signed());
    let half = Some(first_ns.cast_unsigned() / BIN_NS / 2).filter(|&half| half >= MIN_HALF_BINS)? as usize;
    let [early, late] = [0..half, half..2 * half].map(|bins| {
        let answered = timeline.bins()[bins.clone()].iter().map(|bin| f64::from(bin.completed)).sum::<f64>();
        [answered, bins.map(|bin| f64::from(timeline.due(bin))).sum()]
    });
    // A client timeout near the usual latency causes errors at any load. That is no overload if the log keeps up.
    let keeps_up = logged_and_due(point, measured).is_some_and(|[logged, due]| logged >= MIN_LOGGED_SHARE * due);
    let only_timed_out = point.load.timeout.is_some() && (keeps_up || early[0] + late[0] == 0.0);
    (!only_timed_out && [early, late].iter().all(|&[answered, due]| is_short(answered, due))).then(|| {
        let [answered, due] =
            [0, 1].map(|at| rate_text((early[at] + late[at]) * 1e9 / (2 * half as u64 * BIN_NS) as f64));
        format!("only {answered} of {due} commands/s completed before the first fault")
    })
}

const MIN_HALF_BINS: u64 = 100;
const MIN_LOGGED_SHARE: f64 = 0.95;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_rate_beyond_the_cpu_is_not_sustained() {
        let config = "cost.command = '1ms'";
        assert!(is_raised(&OVERLOADED, config, &["rate=2000"]));
        assert!(!is_raised(&OVERLOADED, config, &["rate=500"]));
    }
}
