//! A child process of a run: this program with another subcommand, connected by a pair of sockets.
//!
//! A child ends with the run, however the run ends.

use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use std::{env, io};

use quorumbench_config::text::console::STOPS;
use quorumbench_config::text::program::STOCK;
use rustix::net::{AddressFamily, SocketType, sockopt};
use rustix::process::{Signal, set_parent_process_death_signal};

use crate::host;

/// Path of the program that children run.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Subcommand of a process that runs a node.
pub const NODE: &str = "node";

/// Sets the path of the `quorumbench` program, which child processes run; other programs that link this library cannot take
/// its place. The program sets its own path. Others need not call this if a `quorumbench` of the same commit is in their
/// folder or in `PATH`. Only the first call counts.
pub fn set_program(path: impl Into<PathBuf>) {
    let _ = PROGRAM.set(path.into());
}

/// Starts a child and returns the socket to it. The calling thread must outlive the child, or the kernel kills it.
pub fn start(subcommand: &str) -> io::Result<(Child, UnixStream)> {
    start_as(Command::new(program()?).arg0(STOCK), subcommand)
}

/// Starts a child as [`start`] does, by a command that ends with the program.
pub fn start_as(command: &mut Command, subcommand: &str) -> io::Result<(Child, UnixStream)> {
    let (ours, theirs) = UnixStream::pair()?;
    let process = command
        .arg(subcommand)
        .stdin(OwnedFd::from(theirs))
        // Standard output is for the run's own results.
        .stdout(Stdio::null())
        .spawn()?;
    Ok((process, ours))
}

/// Returns the path of the program that children run.
pub fn program() -> io::Result<&'static Path> {
    static INSTALLED: OnceLock<Option<PathBuf>> = OnceLock::new();
    let look = || {
        let own = env::current_exe().ok().and_then(|program| program.parent().map(Path::to_owned));
        installed(own.into_iter().chain(env::split_paths(&env::var_os("PATH").unwrap_or_default())))
    };
    let program = PROGRAM.get().or_else(|| INSTALLED.get_or_init(look).as_ref());
    program.map(PathBuf::as_path).ok_or_else(|| {
        let what = format!(
            "the run needs the program `quorumbench` {}, which is not in PATH: set its path with \
             `cluster::set_program`",
            host::version()
        );
        io::Error::new(io::ErrorKind::NotFound, what)
    })
}

/// Returns the path of that program as another program finds it, to which `/proc/self` means itself.
pub fn program_for_others() -> io::Result<PathBuf> {
    let program = program()?;
    Ok(match program.strip_prefix("/proc/self") {
        Ok(rest) => Path::new("/proc").join(std::fs::read_link("/proc/self")?).join(rest),
        Err(_) => program.to_owned(),
    })
}

/// Returns the first `quorumbench` in these folders that was built from this library's commit: another one may not
/// understand the messages. `None` if this library has uncommitted changes or no known commit.
fn installed(folders: impl Iterator<Item = PathBuf>) -> Option<PathBuf> {
    if host::commit().is_empty() || host::commit().ends_with("-dirty") {
        return None;
    }
    let expected = format!("{STOCK} {}", host::version());
    let is_same = |program: &PathBuf| {
        let said = Command::new(program).arg("--version").stdin(Stdio::null()).output();
        said.is_ok_and(|said| said.stdout.trim_ascii() == expected.as_bytes())
    };
    folders.map(|folder| folder.join(STOCK)).find(is_same)
}

/// Reason why a child process ended early.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChildError {
    /// The subcommand was typed by hand, without a run.
    #[error(
        "`{subcommand}` is not for the command line: a run with `{}` \"{}\" starts it internally",
        .setting[0], .setting[1]
    )]
    ByHand {
        /// The subcommand.
        subcommand: &'static str,
        /// Key and value of the setting with which a run starts such children.
        setting: [&'static str; 2],
    },
    /// The child failed, and its run knows why or is gone.
    #[error("a process of a run failed")]
    Failed,
}

impl From<io::Error> for ChildError {
    fn from(_: io::Error) -> Self {
        Self::Failed
    }
}

/// Time limit for a run to send a new child its assignment, which it does at once.
pub const PATIENCE: Duration = Duration::from_secs(10);

/// Returns the socket to the run, in a new child; `None` if the command was typed by hand.
///
/// # Errors
/// Setting up the child to end with the run failed.
pub fn parent() -> io::Result<Option<UnixStream>> {
    let Some(stream) = standard_input() else { return Ok(None) };
    stay_with_parent()?;
    let _ = stream.set_read_timeout(Some(PATIENCE));
    Ok(Some(stream))
}

/// Returns standard input if it is a socket, as a run gives it to its children.
pub(super) fn standard_input() -> Option<UnixStream> {
    let input = io::stdin().as_fd().try_clone_to_owned().ok()?;
    let is_ours = sockopt::socket_domain(&input) == Ok(AddressFamily::UNIX)
        && sockopt::socket_type(&input) == Ok(SocketType::STREAM);
    is_ours.then(|| input.into())
}

/// Sets up this process to end with its parent, and only then.
///
/// The kernel kills it with its parent, even while it is stopped. If the parent was gone before this call, standard input
/// has ended. Signals of the terminal, such as Ctrl-C, reach all processes of its group; a child ignores them, because the
/// parent still has to save finished results.
fn stay_with_parent() -> io::Result<()> {
    set_parent_process_death_signal(Some(Signal::KILL))?;
    for signal in STOPS {
        signal_hook::flag::register(signal, Arc::new(AtomicBool::new(false)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn only_a_program_of_the_same_commit_serves() {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let place = |name: &str, version: &str| {
            let path = folder.path().join(name);
            let program = path.join("quorumbench");
            fs::create_dir(&path).expect("a folder");
            fs::write(&program, format!("#!/bin/sh\necho 'quorumbench {version}'\n")).expect("written");
            fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).expect("its own file");
            path
        };
        let [other, same] = [place("other", "0.1.0 (another)"), place("same", host::version())];
        let empty = folder.path().to_owned();
        let is_known = !host::commit().is_empty() && !host::commit().ends_with("-dirty");
        assert_eq!(installed([empty.clone(), other.clone()].into_iter()), None);
        let expected = is_known.then(|| same.join("quorumbench"));
        assert_eq!(installed([empty, other, same].into_iter()), expected);
    }
}
