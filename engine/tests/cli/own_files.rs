//! The program removes or replaces only what it wrote, and leaves nothing behind if it is killed.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use quorumbench_machines::host::scratch;
use quorumbench_testing::wait_until;
use rustix::process::Signal;

use crate::support::desk::{Desk, ENDLESS, end, fails, signal};
use crate::support::edit_manifest;

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'raft', transport = 'sim' }
load = { rate = [1000, 2000] }
run = { warmup = '1ms', duration = '20ms' }
";

/// Returns a desk with a run in the folder `run`.
fn desk_with_run() -> Desk {
    let desk = Desk::new(CONFIG);
    succeeds(&desk, &["run", "x.toml", "--quiet"]);
    fs::rename(desk.only_run("results"), desk.path("run")).expect("moved");
    desk
}

#[track_caller]
fn succeeds(desk: &Desk, arguments: &[&str]) {
    let said = desk.run(arguments);
    assert_eq!(said.code, Some(0), "{said:?}");
}

fn write(desk: &Desk, path: &str, text: &str) {
    fs::create_dir_all(desk.path(path).parent().expect("a folder")).expect("created");
    fs::write(desk.path(path), text).expect("written");
}

fn read(desk: &Desk, path: &str) -> String {
    fs::read_to_string(desk.path(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

#[test]
fn an_output_replaces_neither_an_input_nor_a_file_of_the_user() {
    let desk = desk_with_run();
    write(&desk, "notes", "mine");
    symlink("run/latency.hlog", desk.path("link")).expect("a link");
    fs::hard_link(desk.path("run/points.jsonl"), desk.path("hard")).expect("a link");
    let commands: [&[&str]; 3] = [
        &["report", "run", "--out"],
        &["export", "run", "--format", "hlog", "--out"],
        &["sim", "--seed", "1", "--history"],
    ];
    for path in ["notes", "x.toml", "run/manifest.json", "run/latency.hlog", "link", "hard"] {
        let before = read(&desk, path);
        for command in commands {
            let said = desk.run(&[command, &[path]].concat());
            assert!(said.code > Some(0) && read(&desk, path) == before, "{command:?} {path}: {said:?}");
        }
    }
}

#[test]
fn each_format_replaces_its_earlier_export() {
    let desk = desk_with_run();
    for format in ["hlog", "hgrm", "csv", "json", "benchstat", "bencher", "github-action", "otava", "prometheus"] {
        for _ in 0..2 {
            succeeds(&desk, &["export", "run", "--format", format, "--out", format]);
        }
    }
}

#[test]
fn a_chart_that_the_user_drew_renamed_or_edited_stays() {
    let desk = desk_with_run();
    let draw = ["report", "run", "--svg", "charts", "--all-charts"];
    succeeds(&desk, &draw);
    let chart = read(&desk, "charts/answer-1.svg");
    write(&desk, "charts/latency-2024.svg", "<svg/>");
    write(&desk, "charts/latency-2025.svg", &chart);
    succeeds(&desk, &draw);
    assert_eq!([read(&desk, "charts/latency-2024.svg"), read(&desk, "charts/latency-2025.svg")], ["<svg/>", &chart]);
    for own in ["<svg/>", &chart.replace("</svg>", "<text>mine</text></svg>")] {
        write(&desk, "charts/answer-1.svg", own);
        fails(&desk.run(&draw), 1, &["charts/answer-1.svg"]);
        assert_eq!(read(&desk, "charts/answer-1.svg"), own);
    }
}

#[test]
fn resuming_removes_only_the_leftovers_of_the_run() {
    let desk = desk_with_run();
    let first_point = read(&desk, "run/points.jsonl").split_inclusive('\n').take(1).collect::<String>();
    write(&desk, "run/points.jsonl", &first_point);
    edit_manifest(&desk.path("run"), |manifest| manifest["state"] = "running".into());
    let own = ["run/logs/server.log", "run/logs/run-00000000000000aa/notes", "run/report.html", "run/findings.json"];
    own.iter().chain(&["run/intervals.csv"]).for_each(|path| write(&desk, path, "mine\n1;2\n"));
    let leftover = desk.path("run/logs/run-00000000000000bb");
    scratch::create(&leftover).expect("created");

    fails(&desk.run(&["run", "--resume", "run"]), 1, &["intervals.csv"]);
    assert_eq!(read(&desk, "run/intervals.csv"), "mine\n1;2\n");
    write(&desk, "run/intervals.csv", "");
    succeeds(&desk, &["run", "--resume", "run", "--quiet"]);
    assert!(own.iter().all(|path| read(&desk, path) == "mine\n1;2\n") && !leftover.exists());
}

#[test]
fn a_killed_run_leaves_no_logs() {
    let desk =
        Desk::new("name = 'x'\ncluster.transport = 'mem'\nstorage = { durability = 'page-cache', path = 'wal' }");
    let child =
        desk.command(&[&["run", "x.toml", "--set", "rate=10"], &ENDLESS[..]].concat()).spawn().expect("it starts");
    let folders = || fs::read_dir(desk.path("wal")).into_iter().flatten().flatten();
    wait_until("a replica has a log", || folders().any(|folder| folder.path().join("replica-0").exists()));
    signal(&child, Signal::KILL);
    end(child);
    wait_until("the logs are removed", || folders().next().is_none());
}

#[test]
fn a_check_of_needs_ends_with_the_run_and_so_do_its_children() {
    let desk = Desk::new(
        "name = 'kv'\ndurability = 'none'\nstart = ['true', '{client}']
        needs.x = { check = ['sh', '-c', 'sleep 600 & echo $! >id; wait'], install = 'x' }",
    );
    let child = desk.command(&["run", "--system", "x.toml"]).spawn().expect("it starts");
    wait_until("the check runs", || fs::read_to_string(desk.path("id")).is_ok_and(|id| id.ends_with('\n')));
    signal(&child, Signal::KILL);
    end(child);
    // A process that has ended has no program, even before it is reaped.
    let program = Path::new("/proc").join(read(&desk, "id").trim()).join("exe");
    wait_until("the check has ended", || !program.exists());
}
