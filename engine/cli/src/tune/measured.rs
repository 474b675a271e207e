//! Bench that measures each trial as an ordinary run, in a folder of its own.

use std::collections::BTreeMap;
use std::fs;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use quorumbench_analysis::safety::acknowledges_early;
use quorumbench_config::spec::SpecError;
use quorumbench_config::spec::metrics::{Metric, ResultKind};
use quorumbench_config::text::console::{note, shown, typed};
use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::diagnosis::doubts::{Source, failing, named, warned};
use quorumbench_harness::results::{PointRecord, StoreError};
use quorumbench_machines::host::scratch;
use serde::Deserialize;
use serde_json::Value as Json;

use super::journal::{Step, run_folder};
use super::objective::Goal;
use super::slo::{BOUND, DEPOSED, FAILED, OWN_NAMES, PROOF_TRIALS, Slo, SloVerdict};
use super::space::Space;
use super::{Bench, Observation, SearchPhase, Settings, TrialLoad, TuneTrial};
use crate::run::{self, Experiment, NoObserver, RunError};

/// Bench that stores its runs in the folder of a search.
#[derive(Debug)]
pub(super) struct Measured<'a> {
    pub(super) runner: &'a Runner<'a>,
    /// The steps so far, including one that could not be stored.
    pub(super) steps: &'a mut Vec<Step>,
    pub(super) progress: Progress,
    pub(super) interrupted: &'a AtomicBool,
}

/// Runs trials for the bench and for the threads that work ahead of it.
#[derive(Debug)]
pub(super) struct Runner<'a> {
    space: &'a Space,
    slo: &'a Slo,
    config: &'a Path,
    dir: &'a Path,
    known: Mutex<Known>,
}

#[derive(Debug, Default)]
struct Known {
    /// The trials that the journal or a worker has measured, by their [`digest`].
    results: BTreeMap<u64, (TuneTrial, Observation)>,
    /// The confidence bounds of the settings that have had enough trials. Their confirming runs need not repeat those.
    proofs: BTreeMap<Settings, BTreeMap<String, f64>>,
}

/// Returns a number that tells trials apart. Their seeds do not, because simulated candidates share those.
fn digest(trial: &TuneTrial) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(format!("{trial:?}"))
}

/// Progress on standard error.
#[derive(Debug)]
pub(super) enum Progress {
    Quiet,
    /// Status line on a terminal, which each run replaces.
    Line(ProgressBar),
    /// Without a terminal, a line for the first run of each phase. This has the last phase.
    Phases(Option<SearchPhase>),
}

impl Progress {
    pub(super) fn new(quiet: bool) -> Self {
        match (quiet, io::stderr().is_terminal()) {
            (true, _) => Self::Quiet,
            (false, false) => Self::Phases(None),
            (false, true) => {
                let style = ProgressStyle::with_template("{wide_msg}").expect("a constant template is valid");
                Self::Line(ProgressBar::with_draw_target(None, ProgressDrawTarget::stderr()).with_style(style))
            }
        }
    }

    fn show(&mut self, phase: SearchPhase, line: &str) {
        match self {
            Self::Line(bar) => bar.set_message(shown(line)),
            Self::Phases(last) if *last != Some(phase) => {
                *last = Some(phase);
                note(line);
            }
            Self::Quiet | Self::Phases(_) => {}
        }
    }
}

