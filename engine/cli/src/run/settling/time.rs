//! Finds the reason for which a warm-up or a window was too short.
//!
//! A doubled window proves nothing by itself: 5 s and 10 s may both end before the first snapshot. So the rules first look for
//! what is *pending*, and only then at the spread of the results. A window with faults is left to the conductor, which keeps it open.

use std::collections::BTreeMap;
use std::time::Duration;

use quorumbench_config::spec::keys::{DURATION, WARMUP};
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::{Point, Run, Spec};
use quorumbench_config::text::{share_text, thousands, time_text};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::doubts::Repetition;
use quorumbench_harness::diagnosis::warnings::{MIN_TAIL, commands_beyond};
use quorumbench_harness::results::Bounds;
use quorumbench_harness::runner::references::Instrument;

use super::{Attempt, Goal, blocks, snapshots};

/// A reason to measure for longer.
pub(super) struct Need {
    pub(super) text: String,
    pub(super) warmup: Duration,
    pub(super) duration: Duration,
    /// The share of the budget that it may use.
    pub(super) budget_share: f64,
    /// The bounds of the results so far.
    pub(super) bounds: BTreeMap<String, Bounds>,
    /// True if the results are doubtful even where the config has chosen the lengths.
    pub(super) is_grave: bool,
}

impl Need {
    fn new(text: String, duration: Duration, bounds: BTreeMap<String, Bounds>) -> Self {
        Self { text, warmup: duration / 5, duration, budget_share: 1.0, bounds, is_grave: false }
    }
}

type Rule<T> = fn(&Goal, &Attempt<T>) -> Option<Need>;

/// Returns the first reason to measure a point for longer.
pub(super) fn need<T: AsRef<Measured>>(spec: &Spec, goal: &Goal, attempt: &Attempt<T>) -> Option<Need> {
    let Instrument { point, run, .. } = &attempt.instrument;
    let measured = attempt.outcome.as_ref();
    if point.until_answered.is_some() {
        return unanswered(attempt);
    } else if point.is_attached() || measured.failure.is_some() || !point.faults().is_empty() {
        return None;
    }
    let of_start = of_connections(goal, &Repetition::of_probe(spec, point, *run, measured));
    if of_start.is_some() || !point.is_auto(&DURATION) {
        return of_start.or_else(|| of_latency(goal, attempt));
    }
    let rules: &[Rule<T>] = if attempt.record.is_behind() {
        &[of_latency, of_backlog]
    } else {
        &[of_latency, of_snapshots, of_samples, of_spread]
    };
    rules.iter().find_map(|rule| rule(goal, attempt))
}

/// Returns whether a point's first window depends on its speed: it is simulated, and nothing in it changes with time.
pub(super) fn may_shorten(point: &Point) -> bool {
    let is_steady = point.faults().is_empty() && !point.has_unsteady_links() && point.until_answered.is_none();
    point.is_virtual() && is_steady && point.is_auto(&DURATION)
}

/// Returns a shorter first run for a simulation that is so fast that it soon has many commands.
pub(super) fn shortened(goal: &Goal, point: &Point, run: Run, per_s: f64, latency: Duration) -> Run {
    let commands = COMMANDS_PER_ESTIMATE / (goal.precision * goal.precision);
    let enough = Duration::from_secs_f64(commands / per_s.max(1.0)).max(MIN_WINDOW);
    if !may_shorten(point) || enough >= run.duration {
        return run;
    }
    let warmup = if point.is_auto(&WARMUP) { (enough / 5).max(MIN_WARMUP_LATENCIES * latency) } else { run.warmup };
    Run { warmup, duration: enough, ..run }
}

/// Returns the mean response time of a closed loop; `None` if nothing was answered.
pub(super) fn closed_latency<T: AsRef<Measured>>(attempt: &Attempt<T>) -> Option<Duration> {
    let mean_ns = attempt.record.response_ns.mean;
    (attempt.record.completed_per_s > 0.0 && mean_ns >= 1.0).then(|| Duration::from_nanos(mean_ns as u64))
}

/// Finds a window that has ended while it waited for `run.until_answered`. Its length is a limit, and does not grow.
fn unanswered<T>(Attempt { instrument, record, .. }: &Attempt<T>) -> Option<Need> {
    (u128::from(record.window_ns) == instrument.run.duration.as_nanos()).then(|| {
        let text = "the window ended while the point waited for run.until_answered, or for a fault".into();
        Need { is_grave: true, ..Need::new(text, Duration::ZERO, BTreeMap::new()) }
    })
}

