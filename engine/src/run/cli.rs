//! Command `quorumbench run`: runs experiments, alone or interleaved with another build.

use std::collections::BTreeSet;
use std::env;
use std::fmt::Write as _;
use std::io::{self, IsTerminal};
use std::net::SocketAddr;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant, SystemTime};

use clap::Args;
use serde_json::json;

use super::hosts::HostsArgs;
use super::{Experiment, Finished, RunError, StoppedRun, notes};
use crate::analysis::answer::{answer, partial};
use crate::analysis::compare::cli::{FailOn, THRESHOLD, compared, gate, metric, percent};
use crate::analysis::compare::{
    Design, InterleaveError, Interleaving, Metric, SIDES, end_with_conductor, interleave, least_observations,
};
use crate::analysis::report::cli::{beside, report_in};
use crate::analysis::summary;
use crate::bundled;
use crate::cluster;
use crate::host::doctor::Watch;
use crate::progress::metrics::{self, Metrics};
use crate::progress::{self, Progress};
use crate::remote::{self, pass_to_children};
use crate::results::{self, PointResult, RUN_SCHEMA};
use crate::spec::Spec;
use crate::text::console::{exit, fail, note, print, say, stop_on_signals, typed};
use crate::text::terminal::{self, fill, wrap};

/// Runs experiments: progress while they run, a table at the end, results on disk.
#[derive(Debug, Args)]
#[command(after_help = RUN_EXAMPLES)]
#[expect(clippy::struct_excessive_bools, reason = "flags are what a command line has")]
pub(crate) struct RunArgs {
    /// Experiments: TOML files, or names of bundled ones, as `quorumbench list` shows them. The quickstart unless told
    /// otherwise
    #[arg(value_name = "CONFIG")]
    configs: Vec<PathBuf>,
    /// Makes the run's folder in here
    #[arg(long, value_name = "DIR", default_value = "results")]
    out: PathBuf,
    /// Resumes a run that ended early, from its folder: measures the points that are missing or had failed, as its
    /// config was then
    #[arg(long, value_name = "DIR", conflicts_with_all = ["configs", "out", "overrides", "points", "dry_run", "check",
        "interleave"])]
    resume: Option<PathBuf>,
    /// Resumes a run of another machine, kernel or build all the same. Computed figures, as of virtual time, need no such
    /// word
    #[arg(long, requires = "resume")]
    across_hosts: bool,
    /// Overrides a key of the config; a list makes it an axis. May be given several times
    #[arg(long = "set", value_name = "KEY=VALUE")]
    overrides: Vec<String>,
    /// Runs only this one of the points that --dry-run lists. May be given several times
    #[arg(long = "point", value_name = "NUMBER")]
    points: Vec<usize>,
    #[command(flatten)]
    hosts: HostsArgs,
    /// Prints the points that would be run, and the whole config with its defaults, and runs nothing
    #[arg(long)]
    dry_run: bool,
    /// No progress
    #[arg(long, short)]
    quiet: bool,
    /// Prints one JSON document instead of the table
    #[arg(long, conflicts_with = "dry_run")]
    json: bool,
    /// Records what clients invoked and saw, and verifies after each point, with slot order as the witness, that it was
    /// linearizable. A violation ends the run: exit code 5
    #[arg(long)]
    check: bool,
    /// Measures this build and another one in turn, and compares: exit code 3 if this one is worse. For machines that are
    /// never the same for long
    #[arg(long, value_name = "BASE_BINARY", conflicts_with_all = ["dry_run", "json", "check"])]
    interleave: Option<PathBuf>,
    /// A metric for --interleave to compare; may be given several times
    #[arg(long = "metric", value_name = "METRIC", value_parser = metric, requires = "interleave")]
    compared: Vec<Metric>,
    /// A change that nobody minds, to --interleave
    #[arg(long, value_name = "PERCENT", default_value = THRESHOLD, value_parser = percent, requires = "interleave")]
    threshold: f64,
    /// Which result of --interleave fails: `inconclusive` also fails, with exit code 6, if anything could not be decided
    #[arg(long, value_name = "RESULT", default_value = "worse", requires = "interleave")]
    fail_on: FailOn,
    /// Shows figures of the point that runs to Prometheus, at `/metrics` of ADDR; a port alone is on this machine only
    #[arg(long, value_name = "ADDR", value_parser = metrics::address, conflicts_with_all = ["dry_run", "interleave"])]
    metrics: Option<SocketAddr>,
    /// Shows the run on the whole screen: the latency-throughput curve as it grows. `q` stops it
    #[cfg(feature = "tui")]
    #[arg(long, conflicts_with_all = ["dry_run", "interleave", "quiet"])]
    tui: bool,
}

