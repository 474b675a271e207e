//! Finds the highest sustained rate of a curve by short probes without faults. Each has a fresh cluster, unless it is that of a
//! started system, which they share.
//!
//! A closed loop gives a guess. Probes double or halve it, and then bisect. In real time, the step above the highest sustained rate must
//! fail twice. Each probe goes through the loop that settles a measurement. Where probes are shorter than
//! 300 ms, a few that overload the cluster correct the highest sustained rate by their throughput.
//!
//! A probe lasts a fifth of `run.duration`, but at least 300 ms and 50 round trips. In real time, a shorter `run.duration`
//! replaces the 300 ms, down to 50 ms. At low rates, the last probes wait
//! for 20,000 commands, for up to 3 s, or 10 min of virtual time. With a million commands, 20 round trips suffice.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorumbench_analysis::compare::statistics::median;
use quorumbench_config::spec::{Arrival, CurveRates, Point, Room, Run, Spec};
use quorumbench_config::text::console::note;
use quorumbench_config::text::thousands;
use quorumbench_harness::cluster::{self, DriveError, Measured};
use quorumbench_harness::results::searched::{Probe, SearchedCurve};
use quorumbench_harness::results::{PointRecord, Shortfall};
use quorumbench_harness::runner::Prober;
use quorumbench_harness::runner::finished::RunError;
use quorumbench_systems::{self as systems, SharedClusters};

use super::commands::runner_of;
use super::ladder::{self, DOUBLE, SATURATING, STEPS, Search};
use super::settling::{Goal, measure_once, probe};

/// Searches the curve that a point of `spec` stands for. `probing` receives the rate of the current probe, every few milliseconds.
pub(super) fn search_rates(
    spec: &Spec,
    point: &Point,
    interrupted: &AtomicBool,
    probing: &mut dyn FnMut(Option<f64>),
) -> Result<SearchedCurve, DriveError> {
    let mut rate_search = RateSearch {
        spec,
        point,
        run: super::hosts::run_of(spec, point),
        interrupted,
        probing,
        round_trip: Duration::ZERO,
        probed: Vec::new(),
        goal: Goal::of_probe(spec),
        ample: BTreeSet::new(),
    };
    SharedClusters::stop_unless_for(point);
    if let Some(prober) = runner_of(point).prober() {
        return rate_search.by_whole_points(prober);
    }
    // The first probe has no warm-up, from which a trial could tell its own.
    systems::run_trial(point, rate_search.run, &mut || {
        (rate_search.probing)(None);
        !interrupted.load(Ordering::Relaxed)
    })?;
    rate_search.round_trip = rate_search.idle_round_trip()?;
    // A stall can fail a measured probe. Short ones need no second try, because others correct their highest sustained rate.
    let failures = if point.is_virtual() || usual_length(point, spec.run()) < MIN_LENGTH { 1 } else { 2 };
    let search = Search { guess: rate_search.guess()?, stride: DOUBLE, failures };
    let mut max_step = search.max_step(|step| rate_search.holds(step, MIN_COMMANDS))?;
    let is_rough = |&step: &i32| rate_search.length(step, MIN_FINAL_COMMANDS) > rate_search.length(step, MIN_COMMANDS);
    if let Some(guess) = max_step.filter(is_rough) {
        max_step =
            Search { guess, stride: 1, ..search }.max_step(|step| rate_search.holds(step, MIN_FINAL_COMMANDS))?;
    }
    if let Some(rough) = max_step.filter(|_| rate_search.has_short_windows()) {
        max_step = Some(rate_search.saturate(rough)?);
    }
    let end = max_step.and_then(|max_step| rate_search.end_at(max_step + 1));
    let probes = rate_search.probed.iter().map(|probed| probed.probe).collect();
    Ok(SearchedCurve { axes: point.axes(), probes, highest_rate: max_step.map(ladder::rate), end })
}

/// Returns the config with these rates.
pub(super) fn with_rates(spec: &Spec, rates: &CurveRates) -> Result<Spec, DriveError> {
    spec.with_rates(rates).map_err(|error| DriveError::at("`load.rate` \"auto\"")(io::Error::other(error.message)))
}

