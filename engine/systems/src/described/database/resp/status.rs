//! The role of a server, from its replies to `INFO`, `CLUSTER NODES` and `SENTINEL MASTERS`.

use std::hash::BuildHasher as _;
use std::ops::RangeInclusive;

use quorumbench_node::settings::quoting::brief;
use rustc_hash::FxBuildHasher;

use super::value::Value;
use crate::adapter::topology::{NodeName, SLOTS, Topology};
use crate::adapter::{MemberStatus, MemoryUse, Replication};

/// The reply to `INFO`.
pub(super) struct Info<'a>(pub(super) &'a str);

impl Info<'_> {
    pub(super) fn is_sentinel(&self) -> bool {
        self.field("server_mode").or(self.field("redis_mode")) == Some("sentinel")
    }

    pub(super) fn is_sharded(&self) -> bool {
        self.field("cluster_enabled") == Some("1")
    }

    pub(super) fn status(&self) -> MemberStatus {
        let is_replica = matches!(self.field("role"), Some("slave" | "replica"));
        let is_loading = self.field("loading") == Some("1");
        let version =
            ["valkey_version", "dragonfly_version", "redis_version"].into_iter().find_map(|it| self.field(it));
        let uncounted_bytes = self.number("mem_not_counted_for_evict");
        let memory = MemoryUse {
            used_bytes: self.number("used_memory").saturating_sub(uncounted_bytes),
            max_bytes: self.number("maxmemory"),
        };
        MemberStatus {
            serves: !is_loading && (!is_replica || self.field("master_link_status") == Some("up")),
            leads: !is_loading && !is_replica,
            applied: self.number("master_repl_offset"),
            version: brief(version.unwrap_or_default()),
            memory: (memory.max_bytes > 0).then_some(memory),
            replication: Some(Replication {
                id: FxBuildHasher.hash_one(self.field("master_replid")),
                is_replica,
                replicas: self.number("connected_slaves"),
            }),
            response: format!("the role {}", brief(self.field("role").unwrap_or("master"))),
            ..MemberStatus::default()
        }
    }

    fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    fn number(&self, name: &str) -> u64 {
        self.field(name).and_then(|text| text.parse().ok()).unwrap_or(0)
    }
}

/// Completes the status of a node of a sharded cluster; `None` if the reply to `CLUSTER NODES` is invalid.
///
/// Each failover gives the promoted node the highest config epoch. That epoch is the cluster's term, and that node its leader.
pub(super) fn with_nodes(status: MemberStatus, reply: &str) -> Option<MemberStatus> {
    let mut topology = Topology::default();
    let (mut newest, mut served_slots) = (None, 0);
    for line in reply.lines().filter(|line| !line.is_empty()) {
        let fields: Vec<&str> = line.split(' ').collect();
        let [_, address, flags, _, _, _, epoch, _, slots @ ..] = &fields[..] else { return None };
        let has = |flag| flags.split(',').any(|each| each == flag);
        let (socket, rest) = address.split_once('@').unwrap_or((address, ""));
        let (ip, port) = socket.rsplit_once(':')?;
        let hostname = rest.split(',').nth(1).unwrap_or_default();
        let node = topology.nodes.len();
        topology.nodes.push(NodeName { ip: ip.into(), hostname: hostname.into(), port: port.parse().ok()? });
        if has("myself") {
            topology.own = Some(node);
        }
        // A slot in brackets is being migrated, and is also listed at its owner.
        for range in slots.iter().filter(|range| !range.starts_with('[')) {
            let range = slot_range(range)?;
            served_slots += if has("fail") { 0 } else { range.len() };
            topology.owners.push((range, node));
            newest = newest.max(Some((epoch.parse::<u64>().ok()?, node)));
        }
    }
    Some(MemberStatus {
        serves: status.serves && served_slots == usize::from(SLOTS),
        leads: status.leads && newest.is_some_and(|(_, node)| topology.own == Some(node)),
        term: newest.map_or(0, |(epoch, _)| epoch.saturating_add(1)),
        // Each shard has its own offsets.
        applied: 0,
        replication: None,
        topology: Some(topology.into()),
        ..status
    })
}

/// Completes the status of a Sentinel. Its topology has no owner unless it monitors exactly one primary with this name, or with any
/// name if that is `None`.
pub(super) fn with_masters(status: MemberStatus, masters: &[Value<'_>], name: Option<&str>) -> MemberStatus {
    let named: Vec<_> = masters.iter().filter(|it| name.is_none() || field(it, "name") == name).collect();
    let status = MemberStatus {
        serves: false,
        leads: false,
        replication: None,
        topology: Some(Box::default()),
        response: format!("a Sentinel with {} primaries that `master_name` matches", named.len()),
        ..status
    };
    let [master] = named[..] else { return status };
    let (Some(ip), Some(Ok(port))) = (field(master, "ip"), field(master, "port").map(str::parse)) else {
        return status;
    };
    let nodes = vec![NodeName { ip: ip.into(), hostname: String::new(), port }];
    let epoch: u64 = field(master, "config-epoch").and_then(|text| text.parse().ok()).unwrap_or(0);
    MemberStatus {
        serves: !field(master, "flags").unwrap_or_default().contains("_down"),
        term: epoch.saturating_add(1),
        topology: Some(Topology { nodes, owners: vec![(0..=SLOTS - 1, 0)], own: None }.into()),
        ..status
    }
}

fn slot_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let (first, last) = (first.parse().ok()?, last.parse().ok()?);
    (first <= last && last < SLOTS).then_some(first..=last)
}

/// Returns a field of an array in which names and values alternate.
fn field<'a>(pairs: &Value<'a>, name: &str) -> Option<&'a str> {
    let Value::Array(items) = pairs else { return None };
    items.chunks(2).find_map(|pair| match pair {
        [Value::Text(key), Value::Text(value)] if *key == name.as_bytes() => str::from_utf8(value).ok(),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_nodes(own: &str, other: &str) -> Option<MemberStatus> {
        let reply = format!("a 10.0.0.1:7@17,db1 myself,master - 0 0 {own}\nb ::1:8@18 {other}\n");
        with_nodes(Info("role:master").status(), &reply)
    }

    #[test]
    fn the_owner_with_the_newest_epoch_leads_and_a_failed_owner_ends_the_service() {
        let status = of_nodes("5 connected 0-99 [7->-b]", "master - 0 0 3 connected 100 101-16383").expect("valid");
        assert_eq!((status.serves, status.leads, status.term), (true, true, 6));
        let topology = status.topology.expect("a topology");
        assert_eq!(topology.owners, [(0..=99, 0), (100..=100, 1), (101..=16383, 1)]);
        assert_eq!((&*topology.nodes[0].hostname, &*topology.nodes[1].ip), ("db1", "::1"));
        let status = of_nodes("5 connected 0-99", "master,fail - 0 0 9 disconnected 100-16383").expect("valid");
        assert_eq!((status.serves, status.leads, status.term), (false, false, 10));
    }

    #[test]
    fn a_slot_that_does_not_exist_is_invalid() {
        assert_eq!(of_nodes("5 connected 0-16384", "slave a 0 0 5 connected"), None);
    }
}
