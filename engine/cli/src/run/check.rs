//! Decides whether a run is checked, and refuses a check that could not work.

use quorumbench_config::spec::{MachineName, Point, Spec};

/// Returns true if a config is checked without `--check`: it writes to an outside system that has faults, or to a running cluster,
/// where one may happen at any time. A failover that loses writes would otherwise pass. All points are then checked, so that they
/// differ only in their axes.
///
/// A closed loop that asks for the max throughput of a running cluster is no drill. A history would slow its client down, and could
/// take gigabytes.
pub(crate) fn is_implied(spec: &Spec) -> bool {
    let asks_for_throughput = spec.metrics().iter().any(|metric| metric.name == "throughput");
    let is_drill = |point: &Point| {
        point.is_attached() && (point.load.arrival.is_open() || !asks_for_throughput || point.lasts_until_stopped())
    };
    let may_lose_writes = |point: &Point| {
        point.cluster.protocol.is_system() && point.load.reads < 1.0 && (is_drill(point) || !point.faults().is_empty())
    };
    spec.whole().points().iter().any(may_lose_writes)
}

/// Says why a config cannot be checked, if the user has `asked` for a check or the config implies one.
pub(crate) fn conflict(spec: &Spec, asked: bool) -> Option<String> {
    if !asked && !is_implied(spec) {
        return None;
    }
    let points = spec.points();
    let only_merges = |point: &Point| {
        let protocol = point.cluster.protocol;
        protocol.merges() && !protocol.is_coordinated() && point.cluster.machine != MachineName::Text
    };
    let lacking_bytes = |point: &Point| {
        Some(point.cluster.protocol.info().min_checked_value_bytes).filter(|&min| point.payloads().smallest() < min)
    };
    if asked && points.iter().any(|point| !point.cluster.protocol.orders()) {
        Some(
            "--check verifies responses to commands, and gossip and replicas that reconcile have none: leave it out"
                .into(),
        )
    } else if asked && points.iter().all(only_merges) {
        Some("replicas that merge are not linearizable: leave --check out".into())
    } else {
        let min = points.iter().filter_map(lacking_bytes).max()?;
        let check = if asked { "--check" } else { "the check for lost writes" };
        Some(format!(
            "{check} tells the writes to a system apart by their values: set `load.payload` to at least {min}B"
        ))
    }
}
