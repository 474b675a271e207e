//! The map from keys to the nodes that own them, as a node of a sharded cluster or a Sentinel tells it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use parking_lot::Mutex;
use quorumbench_config::sorting::SharedSort as _;

use super::address::MemberAddress;

/// The nodes and slots of a cluster, as one member sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Topology {
    pub(crate) nodes: Vec<NodeName>,
    /// Ranges of slots, each with the index of its primary in `nodes`.
    pub(crate) owners: Vec<(RangeInclusive<u16>, usize)>,
    /// The member itself, unless it is a Sentinel.
    pub(crate) own: Option<usize>,
}

/// The address that a node announces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NodeName {
    pub(crate) ip: String,
    /// Empty if it announces none.
    pub(crate) hostname: String,
    pub(crate) port: u16,
}

/// The newest topology, which the threads that ask for the status share with the clients.
#[derive(Debug, Default)]
pub(crate) struct Directory(Mutex<Arc<Routes>>);

#[derive(Clone, Debug, Default)]
pub(crate) struct Routes {
    term: u64,
    /// Ranges of slots, each with the name of its primary.
    pub(super) owners: Vec<(RangeInclusive<u16>, String)>,
    /// Each node, by each name that a redirect may have for it.
    pub(super) nodes: BTreeMap<String, Node>,
}

#[derive(Clone, Debug)]
pub(crate) struct Node {
    pub(crate) address: MemberAddress,
    /// True if the user has given this address, or the run has started the node.
    pub(crate) is_endpoint: bool,
}

impl Directory {
    pub(super) fn routes(&self) -> Arc<Routes> {
        self.0.lock().clone()
    }

    /// Lists the primaries that are not among the endpoints.
    pub(crate) fn further_owners(&self) -> Vec<MemberAddress> {
        let routes = self.routes();
        let owners: BTreeMap<_, _> =
            routes.owners.iter().filter_map(|(_, name)| routes.nodes.get_key_value(name)).collect();
        owners.into_values().filter(|node| !node.is_endpoint).map(|node| node.address.clone()).collect()
    }

    /// Lists all nodes that are not among the endpoints.
    pub(crate) fn further_nodes(&self) -> Vec<MemberAddress> {
        self.routes().nodes.values().filter(|node| !node.is_endpoint).map(|node| node.address.clone()).collect()
    }

    /// Takes the topology that an endpoint has told in some term. This may block, to resolve new names.
    ///
    /// A node that is an endpoint is dialled there, and not where it announces itself, so it may be behind a mapped port.
    pub(crate) fn note(&self, endpoint: &MemberAddress, term: u64, topology: &Topology) {
        let known = self.routes();
        let mut found = Vec::new();
        for (index, node) in topology.nodes.iter().enumerate() {
            let is_endpoint = topology.own == Some(index);
            if node.names().all(|name| known.nodes.get(&name).is_some_and(|it| it.is_endpoint || !is_endpoint)) {
                continue;
            }
            // A certificate is more likely to have a name than an address.
            let host = if node.hostname.is_empty() { &node.ip } else { &node.hostname };
            let address = if is_endpoint { Some(endpoint.clone()) } else { endpoint.of_peer(host, node.port) };
            found.extend(node.names().filter_map(|name| Some((name, Node { address: address.clone()?, is_endpoint }))));
        }
        let name_of = |node: usize| topology.nodes[node].names().next().unwrap_or_default();
        let mut owners: Vec<_> = topology.owners.iter().map(|(slots, node)| (slots.clone(), name_of(*node))).collect();
        owners.shared_sort_by_key(|(slots, _)| *slots.start());
        let mut routes = self.0.lock();
        if term >= routes.term && !owners.is_empty() && (term, &owners) != (routes.term, &routes.owners) {
            let routes = Arc::make_mut(&mut routes);
            (routes.term, routes.owners) = (term, owners);
        }
        for (name, node) in found {
            if node.is_endpoint || !routes.nodes.contains_key(&name) {
                Arc::make_mut(&mut routes).nodes.insert(name, node);
            }
        }
    }
}

impl NodeName {
    fn names(&self) -> impl Iterator<Item = String> {
        let hostname = Some(&self.hostname).filter(|name| !name.is_empty());
        [&self.ip].into_iter().chain(hostname).map(|host| format!("{host}:{}", self.port))
    }
}

/// Returns the slot of a key without a hash tag, by the specification of Valkey Cluster.
pub(crate) fn slot_of(key: &[u8]) -> u16 {
    static CRC: crc::Crc<u16> = crc::Crc::<u16>::new(&crc::CRC_16_XMODEM);
    CRC.checksum(key) % SLOTS
}

pub(crate) const SLOTS: u16 = 16384;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_has_the_slot_that_the_specification_gives() {
        assert_eq!(slot_of(b"123456789"), 0x31c3);
    }

    #[test]
    fn an_endpoint_replaces_the_address_that_its_node_announces_and_an_old_term_changes_no_owner() {
        let endpoint = |port| MemberAddress::fixed(format!("mapped {port}"), ([127, 0, 0, 1], port).into());
        let nodes = [7, 8].map(|port| NodeName { ip: "127.0.0.9".into(), hostname: String::new(), port }).to_vec();
        let view = |own, owner| Topology { nodes: nodes.clone(), owners: vec![(0..=SLOTS - 1, owner)], own: Some(own) };
        let directory = Directory::default();
        directory.note(&endpoint(1), 5, &view(0, 1));
        assert_eq!(directory.further_owners()[0].name, "127.0.0.9:8");
        directory.note(&endpoint(2), 4, &view(1, 0));
        let routes = directory.routes();
        assert_eq!(routes.nodes[&routes.owners[0].1].address.name, "mapped 2");
    }
}
