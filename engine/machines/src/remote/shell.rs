//! The shell on a host: copies this program there unless it is there already, tries it, and starts the agent.

use std::fmt::Write as _;
use std::fs;
use std::io::{self, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use quorumbench_config::text::console::note;
use quorumbench_config::text::program;
use quorumbench_config::text::shell_word;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, waitid};
use sha2::{Digest, Sha256};

use super::agent::SUBCOMMAND;
use super::obstacle::{Obstacle, machine};
use crate::host;
use crate::process::child;

/// The program that runs as an agent on other hosts.
#[derive(Debug)]
pub(super) enum Program {
    /// The path of a program that is already there.
    Installed(String),
    /// This program, to be copied.
    Copied {
        bytes: Vec<u8>,
        /// SHA-256 of the bytes in hexadecimal: names its folder on other hosts, so that each build is copied once.
        digest: String,
        /// True to copy the program without a note.
        quiet: bool,
    },
}

impl Program {
    /// Reads this program.
    pub(super) fn read(quiet: bool) -> io::Result<Self> {
        let bytes = fs::read(child::program()?)?;
        let digest = Sha256::digest(&bytes).iter().fold(String::new(), |mut digits, byte| {
            let _ = write!(digits, "{byte:02x}");
            digits
        });
        Ok(Self::Copied { bytes, digest, quiet })
    }

    /// Returns the bytes to be copied, if any.
    pub(super) fn bytes(&self) -> &[u8] {
        match self {
            Self::Installed(_) => &[],
            Self::Copied { bytes, .. } => bytes,
        }
    }

    /// Returns the commands that start the agent. They print two lines that begin with `mark`: whether the program is there,
    /// and whether it runs. The braces make the shell read all of them before the first one runs, so that the rest of its
    /// input is for `head` and the agent.
    fn script(&self, mark: &str) -> String {
        let find = match self {
            Self::Installed(path) => {
                let (home, path) = path.strip_prefix("~/").map_or(("", path.as_str()), |path| ("\"$HOME\"/", path));
                let path = shell_word(path);
                format!(r#"f={home}{path}; [ -e "$f" ] || command -v "$f" >/dev/null || quit absent; say have"#)
            }
            // Hosts may share the folder. Each writes a file of its own, and leaves alone one that another host already runs.
            Self::Copied { bytes, digest, .. } => format!(
                r#"d=${{XDG_CACHE_HOME:-$HOME/.cache}}/quorumbench/{digest}; f=$d/quorumbench; t=$f.{mark}
                if [ -x "$f" ]; then say have; else
                    mkdir -p "$d" || quit full; say "need $(uname -sm)"
                    head -c {size} >"$t" && [ "$(wc -c <"$t")" -eq {size} ] && chmod 700 "$t" &&
                        {{ [ -x "$f" ] || mv -f "$t" "$f"; }}
                    s=$?; rm -f "$t"; [ $s -eq 0 ] || quit full
                fi"#,
                size = bytes.len()
            ),
        };
        let commands = format!(
            r#"say() {{ echo {mark} "$1"; }}; quit() {{ say "$1"; exit 9; }}
            {find}
            {{ v=$("$f" --version 2>&3 </dev/null); }} 3>&1 || quit "unfit $? $(getconf GNU_LIBC_VERSION 2>/dev/null)"
            say "runs $v"; exec "$f" {SUBCOMMAND}"#
        );
        format!("{{ {commands}; }}\n")
    }
}

/// The shell at the other end of a stream, until the agent takes its place.
#[derive(Debug)]
pub(super) struct Shell<'a> {
    stream: &'a UnixStream,
    /// The command that reaches the host.
    process: Pid,
    /// Random word on the script's own lines. Start-up files of the shell may print others.
    mark: String,
    /// Other lines since the last marked one.
    pub(super) printed: Vec<String>,
}

impl<'a> Shell<'a> {
    pub(super) fn new(stream: &'a UnixStream, process: Pid) -> Self {
        Self { stream, process, mark: host::random_name(), printed: Vec::new() }
    }

    /// Sends the script, and waits for the login. Returns whether the host needs a copy of the program.
    pub(super) fn log_in(&mut self, program: &Program) -> Result<bool, Obstacle> {
        // A host that has hung up may have said why.
        let _ = self.stream.write_all(program.script(&self.mark).as_bytes());
        match self.marked_line(PATIENCE)?.strip_prefix("need ") {
            Some(theirs) if theirs != machine() => Err(Obstacle::OtherMachine(theirs.into())),
            need => Ok(need.is_some()),
        }
    }

