//! The time to process a sweep's results grows linearly with the points: artificial results of 200 and 2,000 points.

use crate::support;

use std::fs;
use std::path::Path;
use std::slice::from_ref;
use std::time::Duration;

use clap::ValueEnum as _;
use quorumbench::analysis::export::{Format, export, wide};
use quorumbench::analysis::report::Report;
use quorumbench::analysis::summary;
use quorumbench::results::{PointResult, StoredRun};
use quorumbench::spec::Spec;
use rustix::time::{ClockId, clock_gettime};
use serde_json::{Value as Json, json};
use support::{run_spec, spec};
use tempfile::TempDir;

/// The largest accepted factor for ten times the points: on a logarithmic scale, less than halfway from linear to quadratic.
const MAX_GROWTH: f64 = 25.0;

/// An artificial run with its temporary folder.
struct MadeUp {
    config: String,
    spec: Spec,
    points: Vec<PointResult>,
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
    let points = lines.iter().map(|line| serde_json::from_value(line.clone()).expect("a result")).collect();
    let folder = tempfile::tempdir().expect("a temporary folder");
    write(folder.path(), &read("manifest.json"), &lines);
    let stored = StoredRun::read(folder.path()).expect("a run");
    MadeUp { config: config.to_owned(), spec, points, stored, _folder: folder }
}

fn write(folder: &Path, manifest: &Json, lines: &[Json]) {
    let lines = lines.iter().map(Json::to_string).collect::<Vec<_>>().join("\n") + "\n";
    fs::write(folder.join("manifest.json"), manifest.to_string()).expect("written");
    fs::write(folder.join("points.jsonl"), lines).expect("written");
}

/// Returns the least CPU time that this thread takes for `work` in a few attempts, which excludes other programs.
fn cpu_time(attempts: usize, work: &dyn Fn()) -> Duration {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("since the thread began");
    let attempt = |_| {
        let begin = now();
        work();
        now().saturating_sub(begin)
    };
    (0..attempts).map(attempt).min().expect("an attempt")
}

/// A step in processing the results of a sweep.
type Step = Box<dyn Fn(&MadeUp)>;

/// Checks that ten times the points take about ten times as long.
fn grows_as_the_points(small: &MadeUp, large: &MadeUp) {
    assert_eq!((small.points.len(), large.points.len()), (200, 2000));
    let mut steps: Vec<(String, Step)> = vec![
        ("config".into(), Box::new(|run| _ = spec(&run.config))),
        ("rows".into(), Box::new(|run| _ = summary::rows(&run.points, &run.spec))),
        ("table".into(), Box::new(|run| _ = summary::table(&summary::rows(&run.points, &run.spec), &run.spec))),
        ("answer".into(), Box::new(|run| _ = summary::verdict(&summary::rows(&run.points, &run.spec), &[]))),
        ("report".into(), Box::new(|run| _ = Report::of(from_ref(&run.stored)).expect("a report").html())),
        ("wide csv".into(), Box::new(|run| _ = wide(from_ref(&run.stored)))),
    ];
    for &format in Format::value_variants() {
        steps.push((format!("{format:?}"), Box::new(move |run| _ = export(from_ref(&run.stored), format))));
    }
    let mut slow = Vec::new();
    for (name, step) in &steps {
        let measure = || (cpu_time(3, &|| step(small)), cpu_time(1, &|| step(large)));
        // The speed of a virtual machine changes from one second to the next, so both sizes are measured again.
        let is_linear = |(few, many): &(Duration, Duration)| *many <= few.mul_f64(MAX_GROWTH);
        let (few, many) = std::iter::repeat_with(measure).take(2).find(is_linear).unwrap_or_else(measure);
        let growth = many.as_secs_f64() / few.as_secs_f64();
        println!("{name}: {few:?} for 200 points, {many:?} for 2,000: {growth:.1} times");
        if growth > MAX_GROWTH {
            slow.push(format!("{name}: {growth:.0} times"));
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
fn ten_times_the_points_of_one_axis_take_ten_times_as_long() {
    let run = |count| {
        made_up(&format!(
            "cluster = {{ protocol = 'raft', transport = 'sim' }}
            load = {{ arrival = 'poisson', rate = [{}] }}",
            rates(count)
        ))
    };
    grows_as_the_points(&run(200), &run(2000));
}

#[test]
#[ignore = "long"]
fn ten_times_the_points_of_several_axes_take_ten_times_as_long() {
    let run = |count| {
        made_up(&format!(
            "cluster = {{ protocol = ['raft', 'zab'], transport = 'sim' }}
            batch = {{ commands = [1, 2, 4, 8, 16], window = [1, 2, 4, 8] }}
            load = {{ arrival = 'poisson', rate = [{}] }}",
            rates(count)
        ))
    };
    grows_as_the_points(&run(5), &run(50));
}
