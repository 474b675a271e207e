//! Runs the program as a script would: in its own folder, with signals, and with its output captured.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, PipeReader, PipeWriter, Read as _, Write as _};
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};
use std::{env, iter};

pub use quorumbench_testing::PATIENCE;
use quorumbench_testing::wait_until;
use rustix::fs::OFlags;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value as Json;
use tempfile::TempDir;

/// The path of the program.
pub const PROGRAM: &str = env!("CARGO_BIN_EXE_quorumbench");

/// Returns a command that starts the program, with its output captured.
pub fn program() -> Command {
    let mut command = Command::new(PROGRAM);
    // Tests run beside each other, so their machine is always busy.
    command.env("QUORUMBENCH_IGNORE_BUSY", "1");
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Returns a value for `PATH` in which a shell finds the program first.
pub fn path_with_program() -> OsString {
    let installed = Path::new(PROGRAM).parent().expect("the program's folder").to_owned();
    let inherited = env::var_os("PATH").unwrap_or_default();
    env::join_paths(iter::once(installed).chain(env::split_paths(&inherited))).expect("a search path")
}

/// Returns the standard output, followed by the standard error.
pub fn all_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

/// A folder with a config, in which the program runs.
pub struct Desk {
    pub folder: TempDir,
}

impl Desk {
    pub fn new(config: &str) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        fs::write(folder.path().join("x.toml"), config).expect("written");
        Self { folder }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Writes a shell script. Another process does that: a child of this one could inherit the open file, and keep it from
    /// being run.
    pub fn script(&self, name: &str, body: &str) -> PathBuf {
        let path = self.path(name);
        let write = r#"printf '#!/bin/sh\n%s\n' "$1" >"$0" && chmod +x "$0""#;
        assert!(Command::new("sh").args(["-c", write]).arg(&path).arg(body).status().expect("a shell").success());
        path
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program();
        command.args(arguments).current_dir(&self.folder);
        command
    }

    pub fn run(&self, arguments: &[&str]) -> Said {
        self.command(arguments).output().expect("the program can be run").into()
    }

    /// Returns a command that starts the program under a limit of `ulimit`, without the descriptors that this process
    /// inherited. The program is passed as an open file, because the folders above it may be closed to other users.
    pub fn limited(&self, resource: &str, limit: &str, arguments: &[&str]) -> Command {
        let script = r#"for fd in {3..63}; do eval "exec $fd>&-"; done
            ulimit "$1" "$2" && shift 2 && exec /proc/self/fd/0 "$@""#;
        let mut command = Command::new("bash");
        command.args(["-c", script, "bash", resource, limit]).args(arguments);
        command.current_dir(&self.folder).stdin(File::open(PROGRAM).expect("the program"));
        command
    }

    /// Returns the text of a file in the first run under `results`; empty while there is none.
    pub fn stored(&self, file: &str) -> String {
        let run = fs::read_dir(self.path("results")).into_iter().flatten().flatten().next();
        run.and_then(|run| fs::read_to_string(run.path().join(file)).ok()).unwrap_or_default()
    }

    /// Waits until a running program has stored at least `count` points. Returns their number.
    pub fn wait_for_points(&self, count: usize) -> usize {
        let stored = || self.stored("points.jsonl").matches('\n').count();
        wait_until("points are stored", || stored() >= count);
        stored()
    }

    /// Returns the only run in a folder of results.
    pub fn only_run(&self, results: &str) -> PathBuf {
        let runs = fs::read_dir(self.path(results)).expect("results");
        let runs: Vec<_> = runs.map(|run| run.expect("readable").path()).collect();
        let [run] = &runs[..] else { panic!("one run: {runs:?}") };
        run.clone()
    }
}

/// Returns a config of one server over `mem`, with a point for each of `rates`. Each ends after a few answers.
pub fn one_server(name: &str, rates: &[u32]) -> String {
    format!(
        "name = '{name}'
[cluster]
protocol = 'echo'
replicas = 1
transport = 'mem'
[load]
arrival = 'constant'
rate = {rates:?}
[run]
warmup = '10ms'
duration = '2m'
until_answered = 20
"
    )
}

/// Arguments with which a run stores one point after another, until the test ends it.
pub const MANY_POINTS: [&str; 2] = ["--set", "repetitions=1000"];

/// Arguments with which a run stays in its first point, until the test ends it.
pub const ENDLESS: [&str; 4] = ["--set", "until_answered=0", "--set", "run.duration=10m"];

/// Returns a pipe that takes only `room` more bytes, so that its writer blocks until the test reads. It begins with dots.
pub fn pipe_with_room(room: usize) -> (PipeReader, PipeWriter) {
    let (mut reader, mut writer) = io::pipe().expect("a pipe");
    // Opens the pipe again, so that the program's own end stays blocking.
    let path = format!("/proc/self/fd/{}", writer.as_raw_fd());
    let flags = OFlags::NONBLOCK.bits().cast_signed();
    let mut probe = File::options().write(true).custom_flags(flags).open(path).expect("a pipe");
    let capacity = std::iter::from_fn(|| probe.write(&[b'.'; 1024]).ok()).sum();
    let mut dots = vec![0; capacity];
    reader.read_exact(&mut dots).expect("all that it took");
    // The kernel adds a write to its last page only if all of it fits, so single bytes leave no gap.
    dots[room..].chunks(1).for_each(|dot| writer.write_all(dot).expect("there is room"));
    (reader, writer)
}

/// The exit code and the output of a program.
#[derive(Debug)]
pub struct Said {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl From<Output> for Said {
    fn from(output: Output) -> Self {
        let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
        Self { code: output.status.code(), out: text(output.stdout), err: text(output.stderr) }
    }
}

/// Checks that a program failed with one message, and without standard output.
pub fn fails(said: &Said, code: i32, parts: &[&str]) {
    assert_eq!((said.code, said.out.as_str()), (Some(code), ""), "{said:?}");
    assert_eq!(said.err.matches("error: ").count(), 1, "one clear message: {}", said.err);
    parts.iter().for_each(|part| assert!(said.err.contains(part), "no {part:?} in {}", said.err));
    assert!(!said.err.contains("panicked"), "{}", said.err);
}

/// Sends a signal to a running child.
pub fn signal(child: &Child, signal: Signal) {
    kill_process(Pid::from_child(child), signal).expect("it runs");
}

/// Waits for a child to end. A child that hangs is killed, and the test fails.
pub fn end(mut child: Child) -> Said {
    let begin = Instant::now();
    while child.try_wait().expect("a child").is_none() {
        if begin.elapsed() > PATIENCE {
            let _ = child.kill();
            panic!("it did not end");
        }
        std::thread::sleep(Duration::from_millis(5));
    }
    child.wait_with_output().expect("it has ended").into()
}

/// Parses a text that must contain a single JSON document.
pub fn whole(document: &str) -> Json {
    let mut documents = serde_json::Deserializer::from_str(document).into_iter::<Json>();
    let first = documents.next().expect("a document").expect("JSON");
    assert!(documents.next().is_none(), "and nothing else");
    first
}
