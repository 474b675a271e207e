//! Runs an experiment: every point in a fair order, with each result stored at once.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime};

use quorumbench_protocols::Prng;
use serde_json::{Value as Json, json};

use crate::bundled;
use crate::cluster::{self, DriveError};
use crate::figures::described_figures;
use crate::host;
use crate::host::doctor::Watch;
use crate::host::fingerprint::{fingerprint_hash, fingerprint_of};
use crate::progress::Planned;
use crate::remote::{self, Hosts};
use crate::results::{Ending, RunDir};
use crate::spec::{CounterName, Emulation, Mover, Placement, Point, ProtocolName, Run, Spec, question};
use crate::text::{json_text, shortened};

pub(crate) mod cli;
mod commands;
pub(crate) mod external;
mod figures;
pub(crate) mod finished;
mod guests;
pub(crate) mod hosts;
pub(crate) mod job;
mod notes;
mod output;
mod placed;
mod plan;
pub(crate) mod references;
mod resume;
pub(crate) mod runner;
mod settings;
mod stalls;

#[doc(hidden)]
pub use crate::progress::NoObserver as Silence;
pub use crate::progress::{NoObserver, Observer};
pub use crate::results::store::ResumeError;
pub use finished::{FailedPoint, Finished, RunError};
pub use job::Experiment;
use job::{Job, PointRun};
pub(crate) use notes::notes;
use references::{References, without_protocol};
pub use resume::StoppedRun;

/// Runs every point. Points that cannot be measured are skipped and listed in [`Finished::failed`]. Setting
/// `interrupted` ends the run after cleaning up; finished points stay on disk.
///
/// # Errors
/// [`RunError`] if the run cannot begin, because its folder cannot be created, or the emulated links or the
/// congestion control that all points need are not available. Later failures are part of [`Finished`].
pub fn run(
    experiment: &Experiment<'_>,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<Finished, RunError> {
    let spec = experiment.spec;
    let points = spec.points();
    for &mover in Mover::ALL {
        let needs = |Point { network, .. }: &Point| network.emulation == Emulation::Packets && network.mover == mover;
        if points.iter().all(needs) {
            cluster::probe_packets(mover).map_err(|source| RunError::Drive { label: String::new(), source })?;
        }
    }
    if points.iter().all(|point| point.cluster.transport.is_tcp()) {
        // All points have the same congestion control.
        cluster::tcp_congestion(&points[0]).map_err(|source| RunError::Drive { label: String::new(), source })?;
    }
    check_counter(&points).map_err(|source| RunError::Drive { label: String::new(), source })?;
    hosts_of(&points).iter().for_each(|hosts| hosts.assign(&points));
    let plan = plan(&points, spec);
    let watch = watch(&points, experiment.out);
    let manifest = manifest(experiment, plan.len(), &points, &watch);
    let dir = RunDir::create(experiment.out, spec.name(), SystemTime::now(), manifest).map_err(RunError::Store)?;
    let finished = Finished::new(dir.path(), plan.len());
    let sweep = Sweep { experiment, points, plan, dir, finished, references: References::default(), watch };
    Ok(sweep.run(interrupted, observer))
}

/// Returns the counter of instructions that the points ask for, if this machine has it.
fn check_counter(points: &[Point]) -> Result<CounterName, DriveError> {
    let asked = points.iter().map(|point| point.counter).find(|&counter| counter != CounterName::Off);
    host::instructions::available(asked.unwrap_or(CounterName::Off)).map_err(DriveError::at(cluster::counting::KEY))
}

/// Open run, with the points that are left to measure.
struct Sweep<'a> {
    experiment: &'a Experiment<'a>,
    points: Vec<Point>,
    plan: Vec<PointRun>,
    dir: RunDir,
    finished: Finished,
    references: References,
    watch: Watch,
}

