//! CPU time that says more about the machine than about the protocol.

use crate::diagnosis::doubts::{Repetition, WarningKind, warning};
use crate::diagnosis::warnings;
use crate::text::three_digits;

pub(crate) const CPU_QUOTA: WarningKind = warning(
    warnings::CPU_QUOTA,
    "the nodes used up their CPU quota, so latencies include the time for which they were throttled",
    "raise the container's CPU limit",
)
.raised_by(cpu_quota);

fn cpu_quota(Repetition { measured, .. }: &Repetition<'_>) -> Option<String> {
    Some(format!("the nodes used up their quota of {} cores", three_digits(measured.quota?.cores)))
}

pub(crate) const IDLE_CPU: WarningKind = warning(
    "idle_cpu",
    "nodes polled in an open loop, so CPU time includes their idle time",
    "set cluster.wait to \"block\"",
)
.raised_by(idle_cpu);

/// Warns if CPU time tells only how many threads there are.
fn idle_cpu(Repetition { point, .. }: &Repetition<'_>) -> Option<String> {
    let is_idle = point.cluster.wait.polls() && point.load.arrival.is_open() && !point.is_virtual();
    is_idle.then(|| "cpu includes the polling of idle nodes, unless cluster.wait is \"block\"".into())
}
