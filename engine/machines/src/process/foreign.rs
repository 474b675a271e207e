//! Processes of other programs, which end with the run and leave no files, even if the run is killed.
//!
//! A member starts as `quorumbench member`, which asks the kernel to kill it with the run, and then becomes the other program. A
//! further child, the sweeper, outlives the run to kill what these have started, and to remove their folder and their containers.

use std::ffi::OsString;
use std::fs::{self, File};
use std::hash::{BuildHasher as _, RandomState};
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{PermissionsExt as _, fchown};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use quorumbench_config::text::console::note;
use rustix::process::{Pid, Signal, WaitOptions, getppid, set_parent_process_death_signal, wait};
use serde::{Deserialize, Serialize};

use super::channel::{Inlet, Outlet};
use super::child::{self, ChildError};
use super::container::{Container, Engine, Image};
use super::error::ending;
use super::syncs::{SyncDelay, SyncFilter};
use super::tree::ProcessTree;
use super::user::User;

/// The commands of a program, each with its arguments, and their surroundings.
#[derive(Clone, Debug, Default)]
pub struct Launch {
    pub command: Vec<OsString>,
    /// Commands that must first succeed, one after another.
    pub before: Vec<Vec<OsString>>,
    /// A command that runs beside the main one.
    pub sidecar: Option<Vec<OsString>>,
    /// Changes to the environment; `None` removes a variable.
    pub variables: Vec<(OsString, Option<OsString>)>,
    /// True if the program may see the passwords in the run's environment.
    pub inherits_logins: bool,
    /// `None` for the user of the run.
    pub user: Option<User>,
    pub image: Option<Image>,
    /// A folder that a container can read, besides its own.
    pub read_only_folder: Option<PathBuf>,
    pub sync_filter: Option<SyncFilter>,
}

/// A program that was started.
#[derive(Debug)]
pub struct Started {
    /// The program itself, or the engine's client that waits for its container.
    pub child: Child,
    pub tree: ProcessTree,
    pub sync_delay: Option<SyncDelay>,
    pub is_container: bool,
}

/// The run's handle on its sweeper. Dropping it removes the folder.
#[derive(Debug)]
pub struct Sweeper {
    leftovers: Leftovers,
    /// The number of containers so far.
    containers: u64,
    process: Child,
    /// The sweeper begins its work when this closes.
    outlet: Outlet,
}

/// The message to the sweeper.
#[derive(Debug, Serialize, Deserialize)]
struct Leftovers {
    folder: OsString,
    /// A mark for each program. The one after these is that of the engine's processes.
    marks: Range<u64>,
    engine: Option<Engine>,
}

/// The message to `quorumbench member`, with its work before it becomes the program.
#[derive(Debug, Serialize, Deserialize)]
struct Preparation {
    before: Vec<Vec<OsString>>,
    sidecar: Option<Vec<OsString>>,
    user: Option<User>,
    sync_filter: Option<SyncFilter>,
    /// True for the client of an engine, which leaves a half-made container behind if it is killed.
    outlives_run: bool,
}

impl Launch {
    pub fn of(command: &Command) -> Self {
        let variables = command.get_envs().map(|(name, value)| (name.into(), value.map(OsString::from)));
        Self {
            command: [command.get_program()].into_iter().chain(command.get_args()).map(OsString::from).collect(),
            variables: variables.collect(),
            ..Self::default()
        }
    }
}

impl Sweeper {
    /// Starts a sweeper for so many programs, and creates its folder.
    pub fn start(folder: &Path, programs: usize) -> io::Result<Self> {
        let folder = std::path::absolute(folder)?.into();
        // Signals to the run's process group or name must miss the sweeper.
        let (process, stream) =
            child::start_as(Command::new(child::program()?).arg0(SWEEPER).process_group(0), SWEEPER)?;
        let first_mark = MIN_MARK | RandomState::new().hash_one(()) >> 3;
        let leftovers = Leftovers { folder, marks: first_mark..first_mark + programs as u64, engine: None };
        let sweeper = Self { leftovers, containers: 0, process, outlet: Outlet::new(stream) };
        sweeper.outlet.send(&sweeper.leftovers)?;
        crate::host::scratch::create(sweeper.folder())?;
        Ok(sweeper)
    }

