//! The lines of a member's output that explain its failure.

use std::fs::File;
use std::io::{Read as _, Seek as _, SeekFrom};
use std::path::Path;

/// Quotes the lines of a log that may explain a failure, as the end of a message; empty without any.
pub(super) fn of(log: &Path) -> String {
    let (mut bytes, mut is_cut) = (Vec::new(), false);
    if let Ok(mut log) = File::open(log) {
        is_cut = log.seek(SeekFrom::End(-MAX_LOG_BYTES)).is_ok();
        let _ = log.read_to_end(&mut bytes);
    }
    let text = String::from_utf8_lossy(&bytes);
    let whole_lines = text.split_once('\n').filter(|_| is_cut).map_or(&*text, |(_, rest)| rest);
    let quote = |line: &str| format!("\"{}\"", line.chars().take(MAX_LINE_CHARS).collect::<String>());
    let quoted: Vec<_> = choose(whole_lines).into_iter().map(quote).collect();
    if quoted.is_empty() { String::new() } else { format!("; its output has {}", quoted.join(", ")) }
}

/// Returns the first error and the last ones, each once. Without any, it returns the last routine lines.
fn choose(output: &str) -> Vec<&str> {
    let (mut errors, mut routine) = (Vec::<&str>::new(), Vec::new());
    let mut is_in_routine = false;
    for line in output.lines().filter(|line| !is_noise(line)) {
        // A program that refuses its arguments says so first, and then prints its usage.
        if !errors.is_empty() && (line.starts_with("Usage") || line.starts_with("usage")) {
            break;
        }
        if !is_exception(line) {
            is_in_routine = is_routine(line);
        }
        let lines = if is_in_routine { &mut routine } else { &mut errors };
        if !lines.iter().any(|earlier| earlier.ends_with(line)) {
            lines.push(line);
        }
    }
    let (mut lines, first) = if errors.is_empty() { (routine, 0) } else { (errors, 1) };
    lines.drain(first..lines.len().saturating_sub(MAX_LAST_LINES).max(first));
    lines
}

/// Returns whether a line is empty, is indented as in a stack trace, or tells nothing of a cause.
fn is_noise(line: &str) -> bool {
    line.is_empty() || line.starts_with([' ', '\t']) || NOISE.iter().any(|noise| line.contains(noise))
}

/// Returns whether a line names an exception of Java, which belongs to the logged line before it.
fn is_exception(line: &str) -> bool {
    let name = line.split(':').next().unwrap_or_default();
    name == "Caused by" || name.contains('.') && name.contains("Exception") && !name.contains(' ')
}

/// Returns whether a line was logged at a level below that of errors.
fn is_routine(line: &str) -> bool {
    let head: String = line.chars().take(MAX_HEAD_CHARS).collect();
    !head.contains("ERROR") && ROUTINE_LEVELS.iter().any(|level| head.contains(level))
}

/// Parts of the lines in which Java's loggers talk about themselves, and in which a JVM announces its end.
const NOISE: [&str; 3] = ["SLF4J", "log4j:", "Exiting JVM with"];
/// Levels as the loggers of Java and Go write them.
#[rustfmt::skip]
const ROUTINE_LEVELS: [&str; 10] = [
    "DEBUG", "INFO", "WARN", " D | ", " I | ", " N | ", " W | ",
    r#""level":"debug""#, r#""level":"info""#, r#""level":"warn""#,
];
/// Length of the beginning of a line, in which its level stands.
const MAX_HEAD_CHARS: usize = 120;
const MAX_LAST_LINES: usize = 3;
const MAX_LOG_BYTES: i64 = 64 << 10;
const MAX_LINE_CHARS: usize = 300;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_quoted_without_the_logger_the_stack_and_the_usage() {
        let error = "[main] ERROR QuorumPeerMain - Invalid arguments, exiting abnormally";
        let cause = "java.lang.NumberFormatException: For input string: \"often\"";
        let output = [
            "SLF4J: Class path contains multiple SLF4J bindings.",
            "[main] INFO QuorumPeerConfig - Reading configuration from: ./zoo.cfg",
            error,
            cause,
            "\tat java.base/java.lang.Integer.parseInt(Integer.java:668)",
            "Usage: QuorumPeerMain configfile",
            "Options:",
        ];
        assert_eq!(choose(&output.join("\n")), [error, cause]);
        assert_eq!(choose(output[0]), [""; 0]);
    }

    #[test]
    fn an_error_is_quoted_once() {
        let output =
            "[main] ERROR Main - Invalid config\nInvalid config\n[main] ERROR Utils - Exiting JVM with exit code 2";
        assert_eq!(choose(output), ["[main] ERROR Main - Invalid config"]);
    }

    #[test]
    fn the_exception_of_a_warning_is_no_error() {
        let error = "Exception in thread \"main\" java.lang.NoSuchMethodError: 'void a.B.c()'";
        let output = format!("[peer] WARN Manager - Cannot open channel\njava.net.ConnectException: refused\n{error}");
        assert_eq!(choose(&output), [error]);
    }

    #[test]
    fn a_long_output_gives_its_first_error_and_its_last_lines() {
        assert_eq!(choose("a\nb\nc\nINFO d\ne\nf"), ["a", "c", "e", "f"]);
        assert_eq!(choose("INFO a\nINFO b\nWARN c\nINFO d"), ["INFO b", "WARN c", "INFO d"]);
    }
}
