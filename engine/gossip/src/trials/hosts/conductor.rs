//! The conductor of a point's trials: it has the hosts greet each other, plans each trial, and waits for its figures.
//!
//! The hosts greet each other after each trial, and every 10 s within one. An epidemic's metrics are those at the end
//! of its last round, however late the conductor hears of that.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::Point;
use quorumbench_config::text::joined;
use quorumbench_harness::cluster::{DriveError, PATIENCE};
use quorumbench_machines::remote::PointHosts;
use quorumbench_protocols::Nanos;
use quorumbench_transports::Clock;

use super::crew::Crew;
use super::family::Hosted;
use super::message::{FromHost, HostSummary, Plan, Record, ToHost};
use super::trial::{ConductedTrial, lead_ns};

/// Longest time until the conductor looks for an interruption, and for hosts that have ended.
const TICK: Duration = Duration::from_millis(10);

/// Time between two greetings within a trial. Without them, an epidemic would wait for ever for a host that is cut off.
const GREETING_INTERVAL_NS: u64 = 10_000_000_000;

pub(super) struct TrialConductor<'a, F: Hosted> {
    point: &'a Point,
    pub(super) crew: Crew<F>,
    pub(super) clock: Clock,
    interrupted: &'a AtomicBool,
    /// Time by which the hosts' clocks were ahead of this one at their last greeting.
    hosts_ahead_ns: u64,
    /// Hosts that are still greeting the others.
    greeting: usize,
}

impl<'a, F: Hosted> TrialConductor<'a, F> {
    /// Starts the hosts, and waits until they are connected.
    pub(super) fn start(point: &'a Point, interrupted: &'a AtomicBool) -> Result<Self, DriveError> {
        let clock = Clock::start();
        let crew = Crew::start(point, clock)?;
        let mut conductor = Self { point, crew, clock, interrupted, hosts_ahead_ns: 0, greeting: 0 };
        conductor.greet()?;
        Ok(conductor)
    }

    /// Runs a trial, and calls `watch` every few milliseconds. Its figures count only if all hosts still reach each other.
    pub(super) fn trial(
        &mut self,
        index: usize,
        seed: u64,
        watch: &mut dyn FnMut(),
    ) -> Result<Record<F::Observed>, DriveError> {
        let notice_ns = self.crew.machines().map_or(0, PointHosts::notice_ns);
        let start = self.clock.now() + notice_ns + lead_ns::<F>(self.point);
        self.crew.tell(ToHost::Begin(Plan {
            number: index as u64 + 1,
            first_cycle: start + self.hosts_ahead_ns,
            seed,
        }));
        let mut trial = ConductedTrial::new(self.point);
        let mut greet_at = start + GREETING_INTERVAL_NS;
        loop {
            watch();
            if let Some(order) = self.hear()?.and_then(|(host, message)| trial.hear(host, message)) {
                self.crew.tell(order);
            }
            if let Some(record) = trial.take_record() {
                return self.greet().map(|()| record);
            }
            if self.clock.now() > greet_at {
                greet_at = self.clock.now() + GREETING_INTERVAL_NS;
                self.begin_greeting();
            }
        }
    }

    /// Returns each host's measurements over all trials.
    pub(super) fn stop(&mut self) -> Result<Vec<HostSummary>, DriveError> {
        self.crew.tell(ToHost::Stop);
        let mut summaries = Vec::new();
        while summaries.len() < self.point.cluster.workers {
            if let Some((host, FromHost::Stopped(summary))) = self.hear()? {
                summaries.push((host, summary));
            }
        }
        summaries.shared_sort_by_key(|(host, _)| *host);
        Ok(summaries.into_iter().map(|(_, summary)| summary).collect())
    }

    /// Waits until all hosts have answered each other.
    fn greet(&mut self) -> Result<(), DriveError> {
        self.begin_greeting();
        while self.greeting > 0 {
            self.hear()?;
        }
        Ok(())
    }

    fn begin_greeting(&mut self) {
        if self.greeting == 0 {
            self.greeting = self.point.cluster.workers;
            self.crew.tell(ToHost::Greet);
        }
    }

    /// Waits a moment for the next message, and takes note of a greeting's end.
    fn hear(&mut self) -> Result<Option<(usize, FromHost<F>)>, DriveError> {
        if self.interrupted.load(Ordering::Relaxed) {
            return Err(DriveError::Interrupted);
        }
        let heard = self.crew.hear(TICK)?;
        if let Some((host, FromHost::Greeted { at, silent })) = &heard {
            self.end_greeting(*host, *at, silent)?;
        }
        Ok(heard)
    }

    fn end_greeting(&mut self, host: usize, at: Nanos, silent: &[u32]) -> Result<(), DriveError> {
        if !silent.is_empty() {
            let names: Vec<_> = silent.iter().map(|&other| self.crew.name(other as usize)).collect();
            let what = format!(
                "no response from {} over {} for {} s; the link is cut, or a process is stopped",
                joined(&names, "and"),
                self.point.cluster.transport,
                PATIENCE.as_secs()
            );
            return Err(DriveError::at(&self.crew.name(host))(io::Error::other(what)));
        }
        self.greeting -= 1;
        self.hosts_ahead_ns = self.hosts_ahead_ns.max(at.saturating_since(self.clock.now()));
        Ok(())
    }
}
