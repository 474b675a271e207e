//! Tests exports with the tools they are made for. `scripts/consumers.sh` installs them first: `HdrHistogram`'s reader,
//! Prometheus' parser, Apache Otava, pandas, a validator of JSON Schemas, and `promtool`.

use std::path::Path;
use std::process::Command;

use support::desk::Desk;
use support::{edit_manifest, edit_points};

use crate::support;

const CONFIG: &str = "name = 'consumed'
[cluster]
protocol = ['raft', 'echo']
transport = 'sim'
[load]
arrival = 'poisson'
rate = 5000
[run]
warmup = '50ms'
duration = '200ms'
repetitions = 2
";

#[test]
#[ignore = "needs Python's packages: scripts/consumers.sh gets them"]
fn the_tools_themselves_understand_what_is_exported() {
    let desk = Desk::new(CONFIG);
    let done = |arguments: &[&str]| {
        let said = desk.run(arguments);
        assert_eq!(said.code, Some(0), "{arguments:?}: {said:?}");
        said.out
    };
    done(&["run", "x.toml", "--quiet"]);
    let run = desk.only_run("results");
    let path = run.display().to_string();
    let formats = [
        ("hlog", "run.hlog"),
        ("csv", "run.csv"),
        ("prometheus", "metrics.prom"),
        ("bencher", "bencher.json"),
        ("hgrm", "percentiles"),
        ("github-action", "charts"),
    ];
    for (format, name) in formats {
        done(&["export", &path, "--format", format, "--out", run.join(name).to_str().expect("text")]);
    }
    done(&["export", &path, "--format", "csv", "--wide", "--out", run.join("wide.csv").to_str().expect("text")]);
    // Twelve nights of one experiment, slower from the seventh on.
    let nights = (0..12).map(|night| {
        let (seed, out) = (format!("seed={night}"), format!("night-{night}"));
        done(&["run", "x.toml", "--quiet", "--out", &out, "--set", &seed, "--set", "network.delay=100us"]);
        let run = desk.only_run(&out);
        date(&run, night);
        if night >= 6 {
            slow_down(&run);
        }
        run.display().to_string()
    });
    let nights: Vec<String> = nights.collect();
    let history = run.join("history.csv").display().to_string();
    let arguments = ["export", "--format", "otava", "--out", &history].into_iter();
    done(&arguments.chain(nights.iter().map(String::as_str)).collect::<Vec<_>>());
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/consumers.py");
    let said = Command::new("python3").arg(script).arg(&run).output().expect("Python");
    assert!(said.status.success(), "{}", String::from_utf8_lossy(&said.stderr));
}

/// Gives a run its own date and commit.
fn date(run: &Path, night: usize) {
    edit_manifest(run, |manifest| {
        manifest["started"] = format!("2026-11-{:02}T03:00:00Z", night + 1).into();
        manifest["host"]["build"]["commit"] = format!("c{night}").into();
    });
}

/// Increases a run's medians by half.
fn slow_down(run: &Path) {
    edit_points(run, |_, line| {
        let p50 = line["response_ns"]["p50"].as_u64().expect("a median");
        line["response_ns"]["p50"] = (p50 * 3 / 2).into();
    });
}
