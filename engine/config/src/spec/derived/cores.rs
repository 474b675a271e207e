//! `cluster.cores`: replicas that divide their consensus groups among several threads.
//!
//! The cores of a replica share no state, so each is a node of its own, with its own connections and log. With R replicas, node `i`
//! is core `i / R` of replica `i % R`. A config is validated while it has one node for each replica, and is expanded afterwards.

use quorumbench_protocols::{NodeId, PeerSet};

use crate::spec::checks::conflict::{Conflict, excluded};
use crate::spec::derived::copies::KEYS_OF_ALL_GROUPS;
use crate::spec::keys::key::{Draft, Key};
use crate::spec::keys::value::Value;
use crate::spec::keys::{self, BANDWIDTH, CORES, EMULATION, GROUPS, HOSTS, MAX_GROUPS, PROTOCOL, REPLICAS};
use crate::spec::settings::point::{MAX_HOSTS, Point};

impl Point {
    /// Returns the number of nodes on the transport that are no clients: one for each core of each replica, or for each worker of
    /// trials. The clients' ids follow theirs.
    pub const fn replica_nodes(&self) -> usize {
        if self.cluster.workers > 0 { self.cluster.workers } else { self.cluster.replicas * self.cluster.cores }
    }

    /// Returns a point of trials with its workers, which are the only nodes on the transport. By default,
    /// each of so many `machines` has one for each of its `cores`.
    #[must_use]
    pub fn on_cores(&self, machines: usize, cores: usize) -> Self {
        let most = self.cluster.nodes.min(MAX_HOSTS);
        let mut point = self.clone();
        point.cluster.workers = match self.get(&HOSTS) {
            0 => (machines * cores.min(most / machines).max(1)).clamp(2, most),
            workers => workers,
        };
        point.load.clients = 0;
        point
    }

    /// Adds up the values of each replica's cores, which come with their node ids. A replica without any value is left out.
    pub fn by_replica<T: Copy>(&self, of_nodes: impl IntoIterator<Item = (usize, T)>, plus: fn(T, T) -> T) -> Vec<T> {
        let mut sums = vec![None; self.cluster.replicas];
        for (node, value) in of_nodes {
            let sum = &mut sums[self.replica_of(node)];
            *sum = Some(sum.map_or(value, |sum| plus(sum, value)));
        }
        sums.into_iter().flatten().collect()
    }

    /// Returns the replica that a node belongs to, whose id is that of its first core. A client keeps its id.
    pub fn replica_of(&self, node: usize) -> usize {
        if self.cluster.cores > 1 && node < self.replica_nodes() { node % self.cluster.replicas } else { node }
    }

    /// Returns all nodes of the replicas that have one of these.
    pub fn with_all_cores(&self, nodes: PeerSet) -> PeerSet {
        let cores = |node: NodeId| (0..self.cluster.cores).map(move |core| self.node_on(core, node.0 as usize));
        nodes.iter().flat_map(cores).map(|node| NodeId(node as u32)).collect()
    }

    /// Returns those of the nodes that are the first core of a replica.
    pub fn first_cores(&self, nodes: PeerSet) -> PeerSet {
        nodes.minus(nodes.minus(PeerSet::first(self.cluster.replicas)))
    }

    /// Returns the given core of the replica that `node` belongs to.
    pub fn node_on(&self, core: usize, node: usize) -> usize {
        core * self.cluster.replicas + self.replica_of(node)
    }

    /// Returns whether two nodes have a connection: a core has one only to the same core of other replicas, and to the clients.
    pub fn are_connected(&self, one: usize, other: usize) -> bool {
        self.cluster.cores <= 1
            || one.max(other) >= self.replica_nodes()
            || one / self.cluster.replicas == other / self.cluster.replicas
    }

    /// Names a node of a replica for a message: `replica 2`, or `core 1 of replica 2`.
    pub fn replica_name(&self, node: usize) -> String {
        if self.cluster.cores <= 1 {
            return format!("replica {node}");
        }
        format!("core {} of replica {}", node / self.cluster.replicas, self.replica_of(node))
    }

