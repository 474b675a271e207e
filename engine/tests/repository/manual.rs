//! Runs the examples of `README.md` and `docs/` as a reader would, and fails if a quoted output or a chart is stale.
//!
//! `UPDATE=1` rewrites them instead, and `PAGES="curves faults"` selects pages by their names without `.md`:
//!
//! ```sh
//! UPDATE=1 PAGES=curves cargo test --workspace --profile optimised --test all manual:: -- --include-ignored
//! ```
//!
//! Each page is followed from the top, in an empty folder. A `toml` block that begins with `name = "x"` is saved as `x.toml`.
//! An `sh` block runs only if a marker needs it, and then once. Each of its lines is a command, which must end with exit code 0
//! unless it has a comment such as `# exit code 4`. A marker is an HTML comment on a line of its own:
//!
//! | marker | effect |
//! |---|---|
//! | `<!-- output -->` | The next block is the standard output of the last command of the preceding `sh` block. |
//! | `<!-- output: answer -->` | The same, but only the answer, which is all that follows the plot. |
//! | `<!-- output: table -->` | The same, but only the first paragraph with a table. |
//! | `<!-- output: from "A" before "B" -->` | From the first line that begins with A, up to the next that begins with B. |
//! | `<!-- chart: latency-1-1 -->` | The next image, which lies in `docs/charts/`, is this chart of that command's report. |
//! | `<!-- chart: NAME of RUN… -->` | The same, from `quorumbench report RUN…`. |
//! | `<!-- run -->` | Runs the preceding `sh` block, because later commands need its results. |
//! | `<!-- run: COMMAND -->` | Runs a command that the page shows in no block. It then counts as the preceding `sh` block. |
//!
//! `from` and `before` ignore indentation. Each can stand alone, or follow `answer` or `table`. An unknown chart's name fails
//! with a list of the charts.
//!
//! Examples must be simulated, so that they print the same everywhere, and should take a few seconds. The lines that name a run's
//! folder and report are left out, and the start time in any other folder's name becomes `TIME`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use tempfile::TempDir;

use crate::support::desk::path_with_program;

#[test]
#[ignore = "long"]
fn the_outputs_and_charts_of_the_pages_are_current() {
    let selection = env::var("PAGES").unwrap_or_default();
    let names: Vec<_> = selection.split_whitespace().collect();
    let mut pages = pages();
    for name in &names {
        assert!(pages.iter().any(|page| stem(page) == *name), "there is no page `{name}`");
    }
    pages.retain(|page| names.is_empty() || names.contains(&stem(page)));

    let mut stale = Vec::new();
    for (path, current) in pages.iter().flat_map(|page| follow(page)) {
        let stored = fs::read_to_string(&path).unwrap_or_default();
        if stored == current {
            continue;
        }
        if env::var_os("UPDATE").is_some() {
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder for charts");
            fs::write(&path, current).expect("a writable file");
        } else {
            let (old, new) = stored.lines().zip(current.lines()).find(|(old, new)| old != new).unwrap_or_default();
            stale.push(format!("{}\n  - {old:.200}\n  + {new:.200}", path.display()));
        }
    }
    assert!(stale.is_empty(), "these files are stale; UPDATE=1 with this test rewrites them:\n{}", stale.join("\n"));
}

#[test]
fn every_chart_is_shown_on_a_page() {
    let manual: String = pages().iter().map(|page| fs::read_to_string(page).expect("a page")).collect();
    for chart in files_in(&root().join("docs/charts")) {
        assert!(manual.contains(&format!("charts/{}.svg)", stem(&chart))), "no page shows {}", chart.display());
    }
}

/// Runs the examples of a page, and returns what the page and its charts should contain.
fn follow(page: &Path) -> Vec<(PathBuf, String)> {
    println!("following {}", page.display());
    let text = fs::read_to_string(page).expect("a page");
    let mut shell = Shell::new();
    let mut files = Vec::new();
    let mut rewritten = Vec::new();
    let mut quote = None;
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        rewritten.push(line.to_owned());
        if let Some(language) = line.strip_prefix("```") {
            let block: Vec<_> = lines.by_ref().take_while(|line| *line != "```").map(str::to_owned).collect();
            match language {
                "toml" => shell.save_config(&block),
                "sh" => shell.pending.clone_from(&block),
                _ => {}
            }
            rewritten.extend(quote.take().unwrap_or(block));
            rewritten.push("```".to_owned());
        } else if let Some(marker) = line.strip_prefix("<!-- ").and_then(|rest| rest.strip_suffix(" -->")) {
            let next = lines.clone().find(|line| !line.is_empty()).unwrap_or_default();
            match marker.split_once(": ").unwrap_or((marker, "")) {
                ("output", part) => {
                    assert!(next.starts_with("```"), "no block follows `{line}`");
                    shell.run_pending();
                    quote = Some(excerpt(&shell.output, part));
                }
                ("chart", chart) => {
                    let image = next.strip_suffix(')').and_then(|image| image.rsplit_once("charts/"));
                    let (_, file) = image.unwrap_or_else(|| panic!("no image in docs/charts follows `{line}`"));
                    shell.run_pending();
                    files.push((root().join("docs/charts").join(file), shell.draw(chart)));
                }
                ("run", "") => shell.run_pending(),
                ("run", command) => {
                    shell.pending = vec![command.to_owned()];
                    shell.run_pending();
                }
                // Other tests and scripts have markers of their own.
                _ => {}
            }
        }
    }
    files.push((page.to_owned(), rewritten.join("\n") + "\n"));
    files
}

