//! Command `quorumbench run`: runs experiments, alone or interleaved with another build.

use std::collections::BTreeSet;
use std::io::{self, IsTerminal};
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Instant, SystemTime};

use clap::{ArgGroup, Args};
use quorumbench_analysis::compare::cli::{gate, metric};
use quorumbench_analysis::compare::judgement::Request;
use quorumbench_analysis::compare::{
    Build, Design, InterleaveError, InterleaveFailure, Interleaving, SIDES, UntilKnown, end_with_conductor,
    interleave_rates, least_observations, store_failure,
};
use quorumbench_analysis::limits::Limits;
use quorumbench_analysis::thresholds::Threshold;
use quorumbench_analysis::verdict::{FailOn, Failure, Verdict};
use quorumbench_config::bundled;
use quorumbench_config::spec::keys::RATE;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::spec::metrics::Needs;
use quorumbench_config::spec::{CounterName, Point, Spec};
use quorumbench_config::text::console::{CommandError, exit, note, print, say, stop_on_signals, typed};
use quorumbench_config::text::terminal;
use quorumbench_harness::cluster;
use quorumbench_harness::results;
use quorumbench_harness::results::{ReadError, StoredRun};
use quorumbench_machines::host::doctor::Watch;
use quorumbench_machines::host::measured_commit;
use quorumbench_machines::remote::pass_to_children;
use quorumbench_simulator::{lacks, try_out};
use quorumbench_systems as systems;
use quorumbench_systems::WrittenKeys;

use super::hosts::{HostsArgs, settle_tcp};
use super::output::{Form, draw, places_text, show};
use super::plan::{details, summary};
use super::shared_load;
use super::sweep::{LOGS, Sweep, with_logs};
use super::systems::SystemArgs;
use super::upgrade::UpgradeArgs;
use super::{Experiment, Finished, StoppedRun, check, notes, rates};
use crate::progress::metrics::{self, Metrics};
use crate::progress::{self, Progress};

