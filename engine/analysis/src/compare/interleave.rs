//! Interleaves the measurements of two builds, for machines whose speed changes over time.
//!
//! Both builds must support `--point` and every key of the config, except `[question]` and the keys for `auto`. Builds
//! of different profiles are judged only by `compare --across-hosts`. A build that completes no commands, or
//! fails its check, ends the interleaving.
//!
//! Each measurement is also stored as a run of its own in `single-runs/`, and only the manifests there have the
//! machine's counters.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead as _, Read as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{env, thread};

use quorumbench_config::bundled;
use quorumbench_config::spec::metrics::void;
use quorumbench_config::spec::{
    is_of_question, is_of_repetitions, sets_auto_load, without_auto_load, without_question, without_repetitions,
};
use quorumbench_config::text::console::exit::{INVALID, UNDECIDED, USAGE};
use quorumbench_config::text::console::note;
pub use quorumbench_harness::results::SIDES;
use quorumbench_harness::results::{Ending, StoredRun, TRIALS_FILE};
use quorumbench_harness::runner::observer::is_same_cause;
use quorumbench_machines::host::{MEASURED_COMMIT, measured_commit};
use quorumbench_machines::remote::passed_to_children;
use rustix::fs::{StatVfsMountFlags, getxattr, statvfs};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process, set_parent_process_death_signal, test_kill_process};
use side::Side;
pub use side::store_failure;
pub use until_known::UntilKnown;

mod side;
mod until_known;

/// Reason why two builds could not be interleaved.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs)]
pub enum InterleaveError {
    /// A build did not start, or its results could not be read or merged.
    #[error("{path}: {source}")]
    File { path: PathBuf, source: io::Error },
    /// A build failed; it has printed the cause itself.
    #[error("{program}: {status}{}", if status.code() == Some(USAGE.into()) { UNKNOWN_KEY } else { "" })]
    Failed { program: PathBuf, status: ExitStatus },
    /// A build, named as in [`SIDES`], answered nothing.
    #[error("invalid: the {side} build completed no command in the measured window, so there is nothing to compare")]
    Invalid { side: &'static str },
    /// A program succeeded without measuring anything.
    #[error("{program} wrote no run; check that it is a build of quorumbench")]
    NoRun { program: PathBuf },
    #[error("interrupted")]
    Interrupted,
}

const UNKNOWN_KEY: &str = ". Both builds must support every key and value of the config";

/// Plan for interleaving two builds.
#[derive(Clone, Debug)]
pub struct Interleaving<'a> {
    /// Both builds, the base first.
    pub programs: [&'a Path; 2],
    /// Config of the experiment.
    pub config: &'a Path,
    /// Overrides of the config's keys.
    pub overrides: &'a [String],
    /// Numbers of the points to measure, as `run --dry-run` lists them.
    pub points: &'a [usize],
    /// The commands outstanding that both builds get, by the numbers of the points whose config leaves them open.
    pub loads: &'a BTreeMap<usize, usize>,
    /// Repetitions of each point for each build.
    pub repetitions: usize,
    /// Seed of the first repetition. Each repetition has its own, which both builds share.
    pub seed: u64,
    /// Axes on which the points differ.
    pub varied: &'a [&'a str],
    /// Command line as typed, for the manifests.
    pub command_line: &'a [String],
    /// True to print no progress.
    pub quiet: bool,
}

/// The properties of a build besides its program.
#[derive(Debug, Default)]
pub struct Build {
    /// Descriptions of its systems.
    pub systems: Vec<PathBuf>,
    /// Empty if unknown; `None` for the commit of its program.
    pub commit: Option<String>,
    /// Further flags of each of its runs.
    pub flags: Vec<&'static str>,
}

/// An error that has ended an interleaving.
#[derive(Debug)]
pub struct InterleaveFailure {
    pub error: InterleaveError,
    /// Name of the side whose build failed; `None` if the cause is another.
    pub side: Option<&'static str>,
}

