//! Files that are too large, or may not be read, are named at once.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt as _, chown, symlink};
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use rustix::process::getuid;
use support::desk::{Desk, Said, fails};
use support::{edit_manifest, edit_points};

use crate::support;

const CONFIG: &str =
    "name = 'x'\ncluster = { protocol = 'echo', transport = 'sim' }\nrun = { warmup = '1ms', duration = '10ms' }\n";
const NOBODY: u32 = 65534;

/// Returns a desk with a run in the folder `run`.
fn desk_with_run() -> Desk {
    let desk = Desk::new(CONFIG);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet"]).code, Some(0));
    fs::rename(desk.only_run("results"), desk.path("run")).expect("moved");
    desk
}

fn copy_run(desk: &Desk, to: &str) {
    fs::create_dir_all(desk.path(to)).expect("a folder");
    for file in fs::read_dir(desk.path("run")).expect("a run").map(|file| file.expect("a file")) {
        fs::copy(file.path(), desk.path(to).join(file.file_name())).expect("copied");
    }
}

/// Replaces a file by a terabyte of zeros, which takes no room on the disk and fits in no memory.
fn inflate(path: &Path) {
    File::create(path).and_then(|file| file.set_len(1 << 40)).expect("a sparse file");
}

/// Runs the program as a user whom permissions apply to.
fn unprivileged(desk: &Desk, arguments: &[&str]) -> Said {
    let mut command = desk.limited("-c", "0", arguments);
    if getuid().is_root() {
        chown(&desk.folder, Some(NOBODY), Some(NOBODY)).expect("root may");
        command.uid(NOBODY).gid(NOBODY);
    }
    command.output().expect("the program can be run").into()
}

fn set_mode(desk: &Desk, path: &str, mode: u32) {
    fs::set_permissions(desk.path(path), Permissions::from_mode(mode)).expect("it is ours");
}

#[test]
fn a_config_beyond_its_limit_is_refused() {
    let desk = Desk::new(CONFIG);
    inflate(&desk.path("huge.toml"));
    symlink("/dev/zero", desk.path("endless.toml")).expect("a link");
    for name in ["huge.toml", "endless.toml"] {
        fails(&desk.run(&["run", name]), 2, &[name, "16 MiB"]);
        fails(&desk.run(&["run", "x.toml", "--hosts", name]), 2, &[name, "16 MiB"]);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_stored_file_beyond_its_limit_is_named_and_left_as_it_is() {
    let desk = desk_with_run();
    edit_manifest(&desk.path("run"), |manifest| manifest["state"] = "interrupted".into());
    for file in ["manifest.json", "points.jsonl", "intervals.csv", "latency.hlog"] {
        let run = format!("of-{file}/run");
        copy_run(&desk, &run);
        inflate(&desk.path(&run).join(file));
        let said = desk.run(&["run", "--resume", &run]);
        assert!(said.code > Some(0) && said.err.contains(file) && said.err.contains("64 MiB"), "{said:?}");
        assert_eq!(fs::metadata(desk.path(&run).join(file)).expect("a file").len(), 1 << 40);
    }
    fails(&desk.run(&["export", "of-points.jsonl/run", "--format", "csv"]), 1, &["points.jsonl:1: more than 64 MiB"]);
    let said = desk.run(&["report", "of-intervals.csv/run"]);
    assert!(said.code == Some(0) && said.err.contains("intervals.csv: more than 64 MiB"), "{said:?}");
    inflate(&desk.path("run/tune.json"));
    fails(&desk.run(&["tune", "--resume", "run"]), 2, &["tune.json", "64 MiB"]);
}

#[test]
fn a_program_that_prints_without_end_is_stopped() {
    let desk = Desk::new("");
    desk.script("endless", "cat /dev/zero 2>/dev/null; echo");
    fails(&desk.run(&["measure", "--quiet", "./endless"]), 1, &["./endless", "512 MiB"]);
    assert!(!desk.only_run("results").join("output.txt").exists());
}

#[test]
fn errors_shorten_what_they_quote() {
    let desk = desk_with_run();
    let long = "x\n".repeat(20_000);
    copy_run(&desk, "other");
    edit_points(&desk.path("run"), |_, line| line["schema"] = long.as_str().into());
    edit_points(&desk.path("other"), |_, line| line["commands"] = long.as_str().into());
    fs::write(desk.path("line"), serde_json::json!({&long: 1}).to_string()).expect("written");
    desk.script("bench", "cat line");
    let word = "x".repeat(40_000);
    let commands: [&[&str]; 5] = [
        &["export", "run", "--format", "csv"],
        &["report", "other"],
        &["measure", "./bench"],
        &["run", &word],
        &["history", "--metric", &word],
    ];
    for (number, arguments) in commands.into_iter().enumerate() {
        let said = desk.run(arguments);
        assert!(said.err.contains(" ... ") && said.err.len() < 2500, "{number}: {} bytes", said.err.len());
    }
}

#[test]
fn history_names_each_run_that_it_cannot_read() {
    let desk = desk_with_run();
    for run in ["flat/good", "flat/closed", "flat/pair/new", "flat/bare", "jobs/a/good", "jobs/b/run", "jobs/c/run"] {
        copy_run(&desk, run);
    }
    fs::remove_file(desk.path("flat/bare/manifest.json")).expect("removed");
    symlink("nowhere", desk.path("flat/latest")).expect("a link");
    let closed = [("flat/closed", 0), ("flat/pair/new", 0), ("jobs/b", 0), ("jobs/c", 0o111)];
    closed.iter().for_each(|&(path, mode)| set_mode(&desk, path, mode));
    let flat = unprivileged(&desk, &["history", "flat"]);
    let jobs = unprivileged(&desk, &["history", "jobs"]);
    closed.iter().for_each(|&(path, _)| set_mode(&desk, path, 0o700));
    for (said, names) in
        [(flat, &["flat/closed", "flat/pair/new", "flat/bare", "flat/latest"][..]), (jobs, &["jobs/b", "jobs/c"])]
    {
        assert_eq!((said.code, said.out.matches("ignored").count()), (Some(6), names.len()), "{said:?}");
        assert!(names.iter().all(|name| said.out.contains(&format!("cannot read {name}"))), "{said:?}");
    }
}

#[test]
fn what_may_not_be_read_is_not_taken_for_missing() {
    let desk = desk_with_run();
    for run in ["pair/base", "pair/new", "bench-configs"] {
        copy_run(&desk, run);
    }
    let closed = ["pair/base", "bench-configs", "run/intervals.csv"];
    closed.iter().for_each(|path| set_mode(&desk, path, 0));
    let commands: [&[&str]; 3] = [
        &["compare", "pair"],
        &["run", "bench-configs/smoke.toml", "--dry-run"],
        &["report", "run", "--out", "page.html"],
    ];
    let said = commands.map(|arguments| unprivileged(&desk, arguments));
    closed.iter().for_each(|path| set_mode(&desk, path, 0o700));
    for (said, path) in said.iter().zip(closed) {
        assert!(said.err.contains(path) && said.err.contains("Permission denied"), "{said:?}");
    }
}
