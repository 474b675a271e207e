//! No check is lost: `.ci/run` or `.ci/nightly` selects each test, and a workflow runs each of them.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use serde_json::Value as Json;

use crate::support::desk::Said;
use crate::support::repository::{is_rust, root, tracked};

/// The tests that one call of `cargo test` selects.
#[derive(Debug, Default)]
struct Selection {
    /// Options that choose programs, such as `--lib`, and patterns of `--test`; empty for all programs.
    programs: Vec<String>,
    features: BTreeSet<String>,
    includes_ignored: bool,
    /// Parts of names, of which a test needs one; empty for all tests.
    filters: Vec<String>,
    skips: Vec<String>,
}

impl Selection {
    /// Parses a command; `None` unless it is `cargo test` over the workspace.
    fn of(command: &str) -> Option<Self> {
        let arguments = command.strip_prefix("cargo test --workspace")?;
        let mut words = arguments.split_whitespace().map(str::to_owned);
        let mut selection = Self::default();
        while let Some(word) = words.next() {
            match word.as_str() {
                "--" | "--locked" | "--no-fail-fast" => {}
                "--profile" => _ = words.next(),
                "--lib" | "--bins" => selection.programs.push(word),
                "--test" => selection.programs.extend(words.next()),
                "--features" => selection.features.extend(words.next()?.split(',').map(str::to_owned)),
                "--include-ignored" => selection.includes_ignored = true,
                "--skip" => selection.skips.extend(words.next()),
                _ if word.starts_with("--test-threads=") => {}
                _ if word.starts_with('-') => panic!("this test does not know `{word}`: {command}"),
                _ => selection.filters.push(word),
            }
        }
        Some(selection)
    }

    /// Returns whether it builds a program with all of its tests, and may run the ignored ones.
    fn reaches(&self, program: &Program) -> bool {
        let is_chosen = self.programs.is_empty() || self.programs.iter().any(|each| program.options.contains(each));
        is_chosen && self.includes_ignored && self.features.is_superset(&program.features)
    }
}

/// A target of the workspace that may have tests.
#[derive(Debug)]
struct Program {
    /// Options and patterns that choose it.
    options: Vec<String>,
    /// Features that it requires, or that tests in its package may depend on.
    features: BTreeSet<String>,
}

fn output_of(program: &str, arguments: &[&str]) -> String {
    let said = Said::from(Command::new(program).args(arguments).current_dir(root()).output().expect(program));
    assert_eq!(said.code, Some(0), "{said:?}");
    said.out
}

/// Returns the checks of both scripts, one on each line.
fn checks() -> String {
    [".ci/run", ".ci/nightly"].map(|script| output_of("bash", &[script, "--list"])).concat()
}

fn programs() -> Vec<Program> {
    let metadata = output_of(env!("CARGO"), &["metadata", "--no-deps", "--offline", "--format-version=1"]);
    let metadata: Json = serde_json::from_str(&metadata).expect("JSON");
    let sources: Vec<_> = tracked().into_iter().filter(|(path, _)| is_rust(path)).collect();
    let mut programs = Vec::new();
    for package in metadata["packages"].as_array().expect("packages") {
        let package_name = package["name"].as_str().expect("a name");
        let manifest = package["manifest_path"].as_str().expect("a path");
        let is_own = |path: &str| root().join(path).starts_with(manifest.trim_end_matches("Cargo.toml"));
        let is_tested = |feature: &&str| {
            let condition = format!("#[cfg(feature = \"{feature}\")]");
            sources.iter().any(|(path, text)| is_own(path) && text.contains(&condition))
        };
        let features = package["features"].as_object().expect("features").keys().map(String::as_str);
        let features: Vec<_> = features.filter(is_tested).collect();
        for target in package["targets"].as_array().expect("targets").iter().filter(|target| target["test"] == true) {
            let options = match target["kind"][0].as_str() {
                Some("test") => vec!["*", target["name"].as_str().expect("a name")],
                Some("bin") => vec!["--bins"],
                _ => vec!["--lib"],
            };
            let required = target["required-features"].as_array().into_iter().flatten().filter_map(Json::as_str);
            let features = required.chain(features.iter().copied()).map(|feature| format!("{package_name}/{feature}"));
            programs.push(Program {
                options: options.into_iter().map(str::to_owned).collect(),
                features: features.collect(),
            });
        }
    }
    programs
}

/// Returns whether one call runs all tests of a program but those that it skips, and others run these.
fn runs_all_of(program: &Program, selections: &[Selection]) -> bool {
    let reaching: Vec<_> = selections.iter().filter(|selection| selection.reaches(program)).collect();
    let is_run_by = |name: &String, other: &Selection| other.filters.contains(name);
    let is_run_whole = |name: &String| reaching.iter().any(|other| is_run_by(name, other) && other.skips.is_empty());
    // A half of the long tests leaves some of its own to the night.
    let is_run_elsewhere =
        |name: &String| reaching.iter().any(|other| is_run_by(name, other) && other.skips.iter().all(is_run_whole));
    reaching.iter().any(|selection| selection.filters.is_empty() && selection.skips.iter().all(is_run_elsewhere))
}

/// Returns the parts of a script, which are both its functions and its list.
fn parts_of(script: &str) -> Vec<String> {
    let script = read(script);
    let parts: Vec<_> = script.lines().filter_map(|line| line.strip_prefix("part_")?.strip_suffix("() {")).collect();
    assert!(script.contains(&format!("\nparts=({})\n", parts.join(" "))), "{parts:?}");
    parts.into_iter().map(str::to_owned).collect()
}

