//! A replica that lacks many commands at the end of a point, with or without a fault.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use quorumbench_config::spec::{FaultKind, Point, ProtocolName, Way};
use quorumbench_config::text::{bytes_text, thousands};
use quorumbench_protocols::NodeId;

use crate::cluster::{EventKind, FaultReport, Measured};
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};

pub(crate) const REPLICA_BEHIND: WarningKind = warning(
    "replica_behind",
    "a replica without a fault fell far behind, so the results are those of a smaller cluster",
    "lower the load, or check that replica's disk, links and host",
)
.marks(WarningSeverity::Failing, "ran without a replica")
.told("")
.of_overload()
.raised_by(replica_behind);

pub(crate) const REPLICA_LAGGED: WarningKind = warning(
    "replica_lagged",
    "a replica's lag was still growing when its slowdown ended; or a replica like the others was far behind at the end, as random \
     losses or a long distance can cause",
    "lower the load, or raise batch.window",
)
.told("")
.of_overload()
.raised_for_each(|it| it.measured.faults.iter().filter_map(lag_grows).chain(replica_lagged(it)).collect());

fn lag_grows(fault: &FaultReport) -> Option<String> {
    if !fault.lag_grows? {
        return None;
    }
    Some(format!(
        "replica {} was {} slots behind, and its lag was still growing; by then the others kept {} of log in memory",
        fault.node?.0,
        fault.lag_slots?,
        bytes_text(fault.others_kept_bytes? as f64)
    ))
}

/// The commands that a replica has stored, and those that a quorum has.
struct Lag {
    replica: usize,
    stored: f64,
    of_quorum: f64,
    /// True if most of the missing commands had reached the replica, but not its disk.
    waits_for_disk: bool,
}

/// Warns of a replica that stored far fewer commands than a quorum, and is slower than the others.
fn replica_behind(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let lag = lags(point, measured).into_iter().find(|lag| !lag.is_by_chance(point, measured))?;
    let replica = lag.replica_name(point, measured);
    let [stored, of_quorum] = [lag.stored, lag.of_quorum].map(thousands);
    Some(format!(
        "{replica} fell behind, and stored only {stored} of {of_quorum} commands, so the results are those of a smaller \
         cluster; check that replica and its {}",
        if lag.waits_for_disk { "disk" } else { "links" }
    ))
}

/// Notes such a replica if all that lag are as fast as the others.
fn replica_lagged(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    let lags = lags(point, measured);
    if !lags.iter().all(|lag| lag.is_by_chance(point, measured)) {
        return None;
    }
    let lag = lags.first()?;
    let replica = lag.replica_name(point, measured);
    let [stored, of_quorum] = [lag.stored, lag.of_quorum].map(thousands);
    Some(format!(
        "{replica} had stored {stored} of {of_quorum} commands at the end; a quorum did not need it, and its disk and \
         bandwidth are like the others'"
    ))
}

fn lags(point: &Point, measured: &Measured) -> Vec<Lag> {
    let Measured { hosts, nodes, .. } = measured;
    let stored = |id: usize| measured.totals[id].commands.saturating_sub(nodes.each[id].unsynced_commands);
    let protocol = point.cluster.protocol;
    let has_one_log = protocol.has_log() && protocol.info().reports_log && point.byzantine() == ByzantineName::None;
    let hits_any = |kind: FaultKind| kind.info().cuts_links() || kind.info().needs_voter();
    if protocol == ProtocolName::ECHO
        || hosts.is_none() && !has_one_log
        || measured.faults.iter().any(|fault| hits_any(fault.kind))
    {
        return Vec::new();
    }
    let is_hit =
        |id| measured.events.iter().any(|event| event.node.0 as usize == id && event.kind != EventKind::Leader);
    let per_s = measured.busiest.commands as f64 * 1e9 / measured.window_ns as f64;
    let in_transit = per_s * (MAX_BEHIND_S + 4.0 * point.longest_way().as_secs_f64());
    let in_flight = measured.recording.tally.in_flight_ns as f64 / measured.window_ns as f64;
    let members = 0..point.replica_nodes() - point.cluster.spares;
    let groups: Vec<_> = members.clone().map(|id| point.groups_of(NodeId(id as u32))).collect();
    let lag = |replica: usize| {
        // A replica with other groups has other commands.
        let alike = members.clone().filter(|&other| groups[other].iter().all(|group| groups[replica].contains(group)));
        // A replica that the quorum needs is behind the leader, and still a part of the cluster.
        let mut counts: Vec<u64> = alike.map(stored).collect();
        counts.shared_sort_by(|a, b| b.cmp(a));
        let needed =
            if has_one_log && !protocol.is_baseline() { point.quorums().phase2().min(counts.len()) } else { 1 };
        let of_quorum = *counts.get(needed.checked_sub(1)?)? as f64;
        let stored = stored(replica) as f64;
        // A point ends with its last response. The notice that commits the last commands in flight may then still be queued.
        let unnoticed = (of_quorum - measured.totals[replica].commands as f64).clamp(0.0, in_flight);
        let waits_for_disk = 2.0 * nodes.each[replica].unsynced_commands as f64 > of_quorum - stored;
        let is_far = of_quorum - stored - unnoticed > in_transit.max(MAX_MISSING_SHARE * of_quorum);
        is_far.then_some(Lag { replica, stored, of_quorum, waits_for_disk })
    };
    members.clone().filter(|&id| !is_hit(id)).filter_map(lag).collect()
}