const RUN_EXAMPLES: &str = "\
Examples:
  quorumbench run
  quorumbench run peak --set protocol=raft --set transport=mem
  quorumbench run quickstart --set 'rate=[10_000,50_000]' --set duration=10s
  quorumbench run my-experiment.toml --dry-run
  quorumbench run smoke --json > smoke.json
  quorumbench run smoke --check --set machine=kv
  quorumbench run peak --metrics 19100
  quorumbench run peak --interleave ./quorumbench-of-main --set repetitions=8
  quorumbench run --resume results/20261120T101500Z-peak
  quorumbench run peak --hosts n1,n2,n3,n4

Ctrl-C stops a run and keeps what was finished. A point that cannot be measured is named at the end, with exit code 1; the
others are measured. --resume goes on in either case, and after a crash or a reboot.";

/// Config that runs if none is named.
const QUICKSTART: &str = "quickstart";

impl RunArgs {
    pub(crate) fn execute(mut self) -> ExitCode {
        if self.configs.is_empty() && self.resume.is_none() {
            self.configs.push(QUICKSTART.into());
        }
        let placed = self.hosts.and(&self.overrides);
        let typed = std::mem::replace(&mut self.overrides, placed);
        let load = |path: &PathBuf| {
            bundled::load(path, &self.overrides).map_err(|error| {
                // A config without a placement is refused for that, unless its protocol is the cause.
                let unfit = bundled::load(path, &typed).ok().and_then(|spec| self.hosts.fitting(spec).err());
                unfit.unwrap_or_else(|| error.to_string())
            })
        };
        // All configs are read before the first is run: a typo in the last must not cost an hour.
        let mut specs = match self.configs.iter().map(load).collect::<Result<Vec<Spec>, String>>() {
            Ok(specs) => specs,
            Err(error) => return fail(exit::USAGE, &error),
        };
        if !self.points.is_empty() {
            specs = match specs.into_iter().map(|spec| self.chosen(spec)).collect() {
                Ok(specs) => specs,
                Err(error) => return fail(exit::USAGE, &error),
            };
        }
        let mut left_out = Vec::new();
        for spec in &mut specs {
            let fitting = self.hosts.fitting(spec.clone());
            match fitting.and_then(|fitting| self.hosts.check_placement(&fitting.0).map(|()| fitting)) {
                Ok((fitting, note)) => {
                    *spec = fitting;
                    left_out.extend(note);
                }
                Err(error) => return fail(exit::USAGE, &error),
            }
        }
        // Notes that several configs have in common are printed once.
        let bundled = self.configs.iter().filter_map(|config| bundled::note(config));
        for line in specs.iter().flat_map(notes).chain(bundled).chain(left_out).collect::<BTreeSet<_>>() {
            note(&format!("note: {line}"));
        }
        if self.dry_run {
            let width = terminal::line_width(io::stdout().is_terminal());
            return print(&specs.iter().map(|spec| plan_text(spec, width)).collect::<String>()).into();
        }
        if self.check && specs.iter().any(orders_nothing) {
            return fail(
                exit::USAGE,
                &"--check verifies answers to commands, and gossip and replicas that reconcile have none: leave it out",
            );
        }
        if self.check && specs.iter().any(|spec| spec.points().iter().all(|point| point.cluster.protocol.merges())) {
            return fail(exit::USAGE, &"replicas that merge are not linearizable: leave --check out");
        }
        if self.json && specs.len() > 1 {
            return fail(exit::USAGE, &"--json prints one document: give it one CONFIG");
        }
        // This path is the running program, even if its file has been replaced meanwhile.
        cluster::set_program("/proc/self/exe");
        // Until all hosts are connected, Ctrl-C ends this process at once, and so the connections. Interleaved builds are programs
        // of their own, and connect themselves.
        let connected = if self.interleave.is_some() || self.resume.is_some() {
            Ok(None)
        } else {
            self.hosts.connect(&specs, self.quiet)
        };
        let _hosts = match connected {
            Ok(connected) => connected,
            Err(error) => return fail(exit::FAILED, &error),
        };
        let interrupted = match stop_on_signals() {
            Ok(flag) => flag,
            Err(error) => return fail(exit::FAILED, &format!("cannot listen for signals: {error}")),
        };
        if let Err(error) = end_with_conductor() {
            return fail(exit::FAILED, &format!("cannot end with the run that this one is part of: {error}"));
        }
        let metrics = match self.metrics.map(Metrics::serve).transpose() {
            Ok(metrics) => metrics,
            Err(error) => {
                return fail(exit::FAILED, &format!("cannot listen for --metrics: {error}; choose another ADDR"));
            }
        };
        // `--quiet` prints this too, since the system may have chosen the port.
        if let Some(metrics) = &metrics {
            note(&format!("metrics: http://{}/metrics", metrics.address()));
        }
        if let Some(dir) = &self.resume {
            return self.resume(dir, metrics.as_ref(), &interrupted).into();
        }
        let rank = |code: u8| if code == exit::INCONCLUSIVE { 1 } else { code };
        let mut worst = 0;
        for (spec, config) in specs.iter().zip(&self.configs) {
            let ended = match &self.interleave {
                Some(base) => match self.run_in_turn(base, spec, config, &interrupted) {
                    code @ (0 | exit::REGRESSION | exit::INVALID | exit::INCONCLUSIVE) => ControlFlow::Continue(code),
                    code => ControlFlow::Break(code),
                },
                None => self.run(spec, config, metrics.as_ref(), &interrupted),
            };
            match ended {
                ControlFlow::Continue(code) => worst = std::cmp::max_by_key(worst, code, |&code| rank(code)),
                ControlFlow::Break(code) => return code.into(),
            }
        }
        worst.into()
    }

