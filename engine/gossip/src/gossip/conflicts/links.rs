//! Gossip over the links of `[network]`: how much longer it takes, and which links are refused.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{DELAY, JITTER, LOSS, REORDER};
use quorumbench_config::spec::{Emulation, Point, duration_text};
use quorumbench_node::virtual_time::nics::nic_ns;
use quorumbench_protocols::Head;

use crate::gossip::keys::{BROADCASTS, CONNECTION_LIMIT, GOSSIP_LOSS, INTERVAL, LATENCY, STYLE};
use crate::gossip::settings::{Gossip, Style};
use crate::trials::limits::between_nodes;

/// Trips of an exchange, each one-way: a digest, a request for the missing updates, and the updates.
const TRIPS: u32 = 3;

/// Returns whether gossip goes over the links of `[network]`: emulated ones, or virtual ones of which a key is set.
pub(crate) fn uses_links(point: &Point) -> bool {
    point.network.emulation != Emulation::None || point.changed_link_key().is_some()
}

/// Estimates how many times more cycles gossip needs than over links without loss and delay; 1 without links.
pub(crate) fn stretch(point: &Point) -> f64 {
    if !uses_links(point) {
        return 1.0;
    }
    let cycles = f64::from(TRIPS) * trip(point).as_secs_f64() / Gossip::of(point).interval.as_secs_f64();
    (1.0 + cycles) / (1.0 - point.network.usual.loss).powi(TRIPS.cast_signed())
}

/// Estimates the longest one-way trip between two nodes, rounded up to a microsecond.
pub(crate) fn trip(point: &Point) -> Duration {
    let gossip = Gossip::of(point);
    let usual = &point.network.usual;
    let bytes = (Head::BYTES + gossip.payload) as f64;
    let line = usual.bandwidth.map_or(0.0, |bandwidth| bytes / bandwidth as f64);
    let nic_ns = point.nic().map_or(0, |nic| nic_ns(bytes as u64, nic) * gossip.fanout as u64);
    let held_back = usual.reorder_delay.mul_f64(usual.reorder);
    let way =
        point.longest_way() + usual.jitter + held_back + Duration::from_secs_f64(line) + Duration::from_nanos(nic_ns);
    Duration::from_micros(way.as_nanos().div_ceil(1000) as u64)
}

/// Finds a property of the links that gossip does not support.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if !uses_links(point) {
        return None;
    }
    let checks = [between_nodes, trees_keep_connections, virtual_links_fit, answers_come_in_time];
    checks.into_iter().find_map(|check| check(point))
}

/// Refuses settings that virtual time has only without links: delays of its own, and a tree that has grown.
fn virtual_links_fit(point: &Point) -> Option<Conflict> {
    let gossip = Gossip::of(point);
    let (key, help) = if !gossip.latency.is_zero() {
        (&LATENCY, format!("leave it out, and set {DELAY} and {JITTER}"))
    } else if point.is_virtual() && gossip.style == Style::Plumtree && gossip.broadcasts > 1 {
        (&BROADCASTS, "set it to 1: over links, a tree has only its first broadcast".into())
    } else {
        return None;
    };
    let message = format!("{key} {} with links that `[network]` describes", point.coordinate(key)?);
    Some(Conflict { keys: [key, &DELAY], message, help })
}

/// Refuses trees over links that lose or reorder. Nothing repairs a lost announcement, or a branch that never hears that it
/// was pruned: in the Plumtree paper the links are TCP connections.
fn trees_keep_connections(point: &Point) -> Option<Conflict> {
    let (usual, style) = (&point.network.usual, Gossip::of(point).style);
    let (key, share) = if usual.loss > 0.0 { (&LOSS, usual.loss) } else { (&REORDER, usual.reorder) };
    (style == Style::Plumtree && share > 0.0).then(|| Conflict {
        keys: [key, &STYLE],
        message: format!(
            "{key} {share} with {STYLE} \"{style}\", whose links are connections: they neither lose nor \
             reorder messages"
        ),
        help: format!("leave it out; {GOSSIP_LOSS} loses updates, and nothing else"),
    })
}

/// Requires cycles of at least four trips if nodes may refuse contacts: a node gives up on a request at the end of its
/// cycle, and may send it in the middle.
fn answers_come_in_time(point: &Point) -> Option<Conflict> {
    let gossip = Gossip::of(point);
    let (interval, limit) = (gossip.interval, gossip.connection_limit?);
    let least = 4 * trip(point);
    (interval < least).then(|| Conflict {
        keys: [&CONNECTION_LIMIT, &INTERVAL],
        message: format!(
            "{CONNECTION_LIMIT} {limit} with {INTERVAL} {} over links of about {} one way: a connection request gets \
             no response within its cycle",
            duration_text(interval),
            duration_text(trip(point))
        ),
        help: format!("set {INTERVAL} to at least {}, or leave the limit out", duration_text(least)),
    })
}
