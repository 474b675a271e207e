//! Coalesced heartbeats: one frame to each peer for all consensus groups, as in `CockroachDB`.
//!
//! Groups share a connection, so one group's heartbeats may wait behind the batches of the others for longer than an election
//! timeout. Therefore each replica tells each peer in which groups it leads or follows that peer. Until the next such frame, any
//! frame of that peer is a heartbeat in these groups. A queue then delays the news of a resignation, but causes no election.
//!
//! The response to a new leadership waits in the same queue. So each frame echoes the version of the last one that its sender
//! got, and a peer is taken to agree until it has seen the change.
//!
//! The frame also lists the replicas that its sender hears, which tells a queue from a broken link.

use bytes::Bytes;
use quorumbench_protocols::{Config, Frame, Head, Leadership, Nanos, NodeId, Payload, PeerSet, Recipients, Transmit};

/// The coalesced heartbeats of one replica.
#[derive(Debug)]
pub(super) struct Heartbeats {
    id: NodeId,
    interval_ns: u64,
    /// The silence after which a peer is no longer listed as heard.
    silence_ns: u64,
    send_at: Nanos,
    /// This replica's leadership in each group, by the group's number.
    own: Vec<Leadership>,
    /// The peers that were ever in one of these, or have sent a frame. They keep getting frames, in case the one that ends a
    /// leadership is lost.
    recipients: PeerSet,
    /// The recipients that have not heard of a change yet.
    outdated: PeerSet,
    /// The number of changes of leadership, and its value after each group's last change.
    version: u64,
    changed_in: Vec<u64>,
    peers: Vec<Peer>,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    /// The body of its last frame: [`LEADS`], [`FOLLOWS`] or [`UNRELATED`] for each group.
    roles: Bytes,
    /// The replicas that it heard when it sent that frame.
    hears: PeerSet,
    /// The version of that frame, and the last version of this replica's frames that the peer had received.
    version: u64,
    echoed_version: u64,
    /// The time from which its next frame counts as a heartbeat.
    count_at: Nanos,
}

impl Heartbeats {
    /// Creates heartbeats that go to leaders and followers, or to all replicas if it `tells_all`.
    pub(super) fn new(config: &Config, groups: usize, tells_all: bool) -> Self {
        let outdated = if tells_all { (config.voters | config.observers).without(config.id) } else { PeerSet::EMPTY };
        Self {
            id: config.id,
            interval_ns: config.heartbeat.0,
            silence_ns: config.election_timeout.0 / 2,
            send_at: Nanos::NEVER,
            own: vec![Leadership::None; groups],
            version: 0,
            changed_in: vec![0; groups],
            recipients: PeerSet::EMPTY,
            outdated,
            peers: vec![Peer::default(); PeerSet::CAPACITY],
        }
    }

    /// Notes a group's leadership after its turn.
    #[inline]
    pub(super) fn update(&mut self, group: usize, leadership: Leadership) {
        if self.own[group] != leadership {
            self.outdated = self.outdated | self.own[group].peers() | leadership.peers();
            self.own[group] = leadership;
            self.version += 1;
            self.changed_in[group] = self.version;
        }
    }

    /// Takes a coalesced heartbeat.
    pub(super) fn receive(&mut self, frame: &Frame) {
        if let Some(peer) = self.peers.get_mut(frame.head.from.0 as usize) {
            // A copy, since a handle would keep the whole receive buffer.
            peer.roles = frame.body.pieces().iter().flatten().copied().take(self.own.len()).collect();
            let [hears, version, echoed_version, ..] = frame.head.words;
            (peer.hears, peer.version, peer.echoed_version) = (PeerSet::from_bits(hears), version, echoed_version);
            // After a restart of this replica, the peer may still rely on what it was told before.
            self.outdated = self.outdated | PeerSet::EMPTY.with(frame.head.from).minus(self.recipients);
        }
    }

    /// Returns whether a frame of this node counts as a heartbeat now. One in each interval does.
    #[inline]
    pub(super) fn counts(&mut self, now: Nanos, from: NodeId) -> bool {
        let Some(peer) = self.peers.get_mut(from.0 as usize).filter(|peer| now >= peer.count_at) else { return false };
        peer.count_at = now.later(self.interval_ns / 2);
        true
    }

    /// Returns the groups in which one of this replica and the peer leads, and the other follows it.
    pub(super) fn shared_with(&self, peer: NodeId) -> impl Iterator<Item = usize> {
        let Peer { roles, hears, echoed_version, .. } = &self.peers[peer.0 as usize];
        (0..roles.len()).filter(move |&group| match (role(self.own[group], peer), roles[group]) {
            (LEADS, FOLLOWS) | (FOLLOWS, LEADS) => true,
            (UNRELATED, _) => false,
            _ => *echoed_version < self.changed_in[group] && hears.contains(self.id),
        })
    }

