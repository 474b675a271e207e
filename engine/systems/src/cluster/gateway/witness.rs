//! The reads that `--check` adds around a failover, where replicated stores have their bugs.
//!
//! - A new leader may lack the last acknowledged writes, for a moment or for good. Their keys are read there at once, and none of them
//!   is overwritten before that.
//! - A deposed leader may go on serving reads. The first writes of its successor are read at all other members.
//!
//! The reads have links of their own, so that they wait behind no write.

use std::collections::VecDeque;
use std::io;

use quorumbench_harness::cluster::reports::system::RecordedOperation;
use quorumbench_protocols::Nanos;
use rustc_hash::FxHashSet;

use super::{Access, Gateway, OpenRequest, RequestPurpose};

#[derive(Default)]
pub(super) struct Witness {
    /// The keys of the client's last acknowledged writes, the oldest first.
    recent: VecDeque<u64>,
    /// The keys that were recent at a fault or an election, and have not been read since.
    unread: FxHashSet<u64>,
    fault_at: Option<Nanos>,
    elections: u64,
    /// The time at which the last of those was noticed.
    noticed_at: Nanos,
    /// True until a write succeeds that was sent after it. A driver may find the new leader before any status shows it.
    awaits_write: bool,
    /// The number of writes that are still to be read at the other members.
    writes_left: usize,
}

impl Witness {
    pub(super) fn new(elections: u64) -> Self {
        Self { elections, ..Self::default() }
    }
}

impl Gateway {
    /// Marks the recent keys as unread after a fault or an election, and reads them at a new leader.
    pub(super) fn watch_for_failover(&mut self) -> io::Result<()> {
        let Some(witness) = &mut self.witness else { return Ok(()) };
        let fault_at = self.service.recovery.lock().fault_at;
        let (leader, elections) = self.service.entry();
        let is_election = std::mem::replace(&mut witness.elections, elections) != elections;
        if std::mem::replace(&mut witness.fault_at, fault_at) != fault_at || is_election {
            witness.unread.extend(&witness.recent);
            (witness.noticed_at, witness.awaits_write) = (self.now, true);
        }
        if !is_election {
            return Ok(());
        }
        witness.writes_left = WITNESSED_WRITES;
        leader.map_or(Ok(()), |leader| self.read_unread(leader))
    }

    /// Returns whether a key must be read before it is written again.
    pub(super) fn is_unread(&self, key: u64) -> bool {
        self.witness.as_ref().is_some_and(|witness| witness.unread.contains(&key))
    }

    /// Notes an acknowledged write.
    pub(super) fn witness_write(&mut self, write: RecordedOperation) -> io::Result<()> {
        let Some(witness) = &mut self.witness else { return Ok(()) };
        if witness.recent.len() == MAX_RECENT_WRITES {
            witness.recent.pop_front();
        }
        witness.recent.push_back(write.key);
        // A database's follower may serve its own state to any read, which is why its clients ask only the primary.
        let may_ask_others = !self.service.info.needs_leader;
        let is_witnessed = witness.writes_left > 0 && may_ask_others;
        witness.writes_left -= usize::from(is_witnessed);
        let member = write.member as usize;
        if witness.awaits_write && write.sent_ns < witness.noticed_at.0 {
            witness.unread.insert(write.key);
        } else if std::mem::take(&mut witness.awaits_write) {
            self.read_unread(member)?;
        }
        let mut others = (0..self.service.addresses.len()).filter(|&other| is_witnessed && other != member);
        others.try_for_each(|other| self.read_at(other, write.key))
    }

    /// Notes a read that has succeeded, and sends the write that has waited for it.
    pub(super) fn witness_read(&mut self, index: usize, read: OpenRequest) -> io::Result<()> {
        if let Some(witness) = self.witness.as_mut().filter(|witness| read.sent_at >= witness.noticed_at) {
            witness.unread.remove(&read.key);
        }
        let Some(write) = read.then else { return Ok(()) };
        self.look();
        self.take(index, &write.0, &write.1)
    }

    fn read_unread(&mut self, member: usize) -> io::Result<()> {
        let keys: Vec<u64> = self.witness.iter().flat_map(|witness| &witness.unread).copied().collect();
        keys.into_iter().try_for_each(|key| self.read_at(member, key))
    }

    fn read_at(&mut self, member: usize, key: u64) -> io::Result<()> {
        let index = self.service.addresses.len() + member;
        // The read must be recorded as later than the write that has caused it.
        self.look();
        if self.links[index].is_up { self.request(index, RequestPurpose::Own, key, Access::Get) } else { Ok(()) }
    }
}

const MAX_RECENT_WRITES: usize = 32;
const WITNESSED_WRITES: usize = 8;
