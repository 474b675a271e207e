//! A node's member list, and the updates that it still has to pass on (section 4.1).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::message::{Status, Update};
use crate::wire::NodeId;

/// The member list. A founder without an entry is alive in its first incarnation; any other node without one is unknown.
#[derive(Clone, Debug)]
pub(super) struct Members {
    founders: u32,
    entries: BTreeMap<NodeId, (Update, Priority)>,
    /// Members whose entries are still being passed on, the most urgent first.
    pending: BTreeMap<Priority, NodeId>,
    changes: u32,
    /// Number of members that are known, and not dead.
    living: usize,
}

/// Order of updates that compete for a message: the least often sent first, and of these the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    sent: u32,
    change: Reverse<u32>,
}

impl Members {
    pub(super) fn new(founders: u32) -> Self {
        Self { founders, entries: BTreeMap::new(), pending: BTreeMap::new(), changes: 0, living: founders as usize }
    }

    /// Replaces a member's entry, and passes the new one on instead of the old.
    pub(super) fn set(&mut self, update: Update) {
        self.living += usize::from(update.status != Status::Dead);
        self.living -= usize::from(self.entry(update.member).status != Status::Dead);
        self.changes = self.changes.wrapping_add(1);
        let priority = Priority { sent: 0, change: Reverse(self.changes) };
        if let Some((_, priority)) = self.entries.insert(update.member, (update, priority)) {
            self.pending.remove(&priority);
        }
        self.pending.insert(priority, update.member);
    }

    /// Takes up to `room` updates for a message. Each is taken `transmissions` times in all.
    pub(super) fn piggyback(&mut self, room: usize, transmissions: u32) -> Vec<Update> {
        let chosen: Vec<_> = std::iter::from_fn(|| self.pending.pop_first()).take(room).collect();
        let count = |(_, member)| {
            let (update, priority) = self.entries.get_mut(&member).expect("a pending member has an entry");
            priority.sent += 1;
            if priority.sent < transmissions {
                self.pending.insert(*priority, member);
            }
            *update
        };
        chosen.into_iter().map(count).collect()
    }

    /// Returns a member's entry; an unknown node counts as dead.
    pub(super) fn entry(&self, member: NodeId) -> Update {
        self.known(member).unwrap_or(Update { member, status: Status::Dead, incarnation: 0 })
    }

    pub(super) fn known(&self, member: NodeId) -> Option<Update> {
        let first = (member.0 < self.founders).then_some(Update { member, status: Status::Alive, incarnation: 0 });
        self.entries.get(&member).map(|&(update, _)| update).or(first)
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    pub(super) fn living(&self) -> usize {
        self.living
    }
}