/// Reason why a trial has no result.
#[derive(Debug, thiserror::Error)]
pub(super) enum TrialError {
    #[error(transparent)]
    Spec(#[from] SpecError),
    #[error(transparent)]
    Run(#[from] RunError),
    /// The trial was measured, but its run could not be stored.
    #[error("{source}")]
    Unstored { seen: Box<Observation>, source: StoreError },
}

impl Bench for Measured<'_> {
    type Error = TrialError;

    fn measure(&mut self, trial: &TuneTrial) -> Result<Observation, TrialError> {
        let (runner, step) = (self.runner, self.steps.len());
        // A run of one short point may end without checking for an interruption.
        if self.interrupted.load(Ordering::Relaxed) {
            return Err(TrialError::Run(RunError::Interrupted));
        }
        let out = runner.dir.join(run_folder(step));
        let seen = match runner.result(trial) {
            Some(seen) if fs::rename(runner.folder_ahead(trial), &out).is_ok() => Ok(seen),
            _ => runner.run(trial, &out, self.interrupted),
        };
        if let Err(TrialError::Unstored { seen, .. }) = &seen {
            self.steps.push(Step::new(step, trial, seen, runner.slo));
        }
        let seen = seen?;
        runner.remember(trial, &seen);
        let step = Step::new(step, trial, &seen, runner.slo);
        self.progress.show(trial.phase, &line(&step, &runner.space.metrics()));
        self.steps.push(step);
        Ok(seen)
    }
}

impl<'a> Runner<'a> {
    /// Creates a runner for the search in the folder `dir`.
    pub(super) fn new(space: &'a Space, slo: &'a Slo, config: &'a Path, dir: &'a Path) -> Self {
        Self { space, slo, config, dir, known: Mutex::default() }
    }

    /// Keeps the result of a step, and its confidence bounds if it has any.
    pub(super) fn remember(&self, trial: &TuneTrial, seen: &Observation) {
        let mut known = self.known();
        known.results.insert(digest(trial), (trial.clone(), seen.clone()));
        let mut bounds = seen.metrics.clone();
        bounds.retain(|name, _| name.starts_with(BOUND));
        if !bounds.is_empty() {
            known.proofs.insert(trial.settings.clone(), bounds);
        }
    }

    /// Measures a trial whose step is not yet known, and keeps its result for the bench.
    pub(super) fn run_ahead(&self, trial: &TuneTrial, stop: &AtomicBool) -> Option<Observation> {
        if stop.load(Ordering::Relaxed) {
            return None;
        }
        scratch::create(&self.dir.join(AHEAD)).ok()?;
        let seen = self.result(trial).or_else(|| self.run(trial, &self.folder_ahead(trial), stop).ok())?;
        self.known().results.insert(digest(trial), (trial.clone(), seen.clone()));
        Some(seen)
    }

    /// Removes the runs that have become no step, because the search has stopped.
    pub(super) fn remove_runs_ahead(&self) {
        self.dir.join(AHEAD).parent().into_iter().for_each(scratch::remove_all_in);
    }

    fn folder_ahead(&self, trial: &TuneTrial) -> PathBuf {
        self.dir.join(AHEAD).join(digest(trial).to_string())
    }

    fn result(&self, trial: &TuneTrial) -> Option<Observation> {
        let known = self.known();
        let (measured, seen) = known.results.get(&digest(trial))?;
        (measured == trial).then(|| seen.clone())
    }

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self, trial: &TuneTrial, out: &Path, interrupted: &AtomicBool) -> Result<Observation, TrialError> {
        let spec = self.space.experiment(trial, self.slo)?;
        // Only a check counts the writes that a log has lost.
        let check = self.slo.names("lost") || run::check::is_implied(&spec);
        let experiment = Experiment { spec: &spec, config: self.config, out, command_line: typed(), check };
        let proof = self.known().proofs.get(&trial.settings).cloned();
        // Short runs only rank the candidates.
        let to_prove =
            if trial.phase == SearchPhase::Halving || proof.is_some() { Vec::new() } else { self.slo.limits() };
        let finished = run::run_to_prove(&experiment, to_prove.clone(), interrupted, &mut NoObserver)?;
        let stored = finished.lines().into_iter().next();
        let store_error = match finished.failure {
            Some(RunError::Store(error)) if stored.is_some() => Some(error),
            // Settings that acknowledge writes early are expected to lose some. They miss the SLO, and others may meet it.
            Some(RunError::Unsafe { .. }) if acknowledges_early(&stored) => None,
            Some(failure) => return Err(TrialError::Run(failure)),
            None => None,
        };
        let stored = stored.expect("a successful run has a point");
        let point = PointRecord::deserialize(&stored).ok();
        let mut seen = observed(&stored, point.as_ref(), self.slo, self.space.objective.goal);
        seen.metrics.extend(proof.unwrap_or_default());
        for limit in &to_prove {
            if let Some(share) = limit.share_in(&stored) {
                seen.metrics.insert(format!("{BOUND}{}", limit.metric.name), share.worst);
                seen.metrics.insert(PROOF_TRIALS.into(), share.trials as f64);
            }
        }
        if let Goal::Key(key) = self.space.objective.goal {
            seen.metrics.extend(trial.settings.number(key).map(|value| (key.coordinate.to_owned(), value)));
        }
        match store_error {
            Some(source) => Err(TrialError::Unstored { seen: Box::new(seen), source }),
            None => Ok(seen),
        }
    }
}

