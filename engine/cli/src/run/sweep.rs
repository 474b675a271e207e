//! An open run: it searches its curves, measures and stores its points, and records how it ended.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use quorumbench_analysis::answer::precisions;
use quorumbench_analysis::gaps::{Wanted, gaps};
use quorumbench_analysis::limits::{Limit, Limits, wanted_trials};
use quorumbench_analysis::ratios::next_check;
use quorumbench_analysis::safety::VIOLATION;
use quorumbench_analysis::uncertain_rates::UncertainRates;
use quorumbench_config::spec::metrics::described_metrics;
use quorumbench_config::spec::{MIN_ROUNDS, Placement, Point, Run, Spec, StoppingRule};
use quorumbench_config::text::json_text;
use quorumbench_harness::cluster::Phase;
use quorumbench_harness::results::searched::SEARCHED;
use quorumbench_harness::results::{Ending, RunDir, StoredRun};
use quorumbench_harness::runner::finished::{Finished, RunError};
use quorumbench_harness::runner::job::{Experiment, Job, PointRun, Threshold, WantedTrials};
use quorumbench_harness::runner::references::References;
use quorumbench_machines::host::doctor::Watch;
use quorumbench_machines::remote::{self, Hosts};
use quorumbench_systems::{self as systems, SharedClusters};
use serde_json::{Value as Json, json};

use super::ahead::{Ahead, threads_for};
use super::commands::{self, Examined, Task};
use super::hosts::run_of;
use super::order::{RunOrder, first_rounds, lasts, rounds_in};
use super::rates;
use super::settling::Settled;
use crate::progress::{Observer, Planned, SearchProgress};

/// Open run, with the points that are left to measure. [`search_rates`](Self::search_rates) it, and then [`run`](Self::run) it.
pub(super) struct Sweep<'a> {
    pub(super) experiment: Experiment<'a>,
    /// The experiment's config, with the rates that were found for it.
    pub(super) spec: Spec,
    /// The folder that the config's paths are relative to.
    pub(super) folder: PathBuf,
    pub(super) plan: Vec<PointRun>,
    pub(super) dir: RunDir,
    pub(super) finished: Finished,
    pub(super) references: References,
    pub(super) watch: Watch,
    /// The moment from which `run.budget` counts.
    pub(super) began: Instant,
    /// The limits for which points get more trials.
    pub(super) to_prove: Vec<Limit>,
    /// True if the run itself gives the verdict on these limits, and not a search.
    pub(super) has_slo: bool,
    /// Set while the probes and points of a searched curve may share the cluster of a started system.
    pub(super) shared_clusters: Option<SharedClusters>,
}

/// The round that is being measured.
struct Round {
    number: Option<usize>,
    began: Instant,
}

/// Passes the phases of a simulation on to the thread that shows them.
struct PhaseObserver<'a>(&'a mut dyn FnMut(Phase));

impl Observer for PhaseObserver<'_> {
    fn phase(&mut self, phase: Phase) {
        (self.0)(phase);
    }
}