impl Sweep<'_> {
    fn run(mut self, interrupted: &AtomicBool, observer: &mut dyn Observer) -> Finished {
        let spec = self.experiment.spec;
        observer.found(&self.watch.lines(&self.points));
        let planned = self.plan.iter().map(|point_run| planned(&self.points[point_run.point], spec.run()));
        observer.plan(spec.name(), planned.collect());
        let logs = self.dir.path().join("logs");
        // Other hosts have folders of their own.
        let here = self.points.iter_mut().filter(|point| point.cluster.placement != Placement::Hosts);
        here.for_each(|point| _ = point.storage.path.get_or_insert(logs.clone()));
        let mut failure = None;
        let plan = std::mem::take(&mut self.plan);
        for (index, &point_run) in plan.iter().enumerate() {
            let label = label(&self.points[point_run.point], spec);
            if self.finished.gives_up(&label, point_run.repetition) {
                continue;
            }
            observer.begin(index, plan.len(), &label);
            match self.point(point_run, &label, interrupted, observer) {
                Err(error) if error.is_of_a_point() => {
                    observer.failed(&error.cause());
                    self.finished.add_failed(label, point_run.repetition, error.cause());
                    failure.get_or_insert(error);
                }
                Err(error) => {
                    failure = Some(error);
                    break;
                }
                Ok(()) => {}
            }
            if interrupted.load(Ordering::Relaxed) && index + 1 < plan.len() {
                failure = Some(RunError::Interrupted);
                break;
            }
        }
        // The folder belongs to this run, and is empty: each point has removed its logs.
        let _ = std::fs::remove_dir(logs);
        self.finished.failure = failure;
        self.end()
    }

    /// Measures one repetition of a point and stores the result.
    fn point(
        &mut self,
        point_run: PointRun,
        label: &str,
        interrupted: &AtomicBool,
        observer: &mut dyn Observer,
    ) -> Result<(), RunError> {
        let Self { experiment, points, dir, finished, references, .. } = self;
        let point = &points[point_run.point];
        let job = Job { experiment, point, point_run, label, interrupted, observer, dir, finished, references };
        commands::runner_of(point).run(job)?;
        Ok(dir.progress(finished.count())?)
    }

    /// Records in the manifest how the run ended.
    fn end(self) -> Finished {
        let Self { points, mut dir, mut finished, references, mut watch, .. } = self;
        let hosts = hosts_of(&points);
        hosts.iter().for_each(|hosts| watch.add(hosts.watched()));
        // The round trip between cores is measured on this machine only.
        let here = finished.points.iter().filter(|point| !point.is_virtual() && hosts.is_none());
        let round_trips = here.flat_map(|point| point.core_round_trip_ns);
        let (doctor, doubts) = watch.end(&points, references.disks.values(), round_trips);
        finished.doubts = doubts;
        dir.note("doctor", doctor);
        if !finished.failed.is_empty() {
            dir.note("failed", json!(finished.failed));
        }
        dir.note("figures", described_figures(&finished.lines()));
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

/// Returns the order of a run: repetition by repetition, so that compared points are interleaved. Within a
/// repetition, points that differ only in their protocol are neighbours: first `echo`, then `star`, then the others,
/// because each is compared with those before it. Groups of neighbours, and the other protocols within one, are in a
/// seeded random order.
fn plan(points: &[Point], spec: &Spec) -> Vec<PointRun> {
    let mut groups: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, point) in points.iter().enumerate() {
        groups.entry(without_protocol(point)).or_default().push(index);
    }
    let seeds = Prng::new(spec.run().seed);
    let mut plan = Vec::new();
    for repetition in 0..spec.run().repetitions {
        let mut order = seeds.fork(u64::MAX - repetition as u64);
        let mut groups: Vec<_> = groups.values().cloned().collect();
        order.shuffle(&mut groups);
        for mut group in groups {
            order.shuffle(&mut group);
            group.sort_by_key(|&index| match points[index].cluster.protocol {
                ProtocolName::Echo => 0,
                protocol => 1 + u8::from(!protocol.is_floor()),
            });
            plan.extend(group.into_iter().map(|point| {
                let seed = seeds.fork(point as u64).fork(repetition as u64).next_u64();
                PointRun { point, repetition, seed }
            }));
        }
    }
    plan
}

fn planned(point: &Point, run: Run) -> Planned {
    let axes = point.axes().iter().map(|(axis, value)| (axis.clone(), json_text(value))).collect();
    Planned { axes, lasts: lasts(point, run) }
}

/// Returns the minimum duration of one repetition of a point.
pub(crate) fn lasts(point: &Point, run: Run) -> Duration {
    point.estimate().unwrap_or(run.warmup + run.duration)
}

/// Returns a point's coordinates on the axes that vary.
fn label(point: &Point, spec: &Spec) -> String {
    let axes = point.axes();
    let varied = spec.varied().into_iter();
    varied.filter_map(|axis| Some(format!("{axis}={}", json_text(axes.get(axis)?)))).collect::<Vec<_>>().join("/")
}

/// Returns the other hosts that points run on, if they do.
fn hosts_of(points: &[Point]) -> Option<Arc<Hosts>> {
    points.iter().find_map(remote::of)
}

/// Describes the machine that `points` run on, or all of their hosts as one.
pub(crate) fn described(points: &[Point]) -> Json {
    hosts_of(points).map_or_else(host::describe, |hosts| hosts.description())
}

