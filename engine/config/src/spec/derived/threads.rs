//! The threads of a config's points: which points can share them, and what decides their pinning.

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::key::{Draft, Key};
use crate::spec::keys::{ARRIVAL, DURABILITY, EMULATION, PLACEMENT, THREADS, TRANSPORT, ZERO_COPY_THRESHOLD};
use crate::spec::settings::names::{Durability, Emulation, Placement, ThreadsName, TransportName};
use crate::spec::settings::point::Point;

/// The mean size of values from which copying them takes most of a node's time. On two cores, pinning costs nothing with 4 KiB,
/// and a sixth of the throughput with 64 KiB.
const MIN_LARGE_VALUE_BYTES: usize = 8 << 10;

/// Tells each point the size of the largest cluster with an uneven load, so that all are pinned alike.
pub(in crate::spec) fn lay(drafts: &mut [Draft]) {
    let uneven = drafts.iter().filter(|draft| has_uneven_load(&draft.point));
    let most = uneven.map(|draft| draft.point.nodes()).max().unwrap_or_default();
    drafts.iter_mut().for_each(|draft| draft.point.most_uneven_nodes = most);
}

/// Returns whether a pinned thread would often wait for its core while another is idle: beside one that writes a log, or beside a
/// leader of large values, which makes half of all copies to and from sockets.
fn has_uneven_load(point: &Point) -> bool {
    let has_large_values = point.cluster.transport.has_sockets() && point.payloads().mean() >= MIN_LARGE_VALUE_BYTES;
    point.storage.durability != Durability::None || (has_large_values && !point.shares_threads())
}

/// Refuses shared threads for nodes that need their own.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.shares_threads() {
        return None;
    }
    let (key, with) = if point.faults().is_empty() {
        let (key, why) = obstacle(point)?;
        (key, format!("{key} {}: {why}", point.coordinate(key)?.to_toml()))
    } else {
        (&THREADS, "[[faults]]: a fault stops or slows the thread of one node".to_owned())
    };
    Some(Conflict {
        keys: [&THREADS, key],
        message: format!("{THREADS} \"{}\" with {with}", ThreadsName::Shared),
        help: format!("leave {THREADS} at \"{}\", or such points out", ThreadsName::Own),
    })
}

/// Returns the key whose value needs a thread for each node, with the reason.
fn obstacle(point: &Point) -> Option<(&'static Key, &'static str)> {
    const MISSED: &str = "a thread that sleeps for several nodes would miss its events";
    let obstacles = [
        (point.cluster.placement != Placement::Threads, &PLACEMENT, "processes have no thread in common"),
        (point.cluster.transport == TransportName::TokioTcp, &TRANSPORT, MISSED),
        (point.transport_options.zero_copy_threshold.is_some(), &ZERO_COPY_THRESHOLD, MISSED),
        (point.storage.durability != Durability::None, &DURABILITY, MISSED),
        (point.network.emulation != Emulation::None, &EMULATION, "the turns of other nodes would delay the links"),
        (point.load.arrival.is_open(), &ARRIVAL, "the turns of other nodes would make an open loop send late"),
    ];
    obstacles.into_iter().find(|&(holds, ..)| holds).map(|(_, key, why)| (key, why))
}