/// The folder in that of a search for the runs of workers.
const AHEAD: &str = "runs/ahead";

/// Describes a finished step in one line of text.
pub(super) fn line(Step { step, trial, verdict, seen, .. }: &Step, metrics: &[Metric; 2]) -> String {
    let (phase, settings) = (trial.phase.name(), trial.settings.text());
    let found = match trial.load {
        TrialLoad::Closed => format!("peaks at {} commands/s", thousands(seen.throughput)),
        TrialLoad::Open { rate } => {
            format!("{} commands/s, p99 {}", thousands(rate), time_text(seen.metric("p99")))
        }
        TrialLoad::Epidemics { trials } => {
            let [goal, delay] =
                metrics.map(|metric| format!("{} {}", metric.name, metric.text(seen.metric(metric.name))));
            format!("{trials} trials, {goal}, {delay}")
        }
    };
    let verdict = match (trial.load, verdict) {
        (TrialLoad::Closed, _) => String::new(),
        (_, SloVerdict::Held) => ": met the SLO".into(),
        (_, SloVerdict::Missed(why)) => format!(": missed the SLO, {why}"),
        (_, SloVerdict::GeneratorLimited(why)) => format!(": generator-limited, {why}"),
    };
    format!("  {:4} {phase:10} {settings}: {found}{verdict}", step + 1)
}

/// Returns every metric of a stored line, and under their names in a search the goal and its delay.
fn observed(line: &Json, point: Option<&PointRecord>, slo: &Slo, goal: Goal) -> Observation {
    let lowered = if let Goal::Metric(metric) = goal { Some(metric) } else { None };
    let family = ResultKind::of(line);
    let own = OWN_NAMES
        .into_iter()
        .chain([("traffic", family.goal), ("rounds_mean", family.delay)])
        .filter(|_| point.is_none());
    let named = family
        .metrics()
        .chain(slo.metrics())
        .chain(lowered)
        .map(|metric| (metric.name, metric))
        .chain(own.map(|(own, name)| (own, Metric::known(name))));
    let named = named.filter(|(_, metric)| !metric.is_unfinished(line));
    let value = |metric: Metric| metric.limited_value(line).filter(|value| value.is_finite());
    let mut metrics: BTreeMap<_, _> =
        named.filter_map(|(name, metric)| Some((name.to_owned(), value(metric)?))).collect();
    let limited: Vec<Metric> = slo.metrics().chain(lowered).collect();
    let judged = limited.iter().copied().chain([Metric::known(family.goal)]);
    let failed = judged.filter_map(|metric| failing(std::slice::from_ref(line), metric, &limited));
    metrics.extend(failed.map(|doubt| (format!("{FAILED}{}", doubt.kind.code), 1.0)));
    if point.is_some_and(is_deposed) && !slo.names("elections") {
        metrics.insert(format!("{FAILED}{DEPOSED}"), 1.0);
    }
    // Commands that wait because too many are in flight are late by the system's fault, not the generator's.
    let late = warned(std::slice::from_ref(line), None).into_iter().find(|doubt| doubt.kind.is_of_generator);
    let generator = late.filter(|_| point.is_none_or(|point| point.late == 0)).map(|doubt| doubt.found.text);
    let Some(point) = point else { return Observation { metrics, generator, ..Observation::default() } };
    Observation {
        throughput: point.completed_per_s,
        metrics,
        overloaded: point.is_behind(),
        lost: point.errors,
        generator,
    }
}

/// Returns whether a run lost a leader that no fault had hit, which rules its settings out in an answer too.
fn is_deposed(point: &PointRecord) -> bool {
    matches!(named(DEPOSED).map(|kind| kind.source), Some(Source::Commands(find)) if find(point).is_some())
}
