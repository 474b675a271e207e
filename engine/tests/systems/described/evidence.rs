//! The messages and logs with which a user can check the verdict on a described system.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use rustix::process::{Pid, Signal, kill_process_group};

use super::{KILL, LINES, MOCK, STATUS, assert_refused, checked, desk, http, run};
use crate::support::desk::{Desk, fails};

#[test]
fn the_logs_of_a_point_are_kept_only_on_request_and_have_its_faults() {
    let [asked, unasked] = [(); 2].map(|()| desk(LINES, KILL));
    let line = &checked(&asked, &["--keep-logs"], &[])[0];
    let folder = line["system"]["logs"].as_str().unwrap_or_else(|| panic!("{line}"));
    let log = asked.stored(&format!("{folder}/member-{}.log", line["faults"][0]["target"]));
    assert!(log.contains("elected in term") && log.contains("killed"), "{log}");

    checked(&unasked, &[], &[]);
    assert!(!unasked.only_run("results").join("member-logs").exists());
    fails(&unasked.run(&["run", "smoke", "--keep-logs"]), 2, &["it starts none"]);
}

#[test]
fn a_server_that_faults_do_not_reach_gets_no_verdict() {
    let script = r#"start = ['sh', '-c', 'echo "$PWD $*" >"$0"; exec sleep 600', '{here}/requests',"#;
    let desk = desk(&LINES.replace("start = ['./mock',", script), "");
    assert!(Command::new("mkfifo").arg(desk.path("system/requests")).status().expect("it runs").success());
    // This script stands for a daemon that starts containers.
    let daemon = r#"while read -r folder words; do (cd "$folder" && exec "$0" $words) & done <>"$1""#;
    let mut command = Command::new("sh");
    command.args(["-c", daemon]).arg(&*MOCK).arg(desk.path("system/requests")).process_group(0);
    let mut daemon = command.spawn().expect("it starts");

    let said = run(&desk, &[], &[]);
    kill_process_group(Pid::from_child(&daemon), Signal::KILL).expect("it runs");
    daemon.wait().expect("it ends");
    fails(&said, 1, &["still answers", "although it was paused", "no verdict"]);
    assert!(!said.err.contains("replicates"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_trial_that_only_gets_errors_quotes_them() {
    assert_refused(&desk(&http(STATUS), ""), &["flaw=no-bucket"], 1, &["500", "there is no such bucket"]);
}

#[test]
#[ignore = "long"]
fn a_store_that_hangs_for_good_fails_its_point_and_keeps_its_logs() {
    let desk = desk(LINES, "");
    let said = run(&desk, &[], &["flaw=hangs", "payload=200B", "reads=0", "duration=1s"]);
    assert!(said.code == Some(1) && said.err.contains("stopped completing commands without any fault"), "{said:?}");
    assert!(desk.stored("member-logs/1/member-0.log").contains("started"));
}

#[test]
fn values_of_a_wrong_length_fail_a_run_without_a_check() {
    let said = run(&desk(LINES, ""), &[], &["flaw=truncates", "payload=200B"]);
    assert!(said.code == Some(5) && said.out.contains("Wrong reads"), "{said:?}");
}

#[test]
fn a_wrong_path_for_stale_reads_fails_the_trial() {
    let desk = desk(&http(&format!("{STATUS}stale_get = 'GET /typo/{{key}}'")), "");
    assert_refused(&desk, &["mode=stale"], 1, &["`stale_get`", "404"]);
}

#[test]
fn a_stored_run_has_the_best_setting_without_its_description() {
    let desk = desk(LINES, "question.metrics = ['p50']");
    let said = run(&desk, &[], &["flaw=slow,none", "reads=0", "rate=20", "until_answered=9"]);
    let report = desk.run(&["report", "--markdown"]);
    for text in [&said.out, &report.out] {
        assert!(text.contains("Best") && text.contains("mock_flaw=none has the lowest p50"), "{text}");
    }
}

#[test]
fn a_word_setting_takes_a_number_and_a_dry_run_prints_the_files() {
    let desk = desk(&format!("{LINES}files.'store.conf' = 'w = {{flaw}}'"), "");
    let said = run(&desk, &["--dry-run"], &["flaw=1"]);
    assert!(said.code == Some(0) && said.out.contains("store.conf") && said.out.contains("w = 1"), "{said:?}");
}

#[test]
fn a_description_that_is_run_as_a_config_gets_one_error_with_the_option() {
    let desk = Desk::new("");
    fs::write(desk.path("kv.toml"), LINES).expect("written");
    let said = desk.run(&["run", "kv.toml"]);
    fails(&said, 2, &["--system"]);
    assert_eq!(said.err.matches("kv.toml:").count(), 1, "{said:?}");
}
