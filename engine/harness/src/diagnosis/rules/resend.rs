//! Downtime that ends only with the clients' timeout.

use quorumbench_config::spec::duration_text;
use quorumbench_node::measure::Outage;

use crate::cluster::Event;
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const RESEND_LIMITED: WarningKind =
    warning("resend_limited", "downtime ended only when clients resent their commands", "lower load.resend")
        .told("")
        .raised_by(resend_limited);

/// Warns if an outage ended with the clients' time-out, and not with an election or the end of a fault.
fn resend_limited(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let resend_ns = point.resend_time().as_nanos() as u64;
    let trip_ns = resend_ns / 20 + 4 * point.longest_way().as_nanos() as u64;
    let is_timed = |outage: &Outage| {
        let end = (outage.at_ns + outage.length_ns).cast_signed();
        let is_cause = |event: &Event| (end - 2 * trip_ns.cast_signed()..=end).contains(&event.at_ns);
        let is_timeout = (1..=2).any(|count| outage.length_ns.abs_diff(count * resend_ns) <= trip_ns);
        is_timeout && !outage.lasted && 4 * trip_ns < resend_ns && !measured.events.iter().any(is_cause)
    };
    let effects = &measured.recording.timeline.as_ref()?.effects;
    let has_resent = measured.faults.iter().any(|fault| fault.resent > 0);
    (has_resent && effects.iter().filter_map(|effect| effect.outage.as_ref()).any(is_timed)).then(|| {
        format!(
            "downtime ended only when clients resent their commands, after load.resend ({}); lower it \
             to see the protocol's own recovery time",
            duration_text(point.load.resend)
        )
    })
}
