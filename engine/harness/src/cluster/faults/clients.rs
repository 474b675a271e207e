//! Injects faults into clients.

use quorumbench_config::spec::FaultKind;
use quorumbench_node::client::Client;
use quorumbench_node::load::surge::Surge;
use quorumbench_protocols::Nanos;

/// Begins or ends a change of the load, or a pause or the crash of a client with a workload. Returns whether the client
/// stopped or went on.
pub(crate) fn set_client_fault(client: &mut Client, now: Nanos, kind: FaultKind, on: bool) -> bool {
    if let Some(surge) = surge_of(kind, now) {
        client.set_surge(surge, on);
        return false;
    }
    client.set_stopped(now, kind == FaultKind::Pause, on)
}

/// Returns the surge that a fault begins at `from`, if it changes the load.
pub(super) fn surge_of(kind: FaultKind, from: Nanos) -> Option<Surge> {
    let FaultKind::Load { factor, ramp } = kind else { return None };
    Some(Surge { from, until: Nanos::NEVER, factor: factor.get(), ramp_ns: ramp.as_nanos() as u64 })
}
