//! The host that each node of a point runs on.
//!
//! Points that are compared must not differ in the way from a client to its replica. So the hosts get their roles once, for
//! all points of a run, and no first leader runs beside a client unless there is only one host.
//!
//! The clients of a system, such as etcd, stay on the conductor's machine if no host is left for them. A result's `hosts.clients` is
//! then `here`, unless that machine is one of the listed hosts.
//!
//! The workers of gossip and failure detection run on all hosts that are not reserved for clients. By default, each of
//! these hosts runs as many workers as the smallest has cores, up to a total of 63.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use quorumbench_config::spec::Point;
use quorumbench_config::text::joined;

use super::Hosts;
use super::list::{HostList, HostRole};

/// The place of the conductor's machine, apart from the hosts of the list.
pub const UNLISTED: usize = usize::MAX;

/// The hosts for replicas and for clients, by their indices. Where hosts are too few, one has both roles.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Roles {
    pub(super) replicas: Vec<usize>,
    pub(super) clients: Vec<usize>,
}

impl Roles {
    /// Assigns the roles for these points, to hosts of which some may be `reserved` for one.
    ///
    /// The largest cluster has a host for each replica, and the clients have the rest. If none is left, they share the host of
    /// the replica that they talk to in the fewest points. Points that run trials have neither, and do not count.
    /// The clients of systems never share a host.
    fn of(reserved: &[Option<HostRole>], points: &[Point]) -> Self {
        let hosts = |fits: &dyn Fn(Option<HostRole>) -> bool| -> Vec<usize> {
            (0..reserved.len()).filter(|&host| fits(reserved[host])).collect()
        };
        let mut replicas = hosts(&|role| role != Some(HostRole::Clients));
        let clients = hosts(&|role| role == Some(HostRole::Clients));
        let points: Vec<_> = points.iter().filter(|point| point.cluster.protocol.orders()).collect();
        if !clients.is_empty() || points.is_empty() {
            return Self { replicas, clients };
        }
        let free = hosts(&|role| role.is_none());
        let needed = points.iter().map(|point| hosts_needed(point, replicas.len())).max().unwrap_or(1);
        let are_systems = points.iter().all(|point| point.cluster.protocol.is_system());
        let clients = free[free.len().saturating_sub(replicas.len() - needed)..].to_vec();
        if !clients.is_empty() || are_systems {
            replicas.retain(|host| !clients.contains(host));
            return Self { replicas, clients };
        }
        let talked_to = |host: &usize| points.iter().filter(|point| point.is_contact(*host)).count();
        let shared = free.into_iter().rev().min_by_key(talked_to);
        Self { replicas, clients: vec![shared.expect("not all hosts are reserved for replicas")] }
    }

    /// Returns the index of the host for each node of `point`, replicas first. Clients that stay with the conductor have none.
    ///
    /// Replicas take their hosts in order, and clients take theirs in turn. A first leader that would run beside clients
    /// changes places with another replica. Where replicas share hosts, the leader's is the last to get one more.
    fn places(&self, point: &Point) -> Vec<usize> {
        let leader = point.first_leader(0).unwrap_or_default();
        let own = self.replicas[leader % self.replicas.len()];
        let apart = self.replicas.iter().copied().rfind(|host| !self.clients.contains(host));
        let of_leader = apart.filter(|_| self.clients.contains(&own)).unwrap_or(own);
        let mut places = vec![of_leader];
        for id in (0..point.cluster.replicas).filter(|&id| id != leader) {
            let rank = |host: &usize| {
                let taken = places.iter().filter(|&place| place == host).count();
                (taken, self.replicas.get(id) != Some(host), *host == of_leader, self.clients.contains(host))
            };
            places.extend(self.replicas.iter().copied().min_by_key(rank));
        }
        places[..=leader].rotate_left(1);
        let mut places = places.repeat(point.cluster.cores);
        if !point.cluster.protocol.is_system() || self.clients.iter().all(|host| !self.replicas.contains(host)) {
            places.extend(self.clients.iter().cycle().take(point.load.clients));
        }
        places
    }