    /// Returns the keys to raise for a further core; `None` if the config can have no more.
    pub fn keys_for_more_cores(&self) -> Option<&'static str> {
        let fits = self.replica_nodes() + self.cluster.replicas <= MAX_NODES;
        if self.coordinate(&CORES).is_none() || !fits || conflict_of_any_cores(self).is_some() {
            return None;
        }
        // One group is the default, which further cores replace.
        let is_fixed = self.coordinate(&GROUPS) != Some(&Value::Auto) && self.cluster.groups > 1;
        let lacks_groups = usize::from(self.cluster.groups) < min_groups(self, self.cluster.cores + 1);
        Some(if is_fixed && lacks_groups { "cluster.cores with cluster.groups" } else { "cluster.cores" })
    }

    /// Gives each core of each replica a group to lead, if the config leaves the number of groups open.
    pub(in crate::spec) fn settle_groups(&mut self) {
        if self.coordinate(&GROUPS) == Some(&Value::Auto) {
            self.cluster.groups = (self.cluster.replicas * self.get::<usize>(&CORES)).min(MAX_GROUPS as usize) as u16;
        }
    }
}

/// Leaves the number of groups open if any point has several cores, unless the config sets it. That holds for all points, so that
/// leaders are spread in each row.
pub(in crate::spec) fn assume_groups(settings: &mut [Vec<Value>], is_given: impl Fn(&Key) -> bool) {
    if !is_given(&GROUPS) && settings[keys::position(&CORES)] != [Value::Count(1)] {
        settings[keys::position(&GROUPS)] = vec![Value::Auto];
    }
}

/// Gives each core of each replica a node.
pub(in crate::spec) fn lay(drafts: &mut [Draft]) {
    for Draft { point, .. } in drafts {
        point.cluster.cores = point.get(&CORES);
    }
}

/// Finds a setting that excludes the number of cores.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let cores: usize = point.get(&CORES);
    if cores == 1 {
        return None;
    }
    let (replicas, groups) = (point.cluster.replicas, usize::from(point.cluster.groups));
    let min_groups = min_groups(point, cores);
    let (key, wrong, help) = if replicas * cores > MAX_NODES {
        let wrong = format!("{replicas}: that is {} cores in all, and {MAX_NODES} is the most", replicas * cores);
        (&REPLICAS, wrong, format!("it can be at most {}", MAX_NODES / replicas))
    } else if let Some(conflict) = conflict_of_any_cores(point) {
        return Some(conflict);
    } else if groups < min_groups {
        let wrong = format!("{groups}: a group runs on one core of each replica, so some cores would be idle");
        (&GROUPS, wrong, format!("set {GROUPS} to \"auto\", or to at least {min_groups}"))
    } else {
        return None;
    };
    Some(Conflict { keys: [&CORES, key], message: format!("{CORES} {cores} with {key} {wrong}"), help })
}

/// Returns the fewest groups that leave none of so many cores idle.
fn min_groups(point: &Point, cores: usize) -> usize {
    cores * point.cluster.replicas.div_ceil(point.copies().max(1))
}

/// Finds a setting that excludes more than one core.
fn conflict_of_any_cores(point: &Point) -> Option<Conflict> {
    let protocol = point.cluster.protocol;
    if !protocol.elects() || protocol.is_chain() {
        return Some(Conflict {
            keys: [&CORES, &PROTOCOL],
            message: format!("several {CORES} with {PROTOCOL} \"{protocol}\", which runs on one core of each replica"),
            help: "use a protocol that elects a leader".into(),
        });
    }
    if !point.is_virtual() && point.pairs().any(|(from, to)| point.way(from, to).bandwidth.is_some()) {
        return Some(Conflict {
            keys: [&CORES, &EMULATION],
            message: format!("several {CORES} with an emulated bandwidth, all of which each core would get for itself"),
            help: format!("leave {BANDWIDTH} out, or simulate the links"),
        });
    }
    excluded(point, &KEYS_OF_ALL_GROUPS, &CORES, &format!("several {CORES}, each of which has only some of the groups"))
}

