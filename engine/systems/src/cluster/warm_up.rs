//! Brings started members up to their speed, in a closed loop on keys that the load never meets.
//!
//! A JVM can keep one speed for thousands of requests before it gets faster, so a steady rate proves nothing. The trial therefore goes
//! on for a long time, and learns the final rate. Each later cluster is warmed up only until it has reached that one.

use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::spec::{ReadsMode, Run};
use quorumbench_harness::cluster::reports::system::WarmUp;
use quorumbench_protocols::Prng;
use rustc_hash::FxHashMap;

use super::service::{MAX_RESPONSE_TIME, SCRATCH_KEYS, Service};
use super::{PAUSE, SystemCluster};
use crate::adapter::connection::MemberConnection;
use crate::adapter::growth::write_bytes;
use crate::adapter::values::value_with;
use crate::adapter::{SystemReply, SystemRequest};

/// The condition that ends a warm-up, once its rate no longer rises.
#[derive(Clone, Copy, Debug)]
pub(super) struct Goal {
    planned: Duration,
    /// Either this rate is nearly reached, or this time is over.
    per_s: f64,
    time: Duration,
}

impl Goal {
    /// Returns the goal of a trial. It grows with `run.warmup`, so that a quick run stays quick.
    ///
    /// The planned time is 30 times `run.warmup`, but at most 15 s, or four times `run.warmup` if that is more. A
    /// system that stays slow for longer looks settled. The estimate of a run's time leaves this warm-up out.
    pub(super) fn of_trial(run: Run) -> Self {
        let planned = (30 * run.warmup).min(USUAL_TIME.max(4 * run.warmup));
        Self { planned, per_s: f64::INFINITY, time: planned }
    }

    /// Returns the goal of a point. Slower links or a busier machine may keep it from the rate of its trial.
    pub(super) fn after(trial: WarmUp) -> Self {
        let time = (2 * trial.reached_after + trial.planned / 5).min(trial.took);
        Self { planned: trial.planned, per_s: trial.per_s, time }
    }
}

impl SystemCluster {
    pub(super) fn warm_up(&mut self, goal: Goal, goes_on: &mut dyn FnMut() -> bool) -> io::Result<WarmUp> {
        let service = self.service.clone();
        let mut load = Load::new(&service);
        let mut progress = Progress::new(goal);
        let mut began = Instant::now();
        // The load needs most of the room that a limit leaves.
        let bytes_per_write = write_bytes(&service.point, load.value_bytes);
        let max_requests = service.guard.allowance().map_or(MAX_REQUESTS, |(bytes, _)| bytes / 8 / bytes_per_write);
        let mut is_over = goal.planned.is_zero();
        while !is_over || !load.open.is_empty() {
            self.look(goes_on)?;
            let was_lossy = service.lost_after.get().is_some();
            let Some(leader) = service.entry().0 else {
                load.disconnect();
                is_over |= began.elapsed() > MAX_GROWTH * goal.planned;
                continue;
            };
            match self.network.at(service.node_beside(leader), || load.turn(leader, !is_over))? {
                Err(error) if error.kind() == ErrorKind::PermissionDenied => return Err(error),
                Err(_) => load.disconnect(),
                Ok(()) => {}
            }
            if !is_over && !was_lossy && service.lost_after.get().is_some() {
                // The rate so far was that of users who waited in vain.
                (began, progress, load.succeeded) = (Instant::now(), Progress::new(goal), 0);
            }
            is_over = is_over
                || progress.is_over(began.elapsed(), load.succeeded)
                || load.succeeded >= max_requests.min(MAX_REQUESTS);
        }
        let latency = load.quickest_write.unwrap_or_default();
        let lost_after = service.lost_after.get().copied();
        Ok(WarmUp { took: began.elapsed(), requests: load.succeeded, latency, lost_after, ..progress.findings() })
    }
}

/// The number of requests that had succeeded at the end of each step of time, from 0 on.
struct Progress {
    goal: Goal,
    step: Duration,
    counts: Vec<u64>,
}

impl Progress {
    fn new(goal: Goal) -> Self {
        Self { goal, step: goal.planned / STEPS, counts: vec![0] }
    }

    /// Notes the requests so far, and returns whether the warm-up can end.
    fn is_over(&mut self, elapsed: Duration, succeeded: u64) -> bool {
        while self.step * self.counts.len() as u32 <= elapsed {
            self.counts.push(succeeded);
        }
        let steps = self.counts.len() - 1;
        let has_reached_goal = || self.has_rate_at(steps, self.goal.per_s) || elapsed >= self.goal.time;
        let is_warm = || has_reached_goal() || self.has_stayed_level();
        elapsed >= MAX_GROWTH * self.goal.planned || steps >= MIN_STEPS && is_warm() && !self.is_rising()
    }

