//! Counting of instructions in user space: by the processor's counters, or by Valgrind's Callgrind.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader};
use std::os::unix::ffi::{OsStrExt as _, OsStringExt as _};
use std::path::{self, Path, PathBuf};
use std::process::{Command, Stdio};

use perf_event::Builder;
use perf_event::events::Hardware;
use quorumbench_config::spec::CounterName;
use quorumbench_config::text::console::note;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::dumps::DumpKeeper;

/// Instructions in user space for each answered command. They compare only where `counter`, `architecture` and `optimised`
/// are equal.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Instructions {
    /// `"hardware"` or `"valgrind"`.
    counter: String,
    /// The processor's instruction set.
    architecture: String,
    /// False for a debug build of quorumbench; null for other programs.
    pub optimised: Option<bool>,
    /// Commands answered while instructions were counted.
    commands: u64,
    /// Instructions of all nodes, or of the whole program that `measure` ran; null if no command was answered.
    #[schemars(with = "Option<f64>")]
    all: f64,
    /// Instructions of replicas that led a group; absent without any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<f64>,
    /// Instructions of all other replicas together; absent without any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub followers: Option<f64>,
    /// Instructions of all clients together; absent for other programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<f64>,
}

impl Instructions {
    /// Divides a count among the commands, without roles.
    pub fn new(counter: CounterName, count: u64, commands: u64) -> Self {
        Self {
            counter: counter.name().into(),
            architecture: std::env::consts::ARCH.into(),
            optimised: None,
            commands,
            all: count as f64 / commands as f64,
            leader: None,
            followers: None,
            clients: None,
        }
    }
}

/// Resolves [`CounterName::Auto`], and checks that the counter works here.
///
/// # Errors
/// The counter is missing; the message names the remedy.
pub fn available(asked: CounterName) -> io::Result<CounterName> {
    let without_hardware = match asked {
        CounterName::Off => return Ok(asked),
        CounterName::Valgrind => String::new(),
        CounterName::Auto | CounterName::Hardware => match HardwareCounter::probe() {
            Ok(()) => return Ok(CounterName::Hardware),
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                "this user may not read hardware counters (kernel.perf_event_paranoid, or a container)".to_owned()
            }
            Err(_) => "the kernel has no hardware counters here".to_owned(),
        },
    };
    if asked == CounterName::Hardware {
        return Err(io::Error::other(format!("{without_hardware}; count with \"{}\"", CounterName::Valgrind)));
    }
    let started = Command::new(VALGRIND).arg("--version").stdin(Stdio::null()).output();
    let and = if without_hardware.is_empty() { "" } else { ", and " };
    let missing = |error: io::Error| {
        let cause =
            if error.kind() == io::ErrorKind::NotFound { "it is not in PATH".into() } else { error.to_string() };
        io::Error::other(format!(
            "{without_hardware}{and}Valgrind does not start: {cause}; install the package `valgrind`"
        ))
    };
    started.map(|_| CounterName::Valgrind).map_err(missing)
}

const VALGRIND: &str = "valgrind";
/// Functions of the C library that copy or replace a process. `posix_spawn`, `system` and `popen` call `clone`.
const STARTS: [&str; 7] = ["fork", "_Fork", "vfork", "clone", "execve", "execveat", "fexecve"];

/// The processor's counter of retired instructions (`perf_event_open(2)`).
#[derive(Debug)]
pub struct HardwareCounter(perf_event::Counter);

impl HardwareCounter {
    /// Counts the calling thread from now on.
    pub fn of_thread() -> io::Result<Self> {
        let mut builder = Builder::new().kind(Hardware::INSTRUCTIONS);
        builder.enabled(true);
        builder.build().map(Self)
    }

    /// Counts the programs that the calling thread starts from now on, with their threads and children.
    pub fn of_children() -> io::Result<Self> {
        let mut builder = Builder::new().kind(Hardware::INSTRUCTIONS);
        builder.inherit(true).enable_on_exec(true);
        builder.build().map(Self)
    }

    /// Returns the count so far.
    ///
    /// # Errors
    /// The counter has missed some instructions.
    pub fn read(&mut self) -> io::Result<u64> {
        let read = self.0.read_count_and_time()?;
        if read.time_running < read.time_enabled {
            return Err(io::Error::other(format!(
                "the hardware counter ran only part of the time, because other programs use it or cores are of two kinds; \
                 count with \"{}\"",
                CounterName::Valgrind
            )));
        }
        Ok(read.count)
    }

    /// Checks that the counter counts. Some hypervisors offer one that stays at zero.
    fn probe() -> io::Result<()> {
        let mut counter = Self::of_thread()?;
        let before = counter.read()?;
        if counter.read()? > before { Ok(()) } else { Err(io::ErrorKind::Unsupported.into()) }
    }
}

/// A run of a program and its children under Callgrind, with a folder for their profiles that is removed afterwards.
///
/// A child that gets `SIGKILL` or is left running has no count, which is an error.
#[derive(Debug)]
pub struct Callgrind {
    scratch: PathBuf,
    /// The folder in `scratch` that has only Valgrind's files.
    folder: PathBuf,
    keeper: Option<DumpKeeper>,
}

