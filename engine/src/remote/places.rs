//! The host that each node of a point runs on.

use super::Hosts;
use super::list::{HostList, HostRole};
use crate::spec::Point;

impl Hosts {
    /// Returns the index of the host for each node of `point`, replicas first.
    ///
    /// Each replica has a host of its own as far as there are enough. Clients have the hosts that are left, or share all of
    /// them with the replicas if none is.
    pub(super) fn places(&self, point: &Point) -> Vec<usize> {
        places(&self.all.iter().map(|host| host.role).collect::<Vec<_>>(), point.cluster.replicas, point.load.clients)
    }

    /// Returns the number of hosts that replicas may run on.
    pub(crate) fn for_replicas(&self) -> usize {
        self.all.iter().filter(|host| host.role != Some(HostRole::Clients)).count().max(1)
    }
}

impl HostList {
    /// Says which host each node of a point runs on, without connecting.
    pub(crate) fn placement_text(&self, point: &Point) -> String {
        let roles: Vec<_> = self.hosts.iter().map(|host| host.role).collect();
        let places = places(&roles, point.cluster.replicas, point.load.clients);
        let names: Vec<&str> = places.iter().map(|&host| self.hosts[host].name.as_str()).collect();
        let (replicas, clients) = names.split_at(point.cluster.replicas);
        format!("replicas on {}; clients on {}", replicas.join(", "), clients.join(", "))
    }
}

/// Returns the index of the host for each node, replicas first.
fn places(roles: &[Option<HostRole>], replicas: usize, clients: usize) -> Vec<usize> {
    let hosts = |fits: &dyn Fn(usize) -> bool| (0..roles.len()).filter(|&host| fits(host)).collect::<Vec<_>>();
    let for_replicas = hosts(&|host| roles[host] != Some(HostRole::Clients));
    let with_replica = &for_replicas[..replicas.min(for_replicas.len())];
    let reserved = hosts(&|host| roles[host] == Some(HostRole::Clients));
    let left = hosts(&|host| roles[host].is_none() && !with_replica.contains(&host));
    let shared = hosts(&|host| roles[host].is_none());
    let for_clients = [reserved, left, shared, for_replicas.clone()].into_iter().find(|hosts| !hosts.is_empty());
    let for_clients = for_clients.expect("there is a host");
    let in_turn = |hosts: &[usize], count| hosts.iter().copied().cycle().take(count).collect::<Vec<_>>();
    [in_turn(&for_replicas, replicas), in_turn(&for_clients, clients)].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_have_hosts_of_their_own_if_there_are_enough() {
        let [clients, replicas] = [Some(HostRole::Clients), Some(HostRole::Replicas)];
        assert_eq!(places(&[None; 4], 3, 2), [0, 1, 2, 3, 3]);
        assert_eq!(places(&[None; 5], 3, 3), [0, 1, 2, 3, 4, 3], "clients take turns");
        assert_eq!(places(&[None; 3], 3, 2), [0, 1, 2, 0, 1], "all share");
        assert_eq!(places(&[None; 2], 3, 1), [0, 1, 0, 0]);
        assert_eq!(places(&[clients, None, None], 3, 2), [1, 2, 1, 0, 0], "a reserved host has no replica");
        assert_eq!(places(&[replicas, None, None], 1, 2), [0, 1, 2]);
        assert_eq!(places(&[replicas, None], 2, 1), [0, 1, 1]);
    }
}
