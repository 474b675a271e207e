//! Links that lost connections, and emulated links that differed from their config.

use quorumbench_config::fault_kinds::FaultInfo;

use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::results::FaultLine;

pub(crate) const DISTURBED: WarningKind = warning(
    "disturbed",
    "connections were lost or came from outside the cluster, or a node received frames that it could not read",
    "use ports that no other program uses, and one build on all hosts",
)
.raised_by(disturbed);

pub(crate) const LINK_LIMITED: WarningKind = warning(
    "link_limited",
    "the packet forwarder of emulated links could not keep up",
    "lower the load, or set network.mover",
)
.marks(WarningSeverity::Disturbing, "disturbed")
.told("The emulated links were the bottleneck: ")
.of_overload()
.of_generator()
.raised_by(link_limited);

fn cuts_off(fault: &FaultLine) -> bool {
    FaultInfo::named(&fault.kind).is_some_and(FaultInfo::cuts_off)
}

fn disturbed(Repetition { measured, record, .. }: &Repetition<'_>) -> Option<String> {
    let counters = measured.replicas.counters.plus(measured.clients.counters);
    let malformed = counters.malformed + measured.totals.iter().map(|stats| stats.malformed).sum::<u64>();
    // Faults explain lost connections, but never frames that cannot be read.
    let lost = if record.faults.iter().any(cuts_off) { 0 } else { counters.lost_connections + counters.strangers };
    disturbed_text(counters.lost_connections, counters.strangers, malformed).filter(|_| lost + malformed > 0)
}

pub(super) fn disturbed_text(lost: u64, strangers: u64, malformed: u64) -> Option<String> {
    (lost + strangers + malformed > 0).then(|| format!(
        "{lost} connections lost, {strangers} connections from outside the cluster refused, {malformed} malformed frames"
    ))
}

/// Warns if the mover of packets was the bottleneck: then it was measured, and not the cluster.
fn link_limited(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let effort = measured.packets.as_ref()?.effort?;
    let busy = effort.busy(measured.window_ns);
    (busy > 0.9 && !point.cluster.wait.polls() || effort.overrun > 0).then(|| {
        format!(
            "the packet forwarder was {:.0} % busy, and the kernel dropped {} packets that it did not read in time",
            busy * 100.0,
            effort.overrun
        )
    })
}

pub(super) fn coarse_link(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    coarse_text(point.shortest_way().as_nanos() as u64, measured.lateness.value_at_quantile(0.99))
}

/// Warns if frames were late by more than a tenth of the shortest one-way delay.
pub(super) fn coarse_text(way_ns: u64, late_ns: u64) -> Option<String> {
    (way_ns > 0 && late_ns > way_ns / 10).then(|| format!(
        "1 % of the frames were sent {:.0} us late or more, over links of {:.0} us; let nodes poll (`cluster.wait`), \
         or use longer delays",
        late_ns as f64 / 1e3, way_ns as f64 / 1e3
    ))
}
