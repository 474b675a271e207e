//! The look at the hosts before a run's first point: the links that its points need, and what is printed about them.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Point, Run, TransportName};
use quorumbench_config::text::{joined, time_text};

use super::places::{UNLISTED, dialers, ports_of};
use super::{Hosts, HostsError, in_parallel};

/// A port that the nodes of one host must reach on another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Need {
    from: usize,
    to: usize,
    port: u16,
    datagrams: bool,
}

impl Hosts {
    /// Tries every link that one of these points needs, and keeps the round trips for the manifest. Returns a line on the roles
    /// of the hosts, and on what lies between them.
    ///
    /// # Errors
    /// [`HostsError`] with each link that is blocked.
    pub fn overview(&self, points: &[Point]) -> Result<String, HostsError> {
        let points = &points.iter().map(|point| self.as_cluster(point)).collect::<Vec<_>>();
        let mut line = format!("hosts: {}", self.list.roles_text(&self.roles_for(points), points));
        let mut needs: Vec<_> = points.iter().map(|point| (self.needs(point), point)).collect();
        needs.shared_sort_by_key(|(needs, _)| std::cmp::Reverse(needs.len()));
        let (mut tried, mut times) = (BTreeSet::new(), Vec::new());
        for (needs, point) in needs {
            if needs.is_subset(&tried) {
                continue;
            }
            tried.extend(needs);
            for ([from, to], link) in self.links(point)? {
                let mut round_trips = self.round_trips.lock();
                let shortest = round_trips.entry([from.min(to), from.max(to)]).or_insert(u64::MAX);
                *shortest = link.shortest_ns.min(*shortest);
                times.push(link.round_trip_ns);
            }
        }
        let commit_round_trip = points.iter().map(|point| self.commit_round_trip_of(point)).max();
        *self.commit_round_trip.lock() = commit_round_trip.unwrap_or_default();
        if let (Some(&least), Some(&most)) = (times.iter().min(), times.iter().max()) {
            let _ = write!(line, "; round trips {} to {}", time_text(least as f64), time_text(most as f64));
        }
        let bounds = in_parallel(&self.all, |host| host.connection.offset().map_or(0, |offset| offset.bound_ns));
        let bound = bounds.into_iter().max().unwrap_or_default();
        let _ = write!(line, "; clocks known to within {}", time_text(bound as f64));
        Ok(line)
    }

    /// Returns a run whose warm-up and window last several round trips of the links that were tried.
    pub fn fitted(&self, point: &Point, run: Run) -> Run {
        run.fitted(point, *self.commit_round_trip.lock(), true)
    }

    fn commit_round_trip_of(&self, point: &Point) -> Duration {
        let places = self.places(point);
        let round_trips = self.round_trips.lock();
        point.commit_round_trip(&|a, b| {
            let [a, b] = [a, b].map(|node| places.get(node).copied().unwrap_or(UNLISTED));
            Duration::from_nanos(round_trips.get(&[a.min(b), a.max(b)]).copied().unwrap_or_default())
        })
    }

    fn needs(&self, point: &Point) -> BTreeSet<Need> {
        let (places, datagrams) = (self.places(point), point.cluster.transport == TransportName::Quic);
        let mut needs = BTreeSet::new();
        for (id, &to) in places[..point.replica_nodes()].iter().enumerate() {
            for (port, is_for_clients) in ports_of(point, id) {
                needs.extend(dialers(point, &places, is_for_clients).into_iter().map(|from| Need {
                    from,
                    to,
                    port,
                    datagrams,
                }));
            }
        }
        needs
    }

    /// Refuses QUIC between replicas with IPv4 and with IPv6: a replica sends to all others from the socket that it listens on.
    pub(super) fn check_families(&self, point: &Point) -> Result<(), HostsError> {
        let places = &self.places(point)[..point.replica_nodes()];
        let hosts = (0..self.all.len()).filter(|host| places.contains(host)).map(|host| &self.all[host]);
        let [old, new] = [true, false].map(|is_old| {
            let alike = hosts.clone().filter(|host| host.address.is_ipv4() == is_old);
            joined(&alike.map(|host| host.connection.name()).collect::<Vec<_>>(), "and")
        });
        if point.cluster.transport != TransportName::Quic || old.is_empty() || new.is_empty() {
            return Ok(());
        }
        Err(HostsError(vec![format!(
            "replicas would use IPv4 on {old} and IPv6 on {new}, and transport \"quic\" needs one of the two everywhere; in a \
             file of hosts, set `network` to a network that all of them are in"
        )]))
    }
}
