//! Snapshots that make each other due.

use quorumbench_config::text::{bytes_text, thousands, time_text};

use super::overload::early_overload;
use crate::cluster::StallCause;
use crate::diagnosis::doubts::{Repetition, WarningKind, warning};

pub(crate) const SNAPSHOT_STORM: WarningKind = warning(
    "snapshot_storm",
    "after a fault, snapshots took so long that each made the next one due, and the cluster fell behind",
    "raise cluster.snapshot_bytes or cluster.snapshot_slots, or use a faster disk",
)
.told("")
.raised_by(snapshot_storm);

/// The most of a disk's bandwidth that snapshots take if their thresholds are `auto`.
const AUTO_SNAPSHOT_SHARE: f64 = 0.2;

/// Warns if a cluster fell behind after a fault, because the backlog of one snapshot makes the next one due. A point
/// without faults has a bottleneck instead.
fn snapshot_storm(repetition: &Repetition<'_>) -> Option<String> {
    let Repetition { point, measured, record, .. } = repetition;
    let stall = measured.stalls.iter().find(|stall| stall.cause == StallCause::SnapshotWrite)?;
    let is_behind = record.errors > 0 || record.is_overloaded() || repetition.is_overloaded();
    let is_repeated = stall.count > point.cluster.replicas as u64;
    if record.faults.is_empty() || early_overload(repetition).is_some() || !is_behind || !is_repeated {
        return None;
    }
    let stored_share = (1.0 - point.read_share()) * point.copies() as f64 / point.voters() as f64;
    let writes_per_s = stored_share * point.load.arrival.rate()?;
    let write_bytes = point.payloads().mean() as f64;
    // Only the bandwidth that the load leaves makes up for a snapshot.
    let bandwidth = point.disk_of(stall.replica as usize).bandwidth.map_or(f64::INFINITY, |bandwidth| bandwidth as f64);
    let spare_share = 1.0 - writes_per_s * write_bytes / bandwidth;
    if spare_share <= 0.0 {
        return None;
    }
    let writes = writes_per_s * stall.longest_ns as f64 / 1e9 / spare_share;
    let log_bytes_at_slots = point.cluster.snapshot_slots as f64 * record.cost.commands_per_slot * write_bytes;
    let is_due_by_slots = log_bytes_at_slots < point.cluster.snapshot_bytes as f64;
    let can_be_due = |is_auto: bool| !is_auto || spare_share <= AUTO_SNAPSHOT_SHARE;
    let is_due_by_bytes = writes * write_bytes >= point.cluster.snapshot_bytes as f64;
    let (amount, key) = if is_due_by_bytes && can_be_due(point.auto_snapshots.bytes) {
        (bytes_text(writes * write_bytes), "cluster.snapshot_bytes")
    } else if is_due_by_slots && writes >= point.cluster.snapshot_slots as f64 && can_be_due(point.auto_snapshots.slots)
    {
        // Batches shrink as a backlog does, so each write may take a slot.
        (format!("up to {} slots", thousands(writes)), "cluster.snapshot_slots")
    } else {
        return None;
    };
    let length = time_text(stall.longest_ns as f64);
    Some(format!(
        "one snapshot makes the next one due: the longest took {length}, and the load writes {amount} until the disk has \
         caught up; raise {key} well above that"
    ))
}
