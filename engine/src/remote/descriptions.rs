//! Descriptions of the hosts of a run, for its manifest.

use std::collections::BTreeMap;

use quorumbench_transports::socket;
use serde_json::{Value as Json, json};

use super::{Host, Hosts, in_parallel};
use crate::spec::Point;
use crate::text::json_text;

impl Hosts {
    /// Describes the hosts for the manifest, in their order.
    pub(crate) fn descriptions(&self) -> Vec<Json> {
        let describe = |host: &Host| {
            let offset = host.connection.offset().ok();
            json!({
                "name": host.connection.name(),
                "address": host.address.to_string(),
                "host": description(host),
                "clock_error_ns": offset.map(|offset| offset.bound_ns),
            })
        };
        in_parallel(&self.all, describe)
    }

    /// Describes all hosts as one: a property in which they differ lists each value with the number of hosts that have it.
    pub(crate) fn description(&self) -> Json {
        let mut description = merged(&self.all.iter().map(description).collect::<Vec<_>>());
        description["hosts"] = self.all.len().into();
        description
    }

    /// Returns the congestion control of a point's TCP sockets.
    pub(crate) fn tcp_congestion(&self, point: &Point) -> String {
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
            Json::Object(first.keys().map(|key| (key.clone(), merged(&of(key)))).collect())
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
