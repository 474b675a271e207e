//! The replica through which a client's commands enter the cluster, whether it leads or not.

use quorumbench_protocols::{Nanos, NodeId};

/// A client's entry. It changes only when it is silent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    replica: NodeId,
    /// The time of the first batch since the replica was last heard.
    silent_since: Option<Nanos>,
}

impl Entry {
    pub(super) fn new(replica: NodeId) -> Self {
        Self { replica, silent_since: None }
    }

    /// Returns the recipient of a new batch: the next of `replicas` if the entry was silent for `patience_ns`.
    pub(super) fn recipient(&mut self, now: Nanos, patience_ns: u64, replicas: usize) -> NodeId {
        self.leave_if_silent(now, patience_ns, replicas);
        self.silent_since.get_or_insert(now);
        self.replica
    }

    pub(super) fn leave_if_silent(&mut self, now: Nanos, patience_ns: u64, replicas: usize) {
        if self.silent_since.is_some_and(|since| now >= since + patience_ns) {
            *self = Self::new(NodeId((self.replica.0 + 1) % replicas as u32));
        }
    }

    pub(super) fn on_answer(&mut self, from: NodeId) {
        if from == self.replica {
            self.silent_since = None;
        }
    }
}