/// Estimates the time that the probes of a curve take.
pub(super) fn lasts(point: &Point, run: Run) -> Duration {
    if let Some(whole) = point.estimate() {
        return whole * if point.is_virtual() { 2 } else { USUAL_PROBES };
    }
    let length = usual_length(point, run).max(MIN_ROUND_TRIPS * 2 * point.longest_way());
    USUAL_PROBES * (warmup(point, run, length) + length)
}

struct RateSearch<'a> {
    spec: &'a Spec,
    point: &'a Point,
    run: Run,
    interrupted: &'a AtomicBool,
    probing: &'a mut dyn FnMut(Option<f64>),
    /// The response time of an idle cluster.
    round_trip: Duration,
    probed: Vec<Probed>,
    goal: Goal,
    /// The limits of the load generator of which more has not helped an overloaded probe in real time.
    ample: BTreeSet<Room>,
}

#[derive(Clone, Copy)]
struct Probed {
    step: i32,
    probe: Probe,
}

impl RateSearch<'_> {
    /// Searches a curve without clients. In virtual time, the guess comes from arithmetic, and is close.
    fn by_whole_points(&mut self, prober: &dyn Prober) -> Result<SearchedCurve, DriveError> {
        let (stride, failures) = if self.point.is_virtual() { (1, 1) } else { (DOUBLE, 2) };
        let mut probes = Vec::new();
        let max_step = Search { guess: ladder::step(prober.guess(self.point)), stride, failures }.max_step(|step| {
            let rate = ladder::rate(step);
            let point = self.point_at(rate)?;
            let result = prober.probe(&point, self.run.seed, self.interrupted, &mut || (self.probing)(Some(rate)))?;
            probes.push(Probe { rate, window_ns: result.window_ns, shortfall: result.shortfall() });
            Ok::<_, DriveError>(result.shortfall().is_none())
        })?;
        let end = probes.iter().rfind(|probe| Some(ladder::step(probe.rate) - 1) == max_step).copied();
        Ok(SearchedCurve { axes: self.point.axes(), probes, highest_rate: max_step.map(ladder::rate), end })
    }

    fn idle_round_trip(&mut self) -> Result<Duration, DriveError> {
        let mut point = self.point.clone();
        point.load.arrival = Arrival::Constant { rate: IDLE_RATE };
        point.until_answered = Some(IDLE_COMMANDS);
        let measured = self.measure(&point, Duration::ZERO, cluster::PATIENCE)?;
        Ok(Duration::from_nanos(measured.recording.service.min()))
    }

    /// Returns the step of a closed loop's throughput. Its commands move in convoys, so an open loop may hold far more.
    fn guess(&mut self) -> Result<i32, DriveError> {
        let mut point = self.point.clone();
        if self.round_trip < MIN_CLOSED_ROUND_TRIP {
            return Ok(ladder::step(MIN_FINAL_COMMANDS));
        }
        let most = point.load.in_flight_limit.min(MAX_CLOSED_BYTES / point.payloads().mean().max(1));
        let outstanding = (CLOSED_BATCHES * point.batch.commands).min(most).max(point.load.clients);
        point.load.arrival = Arrival::Closed { outstanding };
        point.until_answered = Some(u64::from(MIN_ROUND_TRIPS) * outstanding as u64);
        let measured = self.measure(&point, 2 * self.round_trip, MIN_LENGTH.max(10 * self.round_trip))?;
        Ok(ladder::step(measured.recording.tally.completed.max(1) as f64 * 1e9 / measured.window_ns as f64))
    }

    /// Probes a step with at least so many commands. Returns whether the curve may go that high.
    fn holds(&mut self, step: i32, commands: f64) -> Result<bool, DriveError> {
        let (rate, length) = (ladder::rate(step), self.length(step, commands));
        let result = match self.open_loop(&self.point_at(rate)?, length) {
            // A cluster that has served lighter loads may break under this one.
            Err(error) if !matches!(error, DriveError::Interrupted) && self.has_held_below(step) => {
                if self.point.cluster.protocol.is_system() {
                    note(&format!("note: the probe at {}/s failed: {error}", thousands(rate)));
                }
                let probe = Probe { rate, window_ns: 0, shortfall: Some(Shortfall::Cluster) };
                self.probed.push(Probed { step, probe });
                return Ok(false);
            }
            result => result?,
        };
        let probe = Probe { rate, window_ns: result.window_ns, shortfall: result.shortfall() };
        self.probed.push(Probed { step, probe });
        Ok(probe.shortfall.is_none() && self.is_affordable(&result))
    }

    /// Returns whether the probes are so short that the speed of the machine differs much between them.
    fn has_short_windows(&self) -> bool {
        let end = self.probed.iter().rfind(|probed| probed.probe.shortfall.is_some());
        !self.point.is_virtual() && end.is_some_and(|end| u128::from(end.probe.window_ns) < MIN_LENGTH.as_nanos())
    }

    /// Corrects a highest sustained rate that a few slow windows may have set. Overloads the cluster several times, and returns the step of the
    /// median throughput.
    fn saturate(&mut self, rough: i32) -> Result<i32, DriveError> {
        let (mut max_step, mut throughputs) = (rough, Vec::new());
        for _ in 0..MAX_SATURATING_PROBES {
            let step = (max_step + SATURATING).min(*STEPS.end());
            let rate = ladder::rate(step);
            let result = match self.open_loop(&self.point_at(rate)?, self.length(step, MIN_COMMANDS)) {
                Err(error) if !matches!(error, DriveError::Interrupted) => return Ok(rough),
                result => result?,
            };
            let probe = Probe { rate, window_ns: result.window_ns, shortfall: result.shortfall() };
            self.probed.push(Probed { step, probe });
            throughputs.push(result.completed_per_s);
            // A cluster that collapses under overload keeps the highest rate that it sustained.
            max_step = ladder::step(median(&throughputs)).max(rough);
            if throughputs.len() >= MIN_SATURATING_PROBES && probe.shortfall.is_some() {
                break;
            }
        }
        Ok(max_step)
    }

    fn has_held_below(&self, step: i32) -> bool {
        self.probed.iter().any(|probed| probed.step < step && probed.probe.shortfall.is_none())
    }

    /// Returns the lowest probe that failed at a step or above.
    fn end_at(&self, step: i32) -> Option<Probe> {
        // In virtual time, a search also ends at a rate that holds, if the next would take too long to compute.
        let is_end = |probed: &Probed| probed.step == step || probed.step > step && !self.point.is_virtual();
        let failed = self.probed.iter().rev().filter(|probed| is_end(probed) && probed.probe.shortfall.is_some());
        failed.min_by_key(|probed| probed.step).map(|probed| probed.probe)
    }

    /// Returns the curve's point as a config with this rate has it, since the program's choices may depend on the rate.
    fn point_at(&self, rate: f64) -> Result<Point, DriveError> {
        let points = with_rates(self.spec, &[(self.point.curve_id(), vec![rate])].into())?.points();
        let mut point = points
            .into_iter()
            .find(|point| point.has_load() && point.load.arrival.is_open())
            .expect("the curve has this rate");
        point.storage.path.clone_from(&self.point.storage.path);
        point.until_answered = None;
        Ok(point)
    }

    fn open_loop(&mut self, point: &Point, length: Duration) -> Result<PointRecord, DriveError> {
        let run = Run { warmup: warmup(point, self.run, length), duration: length, ..self.run };
        let Self { spec, goal, interrupted, probing, ample, .. } = self;
        let settled =
            probe(spec, goal, (point, run), ample.clone(), interrupted, &mut || probing(point.load.arrival.rate()));
        let settled = settled.map_err(|error| match error {
            RunError::Drive { source, .. } => source,
            _ => DriveError::Interrupted,
        })?;
        if !point.is_virtual() {
            self.ample.extend(settled.instrument.ample);
        }
        Ok(settled.record)
    }

    fn measure(&mut self, point: &Point, warmup: Duration, duration: Duration) -> Result<Measured, DriveError> {
        let progress = &mut || (self.probing)(point.load.arrival.rate());
        measure_once(point, Run { warmup, duration, ..self.run }, self.interrupted, progress)
    }

    /// Returns the length of a probe, in which a queue must outgrow both chance and the commands that are on their way.
    fn length(&self, step: i32, commands: f64) -> Duration {
        let time_for = |commands: f64| Duration::from_secs_f64(commands / ladder::rate(step));
        let usual = usual_length(self.point, self.run);
        let length = if self.point.is_virtual() {
            usual.min(time_for(MANY_COMMANDS)).max(time_for(commands).min(MAX_VIRTUAL_WAIT))
        } else {
            usual.max(time_for(commands).min(MAX_REAL_WAIT))
        };
        let round_trips =
            time_for(MANY_COMMANDS).clamp(MIN_BUSY_ROUND_TRIPS * self.round_trip, MIN_ROUND_TRIPS * self.round_trip);
        // A system may take seconds for a write. Its points grow with that, and a probe need not be longer than they are.
        let is_system = self.point.cluster.protocol.is_system();
        length.max(if is_system { round_trips.min(MAX_SYSTEM_ROUND_TRIPS_TIME) } else { round_trips })
    }

    /// Returns whether a whole point at a probe's rate can be simulated in reasonable time. Without costs, virtual time has no highest sustained rate.
    fn is_affordable(&self, probe: &PointRecord) -> bool {
        if probe.is_virtual() && probe.response_ns.max == 0 {
            return probe.offered_per_s <= Some(MAX_TIMELESS_RATE);
        }
        let slots_per_s = probe.completed_per_s * (probe.cost.commands_per_slot.max(1.0).recip() + COMMAND_WORK);
        let seconds = (self.run.warmup + self.run.duration).as_secs_f64();
        !probe.is_virtual() || slots_per_s <= MAX_SLOTS_PER_S.max(MAX_SLOTS / seconds)
    }
}

