//! Started members after their load: whether they still serve, whether they agree on a leader, and whether the next point can have them.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use super::sharing::{self, WarmCluster};
use super::upkeep::Upkeep;
use super::{PAUSE, SystemCluster, look};
use crate::families::systems::adapter::SystemRequest;
use crate::families::systems::described::encoding::sample_value;
use crate::text::time_text;

impl SystemCluster {
    /// Fails if the members have stopped serving for good, without a fault. That is no overload, which ends with its load.
    pub(super) fn check_still_serving(&mut self) -> io::Result<()> {
        let recovery = *self.service.recovery.lock();
        let silence_ns = self.service.control.clock().now().saturating_since(recovery.succeeded_at);
        if self.members.is_none() || recovery.fault_at.is_some() || silence_ns < MIN_SILENCE_NS {
            return Ok(());
        }
        let (key, began) = (self.service.scratch.path(0), Instant::now());
        let asked = self.upkeep(&mut || true).ask(&[SystemRequest::Put(&key, &sample_value(0))]);
        asked.map(drop).map_err(|error| {
            let waited = time_text(began.elapsed().as_nanos() as f64);
            io::Error::other(format!(
                "it stopped completing commands without any fault, and a write still fails {waited} after the load has ended: {error}"
            ))
        })
    }

    /// Waits for a while until all deposed leaders have stepped down. A driver may stay connected to one, and would read the writes
    /// that it is about to discard.
    pub(super) fn await_single_leader(&mut self) -> io::Result<()> {
        if self.service.settings.drivers.is_empty() {
            return Ok(());
        }
        let (began, since) = (Instant::now(), self.service.control.clock().now());
        while began.elapsed() < STEP_DOWN_PATIENCE {
            let board = self.service.board.lock();
            let is_up = |id: &usize| self.members.as_ref().is_some_and(|members| members.is_up(*id));
            let members = || (0..board.members.len()).filter(is_up).map(|id| &board.members[id]);
            if members().all(|member| member.ended_question_at >= since)
                && members().filter(|member| member.status.leads).count() <= 1
            {
                break;
            }
            drop(board);
            look(&mut self.members, &mut || true)?;
            thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Leaves the members to the next point, once they have worked off this one's requests. If that takes longer than a start, it
    /// does not.
    pub(super) fn share_members(&mut self) {
        let Self { service, members, network, trial, .. } = self;
        let began = Instant::now();
        let patience = trial.start_time + trial.warm_up.reached_after + MIN_BACKLOG_PATIENCE;
        let look = &mut || look(members, &mut || began.elapsed() < patience);
        let mut upkeep = Upkeep::new(service, network, look);
        let key = service.scratch.path(0);
        loop {
            let sent_at = Instant::now();
            if upkeep.ask(&[SystemRequest::Put(&key, &sample_value(0))]).is_err() {
                return;
            }
            if sent_at.elapsed() < 4 * trial.warm_up.latency + PAUSE {
                break;
            }
        }
        drop(upkeep);
        if let Some(members) = members.take() {
            let written_bytes = self.written_bytes + service.guard.settled_bytes();
            let curve = service.point.curve_id();
            sharing::keep(WarmCluster { curve, members, run: self.run, warm_up: self.warm_up, written_bytes });
        }
    }
}

/// The time without a success after which the members are tested.
const MIN_SILENCE_NS: u64 = 500_000_000;
const STEP_DOWN_PATIENCE: Duration = Duration::from_secs(60);
const MIN_BACKLOG_PATIENCE: Duration = Duration::from_secs(5);
