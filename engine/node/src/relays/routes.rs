//! The routes of a topology. Nodes, the spacing of batches and the search for a bottleneck all take them from here.

use quorumbench_protocols::{NodeId, PeerSet};

use super::topology::Topology;

/// A topology over the replicas of one cluster. All replicas must have the same.
#[derive(Clone, Debug)]
pub struct Routes {
    topology: Topology,
    quorum: usize,
    /// The region of each replica.
    regions: Vec<usize>,
    /// The links by sender, and then by receiver.
    links: Vec<Vec<LinkTimes>>,
    /// For each sender, the other replicas in the order in which it picks relays.
    preferences: Vec<Vec<NodeId>>,
}

/// The times of an idle link; zero where they are unknown.
#[derive(Clone, Copy, Debug, Default)]
pub struct LinkTimes {
    pub delay_ns: u64,
    /// The time to transmit a full batch.
    pub batch_ns: u64,
}

/// The last link on a frame's route to one recipient.
#[derive(Clone, Copy, Debug, Default)]
pub struct Hop {
    pub from: NodeId,
    pub to: NodeId,
    /// The relays between the leader and the recipient. Under one [`Ranking`] they can have only one order.
    pub relays: PeerSet,
    /// The recipients that get the frame through this one.
    pub onward: PeerSet,
    /// The longest time from the leader, for a full batch on idle links.
    pub arrival_ns: u64,
}

/// A leader's present choice of relays.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ranking {
    /// The number of batches so far, by which relays rotate.
    pub(super) turn: usize,
    /// The followers that relay only for each other.
    pub(super) demoted: PeerSet,
}

impl Routes {
    /// Creates the routes among replicas in these `regions`, of which the first `voters` vote, and `quorum` commit a slot.
    pub fn new(
        topology: Topology,
        voters: usize,
        quorum: usize,
        regions: Vec<usize>,
        link: &dyn Fn(usize, usize) -> LinkTimes,
    ) -> Self {
        let count = regions.len();
        let links: Vec<Vec<_>> = (0..count).map(|from| (0..count).map(|to| link(from, to)).collect()).collect();
        let preference = |from: usize| {
            // Ties go to the next id in a circle, so that the leaders of several groups pick different relays.
            let mut others: Vec<usize> = (from + 1..count).chain(0..from).collect();
            others.sort_by_key(|&to| (to >= voters, links[from][to].delay_ns));
            others.into_iter().map(|to| NodeId(to as u32)).collect()
        };
        let preferences = (0..count).map(preference).collect();
        Self { topology, quorum, regions, links, preferences }
    }

    pub fn topology(&self) -> Topology {
        self.topology
    }

    /// Returns whether the routes change with each batch.
    pub(crate) fn rotates(&self) -> bool {
        matches!(self.topology, Topology::Rotating(_))
    }

    /// Returns the choices of relays that a leader with these healthy `followers` takes in turn.
    pub fn rankings(&self, followers: PeerSet) -> impl ExactSizeIterator<Item = Ranking> + use<> {
        (0..self.relays_per_group(followers)).map(|turn| Ranking { turn, demoted: PeerSet::EMPTY })
    }

    /// Fills `hops` with one for each recipient of a leader's frame, relays before those behind them.
    pub fn plan(&self, leader: NodeId, to: PeerSet, ranking: Ranking, hops: &mut Vec<Hop>) {
        hops.clear();
        self.split_at_leader(leader, to, ranking, &mut |to, onward| {
            hops.push(Hop { from: leader, to, onward, ..Hop::default() });
        });
        self.add_times(hops);
        for index in 0..to.len() {
            let Hop { to: from, relays, onward, arrival_ns, .. } = hops[index];
            let first = hops.len();
            self.split_at_relay(from, onward, ranking.demoted, &mut |to, onward| {
                hops.push(Hop { from, to, relays: relays.with(from), onward, arrival_ns });
            });
            self.add_times(&mut hops[first..]);
        }
    }

    /// Calls `each` with every node that a relay sends to, and the recipients behind that node.
    pub(super) fn split_at_relay(
        &self,
        relay: NodeId,
        to: PeerSet,
        demoted: PeerSet,
        each: &mut dyn FnMut(NodeId, PeerSet),
    ) {
        if self.rotates() || to.len() <= 1 {
            to.iter().for_each(|id| each(id, PeerSet::EMPTY));
        } else {
            self.split_at_leader(relay, to, Ranking { turn: 0, demoted }, each);
        }
    }

    pub(super) fn replicas(&self) -> PeerSet {
        PeerSet::first(self.regions.len())
    }

    pub(super) fn link(&self, from: NodeId, to: NodeId) -> LinkTimes {
        self.links[from.0 as usize][to.0 as usize]
    }

    fn split_at_leader(&self, sender: NodeId, to: PeerSet, ranking: Ranking, each: &mut dyn FnMut(NodeId, PeerSet)) {
        let Ranking { turn, demoted } = ranking;
        let (fan_out, turn) = match self.topology {
            Topology::Tree(fan_out) => (fan_out, 0),
            Topology::Chain => (1, 0),
            Topology::Thrifty => (self.quorum.max(2) - 1, 0),
            Topology::Rotating(fan_out) => (fan_out, turn),
            Topology::Regions => return self.split_by_region(sender, to, demoted, each),
        };
        if fan_out == 1
            && turn == 0
            && let Some(relay) = self.nearest_first(sender, to, demoted).next()
        {
            return each(relay, to.without(relay));
        }
        let relays = self.relays_per_group(to.minus(demoted));
        for first in 0..fan_out.min(to.len()) {
            let mut members = self.nearest_first(sender, to, demoted).skip(first).step_by(fan_out);
            let group: PeerSet = members.clone().collect();
            let relay = members.nth(turn % relays).expect("the index is within the group");
            each(relay, group.without(relay));
        }
    }

    fn relays_per_group(&self, healthy: PeerSet) -> usize {
        // Connections get equal shares of a full NIC, so each group has as many relays as the smallest one, or that would fall behind.
        if let Topology::Rotating(fan_out) = self.topology { (healthy.len() / fan_out).max(1) } else { 1 }
    }

    fn split_by_region(
        &self,
        sender: NodeId,
        mut to: PeerSet,
        demoted: PeerSet,
        each: &mut dyn FnMut(NodeId, PeerSet),
    ) {
        while let Some(next) = self.nearest_first(sender, to, demoted).next() {
            let region = self.regions[next.0 as usize];
            let is_remote = region != self.regions[sender.0 as usize];
            let onward =
                to.without(next).iter().filter(|id| is_remote && self.regions[id.0 as usize] == region).collect();
            each(next, onward);
            to = to.without(next).minus(onward);
        }
    }

    fn nearest_first(&self, sender: NodeId, among: PeerSet, demoted: PeerSet) -> impl Iterator<Item = NodeId> + Clone {
        let ordered = |set: PeerSet| {
            self.preferences[sender.0 as usize].iter().copied().filter(move |&id| set.contains(id)).take(set.len())
        };
        let first = among.minus(demoted);
        ordered(first).chain(ordered(among.minus(first)))
    }

    /// Adds the time of their last link to the copies of one sender, which share its NIC.
    fn add_times(&self, copies: &mut [Hop]) {
        let count = copies.len() as u64;
        for hop in copies {
            let LinkTimes { delay_ns, batch_ns } = self.link(hop.from, hop.to);
            hop.arrival_ns += delay_ns + count * batch_ns;
        }
    }
}
