//! `cluster.relays`: the routes of a point's leaders, and the timeouts that they need.

use std::time::Duration;

use quorumbench_node::relays::{Envelope, Hop, LinkTimes, MIN_HEARTBEATS_PER_TIMEOUT, Ranking, Routes, Topology};
use quorumbench_node::settings::units::duration_text;
use quorumbench_node::virtual_time::nics::nic_ns;
use quorumbench_protocols::{NodeId, PeerSet};

use crate::spec::checks::conflict::{Conflict, excluded};
use crate::spec::keys::{BYZANTINE, ELECTION_TIMEOUT, HEARTBEAT, RELAYS, ROUND_TRIPS};
use crate::spec::settings::point::Point;

/// A link that carries a leader's batches.
#[derive(Clone, Copy, Debug)]
pub struct RouteLink {
    pub from: usize,
    pub to: usize,
    /// The share of the batches that take it.
    pub share: f64,
    /// The followers that need it.
    pub serves: PeerSet,
}

impl Point {
    /// Returns `None` if leaders send directly to all followers.
    pub fn relays(&self) -> Option<Topology> {
        self.get(&RELAYS)
    }

    /// Returns the most bytes that relays add to a frame.
    pub fn envelope_bytes(&self) -> usize {
        self.relays().map_or(0, |_| Envelope::bytes(self.replica_nodes() - 1))
    }

    pub fn routes(&self) -> Option<Routes> {
        let topology = self.relays()?;
        let nic = self.nic();
        let batch_bytes = self.large_batch_bytes() as u64;
        // CPU time counts twice on each hop: at the sender, and at the receiver.
        let cpu_ns = if self.is_virtual() { 2 * self.cost.kib.as_nanos() as u64 * batch_bytes / 1024 } else { 0 };
        let link = |from, to| {
            if !self.has_links() {
                return LinkTimes::default();
            }
            let way = self.way(from, to);
            let bandwidth = way.bandwidth.into_iter().chain(nic).min();
            LinkTimes {
                delay_ns: (way.delay + way.jitter).as_nanos() as u64,
                batch_ns: cpu_ns + bandwidth.map_or(0, |bandwidth| nic_ns(batch_bytes, bandwidth)),
            }
        };
        let regions = (0..self.replica_nodes()).map(|id| self.region_of(id)).collect();
        Some(Routes::new(topology, self.voters(), self.quorums().phase2(), regions, &link))
    }

    /// Returns the bytes of a full batch that has drawn unusually many large values.
    fn large_batch_bytes(&self) -> usize {
        let commands = self.full_batch();
        (commands * self.command_bytes() + self.excess_bytes(commands)).min(self.batch.bytes).max(self.load.payload)
    }

    /// Returns the links from a group's leader to its first members, with or without relays.
    pub fn route_links(&self, group: u16, leader: usize) -> Vec<RouteLink> {
        let rankings = match self.routes() {
            Some(routes) => routes.rankings(self.followers(group, leader)).collect(),
            None => vec![Ranking::default()],
        };
        let share = 1.0 / rankings.len() as f64;
        let link = |Hop { from, to, onward, .. }| RouteLink {
            from: from.0 as usize,
            to: to.0 as usize,
            share,
            serves: onward.with(to),
        };
        rankings.into_iter().flat_map(|ranking| self.ranked_hops(group, leader, ranking)).map(link).collect()
    }

    /// Returns the delay from a leader to each replica, if each link takes its delay plus `jitters` times its mean jitter.
    pub(in crate::spec) fn route_delays(&self, leader: usize, jitters: u32) -> Vec<Duration> {
        let delay = |from, to| self.way(from, to).delay + jitters * self.way(from, to).jitter;
        let mut delays: Vec<_> = (0..self.replica_nodes()).map(|to| delay(leader, to)).collect();
        let group = self.groups_of(NodeId(leader as u32)).first().copied().unwrap_or_default();
        for hop in self.hops(group, leader).iter().filter(|hop| !hop.relays.is_empty()) {
            let [from, to] = [hop.from, hop.to].map(|id| id.0 as usize);
            delays[to] = delays[from] + delay(from, to);
        }
        delays
    }

    pub(in crate::spec) fn hops(&self, group: u16, leader: usize) -> Vec<Hop> {
        self.ranked_hops(group, leader, Ranking::default())
    }

    fn ranked_hops(&self, group: u16, leader: usize, ranking: Ranking) -> Vec<Hop> {
        let from = NodeId(leader as u32);
        let followers = self.followers(group, leader);
        let mut hops = followers.iter().map(|to| Hop { from, to, ..Hop::default() }).collect();
        if let Some(routes) = self.routes() {
            routes.plan(from, followers, ranking, &mut hops);
        }
        hops
    }

    fn followers(&self, group: u16, leader: usize) -> PeerSet {
        let learners = PeerSet::first(self.voters() + self.cluster.learners).minus(PeerSet::first(self.voters()));
        (self.voters_of(group) | learners).without(NodeId(leader as u32))
    }
}

/// Finds a setting that relays cannot work with.
pub(in crate::spec) fn conflict(point: &Point) -> Option<Conflict> {
    let topology = point.relays()?;
    let relays = format!("{RELAYS} \"{topology}\"");
    if topology == Topology::Regions && point.network.round_trips.is_none() {
        return Some(Conflict {
            keys: [&RELAYS, &ROUND_TRIPS],
            message: format!("{relays} without regions"),
            help: format!("name them in {ROUND_TRIPS}"),
        });
    }
    excluded(point, &[&BYZANTINE], &RELAYS, &format!("{relays}, whose relays are trusted"))
        .or_else(|| short_timeout(point, &relays))
}

/// Requires an election timeout in which a leader can change its routes.
fn short_timeout(point: &Point, relays: &str) -> Option<Conflict> {
    let (timeout, heartbeat) = (point.cluster.election_timeout, point.cluster.heartbeat);
    if !point.cluster.protocol.elects() {
        return None;
    }
    if MIN_HEARTBEATS_PER_TIMEOUT * heartbeat > timeout {
        return Some(Conflict {
            keys: [&HEARTBEAT, &RELAYS],
            message: format!(
                "{HEARTBEAT} {} is too long for {relays}: followers would start an election before a dead relay is bypassed",
                duration_text(heartbeat)
            ),
            help: format!(
                "set it to at most \"{}\", or raise {ELECTION_TIMEOUT}",
                duration_text(timeout / MIN_HEARTBEATS_PER_TIMEOUT)
            ),
        });
    }
    let longest = point.first_leaders().flat_map(|leader| point.route_delays(leader, 1)).max()?;
    (point.has_links() && longest + heartbeat >= timeout).then(|| Conflict {
        keys: [&ELECTION_TIMEOUT, &RELAYS],
        message: format!(
            "{ELECTION_TIMEOUT} {} is too short for {relays}: a heartbeat takes {} to the last follower",
            duration_text(timeout),
            duration_text(longest)
        ),
        help: format!("set it to at least \"{}\"", duration_text(2 * (longest + heartbeat))),
    })
}
