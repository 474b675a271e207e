//! Warnings about trials among many nodes on a real transport.

use quorumbench_config::spec::Key;

use super::{hosts, links, machine};
use crate::diagnosis::doubts::{WarningKind, WarningSeverity, warning};
use crate::results::{PointWarning, Real};

pub(crate) const LATE_ROUNDS: WarningKind = warning(
    "late_rounds",
    "gossip nodes began their rounds more than half a cycle late, or their worker stalled for that long",
    "raise gossip.interval",
)
.marks(WarningSeverity::Disturbing, "disturbed")
.told("The machine was too slow: ")
.of_generator();

/// Returns the warnings about the machine and the links.
pub fn of_trials(real: &Real) -> Vec<PointWarning> {
    let coarse = real.link.as_ref().and_then(|link| links::coarse_text(link.shortest_ns, link.late_ns.p99));
    let texts = [
        (&machine::BUSY_MACHINE, real.interference.and_then(machine::busy_text)),
        (&links::DISTURBED, links::disturbed_text(real.lost_connections, 0, real.malformed)),
        (&hosts::LOOSE_CLOCKS, coarse),
        (&machine::DEBUG_BUILD, machine::debug_text()),
    ];
    texts.into_iter().filter_map(|(kind, text)| Some(kind.warn(text?))).collect()
}

/// Warns if nodes did not keep to the cycle that the key `interval` sets.
pub fn missed_cycles(real: &Real, interval: &Key) -> Option<PointWarning> {
    let interval = interval.full();
    if real.late_turns > 0 {
        let percent = real.late_turns as f64 / real.turns.max(1) as f64 * 100.0;
        return Some(LATE_ROUNDS.warn(format!(
            "{percent:.2} % of the nodes' rounds began more than half a cycle late; this machine needs a longer {interval}"
        )));
    }
    (real.stalls > 0).then(|| {
        LATE_ROUNDS.warn(format!(
            "a worker thread stalled {} times for more than half a cycle, which delayed messages; use a longer \
         {interval}, or an idle machine",
            real.stalls
        ))
    })
}
