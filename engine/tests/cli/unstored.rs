//! A result that cannot be stored is still printed. A limit on the size of files stands in for a full disk.

use serde_json::Value as Json;

use crate::support::desk::{Desk, Said, whole};
use crate::support::{manifest, points_on_disk};

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'raft', transport = 'sim' }
load = { rate = 1000 }
run = { warmup = '1ms', duration = '20ms' }
";

/// Runs the program with files of at most so many KiB, which it must exceed.
fn out_of_room(desk: &Desk, kib: &str, arguments: &[&str]) -> Said {
    let mut command = desk.limited("-f", kib, arguments);
    let said = Said::from(command.env("QUORUMBENCH_IGNORE_BUSY", "1").output().expect("the program can be run"));
    assert!(said.code == Some(1) && said.err.contains("File too large"), "{said:?}");
    said
}

fn count(list: &Json) -> usize {
    list.as_array().expect("a list").len()
}

#[test]
fn run_prints_the_point_that_it_cannot_store() {
    let desk = Desk::new(CONFIG);
    let said = out_of_room(&desk, "24", &["run", "x.toml", "--set", "repetitions=20", "--quiet", "--json"]);
    assert_eq!(count(&whole(&said.out)["points"]), points_on_disk(&desk.only_run("results")).len() + 1);
}

#[test]
fn measure_prints_the_comparison_that_it_cannot_store() {
    let desk = Desk::new("");
    for (name, latency) in [("old", 1000), ("new", 2000)] {
        desk.script(name, &format!(r#"echo '{{"window_ns": 1e9, "response_ns": [{latency}]}}'"#));
    }
    let arguments = ["measure", "--quiet", "--metric", "p50", "--base", "./old", "./new"];
    let said = out_of_room(&desk, "4", &arguments);
    assert!(said.out.lines().any(|line| line.contains("p50") && line.contains("worse")), "{said:?}");
    assert_eq!(manifest(&desk.only_run("results").join("new"))["state"], "failed");
}

#[test]
fn tune_prints_the_step_that_it_cannot_store() {
    let desk = Desk::new(&format!("tune = ['batch.commands']\n{CONFIG}"));
    let said = out_of_room(&desk, "24", &["tune", "x.toml", "--goal", "min-p99", "--quiet", "--json"]);
    assert_eq!(count(&whole(&said.out)["steps"]), desk.stored("steps.jsonl").matches('\n').count() + 1);
}
