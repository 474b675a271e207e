//! Batching at the leader: the requests that wait for the window share a slot, as in etcd and hashicorp/raft.
//!
//! A large window never makes requests wait, so each would get a slot, and the slots would queue for the NIC or the disk. A slot
//! that is not full therefore keeps a distance from the last one. That distance grows with the commit time, and so with the queue.
//!
//! Clients send each command as a request of its own, even in a closed loop or under overload.

use std::collections::VecDeque;
use std::time::Duration;

use quorumbench_protocols::{Nanos, Payload};

use crate::load::batch::BatchHead;
use crate::load::bundle;

/// The limits of a slot, and the state of the next one.
#[derive(Clone, Debug)]
pub struct LeaderBatching {
    max_commands: u64,
    max_bytes: usize,
    linger_ns: u64,
    /// The time at which the last slot was taken.
    taken_at: Nanos,
    next: NextSlot,
}

/// The first waiting batches, as far as they were found to fit into one slot.
#[derive(Clone, Debug, Default)]
struct NextSlot {
    batches: usize,
    commands: u64,
    bytes: usize,
    /// The start of its linger: the time at which the window had room for the slot, so that the clients of the last commit can
    /// join it.
    lingers_from: Option<Nanos>,
    /// The end of its wait for more.
    due_at: Option<Nanos>,
}

impl LeaderBatching {
    /// The slots that are not full, of which a leader starts so many in the time of a commit. Their distance adds about a
    /// hundredth to that time.
    pub const PARTIAL_SLOTS: usize = 64;

    pub fn new(max_commands: usize, max_bytes: usize, linger: Duration) -> Self {
        let linger_ns = linger.as_nanos() as u64;
        Self {
            max_commands: max_commands as u64,
            max_bytes,
            linger_ns,
            taken_at: Nanos::ZERO,
            next: NextSlot::default(),
        }
    }

    /// Returns the number of `waiting` batches that go into the next slot; `None` while it lingers. Call it only if batches wait
    /// and the window has room, and then remove them.
    pub(super) fn take_slot(&mut self, now: Nanos, waiting: &VecDeque<Payload>, commit_ns: u64) -> Option<usize> {
        let next = &mut self.next;
        for batch in waiting.range(next.batches..) {
            let commands = next.commands + BatchHead::read(batch).map_or(0, |head| u64::from(head.commands));
            let bytes = next.bytes + bundle::LENGTH_BYTES + batch.len();
            if next.batches > 0 && (commands > self.max_commands || BatchHead::BYTES + bytes > self.max_bytes) {
                break;
            }
            *next = NextSlot { batches: next.batches + 1, commands, bytes, ..*next };
        }
        // The slot is also full if another command of the mean size would not fit.
        let has_room = BatchHead::BYTES + next.bytes + next.bytes / next.commands.max(1) as usize <= self.max_bytes;
        let is_full = next.batches < waiting.len() || next.commands >= self.max_commands || !has_room;
        let lingered_at = *next.lingers_from.get_or_insert(now) + self.linger_ns;
        let due_at = lingered_at.max(self.taken_at + commit_ns / Self::PARTIAL_SLOTS as u64);
        if is_full || now >= due_at {
            self.taken_at = now;
            return Some(std::mem::take(next).batches);
        }
        next.due_at = Some(due_at);
        None
    }

    /// Forgets the next slot, whose batches are redirected.
    pub(super) fn on_deposed(&mut self) {
        self.next = NextSlot::default();
    }

    /// The time until which the next slot lingers, if it does.
    pub(super) fn due_at(&self) -> Option<Nanos> {
        self.next.due_at
    }
}
