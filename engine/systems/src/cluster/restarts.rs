//! The check of a recovery: whether a member that the run has restarted has all writes, and whether they outlast a restart of all.
//!
//! It follows the measured part, and ends at the first loss. Until the last step, at most one member is down at a time.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::spec::Durability;
use quorumbench_harness::cluster::reports::system::{ReadBack, RecordedOperation, RecoveryStep};

use super::read_back::{outdated, written_keys};
use super::upkeep::{KeyRequest, MAX_FOLLOWER_LAG};
use super::{PAUSE, SystemCluster};
use crate::adapter::SystemRequest;
use crate::check::examine;

impl SystemCluster {
    /// Replaces the last reads by those after each step.
    pub(super) fn check_recovery(
        &mut self,
        history: &mut Vec<RecordedOperation>,
        found: &mut ReadBack,
    ) -> io::Result<()> {
        let point = &self.service.point;
        let has_durability = point.storage.durability != Durability::None;
        // Further faults would add to the losses that such a system is known to have.
        let is_unsafe = self.trial.is_unreplicated || self.trial.is_unsynced;
        let Some(restarted) = self.restarted.filter(|_| point.checks_recovery && !is_unsafe) else { return Ok(()) };
        // A system that serves stale reads after an election would seem to lose writes in the next one.
        let has_stale_reads = !examine(&*history, found.reads()).stale_reads.is_empty();
        if has_stale_reads || has_loss(history, found) {
            return Ok(());
        }
        self.members_down().into_iter().try_for_each(|id| self.start_member(id))?;
        self.await_caught_up()?;
        let step = RecoveryStep::RestartedMember(restarted);
        if !self.has_one_leader() {
            // Without a leader, each member serves.
            let reads = self.read_after_lag(restarted, history, |key| SystemRequest::Get(key));
            found.add(
                step,
                reads.map_err(|error| io::Error::other(format!("member {restarted} serves no read: {error}")))?,
            );
        } else if let Some(reads) = self.read_own_state(restarted, history) {
            found.add(step, reads);
        } else {
            self.let_lead(restarted, history, found)?;
        }
        if has_loss(history, found) || !has_durability || self.faults.len() == 1 {
            return Ok(());
        }
        (0..self.faults.len()).for_each(|id| self.set_paused(id, true));
        (0..self.faults.len()).for_each(|id| self.kill_member(id));
        self.service.board.lock().forget_terms();
        (0..self.faults.len()).try_for_each(|id| self.start_member(id))?;
        let read = self.wait_until(&Self::serves, &mut || true).and_then(|()| self.read_at_leader(history));
        let reads = read.map_err(|error| io::Error::other(format!("after a restart of all members, {error}")))?;
        found.add(RecoveryStep::AllRestarted, reads);
        Ok(())
    }

    /// Returns the reads of a member's own state, once that has all writes. That saves failovers, but accuses nobody: a follower may lag.
    fn read_own_state(&mut self, member: usize, history: &[RecordedOperation]) -> Option<Vec<RecordedOperation>> {
        if !self.service.info.has_own_state_reads || self.service.board.lock().is_routed {
            return None;
        }
        let reads = self.read_after_lag(member, history, |key| SystemRequest::StaleGet(key)).ok()?;
        outdated(history, &reads).is_empty().then_some(reads)
    }

    /// Reads all keys at one member, again and again until it has all writes or has had the time to get them.
    fn read_after_lag(
        &mut self,
        member: usize,
        history: &[RecordedOperation],
        request: KeyRequest,
    ) -> io::Result<Vec<RecordedOperation>> {
        let (began, goes_on) = (Instant::now(), &mut || true);
        let mut upkeep = self.upkeep(goes_on).at(member);
        loop {
            let reads = upkeep.read(&written_keys(history), request)?;
            if outdated(history, &reads).is_empty() || began.elapsed() > MAX_FOLLOWER_LAG {
                return Ok(reads);
            }
            thread::sleep(LAG_PAUSE);
        }
    }

    /// Restarts one leader after another until this member leads. An election may never choose it, so each of those leaders also misses
    /// some writes, and is read if it leads again.
    fn let_lead(
        &mut self,
        member: usize,
        history: &mut Vec<RecordedOperation>,
        found: &mut ReadBack,
    ) -> io::Result<()> {
        let has_leader = |cluster: &Self| Ok(cluster.service.board.lock().leader.is_some());
        let mut restarted = vec![member];
        loop {
            self.wait_until(&has_leader, &mut || true)?;
            let Some(leader) = self.service.board.lock().leader else { continue };
            if restarted.contains(&leader) {
                found.add(RecoveryStep::RestartedMember(leader), self.read_at_leader(history)?);
            }
            if leader == member || has_loss(history, found) || restarted.len() > self.faults.len() + 1 {
                return Ok(());
            }
            self.kill_member(leader);
            let written = self.wait_until(&has_leader, &mut || true).and_then(|()| self.write_new_keys(history));
            self.start_member(leader)?;
            self.await_caught_up()?;
            // A system need not fail over, or take writes while a member is down.
            if written.is_err() {
                return Ok(());
            }
            restarted.push(leader);
        }
    }

    /// Writes keys that the load does not have, so that no lost write is overwritten.
    fn write_new_keys(&mut self, history: &mut Vec<RecordedOperation>) -> io::Result<()> {
        let after_history = history.iter().map(|operation| operation.key + 1).max().unwrap_or(0);
        let first = after_history.max(self.service.point.load.keys.count());
        history.extend(self.upkeep(&mut || true).insert((first..first + MISSED_WRITES).collect())?);
        Ok(())
    }

    /// Waits until all members serve, and for a while until they have applied what the leader had by then.
    fn await_caught_up(&mut self) -> io::Result<()> {
        self.wait_until(&Self::serves, &mut || true)?;
        let applied =
            || self.service.board.lock().members.iter().map(|member| member.status.applied).collect::<Vec<_>>();
        let (began, goal) = (Instant::now(), applied().into_iter().max());
        while applied().into_iter().min() < goal && began.elapsed() < MAX_FOLLOWER_LAG {
            self.service.hurry();
            thread::sleep(PAUSE);
        }
        Ok(())
    }
}

fn has_loss(history: &[RecordedOperation], found: &ReadBack) -> bool {
    !outdated(history, found.reads()).is_empty()
}

const MISSED_WRITES: u64 = 32;
const LAG_PAUSE: Duration = Duration::from_millis(200);
