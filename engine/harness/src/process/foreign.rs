//! Processes of other programs, which end with the run and leave no files, even if the run is killed.
//!
//! A member starts as `quorumbench member`, which asks the kernel to kill it with the run, and then becomes the other program. A
//! further child, the sweeper, outlives the run to kill what these have started, and to remove their folder.

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io::{self, Read as _, Write as _};
use std::ops::Range;
use std::os::unix::ffi::OsStringExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, getppid, set_parent_process_death_signal};
use serde::{Deserialize, Serialize};

use super::channel::{Inlet, Outlet};
use super::child::{self, ChildError};
use super::tree::ProcessTree;
use crate::text::console::note;

/// The run's handle on its sweeper. Dropping it removes the folder.
#[derive(Debug)]
pub(crate) struct Sweeper {
    folder: PathBuf,
    /// A mark for each program.
    marks: Range<u64>,
    process: Child,
    /// The sweeper begins its work when this closes.
    _outlet: Outlet,
}

/// The message to the sweeper.
#[derive(Debug, Serialize, Deserialize)]
struct Leftovers {
    folder: Vec<u8>,
    marks: Range<u64>,
}

impl Sweeper {
    /// Starts a sweeper for so many programs, and creates its folder.
    pub(crate) fn start(folder: &Path, programs: usize) -> io::Result<Self> {
        let folder = std::path::absolute(folder)?;
        // Signals to the run's process group or name must miss the sweeper.
        let (process, stream) =
            child::start_as(Command::new(child::program()?).arg0(SWEEPER).process_group(0), SWEEPER)?;
        let first_mark = MIN_MARK | RandomState::new().hash_one(()) >> 3;
        let marks = first_mark..first_mark + programs as u64;
        let outlet = Outlet::new(stream);
        let sent = outlet.send(&Leftovers { folder: folder.clone().into_os_string().into_vec(), marks: marks.clone() });
        let sweeper = Self { folder, marks, process, _outlet: outlet };
        sent?;
        fs::create_dir_all(&sweeper.folder)?;
        Ok(sweeper)
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Marks the program with this index, and lets it run. Children that it had started earlier would lack the mark.
    pub(crate) fn release(&self, index: usize, member: &mut Child) -> ProcessTree {
        let tree = ProcessTree::mark(member, self.marks.start + index as u64);
        if let Some(mut input) = member.stdin.take() {
            // The next check finds a member that has ended already.
            let _ = input.write_all(&[0]);
        }
        tree
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        ProcessTree::with_marks(self.marks.clone()).kill();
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
    let Leftovers { folder, marks } = last.ok_or(ChildError::Failed)?;
    ProcessTree::with_marks(marks).kill();
    remove(Path::new(&OsString::from_vec(folder)));
    Ok(())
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
        make_writable(folder);
        thread::sleep(Duration::from_millis(20));
    }
}

/// Lets the owner change a folder and all below it. Without root, nothing can be removed from a read-only one.
fn make_writable(folder: &Path) {
    if fs::symlink_metadata(folder).is_ok_and(|metadata| metadata.is_dir()) {
        let _ = fs::set_permissions(folder, fs::Permissions::from_mode(0o700));
        fs::read_dir(folder).into_iter().flatten().flatten().for_each(|entry| make_writable(&entry.path()));
    }
}

const MEMBER: &str = "member";
const SWEEPER: &str = "sweeper";
/// Far above any limit that somebody would set.
const MIN_MARK: u64 = 1 << 62;
const MAX_TRIES: usize = 100;
