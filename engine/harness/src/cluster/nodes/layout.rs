//! The CPUs to which the threads of a point are pinned.

use std::collections::BTreeSet;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::{Pin, Point, ProtocolName};
use quorumbench_machines::host::{self, cpus};
use quorumbench_protocols::NodeId;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The CPUs of a point's pinned threads.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct CpuLayout {
    /// The CPU of each node, replicas first.
    pub nodes: Vec<usize>,
    /// The CPU of the threads that write each replica's log; empty if they may use any.
    pub logs: Vec<usize>,
    /// The number of cores that these CPUs belong to. It is lower than theirs where hardware threads share a core.
    pub cores: usize,
    /// The number of sockets that they belong to.
    pub sockets: usize,
}

impl CpuLayout {
    /// Returns the layout on this machine; `None` if the point pins no thread here.
    pub fn of(point: &Point) -> Option<Self> {
        let (allowed, nodes) = (host::core_ids().len(), point.nodes());
        if !point.runs_locally()
            || !point.cluster.protocol.info().has_one_thread
            || point.pin_on(allowed, nodes) != Pin::Spread
        {
            return None;
        }
        let logs = point.pinned_logs(point.replica_nodes(), nodes, allowed);
        let cpus = cpus::choose(nodes + logs);
        let threads = if point.shares_threads() { shared_threads(point, cpus.len()) } else { (0..nodes).collect() };
        let (cores, sockets) = cpus::cores_and_sockets(&cpus);
        let logs = cpus[cpus.len() - logs..].to_vec();
        Some(Self {
            nodes: threads.into_iter().map(|thread| cpus[thread % cpus.len()]).collect(),
            logs,
            cores,
            sockets,
        })
    }

    /// Returns each CPU once.
    pub fn in_use(&self) -> Vec<usize> {
        self.nodes.iter().chain(&self.logs).copied().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns true if no two nodes share a CPU.
    pub fn is_spread(&self) -> bool {
        self.in_use().len() == self.nodes.len() + self.logs.len()
    }

    /// Describes the layout, as in `replicas on cores 0, 2, 4; clients on 6`. The CPUs of one replica's `cores` are joined by `+`.
    pub fn text(&self, replicas: usize, cores: usize) -> String {
        let list = |cpus: &[usize]| cpus.iter().map(usize::to_string).collect::<Vec<_>>().join(", ");
        let (of_replicas, of_clients) = self.nodes.split_at((replicas * cores).min(self.nodes.len()));
        let of_replica =
            |id| of_replicas.iter().skip(id).step_by(replicas).map(usize::to_string).collect::<Vec<_>>().join("+");
        let of_replicas: Vec<String> = (0..replicas).map(of_replica).collect();
        let mut parts =
            vec![format!("replicas on cores {}", of_replicas.join(", ")), format!("clients on {}", list(of_clients))];
        if !self.logs.is_empty() {
            parts.push(format!("logs on {}", list(&self.logs)));
        }
        if self.cores < self.in_use().len() {
            parts.push("some are hardware threads of one core".into());
        }
        if self.sockets > 1 {
            parts.push(format!("across {} sockets", self.sockets));
        }
        parts.join("; ")
    }
}

/// Returns the thread of each node, where nodes share so many threads.
pub(crate) fn shared_threads(point: &Point, threads: usize) -> Vec<usize> {
    let mut ids: Vec<usize> = (0..point.nodes()).collect();
    ids.shared_sort_by_key(|&id| rank(point, NodeId(id as u32)));
    let places = sizes(ids.len(), threads).enumerate().flat_map(|(thread, size)| std::iter::repeat_n(thread, size));
    let mut of_nodes = vec![0; ids.len()];
    ids.into_iter().zip(places).for_each(|(id, thread)| of_nodes[id] = thread);
    of_nodes
}

/// Returns a node's rank in the order in which nodes fill the cores.
///
/// Clients follow the first leader, because in a closed loop each works while the other waits. Followers work at the same
/// time as the leader, so they come last. Those of `echo` do nothing, and would leave their cores idle.
pub(crate) fn rank(point: &Point, id: NodeId) -> u8 {
    match id.0 as usize {
        id if id == point.first_leader(0).unwrap_or_default() => 0,
        id if id < point.replica_nodes() => 2,
        _ if point.cluster.protocol == ProtocolName::ECHO => 3,
        _ => 1,
    }
}

/// Returns the number of nodes on each core. The first cores get fewer, because the leader has the most work.
fn sizes(nodes: usize, cores: usize) -> impl Iterator<Item = usize> {
    (0..cores).map(move |core| (nodes + core) / cores)
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn nodes_are_divided_evenly_and_the_first_cores_get_fewer() {
        let of = |nodes, cores| sizes(nodes, cores).collect::<Vec<_>>();
        assert_eq!([of(4, 1), of(4, 2), of(4, 3), of(9, 2)], [vec![4], vec![2, 2], vec![1, 1, 2], vec![4, 5]]);
    }

    #[test]
    fn clients_follow_the_first_leader_unless_the_other_replicas_are_idle() {
        for (set, expected) in
            [("leader=0", [0, 3, 4, 1, 2]), ("leader=1", [1, 3, 4, 0, 2]), ("protocol=echo", [0, 1, 2, 3, 4])]
        {
            let set = ["replicas=3", "clients=2", set].map(String::from);
            let point = Spec::parse("name = 'x'", "x.toml", &set).expect("a config").points().remove(0);
            let mut ids = [0, 1, 2, 3, 4];
            ids.shared_sort_by_key(|&id| rank(&point, NodeId(id)));
            assert_eq!(ids, expected, "{set:?}");
        }
    }

    #[test]
    fn logs_get_cpus_of_their_own_only_if_all_do() {
        let point =
            |set: &str| Spec::parse("name = 'x'", "x.toml", &[set.into()]).expect("a config").points().remove(0);
        assert_eq!([6, 7, 64].map(|cpus| point("durability=fsync").pinned_logs(3, 4, cpus)), [0, 3, 3]);
        assert_eq!(point("durability=none").pinned_logs(3, 4, 64), 0);
    }

    #[test]
    fn a_layout_names_shared_cores_and_sockets() {
        let layout = CpuLayout { nodes: vec![0, 2, 4, 6], logs: vec![1, 3, 5], cores: 4, sockets: 2 };
        let text = "replicas on cores 0, 2, 4; clients on 6; logs on 1, 3, 5; some are hardware threads of one core; across 2 sockets";
        assert_eq!(layout.text(3, 1), text);
        let layout = CpuLayout { nodes: vec![0, 1, 2, 3, 4], logs: Vec::new(), cores: 5, sockets: 1 };
        assert_eq!(layout.text(2, 2), "replicas on cores 0+2, 1+3; clients on 4");
    }
}
