//! Round trips that are longer than a library waits for the replies to its heartbeats.

use std::time::Duration;

use quorumbench_config::spec::{Point, duration_text};

use crate::diagnosis::doubts::{WarningKind, WarningSeverity, warning};

pub(super) const WARNING_KINDS: &[WarningKind] = &[warning(
    "late_heartbeats",
    "a round trip is longer than a library waits for the reply to a heartbeat",
    "raise cluster.heartbeat for openraft, and cluster.election_timeout",
)
.marks(WarningSeverity::Doubtful, "with heartbeats that time out")
.told("")
.raised_by(|repetition| late_replies(repetition.point))];

/// Names the timer of a library that ends before a reply can come, and the remedy.
pub(super) fn late_replies(point: &Point) -> Option<String> {
    let (heartbeat, timeout) = (point.cluster.heartbeat, point.cluster.election_timeout);
    match point.cluster.protocol.name() {
        "openraft" => {
            let round_trip = round_trip(point).filter(|trip| trip.as_millis() >= heartbeat.as_millis().max(1))?;
            let enough = with_margin(round_trip);
            Some(format!(
                "openraft waits one cluster.heartbeat, {}, for the reply to a heartbeat, but a round trip takes {}, so \
                 that leaders step down without a fault; set it to at least \"{}\", and cluster.election_timeout to at \
                 least \"{}\"",
                duration_text(heartbeat),
                duration_text(round_trip),
                duration_text(enough),
                duration_text(HEARTBEATS_PER_TIMEOUT * enough)
            ))
        }
        "omnipaxos" => {
            let round_trip = round_trip(point).filter(|&trip| 2 * trip >= timeout)?;
            Some(format!(
                "omnipaxos waits half of cluster.election_timeout, {}, for the reply to a heartbeat, but a round trip \
                 takes {}, so that no follower can take over; set it to at least \"{}\"",
                duration_text(timeout),
                duration_text(round_trip),
                duration_text(2 * with_margin(round_trip))
            ))
        }
        _ => None,
    }
}

/// Returns the longest round trip that a leader needs for a majority; `None` without emulated links. After a fault, any two
/// voters may need each other.
fn round_trip(point: &Point) -> Option<Duration> {
    if !point.has_links() {
        return None;
    }
    if point.faults().is_empty() {
        return point.first_leaders().map(|leader| point.quorum_round_trip(leader, 1)).max();
    }
    let pairs = (0..point.voters()).flat_map(|one| (0..one).map(move |other| (one, other)));
    pairs.map(|(one, other)| point.round_trip(one, other, 1)).max()
}

/// Adds a half, and rounds up to a whole millisecond.
fn with_margin(round_trip: Duration) -> Duration {
    Duration::from_millis((round_trip * 3 / 2).as_nanos().div_ceil(1_000_000) as u64)
}

/// Heartbeats in a suggested election timeout. openraft's own timeout is a third of it, and must be longer than a heartbeat.
const HEARTBEATS_PER_TIMEOUT: u32 = 4;