    /// Reduces a config to the points that `--point` names.
    fn chosen(&self, spec: Spec) -> Result<Spec, String> {
        let count = spec.points().len();
        match self.points.iter().find(|&&number| !(1..=count).contains(&number)) {
            Some(number) => Err(format!("--point {number}: {} has points 1 to {count}", spec.name())),
            None => Ok(spec.only(&self.points.iter().map(|number| number - 1).collect::<Vec<_>>())),
        }
    }

    /// Runs a config. Returns the exit code, as a break if the next config is not to be run.
    fn run(
        &self,
        spec: &Spec,
        config: &Path,
        metrics: Option<&Metrics>,
        interrupted: &Arc<AtomicBool>,
    ) -> ControlFlow<u8, u8> {
        let experiment = Experiment { spec, config, out: &self.out, command_line: typed(), check: self.check };
        let mut progress = match self.progress(metrics, interrupted) {
            Ok(progress) => progress,
            Err(error) => return ControlFlow::Break(no_screen(&error)),
        };
        let finished = super::run(&experiment, interrupted, &mut progress);
        progress.clear();
        match finished {
            Err(error) => {
                say(&error);
                ControlFlow::Break(exit::FAILED)
            }
            Ok(finished) => {
                draw_finished(&finished);
                let code = self.show(&finished, spec);
                if finished.ended_early() { ControlFlow::Break(code) } else { ControlFlow::Continue(code) }
            }
        }
    }

    /// Resumes the run in the folder `dir`. Returns the exit code.
    fn resume(&self, dir: &Path, metrics: Option<&Metrics>, interrupted: &Arc<AtomicBool>) -> u8 {
        let stopped = StoppedRun::open(dir).and_then(|run| run.finished().map(|finished| (run, finished)));
        let run = match stopped {
            Ok((run, None)) => run,
            Ok((run, Some(finished))) => {
                let count = finished.planned;
                note(&format!("{}: the run is finished, all {count} points are there", dir.display()));
                return self.show(&finished, run.spec());
            }
            Err(error) => {
                say(&error);
                return exit::USAGE;
            }
        };
        if let Err(error) = self.hosts.check_placement(run.spec()) {
            say(&error);
            return exit::USAGE;
        }
        let _hosts = match self.hosts.connect(std::slice::from_ref(run.spec()), self.quiet) {
            Ok(connected) => connected,
            Err(error) => {
                say(&error);
                return exit::FAILED;
            }
        };
        let differences = run.differences().join("; ");
        if !differences.is_empty() {
            let elsewhere =
                format!("{}: it was begun on another machine or by another build ({differences})", dir.display());
            if !run.is_computed() && !self.across_hosts {
                say(&format!("{elsewhere}; begin a new run, or go on all the same with --across-hosts"));
                return exit::USAGE;
            }
            note(&format!("note: {elsewhere}"));
        }
        let mut progress = match self.progress(metrics, interrupted) {
            Ok(progress) => progress,
            Err(error) => return no_screen(&error),
        };
        let finished = run.resume(interrupted, &mut progress);
        progress.clear();
        match finished {
            Err(error) => {
                say(&error);
                exit::FAILED
            }
            Ok(finished) => {
                draw_finished(&finished);
                self.show(&finished, run.spec())
            }
        }
    }

