//! Runs an experiment: every point in a fair order, with each result stored at once.

use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::{Instant, SystemTime};

use quorumbench_config::bundled;
use quorumbench_config::spec::{CounterName, Emulation, Mover, Placement, Point, TransportName, question};
use quorumbench_config::text::shortened;
use quorumbench_harness::cluster::{self, DriveError};
use quorumbench_harness::results::RunDir;
use quorumbench_harness::runner::references::References;
use quorumbench_machines::host;
use quorumbench_machines::host::doctor::Watch;
use quorumbench_machines::host::fingerprint::{fingerprint_hash, fingerprint_of};
use quorumbench_transports::uring;
use serde_json::{Value as Json, json};

pub(crate) mod ahead;
mod allocator;
pub(crate) mod check;
pub mod cli;
mod commands;
pub(crate) mod external;
mod guests;
pub(crate) mod hosts;
mod ladder;
mod notes;
mod order;
mod output;
mod plan;
mod rate_search;
mod rates;
mod resume;
pub mod search;
mod settling;
mod shared_load;
mod sweep;
pub(crate) mod systems;
mod upgrade;

pub use commands::is_virtual;
pub use notes::notes;
pub(crate) use notes::search_notes;
use order::{RunOrder, SHARED_SEEDS, SORTED_SEEDS};
pub(crate) use plan::commands_text;
use quorumbench_analysis::answer::IGNORED;
use quorumbench_analysis::limits::Limit;
pub(crate) use quorumbench_harness::results::store::ResumeError;
pub use quorumbench_harness::runner::finished::Finished;
pub(crate) use quorumbench_harness::runner::finished::RunError;
pub use quorumbench_harness::runner::job::Experiment;
pub use quorumbench_harness::runner::observer::NoObserver;
pub(crate) use quorumbench_harness::runner::observer::Observer;
use resume::StoppedRun;
use sweep::{Sweep, described_points, hosts_of};

/// Runs every point, after finding the rates if `load.rate` is `auto`. Points that cannot be measured are skipped and listed in
/// [`Finished::failed`]. Setting `interrupted` ends the run after cleaning up; finished points stay on disk.
///
/// # Errors
/// [`RunError`] if the run cannot begin, because its folder cannot be created, or the emulated links, the
/// `io_uring` or the congestion control that a point needs are not available. Later failures are part of [`Finished`].
pub fn run(
    experiment: &Experiment<'_>,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<Finished, RunError> {
    run_to_prove(experiment, Vec::new(), interrupted, observer)
}

/// Runs every point, with as many trials as it takes to decide on these limits.
pub(crate) fn run_to_prove(
    experiment: &Experiment<'_>,
    to_prove: Vec<Limit>,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<Finished, RunError> {
    let mut sweep = Sweep { to_prove, ..begin(experiment, interrupted, observer)? };
    sweep.search_rates(interrupted, &mut |_, _| ());
    Ok(sweep.run(None, interrupted, observer))
}

/// Creates the folder of a run.
fn begin<'a>(
    experiment: &'a Experiment<'a>,
    interrupted: &AtomicBool,
    observer: &mut dyn Observer,
) -> Result<Sweep<'a>, RunError> {
    let spec = experiment.spec;
    let points = spec.points();
    check_machine(&points).map_err(|source| RunError::Drive { label: String::new(), source })?;
    hosts_of(&points).iter().for_each(|hosts| hosts.assign(&points));
    systems::run_trials(experiment, interrupted, observer)?;
    let watch = watch(&points, experiment.out);
    let manifest = manifest(experiment, &points, &watch);
    let plan = RunOrder::of(spec, &manifest).plan(0..spec.run().repetitions);
    let dir = RunDir::create(experiment.out, spec.name(), SystemTime::now(), manifest).map_err(RunError::Store)?;
    let finished = Finished::new(dir.path(), plan.len());
    observer.found(&watch.lines(&points));
    let experiment = Experiment { command_line: experiment.command_line.clone(), ..*experiment };
    let (folder, references) = (PathBuf::new(), References::default());
    Ok(Sweep {
        experiment,
        spec: spec.clone(),
        folder,
        plan,
        dir,
        finished,
        references,
        watch,
        began: Instant::now(),
        to_prove: Vec::new(),
        has_slo: false,
        shared_clusters: None,
    })
}

/// Checks that the kernel offers this user whatever any of the points needs.
fn check_machine(points: &[Point]) -> Result<(), DriveError> {
    for &mover in Mover::ALL {
        let needs = |Point { network, .. }: &Point| network.emulation == Emulation::Packets && network.mover == mover;
        if points.iter().any(needs) {
            cluster::probe_packets(mover)?;
        }
    }
    let needs_rings = |Point { cluster, .. }: &Point| {
        let is_here = cluster.placement != Placement::Hosts;
        is_here && cluster.transport == TransportName::Uring && cluster.protocol.info().uses_transports
    };
    if points.iter().any(needs_rings) {
        uring::probe().map_err(DriveError::at("`cluster.transport`"))?;
    }
    for point in points {
        cluster::tcp_congestion(point)?;
    }
    check_counter(points).map(drop)
}

