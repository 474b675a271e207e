//! A client's choice among the replicas of one consensus group.

use std::time::Duration;

use quorumbench_protocols::{Nanos, NodeId, PeerSet};

/// The replicas to which a client sends its batches.
#[derive(Debug)]
pub(super) struct Route {
    /// The replicas that hold the group.
    replicas: PeerSet,
    /// Replicas whose connection has closed.
    closed: PeerSet,
    /// The presumed leader.
    pub(super) target: NodeId,
    /// The last time that `target` was named as the leader or answered.
    pub(super) trusted_at: Nanos,
    /// The last target that was silent, or knew no leader. Others may name it for a while yet.
    left: Option<NodeId>,
    /// The replica that receives the load while it answers, in a cluster without a leader.
    pub(super) home: Option<NodeId>,
    /// The replica that gets new batches for the log, if that is not the presumed leader.
    entry: Option<Entry>,
    /// The replica that last received a read which any replica may answer.
    asked_last: NodeId,
    /// The replicas with their round trips, the nearest first; empty if the client prefers none.
    by_distance: Vec<(Duration, NodeId)>,
    /// Reads that went to a nearest replica.
    near_reads: usize,
}

/// The replica through which a client's commands enter the cluster. It changes only when it is silent or closed.
#[derive(Clone, Copy, Debug)]
struct Entry {
    replica: NodeId,
    /// The time of the first batch since the replica was last heard.
    silent_since: Option<Nanos>,
    /// The same for probes, which it echoes at once.
    probed_since: Option<Nanos>,
}

impl Route {
    pub(super) fn new(replicas: PeerSet, target: NodeId, asked_last: NodeId) -> Self {
        Self {
            replicas,
            closed: PeerSet::EMPTY,
            target,
            trusted_at: Nanos::ZERO,
            left: None,
            home: None,
            entry: None,
            asked_last,
            by_distance: Vec::new(),
            near_reads: 0,
        }
    }

    /// Talks only to these replicas, and first to `leader`.
    pub(super) fn place(&mut self, replicas: PeerSet, leader: NodeId) {
        (self.replicas, self.target) = (replicas, leader);
    }

    /// Prefers near replicas, by the round trip to each.
    pub(super) fn prefer_near(&mut self, distances: &[Duration]) {
        let all = distances.iter().copied().zip((0..).map(NodeId));
        self.by_distance = all.filter(|&(_, id)| self.replicas.contains(id)).collect();
        self.by_distance.sort_unstable();
    }

    pub(super) fn has_distances(&self) -> bool {
        !self.by_distance.is_empty()
    }

    pub(super) fn enter_at(&mut self, replica: NodeId) {
        self.entry = Some(Entry { replica, silent_since: None, probed_since: None });
    }

    /// Returns whether this replica is the entry, and is presumed to forward its batches.
    pub(super) fn forwards(&self, replica: NodeId) -> bool {
        self.entry.is_some_and(|entry| entry.replica == replica) && replica != self.target
    }

    /// Notes that the entry is probed. One that has echoed no probe for `patience_ns` is left.
    pub(super) fn probe_entry(&mut self, now: Nanos, patience_ns: u64) {
        let Some(entry) = &mut self.entry else { return };
        if now >= *entry.probed_since.get_or_insert(now) + patience_ns {
            let replica = entry.replica;
            self.enter_at(self.next_replica(replica));
        }
    }

    pub(super) fn go_home(&mut self) {
        self.target = self.home.unwrap_or(self.target);
    }

    /// Returns the recipient of a new batch for the log. An entry that was silent for `patience_ns` is left.
    #[inline]
    pub(super) fn entry(&mut self, now: Nanos, patience_ns: u64) -> NodeId {
        self.leave_silent_entry(now, patience_ns);
        let Some(entry) = &mut self.entry else { return self.target };
        entry.silent_since.get_or_insert(now);
        entry.replica
    }