    /// Prints the results of a run. Returns the exit code.
    fn show(&self, finished: &Finished, spec: &Spec) -> u8 {
        if self.json {
            let printed = print(&json_text(finished));
            return first_failure([conclude(finished), printed]);
        }
        let printed = print(&table_text(finished, spec, terminal::width()));
        let code = conclude(finished);
        first_failure([code, printed, print(&places_text(&finished.dir))])
    }

    #[cfg(feature = "tui")]
    fn progress<'a>(&self, metrics: Option<&'a Metrics>, interrupted: &Arc<AtomicBool>) -> io::Result<Progress<'a>> {
        if self.tui {
            let screen = crate::progress::tui::Screen::enter(Arc::clone(interrupted))?;
            return Ok(Progress::on(screen, metrics));
        }
        Ok(Progress::new(self.quiet, metrics))
    }

    #[cfg(not(feature = "tui"))]
    #[expect(clippy::unnecessary_wraps, reason = "a whole screen may not be had")]
    fn progress<'a>(&self, metrics: Option<&'a Metrics>, _: &Arc<AtomicBool>) -> io::Result<Progress<'a>> {
        Ok(Progress::new(self.quiet, metrics))
    }

    /// Interleaves this build with the base, one repetition of each at a time, and compares them. Returns the exit code.
    fn run_in_turn(&self, base: &Path, spec: &Spec, config: &Path, interrupted: &AtomicBool) -> u8 {
        let run = spec.run();
        let programs = [base, Path::new("/proc/self/exe")];
        let chosen = spec.chosen().map(|places| places.iter().map(|place| place + 1).collect());
        let points: Vec<usize> = chosen.unwrap_or_else(|| (1..=spec.points().len()).collect());
        self.hosts.list().into_iter().for_each(pass_to_children);
        let plan = Interleaving {
            programs,
            config,
            overrides: &self.overrides,
            points: &points,
            repetitions: run.repetitions,
            seed: run.seed,
            varied: &spec.varied(),
            command_line: &typed(),
            quiet: self.quiet,
        };
        let out = match results::stamped_folder(&self.out, &format!("{}-interleaved", spec.name()), SystemTime::now()) {
            Ok(out) => out,
            Err(error) => {
                say(&error);
                return exit::FAILED;
            }
        };
        let least = least_observations(Design::Pairs, 1);
        if run.repetitions < least {
            note(&format!(
                "note: {} repetitions show no change, however large: --set repetitions={least} does, and more if only one of \
                 many figures changes",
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
        match interleave(&plan, &out, interrupted, progress) {
            Err(error) => {
                say(&error);
                note(&format!("what was finished is in {}", out.display()));
                match error {
                    InterleaveError::Failed { status, .. } if status.code() == Some(exit::USAGE.into()) => exit::USAGE,
                    InterleaveError::NoRun { .. } => exit::USAGE,
                    InterleaveError::Invalid { .. } => exit::INVALID,
                    _ => exit::FAILED,
                }
            }
            Ok(sides) => {
                let code = gate(compared(sides, self.compared.clone(), self.threshold, self.fail_on));
                draw(&out);
                print(&format!("Other metrics: quorumbench compare {} --metric ...\n", out.display()));
                print(&places_text(&out));
                code
            }
        }
    }
}

/// Reports that `--tui` has no terminal. Returns the exit code.
fn no_screen(error: &io::Error) -> u8 {
    say(&format!("--tui: {error}; leave it out"));
    exit::USAGE
}

/// Returns the first exit code that is not 0.
fn first_failure(codes: impl IntoIterator<Item = u8>) -> u8 {
    codes.into_iter().find(|&code| code != 0).unwrap_or_default()
}

/// Formats the answer, the tables and the warnings for `width` columns.
fn table_text(finished: &Finished, spec: &Spec, width: usize) -> String {
    let mut parts = Vec::new();
    let answer = answer(&finished.points, &finished.epidemics, &finished.convergences, &finished.detections);
    let answer = partial(answer, finished.count(), finished.planned);
    if !answer.is_empty() {
        parts.push(answer.iter().map(|line| wrap(line, width, "  ")).collect::<Vec<_>>().join("\n"));
    }
    // Measured and computed points have separate tables.
    let (virtual_points, real): (Vec<_>, Vec<_>) = finished.points.iter().cloned().partition(PointResult::is_virtual);
    for (points, title) in [(real, ""), (virtual_points, "In virtual time; not to be compared with real results:\n")] {
        let rows = summary::rows(&points, spec);
        if rows.is_empty() {
            continue;
        }
        parts.push(format!("{title}{}", summary::commands(&rows, spec, width)));
        parts.extend(summary::transactions(&rows, spec, width));
        parts.extend(summary::faults(&rows, spec, width));
    }
    parts.extend(summary::epidemics(&finished.epidemics, spec, width));
    parts.extend(summary::convergences(&finished.convergences, spec, width));
    parts.extend(summary::detections(&finished.detections, spec, width));
    let doubts = finished.doubts.iter().map(|doubt| format!("during the run, {}", doubt.trim_start_matches("during.")));
    let warnings = summary::epidemic_warnings(&finished.epidemics, spec)
        + &summary::detection_warnings(&finished.detections, spec);
    let notes: Vec<String> = warnings.lines().map(str::to_owned).chain(doubts).collect();
    if !notes.is_empty() {
        parts.push(notes.iter().map(|note| wrap(&format!(" {note}"), width, "   ")).collect::<Vec<_>>().join("\n"));
    }
    parts.iter().flat_map(|part| ["\n", part, "\n"]).collect()
}

/// Names the folder of the results and, last, the report with a way to open it.
pub(crate) fn places_text(dir: &Path) -> String {
    let report = report_in(dir);
    let mut text = format!("\nResults: {}\n", dir.display());
    if report.exists() {
        let how = how_to_open(|name| env::var_os(name).is_some());
        let line = format!("Report: {}", report.display());
        let is_short = line.chars().count() + how.len() + " ()".len() <= terminal::width();
        let _ = writeln!(text, "{line}{}({how})", if is_short { " " } else { "\n  " });
    }
    text
}

/// Suggests how to open a page, by the environment variables that are set.
fn how_to_open(is_set: impl Fn(&str) -> bool) -> &'static str {
    if is_set("CI") {
        "keep it as an artifact"
    } else if is_set("SSH_CONNECTION") {
        "copy it to a browser"
    } else if is_set("DISPLAY") || is_set("WAYLAND_DISPLAY") {
        "xdg-open shows it"
    } else {
        "any browser shows it"
    }
}

fn json_text(finished: &Finished) -> String {
    let document = json!({
        "schema": RUN_SCHEMA,
        "run": finished.dir.display().to_string(),
        "points": finished.lines(),
        "failed": finished.failed,
        "doubts": finished.doubts,
    });
    format!("{document}\n")
}

fn draw_finished(finished: &Finished) {
    if finished.count() > 0 && finished.dir.exists() {
        draw(&finished.dir);
    }
}

/// Draws the report into the run's folder. The results are valid without it, so a failure is only a note.
pub(crate) fn draw(dir: &Path) {
    if let Err(error) = beside(dir) {
        note(&format!("note: there is no report: {error}"));
    }
}

/// Reports failed points, an early end, or an invalid run. Returns the exit code.
fn conclude(finished: &Finished) -> u8 {
    if let Some(failure) = &finished.failure {
        finished.causes().iter().for_each(|cause| say(cause));
        if finished.ended_early() {
            say(failure);
        }
        let (done, planned, dir) = (finished.count(), finished.planned, finished.dir.display());
        let is_violated = matches!(failure, RunError::Unsafe { .. });
        if finished.dir.join("points.jsonl").exists() {
            note(&format!("{done} of {planned} points are finished and stored in {dir}"));
            if done > 0 && !is_violated {
                let hosts = remote::connected().map_or(String::new(), |hosts| format!(" --hosts {}", hosts.typed()));
                note(&format!("to measure the others:\n  quorumbench run --resume {dir}{hosts}"));
            }
        } else {
            note(&format!("{done} of {planned} points are finished, and {dir} is gone"));
        }
        return if is_violated { exit::INVALID } else { exit::FAILED };
    }
    let void = finished.points.iter().filter(|point| point.completed_per_s == 0.0).count();
    if void > 0 {
        say(&format!("invalid: in {void} of {} points nothing was answered inside the window", finished.planned));
        return exit::INVALID;
    }
    0
}

fn orders_nothing(spec: &Spec) -> bool {
    spec.points().iter().any(|point| !point.cluster.protocol.orders())
}

/// Returns the list of points, wrapped at commas to `width` columns, and the whole config.
fn plan_text(spec: &Spec, width: usize) -> String {
    let points = spec.points();
    let run = spec.run();
    let total =
        points.iter().map(|point| super::lasts(point, run)).sum::<Duration>().as_secs_f64() * run.repetitions as f64;
    let (name, repetitions) = (spec.name(), run.repetitions);
    let mut text = format!("{name}: {} points x {repetitions} repetitions, about {total:.0} s\n", points.len());
    for (number, point) in (1..).zip(&points) {
        let _ = writeln!(text, "{number:3}  {}", object_text(&point.axes(), width));
    }
    let _ = writeln!(text, "\n{}", spec.to_toml());
    text
}

/// Formats an object as JSON, wrapped to follow a number of three digits.
fn object_text(object: &serde_json::Map<String, serde_json::Value>, width: usize) -> String {
    const BEGIN: &str = "  1  {";
    let end = |index: usize| if index < object.len() { "," } else { "" };
    let members = (1..).zip(object).map(|(index, (key, value))| format!("\"{key}\":{value}{}", end(index)));
    let members: Vec<String> = members.collect();
    let indent = " ".repeat(BEGIN.len() - 1);
    // The last line needs room for the closing brace.
    format!("{{{}}}", fill(members.iter().map(String::as_str), "", BEGIN.len(), width - 1, &indent))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::witness::{Applied, Breach};

    fn nothing(failure: Option<RunError>) -> Finished {
        Finished { failure, ..Finished::new(Path::new("x"), 1) }
    }

    #[test]
    fn what_happened_to_the_machine_is_said_below_the_table() {
        let spec = Spec::parse("name = 'x'", "x.toml", &[]).expect("a config");
        let doubtful = Finished { doubts: vec!["during.steal: much".into()], ..nothing(None) };
        assert_eq!(table_text(&doubtful, &spec, 80), "\n during the run, steal: much\n");
        assert!(json_text(&doubtful).contains("\"doubts\":[\"during.steal: much\"]"));
        assert_eq!(table_text(&nothing(None), &spec, 80), "");
    }

    #[test]
    fn a_report_is_opened_as_the_place_allows() {
        let with = |set: &[&str]| how_to_open(|name| set.contains(&name));
        assert_eq!(with(&["CI", "DISPLAY"]), "keep it as an artifact");
        assert_eq!(with(&["SSH_CONNECTION", "DISPLAY"]), "copy it to a browser");
        assert_eq!([with(&["WAYLAND_DISPLAY"]), with(&[])], ["xdg-open shows it", "any browser shows it"]);
    }

    #[test]
    fn a_run_that_was_not_safe_is_invalid() {
        let batch = Applied { slot: 7, sequence: 3, client: 4, commands: 64, content: 0 };
        let breach = Breach::Twice { first: batch, second: Applied { slot: 9, ..batch } };
        let failure = RunError::Unsafe { label: "rate=10".into(), breach: Box::new(breach) };
        let said = "invalid: rate=10: at most once is violated: batch 3 of client 4 (64 commands, slot 7) was applied again in slot 9";
        assert_eq!(failure.to_string(), said);
        let finished = nothing(Some(failure));
        assert_eq!(conclude(&finished), exit::INVALID);
        assert_eq!(conclude(&Finished { failure: Some(RunError::Interrupted), ..finished }), exit::FAILED);
    }
}
