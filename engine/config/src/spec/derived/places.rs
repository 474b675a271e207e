//! The regions of a point's nodes, and the replicas that are nearest to its clients.

use std::time::Duration;

use crate::spec::checks::conflict::Conflict;
use crate::spec::keys::value::Value;
use crate::spec::keys::{CLIENT_REGIONS, CLIENTS, NEAREST, OUTSTANDING, REGIONS, ROUND_TRIPS};
use crate::spec::parsing::error::nearest;
use crate::spec::settings::point::{Arrival, Point};
use crate::spec::settings::regions::{EVERY_REGION, listed};

impl Point {
    /// Returns the index of a node's region. Replicas are numbered before clients.
    pub fn region_of(&self, node: usize) -> usize {
        let Some(regions) = &self.network.round_trips else { return 0 };
        self.client_index(node)
            .map_or_else(|| regions.of_replica(self.replica_of(node)), |client| regions.of_client(client))
    }

    /// Returns a node's index among the clients; `None` for a replica, or a node that gossips.
    pub fn client_index(&self, node: usize) -> Option<usize> {
        node.checked_sub(self.replica_nodes()).filter(|_| !self.cluster.protocol.shares_hosts())
    }

    /// Returns the name of each replica's region, and then of each client's; none without regions.
    pub fn region_names(&self) -> Vec<&str> {
        let regions = self.network.round_trips.iter();
        regions.flat_map(|regions| (0..self.nodes()).map(|node| &*regions.names()[self.region_of(node)])).collect()
    }

    /// Returns the number of replicas, or of nodes that gossip, after which their regions repeat.
    pub fn places(&self) -> usize {
        self.network.round_trips.as_ref().map_or(1, |regions| regions.places()[0])
    }

    /// Returns the number of clients after which their regions repeat.
    pub fn client_places(&self) -> usize {
        self.network.round_trips.as_ref().map_or(1, |regions| regions.places()[1].max(1))
    }

    /// Returns whether the config says where the clients are.
    pub fn has_placed_clients(&self) -> bool {
        self.network.round_trips.as_ref().is_some_and(|regions| regions.places()[1] > 0)
    }

    pub fn has_clients_in_several_regions(&self) -> bool {
        let first = self.replica_nodes();
        self.has_placed_clients() && (first..self.nodes()).any(|node| self.region_of(node) != self.region_of(first))
    }

    /// Returns a client's round trip to each of the first replicas; `None` if it prefers none of them.
    ///
    /// The round trips include the overrides in `[[links]]`. With `network.nearest = false`, no client prefers a
    /// replica: in a leaderless protocol, client 0 then uses replica 0, client 1 uses replica 1, and so on.
    pub fn distances(&self, client: usize, replicas: usize) -> Option<Vec<Duration>> {
        if !self.has_links() || !self.get::<bool>(&NEAREST) {
            return None;
        }
        let all: Vec<_> = (0..replicas).map(|id| self.round_trip(self.replica_nodes() + client, id, 0)).collect();
        all.iter().any(|&distance| distance != all[0]).then_some(all)
    }

    /// Returns the one of the first replicas that is nearest to a client. Clients of one region take equally near ones in turn.
    pub fn nearest_to(&self, client: usize, replicas: usize) -> Option<usize> {
        let distances = self.distances(client, replicas)?;
        let least = distances.iter().min();
        let nearest: Vec<usize> = (0..replicas).filter(|&id| Some(&distances[id]) == least).collect();
        let region = |client: usize| self.region_of(self.replica_nodes() + client);
        Some(nearest[(0..client).filter(|&earlier| region(earlier) == region(client)).count() % nearest.len()])
    }

    /// Round-trip time between two nodes; replicas are numbered before clients.
    pub fn round_trip(&self, a: usize, b: usize, jitters: u32) -> Duration {
        [self.way(a, b), self.way(b, a)].iter().map(|way| way.delay + jitters * way.jitter).sum()
    }
}

/// Refuses regions without round trips, and regions of clients that would get none.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let regions = point.network.round_trips.as_ref()?;
    for key in [&REGIONS, &CLIENT_REGIONS] {
        let Some(Value::Label(names)) = point.coordinate(key) else { continue };
        let is_all = key.name == CLIENT_REGIONS.name && names == EVERY_REGION;
        if let Some(name) = listed(names).find(|name| !is_all && regions.find(name).is_none()) {
            let near = nearest(name, regions.names().iter().map(String::as_str));
            return Some(Conflict {
                keys: [key, &ROUND_TRIPS],
                message: format!("{key} names `{name}`, which {ROUND_TRIPS} lacks"),
                help: near.map_or_else(
                    || format!("regions are {}", regions.names().join(", ")),
                    |near| format!("did you mean `{near}`?"),
                ),
            });
        }
    }
    let (key, count) = match point.load.arrival {
        Arrival::Closed { outstanding } if outstanding < point.load.clients => (&OUTSTANDING, outstanding),
        _ => (&CLIENTS, point.load.clients),
    };
    let places = point.client_places();
    (count < places).then(|| Conflict {
        keys: [key, &CLIENT_REGIONS],
        message: format!("{key} {count} leaves some of the {places} places of {CLIENT_REGIONS} without commands"),
        help: format!("set it to at least {places}"),
    })
}
