//! Reasons why an agent does not start on a host, each with its remedy.

use std::io;

use super::list::HostList;
use crate::host;

/// Reason why an agent did not start.
#[derive(Debug)]
pub(super) enum Obstacle {
    /// The command that reaches the host ended before a shell answered.
    NoShell,
    NoAnswer,
    /// The command that reaches the host waits for an answer from the terminal.
    Prompt,
    NoRoom,
    /// The host has this system and architecture.
    OtherMachine(String),
    /// The `program` of a file of hosts does not exist.
    NoProgram,
    /// The program exists, and did not run.
    CannotRun {
        /// Exit code as the shell gives it.
        code: u8,
        /// Version of the host's glibc; empty if it has none.
        glibc: String,
    },
    /// The program has this version.
    OtherVersion(String),
    Ended,
    Io(io::Error),
}

impl From<io::Error> for Obstacle {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::WouldBlock => Self::NoAnswer,
            io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe | io::ErrorKind::UnexpectedEof => Self::NoShell,
            _ => Self::Io(error),
        }
    }
}

impl Obstacle {
    /// Returns the cause, the last of the lines that the host `printed`, and the remedy. `copied` has the bytes of the program
    /// if it was copied.
    pub(super) fn explain(&self, list: &HostList, printed: &[String], copied: &[u8]) -> String {
        let output = printed.join("\n");
        let quote = quote(printed);
        let program = list.program.as_deref().unwrap_or("the copy of this program");
        match self {
            Self::NoShell => format!("no shell responds there{quote}{}", login_remedy(list, &output)),
            Self::NoAnswer if list.reach.contains("BatchMode") => format!("no response{quote}; {JUMP_HOSTS}"),
            Self::NoAnswer => format!("no response{quote}"),
            Self::Prompt => {
                format!("the `reach` command prompts for input, but runs without a terminal; {JUMP_HOSTS}")
            }
            Self::NoRoom => {
                format!("cannot copy this program to ~/.cache/quorumbench there{quote}; make room, or {ELSEWHERE}")
            }
            Self::OtherMachine(theirs) => {
                format!("it is {theirs}, and this program is built for {}; {OWN_BUILD}", machine())
            }
            Self::NoProgram => {
                format!("{program} does not exist there; correct `program`, or leave it out to copy this one")
            }
            Self::CannotRun { code: NOT_PERMITTED, .. } if list.program.is_none() => {
                format!("{program} may not run there{quote}; if its folder is mounted `noexec`, {ELSEWHERE}")
            }
            Self::CannotRun { code: NOT_PERMITTED, .. } => format!(
                "{program} may not run there{quote}; it must be executable, built for that host, and in a folder that is not \
                 mounted `noexec`"
            ),
            // The kernel reports a missing loader as if the program were missing.
            Self::CannotRun { code: NOT_FOUND, glibc } if glibc.is_empty() => {
                let needed = newest_glibc(copied).unwrap_or_else(|| "one".into());
                format!("it has no glibc, and {program} needs {needed}; {OTHER_SYSTEM}, or {OWN_BUILD}")
            }
            Self::CannotRun { glibc, .. } => match newest_glibc(output.as_bytes()) {
                Some(needed) => {
                    let has = if glibc.is_empty() { "an older glibc" } else { glibc };
                    format!("it has {has}, and {program} needs {needed}; {OTHER_SYSTEM}, or {OWN_BUILD}")
                }
                None => format!("{program} does not run there{quote}; {OWN_BUILD}"),
            },
            Self::OtherVersion(theirs) => format!(
                "its program has the version {}, and this is {}; leave out `program` to copy this one there",
                printable(theirs),
                host::version()
            ),
            Self::Ended => format!("the program ended before it responded{quote}"),
            Self::Io(error) => format!("{error}{quote}{}", stream_remedy(error)),
        }
    }
}

/// Returns the remedy for bytes from a host that are no message, and nothing for other errors.
pub(super) fn stream_remedy(error: &io::Error) -> &'static str {
    let remedy = "; if a start-up file of the shell there prints text, let it do so only on a terminal";
    if error.kind() == io::ErrorKind::InvalidData { remedy } else { "" }
}

/// Returns this machine's system and architecture, as `uname -sm` prints them.
pub(super) fn machine() -> String {
    let system = rustix::system::uname();
    format!("{} {}", system.sysname().to_string_lossy(), system.machine().to_string_lossy())
}

/// Removes control characters from a line that a host printed.
pub(super) fn printable(line: &str) -> String {
    line.trim_end().chars().filter(|c| !c.is_control()).collect()
}

/// Returns the last lines, shortened and after a colon; nothing if there are none.
fn quote(lines: &[String]) -> String {
    let lines: Vec<String> = lines
        .iter()
        .map(|line| printable(line).chars().take(MAX_QUOTED_CHARS).collect::<String>())
        .filter(|line| !line.is_empty())
        .collect();
    if lines.is_empty() {
        return String::new();
    }
    format!(": {}", lines[lines.len().saturating_sub(MAX_QUOTED_LINES)..].join("; ").trim_end_matches('.'))
}