fn usual_length(point: &Point, run: Run) -> Duration {
    match () {
        // A duration that only limits the wait for answers is no measure.
        () if point.until_answered.is_some() => MIN_LENGTH,
        () if point.is_virtual() => MIN_LENGTH.max(run.duration / 5),
        () => run.duration.clamp(MIN_REAL_LENGTH, MIN_LENGTH).max(run.duration / 5),
    }
}

/// Returns the warm-up of a probe. Caches and compilers need as long as they do for a point.
fn warmup(point: &Point, run: Run, length: Duration) -> Duration {
    if point.is_virtual() { length / 5 } else { run.warmup.max(length / 5) }
}

const USUAL_PROBES: u32 = 8;
const MIN_SATURATING_PROBES: usize = 3;
const MAX_SATURATING_PROBES: usize = 8;
const IDLE_RATE: f64 = 100.0;
const IDLE_COMMANDS: u64 = 5;
/// Batches that the closed loop has in flight, and the most bytes in them.
const CLOSED_BATCHES: usize = 256;
const MAX_CLOSED_BYTES: usize = 16 << 20;
/// With a shorter round trip, a closed loop would hardly advance the virtual clock.
const MIN_CLOSED_ROUND_TRIP: Duration = Duration::from_micros(2);
const MIN_LENGTH: Duration = Duration::from_millis(300);
const MIN_REAL_LENGTH: Duration = Duration::from_millis(50);
/// Round trips of a probe, and of one with [`MANY_COMMANDS`].
const MIN_ROUND_TRIPS: u32 = 50;
const MIN_BUSY_ROUND_TRIPS: u32 = 20;
const MAX_SYSTEM_ROUND_TRIPS_TIME: Duration = Duration::from_secs(10);
/// Commands with which a probe tells an overload of a tenth from chance, and one of a fiftieth.
const MIN_COMMANDS: f64 = 1_000.0;
const MIN_FINAL_COMMANDS: f64 = 20_000.0;
/// Longest time that a probe lasts for the sake of these commands.
const MAX_REAL_WAIT: Duration = Duration::from_secs(3);
const MAX_VIRTUAL_WAIT: Duration = Duration::from_secs(600);
/// Commands that leave nothing to chance, apart from stalls.
const MANY_COMMANDS: f64 = 1e6;
/// The work of computing a command, as a share of that for a slot.
const COMMAND_WORK: f64 = 1.0 / 32.0;
/// A point in virtual time may exceed one of these, but not both.
const MAX_SLOTS: f64 = 2e7;
const MAX_SLOTS_PER_S: f64 = 2e6;
/// The end of a curve whose commands take no time, so that higher rates would show nothing new.
const MAX_TIMELESS_RATE: f64 = 20_000.0;
