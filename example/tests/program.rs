//! The example as its page uses it.

use std::fs;
use std::path::Path;
use std::process::Command;

const PROGRAM: &str = env!("CARGO_BIN_EXE_tiny-raft");
const CONFIG: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/against-raft.toml");

/// Runs the program in a folder. Returns its exit code, and all that it printed.
fn run_in(folder: &Path, words: &str) -> (i32, String) {
    // Other tests run beside this one.
    let output = Command::new(PROGRAM)
        .env("QUORUMBENCH_IGNORE_BUSY", "1")
        .args(words.split_whitespace())
        .current_dir(folder)
        .output()
        .expect("it starts");
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    (output.status.code().expect("no signal"), text.into_owned())
}

fn run(words: &str) -> (i32, String) {
    run_in(tempfile::tempdir().expect("a folder").path(), words)
}

#[test]
fn the_program_has_its_own_name_protocol_and_keys() {
    assert!(run("--version").1.starts_with("tiny-raft 0.1.0, on quorumbench "));
    assert!(run("--help").1.contains("  tiny-raft sim --protocol"));
    assert!(run("list all").1.contains("the core of Raft"));
    assert!(run("schema").1.contains("most slots that a follower gets"));
}

#[test]
fn a_setting_is_refused_where_the_protocol_or_the_point_cannot_take_it() {
    for (overrides, message) in [
        ("--set protocol=tiny --set ahead=0", "`tiny.ahead` must be at least 1"),
        ("--set protocol=tiny --set tiny.careless=7", "must be `true` or `false`"),
        ("--set ahead=2", "`tiny.ahead` does nothing with `cluster.protocol`"),
        ("--set protocol=tiny --set machine=kv --set mode=index", "which does not list such reads"),
    ] {
        let (code, text) = run(&format!("run quickstart --dry-run {overrides}"));
        assert!(code == 2 && text.replace("\n  ", " ").contains(message), "{text}");
    }
}

#[test]
fn relays_carry_the_protocols_frames() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = "name = 'x'
        cluster = { protocol = 'tiny', replicas = 5, relays = 'chain', transport = 'sim' }
        network.nic = '100Mbit'
        load = { arrival = 'closed', outstanding = 512, payload = '1KiB' }
        run = { warmup = '500ms', duration = '500ms' }";
    fs::write(folder.path().join("x.toml"), config).expect("writable");
    // Without relays, the leader's NIC allows 2,860 commands/s.
    let (code, text) = run_in(folder.path(), "run x.toml --check --slo throughput>10000");
    assert_eq!(code, 0, "{text}");
}

#[test]
fn the_protocol_passes_the_simulator() {
    let (code, text) = run("sim --protocol tiny --seeds 20");
    assert!(code == 0 && !text.contains("rule 1"), "{text}");
}

#[test]
fn the_planted_bug_is_found_and_shrunk_to_a_line_that_replays_it() {
    let (code, found) = run("sim --protocol tiny --set careless=true --shrink");
    assert_eq!(code, 1, "{found}");
    let line = found.lines().last().and_then(|line| line.strip_prefix("replay")).expect("a line to replay");
    let (_, words) = line.split_once(" sim ").expect("the subcommand");
    assert!(line.contains(PROGRAM) && words.contains("--without"), "{line}");
    let violated = |text: &str| text.lines().find(|line| line.starts_with("VIOLATED")).map(str::to_owned);
    assert!(violated(&found).is_some() && violated(&run(&format!("sim {words}")).1) == violated(&found), "{found}");
}

#[test]
fn a_run_finds_the_protocols_highest_rate() {
    let sets = "--set protocol=tiny --set transport=sim --set commands=64 --set delay=2100us --set window=4";
    // Responses come in bursts, 4.21 ms apart, and the window has twenty of them.
    let (code, text) = run(&format!("run --quiet --set repetitions=1 --set duration=84200us {sets}"));
    assert!(code == 0 && text.contains("─\n 60,"), "{text}");
}

#[test]
fn its_settings_are_axes_beside_raft() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::copy(CONFIG, folder.path().join("it.toml")).expect("a copy");
    let short = "--set transport=sim --set warmup=10ms --set duration=20ms --set repetitions=1 --set commands=8";
    let (code, text) = run_in(folder.path(), &format!("run it.toml --check {short}"));
    assert!(code == 0 && text.contains("all runs were checked"), "{text}");
    for point in ["protocol=raft:", "protocol=tiny/ahead=1:", "protocol=tiny/ahead=64:"] {
        assert!(text.contains(point), "{text}");
    }
}

/// Each of three replicas records each batch once, and a leader that is killed makes one election necessary.
#[test]
fn its_counters_are_metrics() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = r#"
        name = "counted"
        cluster = { protocol = "tiny", transport = "sim" }
        batch = { commands = 1 }
        load = { arrival = "constant", rate = 1000 }
        run = { warmup = "100ms", duration = "1s" }
    "#;
    fs::write(folder.path().join("it.toml"), config).expect("written");
    let (code, text) =
        run_in(folder.path(), "run it.toml -v --out a --slo count.elections<=0,per-command.records<=3.01");
    assert!(code == 0 && text.contains("count.records"), "{text}");
    assert_eq!(run_in(folder.path(), "run it.toml --out b --slo per-command.records<2.99").0, 4);
    let (_, csv) = run_in(folder.path(), "export a --format csv --metric count.records");
    assert!(csv.contains("count.records,3000"), "{csv}");
    let killed = format!("{config}faults = [{{ at = '1ms', kind = 'kill', target = 'leader' }}]");
    fs::write(folder.path().join("it.toml"), killed).expect("written");
    assert_eq!(run_in(folder.path(), "run it.toml --out c --slo count.elections<=0").0, 4);
}

#[test]
fn its_processes_recover_from_their_logs() {
    let folder = tempfile::tempdir().expect("a folder");
    let config = r#"
        name = "killed"
        cluster = { protocol = "tiny", transport = "tokio-tcp", placement = "processes" }
        storage = { durability = "page-cache", segment = "64KiB" }
        load = { arrival = "closed", outstanding = 4 }
        run = { warmup = "0s", duration = "2m", until_answered = 200 }
        faults = [{ at = "1ms", kind = "restart", target = "leader" }]
    "#;
    fs::write(folder.path().join("it.toml"), config).expect("written");
    let (code, text) = run_in(folder.path(), "run it.toml --check");
    assert!(code == 0 && text.contains("all runs were checked"), "{text}");
}