/// Key in the manifests of interleaved runs; both sides have the same value.
pub const INTERLEAVED: &str = "interleaved";

impl Interleaving<'_> {
    /// Returns the total number of runs.
    pub fn turns(&self) -> usize {
        2 * self.points.len() * self.repetitions
    }
}

/// Measures both builds, point by point, in the order base, new, new, base. So neither is always first, drift affects
/// both alike, and the two runs of a pair are neighbours. The results are merged into `out/base` and `out/new`, which
/// [`Comparison`](super::Comparison) compares pair by pair. `progress` receives the number of each run, from 0, and
/// its side when it begins.
///
/// # Errors
/// [`InterleaveError`] if a build fails, stores no run or answers nothing, or on `interrupted`. Finished runs are kept.
pub fn interleave(
    plan: &Interleaving<'_>,
    out: &Path,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize, usize),
) -> Result<[PathBuf; 2], InterleaveError> {
    let builds = [None, measured_commit()].map(|commit| Build { commit, ..Build::default() });
    interleave_rates(plan, &builds, false, None, out, interrupted, progress).map_err(|failure| failure.error)
}

/// Measures like [`interleave`]. If the rates `are_searched`, the last override of `load.rate` lists them, and some are meant
/// to overload. With `until`, further rounds follow those of the plan.
pub fn interleave_rates(
    plan: &Interleaving<'_>,
    builds: &[Build; 2],
    are_searched: bool,
    until: Option<UntilKnown<'_>>,
    out: &Path,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize, usize),
) -> Result<[PathBuf; 2], InterleaveFailure> {
    let paths = SIDES.map(|side| out.join(side));
    let mut sides = [0, 1].map(|side| Side::new(paths[side].clone(), builds[side].commit.clone(), are_searched));
    let mut heard = StderrLines::default();
    let measured = measure((plan, builds), until, out, &mut sides, &mut heard, interrupted, progress);
    heard.lines().iter().for_each(|line| note(line));
    let (ending, why) = match &measured {
        Ok(()) => (Ending::Complete, None),
        Err(error @ InterleaveError::Interrupted) => (Ending::Interrupted, Some(error.to_string())),
        Err(error) => (Ending::Failed, Some(error.to_string())),
    };
    let failed = sides.iter().position(|side| side.has_failed);
    let ended = sides.iter_mut().zip(&paths).try_for_each(|(side, path)| {
        // Scripts tell by the error in its manifest which build failed.
        let why = if failed.is_none() || side.has_failed { why.clone() } else { None };
        side.end(ending, why).map_err(|source| failure(path, source))
    });
    measured
        .and(ended)
        .map(|()| paths)
        .map_err(|error| InterleaveFailure { error, side: failed.map(|side| SIDES[side]) })
}

