//! The results and warnings of points with regions or relays.

use quorumbench_config::spec::Point;
use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use crate::cluster::reports::peer_traffic::PeerTraffic;
use crate::cluster::{FaultReport, Measured, has_election};
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::family::{Findings, LinePart};

pub(super) const PART: LinePart = LinePart {
    key: "routing",
    of: |point, measured, _| Ok(findings(point, measured)),
    schema: SchemaGenerator::subschema_for::<Routing>,
};

pub(super) const PARTLY_RELAYED: WarningKind = warning(
    "partly_relayed",
    "frames did not take the routes of cluster.relays: the leader bypassed a follower without a fault, or one that was far behind, \
     or it sent each follower frames of its own",
    "follow the advice in the warning",
)
.marks(WarningSeverity::Doubtful, "with bypassed relays")
.told("")
.raised_by(|it| rerouted(it).or_else(|| nothing_relayed(it)).or_else(|| partly_relayed(it)));

/// The traffic between replicas in the window.
#[derive(Serialize, JsonSchema)]
struct Routing {
    /// Bytes per completed command that replicas sent to replicas of other regions; null without regions.
    cross_region_bytes_per_command: Option<f64>,
    /// Frames that relays passed on; null without relays.
    relayed_frames: Option<u64>,
    /// Times that a leader took a follower out of its routes; null without relays.
    reroutes: Option<u64>,
}

fn findings(point: &Point, measured: &Measured) -> Option<Findings> {
    let has_regions = point.network.round_trips.is_some() && point.cluster.protocol.info().reports_traffic;
    let has_relays = point.relays().is_some();
    if !has_regions && !has_relays {
        return None;
    }
    let traffic = measured.peer_traffic;
    let commands = measured.recording.tally.completed;
    let routing = Routing {
        cross_region_bytes_per_command: (has_regions && commands > 0)
            .then(|| traffic.cross_region_bytes as f64 / commands as f64),
        relayed_frames: has_relays.then_some(traffic.relayed_frames),
        reroutes: has_relays.then_some(traffic.reroutes),
    };
    Some(Findings { value: json!(routing), ..Findings::default() })
}

fn rerouted(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let topology = point.relays()?;
    planned_relayed_shares(point)?;
    is_rerouted(measured).then(|| {
        format!(
            "the leader left the routes of cluster.relays \"{topology}\" without a fault, because a follower stalled for a \
             third of cluster.election_timeout; raise that timeout"
        )
    })
}

fn nothing_relayed(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let topology = point.relays()?;
    expected_share(point, measured)?;
    (measured.peer_traffic.relayed_frames == 0).then(|| {
        format!(
            "cluster.relays \"{topology}\" had no effect, because no frame of the leader had enough recipients; the protocol must \
             send one frame to `Recipients::Peers`"
        )
    })
}

fn partly_relayed(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let topology = point.relays()?;
    let planned_share = expected_share(point, measured)?;
    let PeerTraffic { relayed_frames, payload_bytes, relayed_bytes, .. } = measured.peer_traffic;
    let share = relayed_bytes as f64 / payload_bytes as f64;
    let is_low = share < MIN_ON_ROUTE * healthy_share(point, measured) * planned_share;
    (relayed_frames > 0 && measured.busiest.slots >= MIN_SLOTS && is_low).then(|| {
        format!(
            "relays sent {:.0} % of the copies of entries, and not the {:.0} % of cluster.relays \"{topology}\", because a follower \
             that is far behind gets its entries directly; lower the load, or raise batch.window",
            100.0 * share,
            100.0 * planned_share
        )
    })
}

fn is_rerouted(measured: &Measured) -> bool {
    measured.peer_traffic.reroutes > 0 && measured.faults.is_empty()
}

/// Returns the share of the copies of entries that relays should have sent; `None` if the routes need no relay, or if a reroute or
/// faults explain any share.
fn expected_share(point: &Point, measured: &Measured) -> Option<f64> {
    let planned_shares = planned_relayed_shares(point)?;
    let needs_relays = planned_shares.iter().any(|&share| share > 0.0);
    let is_explained = is_rerouted(measured) || healthy_share(point, measured) < MIN_HEALTHY_SHARE;
    if !needs_relays || is_explained || measured.busiest.slots == 0 {
        return None;
    }
    // The lowest share is the safe one, because all of the load may go to that group.
    Some(planned_shares.into_iter().fold(1.0, f64::min))
}

/// Returns, for each group, the share of an entry's copies that relays send.
fn planned_relayed_shares(point: &Point) -> Option<Vec<f64>> {
    let share_of = |group| {
        let leader = point.first_leader(group)?;
        let links = point.route_links(group, leader);
        let relayed = links.iter().filter(|link| link.from != leader).count();
        Some(relayed as f64 / links.len().max(1) as f64)
    };
    (0..point.cluster.groups).map(share_of).collect()
}

/// Returns the share of the window in which no fault explains direct copies. That is zero if the routes have changed for good: a new
/// leader has others, and so has a cluster whose replica did not come back.
fn healthy_share(point: &Point, measured: &Measured) -> f64 {
    let Measured { faults, events, window_ns, .. } = measured;
    // The ends of a broken link stay bypassed for two election timeouts. That wait doubles while the fault lasts, so the last one
    // may be as long as the fault. A third timeout covers the time to detect the link.
    let wait_ns = 3 * point.cluster.election_timeout.as_nanos() as u64;
    let length_ns =
        |fault: &FaultReport| Some(2 * fault.until_ns?.abs_diff(fault.at_ns?) + wait_ns + fault.catch_up_ns?);
    match faults.iter().map(length_ns).sum::<Option<u64>>() {
        Some(faults_ns) if !has_election(events, &(0..*window_ns)) => 1.0 - faults_ns as f64 / *window_ns as f64,
        _ => 0.0,
    }
}

/// The part of their planned share that relays send, unless followers have left the routes.
const MIN_ON_ROUTE: f64 = 0.8;
/// The share of a window that must be free of faults for its traffic to show the routes.
const MIN_HEALTHY_SHARE: f64 = 0.5;
/// The fewest slots whose copies are counted, because a window may end before its last slots are relayed.
const MIN_SLOTS: u64 = 100;

#[cfg(test)]
mod tests {
    use crate::diagnosis::tests::{simulate, simulate_edited};

    #[test]
    fn relays_that_pass_on_no_frame_are_named() {
        let config = "cluster = { replicas = 5, relays = 'chain' }\nload.rate = 500";
        assert!(!simulate(config, &[]).is_warned("partly_relayed"));
        let direct = simulate_edited(config, &[], |measured| measured.peer_traffic.relayed_frames = 0);
        assert!(direct.is_warned("partly_relayed"));
    }
}
