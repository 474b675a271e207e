//! The lines of a member's output that may explain its failure. The whole output is kept, so a wrong guess hides nothing.

/// The start of the lines that the run adds to a member's output.
pub(super) const EVENT_PREFIX: &str = "--- quorumbench: ";

/// Quotes some lines of a log, as the end of a message; empty without any.
pub(super) fn of(log: &[u8]) -> String {
    let text = String::from_utf8_lossy(log);
    // The output of an earlier incarnation explains no failure of this one.
    let since_start = text.rfind(&format!("{EVENT_PREFIX}started")).map_or(&*text, |start| &text[start..]);
    let quote = |line: &str| format!("\"{}\"", line.chars().take(MAX_LINE_CHARS).collect::<String>());
    let quoted: Vec<_> = choose(since_start).into_iter().map(quote).collect();
    if quoted.is_empty() { String::new() } else { format!("; its output has {}", quoted.join(", ")) }
}

/// Returns the first and the last lines that name an error. Without any, it returns the first and the last of all.
fn choose(output: &str) -> Vec<&str> {
    // Stack traces and the options of a usage are indented.
    let is_own = |line: &&str| !line.is_empty() && !line.starts_with([' ', '\t']) && !line.starts_with(EVENT_PREFIX);
    let all: Vec<&str> = output.lines().filter(is_own).collect();
    // The run's own line about a command that has failed must not displace the command's.
    let is_of_run = |line: &str| line.starts_with("fatal: ") && line.contains(" ended with exit code ");
    let errors: Vec<&str> = all.iter().copied().filter(|line| names_error(line)).collect();
    let mut lines = if errors.iter().all(|line| is_of_run(line)) { all } else { errors };
    if lines.len() > 2 * MAX_LINES_AT_EACH_END {
        lines.drain(MAX_LINES_AT_EACH_END..lines.len() - MAX_LINES_AT_EACH_END);
    }
    lines
}

fn names_error(line: &str) -> bool {
    let line = line.to_lowercase();
    ["error", "fatal", "panic", "exception"].iter().any(|word| line.contains(word))
}

const MAX_LINES_AT_EACH_END: usize = 2;
const MAX_LINE_CHARS: usize = 300;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_quoted_without_notes_and_stack_traces() {
        let output = "[Warning] a\n[ERROR] b\njava.io.IOException: c\n\tat Error.d()\n[Note] e\n[Note] f\n[Note] g";
        assert_eq!(choose(output), ["[ERROR] b", "java.io.IOException: c"]);
    }

    #[test]
    fn a_command_that_fails_is_quoted_beside_the_runs_own_line() {
        let lines = ["initdb: could not look up effective user ID 1000", "fatal: docker ended with exit code 1"];
        assert_eq!(choose(&lines.join("\n")), lines);
    }

    #[test]
    fn without_an_error_the_first_and_last_lines_of_the_last_start_are_quoted() {
        let log = format!("error\n{EVENT_PREFIX}started\na\nb\nc\nd\ne\n{EVENT_PREFIX}paused");
        assert_eq!(of(log.as_bytes()), r#"; its output has "a", "b", "d", "e""#);
    }
}