    /// Returns the replicas that a peer hears.
    pub(super) fn heard_by(&self, peer: NodeId) -> PeerSet {
        self.peers[peer.0 as usize].hears
    }

    /// Forgets what a peer has said, because it may have restarted.
    pub(super) fn forget(&mut self, peer: NodeId) {
        if let Some(peer) = self.peers.get_mut(peer.0 as usize) {
            *peer = Peer { count_at: peer.count_at, ..Peer::default() };
        }
    }

    /// Adds the frames that are due. They go before the turn's other frames, which may fill the queue.
    #[inline]
    pub(super) fn send(&mut self, now: Nanos, transmits: &mut Vec<Transmit>) {
        if self.outdated.is_empty() && now < self.send_at {
            return;
        }
        let mut due = std::mem::take(&mut self.outdated);
        self.recipients = self.recipients | due;
        if now >= self.send_at || self.send_at == Nanos::NEVER {
            self.send_at = now.later(self.interval_ns);
            due = self.recipients;
        }
        let is_heard = |id: &NodeId| now < self.peers[id.0 as usize].count_at.later(self.silence_ns);
        let hears = self.recipients.iter().filter(is_heard).collect();
        transmits.splice(..0, due.iter().map(|peer| self.frame_for(peer, hears)));
    }

    pub(super) fn deadline(&self) -> Nanos {
        self.send_at
    }

    fn frame_for(&self, peer: NodeId, hears: PeerSet) -> Transmit {
        let body = Payload::from(self.own.iter().map(|&own| role(own, peer)).collect::<Bytes>());
        let words = [hears.bits(), self.version, self.peers[peer.0 as usize].version, 0, 0, 0];
        let head = Head { kind: KIND, from: self.id, body_len: body.len() as u32, words, ..Head::default() };
        Transmit { to: Recipients::One(peer), head, body }
    }
}

/// Returns whether a frame is a coalesced heartbeat.
#[inline]
pub fn is_heartbeat(head: &Head) -> bool {
    head.kind == KIND
}

/// Returns what a replica with this leadership is to a peer.
fn role(leadership: Leadership, peer: NodeId) -> u8 {
    match leadership {
        Leadership::Leads(followers) if followers.contains(peer) => LEADS,
        Leadership::Follows(leader) if leader == peer => FOLLOWS,
        _ => UNRELATED,
    }
}

const KIND: u8 = Head::FIRST_FOREIGN_KIND + 0x30;
const UNRELATED: u8 = 0;
const LEADS: u8 = 1;
const FOLLOWS: u8 = 2;

#[cfg(test)]
mod tests {
    use super::*;

    fn replica(id: u32) -> Heartbeats {
        Heartbeats::new(&Config::new(NodeId(id), 3), 2, false)
    }

    /// Delivers the frames that are due, and returns the groups in which the sender's frames then are heartbeats.
    fn deliver(now: Nanos, from: &mut Heartbeats, to: &mut Heartbeats) -> Vec<usize> {
        let mut transmits = Vec::new();
        from.send(now, &mut transmits);
        for Transmit { head, body, .. } in transmits {
            to.receive(&Frame { head, body });
            to.counts(now, from.id);
        }
        to.shared_with(from.id).collect()
    }

    /// Returns a leader of group 0 and its follower, which have heard each other.
    fn pair(now: Nanos) -> (Heartbeats, Heartbeats) {
        let (mut leader, mut follower) = (replica(0), replica(1));
        follower.update(0, Leadership::Follows(leader.id));
        leader.update(0, Leadership::Leads(PeerSet::EMPTY.with(follower.id)));
        deliver(now, &mut follower, &mut leader);
        assert_eq!(deliver(now, &mut leader, &mut follower), [0]);
        (leader, follower)
    }

    #[test]
    fn a_peer_is_taken_to_agree_until_it_has_seen_a_change() {
        let (mut leader, mut follower) = pair(Nanos(1));
        follower.update(1, Leadership::Follows(leader.id));
        assert_eq!(deliver(leader.deadline(), &mut leader, &mut follower), [0, 1]);
        deliver(leader.deadline(), &mut follower, &mut leader);
        assert_eq!(deliver(leader.deadline(), &mut leader, &mut follower), [0]);
    }

    #[test]
    fn a_restarted_leader_that_hears_nobody_withdraws_its_leadership() {
        let (_, mut follower) = pair(Nanos(1));
        let mut restarted = Heartbeats::new(&Config::new(NodeId(0), 2), 2, true);
        // Near time zero, a new replica would list all peers as heard.
        let now = follower.deadline().later(restarted.silence_ns);
        assert!(deliver(now, &mut restarted, &mut follower).is_empty());
    }

    #[test]
    fn a_restarted_leader_withdraws_its_leadership() {
        let (_, mut follower) = pair(Nanos(1));
        let (mut restarted, now) = (replica(0), follower.deadline());
        deliver(now, &mut follower, &mut restarted);
        assert!(deliver(now, &mut restarted, &mut follower).is_empty());
    }
}
