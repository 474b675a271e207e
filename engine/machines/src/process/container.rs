//! Commands that run in containers of Podman or Docker.
//!
//! The engine only starts and removes a container. It gives the container's processes the mark of a
//! [`ProcessTree`](super::tree::ProcessTree), so faults and CPU time work as for any other program. A fault through the engine would
//! come tenths of a second late.

use std::collections::BTreeMap;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use parking_lot::Mutex;
use quorumbench_config::text::shell_word;
use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

use super::user::User;

/// The program `podman` or `docker`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Engine(PathBuf);

/// An image, with the engine that has it.
#[derive(Clone, Debug)]
pub struct Image {
    pub engine: Engine,
    pub name: String,
}

/// The surroundings of the commands of one program.
pub(super) struct Container<'a> {
    pub(super) image: &'a Image,
    pub(super) user: User,
    pub(super) folder: &'a Path,
    /// A folder that it sees at [`HERE_IN_CONTAINER`].
    pub(super) read_only_folder: Option<&'a Path>,
    /// A file that replaces its `/etc/passwd`.
    pub(super) passwd: Option<&'a Path>,
    pub(super) variables: &'a [(OsString, Option<OsString>)],
    pub(super) mark: u64,
    /// The id in the names and labels of all containers of one sweeper.
    pub(super) owner: u64,
}

impl Image {
    /// Finds the first of some installed engines that has an image. It pulls none.
    pub fn find(name: &str, installed: Vec<PathBuf>) -> Result<Self, String> {
        let engines: Vec<Engine> = installed.into_iter().map(Engine).collect();
        if let Some(engine) = engines.iter().find(|engine| engine.ask(&["image", "inspect", name]).is_ok()) {
            engine.check_daemon()?;
            return Ok(Self { engine: engine.clone(), name: name.into() });
        }
        let mut problem = "neither podman nor docker is in PATH; install one, as with `sudo apt install podman`".into();
        for engine in engines.iter().rev() {
            problem = match engine.ask(&["ps", "--quiet"]) {
                Ok(_) => {
                    return Err(format!("it is not on this machine; get it with `{engine} pull {}`", shell_word(name)));
                }
                Err(why) => format!("{engine} does not work: {why}"),
            };
        }
        Err(problem)
    }

    /// Returns the image's `/etc/passwd` with a line for a user, if Docker would leave that user without a name. Podman adds one
    /// itself, and programs such as `initdb` need it. An image without `cat` keeps its file.
    pub fn passwd_with(&self, user: User) -> Option<String> {
        static READ: Mutex<BTreeMap<String, Option<String>>> = Mutex::new(BTreeMap::new());
        if !self.engine.has_daemon() || user.is_root() {
            return None;
        }
        let cat = ["run", "--rm", "--pull=never", "--network=none", "--entrypoint=cat", &self.name, "/etc/passwd"];
        let passwd = READ.lock().entry(self.name.clone()).or_insert_with(|| self.engine.ask(&cat).ok()).clone()?;
        let (User { uid, gid }, id) = (user, user.uid.to_string());
        let is_known = passwd.lines().any(|line| line.split(':').nth(2) == Some(&id));
        (!is_known).then(|| format!("{}\nquorumbench:x:{uid}:{gid}::/:/bin/sh\n", passwd.trim_end()))
    }
}

impl Engine {
    /// Returns whether containers are children of a daemon, and so inherit nothing from the run.
    pub fn has_daemon(&self) -> bool {
        !self.0.ends_with(PODMAN)
    }

    /// Fails if a daemon would start containers that share neither this machine's network nor its processes.
    fn check_daemon(&self) -> Result<(), String> {
        if !self.has_daemon() {
            return Ok(());
        }
        let info = self.ask(&["info", "--format={{.Name}} {{.SecurityOptions}}"]).unwrap_or_default();
        let own_name = rustix::system::uname().nodename().to_string_lossy().into_owned();
        let why = match info.split_whitespace().next() {
            _ if info.contains("name=rootless") => "is rootless, so its containers have a network of their own".into(),
            Some(name) if name != own_name => format!("runs on {}, where faults cannot reach", name.escape_debug()),
            _ => return Ok(()),
        };
        Err(format!("Docker's daemon {why}; use Podman, or a daemon of root on this machine"))
    }

    /// Removes the containers of a sweeper, with their volumes.
    pub(super) fn remove_all(&self, owner: u64) {
        let mut list = vec!["ps", "--all", "--format={{.Names}}"];
        // If the run is killed while Podman creates a container, that may exist only in the storage, and without its label.
        list.extend((!self.has_daemon()).then_some("--external"));
        let (listed, prefix) = (self.ask(&list).unwrap_or_default(), name_prefix(owner));
        for name in listed.lines().filter(|name| name.starts_with(&prefix)) {
            let _ = self.ask(&["rm", "--force", "--volumes", name]);
        }
    }

