//! A system of one's own, under load, a fault and the check.

use std::fs;
use std::process::Command;

const CONFIG: &str = "name = 'store'
cluster = { protocol = 'tiny-store', replicas = 1 }
load = { rate = 500, reads = 0.5 }
run = { warmup = '10ms', duration = '2m', until_answered = 100 }
";

/// Runs a config with `--check`. Returns the exit code, and all that was printed with one space between words.
fn check(config: &str) -> (Option<i32>, String) {
    check_with(config, &[])
}

fn check_with(config: &str, options: &[&str]) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("x.toml"), config).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_tiny-store"));
    let output = command
        .args(["run", "x.toml", "--check", "--quiet"])
        .args(options)
        // Other tests run beside this one.
        .env("QUORUMBENCH_IGNORE_BUSY", "1")
        .current_dir(&folder)
        .output()
        .expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    (output.status.code(), text.split_whitespace().collect::<Vec<_>>().join(" "))
}

#[test]
fn one_server_is_linearizable() {
    let (code, text) = check(CONFIG);
    assert!(code == Some(0) && text.contains("all runs were checked and are linearizable"), "{text}");
}

#[test]
fn a_server_without_a_disk_loses_its_writes_in_a_restart() {
    let (code, text) = check(&format!("{CONFIG}faults = [{{ at = '10ms', kind = 'restart', target = 0 }}]"));
    assert!(code == Some(5) && text.contains("tiny-store has lost "), "{text}");
}

#[test]
fn a_server_on_a_host_is_restarted_there() {
    let config = format!("{CONFIG}faults = [{{ at = '10ms', kind = 'restart', target = 0 }}]");
    let (code, text) = check_with(&config, &["--hosts", "here"]);
    assert!(code == Some(5) && text.contains("tiny-store has lost "), "{text}");
}