impl Sweep<'_> {
    /// Prepares for measuring, and finds the rates if the config leaves them to the run.
    pub(super) fn search_rates(&mut self, interrupted: &AtomicBool, tell: &mut dyn FnMut(&str, SearchProgress<'_>)) {
        if !self.spec.points().iter().all(Point::is_simulated) {
            super::allocator::keep_freed_memory();
        }
        systems::keep_logs_in(self.dir.path());
        let is_searched = self.spec.has_auto_rate() || self.dir.manifest().get(SEARCHED).is_some();
        self.shared_clusters = is_searched.then(SharedClusters::begin);
        if !self.spec.has_auto_rate() {
            return;
        }
        self.plan.clear();
        let adopted =
            rates::searched(&self.spec, &self.points(), None, interrupted, tell).and_then(|(spec, curves)| {
                self.dir.note(SEARCHED, json!(curves));
                self.finished.planned = 0;
                self.adopt(spec, &BTreeSet::new())
            });
        self.finished.failure = adopted.err();
    }

    /// Measures the planned points. Searched curves then get further rates, until their max throughputs and their highest rates within the
    /// `limits` are known to a step. With `run.repetitions = "auto"`, further rounds follow.
    pub(super) fn run(
        mut self,
        limits: Option<&Limits>,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Finished {
        self.has_slo = limits.is_some();
        self.to_prove.extend(limits.iter().flat_map(|limits| limits.limits()));
        if let Err(error) = self.measure_all(limits, interrupted, observer) {
            self.finished.failure = Some(error);
        }
        self.shared_clusters = None;
        // The folder belongs to this run, and is empty: each point has removed its logs.
        let _ = std::fs::remove_dir(self.dir.path().join(LOGS));
        self.end()
    }

    fn measure_all(
        &mut self,
        limits: Option<&Limits>,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        self.measure(interrupted, observer)?;
        if self.dir.manifest().get(SEARCHED).is_some() && !self.finished.ended_early() {
            self.add_rates(limits, interrupted, observer)?;
        }
        match self.spec.stopping_rule() {
            Some(rule) => {
                self.add_seeds(rule, interrupted, observer)?;
                let is_decided = !self.to_prove.is_empty() && self.spec.only_proves_slo();
                if is_decided { Ok(()) } else { self.add_rounds(rule, interrupted, observer) }
            }
            None => Ok(()),
        }
    }

    fn add_rates(
        &mut self,
        limits: Option<&Limits>,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        let is_noisy = limits.is_none() && !self.spec.points().iter().all(Point::is_simulated);
        for narrowing in 0..if is_noisy { MAX_NOISY_NARROWINGS } else { MAX_NARROWINGS } {
            let run = self.stored(self.finished.lines());
            let mut gaps = gaps(&run, limits).unwrap_or_default();
            // A measured highest sustained rate moves by more than a step, so the stretch above it is halved only once. With many rounds, the
            // estimate of the max throughput is finer than any step, and those rounds need the time.
            let halves = !is_noisy || narrowing == 0 && self.spec.stopping_rule().is_none();
            gaps.retain(|gap| halves || !matches!(gap.wanted, Wanted::Between(_, Some(_))));
            let Some(spec) = rates::narrowed(&self.spec, &gaps)? else { break };
            self.adopt(spec, &self.spec.points().iter().map(identity).collect())?;
            self.measure(interrupted, observer)?;
        }
        Ok(())
    }

    /// Stores a config with other rates, and plans its points, except those that were `tried`.
    fn adopt(&mut self, spec: Spec, tried: &BTreeSet<String>) -> Result<(), RunError> {
        let is_new: Vec<bool> = spec.points().iter().map(|point| !tried.contains(&identity(point))).collect();
        self.plan = RunOrder::of(&spec, self.dir.manifest()).plan(0..first_rounds(&spec, true));
        self.plan.retain(|point_run| is_new[point_run.point]);
        // The points have other indices now.
        self.references.instructions.clear();
        described_points(&spec).into_iter().for_each(|(key, value)| self.dir.note(key, value));
        self.spec = spec;
        self.count_plan();
        Ok(self.dir.progress(self.finished.count())?)
    }

    /// Adds rounds while a simulated point with faults has met the SLO with each seed so far. Another seed may draw a longer election.
    fn add_seeds(
        &mut self,
        rule: StoppingRule,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        let (order, points) = (RunOrder::of(&self.spec, self.dir.manifest()), self.spec.points());
        let is_drawn = |point: &Point| point.is_virtual() && !point.faults().is_empty();
        let is_searched = self.dir.manifest().get(SEARCHED).is_some();
        while !self.to_prove.is_empty() && !is_searched && self.finished.failure.is_none() {
            let lines = self.finished.lines();
            let rounds = rounds_in(&lines);
            let mut open: BTreeSet<usize> = (0..points.len()).filter(|&index| is_drawn(&points[index])).collect();
            for (line, point_run) in lines.iter().zip(order.matching(&order.plan(0..rounds), &lines)) {
                let misses = |limit: &Limit| limit.metric.limited_value(line).is_some_and(|it| !limit.admits(it));
                if let Some(point_run) = point_run.filter(|_| self.to_prove.iter().any(misses)) {
                    open.remove(&point_run.point);
                }
            }
            if open.is_empty() || !(MIN_ROUNDS..PROVING_SEEDS).contains(&rounds) || self.began.elapsed() >= rule.budget
            {
                break;
            }
            // All points get these seeds, since ratios compare them seed by seed.
            self.plan = order.plan(rounds..rounds + MIN_ROUNDS);
            self.count_plan();
            self.measure(interrupted, observer)?;
        }
        Ok(())
    }

    /// Adds rounds for the points whose ratios are not yet known well enough, and for the uncertain rates of curves. Only the width of an interval counts: a run that
    /// stopped as soon as one excluded 1 would call equal candidates different in a third of all cases.
    fn add_rounds(
        &mut self,
        rule: StoppingRule,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        let is_searched = self.dir.manifest().get(SEARCHED).is_some();
        let mut round_time = Duration::ZERO;
        // A run whose budget has ended its first rounds gets no further one.
        if rounds_in(&self.finished.lines()) < first_rounds(&self.spec, is_searched) {
            return Ok(());
        }
        // More rounds do not mend a point that fails.
        while self.finished.failure.is_none() {
            // The last rounds may have sustained a rate that was meant to overload the cluster.
            if is_searched && !round_time.is_zero() && self.began.elapsed() + RATE_ROUNDS * round_time < rule.budget {
                self.add_rates(None, interrupted, observer)?;
            }
            let (order, points) = (RunOrder::of(&self.spec, self.dir.manifest()), self.spec.points());
            let has_candidates = points.iter().any(|point| !point.cluster.protocol.is_baseline());
            let is_baseline =
                |&index: &usize| is_searched && has_candidates && points[index].cluster.protocol.is_baseline();
            let baselines: BTreeSet<usize> = (0..points.len()).filter(is_baseline).collect();
            let lines = self.finished.lines();
            let rounds = rounds_in(&lines);
            let run = self.stored(lines);
            let mut rows = precisions(&run).unwrap_or_default();
            let refines = is_searched && rounds >= MIN_ROUNDS;
            let mut uncertain =
                if refines { UncertainRates::of(&run, rule.precision) } else { UncertainRates::default() };
            let worst = rows.iter().map(|row| row.precision).fold(0.0, f64::max);
            observer.precision(rounds, if rounds < MIN_ROUNDS { 0.0 } else { worst });
            rows.retain(|row| rounds < MIN_ROUNDS || row.precision > rule.precision);
            let lines: Vec<Json> = rows.into_iter().flat_map(|row| row.lines).collect();
            let found = order.matching(&order.plan(0..rounds_in(&lines)), &lines);
            let pending: BTreeSet<usize> = found.into_iter().flatten().map(|point_run| point_run.point).collect();
            let worst = if pending.is_empty() { uncertain.worst() } else { worst };
            let further =
                rounds..if rounds < MIN_ROUNDS { MIN_ROUNDS } else { next_check(rounds, worst, rule.precision) };
            if pending.is_empty() && uncertain.is_empty() || further.is_empty() {
                break;
            }
            // A machine that gets faster must not sustain the overload for long.
            let is_watched = is_searched && !points.iter().all(Point::is_simulated);
            for round in further.take(if is_watched { MAX_UNWATCHED_ROUNDS } else { usize::MAX }) {
                if interrupted.load(Ordering::Relaxed) {
                    return Err(RunError::Interrupted);
                } else if self.began.elapsed() + round_time >= rule.budget {
                    return Ok(());
                }
                let began = Instant::now();
                self.plan = order.plan(round..round + 1);
                let has_baselines = round < MIN_ROUNDS || round % BASELINE_ROUNDS == 0;
                let refined = uncertain.take_round();
                self.plan.retain(|run| {
                    let is_pending = pending.contains(&run.point) && (has_baselines || !baselines.contains(&run.point));
                    is_pending || refined.iter().any(|rate| rate.has(&points[run.point]))
                });
                self.count_plan();
                self.measure(interrupted, observer)?;
                round_time = began.elapsed();
            }
        }
        Ok(())
    }

    /// Adds the plan to the number of planned points.
    fn count_plan(&mut self) {
        self.finished.planned += self.plan.len();
        self.dir.note("planned_points", json!(self.finished.planned));
    }

    fn stored(&self, lines: Vec<Json>) -> StoredRun {
        StoredRun::of_lines(self.dir.path(), self.dir.manifest().clone(), lines)
    }

    /// Measures the plan. A point that fails is noted, and an error ends the run.
    fn measure(&mut self, interrupted: &AtomicBool, observer: &mut dyn Observer) -> Result<(), RunError> {
        let (points, plan) = (self.points(), std::mem::take(&mut self.plan));
        let planned = plan.iter().map(|run| &points[run.point]).map(|point| planned(point, run_of(&self.spec, point)));
        observer.plan(self.spec.name(), planned.collect());
        let (run, total) = (self.spec.run(), plan.len());
        let experiment = Experiment { command_line: Vec::new(), ..self.experiment };
        let labels: Vec<String> = points.iter().map(|point| self.spec.label(point)).collect();
        let is_virtual = |point_run: &PointRun| commands::is_virtual(&points[point_run.point]);
        let thresholds = self.thresholds();
        let (mut begun, mut round) = (0, Round { number: None, began: Instant::now() });
        // Nothing is simulated while a point in real time is measured.
        for stretch in plan.chunk_by(|one, next| is_virtual(one) == is_virtual(next)) {
            let of_stretch = stretch.iter().map(|point_run| &points[point_run.point]);
            let threads = is_virtual(&stretch[0]).then(|| threads_for(of_stretch, run)).filter(|&threads| threads > 1);
            let compute = |at: usize, stop: &AtomicBool, progress: &mut dyn FnMut(Phase)| {
                let (point_run, index) = (stretch[at], stretch[at].point);
                let task = Task {
                    experiment: &experiment,
                    point: &points[index],
                    point_run,
                    label: &labels[index],
                    to_prove: &thresholds,
                };
                task.measure(None, stop, &mut PhaseObserver(progress))
            };
            let flow = Ahead::scope(stretch.len(), threads.unwrap_or(0), &compute, |ahead| {
                for (at, &point_run) in stretch.iter().enumerate() {
                    let (point, label) = (&points[point_run.point], &labels[point_run.point]);
                    if self.is_out_of_time(point_run.repetition, &mut round) {
                        self.finished.planned -= total - begun;
                        self.dir.note("planned_points", json!(self.finished.planned));
                        return Ok(ControlFlow::Break(()));
                    }
                    begun += 1;
                    if self.finished.gives_up(label, point_run.repetition) {
                        continue;
                    }
                    observer.begin(begun - 1, total, label);
                    SharedClusters::stop_unless_for(point);
                    let simulated = threads.map(|_| ahead.take(at, interrupted, &mut |phase| observer.phase(phase)));
                    self.point(point, (point_run, label), simulated, interrupted, observer)?;
                    if interrupted.load(Ordering::Relaxed) && begun < total {
                        return Err(RunError::Interrupted);
                    }
                }
                Ok(ControlFlow::Continue(()))
            })?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Notes the round of the next point. Returns true if that begins a further round, for which `run.budget` has no time.
    fn is_out_of_time(&self, repetition: usize, round: &mut Round) -> bool {
        let Some(last) = round.number.replace(repetition) else { return false };
        if last == repetition {
            return false;
        }
        let took = std::mem::replace(&mut round.began, Instant::now()).elapsed();
        self.spec.stopping_rule().is_some_and(|rule| self.began.elapsed() + took >= rule.budget)
    }

    fn thresholds(&self) -> Vec<Threshold> {
        let threshold = |limit: &Limit| Threshold { metric: limit.metric, value: self.has_slo.then_some(limit.value) };
        self.to_prove.iter().map(threshold).collect()
    }

    fn points(&self) -> Vec<Point> {
        with_logs(points_in(&self.spec, &self.folder), &self.dir.path().join(LOGS))
    }

    /// Stores one repetition of a point, after measuring it unless another thread has `simulated` it.
    fn point(
        &mut self,
        point: &Point,
        (point_run, label): (PointRun, &str),
        simulated: Option<Result<Settled<Examined>, RunError>>,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        let thresholds = self.thresholds();
        let Self { experiment, dir, finished, references, to_prove, .. } = self;
        let wanted: &WantedTrials<'_> = &|line| wanted_trials(to_prove, line);
        let wanted_trials = (!to_prove.is_empty()).then_some(wanted);
        let job = Job {
            experiment,
            point,
            point_run,
            label,
            interrupted,
            observer,
            dir,
            finished,
            references,
            wanted_trials,
            to_prove: &thresholds,
        };
        let stored = match simulated {
            Some(simulated) => simulated.and_then(|examined| commands::store(job, examined)),
            None => commands::runner_of(point).run(job),
        };
        match stored {
            Ok(()) => Ok(dir.progress(finished.count())?),
            Err(error) if error.is_of_a_point() => {
                observer.failed(&error.cause());
                finished.add_failed(label.into(), point_run.repetition, error.cause());
                finished.failure.get_or_insert(error);
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Records in the manifest how the run ended.
    fn end(self) -> Finished {
        let points = self.points();
        let Self { mut dir, mut finished, references, mut watch, .. } = self;
        let hosts = hosts_of(&points);
        hosts.iter().for_each(|hosts| watch.add(hosts.watched()));
        // The round trip between cores is measured on this machine only.
        let here = finished.stored.iter().filter(|line| line["world"] != "virtual" && hosts.is_none());
        let round_trips =
            here.filter_map(|line| line["core_round_trip_ns"].as_array()).flatten().filter_map(Json::as_f64);
        let (doctor, doubts) = watch.end(&points, references.disks.values(), round_trips);
        finished.doubts = doubts;
        finished.unstored = dir.take_unstored();
        dir.note("doctor", doctor);
        if !finished.failed.is_empty() {
            dir.note("failed", json!(finished.failed));
        }
        if let Some(violation) = finished.violation() {
            dir.note(VIOLATION, json!(violation));
        }
        dir.note("figures", described_metrics(&finished.lines()));
        let ending = match &finished.failure {
            None => Ending::Complete,
            Some(RunError::Interrupted) => Ending::Interrupted,
            Some(_) => Ending::Failed,
        };
        if let Err(error) = dir.finish(ending, finished.error(), finished.count())
            && !finished.ended_early()
        {
            finished.failure = Some(error.into());
        }
        finished
    }
}

/// Returns a text that tells a point from all others, whatever rates the config has.
fn identity(point: &Point) -> String {
    Json::Object(point.axes()).to_string()
}

fn planned(point: &Point, run: Run) -> Planned {
    let axes = point.axes().iter().map(|(axis, value)| (axis.clone(), json_text(value))).collect();
    Planned { axes, lasts: lasts(point, run) }
}

/// Returns the other hosts that points run on, if they do.
pub(super) fn hosts_of(points: &[Point]) -> Option<Arc<Hosts>> {
    points.iter().find_map(remote::of)
}

/// Returns the points of a config whose paths are relative to `folder`.
pub(super) fn points_in(spec: &Spec, folder: &Path) -> Vec<Point> {
    let mut points = spec.points();
    let paths = points.iter_mut().filter_map(|point| point.storage.path.as_mut());
    paths.filter(|path| !path.starts_with("~")).for_each(|path| *path = folder.join(&path));
    points
}

/// Gives a folder for their logs to the points that name none. Other hosts have folders of their own.
pub(super) fn with_logs(mut points: Vec<Point>, logs: &Path) -> Vec<Point> {
    let here = points.iter_mut().filter(|point| point.cluster.placement != Placement::Hosts);
    here.for_each(|point| _ = point.storage.path.get_or_insert_with(|| logs.to_owned()));
    points
}

/// Returns the keys of a manifest that say which points the run has.
pub(super) fn described_points(spec: &Spec) -> [(&'static str, Json); 4] {
    [
        ("planned_points", json!(spec.points().len() * spec.run().repetitions)),
        ("points", json!(spec.chosen().map(|places| places.iter().map(|place| place + 1).collect::<Vec<_>>()))),
        ("varied", json!(spec.varied())),
        ("spec", spec.resolved()),
    ]
}

/// The folder in that of a run in which replicas keep their logs.
pub(super) const LOGS: &str = "logs";
/// No ratio to the curve of a baseline is stated, so it takes part in only one of so many further rounds. That still spreads its
/// windows over the same time as the others'.
const BASELINE_ROUNDS: usize = 3;
/// Rounds whose time must be left for further rates to be of use.
const RATE_ROUNDS: u32 = 10;
/// Most rounds of measured curves between two looks at their rates.
const MAX_UNWATCHED_ROUNDS: usize = 15;
/// The seeds that must all meet an SLO. Then at least 95 % of all seeds do, at 95 % confidence.
const PROVING_SEEDS: usize = 60;
/// Most times that rates are added. Five narrow a whole decade to a step.
const MAX_NARROWINGS: usize = 8;
/// The same for max throughputs in real time, which move from one measurement to the next.
const MAX_NOISY_NARROWINGS: usize = 3;