    /// Returns the output of a subcommand, or the last line of its error.
    fn ask(&self, arguments: &[&str]) -> Result<String, String> {
        let output = Command::new(&self.0).args(arguments).stdin(Stdio::null()).output();
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Err(String::from_utf8_lossy(&output.stderr).trim().lines().last().unwrap_or_default().escape_debug().collect())
    }
}

impl std::fmt::Display for Engine {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.file_name().unwrap_or_default().display().fmt(formatter)
    }
}

impl Container<'_> {
    /// Returns the command that runs another in a new container, whose name ends with a unique number.
    ///
    /// The container runs as the user of the run, or as the description's `user` if the run is root's. It has the run's
    /// hard limits on files and processes, and the label `quorumbench`. Docker's daemon starts containers outside of
    /// the run's network namespaces and seccomp filter.
    pub(super) fn wrap(&self, command: &[OsString], number: u64) -> Vec<OsString> {
        let Self { image, user, folder, mark, owner, .. } = self;
        let mut options = vec![
            "--rm".into(),
            "--pull=never".into(),
            "--network=host".into(),
            // SELinux would deny the volumes.
            "--security-opt=label=disable".into(),
            format!("--name={}{number}", name_prefix(*owner)),
            format!("--label=quorumbench={owner:016x}"),
            format!("--ulimit=locks={mark}:{mark}"),
            // The run can then signal the processes, and remove their files.
            format!("--user={}:{}", user.uid, user.gid),
            format!("--workdir={}", folder.display()),
            format!("--volume={0}:{0}", folder.display()),
        ];
        // Podman ignores the limits of its config once `--ulimit` is given, and its built-in ones may exceed this machine's.
        options.extend(own_limits().map(|(name, limit)| format!("--ulimit={name}={limit}:{limit}")));
        options.extend(
            self.read_only_folder.map(|folder| format!("--volume={}:{HERE_IN_CONTAINER}:ro", folder.display())),
        );
        options.extend(self.passwd.map(|file| format!("--volume={}:/etc/passwd:ro", file.display())));
        if image.engine.has_daemon() {
            // A daemon with `userns-remap` would give the processes to another user.
            options.push("--userns=host".into());
        } else if !User::current().is_root() {
            options.push("--userns=keep-id".into());
        }
        for (name, value) in self.variables {
            match value {
                Some(value) if steers_engine(name) => {
                    options.push(format!("--env={}={}", name.display(), value.display()));
                }
                Some(_) => options.push(format!("--env={}", name.display())),
                None => {}
            }
        }
        options.extend([format!("--entrypoint={}", command[0].display()), image.name.clone()]);
        let engine = [image.engine.0.clone().into(), "run".into()];
        engine.into_iter().chain(options.into_iter().map(OsString::from)).chain(command[1..].iter().cloned()).collect()
    }

    /// Returns the variables that the engine passes on from its own environment, since all users can read its arguments.
    pub(super) fn engine_variables(&self) -> Vec<(OsString, Option<OsString>)> {
        self.variables.iter().filter(|(name, _)| !steers_engine(name)).cloned().collect()
    }
}

/// Returns whether a variable tells the engine itself where its files or its daemon are.
fn steers_engine(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    ENGINE_VARIABLES.contains(&&*name) || ["XDG_", "LD_", "CONTAINERS_"].iter().any(|prefix| name.starts_with(prefix))
}

/// Returns the hard limits of this process on files and processes. Podman lowers its own to the kernel's, and cannot raise them again.
fn own_limits() -> [(&'static str, u64); 2] {
    let limit = |resource, of_kernel: &str| {
        let of_kernel = fs::read_to_string(of_kernel).ok().and_then(|text| text.trim().parse().ok());
        getrlimit(resource).maximum.into_iter().chain(of_kernel).fold(MAX_LIMIT, u64::min)
    };
    [
        ("nofile", limit(Resource::Nofile, "/proc/sys/fs/nr_open")),
        ("nproc", limit(Resource::Nproc, "/proc/sys/kernel/pid_max")),
    ]
}

fn name_prefix(owner: u64) -> String {
    format!("quorumbench-{owner:016x}-")
}

/// The path of a description's folder in a container. Its own could hide a folder of the image.
pub const HERE_IN_CONTAINER: &str = "/quorumbench-here";
/// The engines, in the order in which they are tried. Podman may also be installed under the name `docker`.
pub const ENGINES: [&str; 2] = [PODMAN, "docker"];
const PODMAN: &str = "podman";
const ENGINE_VARIABLES: [&str; 7] =
    ["HOME", "PATH", "TMPDIR", "DOCKER_CONFIG", "DOCKER_CONTEXT", "DOCKER_HOST", "CONTAINER_HOST"];
/// The usual limit of both engines.
const MAX_LIMIT: u64 = 1 << 20;
