//! The threads of a config's points: which points can share them, and what decides their pinning.

use super::conflict::Conflict;
use super::key::{Draft, Key};
use super::keys::{ARRIVAL, DURABILITY, EMULATION, PLACEMENT, THREADS, TRANSPORT, ZERO_COPY_THRESHOLD};
use super::names::{Durability, Emulation, Placement, ThreadsName, TransportName};
use super::point::Point;

/// Tells each point the size of the largest cluster with logs, so that all are pinned alike.
pub(super) fn lay(drafts: &mut [Draft]) {
    let with_logs = drafts.iter().filter(|draft| draft.point.storage.durability != Durability::None);
    let most = with_logs.map(|draft| draft.point.nodes()).max().unwrap_or_default();
    drafts.iter_mut().for_each(|draft| draft.point.most_nodes_with_logs = most);
}

/// Refuses shared threads for nodes that need their own.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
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
