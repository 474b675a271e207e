//! Reaches a host: runs the command that opens a shell there, and greets the agent that the shell starts.

use std::io::{self, BufRead as _, BufReader};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use quorumbench_config::text::console::note;
use quorumbench_config::text::program::STOCK;
use rustix::process::{Pid, Signal, kill_process_group};

use super::agent::SUBCOMMAND;
use super::connection::SILENCE;
use super::list::{HERE, HostList, PLACEHOLDER};
use super::message::{FromAgent, Hello};
use super::obstacle::{Obstacle, printable};
use super::shell::{PATIENCE, Program, Shell};
use crate::host;
use crate::process::channel::Inlet;
use crate::process::child;

/// An agent that has just been started.
#[derive(Debug)]
pub(super) struct NewAgent {
    pub(super) process: Child,
    pub(super) stream: UnixStream,
    pub(super) inlet: Inlet,
    pub(super) hello: Hello,
}

/// Returns the program for the hosts of `list`; `None` if all are this machine. A copy is announced unless `quiet`.
pub(super) fn program(list: &HostList, quiet: bool) -> io::Result<Option<Program>> {
    match &list.program {
        Some(path) => Ok(Some(Program::Installed(path.clone()))),
        None => list.hosts.iter().any(|host| host.name != HERE).then(|| Program::read(quiet)).transpose(),
    }
}

/// Starts an agent on host `name` of `list`.
pub(super) fn start(list: &HostList, name: &str, program: Option<&Program>) -> io::Result<NewAgent> {
    let program = program.filter(|_| name != HERE);
    let login = Login::wait();
    let (stream, mut process) = spawn(list, name)?;
    let errors = ErrorOutput::collect(process.stderr.take().expect("stderr is piped"), name);
    let mut shell = Shell::new(&stream, Pid::from_child(&process));
    let started = program.map_or(Ok(()), |program| {
        let needs_copy = shell.log_in(program)?;
        drop(login);
        check_version(&shell.start(program, name, needs_copy)?)
    });
    match started.and_then(|()| greet(&stream)) {
        Ok((inlet, hello)) => {
            errors.pass_on();
            Ok(NewAgent { process, stream, inlet, hello })
        }
        Err(obstacle) => {
            let mut printed = shell.printed;
            drop(stream);
            // Errors travel apart from the output, and may still be on their way.
            printed.extend(errors.wait());
            end(&mut process);
            Err(io::Error::other(obstacle.explain(list, &printed, program.map_or(&[], Program::bytes))))
        }
    }
}

/// Kills the command that reached a host, with the processes that it started.
pub(super) fn end(process: &mut Child) {
    let _ = kill_process_group(Pid::from_child(process), Signal::KILL);
    let _ = process.wait();
}

/// Starts the command that reaches a host, and returns the socket that is its input and output.
fn spawn(list: &HostList, name: &str) -> io::Result<(UnixStream, Child)> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_write_timeout(Some(SILENCE))?;
    let mut command = if name == HERE {
        let mut command = Command::new(child::program()?);
        command.arg0(STOCK).arg(SUBCOMMAND);
        command
    } else {
        let mut command = Command::new("sh");
        command.arg("-c").arg(list.reach.replace(PLACEHOLDER, &format!("'{name}'")));
        command
    };
    let output = OwnedFd::from(theirs.try_clone()?);
    // Ctrl-C must not end the command before the run has ended in order.
    let process =
        command.stdin(OwnedFd::from(theirs)).stdout(output).stderr(Stdio::piped()).process_group(0).spawn()?;
    Ok((ours, process))
}

/// Reads the agent's first message.
fn greet(stream: &UnixStream) -> Result<(Inlet, Hello), Obstacle> {
    stream.set_read_timeout(Some(PATIENCE))?;
    let mut inlet = Inlet::new(stream.try_clone()?);
    let Some(FromAgent::Hello(hello)) = inlet.receive()? else { return Err(Obstacle::Ended) };
    check_version(&hello.version)?;
    stream.set_read_timeout(Some(SILENCE))?;
    Ok((inlet, *hello))
}

fn check_version(theirs: &str) -> Result<(), Obstacle> {
    if theirs == host::version() { Ok(()) } else { Err(Obstacle::OtherVersion(theirs.into())) }
}

/// The right to log in to a host, until it is dropped.
struct Login;

/// Most logins at a time. A jump host sees all of them, and by default drops some beyond ten (`MaxStartups`, `sshd_config(5)`).
const MAX_LOGINS: usize = 8;
static LOGINS: Mutex<usize> = Mutex::new(0);
static LOGGED_IN: Condvar = Condvar::new();

impl Login {
    fn wait() -> Self {
        let mut logins = LOGINS.lock();
        LOGGED_IN.wait_while(&mut logins, |logins| *logins == MAX_LOGINS);
        *logins += 1;
        Self
    }
}

impl Drop for Login {
    fn drop(&mut self) {
        *LOGINS.lock() -= 1;
        LOGGED_IN.notify_one();
    }
}

/// Output to standard error of the command that reaches a host, and of all that runs there.
struct ErrorOutput {
    lines: Arc<Mutex<Option<Vec<String>>>>,
    over: Receiver<()>,
    name: String,
}

impl ErrorOutput {
    fn collect(stderr: ChildStderr, name: &str) -> Self {
        let lines = Arc::new(Mutex::new(Some(Vec::new())));
        let (sender, over) = mpsc::channel();
        let (kept, host) = (Arc::clone(&lines), name.to_owned());
        thread::spawn(move || {
            for line in BufReader::new(stderr).split(b'\n').map_while(Result::ok) {
                let line = printable(&String::from_utf8_lossy(&line));
                match kept.lock().as_mut() {
                    Some(lines) => lines.push(line),
                    None => note(&format!("{host}: {line}")),
                }
            }
            drop(sender);
        });
        Self { lines, over, name: name.to_owned() }
    }

    /// Prints further lines as they come, and those so far.
    fn pass_on(self) {
        let lines = self.lines.lock().take().unwrap_or_default();
        lines.iter().for_each(|line| note(&format!("{}: {line}", self.name)));
    }

    /// Waits a moment for the end of the output, and returns its lines.
    fn wait(self) -> Vec<String> {
        let _ = self.over.recv_timeout(Duration::from_secs(1));
        self.lines.lock().replace(Vec::new()).unwrap_or_default()
    }
}
