//! Limits that the trials of several families share.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::Conflict;
use quorumbench_config::spec::keys::{EMULATION, HOSTS, NODES, PROTOCOL, TRANSPORT};
use quorumbench_config::spec::{Emulation, Key, Point, TransportName, duration_text};

/// Most nodes that can each be a state machine.
pub(crate) const MAX_MACHINES: usize = 100_000;

/// Requires at least two hosts, so that messages cross the transport, and a node for each.
pub(crate) fn hosts_exist(point: &Point) -> Option<Conflict> {
    let (hosts, nodes) = (point.get::<usize>(&HOSTS), point.cluster.nodes);
    let conflict = |message, help| Some(Conflict { keys: [&HOSTS, &NODES], message, help });
    match hosts {
        1 => conflict(
            format!("{HOSTS} 1: nothing would go over the transport"),
            format!("set it to at least 2, or {TRANSPORT} to \"{}\"", TransportName::Sim),
        ),
        _ if hosts > nodes => conflict(
            format!("{HOSTS} {hosts} for {NODES} {nodes}: some hosts would have no node"),
            format!("it can be at most {nodes}"),
        ),
        _ => None,
    }
}

/// Refuses emulation of packets, which go between the sockets of hosts; each host has many nodes.
pub(crate) fn between_nodes(point: &Point) -> Option<Conflict> {
    let (emulation, protocol) = (point.network.emulation, point.cluster.protocol);
    (emulation == Emulation::Packets).then(|| Conflict {
        keys: [&EMULATION, &PROTOCOL],
        message: format!(
            "{EMULATION} \"{emulation}\" with {PROTOCOL} \"{protocol}\", whose nodes are many to a host: packets \
             go between hosts only"
        ),
        help: format!("use {EMULATION} = \"{}\"", Emulation::Shape),
    })
}

/// Refuses a point that `takes` too long for its `trials`, the value of `key`.
pub(crate) fn too_long(point: &Point, takes: Duration, key: &'static Key, trials: usize) -> Option<Conflict> {
    let nodes = point.cluster.nodes;
    (takes > LONGEST).then(|| {
        let fit = trials as f64 * LONGEST.as_secs_f64() / takes.as_secs_f64();
        let long = match takes.as_secs_f64() / LONGEST.as_secs_f64() {
            hours if hours < 2.0 => format!("{:.0} minutes", hours * 60.0),
            hours => format!("{hours:.0} hours"),
        };
        Conflict {
            keys: [key, &NODES],
            message: format!("{key} {trials} over {NODES} {nodes} would take about {long}"),
            help: match fit as u64 {
                0 => format!("a point may take {}: lower {NODES}", duration_text(LONGEST)),
                fit => format!("a point may take {}: {key} can be about {fit}", duration_text(LONGEST)),
            },
        }
    })
}

/// Longest time for one point. A longer one is probably a mistake.
const LONGEST: Duration = Duration::from_secs(60 * 60);
