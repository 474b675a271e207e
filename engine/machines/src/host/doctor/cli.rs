//! Command `quorumbench doctor`: prints the findings for people or programs.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use clap::Args;
use quorumbench_config::text::terminal::{fill, width, wrap};
use serde_json::{Value as Json, json};

use super::{Finding, Severity, examine, try_out};
use crate::host::fingerprint::{fingerprint_hash, fingerprint_of};
use crate::host::{self, Root};

/// The version of `doctor --json`.
pub const DOCTOR_SCHEMA: &str = "quorumbench.doctor/1";

/// Checks whether this machine is fit for measuring, and prints each problem with its effect and its fix.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct DoctorArgs {
    /// The folder for durable logs [default: this folder; with --hosts, the one that a run uses there]
    #[arg(long, value_name = "DIR")]
    pub path: Option<PathBuf>,
    /// Only reads the machine's settings, in a few milliseconds; skips the tests of disk syncs, `io_uring` and cores
    #[arg(long)]
    pub quick: bool,
    /// Prints one JSON document instead of the list
    #[arg(long)]
    json: bool,
    /// Examines these hosts and the links between them, as `run --hosts` uses them
    #[arg(long, value_name = "LIST")]
    pub hosts: Option<String>,
    /// With --hosts: the first port that replicas will listen on, `cluster.base_port`, to find out whether a firewall lets it
    /// pass
    #[arg(long, value_name = "PORT", default_value_t = 0, requires = "hosts")]
    pub port: u16,
}

const EXAMPLES: &str = "\
Examples:
  quorumbench doctor
  quorumbench doctor --path results --json | jq '.findings[].what'
  quorumbench doctor --quick
  quorumbench doctor --hosts n1,n2,n3,n4 --port 7100

It changes nothing. A run also checks the machine: it prints the relevant findings, and stores all in its manifest.

Exit codes: 0 checked (with or without problems), 1 a host cannot be used or a link blocks TCP, 2 bad usage";

impl DoctorArgs {
    /// Runs the checks and formats the findings as requested.
    pub fn examine(&self) -> String {
        let root = Root::default();
        let path = self.path.as_deref().unwrap_or(Path::new("."));
        let mut findings = examine(&root, path);
        if !self.quick {
            findings.extend(try_out(&root, path));
        }
        self.shown(&findings, &host::describe())
    }

    /// Formats findings on a host, or on several that `host` describes as one.
    pub fn shown(&self, findings: &[Finding], host: &Json) -> String {
        let fingerprint = fingerprint_of(&json!({ "host": host }));
        if self.json {
            format!("{}\n", document(findings, host, &fingerprint))
        } else {
            text(findings, &fingerprint, width(), self.hosts.is_some())
        }
    }
}

/// Returns the document that `--json` prints.
fn document(findings: &[Finding], host: &Json, fingerprint: &BTreeMap<String, String>) -> Json {
    json!({
        "schema": DOCTOR_SCHEMA,
        "fingerprint": fingerprint_hash(fingerprint),
        "fingerprint_of": fingerprint,
        "host": host,
        "findings": findings,
    })
}

