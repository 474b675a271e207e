//! `[gossip]`: combinations of settings that are refused.

mod broadcasts;
pub(super) mod links;
mod newcomers;
mod takes;
mod trips;

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{NODES, PROTOCOL, TRANSPORT};
use quorumbench_config::spec::{Point, TransportName, duration_text};
use quorumbench_protocols::gossip::Exchange;

use super::keys::{EXCHANGE, FANOUT, HUNT_LIMIT, INTERVAL, PARTNERS, PASSIVE_SIZE, RUMORS, VIEW, VIEW_SIZE};
use super::settings::{Gossip, PartnerChoice, View};
use crate::gossip::name::GOSSIP_PROTOCOL;
use crate::trials::limits::{MAX_MACHINES, hosts_exist};

/// Finds settings of gossip that exclude each other. Also refuses other protocols on gossip's population transport.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let gossips = point.cluster.protocol.is_gossip();
    runs_there(point).or_else(|| {
        let checks = [
            broadcasts::conflict,
            machines_fit,
            hosts_exist,
            partners_exist,
            hunts_are_uniform,
            senders_push,
            one_is_remembered,
            trips::conflict,
            newcomers::conflict,
            places_exist,
            views_hold_together,
            views_fit,
            rumors_fit,
            cycles_hold_trips,
            links::conflict,
            takes::conflict,
        ];
        checks.into_iter().filter(|_| gossips).find_map(|check| check(point))
    })
}

fn runs_there(point: &Point) -> Option<Conflict> {
    let (protocol, transport) = (point.cluster.protocol, point.cluster.transport);
    (!protocol.is_gossip() && transport == TransportName::Population).then(|| Conflict {
        keys: [&TRANSPORT, &PROTOCOL],
        message: format!(
            "{TRANSPORT} \"{transport}\" with {PROTOCOL} \"{protocol}\": only gossip runs on that transport"
        ),
        help: format!("set {PROTOCOL} to \"{GOSSIP_PROTOCOL}\", or use another transport"),
    })
}

fn machines_fit(point: &Point) -> Option<Conflict> {
    let (nodes, transport) = (point.cluster.nodes, point.cluster.transport);
    (transport != TransportName::Population && nodes > MAX_MACHINES).then(|| Conflict {
        keys: [&NODES, &TRANSPORT],
        message: format!("{NODES} {nodes} with {TRANSPORT} \"{transport}\", where each node is a full state machine"),
        help: format!("it can be at most {MAX_MACHINES}, or {TRANSPORT} \"{}\"", TransportName::Population),
    })
}

/// Requires enough other nodes to choose from: the partners of one cycle are distinct.
fn partners_exist(point: &Point) -> Option<Conflict> {
    let (gossip, nodes) = (&Gossip::of(point), point.cluster.nodes);
    let others = nodes - 1;
    let (key, many, most, why) = if gossip.is_partial() && gossip.view_size > others {
        (&VIEW_SIZE, gossip.view_size, others, "there are")
    } else if gossip.view == View::Partial && gossip.fanout > gossip.view_size {
        (&FANOUT, gossip.fanout, gossip.view_size, "a view has")
    } else if gossip.style.has_fanout() && gossip.fanout > others {
        (&FANOUT, gossip.fanout, others, "a node has")
    } else {
        return None;
    };
    let (other, value) = if most == others { (&NODES, nodes) } else { (&VIEW_SIZE, gossip.view_size) };
    Some(Conflict {
        keys: [key, other],
        message: format!("{key} {many} of {other} {value}: {why} only {most} others to choose from"),
        help: format!("it can be at most {most}"),
    })
}

/// Requires uniform partners for an unlimited hunt, which takes any node that accepts.
fn hunts_are_uniform(point: &Point) -> Option<Conflict> {
    let gossip = Gossip::of(point);
    let key = if gossip.view == View::Partial { &VIEW } else { &PARTNERS };
    let value = if gossip.view == View::Partial { gossip.view.name() } else { gossip.partners.name() };
    let is_uniform = gossip.partners == PartnerChoice::Uniform && gossip.view == View::Full;
    (gossip.hunt_limit.is_none() && !is_uniform).then(|| Conflict {
        keys: [&HUNT_LIMIT, key],
        message: format!("{HUNT_LIMIT} \"unlimited\" with {key} \"{value}\": an unlimited hunt needs uniform partners"),
        help: format!("set {HUNT_LIMIT} to a number"),
    })
}

/// Requires nodes to push if they choose partners by whom they sent the update to: a node that only pulls sends to nobody it
/// chose.
fn senders_push(point: &Point) -> Option<Conflict> {
    let Gossip { style, exchange, partners, .. } = Gossip::of(point);
    (partners.remembers() && style.has_contacts() && !exchange.pushes()).then(|| Conflict {
        keys: [&PARTNERS, &EXCHANGE],
        message: format!("{PARTNERS} \"{partners}\" with {EXCHANGE} \"{exchange}\": a node that only pulls sends its partners no update"),
        help: format!("set {EXCHANGE} to \"{}\" or \"{}\"", Exchange::Push, Exchange::PushPull),
    })
}

