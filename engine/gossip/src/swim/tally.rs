//! Figures of a point, from the observations of its trials.

use quorumbench_config::spec::{Point, Rounds};
use quorumbench_harness::results::Spread;
use quorumbench_protocols::{Nanos, NodeId};

use super::observed::{Observed, Survivor};
use super::results::{Agreement, Detection, Healing, Timed};
use super::scenario::Scenario;
use super::settings::Swim;

/// Combined results of the trials so far. Their order does not matter.
#[derive(Debug)]
pub(super) struct Tally<'a> {
    point: &'a Point,
    scenario: Scenario,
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

/// Figures of one trial, named as in [`Detection`] and [`Healing`].
#[derive(Debug)]
struct Trial {
    false_alarms: f64,
    false_deaths: f64,
    messages: f64,
    busiest: f64,
    bytes: f64,
    cut_off_dead: f64,
    rest_dead: f64,
    healed_ns: Option<f64>,
    joined_ns: Option<f64>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(point: &'a Point) -> Self {
        let scenario = Scenario::of(point);
        let learnt = vec![0; scenario.swim.periods_after + 1];
        Self { point, scenario, crashes: Vec::new(), trials: Vec::new(), pairs: 0, learnt, dropped_frames: 0 }
    }

    pub(super) fn add(&mut self, observed: &Observed) {
        // Unless it can rejoin, a node that was declared dead is no member any more, even if it has not heard of that.
        let remains = |node: &&Survivor| self.scenario.extensions.rejoin || !observed.declared.contains_key(&node.id);
        let remaining: Vec<_> = observed.survivors.iter().filter(remains).collect();
        for crashed in (0..self.scenario.swim.crashes as u32).map(NodeId) {
            if observed.declared.get(&crashed).is_none_or(|&at| at > observed.crash_at) {
                self.add_crash(crashed, observed, &remaining);
            }
        }
        let periods = observed.periods.max(1) as f64;
        self.dropped_frames += observed.passed.full;
        let Scenario { crashing, cut_off, crash_ns, split_ns, join_ns, .. } = &self.scenario;
        let running = self.point.cluster.nodes - crashing.len();
        let cut_off_dead = observed.dead_across.range(..NodeId(cut_off.end)).count();
        let start = Nanos(observed.crash_at.0 - crash_ns);
        let until_all = |from_ns: u64, since: fn(&Survivor) -> Nanos| {
            let last = observed.survivors.iter().map(since).max().filter(|&last| last < Nanos::NEVER)?;
            Some(last.saturating_since(start + from_ns) as f64)
        };
        self.trials.push(Trial {
            cut_off_dead: cut_off_dead as f64 / cut_off.len().max(1) as f64,
            rest_dead: (observed.dead_across.len() - cut_off_dead) as f64 / (running - cut_off.len()) as f64,
            healed_ns: until_all(split_ns.end, |node| node.has_founders_since)
                .filter(|_| observed.survivors.len() == running),
            joined_ns: until_all(*join_ns, |node| node.has_newcomers_since),
            false_alarms: observed.false_alarms() as f64 / observed.probes.max(1) as f64,
            false_deaths: observed.false_deaths().count() as f64 / self.point.cluster.nodes as f64,
            messages: observed.messages as f64 / periods,
            busiest: observed.survivors.iter().map(|node| node.messages_per_period).fold(0.0, f64::max),
            bytes: observed.bytes as f64 / periods,
        });
    }

    pub(super) fn detection(&self) -> Detection {
        let all_know = self.over_crashes(|crash| crash.all_know);
        let curve = self.learnt.iter().scan(0, |know, learnt| {
            *know += learnt;
            Some(*know as f64 / self.pairs.max(1) as f64)
        });
        Detection {
            nodes: self.point.cluster.nodes,
            trials: self.trials.len(),
            crashes: self.crashes.len(),
            unfinished: self.crashes.iter().filter(|crash| crash.all_know.is_none()).count(),
            first_detection: self.over_crashes(|crash| crash.first_detection),
            first_detection_theory: theory(self.point).filter(|_| self.scenario.is_covered_by_theory()),
            declared_dead: self.over_crashes(|crash| crash.declared_dead),
            all_know,
            all_know_ns: all_know.map(|periods| periods.mean * self.scenario.swim.period.as_nanos() as f64),
            false_alarms: self.over_trials(|trial| trial.false_alarms),
            false_deaths: self.over_trials(|trial| trial.false_deaths),
            messages: self.over_trials(|trial| trial.messages),
            busiest: self.over_trials(|trial| trial.busiest),
            bytes: self.over_trials(|trial| trial.bytes),
            curve: curve.collect(),
        }
    }

    pub(super) fn timed(&self) -> Timed {
        let period = self.scenario.swim.period;
        let in_ns =
            |of: fn(&Crash) -> Option<f64>| self.over_crashes(|crash| Some(of(crash)? * period.as_nanos() as f64));
        Timed {
            undetected: self.crashes.iter().filter(|crash| crash.first_detection.is_none()).count(),
            undeclared: self.crashes.iter().filter(|crash| crash.declared_dead.is_none()).count(),
            first_detection_ns: in_ns(|crash| crash.first_detection),
            declared_dead_ns: in_ns(|crash| crash.declared_dead),
            spread_ns: in_ns(|crash| Some(crash.all_know? - crash.declared_dead?)),
            all_know_ns: in_ns(|crash| crash.all_know),
            messages_per_s: self.over_trials(|trial| trial.messages / period.as_secs_f64()),
            bytes_per_s: self.over_trials(|trial| trial.bytes / period.as_secs_f64()),
        }
    }

    pub(super) fn healing(&self) -> Option<Healing> {
        (!self.scenario.cut_off.is_empty()).then(|| Healing {
            cut_off_dead: self.over_trials(|trial| trial.cut_off_dead),
            rest_dead: self.over_trials(|trial| trial.rest_dead),
            agreement: self.agreement(|trial| trial.healed_ns),
        })
    }

    pub(super) fn joining(&self) -> Option<Agreement> {
        (!self.scenario.newcomers.is_empty()).then(|| self.agreement(|trial| trial.joined_ns))
    }

    fn agreement(&self, time_ns: fn(&Trial) -> Option<f64>) -> Agreement {
        let times: Vec<_> = self.trials.iter().filter_map(time_ns).collect();
        Agreement {
            unfinished: self.trials.len() - times.len(),
            reached: times.len() as f64 / self.trials.len() as f64,
            time_ns: Spread::of(times),
        }
    }

    fn over_crashes(&self, of: impl Fn(&Crash) -> Option<f64>) -> Option<Spread> {
        Spread::of(self.crashes.iter().filter_map(of).collect())
    }

    fn over_trials(&self, of: impl Fn(&Trial) -> f64) -> Spread {
        Spread::of(self.trials.iter().map(of).collect()).expect("there is a trial")
    }

    fn add_crash(&mut self, crashed: NodeId, observed: &Observed, remaining: &[&Survivor]) {
        let swim = &self.scenario.swim;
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
///
/// Real nodes do not begin their periods at the same moment, and take longer; `clocks = "asynchronous"` models that.
fn theory(point: &Point) -> Option<f64> {
    let nodes = point.cluster.nodes as f64;
    let swim = Swim::of(point);
    let spared = (1.0 - 1.0 / (nodes - 1.0)).powf(nodes - swim.crashes as f64);
    (swim.clocks == Rounds::Synchronous && 2.0 * swim.crashes as f64 <= nodes).then(|| 1.0 / (1.0 - spared))
}
