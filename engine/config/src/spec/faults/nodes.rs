//! The nodes that a fault names: a role, a replica, several replicas, or a region.

use quorumbench_protocols::{NodeId, PeerSet};

use super::setting::{ANY, CLIENT, CLIENTS, EVERY_REPLICA, FOLLOWER, FROM, LEADER, Setting, TARGET, TO, Wrong};
use crate::fault_kinds::{Nodes, Target};
use crate::spec::keys::key::Key;
use crate::spec::keys::value::{Kind, Value};
use crate::spec::keys::{self, ROUND_TRIPS};
use crate::spec::parsing::error::{Complaint, nearest};
use crate::spec::settings::point::Point;

impl Nodes {
    /// Returns the replicas among these nodes.
    pub fn replicas(self, point: &Point) -> PeerSet {
        let all = PeerSet::first(point.replica_nodes());
        match self {
            Self::Ids(ids) => point.with_all_cores(ids),
            Self::Region(region) => all.iter().filter(|id| point.region_of(id.0 as usize) == region).collect(),
            Self::Replicas | Self::All => all,
            Self::Clients => PeerSet::EMPTY,
        }
    }

    /// Returns the clients among these nodes, by their indices.
    pub fn clients(self, point: &Point) -> PeerSet {
        let all = PeerSet::first(point.load.clients);
        let region_of = |client: &NodeId| point.region_of(point.replica_nodes() + client.0 as usize);
        match self {
            Self::Region(region) => all.iter().filter(|client| region_of(client) == region).collect(),
            Self::Clients | Self::All => all,
            Self::Ids(_) | Self::Replicas => PeerSet::EMPTY,
        }
    }
}

impl Setting<'_> {
    /// Returns the nodes that a key names. An end of links that is not named is any node.
    pub(super) fn nodes(&self, key: &Key) -> Target {
        let is_end = key.name != TARGET.name;
        match self.value(key) {
            Some(Value::Count(id)) => Target::Id(*id as u32),
            Some(Value::Choice(LEADER)) => Target::Leader,
            Some(Value::Choice(FOLLOWER)) => Target::Follower,
            Some(Value::Choice(CLIENT)) => Target::Client,
            Some(Value::Choice(CLIENTS)) => Target::Several(Nodes::Clients),
            Some(Value::Choice(EVERY_REPLICA)) => Target::Several(Nodes::Replicas),
            Some(Value::Choice(ANY)) if !is_end => Target::Any,
            Some(Value::Label(text)) => Target::Several(match self.region(text) {
                Some(region) => Nodes::Region(region),
                None => Nodes::Ids(text.split('+').filter_map(|id| id.parse().ok().map(NodeId)).collect()),
            }),
            _ if is_end => Target::Several(Nodes::All),
            _ => Target::Leader,
        }
    }

    /// Returns the number of voters in a target of several replicas.
    pub(super) fn targeted_voters(&self) -> Option<u32> {
        let Target::Several(nodes) = self.nodes(&TARGET) else { return None };
        let learners = self.point.voters()..self.point.replica_nodes();
        Some(nodes.replicas(self.point).iter().filter(|id| !learners.contains(&(id.0 as usize))).count() as u32)
    }

    fn region_names(&self) -> &[String] {
        self.point.network.round_trips.as_ref().map_or(&[], |regions| regions.names())
    }

    fn region(&self, name: &str) -> Option<usize> {
        self.point.network.round_trips.as_ref()?.find(name).filter(|_| !name.contains('+'))
    }
}

/// Refuses nodes that a point lacks, if faults add so many `spares` to it.
pub(super) fn missing(setting: &Setting<'_>, spares: usize) -> Option<Wrong> {
    [&TARGET, &FROM, &TO].into_iter().find_map(|key| Some((key, missing_in(setting, key, spares)?)))
}

fn missing_in(setting: &Setting<'_>, key: &Key, spares: usize) -> Option<Complaint> {
    let (value, cluster) = (setting.value(key)?, &setting.point.cluster);
    let (protocol, replicas, named) =
        (cluster.protocol, setting.point.cluster.replicas, format!("{key} {}", value.to_toml()));
    let last_id = match setting.nodes(key) {
        Target::Leader | Target::Follower if protocol.is_leaderless() => {
            let complaint =
                Complaint::new(format!("{named} with {} \"{protocol}\", which has no leader", keys::PROTOCOL));
            return Some(complaint.help(format!("set {key} to \"any\" or a replica's id")));
        }
        Target::Follower if setting.point.voters() == 1 => {
            let complaint = Complaint::new(format!("{named} of a cluster without one"));
            return Some(complaint.help(format!("set {} to at least 2 voters", keys::REPLICAS)));
        }
        Target::Several(Nodes::Ids(ids)) if ids.is_empty() => return Some(no_region(setting, key, &value.to_string())),
        Target::Several(nodes @ Nodes::Region(region)) if nodes.replicas(setting.point).is_empty() => {
            let regions = setting.point.network.round_trips.as_ref()?;
            let help = match (0..setting.point.places()).find(|&id| regions.of_replica(id) == region) {
                Some(id) => format!("set {} to at least {}", keys::REPLICAS, id + 1),
                None => format!("add it to {}", keys::REGIONS),
            };
            let is_empty = key.name == TARGET.name || nodes.clients(setting.point).is_empty();
            return is_empty.then(|| Complaint::new(format!("{named}, where there is no replica")).help(help));
        }
        Target::Several(Nodes::Ids(ids)) => ids.iter().last()?.0,
        Target::Id(id) => id,
        _ => return None,
    };
    let complaint = Complaint::new(format!("{named} with {} {replicas}", keys::REPLICAS));
    (last_id as usize >= replicas + spares)
        .then(|| complaint.help(format!("ids are from 0 to {}", replicas + spares - 1)))
}

fn no_region(setting: &Setting<'_>, key: &Key, name: &str) -> Complaint {
    let words = if let Kind::Target(words) = key.kind { words } else { &[] };
    let regions = setting.region_names();
    let help = match nearest(name, words.iter().copied().chain(regions.iter().map(String::as_str))) {
        Some(near) => format!("did you mean `{near}`?"),
        None if regions.is_empty() => format!("regions are those of {ROUND_TRIPS}"),
        None => format!("regions are {}", regions.join(", ")),
    };
    Complaint::new(format!("{key} must be {}, not \"{name}\"", key.expects())).help(help)
}
