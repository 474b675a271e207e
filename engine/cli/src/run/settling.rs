//! The loop that settles a measurement. `run`, curves, `tune` and gates all measure their points through it.
//!
//! A result may not depend on a key of the instrument that the config leaves at `auto`. The instrument has two dimensions. *Room* is
//! the load generator's clients, connections and commands in flight; *time* is the warm-up and the window. The loop measures a point,
//! gives it more of whichever was short, and measures it again, until nothing is short or the point's share of `run.budget` is spent.
//!
//! A simulation spends its budget by its events, and not by the clock, so that a seed gives the same result on every machine.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use quorumbench_config::spec::keys::{DURATION, OUTSTANDING};
use quorumbench_config::spec::{Point, Room, Run, Spec};
use quorumbench_harness::cluster::{self, DriveError, Extras, Measured};
use quorumbench_harness::diagnosis::doubts::Repetition;
use quorumbench_harness::results::{Bottleneck, Bounds, PointRecord};
use quorumbench_harness::runner::finished::RunError;
use quorumbench_harness::runner::references::Instrument;

mod blocks;
mod goal;
mod room;
mod snapshots;
mod time;

pub(super) use goal::Goal;

/// The last measurement of a point, with the instrument that it had.
pub(super) struct Settled<T> {
    pub(super) instrument: Instrument,
    pub(super) outcome: T,
    /// The results, with the warnings of their rules, and their bottleneck.
    pub(super) record: PointRecord,
    /// `None` if a longer run would give the same results.
    pub(super) unsettled: Option<Unsettled>,
}

/// The reason for which a longer run would give other results.
pub(super) struct Unsettled {
    pub(super) text: String,
    /// The bounds of the metrics that it reaches, by their names; empty if the config has set the window.
    pub(super) bounds: BTreeMap<String, Bounds>,
}

/// The result of one measurement.
pub(super) trait Outcome: AsRef<Measured> {
    /// Returns true if it has a violation, which another measurement might not show again.
    fn ends_run(&self) -> bool {
        false
    }
}

impl Outcome for Box<Measured> {}

/// Measures a point once, with the faults that it has.
type Measure<'a, T> = dyn FnMut(&Point, Run) -> Result<T, RunError> + 'a;

/// Measures a point until its results meet the goal, starting from an instrument.
pub(super) fn settle<T: Outcome>(
    spec: &Spec,
    goal: &Goal,
    mut instrument: Instrument,
    measure: &mut Measure<'_, T>,
) -> Result<Settled<T>, RunError> {
    let point = &mut instrument.point;
    if point.is_auto(&DURATION) {
        point.max_overtime = goal.overtime_of(point);
    }
    let is_closed = !point.load.arrival.is_open();
    let needs_probes = point.is_virtual() && is_closed && (point.is_auto(&OUTSTANDING) || time::may_shorten(point));
    let mut settling = Settling { spec, goal, measure, spent: Duration::ZERO, lacks_room: false };
    if needs_probes {
        instrument = settling.probe_room(instrument)?;
    } else if let Some(rate) = point.load.arrival.rate().filter(|_| !goal.needs_blocks()) {
        let latency = point.commit_round_trip(&|_, _| Duration::ZERO) + point.cost.sync;
        instrument.run = time::shortened(goal, point, instrument.run, rate, latency);
    }
    let mut attempt = settling.attempt(instrument)?;
    loop {
        attempt = settling.grow_room(attempt)?;
        let need = time::need(spec, goal, &attempt).filter(|_| !attempt.outcome.ends_run());
        let Some(need) = need else { return Ok(settling.conclude(attempt, None)) };
        let Instrument { point, run, .. } = &attempt.instrument;
        let wanted = run.at_least(point, need.warmup, need.duration);
        if wanted == *run {
            let unsettled = need.is_grave.then(|| Unsettled { text: need.text, bounds: BTreeMap::new() });
            return Ok(settling.conclude(attempt, unsettled));
        }
        let Some(run) = settling.affordable(&attempt, wanted, need.budget_share) else {
            return Ok(settling.conclude(attempt, Some(Unsettled { text: need.text, bounds: need.bounds })));
        };
        let instrument = Instrument { run, ..attempt.instrument };
        // The results of a long window take much memory.
        drop(attempt.outcome);
        attempt = settling.attempt(instrument)?;
    }
}