fn of_connections(goal: &Goal, repetition: &Repetition<'_>) -> Option<Need> {
    let point = repetition.point;
    if let Some((text, warmup)) = repetition.slow_start() {
        let bounds = goal.bounds(point, [None, Some(1.0)], [Some(1.0), None]);
        return Some(Need { warmup, is_grave: true, ..Need::new(text, Duration::ZERO, bounds) });
    }
    let (text, time) = repetition.unsettled_connection()?;
    let bounds = goal.bounds(point, [Some(1.0), None], [None, Some(1.0)]);
    Some(Need { warmup: time, is_grave: true, ..Need::new(text, time, bounds) })
}

/// Finds a warm-up or a window of too few response times. A closed loop gets its responses in bursts, of which the edges of a window
/// may cut off one.
fn of_latency<T: AsRef<Measured>>(goal: &Goal, attempt: &Attempt<T>) -> Option<Need> {
    let Attempt { instrument: Instrument { point, run, .. }, record, .. } = attempt;
    let bounds = goal.bounds(point, [None; 2], [None; 2]);
    if record.completed_per_s == 0.0 {
        let is_worth_it = point.is_virtual() && run.duration < MAX_SILENT_WINDOW;
        let need = Need::new("no command completed in the window".into(), 8 * run.duration, bounds);
        return is_worth_it.then_some(Need { budget_share: SPECULATIVE_SHARE, ..need });
    }
    let (latency, count) = match (point.load.arrival.is_open(), point.is_virtual()) {
        // The latencies of an overloaded cluster grow with the window, and those of its first commands do not.
        (true, _) => (Duration::from_nanos(attempt.outcome.as_ref().recording.service.min()), MIN_WINDOW_LATENCIES),
        (false, false) => (closed_latency(attempt)?, MIN_WINDOW_LATENCIES),
        (false, true) => (closed_latency(attempt)?, MIN_WINDOW_LATENCIES.max((2.0 / goal.precision) as u32)),
    };
    let is_open_and_behind = point.load.arrival.is_open() && record.is_behind();
    let idle = point.commit_round_trip(&|_, _| Duration::ZERO) + point.cost.sync + point.settling_time();
    let latency = if is_open_and_behind { latency.min(idle) } else { latency };
    let (warmup, duration) = (MIN_WARMUP_LATENCIES * latency, count * latency);
    // The margin keeps a latency that differs by chance from asking again.
    let is_short = 3 * run.warmup < 2 * warmup || 3 * run.duration < 2 * duration;
    let [response, window] = [latency, run.duration].map(|time| time_text(time.as_nanos() as f64));
    let text = format!("a response takes {response}, and the window lasted {window}");
    let need = Need { warmup, is_grave: run.duration < 2 * latency, ..Need::new(text, duration, bounds) };
    let can_grow = run.at_least(point, warmup, duration) != *run;
    (is_short && (can_grow || need.is_grave)).then_some(need)
}

/// Finds a simulated backlog that chance may explain, and that a longer window may see drain.
fn of_backlog<T>(goal: &Goal, Attempt { instrument, record, .. }: &Attempt<T>) -> Option<Need> {
    let missing = record.missing_share() * record.commands as f64;
    let is_by_chance = missing < MAX_BACKLOG_DEVIATIONS * (record.commands as f64).sqrt();
    let text = "the cluster fell behind by so little that it may catch up".into();
    let need = Need::new(text, 4 * instrument.run.duration, goal.bounds(&instrument.point, [None; 2], [Some(1.0); 2]));
    let budget_share = if goal.limits.iter().any(|limit| limit.value.is_some()) { 1.0 } else { SPECULATIVE_SHARE };
    (instrument.point.is_virtual() && is_by_chance).then_some(Need { budget_share, ..need })
}

fn of_snapshots<T: AsRef<Measured>>(goal: &Goal, attempt: &Attempt<T>) -> Option<Need> {
    let Instrument { point, run, .. } = &attempt.instrument;
    let cycle = snapshots::cycle_that_matters(goal, point, attempt.outcome.as_ref())?;
    let (warmup, duration) = (2 * cycle, if goal.is_rough() { cycle } else { snapshots::MIN_CYCLES * cycle });
    let [period, window] = [cycle, run.duration].map(|time| time_text(time.as_nanos() as f64));
    let text = format!("replicas will write a snapshot about every {period}, and the window lasted {window}");
    let need = Need { warmup, ..Need::new(text, duration, goal.bounds(point, [Some(1.0), None], [None, Some(1.0)])) };
    (3 * run.duration < 2 * duration).then_some(need)
}