    /// Returns whether the rate has not risen in so many requests that a JIT compiler would have shown itself.
    fn has_stayed_level(&self) -> bool {
        let steps = self.counts.len() - 1;
        let quarter = steps / 4;
        self.counts[steps] >= MAX_INTERPRETED_REQUESTS
            && self.rate(0, quarter.min(MIN_STEPS)) >= MIN_LEVEL_SHARE * self.rate(steps - quarter, steps)
    }

    fn findings(&self) -> WarmUp {
        let (planned, steps) = (self.goal.planned, self.counts.len() - 1);
        if steps < MIN_STEPS {
            return WarmUp { planned, ..WarmUp::default() };
        }
        let per_s = self.rate(steps - steps / 4, steps);
        let reached_at = (MIN_STEPS..steps).find(|&step| self.has_rate_at(step, per_s)).unwrap_or(steps);
        let is_unsettled = self.step * steps as u32 + self.step >= MAX_GROWTH * planned && self.is_rising();
        WarmUp { planned, per_s, reached_after: self.step * reached_at as u32, is_unsettled, ..WarmUp::default() }
    }

    /// Returns whether the last quarter of the time had clearly more responses than the one before. They may come in bursts.
    fn is_rising(&self) -> bool {
        let steps = self.counts.len() - 1;
        let [first, middle, last] = [2, 1, 0].map(|quarters| self.counts[steps - quarters * (steps / 4)]);
        (last - middle) as f64 * MIN_SHARE > (middle - first + OUTSTANDING as u64) as f64
    }

    fn has_rate_at(&self, step: usize, per_s: f64) -> bool {
        self.rate(step - MIN_STEPS, step) >= MIN_SHARE * per_s
    }

    fn rate(&self, from: usize, until: usize) -> f64 {
        (self.counts[until] - self.counts[from]) as f64 / (self.step.as_secs_f64() * (until - from) as f64)
    }
}

/// A closed loop of writes, and of reads if the point has any.
struct Load<'a> {
    service: &'a Service,
    /// The connection, with its member.
    connection: Option<(usize, MemberConnection)>,
    /// The time at which each open request was sent, and whether it is a write.
    open: FxHashMap<u64, (Instant, bool)>,
    max_open: usize,
    value_bytes: usize,
    prng: Prng,
    next_id: u64,
    /// The highest id that has succeeded.
    last_id: u64,
    succeeded: u64,
    quickest_write: Option<Duration>,
    slowest: Duration,
    /// The end of the pause after an error.
    resumes_at: Instant,
}

impl<'a> Load<'a> {
    fn new(service: &'a Service) -> Self {
        Self {
            service,
            connection: None,
            open: FxHashMap::default(),
            max_open: OUTSTANDING
                .min(service.pool().map_or(OUTSTANDING, |it| it.connections * it.pipeline))
                .min(service.guard.max_open()),
            // Large values would only fill the disk. They take the same path through the code.
            value_bytes: service.point.payloads().mean().min(MAX_VALUE_BYTES),
            prng: Prng::new(0),
            next_id: 0,
            last_id: 0,
            succeeded: 0,
            quickest_write: None,
            slowest: Duration::ZERO,
            resumes_at: Instant::now(),
        }
    }

    /// Sends requests if it `is_sending`, and waits a moment for replies.
    fn turn(&mut self, leader: usize, is_sending: bool) -> io::Result<()> {
        let mut connection = match self.connection.take() {
            Some((member, connection)) if member == leader => connection,
            _ => {
                self.open.clear();
                self.service.connect(leader)?
            }
        };
        while is_sending
            && connection.is_ready()
            && self.open.len() < self.max_open
            && Instant::now() >= self.resumes_at
        {
            self.send(&mut connection);
        }
        connection.turn(false)?;
        if connection.replies().is_empty() {
            connection.wait_for_turn()?;
        }
        connection.turn(true)?;
        connection.replies().drain(..).try_for_each(|(id, reply)| self.on_reply(id, &reply))?;
        self.give_up_lost(&mut connection);
        self.connection = Some((leader, connection));
        Ok(())
    }

    fn disconnect(&mut self) {
        self.connection = None;
        self.open.clear();
        self.service.hurry();
        thread::sleep(PAUSE);
    }

    fn send(&mut self, connection: &mut MemberConnection) {
        let Service { point, scratch, .. } = self.service;
        let path = scratch.path(self.prng.below(SCRATCH_KEYS));
        let value = value_with(self.prng.next_u64(), self.value_bytes);
        let is_write = point.read_share() == 0.0 || self.next_id.is_multiple_of(2);
        let request = match point.reads.mode {
            _ if is_write => SystemRequest::Put(&path, &value),
            ReadsMode::Stale => SystemRequest::StaleGet(&path),
            _ => SystemRequest::Get(&path),
        };
        connection.request(self.next_id, request);
        self.open.insert(self.next_id, (Instant::now(), is_write));
        self.next_id += 1;
    }