/// Formats the findings for a terminal of `width` columns, the most severe first, each with its cost and remedy. If they
/// `are_of_hosts`, the checks of single machines that passed are only named.
fn text(findings: &[Finding], fingerprint: &BTreeMap<String, String>, width: usize, are_of_hosts: bool) -> String {
    let mut text = String::new();
    let titles = [
        (Severity::Warn, "Warnings"),
        (Severity::Note, "Notes"),
        (Severity::Unknown, "Unknown"),
        (Severity::Ok, "Passed"),
    ];
    for (level, title) in titles {
        let of_level: Vec<&Finding> = findings.iter().filter(|finding| finding.level == level).collect();
        if of_level.is_empty() {
            continue;
        }
        let _ = writeln!(text, "{title}:");
        let mut checks: Vec<&str> = Vec::new();
        for finding in &of_level {
            if !checks.contains(&finding.check.as_str()) {
                checks.push(&finding.check);
            }
        }
        let is_brief = |check: &&str| are_of_hosts && level == Severity::Ok && !check.starts_with("hosts.");
        let (brief, whole): (Vec<&str>, Vec<&str>) = checks.into_iter().partition(is_brief);
        for check in whole {
            let alike: Vec<&Finding> = of_level.iter().copied().filter(|finding| finding.check == check).collect();
            for same_advice in alike.chunk_by(|one, next| one.cost == next.cost && one.todo == next.todo) {
                text += &finding_text(same_advice, width);
            }
        }
        if !brief.is_empty() {
            let _ = writeln!(text, "{}", wrap(&format!("  {}", brief.join(", ")), width, "  "));
        }
        text.push('\n');
    }
    let hash = fingerprint_hash(fingerprint);
    let compared = format!(
        "Fingerprint: {hash}. `quorumbench compare` refuses runs that differ in a property that both recorded."
    );
    for line in [sentence(findings), compared] {
        let _ = writeln!(text, "{}", wrap(&line, width, ""));
    }
    text
}

/// Formats findings that have the same cost and remedy.
fn finding_text(findings: &[&Finding], width: usize) -> String {
    let mut text = String::new();
    for finding in findings {
        let what = format!("  {:<22} {}", finding.check, finding.what);
        let _ = writeln!(text, "{}", wrap(&what, width, &" ".repeat(25)));
    }
    let Finding { cost, todo, .. } = findings[0];
    if !cost.is_empty() {
        let _ = writeln!(text, "{}", wrap(&format!("    costs: {cost}"), width, "      "));
    }
    if !todo.is_empty() {
        let _ = writeln!(text, "    do: {}", steps(todo, width));
    }
    text
}

/// Breaks long advice between its steps, so that each command stays whole and can be copied.
fn steps(todo: &str, width: usize) -> String {
    const BEGIN: &str = "    do: ";
    let steps = todo.replace("; ", ";\n").replace(", or ", ",\nor ").replace(", and ", ",\nand ");
    fill(steps.lines(), " ", BEGIN.len(), width, &" ".repeat(BEGIN.len()))
}

/// Summarises the findings in one line.
fn sentence(findings: &[Finding]) -> String {
    let count = |level: Severity| findings.iter().filter(|finding| finding.level == level).count();
    let (warn, note, unknown) = (count(Severity::Warn), count(Severity::Note), count(Severity::Unknown));
    format!("Of {} checks: {warn} with a warning, {note} with a note, {unknown} unknown.", findings.len())
}

/// Returns a short line for each finding that a run reports.
pub fn lines<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> Vec<String> {
    findings.into_iter().map(|finding| format!("{}: {}", finding.check, finding.what)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_comes_first_and_says_what_to_do() {
        let findings = [
            Finding::ok("a.fine", "all is well"),
            Finding::warn("b.bad", "it is slow").costs("time").todo("make it fast"),
        ];
        let text = text(&findings, &BTreeMap::new(), 200, false);
        let at = |part: &str| text.find(part).unwrap_or_else(|| panic!("no {part:?} in {text}"));
        assert!(at("b.bad") < at("costs: time") && at("do: make it fast") < at("a.fine"), "{text}");
        assert!(text.contains("Of 2 checks: 1 with a warning, 0 with a note, 0 unknown."));
    }

    #[test]
    fn hosts_share_their_advice_and_only_name_what_passed() {
        let slow = |what| Finding::warn("b.bad", what).todo("make it fast");
        let findings = [
            slow("n1: slow"),
            Finding::ok("a.fine", "n1: well"),
            slow("n2: slower"),
            Finding::ok("hosts.link", "1 ms"),
        ];
        let text = text(&findings, &BTreeMap::new(), 200, true);
        assert!(text.contains("n2: slower\n    do: ") && text.matches("make it fast").count() == 1, "{text}");
        assert!(text.contains(" 1 ms\n  a.fine\n") && !text.contains("n1: well"), "{text}");
    }
}
