//! Figures of a point, from the observations of its trials.

use quorumbench_protocols::{Nanos, NodeId};

use super::observed::{Observed, Survivor};
use crate::results::{Detection, Spread};
use crate::spec::{Point, Rounds};

/// Combined results of the trials so far. Their order does not matter.
#[derive(Debug)]
pub(super) struct Tally<'a> {
    point: &'a Point,
    crashes: Vec<Crash>,
    trials: Vec<Trial>,
    /// Pairs of a crash and a remaining member, and those in which the member learnt of the crash, by period.
    pairs: usize,
    learnt: Vec<usize>,
    /// Frames for which the links had no room.
    pub(super) dropped_frames: u64,
}

/// Periods from a crash until each stage; `None` if the trial ended before.
#[derive(Debug)]
struct Crash {
    first_detection: Option<f64>,
    declared_dead: Option<f64>,
    all_know: Option<f64>,
}

/// Figures of one trial, named as in [`Detection`].
#[derive(Debug)]
struct Trial {
    false_alarms: f64,
    false_deaths: f64,
    messages: f64,
    busiest: f64,
    bytes: f64,
}

impl<'a> Tally<'a> {
    pub(super) fn new(point: &'a Point) -> Self {
        let learnt = vec![0; point.swim.periods_after + 1];
        Self { point, crashes: Vec::new(), trials: Vec::new(), pairs: 0, learnt, dropped_frames: 0 }
    }

    pub(super) fn add(&mut self, observed: &Observed) {
        // A node that was declared dead is no member any more, even if it has not heard of that.
        let remaining: Vec<_> =
            observed.survivors.iter().filter(|node| !observed.declared.contains_key(&node.id)).collect();
        for crashed in (0..self.point.swim.crashes as u32).map(NodeId) {
            if observed.declared.get(&crashed).is_none_or(|&at| at > observed.crash_at) {
                self.add_crash(crashed, observed, &remaining);
            }
        }
        let periods = observed.periods.max(1) as f64;
        self.dropped_frames += observed.passed.full;
        self.trials.push(Trial {
            false_alarms: observed.false_alarms() as f64 / periods,
            false_deaths: observed.false_deaths().count() as f64 / self.point.cluster.nodes as f64,
            messages: observed.messages as f64 / periods,
            busiest: remaining.iter().map(|node| node.messages_per_period).fold(0.0, f64::max),
            bytes: observed.bytes as f64 / periods,
        });
    }

    pub(super) fn detection(&self) -> Detection {
        let over_crashes = |of: fn(&Crash) -> Option<f64>| Spread::of(self.crashes.iter().filter_map(of).collect());
        let over_trials = |of: fn(&Trial) -> f64| Spread::of(self.trials.iter().map(of).collect()).expect("a trial");
        let all_know = over_crashes(|crash| crash.all_know);
        let curve = self.learnt.iter().scan(0, |know, learnt| {
            *know += learnt;
            Some(*know as f64 / self.pairs.max(1) as f64)
        });
        Detection {
            nodes: self.point.cluster.nodes,
            trials: self.trials.len(),
            crashes: self.crashes.len(),
            unfinished: self.crashes.iter().filter(|crash| crash.all_know.is_none()).count(),
            first_detection: over_crashes(|crash| crash.first_detection),
            first_detection_theory: theory(self.point),
            declared_dead: over_crashes(|crash| crash.declared_dead),
            all_know,
            all_know_ns: all_know.map(|periods| periods.mean * self.point.swim.period.as_nanos() as f64),
            false_alarms: over_trials(|trial| trial.false_alarms),
            false_deaths: over_trials(|trial| trial.false_deaths),
            messages: over_trials(|trial| trial.messages),
            busiest: over_trials(|trial| trial.busiest),
            bytes: over_trials(|trial| trial.bytes),
            curve: curve.collect(),
        }
    }

    fn add_crash(&mut self, crashed: NodeId, observed: &Observed, remaining: &[&Survivor]) {
        let swim = &self.point.swim;
        let in_periods = |at: Nanos| {
            (at < Nanos::NEVER).then(|| at.saturating_since(observed.crash_at) as f64 / swim.period.as_nanos() as f64)
        };
        let probes = observed.failed_probes.iter();
        let detections = probes.filter(|probe| probe.target == crashed && !observed.ran_until(crashed, probe.due));
        let known = remaining.iter().map(|node| node.knows_since[crashed.0 as usize]);
        self.crashes.push(Crash {
            first_detection: detections.map(|probe| probe.at).min().and_then(in_periods),
            declared_dead: observed.declared.get(&crashed).copied().and_then(in_periods),
            all_know: known.clone().max().and_then(in_periods),
        });
        self.pairs += remaining.len();
        for periods in known.filter_map(in_periods) {
            self.learnt[(periods.ceil() as usize).min(swim.periods_after)] += 1;
        }
    }
}

/// Returns the mean number of periods until some running node has pinged a crashed one, if all choose at random and in step
/// (section 3.1). With many nodes it approaches e/(e-1) = 1.58.
fn theory(point: &Point) -> Option<f64> {
    let nodes = point.cluster.nodes as f64;
    let spared = (1.0 - 1.0 / (nodes - 1.0)).powf(nodes - point.swim.crashes as f64);
    (point.swim.clocks == Rounds::Synchronous && 2.0 * point.swim.crashes as f64 <= nodes).then(|| 1.0 / (1.0 - spared))
}
