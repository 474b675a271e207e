//! The work to process a sweep's results grows linearly with the points: artificial results of 40 and 400 points.
//!
//! Each test runs itself under Callgrind, whose count of instructions does not depend on the machine's speed.

use std::hint::black_box;
use std::path::Path;
use std::process::Command;
use std::slice::from_ref;
use std::{env, fs};

use clap::ValueEnum as _;
use quorumbench_analysis::answer::Answer;
use quorumbench_analysis::export::{Format, export, wide};
use quorumbench_analysis::report::Report;
use quorumbench_analysis::summary::Summary;
use quorumbench_harness::results::StoredRun;
use quorumbench_testing::or_skip;
use serde_json::{Value as Json, json};
use support::{run_spec, spec};
use tempfile::TempDir;

use crate::support;

/// The largest accepted factor for ten times the points. Sorting them takes 16 times as long.
const MAX_GROWTH: f64 = 16.0;
/// Set in the process that runs under Callgrind.
const COUNTING: &str = "QUORUMBENCH_TEST_IS_COUNTED";

/// An artificial run with its temporary folder.
struct MadeUp {
    config: String,
    stored: StoredRun,
    _folder: TempDir,
}

/// Returns a run with the coordinates of `config`, whose points all have the figures of a single measured one.
fn made_up(config: &str) -> MadeUp {
    let one = run_spec(&spec(
        "cluster = { protocol = 'raft', transport = 'sim' }
        load = { arrival = 'poisson', rate = 200 }
        run = { warmup = '10ms', duration = '100ms' }",
    ));
    let read = |name: &str| -> Json {
        let text = fs::read_to_string(one.finished.dir.join(name)).expect("a file of the run");
        serde_json::from_str(&text).expect("one document")
    };
    let spec = spec(config);
    let line = read("points.jsonl");
    let lines: Vec<Json> = (0..)
        .zip(spec.points())
        .map(|(number, point)| {
            let mut line = line.clone();
            line["axes"] = Json::Object(point.axes());
            line["leaders"] = json!({"start": [number % 3], "end": [number % 3]});
            line
        })
        .collect();
    let folder = tempfile::tempdir().expect("a temporary folder");
    write(folder.path(), &read("manifest.json"), &lines);
    let stored = StoredRun::read(folder.path()).expect("a run");
    MadeUp { config: config.to_owned(), stored, _folder: folder }
}

fn write(folder: &Path, manifest: &Json, lines: &[Json]) {
    let lines = lines.iter().map(Json::to_string).collect::<Vec<_>>().join("\n") + "\n";
    fs::write(folder.join("manifest.json"), manifest.to_string()).expect("written");
    fs::write(folder.join("points.jsonl"), lines).expect("written");
}

/// Runs the step whose instructions are counted. Callgrind finds this function by its name.
#[inline(never)]
fn counted_step(step: &Step, run: &MadeUp) {
    black_box(step)(run);
    // Keeps the call from becoming a jump, which would leave this function early.
    black_box(());
}

/// A step in processing the results of a sweep.
type Step = Box<dyn Fn(&MadeUp)>;

fn steps() -> Vec<(String, Step)> {
    let mut steps: Vec<(String, Step)> = vec![
        ("config".into(), Box::new(|run| _ = spec(&run.config))),
        ("table".into(), Box::new(|run| _ = Summary::of(&run.stored, &[], usize::MAX).expect("tables"))),
        ("answer".into(), Box::new(|run| _ = Answer::of(&run.stored, None).expect("an answer").texts())),
        ("report".into(), Box::new(|run| _ = Report::of(from_ref(&run.stored)).expect("a report").html())),
        ("wide csv".into(), Box::new(|run| _ = wide(from_ref(&run.stored)))),
    ];
    for &format in Format::value_variants() {
        steps.push((format!("{format:?}"), Box::new(move |run| _ = export(from_ref(&run.stored), format))));
    }
    steps
}

/// Checks that ten times the points take about ten times the instructions. `test` is the name of the caller.
fn grows_as_the_points(test: &str, config: impl Fn(usize) -> String) {
    if env::var_os(COUNTING).is_some() {
        let runs = [40, 400].map(|points| made_up(&config(points)));
        assert_eq!(runs.each_ref().map(|run| run.stored.points.len()), [40, 400]);
        return steps().iter().for_each(|(_, step)| runs.iter().for_each(|run| counted_step(step, run)));
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut command = Command::new("valgrind");
    command.args(["--tool=callgrind", "--callgrind-out-file=counts", "--collect-atstart=no"]);
    command
        .args(["--toggle-collect", "--dump-after"].map(|option| format!("{option}={}::counted_step", module_path!())));
    command.arg(env::current_exe().expect("this test")).args([
        "--exact",
        &format!("analysis::growth::{test}"),
        "--ignored",
    ]);
    let Some(output) = or_skip("valgrind", command.env(COUNTING, "1").current_dir(&folder).output()) else { return };
    assert!(output.status.success(), "{}", support::desk::all_text(&output));
    let instructions = |dump: usize| -> f64 {
        let text = fs::read_to_string(folder.path().join(format!("counts.{dump}"))).expect("a dump after each step");
        text.lines().find_map(|line| line.strip_prefix("totals: ")?.parse().ok()).expect("a total")
    };
    let mut slow = Vec::new();
    for (index, (name, _)) in steps().iter().enumerate() {
        let [few, many] = [1, 2].map(|dump| instructions(2 * index + dump));
        println!("{name}: {few} instructions for 40 points, {many} for 400: {:.1} times", many / few);
        assert!(few > 0.0, "{name}: nothing was counted");
        if many > MAX_GROWTH * few {
            slow.push(format!("{name}: {:.0} times", many / few));
        }
    }
    assert!(slow.is_empty(), "ten times the points take {}", slow.join(", "));
}

/// Returns a list of `count` different rates for a config.
fn rates(count: usize) -> String {
    (1..=count).map(|step| (step * 10).to_string()).collect::<Vec<_>>().join(", ")
}

#[test]
#[ignore = "long"]
fn ten_times_the_points_of_one_axis_take_ten_times_the_work() {
    grows_as_the_points("ten_times_the_points_of_one_axis_take_ten_times_the_work", |points| {
        format!(
            "cluster = {{ protocol = 'raft', transport = 'sim' }}
            load = {{ arrival = 'poisson', rate = [{}] }}",
            rates(points)
        )
    });
}

#[test]
#[ignore = "long"]
fn ten_times_the_points_of_several_axes_take_ten_times_the_work() {
    grows_as_the_points("ten_times_the_points_of_several_axes_take_ten_times_the_work", |points| {
        format!(
            "cluster = {{ protocol = ['raft', 'zab'], transport = 'sim' }}
            batch = {{ commands = [1, 2], window = [1, 2] }}
            load = {{ arrival = 'poisson', rate = [{}] }}",
            rates(points / 8)
        )
    });
}
