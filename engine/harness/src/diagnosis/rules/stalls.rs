//! Warnings about stalls of nodes.

use crate::cluster::{Stall, StallCause};
use crate::results::{PointRecord, PointWarning};
use crate::spec::Point;
use crate::text::{bytes_text, thousands, time_text};

/// Returns a warning for each stall that is long, or stands out from the median response time.
pub fn warnings(point: &Point, stalls: &[Stall], p50_ns: u64) -> impl Iterator<Item = PointWarning> {
    stalls
        .iter()
        .filter(move |stall| stall.longest_ns > MAX_UNNAMED_NS.min(2 * p50_ns))
        .map(|stall| warning(point, stall))
}

/// Warns if a cluster fell behind after a fault, because the backlog of one snapshot makes the next one due. A point
/// without faults has a bottleneck instead.
pub fn snapshot_storm(point: &Point, stalls: &[Stall], result: &PointRecord) -> Option<PointWarning> {
    let stall = stalls.iter().find(|stall| stall.cause == StallCause::SnapshotWrite)?;
    let is_behind = result.errors > 0 || result.is_overloaded();
    let is_repeated = stall.count > point.servers() as u64;
    if result.faults.is_empty() || result.is_warned("early_overload") || !is_behind || !is_repeated {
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
    let log_bytes_at_slots = point.cluster.snapshot_slots as f64 * result.cost.commands_per_slot * write_bytes;
    let is_due_by_slots = log_bytes_at_slots < point.cluster.snapshot_bytes as f64;
    let (amount, key) = if writes * write_bytes >= point.cluster.snapshot_bytes as f64 {
        (bytes_text(writes * write_bytes), "cluster.snapshot_bytes")
    } else if is_due_by_slots && writes >= point.cluster.snapshot_slots as f64 {
        // Batches shrink as a backlog does, so each write may take a slot.
        (format!("up to {} slots", thousands(writes)), "cluster.snapshot_slots")
    } else {
        return None;
    };
    let length = time_text(stall.longest_ns as f64);
    let text = format!(
        "one snapshot makes the next one due: the longest took {length}, and the load writes {amount} until the disk has \
         caught up; raise {key} well above that"
    );
    Some(PointWarning::new("snapshot_storm", text))
}

fn warning(point: &Point, stall: &Stall) -> PointWarning {
    let Stall { cause, replica, count, .. } = *stall;
    let code = cause.code();
    let thing = match cause {
        StallCause::Machine if stall.commands == 1 => "the state machine, with one command,".into(),
        StallCause::Machine => format!("the state machine, with {} commands,", thousands(stall.commands as f64)),
        StallCause::Snapshot => "taking or restoring a snapshot".into(),
        StallCause::SnapshotWrite => "writing a snapshot to the disk".into(),
        StallCause::Log => "writing the log".into(),
        StallCause::Protocol => "one turn of the protocol".into(),
        StallCause::Client => "one turn".into(),
    };
    let node =
        if cause == StallCause::Client { format!("client {replica}") } else { point.replica_name(replica as usize) };
    let length = time_text(stall.longest_ns as f64);
    let longest =
        if count > 1 { format!(", the longest of {} stalls", thousands(count as f64)) } else { String::new() };
    let remedy = match cause {
        StallCause::SnapshotWrite => {
            "; a higher cluster.snapshot_slots or cluster.snapshot_bytes makes snapshots rarer"
        }
        _ => "",
    };
    let at_s = stall.at_ns as f64 / 1e9;
    PointWarning::new(code, format!("{thing} stalled {node} for {length}; it began at {at_s:.2} s{longest}{remedy}"))
}

/// The longest stall without a warning. Frequent stalls raise the median itself.
const MAX_UNNAMED_NS: u64 = 20_000_000;

#[cfg(test)]
mod tests {
    use crate::spec::Spec;

    use super::*;

    #[test]
    fn a_stall_is_named_with_its_length_unless_it_is_short_and_usual() {
        let point = &Spec::parse("name = 'x'", "x.toml", &[]).expect("a config").points()[0];
        let stalls = [Stall {
            cause: StallCause::Machine,
            longest_ns: 12_000_000,
            replica: 2,
            at_ns: 1_500_000_000,
            commands: 64,
            count: 3,
        }];
        let expected = "machine_stall: the state machine, with 64 commands, stalled replica 2 for 12.0 ms; it began at \
                        1.50 s, the longest of 3 stalls";
        assert_eq!(warnings(point, &stalls, 100_000).map(|it| it.to_string()).collect::<Vec<_>>(), [expected]);
        assert_eq!(warnings(point, &stalls, 6_000_000).count(), 0);
        assert_eq!(warnings(point, &[Stall { longest_ns: 21_000_000, ..stalls[0] }], 100_000_000).count(), 1);
    }
}