/// Finds a percentile with too few commands beyond it. In real time only those of the SLO count, since rounds add to the others.
fn of_samples<T>(goal: &Goal, Attempt { instrument, record, .. }: &Attempt<T>) -> Option<Need> {
    let Instrument { point, run, .. } = instrument;
    let is_limited = |metric: &Metric| goal.limits.iter().any(|limit| limit.metric == *metric);
    let tail = if point.is_virtual() { blocks::MIN_BLOCKS as u64 * MIN_TAIL } else { MIN_TAIL };
    let needed =
        |metric: &Metric| Some(commands_beyond(metric.quantile()?, tail) as f64 / blocks::share_of(*metric, point));
    let mut lacking = goal.metrics(point);
    lacking
        .retain(|metric| (point.is_virtual() || is_limited(metric)) && needed(metric) > Some(record.commands as f64));
    let most = lacking.iter().filter_map(needed).reduce(f64::max)?;
    let text = format!(
        "{} needs {} commands, and the window had {}",
        lacking[0].label(),
        thousands(most),
        thousands(record.commands as f64)
    );
    let per_s = point.load.arrival.rate().unwrap_or(record.completed_per_s);
    let duration = Duration::from_secs_f64(MARGIN * most / per_s).max(run.duration.mul_f64(MARGIN));
    let bounds = lacking.iter().map(|metric| (metric.name.to_owned(), [None; 2])).collect();
    let budget_share = if lacking.iter().any(is_limited) { 1.0 } else { SPECULATIVE_SHARE };
    Some(Need { warmup: Duration::ZERO, budget_share, ..Need::new(text, duration, bounds) })
}

/// Finds simulated results that differ too much between the parts of their window.
fn of_spread<T: AsRef<Measured>>(goal: &Goal, attempt: &Attempt<T>) -> Option<Need> {
    let Instrument { point, run, .. } = &attempt.instrument;
    let blocks = blocks::Blocks::of(attempt.outcome.as_ref()).filter(|_| point.is_virtual())?;
    let mut need = Need::new(String::new(), Duration::ZERO, BTreeMap::new());
    need.budget_share = SPECULATIVE_SHARE;
    let mut worst = 1.0;
    for metric in goal.metrics(point) {
        let Some((value, half_width)) = blocks.estimate(metric) else { continue };
        // Blocks of one window are not quite independent, so a limit must lie well outside their interval.
        let limits = goal.limits.iter().filter(|limit| limit.metric == metric).filter_map(|limit| limit.value);
        let distances = limits.map(|limit| (limit / value - 1.0).abs() / 2.0);
        let to_decide = distances.fold(f64::INFINITY, f64::min).max(goal.precision / 5.0);
        let excess = half_width / goal.precision.min(to_decide);
        if half_width > to_decide {
            need.budget_share = 1.0;
        }
        if excess > 1.0 {
            need.bounds.insert(metric.name.into(), [Some((1.0 - half_width).max(0.0)), Some(1.0 + half_width)]);
        }
        if excess > worst {
            worst = excess;
            need.text = format!("{} is only known to within {}", metric.label(), share_text(half_width));
        }
    }
    let duration = run.duration.mul_f64((MARGIN * worst * worst).clamp(2.0, MAX_GROWTH));
    (worst > 1.0).then(|| Need { warmup: duration / 5, duration: Duration::from_secs(duration.as_secs()), ..need })
}

/// The fewest response times of a warm-up, and of a window.
const MIN_WARMUP_LATENCIES: u32 = 4;
const MIN_WINDOW_LATENCIES: u32 = 10;
/// The commands that count as one independent sample: twenty beyond the 99th percentile.
const COMMANDS_PER_ESTIMATE: f64 = 2000.0;
/// The shortest window that has several heartbeats.
const MIN_WINDOW: Duration = Duration::from_millis(200);
/// The share of the budget for a longer window that can only make results more precise, and decides no SLO.
const SPECULATIVE_SHARE: f64 = 0.1;
/// The longest window without a response after which a longer one is tried.
const MAX_SILENT_WINDOW: Duration = Duration::from_secs(120);
/// The standard deviations of the number of arrivals up to which a backlog may be chance.
const MAX_BACKLOG_DEVIATIONS: f64 = 4.0;
/// The factor by which a window is longer than an estimate demands, and the most by which it grows at once.
const MARGIN: f64 = 1.25;
const MAX_GROWTH: f64 = 16.0;