impl Lag {
    fn replica_name(&self, point: &Point, measured: &Measured) -> String {
        let name = point.replica_name(self.replica);
        match &measured.hosts {
            Some(hosts) => format!("{name} on {}", hosts.names[self.replica]),
            None => name,
        }
    }

    /// Returns whether the replica is known to be as fast as the others. Random losses let one of several equal followers lead
    /// for a long time, and in virtual time the config states every speed.
    fn is_by_chance(&self, point: &Point, measured: &Measured) -> bool {
        let has_losses = point.has_links() && point.has_unsteady_links() || self.loses_like_others(point, measured);
        let has_losses = has_losses && !self.waits_for_disk;
        let is_all_known = point.is_virtual() && measured.faults.is_empty();
        let mut others = (0..point.replica_nodes()).filter(|&other| other != self.replica);
        (has_losses || is_all_known) && !others.any(|other| is_slower(point, self.replica, other))
    }

    /// Returns whether the replica still receives over a real network, and another loses at least half as many of its packets.
    fn loses_like_others(&self, point: &Point, measured: &Measured) -> bool {
        let loss = |replica: usize| {
            let busiest = measured.connections.iter().find(|it| it.to == replica && it.from < point.replica_nodes());
            busiest.filter(|it| it.bytes_per_s > 0.0).map_or(0.0, |it| it.retransmits as f64 / it.packets as f64)
        };
        let own = loss(self.replica);
        own > 0.0 && (0..point.replica_nodes()).any(|other| other != self.replica && 2.0 * loss(other) >= own)
    }
}

/// Returns whether the config gives a replica a slower disk than `other`, or a narrower or lossier link to a third replica.
fn is_slower(point: &Point, replica: usize, other: usize) -> bool {
    let is_narrower =
        |own: Option<usize>, other: Option<usize>| own.unwrap_or(usize::MAX) < other.unwrap_or(usize::MAX);
    let is_worse = |own: Way, other: Way| is_narrower(own.bandwidth, other.bandwidth) || own.loss > other.loss;
    let [disk, other_disk] = [replica, other].map(|id| point.disk_of(id));
    let mut thirds = (0..point.replica_nodes()).filter(|&third| third != replica && third != other);
    is_narrower(disk.bandwidth, other_disk.bandwidth)
        || [0.5, 1.0].into_iter().any(|share| disk.sync.quantile_ns(share) > other_disk.sync.quantile_ns(share))
        || thirds.any(|third| {
            is_worse(point.way(third, replica), point.way(third, other))
                || is_worse(point.way(replica, third), point.way(other, third))
        })
}

/// Share of the commands that a replica may lack at the end, and time that it may be behind besides emulated delays.
const MAX_MISSING_SHARE: f64 = 0.1;
const MAX_BEHIND_S: f64 = 0.25;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::is_raised;

    #[test]
    fn a_follower_with_a_slow_disk_of_its_own_is_behind() {
        let with_sync = |sync: &str| format!("cost.sync = '1ms'\ndisks = [{{ replica = 2, sync = '{sync}' }}]");
        assert!(is_raised(&REPLICA_BEHIND, &with_sync("4s"), &[]));
        assert!(!is_raised(&REPLICA_LAGGED, &with_sync("4s"), &[]));
        assert!(!is_raised(&REPLICA_BEHIND, &with_sync("2ms"), &[]));
    }
}