    /// Returns all hosts with a role: those for replicas, and then those for clients alone.
    pub(super) fn in_order(&self) -> Vec<usize> {
        let for_clients = self.clients.iter().filter(|host| !self.replicas.contains(host));
        self.replicas.iter().chain(for_clients).copied().collect()
    }

    /// Describes the roles without naming the hosts.
    pub(super) fn text(&self) -> String {
        let replicas = self.replicas.len();
        match self.replicas.iter().position(|host| self.clients.contains(host)) {
            Some(shared) => format!("{replicas} for replicas, with the clients on number {}", shared + 1),
            None => format!("{replicas} for replicas, {} for clients", self.clients.len()),
        }
    }
}

/// Returns the ports of a replica, each 0 if the host chooses it, and each with whether it is that of a system's clients.
pub(super) fn ports_of(point: &Point, id: usize) -> impl Iterator<Item = (u16, bool)> {
    let info = point.cluster.protocol.info();
    (0..info.ports).map(move |nth| (point.port(id * info.ports + nth), info.system.is_some() && nth == 0))
}

/// Lists the hosts that connect to such a port, given the `places` of a point's nodes. The conductor is a client of any system.
pub(super) fn dialers(point: &Point, places: &[usize], is_for_clients: bool) -> Vec<usize> {
    let (replicas, clients) = places.split_at(point.replica_nodes());
    match () {
        () if is_for_clients => [clients, &[UNLISTED]].concat(),
        () if point.cluster.protocol.is_system() => replicas.to_vec(),
        () => places.to_vec(),
    }
}

/// Returns how many of so many hosts the replicas of a point take. Replicas that must share hosts anyway leave one to the
/// clients, unless that would put all of them on one.
fn hosts_needed(point: &Point, hosts: usize) -> usize {
    let replicas = point.cluster.replicas;
    if replicas <= hosts || point.cluster.protocol.is_system() {
        replicas.min(hosts)
    } else {
        (hosts - 1).max(2).min(hosts)
    }
}

impl Hosts {
    /// Gives the hosts their roles for these points, and returns them. Earlier roles stay if they have room for the replicas.
    pub(super) fn roles_for(&self, points: &[Point]) -> Roles {
        let wanted = Roles::of(&self.list.reserved(), points);
        let mut roles = self.roles.lock();
        let has_room = |roles: &Roles| roles.replicas.len() >= wanted.replicas.len() && !roles.clients.is_empty();
        let are_systems = points.iter().all(|point| point.cluster.protocol.is_system());
        let kept = roles.take().filter(|roles| wanted.clients.is_empty() || are_systems || has_room(roles));
        roles.insert(kept.unwrap_or(wanted)).clone()
    }

    /// Gives the hosts their roles for all points that will be compared with each other.
    pub fn assign(&self, points: &[Point]) {
        self.roles_for(points);
    }

    /// Gives the hosts the roles that an earlier part of the run had, unless the list reserves them for others.
    pub(super) fn restore(&self, roles: Roles) {
        let reserved = self.list.reserved();
        let fit = |hosts: &[usize], other| !hosts.is_empty() && hosts.iter().all(|&host| reserved[host] != Some(other));
        if fit(&roles.replicas, HostRole::Clients) && fit(&roles.clients, HostRole::Replicas) {
            *self.roles.lock() = Some(roles);
        }
    }

    /// Returns the index of the host for each node of `point`, replicas first.
    pub(super) fn places(&self, point: &Point) -> Vec<usize> {
        if !point.cluster.protocol.orders() {
            return self.list.for_trials().into_iter().cycle().take(point.cluster.workers).collect();
        }
        self.roles_for(std::slice::from_ref(point)).places(point)
    }

    /// Returns the point with its workers, if it runs trials. There is one for each core by default, as
    /// far as every host has as many.
    pub fn as_cluster(&self, point: &Point) -> Point {
        let hellos: Vec<_> = self.list.for_trials().into_iter().map(|host| &self.all[host].connection.hello).collect();
        let sharing = |machine: &str| hellos.iter().filter(|hello| hello.machine == machine).count();
        let cores = hellos.iter().map(|hello| hello.cores.len() / sharing(&hello.machine)).min();
        if point.cluster.protocol.orders() { point.clone() } else { point.on_cores(hellos.len(), cores.unwrap_or(1)) }
    }

