//! The utilisation of links whose bandwidth the config states.

use quorumbench_config::spec::EntryName;
use quorumbench_config::spec::derived::relays::RouteLink;
use quorumbench_config::text::bytes_text;
use quorumbench_protocols::{Head, NodeId};

use super::{Bottleneck, Evidence, Resource, Used, percent};
use crate::cluster::NodeRole;

/// The load of one link.
#[derive(Clone, Copy)]
pub(super) struct Traffic {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) bytes_per_s: f64,
}

/// Returns the share of some capacity that a link's traffic takes.
pub(super) type Utilisation<'a> = &'a dyn Fn(Traffic) -> f64;

impl Evidence<'_> {
    /// Returns the link that is fullest of committed batches, or of answers. Nothing after a full one can be slower.
    pub(super) fn link_with_commits(&self) -> Option<Used> {
        self.fullest(self.with_commits(&|link| self.utilisation(link)))
    }

    pub(super) fn link_between_replicas(&self) -> Option<Used> {
        let from_leaders = self.between_replicas(&|link| self.utilisation(link), &|_| f64::INFINITY);
        self.fullest(from_leaders.into_iter().chain(self.towards_leader()))
    }

    pub(super) fn link_from_clients(&self) -> Option<Used> {
        self.fullest(self.of_clients(true))
    }

    /// Returns the links that commands need, each with its bytes of committed batches or of answers.
    pub(super) fn with_commits(&self, utilisation: Utilisation<'_>) -> impl Iterator<Item = Traffic> {
        let committed = self.committed_bytes_per_s();
        let led = |id: usize| f64::from(self.measured.groups_led[id][1]);
        let peers = self.between_replicas(utilisation, &|leader| committed * led(leader)).into_iter();
        let of_client = committed / self.point.load.clients as f64;
        let requests = self.of_clients(true).map(move |link| link.at_most(of_client * led(link.to)));
        peers.chain(requests).chain(self.of_clients(false))
    }

    /// Returns for each replica that clients send to the narrowest links that its quorums need. `max` limits the bytes a
    /// second that count of a replica's frames to one follower.
    fn between_replicas(&self, utilisation: Utilisation<'_>, max: &dyn Fn(usize) -> f64) -> Vec<Traffic> {
        let Self { point, .. } = self;
        let copies = if point.is_sharded() { point.copies() } else { point.cluster.replicas - point.cluster.spares };
        let per_follower =
            |id: usize| self.measured.nodes.each[id].unstored.peer_bytes_per_s / copies.saturating_sub(1).max(1) as f64;
        if !self.routes.is_empty() {
            return self.on_routes(utilisation, &|leader| per_follower(leader).min(max(leader)));
        }
        let mut links = Vec::new();
        for (from, _) in self.serving().filter(|_| self.waits_for_peers()) {
            let bytes_per_s = per_follower(from);
            for group in self.groups_served_by(from) {
                let needed = self.needed_by(group, &|to, _| utilisation(Traffic { from, to, bytes_per_s }));
                links.extend(needed.map(|(to, _)| Traffic { from, to, bytes_per_s }.at_most(max(from))));
            }
        }
        links
    }

    /// Returns the narrowest links of relays that quorums need, if each leader has so many bytes a second for each follower.
    fn on_routes(&self, utilisation: Utilisation<'_>, per_follower: &dyn Fn(usize) -> f64) -> Vec<Traffic> {
        let Self { point, measured, .. } = self;
        let slots_per_s = measured.busiest.slots as f64 * 1e9 / measured.window_ns as f64;
        let envelopes = point.envelope_bytes() as f64 * slots_per_s / point.groups_of(NodeId(0)).len() as f64;
        let mut load = vec![vec![0.0; point.replica_nodes()]; point.replica_nodes()];
        for routes in &self.routes {
            let groups = self.routes.iter().filter(|other| other.leader == routes.leader).count();
            for link in &routes.links {
                load[link.from][link.to] += link.share * (per_follower(routes.leader) / groups as f64 + envelopes);
            }
        }
        let traffic = |&RouteLink { from, to, .. }: &RouteLink| Traffic { from, to, bytes_per_s: load[from][to] };
        self.needed_links(&|link| utilisation(traffic(link))).iter().map(traffic).collect()
    }

    /// Returns the groups that a replica led from the start, or else all of its groups.
    fn groups_served_by(&self, replica: usize) -> Vec<u16> {
        let mut groups = self.point.groups_of(NodeId(replica as u32));
        let leads = |group: &u16| self.point.first_leader(*group) == Some(replica);
        if groups.iter().any(leads) {
            groups.retain(leads);
        }
        groups
    }

    /// Returns the links to an only leader from the followers that forward to it, and the fullest that its quorum needs.
    fn towards_leader(&self) -> Vec<Traffic> {
        let leaders: Vec<_> = self.nodes().filter(|(_, node)| node.role == NodeRole::Leader).collect();
        let [(to, _)] = leaders[..] else { return Vec::new() };
        let link = |from: usize| Traffic { from, to, bytes_per_s: self.sent_to_leader(from) };
        let needed = self.needed(|from, _| self.utilisation(link(from))).map(|(from, _)| from);
        needed.into_iter().chain(self.serving().map(|(from, _)| from)).map(link).collect()
    }

    /// Returns the bytes a second that a follower sends to an only leader. Most of a relay's go elsewhere.
    fn sent_to_leader(&self, id: usize) -> f64 {
        let node = &self.measured.nodes.each[id];
        if self.is_relay(id) { node.unstored.peer_bytes_per_s } else { node.sent_bytes_per_s.unwrap_or_default() }
    }

    /// Returns the links from clients to their replicas if `is_outbound`, and else those back.
    fn of_clients(&self, is_outbound: bool) -> impl Iterator<Item = Traffic> {
        let clients = self.nodes().filter(|(_, node)| node.role == NodeRole::Client);
        clients.flat_map(move |(id, node)| {
            let (replicas, own_share) = self.peers_of_client(id - self.point.replica_nodes(), is_outbound);
            let spread = self.spread_share(is_outbound);
            let share = spread / self.point.replica_nodes() as f64 + (1.0 - spread) * own_share / replicas.len() as f64;
            let bytes_per_s = if is_outbound { node.sent_bytes_per_s } else { node.received_bytes_per_s };
            // Frames that wait for a full NIC count as sent, although no link has carried them.
            let max_bytes_per_s = self.point.nic().map_or(f64::INFINITY, |nic| nic as f64);
            let bytes_per_s = share * bytes_per_s.unwrap_or_default().min(max_bytes_per_s);
            replicas.into_iter().map(move |replica| {
                let (from, to) = if is_outbound { (id, replica) } else { (replica, id) };
                Traffic { from, to, bytes_per_s }
            })
        })
    }

    /// Returns the replicas whose links carry most of a client's bytes in one direction, and their share of those bytes.
    fn peers_of_client(&self, client: usize, is_outbound: bool) -> (Vec<usize>, f64) {
        let Self { point, .. } = self;
        let Some(entry) = point.entry_of(client) else {
            return match point.home_of(client) {
                Some(home) if point.cluster.groups == 1 => (vec![home], 1.0),
                _ => (self.serving().map(|(id, _)| id).collect(), 1.0),
            };
        };
        let is_redirected = point.cluster.entry == EntryName::Redirect;
        if is_outbound && is_redirected {
            // The batches of groups that the entry does not lead are sent a second time.
            let led = f64::from(self.measured.groups_led[entry][1]) / f64::from(point.cluster.groups);
            (vec![entry], 1.0 / (2.0 - led))
        } else if !is_outbound && (is_redirected || point.reads_apart().is_some()) {
            // Responses then come straight from the leaders.
            (self.nodes().filter(|(_, node)| node.role == NodeRole::Leader).map(|(id, _)| id).collect(), 1.0)
        } else {
            (vec![entry], 1.0)
        }
    }

    /// Returns the share of a client's bytes that belongs to reads which any replica serves. Writes still go to a leader.
    fn spread_share(&self, is_outbound: bool) -> f64 {
        let Self { point, .. } = self;
        if !point.reads.followers && !point.reads.mode.is_anywhere(point.cluster.protocol) {
            return 0.0;
        }
        let (reads, writes) = (point.load.reads, 1.0 - point.load.reads);
        let (header, value) = (Head::BYTES as f64, point.payloads().mean() as f64);
        let values = if is_outbound { writes * value } else { reads * value };
        let of_reads = if is_outbound { reads * header } else { reads * header + values };
        of_reads / (header + values)
    }

    fn fullest(&self, links: impl Iterator<Item = Traffic>) -> Option<Used> {
        let links = links.map(|link| (link, self.utilisation(link)));
        let (Traffic { from, to, .. }, share) = links.max_by(|a, b| a.1.total_cmp(&b.1))?;
        let bandwidth = bytes_text(self.point.way(from, to).bandwidth? as f64);
        let has_client = from.max(to) >= self.point.replica_nodes();
        let evidence =
            format!("the link {} ran at {} of its bandwidth of {bandwidth}/s", self.ends(from, to), percent(share));
        let is_usual = self.point.way(from, to).bandwidth == self.point.network.usual.bandwidth;
        let key = if is_usual { "network.bandwidth" } else { "bandwidth in [[links]]" };
        let name = if has_client { "a client's link" } else { "a link between replicas" };
        Some(Used {
            share,
            limit: Bottleneck::new(
                Resource::Link,
                name,
                evidence,
                &self.or_fewer_bytes(&format!("Use a faster link ({key})")),
            ),
        })
    }

    /// Returns words such as `from client 0 to replica 2`.
    pub(super) fn ends(&self, from: usize, to: usize) -> String {
        let [from, to] = [from, to].map(|id| match id.checked_sub(self.point.replica_nodes()) {
            Some(client) => format!("client {client}"),
            None => format!("replica {}", self.point.replica_of(id)),
        });
        format!("from {from} to {to}")
    }

    fn utilisation(&self, Traffic { from, to, bytes_per_s }: Traffic) -> f64 {
        let bandwidth = self.point.way(from, to).bandwidth.filter(|_| from != to);
        bandwidth.map_or(0.0, |bandwidth| self.sharing_cores(from, to) as f64 * bytes_per_s / bandwidth as f64)
    }

    /// Returns the number of cores that use a link about as much as its own ends do. With few groups, only some cores of a replica lead.
    fn sharing_cores(&self, from: usize, to: usize) -> usize {
        let Self { point, .. } = self;
        if point.cluster.cores == 1 || !self.routes.is_empty() {
            return point.cluster.cores;
        }
        let replica = point.replica_of(if from < point.replica_nodes() { from } else { to });
        self.serving().filter(|&(id, _)| point.replica_of(id) == replica).count().max(1)
    }
}

impl Traffic {
    fn at_most(self, bytes_per_s: f64) -> Self {
        Self { bytes_per_s: self.bytes_per_s.min(bytes_per_s), ..self }
    }
}