    /// Copies the program to host `name` if it `needs_copy`, and returns the program's version once the agent starts.
    pub(super) fn start(&mut self, program: &Program, name: &str, needs_copy: bool) -> Result<String, Obstacle> {
        if let (true, Program::Copied { bytes, quiet, .. }) = (needs_copy, program) {
            if !quiet {
                note(&format!("{name}: copying this program, {:.0} MB", bytes.len() as f64 / 1e6));
            }
            // If the shell gave up, it says so.
            let _ = self.stream.write_all(bytes);
        }
        let line = self.marked_line(if needs_copy { COPY_PATIENCE } else { PATIENCE })?;
        Ok(line.trim_start_matches("runs ").trim_start_matches(&format!("{} ", program::name())).to_owned())
    }

    /// Reads lines until one of the script's own, and returns its text. Reads no byte beyond it.
    fn marked_line(&mut self, mut patience: Duration) -> Result<String, Obstacle> {
        self.stream.set_read_timeout(Some(POLL))?;
        for _ in 0..MAX_LINES {
            let mut line = Vec::new();
            let outcome = self.read_line(&mut line, &mut patience);
            let line = String::from_utf8_lossy(&line);
            // A shell with a prompt may print it before the mark.
            let Some((_, text)) = line.trim_end().split_once(&format!("{} ", self.mark)).filter(|_| outcome.is_ok())
            else {
                self.printed.push(line.into_owned());
                outcome?;
                continue;
            };
            return match text.split_once(' ').unwrap_or((text, "")) {
                ("full", _) => Err(Obstacle::NoRoom),
                ("absent", _) => Err(Obstacle::NoProgram),
                ("unfit", details) => {
                    let (code, glibc) = details.split_once(' ').unwrap_or((details, ""));
                    Err(Obstacle::CannotRun { code: code.parse().unwrap_or_default(), glibc: glibc.into() })
                }
                _ => {
                    self.printed.clear();
                    Ok(text.to_owned())
                }
            };
        }
        Err(Obstacle::NoShell)
    }

    /// Reads up to the end of a line, and takes the time waited from `patience`.
    fn read_line(&mut self, line: &mut Vec<u8>, patience: &mut Duration) -> Result<(), Obstacle> {
        let mut byte = [0];
        while line.last() != Some(&b'\n') {
            match self.stream.read_exact(&mut byte).map_err(Obstacle::from) {
                Ok(()) if line.len() == MAX_LINE_BYTES => return Err(Obstacle::NoShell),
                Ok(()) => line.push(byte[0]),
                Err(Obstacle::NoAnswer) if self.wants_terminal() => return Err(Obstacle::Prompt),
                Err(Obstacle::NoAnswer) if *patience > POLL => *patience -= POLL,
                Err(obstacle) => return Err(obstacle),
            }
        }
        Ok(())
    }

    /// Returns whether the command has turned to the terminal. The kernel then stops it, because it runs in the background.
    fn wants_terminal(&self) -> bool {
        let options = WaitIdOptions::STOPPED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        let signal =
            waitid(WaitId::Pid(self.process), options).ok().flatten().and_then(|status| status.stopping_signal());
        signal.is_some_and(|signal| [Signal::TTIN.as_raw(), Signal::TTOU.as_raw()].contains(&signal))
    }
}

/// Time limit for a host to answer, beside that of the command that reaches it.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// Time limit for a copy of the program to arrive.
const COPY_PATIENCE: Duration = Duration::from_secs(300);
/// Time between two checks of the command while a host is silent.
const POLL: Duration = Duration::from_millis(100);
/// Most output before a line of the script. A command that prints more is no shell.
const MAX_LINES: usize = 10_000;
const MAX_LINE_BYTES: usize = 64 << 10;

#[cfg(test)]
mod tests {
    use std::net::Shutdown;
    use std::os::fd::OwnedFd;
    use std::path::Path;
    use std::process::{Child, Command};

    use super::*;

    /// Returns a program that answers as quorumbench does, and then sends its input back.
    fn stand_in() -> Program {
        let text = "#!/bin/sh\n[ $1 = --version ] && exec echo quorumbench 7\necho started $1; cat\n";
        Program::Copied { bytes: text.into(), digest: "d1".into(), quiet: true }
    }