/// Allows only one update if partners depend on where it came from or went: several updates share contacts but take
/// different paths.
fn one_is_remembered(point: &Point) -> Option<Conflict> {
    let Gossip { rumors, partners, .. } = Gossip::of(point);
    (partners.remembers() && rumors > 1).then(|| Conflict {
        keys: [&PARTNERS, &RUMORS],
        message: format!(
            "{PARTNERS} \"{partners}\" with {RUMORS} {rumors}, which share contacts and have come \
             from different nodes"
        ),
        help: format!("set {RUMORS} to 1"),
    })
}

/// Requires a square number of nodes for a grid, and full views for partners at a distance, because views know no positions.
fn places_exist(point: &Point) -> Option<Conflict> {
    let (Gossip { partners, view, .. }, nodes) = (&Gossip::of(point), point.cluster.nodes);
    let side = nodes.isqrt();
    if partners.is_spatial() && *view == View::Partial {
        return Some(Conflict {
            keys: [&PARTNERS, &VIEW],
            message: format!("{PARTNERS} \"{partners}\" with {VIEW} \"{view}\": a partial view has no distances"),
            help: format!("set {VIEW} to \"{}\"", View::Full),
        });
    }
    (*partners == PartnerChoice::Grid && side * side != nodes).then(|| Conflict {
        keys: [&PARTNERS, &NODES],
        message: format!("{PARTNERS} \"{partners}\" of {NODES} {nodes}, which is not the square of a number"),
        help: format!("it can be {} or {}", side * side, (side + 1) * (side + 1)),
    })
}

/// Requires views large enough for a connected overlay. With one peer each, nodes form pairs; with two, rings, hardly ever a
/// single one. Of 20 overlays of 10,000 nodes, 6 were partitioned with views of 3 and 30, and none with 4 and 8. With a
/// passive view smaller than the active one, half of them or more were.
fn views_hold_together(point: &Point) -> Option<Conflict> {
    let (gossip, nodes) = (&Gossip::of(point), point.cluster.nodes);
    let (active, passive) = (gossip.view_size, gossip.passive_size);
    let least = if nodes > MAX_OF_THREE { 4 } else { 3 };
    // Nodes of the active view are never in the passive one.
    let least_passive = active.min(MAX_PASSIVE).min(nodes.saturating_sub(active + 1));
    let (key, size, least) = match () {
        () if active < least => (&VIEW_SIZE, active, least),
        () if passive < least_passive => (&PASSIVE_SIZE, passive, least_passive),
        () => return None,
    };
    (gossip.is_partial() && nodes > active + 1).then(|| Conflict {
        keys: [key, &NODES],
        message: format!("{key} {size} of {NODES} {nodes}: the overlay would not be connected"),
        help: format!("it must be at least {least}"),
    })
}

/// Largest overlay that three peers per node almost always connect.
const MAX_OF_THREE: usize = 1_000;

/// Largest passive view that is ever required: overlays with larger active views stay connected anyway.
const MAX_PASSIVE: usize = 5;

fn views_fit(point: &Point) -> Option<Conflict> {
    let (gossip, nodes) = (&Gossip::of(point), point.cluster.nodes);
    let size = gossip.view_size + gossip.passive_size;
    (gossip.is_partial() && nodes > MAX_VIEWED / size).then(|| Conflict {
        keys: [&NODES, &PASSIVE_SIZE],
        message: format!("{NODES} {nodes}, each with views of {size} others, take several GiB for each thread"),
        help: format!("with such views there can be at most {}", MAX_VIEWED / size),
    })
}

/// Bounds the memory for several updates: each has its own bits and counters on every node.
fn rumors_fit(point: &Point) -> Option<Conflict> {
    let (rumors, nodes) = (Gossip::of(point).rumors, point.cluster.nodes);
    (rumors > 1 && nodes > MAX_SPREAD / rumors).then(|| Conflict {
        keys: [&NODES, &RUMORS],
        message: format!("{NODES} {nodes} with {RUMORS} {rumors} take several GiB for each thread"),
        help: format!("with so many updates there can be at most {}", MAX_SPREAD / rumors),
    })
}

/// Most nodes times updates, at about five bytes each.
const MAX_SPREAD: usize = 1 << 29;

/// Requires a cycle over a real transport to be long enough for the few trips of a contact.
fn cycles_hold_trips(point: &Point) -> Option<Conflict> {
    let (interval, transport) = (Gossip::of(point).interval, point.cluster.transport);
    let is_real = !matches!(transport, TransportName::Population | TransportName::Sim);
    (is_real && interval < SHORTEST).then(|| Conflict {
        keys: [&INTERVAL, &TRANSPORT],
        message: format!(
            "{INTERVAL} {} over {TRANSPORT} \"{transport}\": a cycle is too short for a contact",
            duration_text(interval)
        ),
        help: format!("set it to at least {}, and to many round trips", duration_text(SHORTEST)),
    })
}

/// The shortest cycle over a real transport.
const SHORTEST: Duration = Duration::from_millis(1);

/// Most entries in all views together, at four bytes each.
const MAX_VIEWED: usize = 1 << 28;