/// Runs experiments: progress while they run, a table at the end, results on disk.
#[derive(Debug, Args)]
#[command(after_help = RUN_EXAMPLES, group = ArgGroup::new(BASE).multiple(true))]
#[expect(clippy::struct_excessive_bools, reason = "flags are what a command line has")]
pub(crate) struct RunArgs {
    /// Experiments: TOML files, or names of bundled ones, as `quorumbench list all` shows them [default: curves, or system-curve
    /// with --system]
    #[arg(value_name = "CONFIG")]
    configs: Vec<PathBuf>,
    /// Creates the run's folder inside this one
    #[arg(long, value_name = "DIR", default_value = "results")]
    out: PathBuf,
    /// Resumes a run that ended early, from its folder: measures the points that are missing or had failed, with its
    /// stored config
    #[arg(long, value_name = "DIR", conflicts_with_all = ["configs", "out", "overrides", "points", "dry_run", "check",
        BASE])]
    resume: Option<PathBuf>,
    /// Resumes a run even if machine, kernel or build have changed. Not needed for simulated runs
    #[arg(long, requires = "resume")]
    across_hosts: bool,
    /// Overrides a key of the config; a list makes it an axis. May be given several times
    #[arg(long = "set", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Runs only this one of the points that --dry-run --verbose lists; with the rate `auto`, a whole curve.
    /// May be given several times
    #[arg(long = "point", value_name = "NUMBER")]
    points: Vec<usize>,
    #[command(flatten)]
    systems: SystemArgs,
    #[command(flatten)]
    upgrade: UpgradeArgs,
    #[command(flatten)]
    hosts: HostsArgs,
    /// Says what would be run, for how long and where, and runs nothing
    #[arg(long)]
    dry_run: bool,
    /// Prints the tables of all metrics, and the whole answer. With --dry-run, lists each point, and the config with its defaults
    #[arg(long, short, conflicts_with_all = ["json", BASE])]
    verbose: bool,
    /// Shows no progress
    #[arg(long, short)]
    quiet: bool,
    /// Prints one JSON document instead of the table
    #[arg(long, conflicts_with = "dry_run")]
    json: bool,
    /// Records what clients invoked and saw, and verifies after each point, with slot order as the witness, that it was
    /// linearizable. Recording lowers max throughput. A violation ends the run with exit code 5, and a check without evidence gives
    /// 6 [default: on for writes to a running cluster, or to an outside system with faults]
    #[arg(long)]
    check: bool,
    /// Keeps the logs of a started system's members for each point, in `member-logs` of the run's folder. Those of a point that
    /// fails are always kept
    #[arg(long, conflicts_with = "dry_run")]
    keep_logs: bool,
    /// Measures a running cluster until Ctrl-C, and for at most 24 hours; the exit code is that of a finished run
    #[arg(long, conflicts_with_all = ["resume", BASE])]
    until_stopped: bool,
    /// Measures nothing, and removes the keys that a killed or failed run has left in the running cluster of --system. That run has
    /// printed the whole command
    #[arg(long, value_name = "RUN:COUNT", requires = "system",
        conflicts_with_all = ["resume", "dry_run", "json", "check", "keep_logs", "until_stopped", "slo", "metrics", "out", BASE])]
    remove_keys: Option<WrittenKeys>,
    /// An SLO, such as 'p99<5ms,downtime<2s': exit code 4 if any repetition of any point misses it.
    /// With the rate `auto`, finds the highest rate at which each curve meets it, and fails only if a curve has none
    /// [default: the config's `question.slo`]
    #[arg(long, value_name = "SLO", value_parser = Limits::parse, conflicts_with = BASE)]
    slo: Option<Limits>,
    /// Measures this build and another one in turn, and compares: exit code 3 if this one is worse. Taking turns
    /// cancels out drift in the machine's speed
    #[arg(long, value_name = "BASE_BINARY", conflicts_with_all = ["dry_run", "json", "check"], group = BASE)]
    interleave: Option<PathBuf>,
    /// Measures the system of --system in turn with another build of it, which this file describes, and compares as
    /// --interleave does
    #[arg(long, value_name = "FILE", requires = "system", conflicts_with_all = ["dry_run", "json"], group = BASE)]
    base_system: Option<PathBuf>,
    /// The commit that the base was built from, which `history` needs to follow the ratio. The variable
    /// `QUORUMBENCH_MEASURED_COMMIT` names that of the new build
    #[arg(long, value_name = "COMMIT", requires = BASE)]
    base_commit: Option<String>,
    /// A metric that --interleave compares, or else that the answer gives; may be given several times. `instructions` are
    /// counted if they are named
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric, conflicts_with = "resume")]
    compared: Vec<Metric>,
    /// Tolerated change with --interleave: a smaller one counts as neither better nor worse [default: 5%, and 1% for
    /// instructions]
    #[arg(long, value_name = "[WHAT=]PERCENT", value_parser = Threshold::parse, requires = BASE)]
    threshold: Vec<Threshold>,
    /// With `inconclusive`, any inconclusive or doubtful row leaves the comparison with a base undecided
    #[arg(long, value_name = "RESULT", default_value = "worse", requires = BASE)]
    fail_on: FailOn,
    /// Serves the current point's metrics to Prometheus at `/metrics` of ADDR; a port alone listens on localhost
    #[arg(long, value_name = "ADDR", value_parser = metrics::address, conflicts_with_all = ["dry_run", BASE])]
    metrics: Option<SocketAddr>,
    /// Shows the run on the whole screen: the latency-throughput curve as it grows. `q` stops it
    #[cfg(feature = "tui")]
    #[arg(long, conflicts_with_all = ["dry_run", BASE, "quiet"])]
    tui: bool,
}

const RUN_EXAMPLES: &str = include_str!("examples.txt").trim_ascii_end();

/// Config that runs if none is named.
const DEFAULT_CONFIG: &str = "curves";
const DEFAULT_SYSTEM_CONFIG: &str = "system-curve";
const DEFAULT_GATE_CONFIG: &str = "system-gate";
/// The group of the options that name a base to interleave with.
const BASE: &str = "base";
/// The running program, even if its file has been replaced meanwhile.
const THIS_PROGRAM: &str = "/proc/self/exe";