/// The most nodes of all replicas together: a set of peers has one more member.
const MAX_NODES: usize = PeerSet::CAPACITY - 1;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::Spec;

    fn points(set: &str) -> Result<Vec<Point>, String> {
        let set: Vec<String> = set.split(' ').map(String::from).collect();
        Spec::parse("name = 'x'", "x.toml", &set).map(|spec| spec.points()).map_err(|error| error.to_string())
    }

    #[test]
    fn each_core_of_each_replica_leads_one_group_in_every_row() {
        for point in points("cores=[1,2,5] replicas=[3,5]").expect("valid") {
            let mut leaders: Vec<_> = (0..point.cluster.groups).filter_map(|group| point.first_leader(group)).collect();
            leaders.sort_unstable();
            assert_eq!(leaders, (0..point.cluster.replicas * point.cluster.cores).collect::<Vec<_>>());
        }
    }

    #[test]
    fn a_group_has_the_same_core_on_different_replicas() {
        for set in
            ["cores=4", "cores=3 groups=3", "cores=2 replicas=5 copies=3", "cores=2 replicas=6 copies=3 groups=4"]
        {
            let point = points(set).expect("valid").remove(0);
            for group in 0..point.cluster.groups {
                let voters = point.voters_of(group);
                assert_eq!(point.first_cores(point.with_all_cores(voters)).len(), 3, "{set}");
                let core = usize::from(group) % point.cluster.cores;
                assert!(voters.iter().all(|id| id.0 as usize / point.cluster.replicas == core), "{set}");
            }
            assert!((0..point.replica_nodes()).all(|id| !point.groups_of(NodeId(id as u32)).is_empty()), "{set}");
        }
    }

    #[test]
    fn with_one_group_for_each_core_the_leaders_are_on_different_replicas() {
        let point = points("cores=3 groups=3").expect("valid").remove(0);
        assert_eq!(
            [0, 1, 2].map(|group| point.first_leader(group).map(|id| point.replica_of(id))),
            [0, 1, 2].map(Some)
        );
    }

    #[test]
    fn the_cores_of_a_replica_add_up_to_one_value() {
        let point = points("cores=2").expect("valid").remove(0);
        assert_eq!((point.cluster.replicas, point.replica_nodes()), (3, 6));
        assert_eq!(point.by_replica([(0, 1), (2, 10), (3, 2), (5, 20)], u64::saturating_add), [3, 30]);
    }

    #[test]
    fn regions_links_and_disks_belong_to_a_replica() {
        let config =
            "name = 'x'\nlinks = [{ from = 1, to = 2, delay = '7ms' }]\ndisks = [{ replica = 1, sync = '9ms' }]";
        let set = ["transport=sim", "cores=2", "round_trips=a-b 2ms"].map(String::from);
        let point = Spec::parse(config, "x.toml", &set).expect("valid").points().remove(0);
        assert_eq!(point.region_names(), ["a", "b", "a", "a", "b", "a", "a"]);
        assert_eq!([point.way(1, 2), point.way(4, 5)].map(|way| way.delay.as_millis()), [7, 7]);
        assert_eq!([1, 4, 5].map(|id| point.disk_of(id).sync.median().as_millis()), [9, 9, 0]);
    }

    #[test]
    fn settings_that_cannot_have_several_cores_are_refused() {
        for (set, key) in [
            ("cores=22", "`cluster.replicas`"),
            ("cores=4 groups=3", "`cluster.groups`"),
            ("cores=2 replicas=6 copies=3 groups=3", "`cluster.groups`"),
            ("cores=2 protocol=star", "`cluster.protocol`"),
            ("cores=2 leader=1", "`cluster.leader`"),
            ("cores=2 emulation=shape bandwidth=1MB", "`network.bandwidth`"),
            ("cores=2 base_port=65531", "`cluster.base_port`"),
        ] {
            let error = points(set).expect_err(set);
            assert!(error.contains(key), "{set}: {error}");
        }
    }
}
