//! Predicts the cycle of snapshots, which a short window may end before.

use std::time::Duration;

use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Durability, MachineName, Point, SnapshotBasis};
use quorumbench_harness::cluster::{Footprint, Measured};
use quorumbench_node::replica::node::SNAPSHOT_GROWTH;

use super::Goal;

/// Returns the time between two snapshots in the long run, if writing them would change one of the goal's metrics.
pub(super) fn cycle_that_matters(goal: &Goal, point: &Point, measured: &Measured) -> Option<Duration> {
    let protocol = point.cluster.protocol;
    let writes_snapshots = protocol.has_log()
        && protocol.info().reports_log
        && point.cluster.machine == MachineName::Kv
        && point.snapshot_basis() == SnapshotBasis::Delivered;
    let bandwidth = disk_bandwidth(point).filter(|_| writes_snapshots && measured.busiest.commands > 0)?;
    // The state grows with the time that several cycles take, and lengthens them in turn.
    let (mut state_bytes, mut cycle_s) = (0.0, 0.0);
    for _ in 0..MAX_ESTIMATES {
        cycle_s = cycle_s_of(point, measured, state_bytes).min(MAX_CYCLE_S);
        let per_s = measured.recording.tally.completed as f64 * 1e9 / measured.window_ns as f64;
        let keys = Footprint::keys_after(point, per_s * cycle_s * f64::from(MIN_CYCLES));
        state_bytes = keys * share_of_replica(point) * (ENTRY_BYTES + point.payloads().mean()) as f64;
    }
    // Each group takes its snapshot by itself.
    let stall_s = state_bytes / bandwidth / f64::from(point.cluster.groups);
    let stalled_share = state_bytes / bandwidth / cycle_s;
    let times = &measured.recording.response;
    let changes = |metric: &Metric| {
        let stall_ns = 1e9 * stall_s;
        let allowed = |ns: f64| goal.precision * ns;
        match metric.quantile() {
            _ if metric.more_is_better => stalled_share > goal.precision / 2.0,
            // The backlog of a stall delays about as many commands again.
            Some(quantile) => {
                let (before, shifted) = (times.value_at_quantile(quantile) as f64, quantile + 2.0 * stalled_share);
                let after = if shifted < 1.0 { times.value_at_quantile(shifted) as f64 } else { f64::INFINITY };
                (after - before).min(stall_ns) > allowed(before)
            }
            None if metric.place.ends_with("/mean") => stalled_share * stall_ns > allowed(times.mean()),
            None => stall_ns > allowed(times.max() as f64),
        }
    };
    // Snapshots also take their share of the disk, which a probe that nearly fills it would lack.
    let fills_disk = stalled_share > goal.precision / 2.0
        && log_bytes_per_s(point, measured) / bandwidth + stalled_share > MAX_DISK_SHARE;
    (fills_disk || goal.metrics(point).iter().any(changes)).then(|| Duration::from_secs_f64(cycle_s))
}

/// Returns the bytes per second of the slowest disk; `None` if snapshots take no time.
fn disk_bandwidth(point: &Point) -> Option<f64> {
    if !point.is_virtual() {
        return (point.storage.durability != Durability::None).then_some(USUAL_DISK_BYTES_PER_S);
    }
    (0..point.cluster.replicas).filter_map(|id| point.disk_of(id).bandwidth).min().map(|bandwidth| bandwidth as f64)
}

/// Returns the time in which a replica's log reaches its first threshold, after a snapshot of this size.
fn cycle_s_of(point: &Point, measured: &Measured, state_bytes: f64) -> f64 {
    let bytes_per_s = log_bytes_per_s(point, measured);
    let slots_per_s = measured.busiest.slots as f64 * 1e9 / measured.window_ns as f64;
    let outgrown_s = SNAPSHOT_GROWTH as f64 * state_bytes / bytes_per_s;
    let thresholds = [
        (point.cluster.snapshot_slots as f64 / slots_per_s, point.auto_snapshots.slots),
        (point.cluster.snapshot_bytes as f64 / bytes_per_s, point.auto_snapshots.bytes),
    ];
    thresholds.into_iter().map(|(s, is_auto)| if is_auto { s.max(outgrown_s) } else { s }).fold(f64::INFINITY, f64::min)
}

fn log_bytes_per_s(point: &Point, measured: &Measured) -> f64 {
    let logged_reads = if point.reads_apart().is_some() { 0.0 } else { point.read_share() / (1.0 + point.load.rmw) };
    let command_bytes = point.command_bytes() as f64 - logged_reads * point.payloads().mean() as f64;
    let bytes = measured.busiest.commands as f64 * command_bytes + measured.busiest.slots as f64 * BATCH_HEADER_BYTES;
    bytes * 1e9 / measured.window_ns as f64
}

fn share_of_replica(point: &Point) -> f64 {
    point.holders() as f64 / point.cluster.replicas as f64
}

/// The cycles of a window: one for each of its blocks.
pub(super) const MIN_CYCLES: u32 = super::blocks::MIN_BLOCKS as u32;
const MAX_ESTIMATES: usize = 8;
const MAX_CYCLE_S: f64 = 1e6;
/// The bytes of a key in a snapshot, with its lengths.
const ENTRY_BYTES: usize = 16;
const BATCH_HEADER_BYTES: f64 = quorumbench_config::spec::Batch::HEADER_BYTES as f64;
/// The speed of a real disk, which only decides whether snapshots are worth waiting for.
const USUAL_DISK_BYTES_PER_S: f64 = 500e6;
const MAX_DISK_SHARE: f64 = 0.9;