/// The shell in which the commands of one page run.
struct Shell {
    folder: TempDir,
    /// The commands of the latest `sh` block, until they have run.
    pending: Vec<String>,
    /// The standard output of the latest command.
    output: String,
}

impl Shell {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().expect("a temporary folder"), pending: Vec::new(), output: String::new() }
    }

    fn run_pending(&mut self) {
        for command in std::mem::take(&mut self.pending) {
            self.output = self.run(&command);
        }
    }

    /// Saves a block under its `name`. A block without one is a fragment of a config, and is ignored.
    fn save_config(&self, block: &[String]) {
        let first = block.iter().find(|line| !line.starts_with('#'));
        if let Some((name, _)) = first.and_then(|line| line.strip_prefix("name = \"")?.split_once('"')) {
            fs::write(self.folder.path().join(format!("{name}.toml")), block.join("\n") + "\n").expect("written");
        }
    }

    /// Returns the SVG of a chart, given as `NAME` or `NAME of RUN…`.
    fn draw(&self, chart: &str) -> String {
        let latest = self.output.lines().find_map(|line| line.strip_prefix("Report: ")?.split("/report.html").next());
        let (name, runs) = chart.split_once(" of ").unwrap_or((chart, latest.unwrap_or_default()));
        self.run(&format!("quorumbench report {runs} --out drawn.html --svg drawn --all-charts"));
        let charts = files_in(&self.folder.path().join("drawn"));
        let Some(path) = charts.iter().find(|path| stem(path) == name) else {
            panic!("there is no chart `{name}` among {:?}", charts.iter().map(|path| stem(path)).collect::<Vec<_>>());
        };
        let file = fs::read_to_string(path).expect("a chart");
        let (svg, _signature) = file.trim_end().rsplit_once('\n').expect("several lines");
        mask_times(svg) + "\n"
    }

    /// Runs a command, checks its exit code, and returns its standard output.
    fn run(&self, command: &str) -> String {
        let expected: i32 = command.split_once("# exit code ").map_or(0, |(_, code)| code.parse().expect("a number"));
        let mut shell = Command::new("sh");
        shell.args(["-c", command]).current_dir(&self.folder);
        shell.env_clear().env("PATH", path_with_program()).env("COLUMNS", "80").env("LANG", "C.UTF-8");
        // Other tests run beside this one.
        shell.env("QUORUMBENCH_IGNORE_BUSY", "1");
        let ended = shell.output().expect("a shell");
        let output = String::from_utf8(ended.stdout).expect("UTF-8");
        let errors = String::from_utf8_lossy(&ended.stderr);
        assert_eq!(ended.status.code(), Some(expected), "`{command}`:\n{output}{errors}");
        output
    }
}

/// Returns the lines of `output` that a marker selects with `part`, such as `answer before "Basis"`.
fn excerpt(output: &str, part: &str) -> Vec<String> {
    let after_plot = |(_, rest)| str::split_once(rest, "\n\n").map_or(rest, |(_, answer)| answer);
    let text = match part.split(' ').next().unwrap_or_default() {
        "answer" => Some(output.rsplit_once('└').map_or(output, after_plot)),
        "table" => output.split("\n\n").find(|text| text.contains("\n───")),
        "" | "from" | "before" => Some(output),
        word => panic!("`{word}` selects no part of an output"),
    };
    let text = text.unwrap_or_else(|| panic!("there is no {part} in:\n{output}"));
    let mut lines: Vec<_> = text.lines().map(str::trim_end).collect();
    if let Some(start) = find_bound(&lines, part, "from") {
        lines.drain(..start);
    }
    if let Some(end) = find_bound(&lines, part, "before") {
        lines.truncate(end);
    }
    lines.retain(|line| !line.starts_with("Results: ") && !line.starts_with("Report: "));
    let quote: Vec<_> = lines.join("\n").trim_matches('\n').lines().map(mask_times).collect();
    assert!(!quote.is_empty(), "`{part}` selects nothing of:\n{output}");
    quote
}

/// Returns the index of the line that `part` names after `keyword`, or `None` if it lacks the keyword.
fn find_bound(lines: &[&str], part: &str, keyword: &str) -> Option<usize> {
    let (start, _) = part.split_once(&format!("{keyword} \""))?.1.split_once('"').expect("a closing quote");
    let index = lines.iter().position(|line| line.trim_start().starts_with(start.trim_start()));
    assert!(index.is_some(), "no line begins with `{start}`:\n{}", lines.join("\n"));
    index
}

/// Replaces each start time of a run, such as `20261120T101500Z`, by `TIME`.
fn mask_times(text: &str) -> String {
    const SHAPE: &str = "00000000T000000Z";
    let mut masked = text.to_owned();
    while let Some(at) = masked.replace(|c: char| c.is_ascii_digit(), "0").find(SHAPE) {
        masked.replace_range(at..at + SHAPE.len(), "TIME");
    }
    masked
}

fn pages() -> Vec<PathBuf> {
    let entries = files_in(&root().join("docs")).into_iter();
    let mut pages: Vec<_> = entries.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect();
    pages.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    pages.push(root().join("README.md"));
    pages
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<_> = folder.read_dir().expect("a folder").map(|entry| entry.expect("readable").path()).collect();
    files.sort();
    files
}

fn stem(path: &Path) -> &str {
    path.file_stem().and_then(|stem| stem.to_str()).expect("a name in UTF-8")
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace")
}
