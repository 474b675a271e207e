//! The assumptions of a simulation that could reverse its prediction: resources on which the config sets no limit.

use serde_json::Value as Json;

use super::caveats::{Caveat, UnlimitedResource};
use crate::points::{Group, Point, amount, contenders};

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

/// Bytes per second that a NIC of 1 Gbit/s just carries, and that a cloud's basic volume just writes.
const ORDINARY_BYTES: f64 = 100e6;
/// Commands per second that leave each of them 40 us, which a state machine with a B-tree may need.
const ORDINARY_COMMANDS: f64 = 25_000.0;
