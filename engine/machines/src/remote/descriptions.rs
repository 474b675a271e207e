//! Descriptions of the hosts of a run, for its manifest.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_config::spec::Point;
use quorumbench_config::text::json_text;
use quorumbench_transports::socket;
use serde_json::{Value as Json, json};

use super::list::HERE;
use super::places::{Roles, UNLISTED};
use super::{Host, Hosts, in_parallel};

/// Names of the roles, as in a file of hosts.
const REPLICAS: &str = "replicas";
const CLIENTS: &str = "clients";

impl Hosts {
    /// Describes the hosts for the manifest, in their order.
    pub fn descriptions(&self) -> Vec<Json> {
        let roles = self.roles.lock().clone();
        let describe = |&index: &usize| {
            let host = &self.all[index];
            let roles = roles.iter().flat_map(|roles| [(REPLICAS, &roles.replicas), (CLIENTS, &roles.clients)]);
            let roles: Vec<_> = roles.filter(|(_, hosts)| hosts.contains(&index)).map(|(role, _)| role).collect();
            json!({
                "name": host.connection.name(),
                "address": host.address.to_string(),
                "for": roles,
                "host": description(host),
                "clock_error_ns": host.connection.offset().ok().map(|offset| offset.bound_ns),
            })
        };
        in_parallel(&(0..self.all.len()).collect::<Vec<_>>(), describe)
    }

    /// Gives the hosts the roles that a manifest of as many hosts has stored.
    pub fn restore_roles(&self, manifest: &Json) {
        let Some(stored) = manifest["hosts"].as_array().filter(|stored| stored.len() == self.all.len()) else { return };
        let [replicas, clients] = [REPLICAS, CLIENTS].map(|role| {
            let has_role = |host: &usize| stored[*host]["for"].as_array().is_some_and(|all| all.contains(&role.into()));
            (0..stored.len()).filter(has_role).collect()
        });
        self.restore(Roles { replicas, clients });
    }

    /// Describes all hosts as one: a property in which they differ lists each value with the number of hosts that have it.
    /// Once they have roles, it adds these, and what depends on the hosts' order, which is that of `Roles::in_order`.
    pub fn description(&self) -> Json {
        let each: Vec<Json> = self.all.iter().map(description).collect();
        let mut description = merged(&each);
        description["hosts"] = self.all.len().into();
        let Some(roles) = self.roles.lock().clone() else { return description };
        let order = roles.in_order();
        description["roles"] = roles.text().into();
        description["names"] = order.iter().map(|&host| self.all[host].connection.name()).collect();
        let processor = |&host: &usize| format!("{} with {} cores", json_text(&each[host]["cpu"]), each[host]["cores"]);
        let processors: Vec<String> = order.iter().map(processor).collect();
        if processors.iter().any(|other| *other != processors[0]) {
            description["processors"] = processors.join(", ").into();
        }
        let round_trip = |(hosts, &ns): (&[usize; 2], &u64)| {
            let [one, other] = hosts.map(|host| order.iter().position(|&each| each == host).map(|at| at + 1));
            if hosts[1] == UNLISTED {
                return Some((format!("{HERE}-{}", one?), ns.into()));
            }
            Some((format!("{}-{}", one.min(other)?, one.max(other)?), ns.into()))
        };
        description["round_trips_ns"] =
            Json::Object(self.round_trips.lock().iter().filter_map(round_trip).insert_all());
        description
    }

    /// Returns the congestion control of a point's TCP sockets.
    pub fn tcp_congestion(&self, point: &Point) -> String {
        let chosen = &point.transport_options.congestion;
        if chosen == socket::AUTO { json_text(&self.description()["tcp_congestion"]) } else { chosen.clone() }
    }
}

pub(super) fn description(host: &Host) -> Json {
    serde_json::from_str(&host.connection.hello.description).unwrap_or_default()
}

/// Merges the descriptions of several hosts.
fn merged(all: &[Json]) -> Json {
    match all {
        [Json::Object(first), ..] => {
            let of = |key: &String| all.iter().map(|each| each[key.as_str()].clone()).collect::<Vec<_>>();
            Json::Object(first.keys().map(|key| (key.clone(), merged(&of(key)))).insert_all())
        }
        [first, rest @ ..] if rest.iter().all(|other| other == first) => first.clone(),
        _ => {
            let mut counts = BTreeMap::new();
            all.iter().for_each(|value| *counts.entry(json_text(value)).or_insert(0) += 1);
            let counted = counts.iter().map(|(value, count)| format!("{count} x {value}"));
            Json::String(counted.collect::<Vec<_>>().join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_that_differ_list_their_values() {
        let host = |cpu: &str, cores: u32| json!({ "cpu": cpu, "build": { "cores": cores } });
        let merged = merged(&[host("A", 4), host("B", 4), host("A", 4)]);
        assert_eq!(merged, json!({ "cpu": "2 x A, 1 x B", "build": { "cores": 4 } }));
    }
}
