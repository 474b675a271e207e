//! Rules of style that the compiler does not check, so that reviewers need not.

use std::process::Command;

use quorumbench_config::spec::question;
use support::desk::PROGRAM;
use support::repository::{code_of, is_rust, root, sources, tracked};

use crate::support;

const MAX_LINES: usize = 600;
/// The files that may contain `unsafe` code, because they call the kernel or the allocator directly.
const KERNEL: [&str; 11] = [
    "engine/machines/src/process/seccomp.rs",
    "engine/machines/src/process/segments.rs",
    "engine/cli/src/run/allocator.rs",
    "engine/tests/systems/described/mock_store.rs",
    "transports/src/quic/receive.rs",
    "transports/src/statistics.rs",
    "transports/src/tun.rs",
    "transports/src/uring/ring.rs",
    "transports/src/uring/ring/file_flight.rs",
    "transports/src/usage.rs",
    "transports/src/helpers.rs",
];

/// Returns `path:line` for every line that satisfies `is_bad`.
fn lines_that(files: &[(String, String)], is_bad: impl Fn(&str) -> bool) -> Vec<String> {
    let numbered =
        files.iter().flat_map(|(path, text)| (1..).zip(text.lines()).map(move |(at, line)| (path, at, line)));
    numbered.filter(|(.., line)| is_bad(line)).map(|(path, at, line)| format!("{path}:{at}: {}", line.trim())).collect()
}

#[test]
fn files_are_short_and_say_what_they_are() {
    for (path, text) in sources() {
        assert!(text.lines().count() <= MAX_LINES, "{path} has more than {MAX_LINES} lines: split it");
        assert!(text.starts_with("//! "), "{path} does not begin with what it is");
    }
}

#[test]
fn unsafe_is_where_the_kernel_is() {
    let others: Vec<_> = sources().into_iter().filter(|(path, _)| !KERNEL.contains(&path.as_str())).collect();
    // Finds the keyword, but not the word in a sentence.
    let forms = ["unsafe {", "unsafe fn", "unsafe impl", "unsafe extern", "unsafe trait", "unsafe("];
    let keyword = |line: &str| forms.iter().any(|form| code_of(line).contains(form));
    assert_eq!(lines_that(&others, keyword), [""; 0]);
}

#[test]
fn nothing_is_left_for_later() {
    let rust: Vec<_> = tracked().into_iter().filter(|(path, _)| is_rust(path)).collect();
    let left = [concat!("todo", "!("), concat!("unimplemented", "!("), concat!("dbg", "!(")];
    assert_eq!(lines_that(&rust, |line| left.iter().any(|word| line.contains(word))), [""; 0]);
}

#[test]
fn no_line_ends_in_space_and_every_file_in_a_line() {
    // Code of other projects is not changed.
    let files: Vec<_> = tracked().into_iter().filter(|(path, _)| !path.contains("/vendor/")).collect();
    assert_eq!(lines_that(&files, |line| line.ends_with([' ', '\t', '\r'])), [""; 0]);
    for (path, text) in &files {
        assert!(text.is_empty() || text.ends_with('\n'), "{path} does not end with its last line");
    }
}

#[test]
fn no_path_leads_to_somebodys_machine() {
    let folders = ["home", "root", "tmp", "work"].map(|name| format!("/{name}/"));
    let absolute = |line: &str| {
        folders.iter().any(|folder| {
            let follows_a_name = |at: usize| line[..at].ends_with(|c: char| c.is_alphanumeric() || "._-}".contains(c));
            line.match_indices(folder.as_str()).any(|(at, _)| !follows_a_name(at))
        })
    };
    assert_eq!(lines_that(&tracked(), absolute), [""; 0]);
}

#[test]
fn every_bundled_config_asks_a_question_first() {
    let configs: Vec<_> = tracked().into_iter().filter(|(path, _)| path.starts_with("bench-configs/")).collect();
    for (path, text) in configs {
        assert!(text.starts_with("# ") && question(&text).is_some_and(|line| line.contains('?')), "{path}");
    }
}

/// Returns the commands in a page's `sh` blocks, without comments.
fn commands(text: &str) -> Vec<String> {
    let mut inside = false;
    let mut commands = Vec::new();
    for line in text.lines() {
        if line.starts_with("```") {
            inside = line == "```sh";
        } else if inside && !line.trim_start().starts_with('#') {
            let command = line.split(" #").next().unwrap_or_default().trim();
            commands.extend((!command.is_empty()).then(|| command.to_owned()));
        }
    }
    commands
}