fn measure(
    (plan, builds): (&Interleaving<'_>, &[Build; 2]),
    until: Option<UntilKnown<'_>>,
    out: &Path,
    sides: &mut [Side; 2],
    heard: &mut StderrLines,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(usize, usize),
) -> Result<(), InterleaveError> {
    // Both builds read this copy: the file may change meanwhile, and the base may not know the same bundled configs.
    let config = out.join(plan.config.file_name().unwrap_or_default()).with_extension("toml");
    let text = bundled::read(plan.config).map_err(|error| failure(plan.config, io::Error::other(error)))?;
    let written = fs::create_dir_all(out).and_then(|()| File::create_new(&config));
    written
        .and_then(|mut file| io::Write::write_all(&mut file, text.as_bytes()))
        .map_err(|source| failure(&config, source))?;
    let [base, new] = [0, 1].map(|side| Kept::of(plan.programs[side], &out.join(format!("{}-program", SIDES[side]))));
    let programs = [base?, new?];
    // The question changes no measurement. The base may not know it, nor `auto`, which overrides replace.
    let for_base = without_repetitions(&without_auto_load(&without_question(&text)));
    let configs = [out.join("single-runs").join(config.file_name().unwrap_or_default()), config];
    let written = fs::create_dir_all(out.join("single-runs")).and_then(|()| fs::write(&configs[0], for_base));
    written.map_err(|source| failure(&configs[0], source))?;
    let begun = Instant::now();
    let counts = plan.overrides.iter().any(|set| set.starts_with("run.instructions="));
    // Points at which the base, a release without `cluster.threads`, shares threads unless it is told to pin them.
    let mut sharing = BTreeSet::new();
    // Measures one side once, and returns the folder of that run.
    let mut take_turn = |sides: &mut [Side; 2], [repetition, point, side]: [usize; 3]| {
        let began = begun.elapsed();
        let scratch = out.join("single-runs").join(format!("{repetition}-{point}-{}", SIDES[side]));
        let mut command = Command::new(&programs[side].path);
        command.arg("run").arg(&configs[side]).arg("--out").arg(&scratch).arg("--quiet");
        let overrides = plan.overrides.iter().filter(|set| !is_of_repetitions(set));
        for set in overrides.filter(|set| side == 1 || !is_of_question(set) && !sets_auto_load(set)) {
            command.args(["--set", set]);
        }
        if let Some(outstanding) = plan.loads.get(&point) {
            command.args(["--set", &format!("load.outstanding={outstanding}")]);
        }
        for description in &builds[side].systems {
            command.arg("--system").arg(description);
        }
        command.args(&builds[side].flags);
        command.env(TRIALS_FILE, out.join("single-runs").join(format!("{}-trials.json", SIDES[side])));
        command.args(passed_to_children().into_iter().flat_map(|hosts| ["--hosts", hosts]));
        // The last value of a key takes precedence.
        let seed = plan.seed.wrapping_add(repetition as u64);
        command.args(["--point", &point.to_string()]).env(CONDUCTOR, process::id().to_string());
        command.env_remove(MEASURED_COMMIT).envs(builds[side].commit.iter().map(|commit| (MEASURED_COMMIT, commit)));
        command.args(["--set", "run.repetitions=1", "--set", &format!("run.seed={seed}")]).stdout(Stdio::null());
        if counts && repetition > 0 {
            // Every repetition would have the same count.
            command.args(["--set", "run.instructions=off"]);
        }
        // Two builds of a system have the same program, so messages name their descriptions.
        let own = builds[side].systems.iter().find(|path| !builds[1 - side].systems.contains(path));
        let name = own.map_or(plan.programs[side], PathBuf::as_path);
        let mut once = |command: &mut Command| {
            let run = measure_once(command, name, side, sides[side].is_searched, &scratch, heard, interrupted);
            sides[side].has_failed = run.is_err() && !interrupted.load(Ordering::Relaxed);
            run
        };
        let mut run = None;
        if side == 1 || !sharing.contains(&point) {
            run = Some(once(&mut command)?);
        }
        if side == 0 && !plan.varied.contains(&"pin") && run.take_if(|run| shared_threads(run)).is_some() {
            fs::remove_dir_all(&scratch).map_err(|source| failure(&scratch, source))?;
            sharing.insert(point);
        }
        let is_spread = run.is_none();
        let run = match run {
            Some(run) => run,
            None => once(command.args(["--set", "cluster.pin=spread"]))?,
        };
        sides[side].add(&run, repetition, plan, began, is_spread).map_err(|source| failure(&run, source))?;
        Ok(run)
    };
    let mut first_runs = BTreeMap::new();
    for (index, turn @ [_, point, side]) in order(plan.points, 0..plan.repetitions).enumerate() {
        if !plan.quiet {
            progress(index, side);
        }
        let run = take_turn(sides, turn)?;
        if side == 1 {
            first_runs.entry(point).or_insert(run);
        }
    }
    let Some(until) = until else { return Ok(()) };
    until.add_rounds(plan, out, &first_runs, &mut |points, round| {
        sides.iter_mut().for_each(|side| side.plan_round(points.len(), round));
        order(points, round..round + 1).try_for_each(|turn| take_turn(sides, turn).map(drop))
    })
}

/// Runs one side once, and returns the run that it has stored under `scratch`.
fn measure_once(
    command: &mut Command,
    name: &Path,
    side: usize,
    may_answer_nothing: bool,
    scratch: &Path,
    heard: &mut StderrLines,
    interrupted: &AtomicBool,
) -> Result<PathBuf, InterleaveError> {
    let program = name.to_owned();
    let status = hear(command, heard, interrupted).map_err(|source| failure(&program, source))?;
    if interrupted.load(Ordering::Relaxed) {
        return Err(InterleaveError::Interrupted);
    }
    let run = run_under(scratch).map_err(|source| failure(scratch, source))?;
    if status.success() {
        return run.ok_or(InterleaveError::NoRun { program });
    }
    // The comparison judges a run that is complete, but invalid or undecided. A violation under a check is the run's error.
    let is_verdict = [INVALID, UNDECIDED].map(|code| Some(code.into())).contains(&status.code());
    let stored = run.filter(|_| is_verdict).and_then(|run| StoredRun::read(&run).ok());
    let Some(stored) = stored.filter(|run| run.manifest["error"].is_null()) else {
        return Err(InterleaveError::Failed { program, status });
    };
    if !may_answer_nothing && stored.points.values().flatten().any(|line| void(line).is_some()) {
        return Err(InterleaveError::Invalid { side: SIDES[side] });
    }
    Ok(stored.path)
}

/// Returns true if the nodes of a stored run shared threads without being asked to.
fn shared_threads(run: &Path) -> bool {
    let Ok(run) = StoredRun::read(run) else { return false };
    let has_key = run.manifest["spec"]["cluster"].get("threads").is_some();
    !has_key && run.points.values().flatten().any(|line| line["axes"]["threads"] == "shared")
}

/// Copy of a program, made when the measurement begins, so that a rebuild does not affect it.
struct Kept {
    path: PathBuf,
    /// Folder of the copy; `None` if the original is used.
    folder: Option<PathBuf>,
}

impl Kept {
    /// Copies a program into a new `folder`. Scripts stay in place, since they may need files next to them, and so do
    /// programs with file capabilities, or that could not run from the copy.
    fn of(program: &Path, folder: &Path) -> Result<Self, InterleaveError> {
        let stays = Self { path: program.to_owned(), folder: None };
        let mut magic = [0; 4];
        let is_binary =
            File::open(program).and_then(|mut file| file.read_exact(&mut magic)).is_ok() && magic == *b"\x7fELF";
        let has_capabilities = getxattr(program, "security.capability", &mut [0_u8; 64]).is_ok();
        let above = folder.parent().unwrap_or(folder);
        let may_run = statvfs(above).is_ok_and(|system| !system.f_flag.contains(StatVfsMountFlags::NOEXEC));
        if !is_binary || has_capabilities || !may_run {
            return Ok(stays);
        }
        let path = folder.join(program.file_name().unwrap_or_default());
        fs::create_dir(folder).map_err(|source| failure(folder, source))?;
        let copied = fs::copy(program, &path);
        let kept = Self { path, folder: Some(folder.to_owned()) };
        copied.map_err(|source| failure(&kept.path, source))?;
        Ok(kept)
    }
}

impl Drop for Kept {
    fn drop(&mut self) {
        if let Some(folder) = &self.folder {
            let _ = fs::remove_dir_all(folder);
        }
    }
}

/// Environment variable with the process id of the run that interleaves this one.
const CONDUCTOR: &str = "QUORUMBENCH_INTERLEAVED_BY";

/// Makes this run end with a signal when its parent dies for any reason, if the parent interleaves it with another
/// build. Call it after installing the signal handlers.
///
/// # Errors
/// An error of the kernel, or if the parent is gone already.
pub fn end_with_conductor() -> io::Result<()> {
    let conductor = env::var(CONDUCTOR).ok().and_then(|process| Pid::from_raw(process.parse().ok()?));
    let Some(conductor) = conductor else { return Ok(()) };
    set_parent_process_death_signal(Some(Signal::TERM))?;
    match test_kill_process(conductor) {
        Err(gone @ Errno::SRCH) => Err(gone.into()),
        _ => Ok(()),
    }
}

/// Returns the repetition, point and side of each run: for each point base, new, new, base, and so on.
fn order(points: &[usize], repetitions: Range<usize>) -> impl Iterator<Item = [usize; 3]> {
    let pairs = repetitions
        .flat_map(move |repetition| (0..).zip(points).map(move |(place, &point)| [repetition, place, point]));
    pairs.flat_map(|[repetition, place, point]| {
        let first = (repetition + place) % 2;
        [[repetition, point, first], [repetition, point, 1 - first]]
    })
}

fn failure(path: &Path, source: io::Error) -> InterleaveError {
    InterleaveError::File { path: path.to_owned(), source }
}

/// Collected standard error of the builds: notes that each run repeats, and the cause of a failure.
#[derive(Debug, Default)]
struct StderrLines {
    /// Lines, with the number of runs that printed them.
    counts: Vec<(String, usize)>,
}

impl StderrLines {
    fn listen(&mut self, stderr: impl io::Read) {
        for line in io::BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line).into_owned();
            match self.counts.iter_mut().find(|(known, _)| is_same_cause(known, &line)) {
                Some((_, count)) => *count += 1,
                None if line.is_empty() => {}
                None => self.counts.push((line, 1)),
            }
        }
    }

    fn lines(&self) -> Vec<String> {
        let line = |(line, count): &(String, usize)| match count {
            1 => line.clone(),
            _ => format!("{line} ({count} times)"),
        };
        self.counts.iter().map(line).collect()
    }
}

