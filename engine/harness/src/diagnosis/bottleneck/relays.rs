//! The relays and links that a quorum needs under `cluster.relays`.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::derived::relays::RouteLink;
use quorumbench_protocols::NodeId;

use super::Evidence;
use crate::cluster::{Measured, NodeRole, NodeUse};

/// The routes from the leader of one consensus group.
pub(super) struct GroupRoutes {
    group: u16,
    pub(super) leader: usize,
    pub(super) links: Vec<RouteLink>,
}

/// Returns the routes of each group that has relays and a leader.
pub(super) fn routes(point: &Point, measured: &Measured) -> Vec<GroupRoutes> {
    if point.relays().is_none() {
        return Vec::new();
    }
    let of_group = |group| {
        let voters = point.voters_of(group).iter().map(|id| id.0 as usize);
        let mut candidates = point.first_leader(group).into_iter().chain(voters);
        let leader = candidates.find(|&id| measured.nodes.each[id].role == NodeRole::Leader)?;
        Some(GroupRoutes { group, leader, links: point.route_links(group, leader) })
    };
    (0..point.cluster.groups).filter_map(of_group).collect()
}

impl Evidence<'_> {
    /// Returns for each group the link with the highest `utilisation` on the routes to its least utilised quorum.
    pub(super) fn needed_links(&self, utilisation: &dyn Fn(&RouteLink) -> f64) -> Vec<RouteLink> {
        let of_group = |routes: &GroupRoutes| {
            let fullest = |id: usize| {
                let route = routes.links.iter().filter(|link| link.serves.contains(NodeId(id as u32)));
                route.max_by(|a, b| utilisation(a).total_cmp(&utilisation(b)))
            };
            let (id, _) = self.needed_by(routes.group, &|id, _| fullest(id).map_or(0.0, utilisation))?;
            fullest(id).copied()
        };
        self.routes.iter().filter_map(of_group).collect()
    }

    /// Returns the relays with the highest `utilisation` that a quorum cannot avoid.
    pub(super) fn needed_relays(&self, utilisation: &dyn Fn(&NodeUse) -> f64) -> Vec<usize> {
        let links = self.needed_links(&|link| utilisation(&self.measured.nodes.each[link.from]));
        links.iter().map(|link| link.from).filter(|&id| self.is_relay(id)).collect()
    }

    /// Returns the word for a node's role, such as `relay`.
    pub(super) fn role_name(&self, id: usize) -> &'static str {
        if self.is_relay(id) { "relay" } else { self.measured.nodes.each[id].role.name() }
    }

    /// Names a node as the owner of a resource, such as `a relay's`. Several groups have several leaders.
    pub(super) fn owner(&self, id: usize) -> String {
        let is_only = self.measured.nodes.each[id].role == NodeRole::Leader && self.point.cluster.groups == 1;
        format!("{} {}'s", if is_only { "the" } else { "a" }, self.role_name(id))
    }

    pub(super) fn is_relay(&self, id: usize) -> bool {
        self.measured.nodes.each[id].role == NodeRole::Follower
            && self.routes.iter().flat_map(|routes| &routes.links).any(|link| link.from == id)
    }
}