    /// Returns the number of hosts that replicas may run on.
    pub fn for_replicas(&self) -> usize {
        self.list.for_trials().len().max(1)
    }
}

impl HostList {
    fn reserved(&self) -> Vec<Option<HostRole>> {
        self.hosts.iter().map(|host| host.role).collect()
    }

    /// Returns the hosts that share the nodes of trials: all that are not reserved for clients.
    fn for_trials(&self) -> Vec<usize> {
        (0..self.hosts.len()).filter(|&host| self.hosts[host].role != Some(HostRole::Clients)).collect()
    }

    /// Names the hosts that have nodes in any of these points, which run trials.
    fn names_for_trials(&self, points: &[&Point]) -> Vec<&str> {
        let hosts = self.for_trials();
        let most = points.iter().map(|point| point.on_cores(hosts.len(), 1).cluster.workers).max();
        hosts.into_iter().take(most.unwrap_or(0)).map(|host| self.hosts[host].name.as_str()).collect()
    }

    /// Says for each of `points` which host each node runs on, without connecting. The roles are those for `all` points.
    pub fn placement_texts(&self, points: &[Point], all: &[Point]) -> Vec<String> {
        let roles = Roles::of(&self.reserved(), all);
        let text = |point: &Point| {
            if !point.cluster.protocol.orders() {
                return format!("nodes on {}, in turn", self.names_for_trials(&[point]).join(", "));
            }
            let names: Vec<&str> = roles.places(point).iter().map(|&host| self.hosts[host].name.as_str()).collect();
            let (replicas, clients) = names.split_at(point.replica_nodes());
            let clients = if clients.is_empty() { "this machine".into() } else { clients.join(", ") };
            format!("replicas on {}; clients on {clients}", replicas[..point.cluster.replicas].join(", "))
        };
        points.iter().map(text).collect()
    }

    /// Says which hosts run the nodes of any of these points.
    pub(super) fn roles_text(&self, roles: &Roles, points: &[Point]) -> String {
        let (commands, trials): (Vec<_>, Vec<_>) = points.iter().partition(|point| point.cluster.protocol.orders());
        let commands = (!commands.is_empty()).then(|| self.clusters_text(roles, &commands));
        let trials = (!trials.is_empty()).then(|| format!("{} (nodes)", self.names_for_trials(&trials).join(" ")));
        commands.into_iter().chain(trials).collect::<Vec<_>>().join("; ")
    }