/// Returns the checks of `.ci/run` as the workflow runs them, with one call for each part.
fn checks_of_jobs() -> String {
    parts_of(".ci/run").iter().map(|part| output_of("bash", &[".ci/run", "--list", part])).collect()
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect(path)
}

#[test]
fn each_test_is_selected_by_one_of_the_two_scripts() {
    let programs = programs();
    assert!(programs.len() > 10, "{programs:?}");
    for checks in [checks(), checks_of_jobs() + &output_of("bash", &[".ci/nightly", "--list"])] {
        let selections: Vec<_> = checks.lines().filter_map(Selection::of).collect();
        for program in &programs {
            assert!(runs_all_of(program, &selections), "not all tests of {program:?} are run by:\n{checks}");
        }
    }
}

#[test]
fn the_jobs_together_have_the_checks_of_the_whole_gate() {
    let whole = output_of("bash", &[".ci/run", "--list"]);
    let jobs = checks_of_jobs();
    let long_tests = whole.lines().find(|check| check.contains(" --skip ")).expect("long tests");
    let halves: Vec<_> = jobs.lines().filter_map(|check| check.strip_prefix(long_tests)).collect();
    let [names, skips] = halves[..] else { panic!("two halves: {halves:?}") };
    assert_eq!(skips, names.replace(' ', " --skip "), "one half skips exactly the other");
    let others = |checks: &str| -> BTreeSet<String> {
        checks.lines().filter(|check| !check.starts_with(long_tests)).map(str::to_owned).collect()
    };
    assert_eq!(others(&jobs), others(&whole));
}

#[test]
fn the_gate_simulates_a_fixed_number_of_fixed_seeds() {
    let checks = output_of("bash", &[".ci/run", "--list"]);
    let simulations: Vec<_> = checks.lines().filter(|check| check.contains(" sim ")).collect();
    assert!(!simulations.is_empty());
    for check in simulations {
        assert!(check.contains(" --seed 1 --seeds ") && !check.contains("--seconds"), "{check}");
    }
    assert!(!checks.contains("QUORUMBENCH_LAWS"), "{checks}");
}

#[test]
fn a_test_that_both_scripts_leave_out_is_noticed() {
    let program = Program { options: vec!["*".into()], features: BTreeSet::from(["p/f".into()]) };
    let runs_all = |commands: &[&str]| {
        let of = |command| Selection::of(&format!("cargo test --workspace {command}")).expect("a selection");
        runs_all_of(&program, &commands.iter().map(of).collect::<Vec<_>>())
    };
    let most = "--features p/f --test * -- --include-ignored --skip slow";
    assert!(runs_all(&[most, "--features p/f -- --include-ignored slow"]));
    for rest in
        ["--features p/f -- slow", "-- --include-ignored slow", "--features p/f --lib -- --include-ignored slow"]
    {
        assert!(!runs_all(&[most, rest]), "{rest}");
    }
    let half = "--features p/f -- --include-ignored --skip slowest slow";
    assert!(runs_all(&[most, half, "--features p/f -- --include-ignored slowest"]));
    assert!(!runs_all(&[most, half]));
}

/// The README's command also runs the examples in comments, and the tests that exist only without a feature.
#[test]
fn the_gate_runs_the_readmes_command() {
    assert!(fs::read_to_string(root().join("README.md")).expect("a README").contains("\ncargo test --workspace\n"));
    let checks = output_of("bash", &[".ci/run", "--list"]);
    assert!(checks.lines().any(|check| check == "cargo test --workspace --locked --no-fail-fast"), "{checks}");
}

#[test]
fn each_name_that_the_scripts_select_by_is_that_of_a_test_or_a_module() {
    let sources: String = tracked().into_iter().filter(|(path, _)| is_rust(path)).map(|(_, text)| text).collect();
    for name in (checks() + &checks_of_jobs()).lines().filter_map(Selection::of).flat_map(|selection| selection.filters)
    {
        let last = name.trim_end_matches(':').rsplit(':').next().expect("a name");
        assert!(
            sources.is_empty()
                || [format!("fn {last}("), format!("mod {last};")].iter().any(|item| sources.contains(item)),
            "{name}"
        );
    }
}

#[test]
fn each_fuzzer_and_each_script_that_checks_something_has_its_place() {
    let checks = checks();
    let fuzzers = fs::read_dir(root().join("fuzz/fuzz_targets")).expect("fuzzers");
    let fuzzers = fuzzers.map(|file| file.expect("readable").file_name().to_string_lossy().replace(".rs", " --"));
    let scripts = [
        ".ci/lint\n",
        "scripts/witness.sh\n",
        "scripts/measurements/growth.py ",
        "scripts/crash-loop.sh ",
        ".ci/stalls ",
    ];
    for part in fuzzers.chain(scripts.map(str::to_owned)) {
        assert!(checks.contains(&part), "no {part:?} in {checks}");
    }
}

#[test]
fn a_workflow_runs_every_part_of_each_script() {
    for (script, workflow, trigger) in [(".ci/run", "ci", "pull_request:"), (".ci/nightly", "nightly", "schedule:")] {
        let workflow = read(&format!(".github/workflows/{workflow}.yml"));
        let matrix = format!("part: [{}]\n", parts_of(script).join(", "));
        for expected in [trigger, &matrix, &format!("{script} \"$PART\"\n")] {
            assert!(workflow.contains(expected), "no {expected:?} in {workflow}");
        }
    }
}