/// Runs a program to its end and collects its standard error in `heard`.
fn hear(command: &mut Command, heard: &mut StderrLines, interrupted: &AtomicBool) -> io::Result<ExitStatus> {
    let mut child = command.stderr(Stdio::piped()).spawn()?;
    let stderr = child.stderr.take();
    thread::scope(|scope| {
        scope.spawn(|| stderr.map(|stderr| heard.listen(stderr)));
        wait(&mut child, interrupted)
    })
}

/// Waits for a program's end. On interruption it is asked to stop and waited for, so that it keeps finished results.
pub fn wait(child: &mut Child, interrupted: &AtomicBool) -> io::Result<ExitStatus> {
    let mut asked = false;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if !asked && interrupted.load(Ordering::Relaxed) {
            asked = true;
            if let Some(pid) = Pid::from_raw(child.id().cast_signed()) {
                kill_process(pid, Signal::TERM)?;
            }
        }
        thread::sleep(Duration::from_millis(20));
    }
}

/// Returns the run that a build has stored under `scratch`, if any.
fn run_under(scratch: &Path) -> io::Result<Option<PathBuf>> {
    match fs::read_dir(scratch) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        runs => Ok(runs?.flatten().map(|run| run.path()).find(|run| run.join("manifest.json").exists())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_messages_of_runs_are_printed_once_with_a_count() {
        let mut heard = StderrLines::default();
        for port in 0..240 {
            heard.listen(format!("note: port {port} is taken\n\n").as_bytes());
        }
        heard.listen(&b"error: no files"[..]);
        assert_eq!(heard.lines(), ["note: port 0 is taken (240 times)", "error: no files"]);
    }

    #[test]
    fn neither_build_is_always_the_first() {
        let of =
            |point: usize| order(&[3, 5], 0..4).filter(|run| run[1] == point).map(|run| run[2]).collect::<Vec<_>>();
        assert_eq!((of(3), of(5)), (vec![0, 1, 1, 0, 0, 1, 1, 0], vec![1, 0, 0, 1, 1, 0, 0, 1]));
        assert_eq!(order(&[3, 5], 0..1).collect::<Vec<_>>(), [[0, 3, 0], [0, 3, 1], [0, 5, 1], [0, 5, 0]]);
    }
}