    /// Starts the program with this index in a folder and in a process group of its own, with its output in `log`. The calling thread
    /// must outlive it.
    pub fn launch(&mut self, index: usize, launch: &Launch, folder: &Path, log: &Path) -> io::Result<Started> {
        let mark = self.leftovers.marks.start + index as u64;
        let is_container = launch.image.is_some();
        let Launch { command, before, sidecar, variables, user, sync_filter, .. } = match &launch.image {
            Some(image) => self.in_containers(launch, image, folder, mark)?,
            None => launch.clone(),
        };
        let log = File::options().create(true).append(true).open(log)?;
        if let Some(user) = user {
            // A server may open its output again, as `/dev/stderr`.
            fchown(&log, Some(user.uid), Some(user.gid))?;
        }
        let (ours, theirs) = UnixStream::pair()?;
        let mut member = Command::new(std::path::absolute(child::program()?)?);
        member.args([MEMBER, &std::process::id().to_string(), "--"]).args(command);
        if !launch.inherits_logins {
            for name in LOGIN_VARIABLES {
                member.env_remove(name);
            }
        }
        for (name, value) in variables {
            match value {
                Some(value) => member.env(name, value),
                None => member.env_remove(name),
            };
        }
        member.current_dir(folder).process_group(0).stdin(OwnedFd::from(theirs)).stdout(log.try_clone()?).stderr(log);
        let child = member.spawn()?;
        // The command has the child's end of the socket, which must close with the child.
        drop(member);
        // The child waits for the message. Processes that it started earlier would lack the mark.
        let tree = if is_container {
            ProcessTree::mark(&child, self.leftovers.marks.end);
            ProcessTree::after(&child, mark)
        } else {
            ProcessTree::mark(&child, mark)
        };
        let preparation = Preparation { before, sidecar, user, sync_filter, outlives_run: is_container };
        // The next check finds a child that has ended already.
        let _ = Outlet::new(ours.try_clone()?).send_in_pieces(&preparation);
        let sync_delay = sync_filter.map(|_| SyncDelay::start(ours)).transpose()?;
        Ok(Started { child, tree, sync_delay, is_container })
    }

    pub fn folder(&self) -> &Path {
        Path::new(&self.leftovers.folder)
    }

    /// Replaces each command by one that runs it in a container.
    fn in_containers(&mut self, launch: &Launch, image: &Image, folder: &Path, mark: u64) -> io::Result<Launch> {
        self.leftovers.engine = Some(image.engine.clone());
        self.outlet.send(&self.leftovers)?;
        let user = launch.user.unwrap_or_else(User::current);
        let passwd = self.folder().join(format!("passwd-{}", self.containers));
        let has_passwd = image.passwd_with(user).map(|text| fs::write(&passwd, text)).transpose()?.is_some();
        if has_passwd {
            fs::set_permissions(&passwd, fs::Permissions::from_mode(0o644))?;
        }
        let container = Container {
            image,
            user,
            passwd: has_passwd.then_some(&*passwd),
            folder,
            read_only_folder: launch.read_only_folder.as_deref(),
            variables: &launch.variables,
            mark,
            owner: self.leftovers.marks.start,
        };
        let mut wrap = |command: &Vec<OsString>| {
            self.containers += 1;
            container.wrap(command, self.containers)
        };
        Ok(Launch {
            before: launch.before.iter().map(&mut wrap).collect(),
            sidecar: launch.sidecar.as_ref().map(&mut wrap),
            command: wrap(&launch.command),
            variables: container.engine_variables(),
            sync_filter: launch.sync_filter,
            ..Launch::default()
        })
    }
}