/// Begins to watch the machine that `points` run on, or their hosts.
fn watch(points: &[Point], folder: &Path) -> Watch {
    match hosts_of(points) {
        Some(hosts) => Watch::elsewhere(hosts.examine(&points[0], true)),
        None => Watch::begin(points, folder),
    }
}

fn manifest(experiment: &Experiment<'_>, planned: usize, points: &[Point], watch: &Watch) -> Json {
    let host = described(points);
    let fingerprint = fingerprint_of(&json!({ "host": host }));
    let mut manifest = json!({
        "schema": "quorumbench.manifest/1",
        "name": experiment.spec.name(),
        "config": experiment.config.display().to_string(),
        "folder": std::env::current_dir().ok().map(|folder| folder.display().to_string()),
        "question": bundled::read(experiment.config).ok().as_deref().and_then(question).map(|question| shortened(&question)),
        "command_line": experiment.command_line,
        "started": humantime::format_rfc3339_seconds(SystemTime::now()).to_string(),
        "commit": host::measured_commit(),
        "planned_points": planned,
        "points": experiment.spec.chosen().map(|places| places.iter().map(|place| place + 1).collect::<Vec<_>>()),
        "check": experiment.check,
        "varied": experiment.spec.varied(),
        "spec": experiment.spec.resolved(),
        "host": host,
        "fingerprint": fingerprint_hash(&fingerprint),
        "notes": notes(experiment.spec),
        "doctor": watch.findings(),
    });
    if let Some(hosts) = hosts_of(points) {
        manifest["hosts"] = hosts.descriptions().into();
    }
    guests::add_guests(&mut manifest, points);
    manifest
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spec() -> Spec {
        let text = "name = \"x\"\n[cluster]\nprotocol = [\"raft\", \"echo\", \"star\"]\n[load]\nrate = [10, 20, 30]\n[run]\nrepetitions = 4";
        Spec::parse(text, "x.toml", &[]).expect("a valid config")
    }

    #[test]
    fn protocol_specific_keys_do_not_separate_points_from_their_floors() {
        let points = Spec::parse("name = 'x'", "x.toml", &["protocol=[echo,star,raft,multipaxos,zab,paxos]".into()]);
        let points = points.expect("a valid config").points();
        let shared: std::collections::BTreeSet<_> = points.iter().map(without_protocol).collect();
        assert_eq!((points.len(), shared.len()), (6, 1), "{shared:?}");
    }

    #[test]
    fn a_plan_interleaves_and_puts_floors_first() {
        let (spec, points) = (spec(), spec().points());
        let plan = plan(&points, &spec);
        assert_eq!(plan.len(), 36);
        for (index, group) in plan.chunks(3).enumerate() {
            let protocols: Vec<_> = group.iter().map(|point_run| points[point_run.point].cluster.protocol).collect();
            let expected = [ProtocolName::Echo, ProtocolName::Star, ProtocolName::Raft];
            assert_eq!(protocols, expected, "floors come before what stands on them");
            assert!(group.iter().all(|point_run| point_run.repetition == index / 3), "repetition by repetition");
            let arrival = |point_run: &PointRun| points[point_run.point].load.arrival;
            assert!(group.iter().all(|point_run| arrival(point_run) == arrival(&group[0])));
        }
        let seeds: std::collections::BTreeSet<_> = plan.iter().map(|point_run| point_run.seed).collect();
        assert_eq!(seeds.len(), 36, "no two runs share a seed");
        let order =
            |repetition: usize| plan[repetition * 9..][..9].iter().map(|point_run| point_run.point).collect::<Vec<_>>();
        assert!((1..4).any(|repetition| order(repetition) != order(0)), "the order is random");
    }

    #[test]
    fn a_repeated_cause_is_named_once() {
        let mut finished = Finished::new(Path::new("x"), 8);
        let failures =
            [("a", 0, "replica 9: no files"), ("a", 1, "replica 10: no files"), ("b", 0, "replica 1: no files")];
        for (label, repetition, error) in failures {
            assert!(!finished.gives_up(label, repetition));
            finished.add_failed(label.into(), repetition, error.into());
        }
        assert_eq!(finished.causes(), ["replica 9: no files"], "it spares none");
        finished.add_failed("c".into(), 0, "no permission".into());
        assert_eq!(finished.causes(), ["a, b: replica 9: no files", "c: no permission"]);
        assert!(finished.gives_up("a", 2) && !finished.gives_up("b", 1));
        assert_eq!(finished.failed[0].repetitions, [0, 1, 2]);
    }

    #[test]
    fn labels_name_what_varies() {
        assert_eq!(label(&spec().points()[0], &spec()), "protocol=raft/rate=10");
    }
}