    fn on_reply(&mut self, id: u64, reply: &SystemReply) -> io::Result<()> {
        let Some((sent_at, is_write)) = self.open.remove(&id) else { return Ok(()) };
        match reply {
            SystemReply::Failed(why) => return Err(io::Error::new(ErrorKind::PermissionDenied, why.clone())),
            SystemReply::Retry(_) => {}
            _ if reply.error().is_some() => self.resumes_at = Instant::now() + PAUSE,
            _ => {
                let took = sent_at.elapsed();
                self.succeeded += 1;
                self.last_id = self.last_id.max(id);
                self.slowest = self.slowest.max(took);
                if is_write {
                    self.quickest_write = Some(self.quickest_write.map_or(took, |quickest| quickest.min(took)));
                }
            }
        }
        Ok(())
    }

    /// Gives up the requests that have waited too long. If many later ones have succeeded, the system loses requests, and needs a
    /// timeout from now on.
    ///
    /// The timeout is ten times the slowest response, and at least half a second.
    fn give_up_lost(&mut self, connection: &mut MemberConnection) {
        let lost_after = &self.service.lost_after;
        let limit = lost_after.get().copied().unwrap_or(MAX_RESPONSE_TIME.max(4 * self.slowest));
        for (id, _) in self.open.extract_if(|_, (sent_at, _)| sent_at.elapsed() > limit) {
            connection.cancel(id);
            if self.last_id > id + self.max_open as u64 || self.max_open == 1 && self.succeeded > 0 {
                lost_after.get_or_init(|| (10 * self.slowest).max(MIN_LOST_AFTER));
            }
        }
    }
}

const MIN_LOST_AFTER: Duration = Duration::from_millis(500);
/// The time of a trial's warm-up with the bundled configs.
const USUAL_TIME: Duration = Duration::from_secs(15);
/// The factor by which a rate that still rises may lengthen that.
const MAX_GROWTH: u32 = 4;
/// The steps of the planned time, and those over which a rate is measured.
const STEPS: u32 = 60;
const MIN_STEPS: usize = 4;
/// The share of a rate that counts as reaching it.
const MIN_SHARE: f64 = 0.9;
/// The calls after which Java's JIT compiles a method with all optimisations (`Tier4CompileThreshold`).
const MAX_INTERPRETED_REQUESTS: u64 = 15_000;
/// The share of the last rate that a system without a JIT compiler has from the start.
const MIN_LEVEL_SHARE: f64 = 0.75;
const OUTSTANDING: usize = 32;
const MAX_VALUE_BYTES: usize = 128;
const MAX_REQUESTS: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::*;

    /// Warms up a system whose rate follows from its requests so far and the time. Returns the findings, and the requests.
    fn simulate(goal: Goal, per_s: fn(f64, f64) -> f64) -> (WarmUp, f64) {
        let mut progress = Progress::new(goal);
        let (mut elapsed, mut requests) = (Duration::ZERO, 0.0);
        while !progress.is_over(elapsed, requests as u64) {
            requests += per_s(requests, elapsed.as_secs_f64()) / 100.0;
            elapsed += Duration::from_millis(10);
        }
        (WarmUp { took: elapsed, ..progress.findings() }, requests)
    }

    const TRIAL: Goal = Goal { planned: USUAL_TIME, per_s: f64::INFINITY, time: USUAL_TIME };

    #[test]
    fn a_point_passes_the_slow_start_that_its_trial_has_found() {
        let per_s = |requests, _| if requests < 1000.0 { 125.0 } else { 500.0 };
        let (trial, _) = simulate(TRIAL, per_s);
        assert!((trial.per_s - 500.0).abs() < 5.0 && !trial.is_unsettled, "{trial:?}");
        let (point, requests) = simulate(Goal::after(trial), per_s);
        assert!(requests > 1000.0 && !point.is_unsettled, "{point:?}");
    }

    #[test]
    fn a_system_without_a_slow_start_costs_a_point_one_second() {
        let (trial, _) = simulate(TRIAL, |_, _| 500.0);
        assert_eq!(simulate(Goal::after(trial), |_, _| 500.0).0.took, Duration::from_secs(1));
    }

    #[test]
    fn a_trial_ends_early_unless_its_rate_has_risen() {
        let took = |per_s| simulate(TRIAL, per_s).0.took.as_secs_f64();
        assert!(took(|_, _| 10_000.0) < 2.0);
        assert!(took(|requests, _| if requests < 2000.0 { 2000.0 } else { 10_000.0 }) >= 15.0);
    }

    #[test]
    fn a_rate_that_keeps_rising_is_unsettled_after_a_minute() {
        let (trial, _) = simulate(TRIAL, |_, seconds| 100.0 + 50.0 * seconds);
        assert!(trial.is_unsettled && trial.took == Duration::from_secs(60), "{trial:?}");
    }
}
