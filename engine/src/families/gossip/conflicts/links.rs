//! Gossip over emulated links: how much longer it takes, and which links are refused.

use std::time::Duration;

use quorumbench_protocols::Head;

use crate::families::gossip::keys::{CONNECTION_LIMIT, GOSSIP_LOSS, INTERVAL, STYLE};
use crate::families::gossip::settings::Style;
use crate::spec::conflict::Conflict;
use crate::spec::keys::{LOSS, REORDER};
use crate::spec::{Emulation, Point, duration_text};
use crate::trials::limits::between_nodes;

/// Trips of an exchange, each one-way: a digest, a request for the missing updates, and the updates.
const TRIPS: u32 = 3;

impl Point {
    /// Estimates how many times more cycles gossip needs than over links without loss and delay; 1 without emulation.
    pub(crate) fn stretch(&self) -> f64 {
        if self.network.emulation == Emulation::None {
            return 1.0;
        }
        let cycles = f64::from(TRIPS) * trip(self).as_secs_f64() / self.gossip.interval.as_secs_f64();
        (1.0 + cycles) / (1.0 - self.network.usual.loss).powi(TRIPS.cast_signed())
    }
}

/// Estimates the longest one-way trip between two nodes, rounded up to a microsecond.
fn trip(point: &Point) -> Duration {
    let usual = &point.network.usual;
    let bytes = (Head::BYTES + point.gossip.payload) as f64;
    let line = usual.bandwidth.map_or(0.0, |bandwidth| bytes / bandwidth as f64);
    let held_back = usual.reorder_delay.mul_f64(usual.reorder);
    let way = point.longest_way() + usual.jitter + held_back + Duration::from_secs_f64(line);
    Duration::from_micros(way.as_nanos().div_ceil(1000) as u64)
}

/// Finds a property of the links that gossip does not support.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if point.network.emulation == Emulation::None {
        return None;
    }
    between_nodes(point).or_else(|| trees_keep_connections(point)).or_else(|| answers_come_in_time(point))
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
    let least = 4 * trip(point);
    (interval < least).then(|| Conflict {
        keys: [&CONNECTION_LIMIT, &INTERVAL],
        message: format!(
            "{CONNECTION_LIMIT} {limit} with {INTERVAL} {} over links of about {} one way: a request for a \
             connection is not answered within its cycle",
            duration_text(interval),
            duration_text(trip(point))
        ),
        help: format!("set {INTERVAL} to at least {}, or leave the limit out", duration_text(least)),
    })
}
