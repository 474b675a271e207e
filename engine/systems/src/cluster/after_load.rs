//! A cluster after its load: whether its members still serve, whether they agree on a leader, and whether the next point can have them.

use std::io;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::text::time_text;

use super::service::Service;
use super::sharing::{self, WarmCluster};
use super::upkeep::Upkeep;
use super::{PAUSE, SystemCluster, look};
use crate::adapter::SystemRequest;
use crate::described::encoding::sample_value;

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

    /// Waits until the cluster can be asked for what it has kept of the load.
    pub(super) fn upkeep_after_load(&mut self) -> io::Result<Upkeep<'_>> {
        if self.members.is_none() {
            // A driver that has ended must still remove the keys.
            self.start_drivers(&mut || true)?;
        }
        self.await_single_leader()?;
        let Self { service, drivers, members, network, served_at, .. } = self;
        Ok(Upkeep::new(service, network, || {
            look(members, drivers, &mut || true)?;
            if members.is_none() { check_serving(service, served_at) } else { Ok(()) }
        }))
    }

    /// Waits for a while until all deposed leaders have stepped down. A driver may stay connected to one, and would read the writes
    /// that it is about to discard.
    ///
    /// The wait lasts up to a minute. If a deposed leader is still there, this fails for a running cluster. With
    /// started members it does not, so the driver may read from that leader, and hide lost writes.
    fn await_single_leader(&mut self) -> io::Result<()> {
        let has_driver = !self.service.settings.drivers.is_empty();
        if !has_driver && self.service.database().is_none() {
            return Ok(());
        }
        let began = *self.awaits_step_down_since.get_or_insert_with(Instant::now);
        let since = self.service.control.clock().now();
        while began.elapsed() < STEP_DOWN_PATIENCE {
            let board = self.service.board.lock();
            let is_up = |id: &usize| self.members.as_ref().is_none_or(|members| members.is_up(*id));
            let members = || (0..board.members.len()).filter(is_up).map(|id| &board.members[id]);
            // Several endpoints of a running cluster may reach the same leader.
            let has_deposed_leader = match self.members {
                // The run's own client knows the newest leader, unless one address hides it.
                _ if !has_driver => board.promotions.is_in_doubt(self.service.control.clock().now()),
                Some(_) => members().filter(|member| member.status.leads).count() > 1,
                None => board.deposed_leader().is_some(),
            };
            if !has_deposed_leader
                && members().all(|member| member.ended_question_at >= since || member.is_passed_over())
            {
                break;
            }
            drop(board);
            self.look(&mut || true)?;
            thread::sleep(PAUSE);
        }
        match self.service.board.lock().deposed_leader() {
            Some(endpoint) if self.members.is_none() && has_driver => Err(io::Error::other(format!(
                "{} still leads beside its successor",
                self.service.addresses[endpoint].name
            ))),
            _ => Ok(()),
        }
    }

    /// Leaves the members to the next point, once they have worked off this one's requests. If that takes longer than a start, it
    /// does not.
    pub(super) fn share_members(&mut self) {
        let Self { service, drivers, members, network, trial, .. } = self;
        let began = Instant::now();
        let patience = trial.start_time + trial.warm_up.reached_after + MIN_BACKLOG_PATIENCE;
        let look = &mut || look(members, drivers, &mut || began.elapsed() < patience);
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
            sharing::keep(WarmCluster {
                curve,
                driver_connections: self.service.point.driver_connections,
                drivers: drivers.take(),
                members,
                run: self.run,
                warm_up: self.warm_up,
                written_bytes,
            });
        }
    }
}

/// Fails once no member has served for a long time. Reading back and cleaning up share that wait.
fn check_serving(service: &Service, served_at: &mut Option<Instant>) -> io::Result<()> {
    let board = service.board.lock();
    // A router needs no endpoint.
    if board.is_routed || board.serving().next().is_some() {
        *served_at = None;
    }
    if served_at.get_or_insert_with(Instant::now).elapsed() > LEADERLESS_PATIENCE {
        return Err(io::Error::other("no member is the leader"));
    }
    Ok(())
}

/// The time without a success after which the members are tested.
const MIN_SILENCE_NS: u64 = 500_000_000;
/// The longest wait, after the load, for a user's cluster in which no member serves.
const LEADERLESS_PATIENCE: Duration = Duration::from_secs(15);
const STEP_DOWN_PATIENCE: Duration = Duration::from_secs(60);
const MIN_BACKLOG_PATIENCE: Duration = Duration::from_secs(5);
