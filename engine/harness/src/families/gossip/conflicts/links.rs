//! Gossip over the links of `[network]`: how much longer it takes, and which links are refused.

use std::time::Duration;

use quorumbench_node::virtual_time::nics::nic_ns;
use quorumbench_protocols::Head;

use crate::families::gossip::keys::{BROADCASTS, CONNECTION_LIMIT, GOSSIP_LOSS, INTERVAL, LATENCY, STYLE};
use crate::families::gossip::settings::Style;
use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::{DELAY, JITTER, LOSS, REORDER};
use crate::spec::{Emulation, Point, duration_text};
use crate::trials::limits::between_nodes;

/// Trips of an exchange, each one-way: a digest, a request for the missing updates, and the updates.
const TRIPS: u32 = 3;

impl Point {
    /// Returns whether gossip goes over the links of `[network]`: emulated ones, or virtual ones of which a key is set.
    pub(crate) fn gossips_over_links(&self) -> bool {
        self.network.emulation != Emulation::None || self.changed_link_key().is_some()
    }

    /// Estimates how many times more cycles gossip needs than over links without loss and delay; 1 without links.
    pub(crate) fn stretch(&self) -> f64 {
        if !self.gossips_over_links() {
            return 1.0;
        }
        let cycles = f64::from(TRIPS) * self.gossip_trip().as_secs_f64() / self.gossip.interval.as_secs_f64();
        (1.0 + cycles) / (1.0 - self.network.usual.loss).powi(TRIPS.cast_signed())
    }

    /// Estimates the longest one-way trip between two nodes, rounded up to a microsecond.
    pub(crate) fn gossip_trip(&self) -> Duration {
        let usual = &self.network.usual;
        let bytes = (Head::BYTES + self.gossip.payload) as f64;
        let line = usual.bandwidth.map_or(0.0, |bandwidth| bytes / bandwidth as f64);
        let nic_ns = self.nic().map_or(0, |nic| nic_ns(bytes as u64, nic) * self.gossip.fanout as u64);
        let held_back = usual.reorder_delay.mul_f64(usual.reorder);
        let way = self.longest_way()
            + usual.jitter
            + held_back
            + Duration::from_secs_f64(line)
            + Duration::from_nanos(nic_ns);
        Duration::from_micros(way.as_nanos().div_ceil(1000) as u64)
    }
}

/// Finds a property of the links that gossip does not support.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.gossips_over_links() {
        return None;
    }
    let checks = [between_nodes, trees_keep_connections, virtual_links_fit, answers_come_in_time];
    checks.into_iter().find_map(|check| check(point))
}

/// Refuses settings that virtual time has only without links: delays of its own, and a tree that has grown.
fn virtual_links_fit(point: &Point) -> Option<Conflict> {
    let gossip = &point.gossip;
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
    let (usual, style) = (&point.network.usual, point.gossip.style);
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
    let (interval, limit) = (point.gossip.interval, point.gossip.connection_limit?);
    let least = 4 * point.gossip_trip();
    (interval < least).then(|| Conflict {
        keys: [&CONNECTION_LIMIT, &INTERVAL],
        message: format!(
            "{CONNECTION_LIMIT} {limit} with {INTERVAL} {} over links of about {} one way: a connection request gets \
             no response within its cycle",
            duration_text(interval),
            duration_text(point.gossip_trip())
        ),
        help: format!("set {INTERVAL} to at least {}, or leave the limit out", duration_text(least)),
    })
}