/// Runs a command as a reader of the page would, without the parts that take long.
fn try_out(command: &str) -> Result<(), String> {
    let words: Vec<&str> = command.split_whitespace().map(|word| word.trim_matches(['"', '\''])).collect();
    match &words[..] {
        ["cargo", "run", "--release", "--", arguments @ ..]
        | ["cargo", "run", "--", arguments @ ..]
        | ["quorumbench", arguments @ ..] => {
            let mut program = Command::new(PROGRAM);
            let few = |at: usize| at > 0 && arguments[at - 1] == "--seeds";
            let arguments: Vec<_> = (0..arguments.len()).map(|at| if few(at) { "2" } else { arguments[at] }).collect();
            program.args(&arguments).current_dir(root());
            if arguments.first() == Some(&"run") {
                program.arg("--dry-run");
            }
            let output = program.output().map_err(|error| error.to_string())?;
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            output.status.success().then_some(()).ok_or(said)
        }
        ["cargo", "bench", "-p", package, "--bench", bench, ..] => {
            let folder = match *package {
                "quorumbench" => "engine",
                "quorumbench-libraries" => "adapters/consensus",
                package => package.trim_start_matches("quorumbench-"),
            };
            let benches = root().join(folder).join("benches");
            let there =
                [format!("{bench}.rs"), format!("{bench}/main.rs")].iter().any(|name| benches.join(name).exists());
            there.then_some(()).ok_or_else(|| format!("{package} has no bench {bench}"))
        }
        ["cargo", "test" | "build" | "clippy" | "fmt" | "doc" | "install", ..] => Ok(()),
        [script, ..] if script.contains('/') => {
            root().join(script).exists().then_some(()).ok_or_else(|| format!("there is no {script}"))
        }
        _ => Err("a command that this test does not know how to try".into()),
    }
}

#[test]
fn the_commands_of_the_pages_work() {
    // Commands in the pages write to this folder, which may not exist yet.
    std::fs::create_dir_all(root().join("target")).expect("a folder for what is made");
    for (path, text) in tracked().iter().filter(|(path, _)| path.ends_with("README.md")) {
        for command in commands(text) {
            if let Err(error) = try_out(&command) {
                panic!("{path}: `{command}`: {error}");
            }
        }
    }
}

#[test]
fn one_file_names_the_warning_of_overload() {
    let is_source = |path: &str| path.starts_with("engine/") && !path.ends_with("tests.rs");
    let names_it = |text: &str| text.split("mod tests {").next().is_some_and(|code| code.contains("\"overloaded"));
    let files: Vec<_> =
        sources().into_iter().filter(|(path, text)| is_source(path) && names_it(text)).map(|(path, _)| path).collect();
    assert_eq!(files, ["engine/harness/src/results/point_warning.rs"]);
}

#[test]
fn each_warning_of_the_harness_comes_from_a_row() {
    let may_create = ["diagnosis/doubts/kind.rs", "diagnosis/warnings.rs", "results/point_warning.rs"];
    let mut files = sources();
    files.retain(|(path, _)| {
        let crates = ["harness", "systems", "gossip", "families"].map(|name| format!("engine/{name}/src/"));
        crates.iter().filter_map(|folder| path.strip_prefix(folder)).any(|path| !may_create.contains(&path))
    });
    assert_eq!(lines_that(&files, |line| line.contains("PointWarning::new")), [""; 0], "use `raised_by` or `warn`");
}

#[test]
fn tests_skip_only_through_the_shared_function() {
    let is_elsewhere = |path: &str| is_rust(path) && !path.starts_with("transports/testing/");
    let files: Vec<_> = tracked().into_iter().filter(|(path, _)| is_elsewhere(path)).collect();
    let words = [concat!("\"skip", "ped"), concat!("\"not ", "tested")];
    assert_eq!(lines_that(&files, |line| words.iter().any(|word| line.contains(word))), [""; 0]);
}

#[test]
fn every_file_of_tests_is_in_a_program() {
    let subjects = root().join("engine/tests").read_dir().expect("tests").map(|entry| entry.expect("readable").path());
    let subjects = subjects.filter(|path| path.join("mod.rs").exists());
    let subjects = subjects.map(|path| format!("tests/{}", path.file_name().expect("a name").display()));
    let others = [
        ("protocols", "tests", "all.rs"),
        ("engine", "tests", "all.rs"),
        ("transports", "tests/conformance", "main.rs"),
        ("protocols", "tests/exhaustive", "main.rs"),
        ("protocols", "tests/commit_search", "main.rs"),
    ];
    let others = others.map(|(package, tests, list)| (package, tests.to_owned(), list));
    for (package, tests, list) in subjects.map(|tests| ("engine", tests, "mod.rs")).chain(others) {
        let folder = root().join(package);
        let read = |name: &str| std::fs::read_to_string(folder.join(name)).expect(name);
        let manifest = read("Cargo.toml");
        let all = read(&format!("{tests}/{list}"));
        for entry in folder.join(&tests).read_dir().expect("tests") {
            let path = entry.expect("readable").path();
            let name = path.file_stem().and_then(|name| name.to_str()).expect("UTF-8");
            let is_listed =
                all.contains(&format!("mod {name};\n")) || manifest.contains(&format!("[[test]]\nname = \"{name}\"\n"));
            assert!(
                is_listed || path.is_dir() || ["mod", "main"].contains(&name),
                "{package}/{tests}/{list} has no `mod {name};`"
            );
        }
    }
}