    /// Returns each of the nearest open replicas in turn, for a new read that any may answer.
    pub(super) fn nearest_reader(&mut self) -> NodeId {
        let closed = self.closed;
        let open = || self.by_distance.iter().filter(|(_, id)| !closed.contains(*id));
        let Some(&(least, first)) = open().next() else { return self.next_reader() };
        let count = open().take_while(|(distance, _)| *distance == least).count();
        let reader = open().nth(self.near_reads % count).map_or(first, |&(_, id)| id);
        self.near_reads += 1;
        reader
    }

    /// Returns each replica in turn, for reads that any may answer.
    /// A read that is retried also goes to the next replica.
    pub(super) fn next_reader(&mut self) -> NodeId {
        self.asked_last = self.next_replica(self.asked_last);
        self.asked_last
    }

    /// Notes that a replica has answered, or has named a leader.
    #[inline]
    pub(super) fn on_answer(&mut self, from: NodeId) {
        if let Some(entry) = self.entry.as_mut().filter(|entry| entry.replica == from) {
            (entry.silent_since, entry.probed_since) = (None, None);
        }
    }

    /// Returns whether an answer from this replica may be one that it forwards.
    #[inline]
    pub(super) fn may_forward(&self, from: NodeId) -> bool {
        self.entry.is_some() && from != self.target
    }

    /// Takes a replica for the leader.
    #[inline]
    pub(super) fn trust(&mut self, now: Nanos, leader: NodeId) {
        (self.target, self.trusted_at, self.left) = (leader, now, None);
    }

    /// Handles a refusal by `from`, which names a leader or none. Returns whether that leader is now the target.
    pub(super) fn on_redirect(&mut self, now: Nanos, from: NodeId, named: Option<NodeId>) -> bool {
        let is_credible = |leader: &NodeId| *leader == from || !self.is_closed(*leader) && self.left != Some(*leader);
        if let Some(leader) = named.filter(is_credible) {
            (self.target, self.trusted_at) = (leader, now);
            return true;
        }
        if from == self.target {
            self.left = if named.is_none() { Some(from) } else { self.left };
            (self.target, self.trusted_at) = (self.next_replica(from), now);
        }
        false
    }

    /// Presumes that the next replica leads.
    pub(super) fn leave(&mut self, now: Nanos) {
        self.left = Some(self.target);
        self.ask_next(now);
    }

    /// Turns to the next replica, and believes it if it names the present target as the leader.
    pub(super) fn ask_next(&mut self, now: Nanos) {
        (self.target, self.trusted_at) = (self.next_replica(self.target), now);
    }

    #[inline]
    pub(super) fn leave_silent_entry(&mut self, now: Nanos, patience_ns: u64) {
        if let Some(Entry { replica, silent_since: Some(since), .. }) = self.entry
            && now >= since + patience_ns
        {
            self.enter_at(self.next_replica(replica));
        }
    }

    /// Leaves replicas that are closed, if another is open. Returns whether the change is news for this group.
    pub(super) fn on_connection(&mut self, now: Nanos, peer: NodeId, up: bool) -> bool {
        if !self.replicas.contains(peer) || self.is_closed(peer) != up {
            return false;
        }
        self.closed = if up { self.closed.without(peer) } else { self.closed.with(peer) };
        if self.is_closed(self.target) {
            self.leave(now);
        }
        if let Some(entry) = self.entry.filter(|entry| self.is_closed(entry.replica)) {
            self.enter_at(self.next_replica(entry.replica));
        }
        true
    }

    pub(super) fn is_closed(&self, replica: NodeId) -> bool {
        self.closed.contains(replica)
    }

    /// Returns the replicas whose connections are open.
    pub(super) fn open(&self) -> PeerSet {
        self.replicas.minus(self.closed)
    }

    /// Returns the open replica after `id`, in a circle; `id` if there is none. Without a leader, the circle goes by distance.
    fn next_replica(&self, id: NodeId) -> NodeId {
        let open = self.open();
        if let Some(at) = self.home.and_then(|_| self.by_distance.iter().position(|&(_, each)| each == id)) {
            let (nearer, further) = self.by_distance.split_at(at + 1);
            return further.iter().chain(nearer).map(|&(_, next)| next).find(|&next| open.contains(next)).unwrap_or(id);
        }
        open.iter().find(|next| next.0 > id.0).or(open.iter().next()).unwrap_or(id)
    }
}
