//! Reaches a host: opens a shell there, copies this program to it unless it is there already, and starts the agent.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, BufRead as _, BufReader, Read, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, ChildStderr, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;
use rustix::process::{Pid, Signal, kill_process_group};
use sha2::{Digest, Sha256};

use super::agent::SUBCOMMAND;
use super::connection::SILENCE;
use super::list::{HERE, HostList, PLACEHOLDER};
use super::message::{FromAgent, Hello};
use crate::host;
use crate::process::channel::Inlet;
use crate::process::child;
use crate::text::console::note;

/// An agent that has just been started.
#[derive(Debug)]
pub(super) struct NewAgent {
    pub(super) process: Child,
    pub(super) stream: UnixStream,
    pub(super) inlet: Inlet,
    pub(super) hello: Hello,
}

/// This program, to be copied to other hosts.
#[derive(Debug)]
pub(super) struct Program {
    bytes: Vec<u8>,
    /// SHA-256 of the bytes in hexadecimal: names its folder on other hosts, so that each build is copied once.
    digest: String,
}

impl Program {
    pub(super) fn read() -> io::Result<Self> {
        let bytes = fs::read(child::program()?)?;
        let digest = Sha256::digest(&bytes).iter().fold(String::new(), |mut digits, byte| {
            let _ = write!(digits, "{byte:02x}");
            digits
        });
        Ok(Self { bytes, digest })
    }

    /// Returns the commands that start the agent, after copying the program if it is missing. The braces make the shell read
    /// all of it before the first command runs, so that the rest of its input is for `head` and the agent.
    fn script(&self) -> String {
        let Self { bytes, digest } = self;
        format!(
            "{{ d=${{XDG_CACHE_HOME:-$HOME/.cache}}/quorumbench/{digest}; f=$d/quorumbench\n\
             if [ -x \"$f\" ]; then echo \"{MARK}have\"; else\n\
             mkdir -p \"$d\" || {{ echo \"{MARK}{FAILED}\"; exit 9; }}; echo \"{MARK}need $(uname -sm)\"\n\
             if head -c {size} >\"$f.$$\" && [ \"$(wc -c <\"$f.$$\")\" -eq {size} ] && chmod 700 \"$f.$$\" && mv \"$f.$$\" \"$f\"\n\
             then echo \"{MARK}got\"; else rm -f \"$f.$$\"; echo \"{MARK}{FAILED}\"; exit 9; fi; fi\n\
             exec \"$f\" {SUBCOMMAND}; }}\n",
            size = bytes.len()
        )
    }
}

/// Beginning of the script's own lines. Start-up files of the shell may print others.
const MARK: &str = "QB ";
const NO_COPY: &str = "cannot copy this program to ~/.cache/quorumbench there; make room, or put it elsewhere and name its path \
                       in a file of hosts, as `program`";
/// The script's word for a copy that did not succeed.
const FAILED: &str = "failed";
const NO_SHELL: &str = "no shell answers there";
/// Time limit for a host to answer, beside that of the command that reaches it.
const PATIENCE: Duration = Duration::from_secs(30);
/// Time limit for a copy of the program to arrive.
const COPY_PATIENCE: Duration = Duration::from_secs(300);

/// Starts an agent on host `name` of `list`. `program` is this program, if it is to be copied.
pub(super) fn start(list: &HostList, name: &str, program: Option<&Program>) -> io::Result<NewAgent> {
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = if name == HERE {
        let mut command = Command::new(child::program()?);
        command.arg0(env!("CARGO_PKG_NAME")).arg(SUBCOMMAND);
        command
    } else {
        let mut command = Command::new("sh");
        command.arg("-c").arg(list.reach.replace(PLACEHOLDER, &format!("'{name}'")));
        command
    };
    let output = OwnedFd::from(theirs.try_clone()?);
    // Ctrl-C must not end the command before the run has ended in order.
    let spawned = command.stdin(OwnedFd::from(theirs)).stdout(output).stderr(Stdio::piped()).process_group(0).spawn();
    let mut process = spawned?;
    drop(command);
    let output = ErrorOutput::collect(process.stderr.take().expect("it was asked for"), name);
    let greeted = greet(&ours, list, name, program);
    match greeted {
        Ok((inlet, hello)) => {
            output.pass_on();
            ours.set_read_timeout(Some(SILENCE))?;
            Ok(NewAgent { process, stream: ours, inlet, hello })
        }
        Err(error) => {
            drop(ours);
            end(&mut process);
            let said = output.last_lines();
            let why = if said.is_empty() { error.to_string() } else { format!("{error}: {said}") };
            Err(io::Error::new(error.kind(), why))
        }
    }
}

/// Kills the command that reached a host, with the processes that it started.
pub(super) fn end(process: &mut Child) {
    let _ = kill_process_group(Pid::from_child(process), Signal::KILL);
    let _ = process.wait();
}