    /// Says which hosts run the replicas and the clients of any of these points, and which of them are shared.
    fn clusters_text(&self, roles: &Roles, points: &[&Point]) -> String {
        let (mut replicas, mut clients, mut is_moved) = (Vec::new(), Vec::new(), false);
        for point in points {
            let mut places = roles.places(point);
            let leader = point.first_leader(0).unwrap_or_default();
            is_moved |= roles.replicas.get(leader).is_some_and(|&own| own != places[leader]);
            clients.extend(places.split_off(point.replica_nodes()));
            replicas.extend(places);
        }
        let names = |fits: &dyn Fn(&usize) -> bool| {
            (0..self.hosts.len()).filter(fits).map(|host| self.hosts[host].name.as_str()).collect::<Vec<_>>().join(" ")
        };
        let [of_replicas, of_clients] = [&replicas, &clients].map(|hosts| names(&|host| hosts.contains(host)));
        let mut text = format!("{of_replicas} (replicas)");
        if !clients.is_empty() {
            let _ = write!(text, ", {of_clients} (clients)");
        }
        let without_hosts = points.iter().filter(|point| roles.places(point).len() == point.replica_nodes());
        let here: BTreeSet<&str> = without_hosts.map(|point| point.cluster.protocol.name()).collect();
        if !here.is_empty() {
            let _ = write!(text, "; the clients of {} run on this machine", joined(&Vec::from_iter(here), "and"));
        }
        if clients.iter().any(|host| replicas.contains(host)) {
            let _ = write!(text, "; no host is left for the clients, so they share one with a replica");
        }
        if is_moved {
            let _ = write!(text, "; a leader that would run there changes places with another replica");
        }
        let most = points.iter().map(|point| point.cluster.replicas).max().unwrap_or_default();
        if most > roles.replicas.len() {
            let _ = write!(text, "; up to {most} replicas share {} of them", roles.replicas.len());
        }
        let idle = names(&|host| !replicas.contains(host) && !clients.contains(host));
        if !idle.is_empty() {
            let _ = write!(text, "; {idle} not used");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    /// Returns the places of each point's nodes.
    fn places(reserved: &[Option<HostRole>], set: &str) -> Vec<Vec<usize>> {
        let set: Vec<String> = ["transport=tokio-tcp"].into_iter().chain(set.split(' ')).map(String::from).collect();
        let points = Spec::parse("name = 'x'", "x.toml", &set).unwrap_or_else(|error| panic!("{error}")).points();
        let roles = Roles::of(reserved, &points);
        points.iter().map(|point| roles.places(point)).collect()
    }

    #[test]
    fn replicas_have_hosts_of_their_own_if_there_are_enough() {
        let [clients, replicas] = [Some(HostRole::Clients), Some(HostRole::Replicas)];
        assert_eq!(places(&[None; 4], "clients=2"), [[0, 1, 2, 3, 3]]);
        assert_eq!(places(&[None; 5], "clients=3"), [[0, 1, 2, 3, 4, 3]], "clients take turns");
        assert_eq!(places(&[None; 3], "clients=2"), [[0, 1, 2, 2, 2]], "all clients are beside one follower");
        assert_eq!(places(&[None; 2], "clients=1"), [[0, 1, 1, 1]]);
        assert_eq!(places(&[None], "clients=1"), [[0, 0, 0, 0]]);
        assert_eq!(places(&[clients, None, None], "clients=2"), [[1, 2, 2, 0, 0]], "a reserved host has no replica");
        assert_eq!(places(&[replicas, None, None], "replicas=1 clients=2"), [[0, 1, 2]]);
        assert_eq!(places(&[None, None, None, replicas], "clients=1"), [[0, 1, 3, 2]]);
        assert_eq!(places(&[None, replicas], "replicas=2"), [[1, 0, 0]]);
    }

    #[test]
    fn all_cores_of_a_replica_are_on_its_host() {
        assert_eq!(places(&[None; 4], "cores=[1,2]"), [vec![0, 1, 2, 3], vec![0, 1, 2, 0, 1, 2, 3]]);
    }

    #[test]
    fn clients_have_the_same_hosts_in_all_points_and_never_that_of_the_leader() {
        let sweeps =
            ["replicas=[1,3,4,5,7]", "leader=[0,1,2]", "protocol=[echo,star,raft,paxos]", "leader=2 replicas=[3,9]"];
        for (hosts, sweep) in (2..10).flat_map(|hosts| sweeps.map(|sweep| (hosts, sweep))) {
            let set: Vec<String> = sweep.split(' ').chain(["clients=3"]).map(String::from).collect();
            let points = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points();
            let roles = Roles::of(&vec![None; hosts], &points);
            let of_clients = |point: &Point| roles.places(point).split_off(point.replica_nodes());
            for point in &points {
                let of_leader = roles.places(point)[point.first_leader(0).expect("a leader")];
                assert_eq!(of_clients(point), of_clients(&points[0]), "{hosts} hosts, {sweep}");
                assert!(!of_clients(point).contains(&of_leader), "{hosts} hosts, {sweep}");
            }
        }
    }

    #[test]
    fn clients_share_the_host_of_a_replica_that_they_do_not_talk_to() {
        assert_eq!(places(&[None; 3], "leader=[0,2]"), [[0, 1, 2, 1]; 2]);
        assert_eq!(places(&[None; 3], "entry=[leader,forward]"), [[0, 1, 2, 1]; 2]);
        assert_eq!(places(&[None; 3], "leader=[0,1,2]"), [[0, 1, 2, 2], [0, 1, 2, 2], [0, 2, 1, 2]]);
    }

    #[test]
    fn replicas_that_must_share_hosts_leave_one_to_the_clients_and_spare_the_leader() {
        let expected = [vec![0, 1, 2, 3], vec![0, 1, 2, 1, 2, 3], vec![0, 1, 2, 1, 2, 0, 1, 3]];
        assert_eq!(places(&[None; 4], "replicas=[3,5,7]"), expected);
    }
}