impl Drop for Sweeper {
    fn drop(&mut self) {
        self.leftovers.clear();
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Leftovers {
    fn clear(&self) {
        let programs = ProcessTree::with_marks(self.marks.clone());
        programs.kill();
        if let Some(engine) = &self.engine {
            // The engine removes each container whose processes have ended, and may still be starting others.
            let (of_engine, began) = (ProcessTree::with_marks(self.marks.end..self.marks.end + 1), Instant::now());
            while of_engine.has_running_thread() && began.elapsed() < ENGINE_PATIENCE {
                thread::sleep(Duration::from_millis(20));
                programs.kill();
            }
            of_engine.kill();
            engine.remove_all(self.marks.start);
        }
        remove(Path::new(&self.folder));
    }
}

/// Becomes the program of `command`, or its parent if it has a sidecar, which the kernel kills with the process `run`. Returns only on failure.
pub fn member(run: i32, command: &[OsString]) -> Result<(), ChildError> {
    let is_child_of_run = || getppid() == Pid::from_raw(run.max(0));
    let parent = child::standard_input().filter(|_| is_child_of_run() && !command.is_empty()).ok_or(by_hand(MEMBER))?;
    let preparation: Preparation = Inlet::new(parent.try_clone()?).receive_in_pieces()?.ok_or(ChildError::Failed)?;
    let fail = |what: &str, error: io::Error| {
        note(&format!("fatal: cannot {what}: {error}"));
        ChildError::Failed
    };
    if let Some(filter) = preparation.sync_filter {
        SyncDelay::submit_to(&parent, filter).map_err(|error| fail("install the seccomp filter", error))?;
    }
    preparation.user.map_or(Ok(()), User::assume).map_err(|error| fail("switch to `user`", error))?;
    // A change of the user clears this setting.
    if !preparation.outlives_run {
        set_parent_process_death_signal(Some(Signal::KILL)).map_err(io::Error::from)?;
    }
    if !is_child_of_run() {
        return Err(ChildError::Failed);
    }
    let fail_to_run = |words: &[OsString], error| fail(&format!("run {}", words[0].display()), error);
    for words in &preparation.before {
        let status = command_of(words).status().map_err(|error| fail_to_run(words, error))?;
        if !status.success() {
            note(&format!("fatal: {} {}", words[0].display(), ending(status)));
            return Err(ChildError::Failed);
        }
    }
    let Some(sidecar) = &preparation.sidecar else { return Err(fail_to_run(command, command_of(command).exec())) };
    // This process stays, so that the run sees the end of either.
    let sidecar = command_of(sidecar).spawn().map_err(|error| fail_to_run(sidecar, error))?;
    command_of(command).spawn().map_err(|error| fail_to_run(command, error))?;
    if let Some((process, status)) = wait(WaitOptions::empty()).map_err(io::Error::from)? {
        let name = if process == Pid::from_child(&sidecar) { "sidecar" } else { "server" };
        note(&format!("fatal: the {name} {}", ending(ExitStatus::from_raw(status.as_raw()))));
    }
    Err(ChildError::Failed)
}

fn command_of(words: &[OsString]) -> Command {
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]).stdin(Stdio::null());
    command
}

/// Waits for the end of the run at standard input, and clears up after it.
pub fn sweep() -> Result<(), ChildError> {
    // If the run ends while this process is stopped, the kernel sends SIGHUP to its orphaned group, and then SIGCONT.
    signal_hook::flag::register(signal_hook::consts::SIGHUP, Arc::default())?;
    let mut inlet = Inlet::new(child::standard_input().ok_or(by_hand(SWEEPER))?);
    let mut last: Option<Leftovers> = None;
    while let Ok(Some(leftovers)) = inlet.receive() {
        last = Some(leftovers);
    }
    last.ok_or(ChildError::Failed)?.clear();
    Ok(())
}

fn by_hand(subcommand: &'static str) -> ChildError {
    ChildError::ByHand { subcommand, setting: ["cluster.protocol", "etcd"] }
}

/// Removes a folder, into which dying processes may still write.
pub fn remove(folder: &Path) {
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

/// The variables with the login for a running cluster: the run's own, and those of the clients of the systems that it knows.
const LOGIN_VARIABLES: [&str; 10] = [
    "QUORUMBENCH_PASSWORD",
    "QUORUMBENCH_SENTINEL_PASSWORD",
    "QUORUMBENCH_URL",
    "ETCDCTL_USER",
    "ETCDCTL_PASSWORD",
    "PGPASSWORD",
    "REDISCLI_AUTH",
    "VALKEYCLI_AUTH",
    "CONSUL_HTTP_TOKEN",
    "CONSUL_HTTP_AUTH",
];
const MEMBER: &str = "member";
const SWEEPER: &str = "sweeper";
/// Far above any limit that somebody would set.
const MIN_MARK: u64 = 1 << 62;
const MAX_TRIES: usize = 100;
/// The longest wait for an engine to remove the containers that have ended.
pub const ENGINE_PATIENCE: Duration = Duration::from_secs(20);
