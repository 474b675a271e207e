//! The load of a gate's closed loops. Both builds must get the same, and it must saturate the faster one.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use quorumbench_config::spec::{Placement, Point, Spec};
use quorumbench_config::text::console::CommandError;
use quorumbench_harness::runner::finished::RunError;
use quorumbench_systems::{SharedClusters, keep_logs_in};

use super::hosts::{HostsArgs, run_of};
use super::settling::{Goal, probe};
use super::sweep::{LOGS, with_logs};

/// Returns the commands outstanding of each point whose config leaves them open, by the point's number.
pub(super) fn of(
    spec: &Spec,
    numbers: &[usize],
    hosts: &HostsArgs,
    out: &Path,
    interrupted: &AtomicBool,
) -> Result<BTreeMap<usize, usize>, CommandError> {
    let is_probed = spec.points().iter().any(needs_probe);
    let _hosts = if is_probed { hosts.connect(std::slice::from_ref(spec), None, true)? } else { None };
    keep_logs_in(out);
    let logs = &out.join(LOGS);
    let _shared = SharedClusters::begin();
    let mut loads = BTreeMap::new();
    for (&number, point) in numbers.iter().zip(with_logs(spec.points(), logs)) {
        let Some(mut outstanding) = point.chosen_outstanding() else { continue };
        if needs_probe(&point) {
            SharedClusters::stop_unless_for(&point);
            let run = run_of(spec, &point);
            match probe(spec, &Goal::of_probe(spec), (&point, run), [].into(), interrupted, &mut || ()) {
                // This build may be the slower one.
                Ok(settled) => outstanding = HEADROOM * settled.instrument.point.max_in_flight(),
                Err(RunError::Interrupted) => return Err(RunError::Interrupted.into()),
                // The first round fails in the same way, and stores the reason.
                Err(_) => {}
            }
        }
        loads.insert(number, outstanding);
    }
    // Each probe has removed its logs.
    let _ = std::fs::remove_dir(logs);
    Ok(loads)
}

/// Returns whether the first choice of a point's load may be too small. It suits a built-in protocol on one machine.
fn needs_probe(point: &Point) -> bool {
    let is_far = point.has_links() || point.cluster.placement == Placement::Hosts;
    point.chosen_outstanding().is_some() && !point.is_attached() && (point.cluster.protocol.is_system() || is_far)
}

const HEADROOM: usize = 2;
