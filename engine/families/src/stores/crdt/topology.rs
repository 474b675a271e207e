//! The graph of the replicas' neighbours.

use std::collections::BTreeSet;

use quorumbench_protocols::Prng;

use crate::stores::settings::{Crdt, Topology};

/// Links between this many replicas. They form a connected graph.
pub(super) fn links(crdt: &Crdt, nodes: usize, prng: &mut Prng) -> Vec<(usize, usize)> {
    match crdt.topology {
        Topology::Full => everybody(nodes),
        Topology::Tree => (1..nodes).map(|node| ((node - 1) / 2, node)).collect(),
        Topology::Ring => circle(nodes, 1).into_iter().collect(),
        Topology::Mesh => circle(nodes, crdt.degree / 2).into_iter().collect(),
        Topology::Random => {
            let mut links = circle(nodes, 1);
            while links.len() < nodes * crdt.degree / 2 {
                let [one, other] = [(); 2].map(|()| prng.below(nodes as u64) as usize);
                if one != other {
                    links.insert((one.min(other), one.max(other)));
                }
            }
            links.into_iter().collect()
        }
    }
}

/// Links between every two replicas.
pub(super) fn everybody(nodes: usize) -> Vec<(usize, usize)> {
    (0..nodes).flat_map(|one| (one + 1..nodes).map(move |other| (one, other))).collect()
}

/// Neighbours of a replica that joins, chosen at random: as many as the others have. In a tree it becomes a leaf.
pub(super) fn links_of_a_newcomer(crdt: &Crdt, nodes: usize, prng: &mut Prng) -> Vec<usize> {
    let count = match crdt.topology {
        Topology::Full => nodes,
        Topology::Tree => 1,
        Topology::Ring => 2,
        Topology::Mesh | Topology::Random => crdt.degree,
    };
    prng.sample((0..nodes).collect(), count)
}

/// A ring in which each replica is linked to its `reach` nearest ones on each side.
fn circle(nodes: usize, reach: usize) -> BTreeSet<(usize, usize)> {
    let link = |one: usize, other: usize| (one.min(other), one.max(other));
    (0..nodes).flat_map(|node| (1..=reach).map(move |far| link(node, (node + far) % nodes))).collect()
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::Spec;

    use super::*;

    #[test]
    fn everybody_is_reached_and_degrees_are_kept() {
        for (topology, nodes, expected) in
            [("ring", 9, 9), ("ring", 2, 1), ("tree", 10, 9), ("mesh", 15, 30), ("random", 15, 30), ("full", 6, 15)]
        {
            let text = format!(
                "name = 'x'\ncluster = {{ protocol = 'crdt', transport = 'sim', nodes = {nodes} }}\n\
                 crdt = {{ topology = '{topology}' }}"
            );
            let spec = Spec::parse(&text, "x", &[]).unwrap_or_else(|error| panic!("{error}"));
            let links = links(&Crdt::of(&spec.points()[0]), nodes, &mut Prng::new(3));
            assert_eq!(links.len(), expected, "{topology}");
            assert!(links.iter().all(|(one, other)| one < other && *other < nodes));
            let mut reached = BTreeSet::from([0]);
            while links.iter().any(|(one, other)| reached.contains(one) != reached.contains(other)) {
                let news = links.iter().filter(|(one, other)| reached.contains(one) != reached.contains(other));
                let news: Vec<_> = news.flat_map(|&(one, other)| [one, other]).collect();
                reached.extend(news);
            }
            assert_eq!(reached.len(), nodes, "{topology}");
        }
    }
}
