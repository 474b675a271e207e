//! The results and warnings of points with regions or relays.

use schemars::{JsonSchema, SchemaGenerator};
use serde::Serialize;
use serde_json::json;

use crate::cluster::Measured;
use crate::cluster::peer_traffic::PeerTraffic;
use crate::registry::{Findings, LinePart};
use crate::results::PointWarning;
use crate::results::doubts::{WarningKind, WarningSeverity, warning};
use crate::spec::Point;

pub(super) const PART: LinePart = LinePart {
    key: "routing",
    of: |point, measured, _| Ok(findings(point, measured)),
    schema: SchemaGenerator::subschema_for::<Routing>,
};

pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning(
        "rerouted",
        "a leader bypassed a follower without a fault, so some frames did not take the routes of cluster.relays",
        "raise cluster.election_timeout",
    )
    .marks(WarningSeverity::Doubtful, "with bypassed relays")
    .told(""),
    warning(
        "nothing_relayed",
        "cluster.relays had no effect, because the leader sent each follower frames of its own",
        "send one frame to `Recipients::Peers`",
    )
    .marks(WarningSeverity::Doubtful, "with unused relays")
    .told(""),
    warning(
        "partly_relayed",
        "followers that were far behind got their entries directly, so the results are not those of cluster.relays",
        "lower the load, or raise batch.window",
    )
    .marks(WarningSeverity::Doubtful, "with bypassed relays")
    .told(""),
];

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
    let commands = measured.outcome.recording.tally.completed;
    let routing = Routing {
        cross_region_bytes_per_command: (has_regions && commands > 0)
            .then(|| traffic.cross_region_bytes as f64 / commands as f64),
        relayed_frames: has_relays.then_some(traffic.relayed_frames),
        reroutes: has_relays.then_some(traffic.reroutes),
    };
    Some(Findings {
        value: json!(routing),
        warnings: Vec::from_iter(off_route(point, measured)),
        ..Findings::default()
    })
}

/// Returns a warning if frames did not take their routes, and no fault explains that.
fn off_route(point: &Point, measured: &Measured) -> Option<PointWarning> {
    let topology = point.relays()?;
    let planned_share = planned_relayed_share(point)?;
    let PeerTraffic { reroutes, relayed_frames, payload_bytes, relayed_bytes, .. } = measured.peer_traffic;
    if !measured.outcome.faults.is_empty() {
        return None;
    }
    if reroutes > 0 {
        return Some(PointWarning::new(
            "rerouted",
            format!(
                "the leader left the routes of cluster.relays \"{topology}\" without a fault, because a follower \
             stalled for a third of cluster.election_timeout; raise that timeout"
            ),
        ));
    }
    if planned_share == 0.0 || measured.outcome.busiest.slots == 0 {
        return None;
    }
    if relayed_frames == 0 {
        let text = format!(
            "cluster.relays \"{topology}\" had no effect, because no frame of the leader had enough recipients; the protocol must \
             send one frame to `Recipients::Peers`"
        );
        return Some(PointWarning::new("nothing_relayed", text));
    }
    let share = relayed_bytes as f64 / payload_bytes as f64;
    // A window with few slots may end before its last ones are relayed.
    if measured.outcome.busiest.slots >= MIN_SLOTS && share < MIN_ON_ROUTE * planned_share {
        let text = format!(
            "relays sent {:.0} % of the copies of entries, and not the {:.0} % of cluster.relays \"{topology}\", because a follower \
             that is far behind gets its entries directly; lower the load, or raise batch.window",
            100.0 * share,
            100.0 * planned_share
        );
        return Some(PointWarning::new("partly_relayed", text));
    }
    None
}

/// Returns the share of an entry's copies that relays send, in the group where it is lowest.
fn planned_relayed_share(point: &Point) -> Option<f64> {
    let mut lowest: f64 = 1.0;
    for group in 0..point.cluster.groups {
        let leader = point.first_leader(group)?;
        let links = point.route_links(group, leader);
        let relayed = links.iter().filter(|link| link.from != leader).count();
        lowest = lowest.min(relayed as f64 / links.len().max(1) as f64);
    }
    Some(lowest)
}

/// The part of their planned share that relays send, unless followers have left the routes.
const MIN_ON_ROUTE: f64 = 0.8;
const MIN_SLOTS: u64 = 100;