impl RunArgs {
    pub(crate) fn execute(mut self) -> Result<u8, CommandError> {
        // The name of the new description is free until the old one is registered.
        self.upgrade.register()?;
        self.systems.register()?;
        if self.configs.is_empty() && self.resume.is_none() {
            self.configs.push(self.default_config().into());
        }
        // All configs are read before the first is run: a typo in the last must not cost an hour.
        let mut specs = self.specs().map_err(CommandError::usage)?;
        if self.dry_run {
            // Programs read the details, which have a line for each point.
            let width = terminal::line_width(io::stdout().is_terminal() || !self.verbose);
            if self.hosts.list().is_some() && specs.iter().any(Spec::lists_tcp) {
                note("note: the hosts decide whether \"tcp\" is uring or tokio-tcp; this list shows what it is here");
            }
            if let Some(why) = specs.iter().flat_map(Spec::points).find_map(|point| lacks(&point)) {
                note(&format!("note: it cannot run here: {why}"));
            }
            let text = if self.verbose { details } else { summary };
            let plan = |spec| text(spec, &self.hosts.placement_texts(spec, &specs), width);
            return Ok(print(&specs.iter().map(plan).collect::<String>()));
        }
        if let Some(conflict) = self.conflict(&specs) {
            return Err(CommandError::usage(conflict));
        }
        cluster::set_program(THIS_PROGRAM);
        specs.iter().try_for_each(|spec| systems::check_needs(&spec.points())).map_err(CommandError::usage)?;
        specs.iter().try_for_each(|spec| try_out(&spec.points())).map_err(CommandError::usage)?;
        if let Some(keys) = self.remove_keys {
            systems::remove_keys(&specs[0].points()[0], keys).map_err(CommandError::failed)?;
            return Ok(print("The keys are removed.\n"));
        }
        if self.keep_logs {
            systems::keep_all_logs();
        }
        // Until all hosts are connected, Ctrl-C ends this process at once, and so the connections. Interleaved builds are programs
        // of their own, and connect themselves.
        let connects = self.base().is_none() && self.resume.is_none();
        let _hosts = if connects { self.hosts.connect(&specs, None, self.quiet)? } else { None };
        settle_tcp(&mut specs);
        let no_port =
            |error| CommandError::failed(format!("cannot listen for --metrics: {error}; choose another ADDR"));
        // A user namespace has a network of its own, which Prometheus could not reach.
        let listener = self.metrics.map(TcpListener::bind).transpose().map_err(no_port)?;
        let resumed = self.resume.as_deref().and_then(|dir| StoppedRun::open(dir).ok());
        let all = specs.iter().chain(resumed.as_ref().map(StoppedRun::spec));
        cluster::gain_privileges(&all.flat_map(Spec::points).collect::<Vec<_>>());
        let interrupted = stop_on_signals()?;
        end_with_conductor().map_err(|error| CommandError::failed(format!("cannot watch the parent run: {error}")))?;
        let metrics = listener.map(Metrics::serve).transpose().map_err(no_port)?;
        // `--quiet` prints this too, since the system may have chosen the port.
        if let Some(metrics) = &metrics {
            note(&format!("metrics: http://{}/metrics", metrics.address()));
        }
        if let Some(dir) = &self.resume {
            return Ok(self.resume(dir, metrics.as_ref(), &interrupted)?.exit_code());
        }
        let mut worst = Verdict::Passed;
        for (spec, config) in specs.iter().zip(&self.configs) {
            let (verdict, goes_on) = if let Some(base) = self.base() {
                (self.run_in_turn(base, spec, config, &interrupted)?, true)
            } else {
                let check = self.check || check::is_implied(spec);
                let experiment = Experiment { spec, config, out: &self.out, command_line: typed(), check };
                let open = |progress: &mut Progress<'_>| Ok(super::begin(&experiment, &interrupted, progress)?);
                let slo = self.slo(spec).map_err(CommandError::usage)?;
                let finished = self.with_progress(slo.as_ref(), metrics.as_ref(), &interrupted, &open)?;
                (show(&finished, spec, slo.as_ref(), self.form())?, !finished.ended_early())
            };
            worst = worst.and(verdict);
            if !goes_on {
                break;
            }
        }
        Ok(worst.exit_code())
    }

