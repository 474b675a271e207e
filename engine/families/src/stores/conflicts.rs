//! `[crdt]`, `[database]` and `[replication]`: the cost of trials, and combinations of settings that are refused.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{NODES, PROTOCOL, TRANSPORT};
use quorumbench_config::spec::{Point, TransportName, duration_text};

use super::keys::{DEGREE, ELEMENTS, REPLICATION_TRIALS, SITES, TOPOLOGY, UPDATES};
use super::settings::{Crdt, CrdtType, Database, DeletionName, DigestName, Replication, SyncName, Topology};
use crate::stores::name::CRDT_PROTOCOL;
use crate::stores::name::DATABASE_PROTOCOL;

/// Estimates the time for all trials of a point on one core, to the order of magnitude.
pub(super) fn estimate(point: &Point) -> Duration {
    let (crdt, database, replication) = (Crdt::of(point), Database::of(point), Replication::of(point));
    let nodes = point.cluster.nodes;
    let is_crdt = point.cluster.protocol == CRDT_PROTOCOL;
    let letters = nodes * if is_crdt { crdt.neighbours(nodes) } else { 2 };
    let rounds = replication.updates as f64 / replication.update_rate + 20.0 + replication.partition as f64;
    let all = match crdt.data {
        CrdtType::GCounter | CrdtType::PnCounter if is_crdt => nodes,
        _ => replication.elements.min(if is_crdt { replication.updates } else { usize::MAX }),
    };
    let naive = crdt.sync == SyncName::Delta && !crdt.remove_redundant;
    let in_a_letter = match (is_crdt, database.digest) {
        (true, _) if crdt.sync == SyncName::State || naive => all,
        (false, DigestName::Whole | DigestName::Checksum) => all,
        (false, DigestName::Recent) => (replication.update_rate * database.window as f64) as usize,
        _ => replication.update_rate as usize,
    };
    let letter_ns = 2000.0 + 1000.0 * in_a_letter.min(all) as f64 / 2.0;
    Duration::from_secs_f64(rounds * letters as f64 * letter_ns * replication.trials as f64 / 1e9)
}

/// Finds settings of `crdt` or `database` that exclude each other.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    let protocol = point.cluster.protocol;
    let checks: &[fn(&Point) -> Option<Conflict>] = match protocol {
        _ if protocol == CRDT_PROTOCOL => &[runs_there, replicas_fit, neighbours_exist, ends_in_time],
        _ if protocol == DATABASE_PROTOCOL => &[runs_there, replicas_fit, sites_exist, ends_in_time],
        _ => &[],
    };
    checks.iter().find_map(|check| check(point))
}

fn runs_there(point: &Point) -> Option<Conflict> {
    let (protocol, transport) = (point.cluster.protocol, point.cluster.transport);
    (transport != TransportName::Sim).then(|| Conflict {
        keys: [&TRANSPORT, &PROTOCOL],
        message: format!(
            "{TRANSPORT} \"{transport}\" with {PROTOCOL} \"{protocol}\", which runs only in simulated rounds"
        ),
        help: format!("set {TRANSPORT} to \"{}\"", TransportName::Sim),
    })
}

/// Most replicas: each is a state machine of its own.
const MAX_REPLICAS: usize = 2000;

/// Most elements over all replicas, at a few hundred bytes each, for every core.
const MAX_ELEMENTS: usize = 1 << 21;

fn replicas_fit(point: &Point) -> Option<Conflict> {
    let (nodes, elements) = (point.cluster.nodes, Replication::of(point).elements + Database::of(point).deletions);
    let is_keyed = point.coordinate(&ELEMENTS).is_some();
    if nodes > MAX_REPLICAS {
        return Some(Conflict {
            keys: [&NODES, &PROTOCOL],
            message: format!(
                "{NODES} {nodes} with {PROTOCOL} \"{}\", each a state machine of its own",
                point.cluster.protocol
            ),
            help: format!("it can be at most {MAX_REPLICAS}"),
        });
    }
    (is_keyed && nodes * elements > MAX_ELEMENTS).then(|| Conflict {
        keys: [&ELEMENTS, &NODES],
        message: format!("{elements} elements at each of {NODES} {nodes}: they take too much memory"),
        help: format!("{ELEMENTS} can be about {}", MAX_ELEMENTS / nodes),
    })
}

fn neighbours_exist(point: &Point) -> Option<Conflict> {
    let (crdt, nodes) = (&Crdt::of(point), point.cluster.nodes);
    let wrong = if !crdt.topology.has_degree() {
        return None;
    } else if crdt.degree >= nodes {
        format!("{DEGREE} {} of {NODES} {nodes}: a replica has only {} others", crdt.degree, nodes - 1)
    } else if !crdt.degree.is_multiple_of(2) {
        format!("{DEGREE} {}: the number of neighbours must be even", crdt.degree)
    } else {
        return None;
    };
    Some(Conflict {
        keys: [&DEGREE, &NODES],
        message: wrong,
        help: match (nodes - 1) / 2 * 2 {
            0 => format!("set {TOPOLOGY} to \"{}\"", Topology::Full),
            most => format!("it can be an even number up to {most}, or {TOPOLOGY} \"{}\"", Topology::Full),
        },
    })
}

fn sites_exist(point: &Point) -> Option<Conflict> {
    let (database, nodes) = (&Database::of(point), point.cluster.nodes);
    (database.deletion == DeletionName::Dormant && database.sites > nodes).then(|| Conflict {
        keys: [&SITES, &NODES],
        message: format!("{SITES} {} of {NODES} {nodes}: there are not that many replicas", database.sites),
        help: format!("it can be at most {nodes}"),
    })
}

/// Longest time for one point. A longer one is probably a mistake.
const LONGEST: Duration = Duration::from_secs(60 * 60);

fn ends_in_time(point: &Point) -> Option<Conflict> {
    let (takes, trials) = (estimate(point), Replication::of(point).trials);
    (takes > LONGEST).then(|| Conflict {
        keys: [&UPDATES, &NODES],
        message: format!(
            "{UPDATES} {} over {NODES} {}, {trials} times, would take a core about {:.0} hours",
            Replication::of(point).updates,
            point.cluster.nodes,
            takes.as_secs_f64() / 3600.0
        ),
        help: format!(
            "a point may take {}: lower one of these, {ELEMENTS}, or {REPLICATION_TRIALS}",
            duration_text(LONGEST)
        ),
    })
}
