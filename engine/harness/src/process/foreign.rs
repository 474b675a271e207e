//! Processes of other programs, which end with the run and leave no files, even if the run is killed.
//!
//! A member starts as `quorumbench member`, which asks the kernel to kill it with the run, and then becomes the other program. A
//! further child, the sweeper, outlives the run to kill what these have started, and to remove their folder.
//!
//! A daemon leaves its process group, and may clear its environment. So members also get a random mark that all their descendants
//! inherit: the value of `RLIMIT_LOCKS`, which Linux has not enforced since 2.4.25 (getrlimit(2)).

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read as _, Write as _};
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rustix::process::{
    Pid, Resource, Rlimit, Signal, getppid, getrlimit, kill_process, kill_process_group, prlimit,
    set_parent_process_death_signal,
};
use serde::{Deserialize, Serialize};

use super::channel::{Inlet, Outlet};
use super::child::{self, ChildError};
use crate::text::console::note;

/// The run's handle on its sweeper. Dropping it removes the folder.
#[derive(Debug)]
pub(crate) struct Sweeper {
    folder: PathBuf,
    mark: u64,
    process: Child,
    outlet: Outlet,
}

/// A message to the sweeper, which replaces the last one.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Leftovers {
    folder: Vec<u8>,
    groups: Vec<u32>,
    mark: u64,
}