    const fn form(&self) -> Form {
        match () {
            () if self.json => Form::Json,
            () if self.verbose => Form::Verbose,
            () => Form::Brief,
        }
    }

    fn default_config(&self) -> &'static str {
        match () {
            () if self.base_system.is_some() => DEFAULT_GATE_CONFIG,
            () if !self.systems.paths().is_empty() => DEFAULT_SYSTEM_CONFIG,
            () => DEFAULT_CONFIG,
        }
    }

    /// Returns the program that measures the base; `None` unless the run is interleaved.
    fn base(&self) -> Option<&Path> {
        self.interleave.as_deref().or(self.base_system.as_ref().map(|_| Path::new(THIS_PROGRAM)))
    }

    /// Returns the overrides of a config, with those that the options imply.
    fn overrides_of(&self, config: &Path) -> Vec<String> {
        self.systems.and(config, self.hosts.and(&self.overrides))
    }

    /// Reads the configs, keeps the points that are to run, and prints each note about them once.
    fn specs(&self) -> Result<Vec<Spec>, String> {
        let mut specs = Vec::new();
        let mut lines = BTreeSet::new();
        for config in &self.configs {
            let spec = self.load(config).map_err(|error| {
                // If `--hosts` does not suit the config's protocol, that explains more than the error about the
                // placement.
                let unfit = bundled::load(config, &self.overrides).ok().and_then(|spec| self.hosts.fitting(spec).err());
                unfit.unwrap_or_else(|| error.to_string())
            })?;
            let (spec, left_out) = self.hosts.fitting(self.chosen(spec)?)?;
            self.hosts.check_placement(&spec)?;
            let points = spec.points();
            let runs = points.len() * spec.run().repetitions * self.configs.len();
            if runs > 1 && points.iter().any(Point::lasts_until_stopped) {
                return Err(format!(
                    "a run that lasts until it is stopped needs one point and one repetition, and this has {runs}; give each \
                     axis one value with --set, or choose a point with --point"
                ));
            }
            if self.slo(&spec)?.is_some() && self.base().is_some() {
                lines.insert("`question.slo` has no effect with --interleave, which compares two builds".into());
            }
            lines.extend(notes(&spec).into_iter().chain(bundled::note(config)).chain(left_out));
            specs.push(spec);
        }
        if self.resume.is_none() {
            self.systems.check_used(&specs)?;
        }
        if self.remove_keys.is_none() {
            lines.iter().for_each(|line| note(&format!("note: {line}")));
        }
        Ok(specs)
    }

    /// Reads a config with its overrides, and with those that the figures of `--metric` and `--slo` need.
    fn load(&self, config: &Path) -> Result<Spec, Box<dyn std::error::Error>> {
        let mut overrides = self.overrides_of(config);
        if self.base().is_none() && !self.compared.is_empty() {
            let names: Vec<&str> = self.compared.iter().map(|metric| metric.name).collect();
            overrides.push(format!("question.figures={names:?}"));
        }
        if let Some(slo) = &self.slo {
            // The run stores its config, and so its SLO.
            overrides.push(format!("question.slo={}", serde_json::json!(slo.text())));
        }
        if self.until_stopped {
            overrides.splice(0..0, ["run.until_stopped=true".into(), "run.duration=24h".into()]);
        }
        if self.compares_only_counts() {
            overrides.insert(0, "run.repetitions=1".into());
        }
        let mut spec = bundled::load(config, &overrides)?;
        if let Some(changes) = self.upgrade.override_of(&spec)? {
            overrides.push(changes);
            spec = bundled::load(config, &overrides)?;
        }
        let slo = Limits::of_config(&spec)?;
        let mut named = self.compared.iter().copied().chain(slo.iter().flat_map(Limits::metrics));
        if spec.has(Needs::Counting) || !named.any(Metric::is_counted) {
            return Ok(spec);
        }
        overrides.insert(0, format!("run.instructions={}", CounterName::Auto));
        Ok(bundled::load(config, &overrides)?)
    }

    /// Returns the SLO of `--slo`, or else that of the config. Refuses one with a figure that the config cannot have.
    fn slo(&self, spec: &Spec) -> Result<Option<Limits>, String> {
        let (source, slo) = match &self.slo {
            Some(slo) => ("--slo", Some(slo.clone())),
            None => ("`question.slo`", Limits::of_config(spec)?),
        };
        slo.iter().try_for_each(|slo| slo.check(spec)).map_err(|why| format!("{source}: {why}"))?;
        Ok(slo)
    }

    /// Returns true if `--interleave` compares only counts, for which one repetition is enough.
    ///
    /// `--set` can still ask for more.
    fn compares_only_counts(&self) -> bool {
        self.base().is_some() && !self.compared.is_empty() && self.compared.iter().all(|metric| metric.is_counted())
    }

    /// Reduces a config to the points that `--point` names.
    fn chosen(&self, spec: Spec) -> Result<Spec, String> {
        let count = spec.points().len();
        match self.points.iter().find(|&&number| !(1..=count).contains(&number)) {
            Some(number) => Err(format!("--point {number}: {} has points 1 to {count}", spec.name())),
            None if self.points.is_empty() => Ok(spec),
            None => Ok(spec.only(&self.points.iter().map(|number| number - 1).collect::<Vec<_>>())),
        }
    }

    /// Names a flag that does not suit the configs.
    fn conflict(&self, specs: &[Spec]) -> Option<String> {
        let has_members = |point: Point| point.cluster.protocol.is_system() && !point.is_attached();
        // Keys can be removed whatever their values were.
        let mut measured = specs.iter().filter(|_| self.remove_keys.is_none());
        if let Some(conflict) = measured.find_map(|spec| check::conflict(spec, self.check)) {
            Some(conflict)
        } else if self.keep_logs && self.resume.is_none() && !specs.iter().flat_map(Spec::points).any(has_members) {
            Some("--keep-logs keeps the logs of a system that the run starts, and it starts none: leave it out".into())
        } else {
            (self.json && specs.len() > 1).then(|| "--json prints one document: give it one CONFIG".into())
        }
    }

    /// Resumes the run in the folder `dir`.
    fn resume(
        &self,
        dir: &Path,
        metrics: Option<&Metrics>,
        interrupted: &Arc<AtomicBool>,
    ) -> Result<Verdict, CommandError> {
        let run = StoppedRun::open(dir).map_err(CommandError::usage)?;
        let slo = self.slo(run.spec()).map_err(CommandError::usage)?;
        if let Some(finished) = run.finished().map_err(CommandError::usage)? {
            note(&format!("{}: the run is finished, all {} points are there", dir.display(), finished.planned));
            return show(&finished, run.spec(), slo.as_ref(), self.form());
        }
        self.hosts.check_placement(run.spec()).map_err(CommandError::usage)?;
        let _hosts = self.hosts.connect(std::slice::from_ref(run.spec()), Some(run.manifest()), self.quiet)?;
        let remedy = "begin a new run, or continue anyway with --across-hosts";
        check_origin(dir, &run.differences(), run.is_simulated() || self.across_hosts, remedy)?;
        let finished = self.with_progress(slo.as_ref(), metrics, interrupted, &|progress| Ok(run.reopen(progress)?))?;
        show(&finished, run.spec(), slo.as_ref(), self.form())
    }

    /// Opens a run, shows its progress, and draws its report afterwards.
    fn with_progress<'a>(
        &self,
        slo: Option<&Limits>,
        metrics: Option<&Metrics>,
        interrupted: &Arc<AtomicBool>,
        open: &dyn Fn(&mut Progress<'_>) -> Result<Sweep<'a>, CommandError>,
    ) -> Result<Finished, CommandError> {
        let mut progress = match self {
            #[cfg(feature = "tui")]
            Self { tui: true, .. } => {
                let screen = progress::tui::Screen::enter(Arc::clone(interrupted));
                let screen = screen.map_err(|error| CommandError::usage(format!("--tui: {error}; leave it out")))?;
                Progress::on(screen, metrics)
            }
            _ => Progress::new(self.quiet, metrics),
        };
        let finished = open(&mut progress).map(|mut sweep| {
            sweep.search_rates(interrupted, &mut |label, news| progress.show_search(label, news));
            sweep.run(slo, interrupted, &mut progress)
        });
        progress.clear();
        let finished = finished?;
        if finished.count() > 0 && finished.dir.exists() {
            draw(&finished.dir, &Request::default());
        }
        Ok(finished)
    }

    /// Interleaves this build with the base, one repetition of each at a time, and compares them.
    fn run_in_turn(
        &self,
        base: &Path,
        spec: &Spec,
        config: &Path,
        interrupted: &AtomicBool,
    ) -> Result<Verdict, CommandError> {
        let (run, started) = (spec.run(), Instant::now());
        let programs = [base, Path::new(THIS_PROGRAM)];
        self.hosts.list().into_iter().for_each(pass_to_children);
        let mut overrides = self.overrides_of(config);
        if spec.slo().is_some() {
            overrides.push("question.slo=[]".into());
        }
        if spec.has(Needs::Counting) {
            let counter = super::check_counter(&spec.points()).map_err(CommandError::failed)?;
            overrides.push(format!("run.instructions={counter}"));
        }
        let out = results::stamped_folder(&self.out, &format!("{}-interleaved", spec.name()), SystemTime::now())?;
        let builds = self.builds(&out)?;
        let searched = spec.has_auto_rate().then(|| self.search_for_both(spec, &out, interrupted)).transpose()?;
        overrides.extend(searched.iter().map(|spec| spec.override_of(&RATE)));
        let spec = searched.as_ref().unwrap_or(spec);
        let chosen = spec.chosen().map(|places| places.iter().map(|place| place + 1).collect());
        let points: Vec<usize> = chosen.unwrap_or_else(|| (1..=spec.points().len()).collect());
        let loads = shared_load::of(spec, &points, &self.hosts, &out, interrupted)?;
        let plan = Interleaving {
            programs,
            config,
            overrides: &overrides,
            points: &points,
            loads: &loads,
            repetitions: run.repetitions,
            seed: run.seed,
            varied: &spec.varied(),
            command_line: &typed(),
            quiet: self.quiet,
        };
        let least = least_observations(Design::Pairs, 1);
        if run.repetitions < least && !spec.has(Needs::Counting) {
            note(&format!(
                "note: {} repetitions show no change, however large: --set repetitions={least} does, and more if only one of \
                 many metrics changes",
                run.repetitions
            ));
        }
        let (turns, began) = (plan.turns(), Instant::now());
        if !self.quiet {
            let points = spec.points();
            let found = Watch::begin(&points, &self.out).lines(&points);
            progress::found(&found).iter().for_each(|line| note(line));
        }
        let progress = &mut |turn: usize, side: usize| {
            let line = progress::turn_text(turn, turns, &format!(": {}", SIDES[side]), began);
            line.iter().for_each(|line| note(line));
        };
        let request =
            Request { metrics: self.compared.clone(), thresholds: self.threshold.clone(), ..Request::default() };
        let precisions = &|base: &_, new: &_| request.precisions(base, new);
        let until = spec.stopping_rule().map(|rule| UntilKnown { rule, precisions, began: started });
        let sides = interleave_rates(&plan, &builds, searched.is_some(), until, &out, interrupted, progress);
        let stored =
            || Ok::<_, ReadError>([StoredRun::read(&out.join(SIDES[0]))?, StoredRun::read(&out.join(SIDES[1]))?]);
        if let Err(InterleaveFailure { error: InterleaveError::File { .. }, .. }) = &sides
            && let Ok(runs) = stored()
            && runs.iter().all(|run| !run.points.is_empty())
        {
            // The turns before a full disk are still a result.
            let _ = gate(&runs, &request, self.fail_on);
        }
        if let Err(failure) = sides {
            return conclude_early(failure, &out);
        }
        let verdict = gate(&stored()?, &request, self.fail_on);
        draw(&out, &request);
        print(&format!("Other metrics: quorumbench compare {} --metric ...\n", out.display()));
        print(&places_text(&out));
        verdict
    }

    /// Returns the base and the new build. A base whose description does not fit is stored in `out` as failed.
    fn builds(&self, out: &Path) -> Result<[Build; 2], CommandError> {
        let systems = self.systems.with_base(self.base_system.as_deref()).map_err(|error| {
            // The description is the error to report, even if it cannot be stored.
            let _ = store_failure(&out.join(SIDES[0]), &error.message);
            CommandError { message: build_failure(SIDES[0], &error.message), ..error }
        })?;
        let flags = [("--check", self.check), ("--keep-logs", self.keep_logs)];
        let build = |systems, commit: Option<String>| Build {
            systems,
            // Under the commit of quorumbench, `history` would take all builds of a system for the same.
            commit: commit.or(self.base_system.as_ref().map(|_| String::new())),
            flags: flags.iter().filter_map(|&(flag, is_set)| is_set.then_some(flag)).collect(),
        };
        Ok([build(systems, self.base_commit.clone()), build(self.systems.paths(), measured_commit())])
    }

    /// Searches with this build, and returns the config with the rates at which both builds are measured.
    fn search_for_both(&self, spec: &Spec, out: &Path, interrupted: &AtomicBool) -> Result<Spec, CommandError> {
        let mut specs = [spec.clone()];
        let _hosts = self.hosts.connect(&specs, None, self.quiet)?;
        settle_tcp(&mut specs);
        let (logs, mut progress) = (out.join(LOGS), Progress::new(self.quiet, None));
        let points = with_logs(specs[0].points(), &logs);
        systems::keep_logs_in(out);
        let shared_clusters = systems::SharedClusters::begin();
        let searched = rates::searched(&specs[0], &points, Some(STEPS_FOR_BOTH), interrupted, &mut |label, news| {
            progress.show_search(label, news);
        });
        drop(shared_clusters);
        progress.clear();
        let _ = std::fs::remove_dir(logs);
        Ok(searched?.0)
    }
}

