//! A node's member list, and the updates that it still has to pass on (section 4.1).

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::message::{Status, Update};
use crate::wire::NodeId;

/// The member list. A member without an entry is alive in its first incarnation.
#[derive(Clone, Debug, Default)]
pub(super) struct Members {
    entries: BTreeMap<NodeId, (Update, Priority)>,
    /// Members whose entries are still being passed on, the most urgent first.
    pending: BTreeMap<Priority, NodeId>,
    changes: u32,
    dead: usize,
}

/// Order of updates that compete for a message: the least often sent first, and of these the newest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    sent: u32,
    change: Reverse<u32>,
}

impl Members {
    /// Replaces a member's entry, and passes the new one on instead of the old.
    pub(super) fn set(&mut self, update: Update) {
        self.changes = self.changes.wrapping_add(1);
        let priority = Priority { sent: 0, change: Reverse(self.changes) };
        if let Some((old, priority)) = self.entries.insert(update.member, (update, priority)) {
            self.pending.remove(&priority);
            self.dead -= usize::from(old.status == Status::Dead);
        }
        self.pending.insert(priority, update.member);
        self.dead += usize::from(update.status == Status::Dead);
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

    pub(super) fn entry(&self, member: NodeId) -> Update {
        let first = Update { member, status: Status::Alive, incarnation: 0 };
        self.entries.get(&member).map_or(first, |&(update, _)| update)
    }

    /// Number of dead members.
    pub(super) fn dead(&self) -> usize {
        self.dead
    }
}
