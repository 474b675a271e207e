//! Graceful stops of members, and rolling restarts that bring them back with another build.

use std::fs;

use super::{LINES, checked, desk, run};
use crate::support::desk::fails;
use crate::support::story::number;

const ROLLING: &str = "faults = [{ at = '10ms', kind = 'rolling-restart', between = '10ms', rollback = true }]";

/// Returns a description whose members run the mock after some commands of the shell.
fn after_script(script: &str, keys: &str) -> String {
    let start = format!("start = ['sh', '-c', '{script}; exec \"$@\"', 'sh', '{{here}}/mock'");
    format!("{}{keys}", LINES.replace("start = ['./mock'", &start))
}

#[test]
#[ignore = "long"]
fn each_member_gets_the_new_setting_and_then_the_old_one() {
    let description =
        after_script("echo {size} >>{here}/starts-{id}", "upgrade = ['sh', '-c', 'echo {size} >>{here}/upgrades']");
    let desk = desk(&description.replace("flaw = 'none'", "flaw = 'none', size = 1"), ROLLING);
    let line = &checked(&desk, &["--to", "size=2"], &[])[0];
    let lines = |name: &str| fs::read_to_string(desk.path("system").join(name)).expect("it was written");
    assert_eq!(lines("upgrades"), "2\n1\n");
    for id in 0..3 {
        let starts = lines(&format!("starts-{id}"));
        assert!(starts.contains("1\n2\n1\n") && starts.matches('2').count() == 1, "{starts}");
    }
    assert!(line["faults"][5]["stop"]["is_rollback"] == true && number(line, "/faults/5/stop/back_after_ns") > 0.0);
}

#[test]
fn a_member_that_ignores_its_signal_is_killed_after_the_grace_period_and_the_command_runs_first() {
    let fault = "faults = [{ at = '10ms', kind = 'stop', target = 'follower', grace = '2s', for = '10ms' }]";
    for (signal, outcome) in [("", "killed"), ("stop_signal = 'USR1'", "exited")] {
        let keys = format!("stop = ['touch', '{{here}}/drained-{{id}}']\n{signal}");
        let desk = desk(&after_script("trap \"\" TERM", &keys), fault);
        let fault = &checked(&desk, &[], &[])[0]["faults"][0];
        assert!(
            fault["stop"]["outcome"] == outcome && desk.path(&format!("system/drained-{}", fault["target"])).exists(),
            "{fault}"
        );
        assert_eq!(number(fault, "/stop/exited_after_ns") >= 2e9, outcome == "killed", "{fault}");
    }
}

#[test]
fn an_upgrade_that_could_not_work_is_refused_before_anything_starts() {
    let desk = desk(LINES, ROLLING);
    fs::write(desk.path("system/other.toml"), LINES.replace("name = 'mock'", "name = 'other'")).expect("written");
    fs::write(desk.path("system/absent.toml"), LINES.replace("./mock", "./absent")).expect("written");
    for (change, cause) in [
        ("size=2", "can change program"),
        ("flaw=none", "changes nothing"),
        ("system/other.toml", "the same name"),
        ("system/absent.toml", "is not an executable"),
    ] {
        fails(&run(&desk, &["--to", change], &[]), 2, &[cause]);
    }
    fails(&run(&super::desk(LINES, ""), &["--to", "flaw=slow"], &[]), 2, &["rolling-restart"]);
    assert!(!desk.path("results").exists());
}
