//! An open loop that did not sustain its rate.

use quorumbench_node::measure::BIN_NS;

use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings::{self, is_short, logged_and_due};
use crate::registry::usual_wait_ns;
use crate::results::{FaultLine, PointRecord};
use crate::spec::Point;
use crate::text::rate_text;

pub(crate) const OVERLOADED: WarningKind = warning(
    warnings::OVERLOADED,
    "the rate was not sustained: a queue kept growing, so latencies depend on the length of the run",
    LESS_LOAD,
)
.marks(WarningSeverity::Failing, warnings::OVERLOADED)
.reaches(|_, figure| figure.name != "throughput")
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

/// Warns of a queue that grew too slowly for the released rule, which looks only at the number of responses.
fn overloaded(Repetition { point, record, .. }: &Repetition<'_>) -> Option<String> {
    let is_explained = record.is_warned(warnings::OVERLOADED) || record.is_warned(warnings::NO_MAJORITY);
    if is_explained || is_sustained(point, record) != Some(false) {
        return None;
    }
    let due = record.commands.saturating_sub(record.shed) as f64 * 1e9 / record.window_ns as f64;
    Some(warnings::overload_text(record.completed_per_s / due.max(1.0)))
}

/// Returns whether an open loop kept up with its rate. That is `None` with faults, timeouts or the bursts of a chain, which explain
/// missing responses in ways of their own.
pub(crate) fn is_sustained(point: &Point, record: &PointRecord) -> Option<bool> {
    let is_plain = record.faults.is_empty() && record.errors == 0 && !point.cluster.protocol.is_chain();
    (is_plain && record.offered_per_s.is_some() && record.completed_per_s != 0.0).then(|| !record.is_behind())
}

/// Warns if an open loop lacked answers in both halves of the time before its first fault.
pub(super) fn early_overload(Repetition { point, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    if record.is_warned(warnings::OVERLOADED) {
        return None;
    }
    let outcome = &measured.outcome;
    let timeline =
        outcome.recording.timeline.as_ref().filter(|_| point.load.arrival.is_open() && usual_wait_ns(point) == 0)?;
    let first_ns =
        outcome.faults.iter().filter_map(|fault| fault.at_ns).min()?.clamp(0, outcome.window_ns.cast_signed());
    let half = Some(first_ns.cast_unsigned() / BIN_NS / 2).filter(|&half| half >= MIN_HALF_BINS)? as usize;
    let [early, late] = [0..half, half..2 * half].map(|bins| {
        let answered = timeline.bins()[bins.clone()].iter().map(|bin| f64::from(bin.completed)).sum::<f64>();
        [answered, bins.map(|bin| f64::from(timeline.due(bin))).sum()]
    });
    // A client timeout near the usual latency causes errors at any load. That is no overload if the log keeps up.
    let keeps_up = logged_and_due(point, outcome).is_some_and(|[logged, due]| logged >= MIN_LOGGED_SHARE * due);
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
