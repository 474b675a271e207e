//! The assumptions of a simulation that could reverse its prediction, such as resources on which the config sets no limit.

use serde_json::Value as Json;

use super::caveats::{Caveat, UnlimitedResource};
use crate::points::{Group, Point, World, amount, contenders};

/// Returns the other assumptions and choices on which the result of some point rests.
pub(super) fn others(group: &Group) -> impl Iterator<Item = Caveat> {
    let any = |rule: fn(&Point) -> bool| group.points.iter().any(rule);
    let has_uneven_disks = any(has_slow_disk) || group.axis("election_timeout").is_some() && any(has_slow_syncs);
    [
        (
            has_uneven_disks && any(|point| point.axis("blocking") == "false") && group.axis("blocking").is_none(),
            "the leader keeps working during its own syncs; if yours waits for them, as etcd does, set storage.blocking=true",
        ),
        (
            any(|point| point.world() == World::Population && amount(point.axis("interval")).is_some_and(|ns| ns < MIN_ROUND_NS)),
            "messages arrive within their round here, however short it is; simulate with transport=sim and network.delay",
        ),
        (
            any(|point| point.results.iter().any(|result| result.chosen.contains_key("groups"))),
            "cluster.groups is \"auto\", so each core of each replica leads one consensus group",
        ),
        (
            any(redirects_stale_reads),
            "followers are one commit behind, so some stale reads go to the leader; try commit_notice=immediate",
        ),
    ]
    .into_iter()
    .filter(|&(applies, _)| applies)
    .map(|(_, text)| Caveat::Warning { text: text.into() })
}

fn has_slow_disk(point: &Point) -> bool {
    point.results.iter().flat_map(|result| &result.faults).any(|fault| fault.kind == "slow-disk")
}

/// Returns true if the times of syncs have a tail.
fn has_slow_syncs(point: &Point) -> bool {
    point.axis("sync").contains(',')
}

/// Returns true if clients mix writes with stale reads, and followers learn of a commit only with the next entry.
fn redirects_stale_reads(point: &Point) -> bool {
    let has_writes = amount(point.axis("reads")).is_some_and(|share| share > 0.0 && share < 1.0);
    has_writes && point.axis("mode") == "stale" && point.setting("commit_notice") == "piggyback"
}

/// Returns each unlimited resource of which some point needs more than ordinary servers have to spare.
pub(super) fn unlimited(group: &Group) -> Vec<Caveat> {
    let mut points = contenders(&group.points, |point| point);
    points.retain(|point| point.is_simulated() && !point.results.is_empty());
    let mut caveats = Vec::new();
    for resource in [UnlimitedResource::Disk, UnlimitedResource::Nic, UnlimitedResource::Cpu] {
        let demand = points.iter().filter_map(|point| unlimited_demand(point, resource)).fold(0.0, f64::max);
        let ordinary = if resource == UnlimitedResource::Cpu { ORDINARY_COMMANDS } else { ORDINARY_BYTES };
        if demand >= ordinary {
            caveats.push(Caveat::Unlimited { resource, demand });
        }
    }
    caveats
}

/// Returns the bytes or commands per second that a point needs of a replica's resource; `None` if that has a limit.
fn unlimited_demand(point: &Point, resource: UnlimitedResource) -> Option<f64> {
    let line = &point.lines[0];
    let number = |axis: &str| amount(point.axis(axis));
    // With several groups, a replica may hold only some of them.
    let share = number("copies").filter(|&copies| copies > 0.0).zip(number("replicas"));
    let commands = line["completed_per_s"].as_f64()? * share.map_or(1.0, |(copies, replicas)| copies / replicas);
    match resource {
        UnlimitedResource::Disk if point.axis("disk_bandwidth") == "off" => {
            let written = number("payload").map(|payload| commands * payload * (1.0 - number("reads").unwrap_or(0.0)));
            written.or_else(|| most_of_a_replica(line, "received_bytes_per_s"))
        }
        UnlimitedResource::Nic if point.axis("card") == "off" && point.axis("bandwidth") == "off" => {
            most_of_a_replica(line, "sent_bytes_per_s")
        }
        UnlimitedResource::Cpu if number("command") == Some(0.0) => Some(commands / number("cores").unwrap_or(1.0)),
        _ => None,
    }
}

fn most_of_a_replica(line: &Json, key: &str) -> Option<f64> {
    let nodes: Vec<&Json> = line["nodes"]["each"].as_array()?.iter().filter(|node| node["role"] != "client").collect();
    let replicas = nodes.len() / line["axes"]["cores"].as_u64().unwrap_or(1).max(1) as usize;
    let of_all_cores = |id| nodes.iter().skip(id).step_by(replicas).map(|node| node[key].as_f64()).sum::<Option<f64>>();
    (0..replicas).filter_map(of_all_cores).reduce(f64::max)
}

/// The shortest round that is much longer than a round trip in a data centre.
const MIN_ROUND_NS: f64 = 10e6;
/// Bytes per second that a NIC of 1 Gbit/s just carries, and that a cloud's basic volume just writes.
const ORDINARY_BYTES: f64 = 100e6;
/// Commands per second that leave each of them 40 us, which a state machine with a B-tree may need.
const ORDINARY_COMMANDS: f64 = 25_000.0;