/// Reports why an interleaving has ended early. An invalid build is a verdict, after which other configs are still measured.
fn conclude_early(InterleaveFailure { error, side }: InterleaveFailure, out: &Path) -> Result<Verdict, CommandError> {
    let exit_code = if let InterleaveError::Failed { status, .. } = &error { status.code() } else { None };
    let reason = match (side, &error) {
        (None, _) | (_, InterleaveError::Invalid { .. }) => error.to_string(),
        (Some(side), InterleaveError::Failed { program, .. }) if exit_code == Some(exit::INVALID.into()) => {
            format!("the {side} build of {} fails its check", program.display())
        }
        (Some(side), _) => build_failure(side, &error.to_string()),
    };
    let message = format!("{reason}\nthe finished points are in {}", out.display());
    if matches!(error, InterleaveError::Invalid { .. }) || exit_code == Some(exit::INVALID.into()) {
        say(&message);
        Ok(Verdict::failed(Failure::Invalid, reason))
    } else if matches!(error, InterleaveError::NoRun { .. }) || exit_code == Some(exit::USAGE.into()) {
        Err(CommandError::usage(message))
    } else {
        Err(CommandError::failed(message))
    }
}

fn build_failure(side: &str, why: &str) -> String {
    format!("cannot measure the {side} build: {why}")
}

/// Steps around this build's max throughput. A faster base can show on them that it holds two more.
const STEPS_FOR_BOTH: &[i32] = &[-2, -1, 0, 1, 2, 3];

/// Refuses to resume work that another machine or build began, or only notes the `differences` if that `is_allowed`.
pub(crate) fn check_origin(
    dir: &Path,
    differences: &[String],
    is_allowed: bool,
    remedy: &str,
) -> Result<(), CommandError> {
    let differences = differences.join("; ");
    if differences.is_empty() {
        return Ok(());
    }
    let elsewhere = format!("{}: it was begun on another machine or by another build ({differences})", dir.display());
    if !is_allowed {
        return Err(CommandError::usage(format!("{elsewhere}; {remedy}")));
    }
    note(&format!("note: {elsewhere}"));
    Ok(())
}