impl Callgrind {
    /// Makes an empty folder for profiles inside `parent`.
    pub fn new(parent: &Path) -> io::Result<Self> {
        let scratch = path::absolute(parent)?.join(format!("callgrind-{}", super::random_name()));
        super::scratch::create(&scratch)?;
        let folder = scratch.join("profiles");
        fs::create_dir(&folder)?;
        Ok(Self { scratch, folder, keeper: None })
    }

    /// Also counts a process that replaces its program several times.
    pub fn keeping_dumps(mut self) -> io::Result<Self> {
        self.keeper = Some(DumpKeeper::start(&self.folder)?);
        Ok(self)
    }

    /// Returns the command that runs `program`.
    pub fn command(&self, program: &OsStr) -> Command {
        let parts: Vec<&[u8]> = self.folder.as_os_str().as_bytes().split(|&byte| byte == b'%').collect();
        let in_folder = |option: &str, name: &str| {
            OsString::from_vec([option.as_bytes(), &parts.join(&b"%%"[..]), name.as_bytes()].concat())
        };
        let mut command = Command::new(VALGRIND);
        command.args(["--command-line-only=yes", "--tool=callgrind", "--quiet", "--vgdb=no", "--trace-children=yes"]);
        command.args(["--demangle=no", "--compress-strings=no"]);
        // A child inherits the counts of its parent, and a new program discards them. A dump takes them away before.
        command.args(STARTS.map(|function| format!("--dump-before={function}")));
        command.arg(in_folder("--callgrind-out-file=", "/%p")).arg(in_folder("--log-file=", "/%p.log"));
        command.arg("--").arg(program);
        command
    }

    /// Returns the instructions of all processes in the functions whose symbols contain `name`, with all that they call; without
    /// a name, all instructions.
    ///
    /// # Errors
    /// A process has left no profile.
    pub fn count(&mut self, name: Option<&str>) -> io::Result<u64> {
        self.keeper.take().map_or(Ok(()), DumpKeeper::finish)?;
        let unfinished = || {
            io::Error::other(
                "Valgrind wrote no count, because the process got SIGKILL or still runs; end it with SIGTERM, and \
                 wait for it",
            )
        };
        let mut count = 0;
        for entry in fs::read_dir(&self.folder)? {
            let path = entry?.path();
            if !is_log(&path) {
                count += count_in(BufReader::new(File::open(path)?), name)?.ok_or_else(unfinished)?;
            } else if !path.with_extension("").exists() {
                // A process has its log from its start, and its profile from its end.
                return Err(unfinished());
            }
        }
        Ok(count)
    }
}

impl Drop for Callgrind {
    /// Prints Valgrind's own messages, and removes the folder.
    fn drop(&mut self) {
        let paths = fs::read_dir(&self.folder).into_iter().flatten().flatten().map(|entry| entry.path());
        for log in paths.filter(|path| is_log(path)).flat_map(fs::read_to_string) {
            log.lines().for_each(note);
        }
        let _ = fs::remove_dir_all(&self.scratch);
    }
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

/// Adds up the costs in a profile (Valgrind's manual, "Callgrind Format Specification"); `None` if it lacks its last line.
fn count_in(profile: impl BufRead, name: Option<&str>) -> io::Result<Option<u64>> {
    let (mut count, mut is_wanted) = (0_u64, false);
    for line in profile.split(b'\n') {
        let line = line?;
        let line = String::from_utf8_lossy(&line);
        if let Some(function) = line.strip_prefix("fn=") {
            is_wanted = name.is_some_and(|name| function.contains(name));
        } else if let Some(total) = line.strip_prefix("totals:") {
            return Ok(if name.is_some() { Some(count) } else { total.trim().parse().ok() });
        } else if is_wanted && !line.contains('=') {
            // A position, and the cost of the function itself or of the call in the line before.
            count = count.saturating_add(line.split(' ').nth(1).and_then(|cost| cost.parse().ok()).unwrap_or_default());
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    const PROFILE: &str = "events: Ir\nsummary: 65\n\nfn=main\n0 5\ncfn=a_turn\ncalls=2 0\n0 60\n\n\
                           fn=a_turn\n0 10\ncfn=step\ncalls=2 0\n0 50\n\nfn=step\n0 50\n\ntotals: 65\n";

    fn count(profile: &[u8], name: Option<&str>) -> Option<u64> {
        count_in(profile, name).expect("it is in memory")
    }

    #[test]
    fn a_function_counts_with_all_that_it_calls() {
        let counts = [Some("turn"), Some("step"), Some("absent"), None].map(|name| count(PROFILE.as_bytes(), name));
        assert_eq!(counts, [60, 50, 0, 65].map(Some));
    }

    #[test]
    fn a_damaged_profile_that_is_cut_short_has_no_count() {
        let mut prng = Prng::new(1);
        let body = PROFILE.find("totals").expect("it has an end");
        for _ in 0..2000 {
            let mut profile = PROFILE.as_bytes()[..=prng.next_u64() as usize % body].to_vec();
            let at = prng.next_u64() as usize % profile.len();
            profile[at] = prng.next_u64() as u8;
            assert_eq!([Some("turn"), None].map(|name| count(&profile, name)), [None; 2]);
        }
    }
}