/// Settles a point without its faults, for results that are neither checked nor stored. `progress` is called every few milliseconds.
pub(super) fn probe(
    spec: &Spec,
    goal: &Goal,
    (point, run): (&Point, Run),
    ample: BTreeSet<Room>,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(),
) -> Result<Settled<Box<Measured>>, RunError> {
    settle(spec, goal, Instrument { point: point.without_faults(), run, ample }, &mut |point, run| {
        measure_once(point, run, interrupted, progress).map(Box::new).map_err(|error| RunError::of_point("", error))
    })
}

/// Measures a point without its faults, as it is.
pub(super) fn measure_once(
    point: &Point,
    run: Run,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(),
) -> Result<Measured, DriveError> {
    let mut measured =
        cluster::measure(point, run, run.seed, &[], Extras::default(), interrupted, &mut |_| progress())?;
    measured.failure.take().map_or(Ok(measured), Err)
}

/// The state of the loop for one repetition of a point.
struct Settling<'a, 'm, T> {
    spec: &'a Spec,
    goal: &'a Goal,
    measure: &'a mut Measure<'m, T>,
    spent: Duration,
    /// True if the budget has kept the load generator from getting more room.
    lacks_room: bool,
}

/// One measurement of a point.
struct Attempt<T> {
    instrument: Instrument,
    outcome: T,
    record: PointRecord,
    /// The part of the budget that it has taken.
    cost: Duration,
}

impl<T: Outcome> Settling<'_, '_, T> {
    fn attempt(&mut self, instrument: Instrument) -> Result<Attempt<T>, RunError> {
        let Instrument { point, run, .. } = &instrument;
        let began = Instant::now();
        let outcome = (self.measure)(point, *run)?;
        let measured = outcome.as_ref();
        let cost = if point.is_virtual() { simulation_cost(measured) } else { began.elapsed() };
        self.spent += cost;
        let mut record = Repetition::of_probe(self.spec, point, *run, measured).with_warnings(Vec::new());
        if !point.load.arrival.is_open() || record.is_behind() {
            record.limit = Bottleneck::find(point, measured, &record, None);
        }
        Ok(Attempt { instrument, outcome, record, cost })
    }

    /// Returns the `wanted` run if this share of the budget has time for it. A simulation takes a part of it, if that at least doubles
    /// the last one, since a longer window gives tighter bounds.
    fn affordable(&self, attempt: &Attempt<T>, wanted: Run, share: f64) -> Option<Run> {
        let Instrument { point, run, .. } = &attempt.instrument;
        let left = self.goal.budget.mul_f64(share).saturating_sub(self.spent);
        let length = |run: &Run| run.warmup + run.duration;
        if !point.is_virtual() {
            return (attempt.cost.saturating_sub(length(run)) + length(&wanted) <= left).then_some(wanted);
        }
        let most_s = length(run).as_secs_f64() * left.div_duration_f64(attempt.cost.max(MIN_COST));
        let part = most_s.min(MAX_SIMULATED.as_secs_f64()) / length(&wanted).as_secs_f64();
        if part >= 1.0 {
            return Some(wanted);
        }
        let shorter = run.at_least(point, wanted.warmup.mul_f64(part), wanted.duration.mul_f64(part));
        (length(&shorter) >= 2 * length(run)).then_some(shorter)
    }

    fn conclude(&self, attempt: Attempt<T>, unsettled: Option<Unsettled>) -> Settled<T> {
        let Attempt { instrument, outcome, record, .. } = attempt;
        let unsettled = unsettled.or_else(|| self.lacks_room.then(|| room::unsettled(self.goal, &instrument.point)));
        Settled { instrument, outcome, record, unsettled }
    }
}

/// Returns whether an error may be the cluster's answer to too much load, and so need not end the point.
fn is_of_load(error: &RunError) -> bool {
    matches!(error, RunError::Drive { source, .. } if !matches!(source, DriveError::Interrupted))
}

/// Returns about the time that one core of a server takes for a simulation.
fn simulation_cost(measured: &Measured) -> Duration {
    const EVENT_NS: u64 = 200;
    const COMMAND_NS: u64 = 30;
    Duration::from_nanos(EVENT_NS * measured.simulated_events + COMMAND_NS * measured.recording.tally.sent)
}

const MIN_COST: Duration = Duration::from_micros(100);
/// The longest warm-up and window of a simulation together. Each second of a window keeps a histogram.
const MAX_SIMULATED: Duration = Duration::from_secs(24 * 60 * 60);
