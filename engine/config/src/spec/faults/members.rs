//! Checks of the faults that depend on the number of voters: splits and changes of membership.

use quorumbench_protocols::PeerSet;

use super::setting::{KIND, REPLICAS, Setting, Wrong};
use crate::fault_kinds::{Fault, FaultKind, Nodes, Target};
use crate::sorting::SharedSort;
use crate::spec::keys;
use crate::spec::parsing::error::Complaint;
use crate::spec::settings::names::ReadsMode;
use crate::spec::settings::point::Point;
use crate::spec::settings::protocol::ProtocolName;

/// Returns the number of replicas that these faults add.
pub(super) fn spares(faults: &[Fault]) -> usize {
    faults.iter().map(|fault| change(fault).0).sum()
}

/// Returns the smallest number of voters that a point has under these faults.
pub fn fewest_voters(point: &Point, faults: &[Fault]) -> usize {
    let after = voters_before(point, faults).map(|(fault, voters)| voters_after(&fault, voters));
    after.fold(point.voters(), usize::min)
}

/// Checks one of `all` faults against the voters that the earlier ones leave.
pub(super) fn at_point(setting: &Setting<'_>, all: &[Fault], point: &Point) -> Option<Wrong> {
    if !setting.first().kind.info().needs_voter() {
        return None;
    }
    let mut own = voters_before(point, all).filter(|(fault, _)| setting.faults().any(|own| own == *fault));
    unable(setting, all, point).or_else(|| own.find_map(|(fault, voters)| too_many(fault.kind, voters)))
}

fn unable(setting: &Setting<'_>, all: &[Fault], point: &Point) -> Option<Wrong> {
    let cluster = &point.cluster;
    let (with, help) = match setting.first().kind {
        // Clients stay in their region.
        FaultKind::Split { .. } if matches!(setting.first().target, Target::Several(Nodes::Region(_))) => return None,
        FaultKind::Split { .. } if point.load.clients < 2 => (
            "a single client: each side needs one".to_owned(),
            format!("set {} to {}, one beside each replica", keys::CLIENTS, point.cluster.replicas.max(2)),
        ),
        FaultKind::Reconfigure { .. } if !cluster.protocol.changes_members() => (
            format!("{} \"{}\", whose members are fixed in this implementation", keys::PROTOCOL, cluster.protocol),
            format!("leave it out, or use {}", ProtocolName::RAFT),
        ),
        FaultKind::Reconfigure { .. } if point.reads.followers || point.reads.mode == ReadsMode::Stale => (
            "reads at every replica: clients would ask replicas that are not members".to_owned(),
            "read at the leader".to_owned(),
        ),
        FaultKind::Reconfigure { .. } if cluster.groups > 1 => {
            ("several consensus groups".to_owned(), format!("set {} to 1", keys::GROUPS))
        }
        FaultKind::Reconfigure { .. } if point.cluster.replicas + spares(all) >= PeerSet::CAPACITY => (
            format!("{} replicas in all", point.cluster.replicas + spares(all)),
            format!("there are ids for {}, and none is used twice", PeerSet::CAPACITY - 1),
        ),
        _ => return None,
    };
    Some((&KIND, Complaint::new(format!("{KIND} \"{}\" with {with}", setting.name())).help(help)))
}

fn too_many(kind: FaultKind, voters: usize) -> Option<Wrong> {
    let (asked, most) = match kind {
        FaultKind::Split { replicas } => (replicas.unwrap_or(1), voters.saturating_sub(1)),
        FaultKind::Reconfigure { add: 0, remove, .. } => (remove, voters.saturating_sub(1)),
        FaultKind::Reconfigure { remove, .. } => (remove, voters),
        _ => return None,
    };
    let complaint = Complaint::new(format!("{KIND} \"{}\" of {asked} voters out of {voters}", kind.name()));
    (asked as usize > most).then(|| (&REPLICAS, complaint.help(format!("take fewer, or raise {}", keys::REPLICAS))))
}

/// Lists the faults in order of time, each with the number of voters before it.
fn voters_before(point: &Point, faults: &[Fault]) -> impl Iterator<Item = (Fault, usize)> + use<> {
    let mut faults = faults.to_vec();
    faults.shared_sort_by_key(|fault| fault.at);
    faults.into_iter().scan(point.voters(), |voters, fault| {
        let before = std::mem::replace(voters, voters_after(&fault, *voters));
        Some((fault, before))
    })
}

fn voters_after(fault: &Fault, before: usize) -> usize {
    let (added, removed) = change(fault);
    (before + added).saturating_sub(removed)
}

/// Returns the numbers of voters that a fault adds and removes.
fn change(fault: &Fault) -> (usize, usize) {
    match fault.kind {
        FaultKind::Reconfigure { add, remove, .. } => (add as usize, remove as usize),
        _ => (0, 0),
    }
}