/// Returns the counter of instructions that the points ask for, if this machine has it.
fn check_counter(points: &[Point]) -> Result<CounterName, DriveError> {
    let asked = points.iter().map(|point| point.counter).find(|&counter| counter != CounterName::Off);
    host::instructions::available(asked.unwrap_or(CounterName::Off)).map_err(DriveError::at(cluster::counting::KEY))
}

/// Describes the machine that `points` run on, or all of their hosts as one.
pub fn described(points: &[Point]) -> Json {
    hosts_of(points).map_or_else(host::describe, |hosts| hosts.description())
}

/// Begins to watch the machine that `points` run on, or their hosts.
fn watch(points: &[Point], folder: &Path) -> Watch {
    match hosts_of(points) {
        Some(hosts) => Watch::elsewhere(hosts.examine(&points[0], true)),
        None => Watch::begin(points, folder),
    }
}

fn manifest(experiment: &Experiment<'_>, points: &[Point], watch: &Watch) -> Json {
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
        "check": experiment.check,
        SHARED_SEEDS: true,
        SORTED_SEEDS: true,
        "defaults": experiment.spec.defaults(),
        "host": host,
        "fingerprint": fingerprint_hash(&fingerprint),
        "notes": notes(experiment.spec),
        IGNORED: experiment.spec.ignored(),
        "doctor": watch.findings(),
    });
    described_points(experiment.spec).into_iter().for_each(|(key, value)| manifest[key] = value);
    if let Some(hosts) = hosts_of(points) {
        manifest["hosts"] = hosts.descriptions().into();
    }
    guests::add_guests(&mut manifest, points);
    manifest
}

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::{ProtocolName, Spec};
    use quorumbench_harness::runner::job::PointRun;
    use quorumbench_harness::runner::references::without_protocol;

    use super::*;

    fn spec() -> Spec {
        let text = "name = \"x\"\n[cluster]\nprotocol = [\"raft\", \"echo\", \"star\"]\n[load]\nrate = [10, 20, 30]\n[run]\nrepetitions = 4";
        Spec::parse(text, "x.toml", &[]).expect("a valid config")
    }

    #[test]
    fn protocol_specific_keys_do_not_separate_points_from_their_baselines() {
        let points = Spec::parse("name = 'x'", "x.toml", &["protocol=[echo,star,raft,multipaxos,zab,paxos]".into()]);
        let points = points.expect("a valid config").points();
        let shared: std::collections::BTreeSet<_> = points.iter().map(without_protocol).collect();
        assert_eq!((points.len(), shared.len()), (6, 1), "{shared:?}");
    }

    #[test]
    fn a_plan_interleaves_and_puts_baselines_first() {
        let (spec, points) = (spec(), spec().points());
        let plan = RunOrder::of(&spec, &json!({SHARED_SEEDS: true})).plan(0..4);
        assert_eq!(plan.len(), 36);
        for (index, group) in plan.chunks(3).enumerate() {
            let protocols: Vec<_> = group.iter().map(|point_run| points[point_run.point].cluster.protocol).collect();
            let expected = [ProtocolName::ECHO, ProtocolName::STAR, ProtocolName::RAFT];
            assert_eq!(protocols, expected, "baselines come before what stands on them");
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
    fn simulated_points_share_their_seeds_and_are_told_apart_by_their_axes() {
        let spec = Spec::parse("name = 'x'", "x.toml", &["transport=sim".into(), "protocol=raft,zab".into()]);
        let spec = spec.expect("a valid config");
        let seeds =
            |plan: &[PointRun]| plan.iter().map(|run| run.seed).collect::<std::collections::BTreeSet<_>>().len();
        assert_eq!(seeds(&RunOrder::of(&spec, &json!({})).plan(0..3)), 6, "older runs keep their seeds");
        let order = RunOrder::of(&spec, &json!({SHARED_SEEDS: true}));
        let plan = order.plan(0..3);
        assert_eq!(seeds(&plan), 3);
        let line = |run: &PointRun| json!({"seed": run.seed, "axes": spec.points()[run.point].axes()});
        let found = order.matching(&plan, &[line(&plan[3]), line(&plan[2]), line(&plan[3])]);
        let places = found.iter().map(|run| run.map(|run| (run.point, run.repetition))).collect::<Vec<_>>();
        assert_eq!(places, [Some((plan[3].point, 1)), Some((plan[2].point, 1)), None]);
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
        assert_eq!(spec().label(&spec().points()[0]), "protocol=raft/rate=10");
    }
}