/// Returns the remedy for a login that ssh refused with this output, if there is one.
fn login_remedy(list: &HostList, output: &str) -> String {
    if output.contains("Host key verification failed") {
        "; log in once by hand to check the key of the host, and that of its jump host".into()
    } else if output.contains("Permission denied") && list.reach.contains("ControlPath=none") {
        "; ssh runs with `ControlPath=none`, and asks for no password: add a key, or log in through a master connection with \
         reach = \"ssh -T {host} sh\" in a file of hosts"
            .into()
    } else {
        String::new()
    }
}

/// Returns the newest version of glibc that a program or the errors of its loader name, such as `GLIBC_2.34`.
fn newest_glibc(bytes: &[u8]) -> Option<String> {
    const NAME: &[u8] = b"GLIBC_2.";
    let starts = (0..bytes.len()).filter(|&at| bytes[at..].starts_with(NAME));
    let minors = starts.filter_map(|at| {
        let digits = bytes[at + NAME.len()..].iter().take_while(|byte| byte.is_ascii_digit());
        digits.map(|&digit| char::from(digit)).collect::<String>().parse::<u8>().ok()
    });
    minors.max().map(|minor| format!("glibc 2.{minor} or newer"))
}

/// Exit codes of a shell for a command that it cannot start (POSIX, "Exit Status for Commands").
const NOT_PERMITTED: u8 = 126;
const NOT_FOUND: u8 = 127;

const MAX_QUOTED_LINES: usize = 5;
const MAX_QUOTED_CHARS: usize = 200;

const JUMP_HOSTS: &str = "ssh's `BatchMode` does not apply to a jump host, so log in once by hand to see whether that asks for \
                          a password or about its key";
const ELSEWHERE: &str = "set XDG_CACHE_HOME there to another folder, or put the program elsewhere and name its path in a file \
                         of hosts, as `program`";
const OTHER_SYSTEM: &str = "use a system or image that has it";
const OWN_BUILD: &str = "put a build of the same commit there, and name its path in the file of hosts: program = \
                         \"/path/to/quorumbench\"";

#[cfg(test)]
mod tests {
    use super::*;

    fn explained(obstacle: &Obstacle, printed: &[&str], copied: &[u8]) -> String {
        let printed: Vec<String> = printed.iter().map(|&line| line.into()).collect();
        obstacle.explain(&HostList::parse("n1").expect("a list"), &printed, copied)
    }

    #[test]
    fn another_kind_of_machine_is_named_with_the_remedy() {
        let error = explained(&Obstacle::OtherMachine("Linux riscv32".into()), &[], b"");
        assert!(error.contains("it is Linux riscv32") && error.contains("program = "), "{error}");
    }

    #[test]
    fn an_old_glibc_is_named_with_the_version_that_is_needed() {
        let loader = ["q: /lib64/libc.so.6: version `GLIBC_2.34' not found", "q: version `GLIBC_2.9' not found"];
        let error = explained(&Obstacle::CannotRun { code: 1, glibc: "glibc 2.8".into() }, &loader, b"");
        assert!(
            error.starts_with("it has glibc 2.8, and the copy of this program needs glibc 2.34 or newer"),
            "{error}"
        );
        assert!(error.contains("program = ") && !error.contains("libc.so"), "{error}");
    }

    #[test]
    fn a_missing_glibc_is_not_taken_for_a_missing_program() {
        let obstacle = Obstacle::CannotRun { code: NOT_FOUND, glibc: String::new() };
        let error = explained(&obstacle, &["sh: quorumbench: not found"], b"\0GLIBC_2.2.5\0GLIBC_2.30\0GLIBC_2.");
        assert!(
            error.starts_with("it has no glibc, and the copy of this program needs glibc 2.30 or newer"),
            "{error}"
        );
    }

    #[test]
    fn a_folder_that_runs_no_programs_is_named_with_both_remedies() {
        let obstacle = Obstacle::CannotRun { code: NOT_PERMITTED, glibc: "glibc 2.36".into() };
        let error = explained(&obstacle, &["sh: quorumbench: Permission denied"], b"");
        assert!(["`noexec`", "XDG_CACHE_HOME", "`program`"].iter().all(|part| error.contains(part)), "{error}");
    }

    #[test]
    fn a_quote_is_short_and_has_no_control_characters() {
        let error = explained(&Obstacle::NoShell, &["1", "2", "3", "", "4", "\x1b[2J5", &"6".repeat(999)], b"");
        assert_eq!(error, format!("no shell responds there: 2; 3; 4; [2J5; {}", "6".repeat(MAX_QUOTED_CHARS)));
    }
}
