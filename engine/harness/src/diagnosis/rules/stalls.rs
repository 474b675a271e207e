//! Stalls of nodes.

use quorumbench_config::spec::Point;
use quorumbench_config::text::{thousands, time_text};

use crate::cluster::{Stall, StallCause};
use crate::diagnosis::doubts::{Repetition, WarningKind, stall};

pub(crate) const MACHINE: WarningKind = stall(
    StallCause::Machine,
    "the state machine stalled a replica",
    "lower batch.commands, or make the state machine faster",
)
.raised_by(|repetition| stalled(repetition, StallCause::Machine));

pub(crate) const SNAPSHOT: WarningKind = stall(
    StallCause::Snapshot,
    "taking, writing or restoring a snapshot stalled a replica",
    "raise cluster.snapshot_slots, or use a faster disk",
)
.raised_by(|repetition| stalled(repetition, StallCause::Snapshot));

pub(crate) const LOG: WarningKind =
    stall(StallCause::Log, "writing the log stalled a replica", "see what else uses the disk")
        .raised_by(|repetition| stalled(repetition, StallCause::Log));

pub(crate) const PROTOCOL: WarningKind = stall(
    StallCause::Protocol,
    "one turn of the protocol, or the hypervisor during it, stalled a replica or a client",
    "lower batch.window, batch.commands or cluster.snapshot_slots",
)
.noise()
.raised_by(|repetition| stalled(repetition, StallCause::Protocol));

fn stalled(Repetition { point, measured, record, .. }: &Repetition<'_>, cause: StallCause) -> Option<String> {
    describe(point, &cause.longest_of(measured.stalls.iter().copied())?, record.response_ns.p50)
}

/// Describes a stall that is long, or stands out from the median response time.
fn describe(point: &Point, stall: &Stall, p50_ns: u64) -> Option<String> {
    if stall.longest_ns <= MAX_UNNAMED_NS.min(2 * p50_ns) {
        return None;
    }
    let Stall { cause, replica, count, .. } = *stall;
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
    Some(format!("{thing} stalled {node} for {length}; it began at {at_s:.2} s{longest}{remedy}"))
}

/// The longest stall without a warning. Frequent stalls raise the median itself.
const MAX_UNNAMED_NS: u64 = 20_000_000;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn a_stall_is_named_with_its_length_unless_it_is_short_and_usual() {
        let point = &Spec::parse("name = 'x'", "x.toml", &[]).expect("a config").points()[0];
        let stall = Stall {
            cause: StallCause::Machine,
            longest_ns: 12_000_000,
            replica: 2,
            at_ns: 1_500_000_000,
            commands: 64,
            count: 3,
        };
        let expected = "machine_stall: the state machine, with 64 commands, stalled replica 2 for 12.0 ms; it began at \
                        1.50 s, the longest of 3 stalls";
        assert_eq!(MACHINE.warn(describe(point, &stall, 100_000).expect("a warning")).to_string(), expected);
        assert_eq!(describe(point, &stall, 6_000_000), None);
        assert!(describe(point, &Stall { longest_ns: 21_000_000, ..stall }, 100_000_000).is_some());
    }
}