    /// Runs a command that opens a shell with this cache folder.
    fn open(command: &str, cache: &Path) -> (UnixStream, Child) {
        let (ours, theirs) = UnixStream::pair().expect("a pair");
        let output = OwnedFd::from(theirs.try_clone().expect("a copy"));
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).env("XDG_CACHE_HOME", cache).stdin(OwnedFd::from(theirs)).stdout(output);
        (ours, shell.spawn().expect("a shell"))
    }

    /// Sends the agent some bytes, and checks that it has them.
    fn finish(mut stream: &UnixStream, mut process: Child) {
        stream.set_read_timeout(None).expect("a socket");
        stream.write_all(b"for the agent").expect("sent");
        stream.shutdown(Shutdown::Write).expect("no more");
        let mut rest = String::new();
        stream.read_to_string(&mut rest).expect("the rest");
        process.wait().expect("it ended");
        assert_eq!(rest, format!("started {SUBCOMMAND}\nfor the agent"));
    }

    #[test]
    fn a_program_is_copied_once_and_gets_the_rest_of_the_input() {
        for command in ["sh", "bash", "echo 'Welcome!'; exec sh", "echo QB have; printf 'QB '; exec sh"] {
            let cache = tempfile::tempdir().expect("a folder");
            for needs_copy in [true, false] {
                let (stream, process) = open(command, cache.path());
                let mut shell = Shell::new(&stream, Pid::from_child(&process));
                assert_eq!(shell.log_in(&stand_in()).expect("a shell"), needs_copy, "{command}");
                assert_eq!(shell.start(&stand_in(), "n1", needs_copy).expect("it runs"), "7");
                finish(&stream, process);
            }
        }
    }

    #[test]
    fn hosts_with_one_home_and_one_process_id_copy_at_the_same_time() {
        let cache = tempfile::tempdir().expect("a folder");
        // Replaces `$$` in the script, as on hosts whose shells have the same process id.
        let command = r#"while read -r line; do s="$s$line
"; case $line in *'; }') case $line in *exec*) break; esac; esac; done; eval "$(printf %s "$s" | sed 's/\$\$/7/g')""#;
        let hosts = [open(command, cache.path()), open(command, cache.path())];
        let mut shells = hosts.each_ref().map(|(stream, process)| Shell::new(stream, Pid::from_child(process)));
        shells.iter_mut().for_each(|shell| assert!(shell.log_in(&stand_in()).expect("a shell")));
        shells.iter_mut().for_each(|shell| drop(shell.start(&stand_in(), "n1", true).expect("it runs")));
        hosts.into_iter().for_each(|(stream, process)| finish(&stream, process));
        assert_eq!(fs::read_dir(cache.path().join("quorumbench/d1")).expect("a folder").count(), 1);
    }

    #[test]
    fn a_program_that_does_not_run_is_told_from_one_that_is_absent() {
        let cache = tempfile::tempdir().expect("a folder");
        let obstacle = |program: &Program| {
            let (stream, mut process) = open("sh", cache.path());
            let mut shell = Shell::new(&stream, Pid::from_child(&process));
            let started = shell.log_in(program).and_then(|needs_copy| shell.start(program, "n1", needs_copy));
            process.wait().expect("it ended");
            started.expect_err("it does not run")
        };
        let without_loader = Program::Copied { bytes: "#!/no/loader\n".into(), digest: "d2".into(), quiet: true };
        assert!(matches!(obstacle(&without_loader), Obstacle::CannotRun { code: 127, .. }));
        assert!(matches!(obstacle(&Program::Installed("/dev/null".into())), Obstacle::CannotRun { code: 126, .. }));
        assert!(matches!(obstacle(&Program::Installed("/no/it's $here".into())), Obstacle::NoProgram));
    }

    #[test]
    fn endless_output_is_no_shell() {
        for command in ["exec yes 2>/dev/null", "exec cat /dev/zero 2>/dev/null"] {
            let (stream, mut process) = open(command, Path::new("/dev/null"));
            let outcome = Shell::new(&stream, Pid::from_child(&process)).log_in(&stand_in());
            assert!(matches!(outcome, Err(Obstacle::NoShell)), "{outcome:?}");
            drop(stream);
            process.wait().expect("it ended");
        }
    }
}
