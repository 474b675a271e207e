//! The fault `slow-disk` on started systems, and the trial's test of the durability `fsync`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;

use serde_json::Value as Json;

use super::{LINES, MOCK, RUN, checked, desk, run, trial_warnings};
use crate::support::desk::{Desk, Said, whole};
use crate::support::servers::are_installed;
use crate::support::story::number;

const SLOW_DISK: &str =
    "faults = [{ at = '10ms', kind = 'slow-disk', target = 'leader', extra = '150ms', for = '10ms' }]";

fn claiming_sync() -> String {
    LINES.replace("page-cache", "fsync")
}

fn has_warning(line: &Json, code: &str) -> bool {
    line["warnings"].to_string().contains(&format!("\"{code}:"))
}

#[test]
fn only_a_store_that_claims_fsync_and_acknowledges_without_it_is_unsynced() {
    let lines = checked(&desk(&claiming_sync(), ""), &[], &["flaw=none,syncs,dsync"]);
    let found = |flaw: &str| {
        let line = lines.iter().find(|line| line["axes"]["mock_flaw"] == flaw).expect(flaw);
        (trial_warnings(line), line["described"]["untested_sync"].is_string())
    };
    assert_eq!(["none", "syncs", "dsync"].map(found), [(vec!["unsynced"], false), (vec![], false), (vec![], true)]);
}

#[test]
fn a_slow_disk_delays_each_sync_without_root() {
    let desk = desk(&claiming_sync(), SLOW_DISK);
    // Another user may not reach the build folder.
    fs::remove_file(desk.path("system/mock")).expect("a link");
    let copied = std::process::Command::new("cp").arg(&*MOCK).arg(desk.path("system/mock")).status();
    assert!(copied.expect("cp runs").success());
    fs::set_permissions(&desk.folder, Permissions::from_mode(0o777)).expect("its own folder");
    let mut command = desk.limited("-c", "0", &[&RUN[..], &["--set", "flaw=syncs"]].concat());
    if rustix::process::geteuid().is_root() {
        command.uid(65534).gid(65534);
    }
    let said = Said::from(command.env("QUORUMBENCH_IGNORE_BUSY", "1").output().expect("it runs"));
    assert_eq!(said.code, Some(0), "{said:?}");
    let line = whole(&desk.stored("points.jsonl"));
    assert!(number(&line, "/response_ns/max") >= 150e6 && !has_warning(&line, "no_sync_delayed"), "{line}");
}

#[test]
fn a_slow_disk_reaches_members_on_hosts() {
    let further = "env = { SHARED = '{here}', FURTHER = '{peer4} {secret}' }\nsetup = ['test', '-n', '{peer3_port}']";
    let line =
        &checked(&desk(&format!("{}{further}", claiming_sync()), SLOW_DISK), &["--hosts", "here"], &["flaw=syncs"])[0];
    assert!(line["hosts"].is_object() && trial_warnings(line).is_empty(), "{line}");
    assert!(number(line, "/response_ns/max") >= 150e6 && !has_warning(line, "no_sync_delayed"), "{line}");
}

#[test]
fn the_end_of_a_slow_disk_releases_the_syncs_that_wait() {
    let desk = desk(&claiming_sync(), SLOW_DISK);
    let set = ["flaw=syncs", "faults.extra=1m", "faults.for=200ms", "until_answered=0", "duration=500ms", "resend=20s"];
    let line = &checked(&desk, &[], &set)[0];
    assert!(line["errors"] == 0 && number(line, "/commands") > 0.0, "{line}");
}

#[test]
fn a_slow_disk_that_delays_no_sync_says_so() {
    let line = &checked(&desk(LINES, SLOW_DISK), &[], &[])[0];
    assert!(has_warning(line, "no_sync_delayed"), "{line}");
}

#[test]
fn a_slow_disk_that_reaches_only_a_side_file_meets_no_slo() {
    let desk = desk(LINES, SLOW_DISK);
    let said = run(&desk, &["--slo", "downtime<1m"], &["flaw=dsync.checkpoints"]);
    assert!(said.code != Some(0) && said.out.contains("O_DSYNC"), "{said:?}");
    assert!(has_warning(&whole(&desk.stored("points.jsonl")), "no_sync_delayed"), "{said:?}");
}

#[test]
fn the_lost_writes_of_an_unsafe_setting_make_the_run_invalid_but_do_not_end_it() {
    let desk = desk(&claiming_sync(), super::KILL);
    let said = run(&desk, &["--check"], &["flaw=forgets,syncs", "repetitions=2", "keys=uniform:1000", "reads=0"]);
    let lines: Vec<Json> = desk.stored("points.jsonl").lines().map(whole).collect();
    assert!(said.code == Some(5) && lines.len() == 4, "{said:?}");
    for line in lines {
        assert_eq!(number(&line, "/faults/0/lost") > 0.0, line["axes"]["mock_flaw"] == "forgets", "{line}");
    }
}

#[test]
#[ignore = "long"]
fn a_built_in_system_that_skips_its_syncs_is_unsynced() {
    if !are_installed() {
        return;
    }
    let desk = Desk::new(
        "name = 'x'\ncluster = { protocol = 'etcd', replicas = 1 }\netcd.args = '--unsafe-no-fsync'\nload.rate = 50
        run = { warmup = '10ms', duration = '3m', until_answered = 20, repetitions = 1 }",
    );
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    assert!(has_warning(&whole(&desk.stored("points.jsonl")), "unsynced"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_slow_disk_reaches_go_and_java() {
    if !are_installed() {
        return;
    }
    let desk = Desk::new(&format!(
        "name = 'x'\ncluster = {{ protocol = ['etcd', 'zookeeper'], replicas = 1 }}\nload = {{ rate = 50, keys = 'uniform:5' }}
        run = {{ warmup = '10ms', duration = '3m', until_answered = 20 }}\n{SLOW_DISK}"
    ));
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    let lines: Vec<Json> = desk.stored("points.jsonl").lines().map(whole).collect();
    assert!(said.code == Some(0) && lines.len() == 2, "{said:?}");
    for line in lines {
        assert!(number(&line, "/response_ns/max") >= 150e6 && !has_warning(&line, "no_sync_delayed"), "{line}");
    }
}
