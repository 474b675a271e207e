//! The load that a run itself puts on a described system: starts, status requests, retries and values.

use std::collections::BTreeSet;
use std::fs;
use std::time::Instant;

use super::{LINES, STATUS, describe, desk, http, run};
use crate::support::desk::{Desk, whole};
use crate::support::story::number;

const TALLY: &str = "env.TALLY = '{here}/tally'\n";

/// Returns the rest of each line of the mock's tally that begins with a word.
fn tallied(desk: &Desk, folder: &str, word: &str) -> Vec<String> {
    let tally = fs::read_to_string(desk.path(folder).join("tally")).expect("a tally");
    tally.lines().filter_map(|line| Some(line.strip_prefix(word)?.trim().to_owned())).collect()
}

/// Returns a description whose members note their starts in the tally.
fn noting_starts() -> String {
    let script = r#"start = ['sh', '-c', 'echo start >>"$TALLY"; exec "$0" "$@"', '{here}/mock',"#;
    format!("{}{TALLY}", LINES.replace("start = ['./mock',", script))
}

#[test]
#[ignore = "long"]
fn a_gate_has_one_trial_for_each_build() {
    let desk = desk(&noting_starts(), "");
    describe(&desk, "base", &noting_starts());
    let said = run(&desk, &["--base-system", "base/mock.toml"], &["replicas=1", "repetitions=3"]);
    assert_eq!(said.code, Some(6), "three pairs decide nothing: {said:?}");
    assert_eq!(["base", "system"].map(|folder| tallied(&desk, folder, "start").len()), [1 + 3; 2]);
}

#[test]
#[ignore = "long"]
fn the_probes_and_points_of_a_curve_share_their_clusters() {
    let desk = desk(&noting_starts(), "");
    let config = "name = 'x'\ncluster.replicas = 1\nload.rate = 'auto'\nrun = { warmup = '10ms', duration = '100ms' }";
    fs::write(desk.path("x.toml"), config).expect("written");
    let said = run(&desk, &[], &["flaw=serial"]);
    let points = desk.stored("points.jsonl").lines().count();
    assert!(points >= 3 && tallied(&desk, "system", "start").len() < points, "{said:?}");
}

#[test]
#[ignore = "long"]
fn a_slow_and_healthy_member_gets_four_status_requests_a_second_and_random_values() {
    let (desk, began) = (desk(&format!("{LINES}{TALLY}"), ""), Instant::now());
    let said =
        run(&desk, &[], &["replicas=1", "flaw=slow", "rate=20", "reads=0", "until_answered=200", "payload=1KiB"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    // Members are asked more often while they start.
    let (requests, seconds) = (tallied(&desk, "system", "status").len(), began.elapsed().as_secs_f64());
    assert!((requests as f64) < 4.0 * seconds + 200.0, "{requests} in {seconds} s");

    let value = tallied(&desk, "system", "put").pop().expect("a write");
    let triples: BTreeSet<&[u8]> = value.as_bytes().windows(3).collect();
    assert!(value.len() == 1024 && triples.len() > 1000, "{value}");
}

#[test]
#[ignore = "long"]
fn a_command_is_sent_again_after_the_time_that_the_server_asks_for() {
    let desk = desk(&http(STATUS), "");
    let said = run(&desk, &[], &["replicas=1", "flaw=limited", "reads=0", "resend=1m"]);
    let line = whole(&desk.stored("points.jsonl"));
    assert!(line["errors"] == 0 && number(&line, "/response_ns/max") >= 1e9, "{said:?}");
}
