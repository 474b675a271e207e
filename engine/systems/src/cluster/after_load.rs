//! A cluster after its load: whether its members still serve, and whether the next point can have them.

use std::io;
use std::time::{Duration, Instant};

use quorumbench_config::text::time_text;

use super::sharing::{self, WarmCluster};
use super::upkeep::Upkeep;
use super::{PAUSE, SystemCluster, look};
use crate::adapter::SystemRequest;

impl SystemCluster {
    /// Fails if the members have stopped serving for good, without a fault. That is no overload, which ends with its load.
    pub(super) fn check_still_serving(&mut self) -> io::Result<()> {
        let recovery = *self.service.recovery.lock();
        let silence_ns = self.service.control.clock().now().saturating_since(recovery.succeeded_at);
        if self.members.is_none() || recovery.fault_at.is_some() || silence_ns < MIN_SILENCE_NS {
            return Ok(());
        }
        let (key, began) = (self.service.scratch.path(0), Instant::now());
        let value = self.service.new_value();
        let asked = self.upkeep(&mut || true).ask(&[SystemRequest::Put(&key, &value)]);
        asked.map(drop).map_err(|error| {
            let waited = time_text(began.elapsed().as_nanos() as f64);
            io::Error::other(format!(
                "it stopped completing commands without any fault, and a write still fails {waited} after the load has ended: {error}"
            ))
        })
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
            if upkeep.ask(&[SystemRequest::Put(&key, &service.new_value())]).is_err() {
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

/// The time without a success after which the members are tested.
const MIN_SILENCE_NS: u64 = 500_000_000;
const MIN_BACKLOG_PATIENCE: Duration = Duration::from_secs(5);
