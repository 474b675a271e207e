//! The cores and sockets of a machine's CPUs, and the order in which pinned threads take them.
//!
//! A CPU is a hardware thread, and its number tells nothing about its place: the two threads of a core may be neighbours, and even
//! and odd CPUs may be on two sockets.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use quorumbench_config::sorting::SharedSort;

use super::Root;

/// A hardware thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cpu {
    pub(super) id: usize,
    /// The lowest CPU of its core.
    pub(super) core: usize,
    pub(super) socket: usize,
    /// The NUMA node. Some sockets have several.
    node: usize,
}

impl Cpu {
    /// Reads the place of a CPU. Where the kernel does not tell it, each CPU is a core of one socket.
    pub(super) fn read(root: &Root, id: usize) -> Self {
        let folder = format!("/sys/devices/system/cpu/cpu{id}");
        let siblings = root.text(&format!("{folder}/topology/thread_siblings_list")).unwrap_or_default();
        let core = siblings.split([',', '-']).next().and_then(|first| first.parse().ok());
        let node = root.names(&folder).iter().find_map(|name| name.strip_prefix("node")?.parse().ok());
        let socket = root.number(&format!("{folder}/topology/physical_package_id"));
        Self { id, core: core.unwrap_or(id), socket: socket.unwrap_or_default(), node: node.unwrap_or_default() }
    }
}

/// Orders CPUs from the best to the worst place for a pinned thread: a CPU of each idle core, then the other CPUs of those cores,
/// and last the cores with a `busy` CPU. The socket with the most idle cores is filled first, NUMA node by NUMA node.
pub(super) fn by_preference(cpus: &[Cpu], busy: &BTreeSet<usize>) -> Vec<usize> {
    let busy_cores: BTreeSet<usize> = cpus.iter().filter(|cpu| busy.contains(&cpu.id)).map(|cpu| cpu.core).collect();
    // The rank of each CPU among those of its core, and the idle cores of each socket and node.
    let (mut ranks, mut threads) = (BTreeMap::new(), BTreeMap::new());
    let (mut of_socket, mut of_node) = (BTreeMap::new(), BTreeMap::new());
    for cpu in cpus {
        let earlier: &mut usize = threads.entry(cpu.core).or_default();
        let idle = usize::from(*earlier == 0 && !busy_cores.contains(&cpu.core));
        *of_socket.entry(cpu.socket).or_insert(0) += idle;
        *of_node.entry(cpu.node).or_insert(0) += idle;
        ranks.insert(cpu.id, *earlier);
        *earlier += 1;
    }
    let mut ordered = cpus.to_vec();
    ordered.shared_sort_by_key(|cpu| {
        let crowding = (busy.contains(&cpu.id), busy_cores.contains(&cpu.core), ranks[&cpu.id]);
        (crowding, Reverse(of_socket[&cpu.socket]), cpu.socket, Reverse(of_node[&cpu.node]), cpu.node)
    });
    ordered.into_iter().map(|cpu| cpu.id).collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Reads a machine whose CPUs have these siblings, sockets and NUMA nodes.
    fn machine(count: usize, place: impl Fn(usize) -> (String, usize, usize)) -> Vec<Cpu> {
        let root = tempfile::tempdir().expect("a folder");
        for id in 0..count {
            let (siblings, socket, node) = place(id);
            let folder = root.path().join(format!("sys/devices/system/cpu/cpu{id}"));
            fs::create_dir_all(folder.join(format!("node{node}"))).expect("a folder");
            fs::create_dir(folder.join("topology")).expect("a folder");
            fs::write(folder.join("topology/thread_siblings_list"), siblings + "\n").expect("written");
            fs::write(folder.join("topology/physical_package_id"), format!("{socket}\n")).expect("written");
        }
        (0..count).map(|id| Cpu::read(&Root::at(root.path()), id)).collect()
    }

    fn neighbours_share_cores() -> Vec<Cpu> {
        machine(16, |id| (format!("{}-{}", id & !1, id | 1), id / 8, id / 8))
    }

    #[test]
    fn whole_cores_come_before_second_hardware_threads() {
        let order = by_preference(&neighbours_share_cores(), &BTreeSet::new());
        assert_eq!(order, [0, 2, 4, 6, 8, 10, 12, 14, 1, 3, 5, 7, 9, 11, 13, 15]);
    }

    #[test]
    fn one_socket_is_filled_before_the_next() {
        let alternating = machine(16, |id| (format!("{},{}", id % 8, id % 8 + 8), id % 2, id % 2));
        assert_eq!(by_preference(&alternating, &BTreeSet::new())[..8], [0, 2, 4, 6, 1, 3, 5, 7]);
        let with_nodes = machine(8, |id| (id.to_string(), 0, id % 2));
        assert_eq!(by_preference(&with_nodes, &BTreeSet::new()), [0, 2, 4, 6, 1, 3, 5, 7]);
    }

    #[test]
    fn a_busy_cpu_and_its_sibling_come_last_and_the_emptier_socket_first() {
        let order = by_preference(&neighbours_share_cores(), &[3].into());
        assert_eq!(order, [8, 10, 12, 14, 0, 4, 6, 9, 11, 13, 15, 1, 5, 7, 2, 3]);
    }

    #[test]
    fn only_the_cpus_that_may_be_used_count_as_cores() {
        let some: Vec<Cpu> =
            neighbours_share_cores().into_iter().filter(|cpu| [1, 2, 3, 9].contains(&cpu.id)).collect();
        assert_eq!(by_preference(&some, &BTreeSet::new()), [1, 2, 9, 3]);
    }

    #[test]
    fn without_a_readable_topology_each_cpu_is_a_core() {
        let garbled = machine(3, |_| ("x-\0,".into(), 0, 0));
        assert_eq!(by_preference(&garbled, &BTreeSet::new()), [0, 1, 2]);
        assert_eq!(Cpu::read(&Root::at("/nonexistent"), 7), Cpu { id: 7, core: 7, socket: 0, node: 0 });
    }
}
