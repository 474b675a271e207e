//! Console functions of all subcommands: output, errors, signals and exit codes.
//!
//! Any text may hold names, paths or values of users, so all output is made `harmless` here.

use std::fmt::Display;
use std::io::{self, IsTerminal, Read as _, Write as _};
use std::os::unix::net::UnixStream;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};

use super::terminal::{harmless, width, wrap};
use super::without_middle;

/// Exit codes for failures. Users' scripts depend on them.
pub mod exit {
    pub const FAILED: u8 = 1;
    pub const USAGE: u8 = 2;
    pub const REGRESSION: u8 = 3;
    pub const SLO_MISSED: u8 = 4;
    pub const INVALID: u8 = 5;
    pub const UNDECIDED: u8 = 6;
}

/// Early end of a subcommand. `?` turns any error into one with [`exit::FAILED`].
#[derive(Debug)]
pub struct CommandError {
    pub code: u8,
    pub message: String,
}

impl CommandError {
    pub fn usage(message: impl Display) -> Self {
        Self { code: exit::USAGE, message: message.to_string() }
    }

    pub fn failed(message: impl Display) -> Self {
        Self { code: exit::FAILED, message: message.to_string() }
    }

    /// Prints the message, and returns the exit code.
    pub fn report(self) -> u8 {
        say(&self.message);
        self.code
    }
}

impl<E: std::error::Error> From<E> for CommandError {
    fn from(error: E) -> Self {
        Self::failed(error)
    }
}

/// Returns the command line as typed, for manifests.
pub fn typed() -> Vec<String> {
    std::env::args_os().map(|argument| argument.to_string_lossy().into_owned()).collect()
}

/// Writes `text` to standard output, and returns the exit code. A reader that closes the pipe early is no failure.
pub fn print(text: &str) -> u8 {
    write_out(&harmless(text))
}

/// Prints like [`print()`], but lets [`COLOURS`] and [`NO_COLOUR`] through. Users' text in `text` must be escaped already.
pub fn print_coloured(text: &str) -> u8 {
    let mut pieces = text.split('\x1b');
    let mut shown = harmless(pieces.next().unwrap_or_default());
    for piece in pieces {
        let code = COLOURS.iter().chain([&NO_COLOUR]).find(|code| piece.starts_with(&code[1..]));
        shown += if code.is_some() { "\x1b" } else { "\\u{1b}" };
        shown += &harmless(piece);
    }
    write_out(&shown)
}

/// Colours of a terminal that differ on light and on dark backgrounds: blue, red, green, magenta, cyan and yellow.
pub const COLOURS: [&str; 6] = ["\x1b[34m", "\x1b[31m", "\x1b[32m", "\x1b[35m", "\x1b[36m", "\x1b[33m"];
/// The terminal's own colour.
pub const NO_COLOUR: &str = "\x1b[39m";

/// Returns whether standard output shows colours, and the user has not refused them (no-color.org).
pub fn has_colours() -> bool {
    let is_refused = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    io::stdout().is_terminal() && !is_refused && std::env::var_os("TERM").is_some_and(|term| term != "dumb")
}

/// Like [`print()`], but a file or a pipe gets the text unchanged.
pub fn print_data(text: &str) -> u8 {
    if io::stdout().is_terminal() { print(text) } else { write_out(text) }
}

fn write_out(text: &str) -> u8 {
    let mut out = io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            say(&format!("cannot write to standard output: {error}"));
            exit::FAILED
        }
        _ => 0,
    }
}

/// Signals that stop a run but keep finished results: Ctrl-C, a request to terminate, and the loss of the terminal.
pub const STOPS: [i32; 3] = [SIGINT, SIGTERM, SIGHUP];

/// Returns a flag that any of `STOPS` sets. A second request to stop ends the program at once.
pub fn stop_on_signals() -> Result<Arc<AtomicBool>, CommandError> {
    listen_for_stops().map_err(|error| CommandError::failed(format!("cannot listen for signals: {error}")))
}

fn listen_for_stops() -> io::Result<Arc<AtomicBool>> {
    let is_stopped = Arc::new(AtomicBool::new(false));
    let next_exits = Arc::new(AtomicBool::new(false));
    let (mut signals, sender) = UnixStream::pair()?;
    // A write beyond `ulimit -f` then fails as on a full disk, and does not end the program before it has printed its results.
    signal_hook::flag::register(SIGXFSZ, Arc::default())?;
    for signal in STOPS.into_iter().filter(|&signal| signal != SIGHUP || !hangup_is_ignored()) {
        // The shell and the kernel each report the loss of the terminal, and neither asks for haste.
        if signal != SIGHUP {
            signal_hook::flag::register_conditional_shutdown(signal, exit::FAILED.into(), next_exits.clone())?;
        }
        signal_hook::flag::register(signal, is_stopped.clone())?;
        signal_hook::low_level::pipe::register(signal, sender.try_clone()?)?;
    }
    thread::Builder::new().name("signals".into()).spawn(move || {
        if signals.read_exact(&mut [0]).is_ok() {
            thread::sleep(SAME_REQUEST);
            next_exits.store(true, Ordering::SeqCst);
        }
    })?;
    Ok(is_stopped)
}

/// Returns whether SIGHUP is ignored, as under `nohup`, so that the run should outlive its terminal. False if `/proc` does
/// not tell.
fn hangup_is_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or_default();
    mask >> (SIGHUP - 1) & 1 == 1
}

pub fn fail(code: u8, message: &dyn Display) -> ExitCode {
    say(message);
    code.into()
}

pub fn say(message: &dyn Display) {
    note(&format!("error: {message}"));
}

/// Writes a line to standard error, wrapped if that is a terminal. Write errors are ignored, because the measurement matters
/// even if nobody reads the notes.
pub fn note(line: &str) {
    let is_terminal = io::stderr().is_terminal();
    let wrapped = |line: &str| if is_terminal { wrap(line, width(), "  ") } else { line.to_owned() };
    let text = line.lines().map(|line| wrapped(&shown(line))).collect::<Vec<_>>().join("\n");
    let _ = writeln!(io::stderr(), "{text}");
}

/// Writes a note, and below it a command that is not wrapped, so that it can be pasted.
pub fn note_with_command(line: &str, command: &str) {
    note(line);
    let _ = writeln!(io::stderr(), "  {}", harmless(command));
}

/// Returns a line of a note as it is shown: harmless, and of bounded length.
pub fn shown(line: &str) -> String {
    harmless(&without_middle(line, MAX_NOTE))
}

/// Most characters in a line of a note.
const MAX_NOTE: usize = 2000;
/// The time in which further signals belong to the first request to stop. `timeout` signals its child, and then its group.
const SAME_REQUEST: Duration = Duration::from_secs(1);