impl Sweeper {
    /// Starts a sweeper, and creates its folder.
    pub(crate) fn start(folder: &Path) -> io::Result<Self> {
        let folder = std::path::absolute(folder)?;
        // Signals to the run's process group or name must miss the sweeper.
        let (process, stream) =
            child::start_as(Command::new(child::program()?).arg0(SWEEPER).process_group(0), SWEEPER)?;
        let mark = MIN_MARK | RandomState::new().hash_one(()) >> 2;
        let sweeper = Self { folder, mark, process, outlet: Outlet::new(stream) };
        sweeper.watch(Vec::new())?;
        fs::create_dir_all(&sweeper.folder)?;
        Ok(sweeper)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Names the process groups that run now.
    pub(crate) fn watch(&self, groups: Vec<u32>) -> io::Result<()> {
        self.outlet.send(&Leftovers {
            folder: self.folder.clone().into_os_string().into_vec(),
            groups,
            mark: self.mark,
        })
    }

    /// Marks a member and lets it run, once the sweeper knows its process group. Children that it had started earlier could
    /// outlive the run.
    pub(crate) fn release(&self, member: &mut Child) {
        // Under a finite hard limit this fails, and only the group is killed.
        let limit = Rlimit { current: Some(self.mark), ..getrlimit(Resource::Locks) };
        let _ = prlimit(Some(Pid::from_child(member)), Resource::Locks, limit);
        if let Some(mut input) = member.stdin.take() {
            // The next check finds a member that has ended already.
            let _ = input.write_all(&[0]);
        }
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        kill_marked(self.mark);
        remove(&self.folder);
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Starts a command in a folder and in a process group of its own, with its output in `log`. The calling thread must outlive it.
/// It waits for [`Sweeper::release`].
pub(crate) fn start(command: &Command, folder: &Path, log: &Path) -> io::Result<Child> {
    let log = File::options().create(true).append(true).open(log)?;
    let mut member = Command::new(std::path::absolute(child::program()?)?);
    member.args([MEMBER, &std::process::id().to_string(), "--"]).arg(command.get_program()).args(command.get_args());
    for (name, value) in command.get_envs() {
        match value {
            Some(value) => member.env(name, value),
            None => member.env_remove(name),
        };
    }
    member.current_dir(folder).process_group(0).stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log).spawn()
}

/// Sends a signal to a process group.
pub(crate) fn signal(group: u32, signal: Signal) {
    if let Some(group) = Pid::from_raw(group.cast_signed()) {
        let _ = kill_process_group(group, signal);
    }
}

/// Becomes the program of `command`, which the kernel kills with the process `run`. Returns only on failure.
pub fn member(run: i32, command: &[OsString]) -> Result<(), ChildError> {
    set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
    let (program, arguments) =
        command.split_first().filter(|_| getppid() == Pid::from_raw(run.max(0))).ok_or(by_hand(MEMBER))?;
    io::stdin().read_exact(&mut [0])?;
    let error = Command::new(program).args(arguments).stdin(Stdio::null()).exec();
    note(&format!("cannot run {}: {error}", program.display()));
    Err(ChildError::Failed)
}

/// Waits for the end of the run at standard input, and clears up after it.
pub fn sweep() -> Result<(), ChildError> {
    // If the run ends while this process is stopped, the kernel sends SIGHUP to its orphaned group, and then SIGCONT.
    signal_hook::flag::register(signal_hook::consts::SIGHUP, Arc::default())?;
    let mut inlet = Inlet::new(child::standard_input().ok_or(by_hand(SWEEPER))?);
    let mut last = None;
    while let Ok(Some(leftovers)) = inlet.receive() {
        last = Some(leftovers);
    }
    let Leftovers { folder, groups, mark } = last.ok_or(ChildError::Failed)?;
    groups.into_iter().for_each(|group| signal(group, Signal::KILL));
    kill_marked(mark);
    remove(Path::new(&OsString::from_vec(folder)));
    Ok(())
}

/// Lists the processes of a group.
pub(crate) fn processes_in_group(group: u32) -> impl Iterator<Item = u32> {
    // Reading all processes would delay a kill by milliseconds. Those of a group have higher ids than its leader, unless the
    // kernel's counter has wrapped around since.
    let newest =
        fs::read_to_string("/proc/loadavg").ok().and_then(|text| text.split_whitespace().last()?.parse::<u32>().ok());
    let has_wrapped = newest.is_none_or(|newest| newest < group);
    let candidates = processes().filter(move |&process| process >= group || has_wrapped);
    let group = group.to_string();
    candidates.filter(move |process| {
        let stat = fs::read_to_string(format!("/proc/{process}/stat")).unwrap_or_default();
        stat_fields(&stat).nth(2) == Some(&group)
    })
}

/// Returns whether a thread of a group can still run. SIGSTOP takes effect only once the thread that gets it is scheduled.
pub(crate) fn has_running_thread(group: u32) -> bool {
    let threads = processes_in_group(group).flat_map(|process| fs::read_dir(format!("/proc/{process}/task"))).flatten();
    let mut stats = threads.flatten().filter_map(|thread| fs::read_to_string(thread.path().join("stat")).ok());
    stats.any(|stat| matches!(stat_fields(&stat).next(), Some("R" | "S" | "D")))
}

/// Splits a `stat` file of `/proc` from its third field on, the state. The name before it may contain spaces and parentheses.
pub(crate) fn stat_fields(stat: &str) -> impl Iterator<Item = &str> {
    stat.rsplit(')').next().unwrap_or_default().split_ascii_whitespace()
}

/// Kills all processes with this mark, and those that they start meanwhile.
fn kill_marked(mark: u64) {
    let is_marked = |process: &u32| {
        let limits = fs::read_to_string(format!("/proc/{process}/limits")).unwrap_or_default();
        let limit = limits.lines().find_map(|line| line.strip_prefix("Max file locks")?.split_whitespace().next());
        limit.and_then(|limit| limit.parse().ok()) == Some(mark)
    };
    // A zombie keeps its mark until its parent waits for it.
    let mut killed = Vec::new();
    for _ in 0..MAX_TRIES {
        let found: Vec<u32> = processes().filter(|process| !killed.contains(process)).filter(is_marked).collect();
        if found.is_empty() {
            return;
        }
        for process in found.iter().filter_map(|process| Pid::from_raw(process.cast_signed())) {
            let _ = kill_process(process, Signal::KILL);
        }
        killed.extend(found);
    }
}

fn processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

fn by_hand(subcommand: &'static str) -> ChildError {
    ChildError::ByHand { subcommand, setting: ["cluster.protocol", "etcd"] }
}

/// Removes a folder, into which dying processes may still write.
pub(crate) fn remove(folder: &Path) {
    for linked in crate::host::linked_folder::all_of(folder) {
        remove(&linked);
    }
    for _ in 0..MAX_TRIES {
        if fs::remove_dir_all(folder).is_ok() || !folder.exists() {
            return;
        }
        thread::sleep(Duration::from_millis(20));
    }
}

const MEMBER: &str = "member";
const SWEEPER: &str = "sweeper";
/// Far above any limit that somebody would set.
const MIN_MARK: u64 = 1 << 62;
const MAX_TRIES: usize = 100;