/// Starts the agent in the shell at the other end of `stream`, and reads its first message.
fn greet(
    mut stream: &UnixStream,
    list: &HostList,
    name: &str,
    program: Option<&Program>,
) -> io::Result<(Inlet, Hello)> {
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(SILENCE))?;
    let late = |error: io::Error| match error.kind() {
        io::ErrorKind::WouldBlock => io::Error::new(io::ErrorKind::TimedOut, "no answer"),
        io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => io::Error::new(error.kind(), NO_SHELL),
        _ => error,
    };
    if name != HERE {
        match program {
            None => {
                let path = list.program.as_deref().unwrap_or(env!("CARGO_PKG_NAME"));
                let (home, path) = path.strip_prefix("~/").map_or(("", path), |path| ("\"$HOME\"/", path));
                let path = path.replace('\'', r"'\''");
                let script = format!("echo '{MARK}have'; exec {home}'{path}' {SUBCOMMAND}\n");
                stream.write_all(script.as_bytes()).map_err(late)?;
                marked_line(stream).map_err(late)?;
            }
            Some(program) => {
                stream.write_all(program.script().as_bytes()).map_err(late)?;
                if let Some(machine) = marked_line(stream).map_err(late)?.strip_prefix("need ") {
                    check_machine(machine)?;
                    stream.set_read_timeout(Some(COPY_PATIENCE))?;
                    // If the shell gave up, it says so.
                    let _ = stream.write_all(&program.bytes);
                    marked_line(stream).map_err(late)?;
                }
            }
        }
    }
    let mut inlet = Inlet::new(stream.try_clone()?);
    match inlet.receive().map_err(late)? {
        Some(FromAgent::Hello(hello)) if hello.version == host::version() => Ok((inlet, *hello)),
        Some(FromAgent::Hello(hello)) => Err(io::Error::other(format!(
            "its program is quorumbench {}, and this is {}; leave out `program` to copy this one there",
            hello.version,
            host::version()
        ))),
        _ => Err(io::Error::other("the program ended before it answered")),
    }
}

/// Reads lines until one of the script's own, and returns its text. Reads no byte beyond it.
fn marked_line(mut stream: &UnixStream) -> io::Result<String> {
    loop {
        let (mut line, mut byte) = (Vec::new(), [0]);
        while byte != *b"\n" {
            stream.read_exact(&mut byte).map_err(|error| match error.kind() {
                io::ErrorKind::UnexpectedEof => io::Error::other(NO_SHELL),
                _ => error,
            })?;
            line.push(byte[0]);
        }
        // A shell with a prompt may print it before the mark.
        match String::from_utf8_lossy(&line).trim_end().split_once(MARK) {
            Some((_, FAILED)) => return Err(io::Error::other(NO_COPY)),
            Some((_, text)) => return Ok(text.to_owned()),
            None => {}
        }
    }
}

/// Checks that a host runs programs of this machine's kind.
fn check_machine(theirs: &str) -> io::Result<()> {
    let system = rustix::system::uname();
    let ours = format!("{} {}", system.sysname().to_string_lossy(), system.machine().to_string_lossy());
    if theirs == ours {
        return Ok(());
    }
    let why = format!(
        "it is {theirs}, and this program is built for {ours}; put a build of the same commit there, and name its path in \
         the file of hosts: program = \"/path/to/quorumbench\""
    );
    Err(io::Error::new(io::ErrorKind::Unsupported, why))
}

/// Output to standard error of the command that reaches a host, and of all that runs there.
struct ErrorOutput {
    lines: Arc<Mutex<Option<Vec<String>>>>,
    over: Receiver<()>,
    name: String,
}

/// Last lines of output that an error quotes.
const QUOTED: usize = 5;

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

    /// Returns the last lines, once the command has ended.
    fn last_lines(self) -> String {
        let _ = self.over.recv_timeout(Duration::from_secs(1));
        let lines = self.lines.lock().take().unwrap_or_default();
        lines[lines.len().saturating_sub(QUOTED)..].join("; ")
    }
}

fn printable(line: &str) -> String {
    line.trim_end().chars().filter(|c| !c.is_control()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A program that greets as an agent does, without the rest of one.
    fn script_only(text: &str) -> Program {
        Program { bytes: text.as_bytes().to_vec(), digest: "d1".into() }
    }

    /// Runs the script in a shell with an empty cache folder, and returns the output after the marked lines.
    fn run_twice(shell: &str) -> [String; 2] {
        let cache = tempfile::tempdir().expect("a folder");
        let program = script_only("#!/bin/sh\necho started $1; cat\n");
        [0, 1].map(|time| {
            let (mut ours, theirs) = UnixStream::pair().expect("a pair");
            let output = OwnedFd::from(theirs.try_clone().expect("a copy"));
            let mut process = Command::new("sh")
                .args(["-c", shell])
                .env("XDG_CACHE_HOME", cache.path())
                .stdin(OwnedFd::from(theirs))
                .stdout(output)
                .spawn()
                .expect("a shell");
            ours.write_all(program.script().as_bytes()).expect("sent");
            let first = marked_line(&ours).expect("a line");
            assert_eq!(first.starts_with("need"), time == 0, "{first}");
            if time == 0 {
                check_machine(first.strip_prefix("need ").expect("a machine")).expect("it is this machine");
                ours.write_all(&program.bytes).expect("sent");
                assert_eq!(marked_line(&ours).expect("a line"), "got");
            }
            ours.write_all(b"for the agent").expect("sent");
            ours.shutdown(std::net::Shutdown::Write).expect("no more");
            let mut rest = String::new();
            ours.read_to_string(&mut rest).expect("the rest");
            process.wait().expect("it ended");
            rest
        })
    }

    #[test]
    fn a_program_is_copied_once_and_gets_the_rest_of_the_input() {
        let expected = format!("started {SUBCOMMAND}\nfor the agent");
        for shell in ["sh", "echo 'Welcome!'; exec sh"] {
            assert_eq!(run_twice(shell), [expected.clone(), expected.clone()], "{shell}");
        }
    }

    #[test]
    fn another_kind_of_machine_is_named_with_the_remedy() {
        let error = check_machine("Linux riscv32").expect_err("no such machine").to_string();
        assert!(error.contains("it is Linux riscv32") && error.contains("program = "), "{error}");
    }
}
