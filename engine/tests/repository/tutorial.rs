//! Follows the second tutorial word for word, in one shell and an empty folder. `manual.rs` follows the first.
//!
//! The second tutorial measures real processes, so its figures differ from run to run. The test therefore compares exit codes, and
//! the words that a marker names:
//!
//! - A block after a paragraph that ends with ``as `FILE`:`` is saved under that name.
//! - Each line of an `sh` block must end with exit code 0, unless it has a comment such as `# exit code 3`.
//! - `<!-- shows: TEXT -->` requires the text in the output of the last command, and in the block that quotes that output.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::support::desk::path_with_program;
use crate::support::repository::root;

#[test]
#[ignore = "long, and installs a Python package"]
fn a_store_goes_from_its_description_to_a_gate_that_fails_a_bad_commit() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let page = fs::read_to_string(root().join("docs/start/own-store.md")).expect("the page");
    let tutorial = Tutorial::parse(&page, folder.path());
    assert!(tutorial.steps.iter().any(|step| step.exit_code == 3), "no gate fails");

    let start = folder.path().join("start");
    fs::create_dir(&start).expect("an empty folder");
    let mut shell = Command::new("sh");
    shell.args(["-c", &tutorial.script]).current_dir(start).env("PATH", path_with_program()).env("COLUMNS", "80");
    for role in ["AUTHOR", "COMMITTER"] {
        shell.env(format!("GIT_{role}_NAME"), "Reader").env(format!("GIT_{role}_EMAIL"), "reader@example.com");
    }
    shell.status().expect("a shell");

    for (index, step) in tutorial.steps.iter().enumerate() {
        let read = |kind| fs::read_to_string(folder.path().join(format!("{index}.{kind}"))).expect("the step has run");
        let output = read("output");
        println!("$ {}\n{output}", step.command);
        assert_eq!(read("code").trim().parse(), Ok(step.exit_code), "`{}`", step.command);
        for text in &step.shows {
            assert!(output.contains(text), "`{}` does not show `{text}`", step.command);
        }
    }
}

/// A page as a shell script.
#[derive(Default)]
struct Tutorial<'a> {
    script: String,
    steps: Vec<Step<'a>>,
}

struct Step<'a> {
    command: &'a str,
    exit_code: i32,
    shows: Vec<&'a str>,
}

impl<'a> Tutorial<'a> {
    /// Parses a page. The script writes the output and the exit code of each step into `logs`.
    fn parse(page: &'a str, logs: &Path) -> Self {
        let mut tutorial = Self::default();
        let parts: Vec<_> = page.split("```").collect();
        for pair in parts.chunks_exact(2) {
            let prose = pair[0].trim_end();
            let (language, block) = pair[1].split_once('\n').expect("a block has lines");
            for text in prose.lines().filter_map(|line| line.strip_prefix("<!-- shows: ")?.strip_suffix(" -->")) {
                assert!(block.contains(text), "the quoted output lacks `{text}`");
                tutorial.steps.last_mut().expect("a command comes first").shows.push(text);
            }
            if let Some((_, file)) = prose.strip_suffix("`:").and_then(|rest| rest.rsplit_once(" as `")) {
                let _ = writeln!(tutorial.script, "cat >{file} <<'END'\n{block}END");
            } else if language == "sh" {
                block.lines().for_each(|command| tutorial.add_step(command, logs));
            }
        }
        tutorial
    }

    fn add_step(&mut self, command: &'a str, logs: &Path) {
        let exit_code = command.split_once("# exit code ").map_or(0, |(_, code)| code.parse().expect("a number"));
        let log = logs.join(self.steps.len().to_string()).display().to_string();
        let _ = writeln!(self.script, "{{ {command}\n}} >'{log}.output' 2>&1\necho $? >'{log}.code'");
        self.steps.push(Step { command, exit_code, shows: Vec::new() });
    }
}
