//! Descriptions of clusters that run already: their drills, and what these leave behind.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quorumbench_testing::wait_until;
use rustix::process::{Signal, kill_process};
use serde_json::Value as Json;

use super::mock_cluster::{Flaw, MockCluster, PASSWORD};
use super::{HTTP, LINES, STATUS, desk, processes_in};
use crate::support::desk::{Desk, Said, end, fails, signal, whole};
use crate::support::set_arguments;
use crate::support::story::number;

const NAME: &str = "name = 'mock'\n";
const DRIVER: &str = "driver = ['./mock', 'driver', 'none', '{driver}', '-', '{endpoints}']\n";
const ACCESS: &str = "delete = 'DELETE /delete/{key}'\nheaders = ['X-Token: {secret}']\n";

pub(super) fn http(status: &str) -> String {
    format!("{NAME}{HTTP}{ACCESS}{status}")
}

pub(super) fn command(desk: &Desk, endpoints: &str, options: &[&str]) -> Command {
    let endpoints = format!("mock.endpoints={endpoints}");
    let drill = ["run", "system-drill", "--system", "system/mock.toml", "--quiet", "--check"];
    let mut command = desk.command(&[&drill[..], &set_arguments(&[&endpoints, "warmup=0s"]), options].concat());
    command.env("QUORUMBENCH_PASSWORD", PASSWORD).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

/// Starts a drill, and waits for its load.
pub(super) fn start(desk: &Desk, cluster: &MockCluster, endpoints: &str, options: &[&str]) -> Child {
    let child = command(desk, endpoints, &[&["--until-stopped"], options].concat()).spawn().expect("it starts");
    cluster.await_writes(30);
    child
}

#[track_caller]
pub(super) fn stop(desk: &Desk, child: Child, with: Signal, code: i32) -> (Said, Json) {
    signal(&child, with);
    let said = end(child);
    assert_eq!(said.code, Some(code), "{said:?}");
    (said, whole(&desk.stored("points.jsonl")))
}

/// Runs the last command that a run has printed for the removal of its keys.
fn remove_keys(desk: &Desk, said: &Said) {
    let printed =
        said.err.lines().rfind(|line| line.starts_with("  quorumbench run")).unwrap_or_else(|| panic!("{said:?}"));
    let arguments: Vec<&str> = printed.split_whitespace().skip(1).collect();
    let removed = Said::from(desk.command(&arguments).env("QUORUMBENCH_PASSWORD", PASSWORD).output().expect("it runs"));
    assert_eq!(removed.code, Some(0), "{removed:?}");
}

#[test]
fn a_drill_follows_a_switchover_and_leaves_no_key_over_each_wire_protocol_and_behind_a_balancer() {
    let descriptions = [NAME.to_owned(), format!("{NAME}{DRIVER}"), http(STATUS), http("")];
    let cases = descriptions.iter().flat_map(|description| [(description, false), (description, true)]);
    std::thread::scope(|scope| {
        for (description, is_balanced) in cases {
            scope.spawn(move || {
                let (desk, cluster) = (desk(description, ""), MockCluster::start(Flaw::None));
                let endpoints = if is_balanced { cluster.balancer.clone() } else { cluster.members.join(",") };
                let child = start(&desk, &cluster, &endpoints, &[]);
                cluster.elect(1, 0);
                cluster.await_writes(30);
                let (_, line) = stop(&desk, child, Signal::HUP, 0);
                cluster.assert_unchanged();
                assert_eq!(line["system"]["check"]["lost_writes"], 0, "{description}");
                assert_eq!(line["system"]["members"].is_null(), description.contains("driver"), "{description}");
                wait_until("the driver has ended", || processes_in(&desk).is_empty());
            });
        }
    });
}

#[test]
fn a_drill_removes_its_keys_from_a_leader_that_a_balancer_hides_from_its_driver() {
    let (desk, cluster) = (desk(&format!("{NAME}{DRIVER}"), ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members[2], &[]);
    cluster.elect_unnoticed();
    signal(&child, Signal::INT);
    end(child);
    cluster.assert_unchanged();
}

#[test]
fn the_check_does_not_read_from_a_deposed_leader_that_the_load_is_connected_to() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members[2], &[]);
    cluster.elect_unnoticed();
    cluster.await_writes(30);
    let (_, line) = stop(&desk, child, Signal::INT, 5);
    assert!(number(&line, "/system/check/lost_writes") >= 29.0, "{line}");
}

#[test]
fn the_advice_of_a_drill_can_be_followed() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::None));
    let run = |set: &[&str]| {
        let options = set_arguments(&[&["duration=300ms"], set].concat());
        Said::from(command(&desk, &cluster.members.join(","), &options).output().expect("it runs"))
    };
    let said = run(&[]);
    let words: Vec<&str> = said.out.split_whitespace().collect();
    let advice: Vec<&str> = words.windows(2).filter(|pair| pair[0] == "--set").map(|pair| pair[1]).collect();
    assert!(advice.contains(&"reads=0.5") && run(&advice).code == Some(0), "{said:?}");
}

#[test]
fn a_closed_loop_for_the_max_throughput_is_checked_only_on_request() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::None));
    let endpoints = format!("mock.endpoints={}", cluster.members.join(","));
    let set = set_arguments(&[&endpoints, "warmup=0s", "duration=200ms", "outstanding=2", "repetitions=1"]);
    let said = desk.run(&[&["run", "system-gate", "--system", "system/mock.toml", "--quiet"], &set[..]].concat());
    assert!(said.code == Some(0) && whole(&desk.stored("points.jsonl"))["system"]["check"].is_null(), "{said:?}");
}

#[test]
fn a_connection_string_in_place_of_a_config_is_not_echoed() {
    let said = desk(NAME, "").run(&["run", "postgres://app:s3cret@127.0.0.1/app"]);
    assert!(said.code == Some(2) && said.err.contains("QUORUMBENCH_URL") && !said.err.contains("s3cret"), "{said:?}");
}

#[test]
fn each_disturbance_has_its_time_its_wait_and_its_own_lost_writes() {
    let (desk, cluster) = (desk(&http(STATUS), ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members.join(","), &[]);
    let mut outages = Vec::new();
    for (leader, lost) in [(0, 7), (1, 12)] {
        let refusals = {
            let mut state = cluster.state();
            state.leader = None;
            state.refusals
        };
        wait_until("a write is refused", || cluster.state().refusals > refusals);
        // A stall of the machine can only lengthen the outage.
        let began = Instant::now();
        std::thread::sleep(Duration::from_millis(700));
        outages.push((began.elapsed(), lost));
        cluster.elect(leader, lost);
        cluster.await_writes(200);
    }
    let (said, _) = stop(&desk, child, Signal::INT, 5);
    cluster.assert_unchanged();
    let findings = whole(&desk.stored("findings.json"));
    let disturbances = findings["findings"]["drill"]["disturbances"].as_array().expect("a list");
    let losses: Vec<&Json> = disturbances.iter().filter(|each| each["lost_writes"] != 0).collect();
    assert_eq!(losses.len(), outages.len(), "{findings}");
    for (disturbance, (outage, lost)) in losses.into_iter().zip(outages) {
        assert!(disturbance["lost_writes"] == lost && disturbance["began_at"].is_string(), "{disturbance}");
        assert!(number(disturbance, "/downtime_ns") >= outage.as_nanos() as f64, "{disturbance}");
    }
    assert!(said.out.contains("Not tested") && desk.stored("report.html").contains("12 lost"), "{said:?}");
}

#[test]
fn bad_input_gets_its_own_error_and_no_write() {
    let (lines, driver) = (NAME.to_owned(), format!("{NAME}{DRIVER}"));
    let cases = [
        (http(STATUS), Flaw::None, "members", "a wrong one", 1, "QUORUMBENCH_PASSWORD"),
        (http(""), Flaw::None, "members", "", 1, "QUORUMBENCH_PASSWORD"),
        (http(STATUS), Flaw::None, "members", "two\nlines", 2, "control character"),
        (lines.clone(), Flaw::None, "127.0.0.1:1", PASSWORD, 1, "cannot connect to 127.0.0.1:1"),
        (lines.clone(), Flaw::None, "follower", PASSWORD, 1, "read-only replicas"),
        (driver.clone(), Flaw::None, "follower", PASSWORD, 1, "read-only replicas"),
        (http(""), Flaw::None, "follower", PASSWORD, 1, "read-only replicas"),
        (lines, Flaw::LacksDelete, "members", PASSWORD, 1, "could not delete"),
        (driver, Flaw::LacksDelete, "members", PASSWORD, 1, "could not delete"),
        (format!("{NAME}{HTTP}"), Flaw::None, "members", PASSWORD, 2, "cannot remove the run's keys"),
    ];
    std::thread::scope(|scope| {
        for (description, flaw, endpoints, password, code, message) in cases {
            scope.spawn(move || {
                let (desk, cluster) = (desk(&description, ""), MockCluster::start(flaw));
                let endpoints = match endpoints {
                    "members" => cluster.members.join(","),
                    "follower" => cluster.members[0].clone(),
                    other => other.into(),
                };
                let ended = command(&desk, &endpoints, &[]).env("QUORUMBENCH_PASSWORD", password).output();
                let said = Said::from(ended.expect("it runs"));
                assert!(said.code == Some(code) && said.err.contains(message), "{description}: {said:?}");
                assert!(cluster.state().writes.is_empty() && !said.err.contains("a wrong one"), "{said:?}");
            });
        }
    });
}

#[test]
fn a_key_that_would_not_reach_the_cluster_is_refused() {
    let driver = format!("{NAME}{DRIVER}");
    for (description, set, message) in [
        (driver.clone(), "mock.user=app", "pass it {user}"),
        (driver.clone(), "mock.ca=ca.pem", "pass it {ca}"),
        (driver.replace("'-'", "'{secret}'"), "rate=1", "only in `http.headers`"),
        (driver.replace("'-'", "'{first.peer}'"), "rate=1", "{first.peer} has no value"),
        (driver.replace("{endpoints}", "-"), "rate=1", "pass it {endpoints}"),
        (http("").replace("/get/{key}", "/get/{key}?token={secret}"), "rate=1", "only in `http.headers`"),
        (http("").replace("X-Token:", "Authorization:"), "mock.user=app", "has too"),
        (NAME.into(), "mock.user=app", "`lines` lacks"),
        (NAME.into(), "mock.endpoints=127.0.0.1:1/db", "ends with a path"),
        (NAME.into(), "mock.endpoints=auto", "has no `start`"),
        (LINES.into(), "mock.flaw=slow", "only members that the run starts"),
    ] {
        let ended = command(&desk(&description, ""), "127.0.0.1:1", &["--set", set]).output();
        fails(&ended.expect("it runs").into(), 2, &[message]);
    }
}

#[test]
fn a_delete_without_an_effect_stops_the_run_after_one_key() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::IgnoresDelete));
    let said = Said::from(command(&desk, &cluster.members.join(","), &[]).output().expect("it runs"));
    let [key] = &cluster.state().writes[..] else { panic!("{said:?}") };
    assert!(said.code == Some(1) && said.err.contains(&format!("remove the key {key} by hand")), "{said:?}");
}

#[test]
fn a_password_that_the_server_echoes_is_in_no_output_and_no_file() {
    let (desk, cluster) = (desk(&http(STATUS), ""), MockCluster::start(Flaw::EchoesHead));
    let ended = command(&desk, &cluster.members.join(","), &set_arguments(&["rate=20", "until_answered=12"])).output();
    let said = Said::from(ended.expect("it runs"));
    assert!(said.code == Some(0) && said.out.contains("[secret]"), "{said:?}");
    let files = fs::read_dir(desk.only_run("results")).expect("a run").flatten();
    for text in files.filter_map(|file| fs::read_to_string(file.path()).ok()).chain([said.out, said.err]) {
        assert!(!text.contains("s3cret"), "{text}");
    }
    cluster.assert_unchanged();
}

#[test]
fn a_closed_loop_stops_at_its_limit_and_removes_keys_of_any_key_space() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::None));
    let set = ["arrival=closed", "inserts=0", "keys=uniform:1000000000", "payload=1KiB", "mock.max_bytes=1MiB"];
    let options = [&["--until-stopped"][..], &set_arguments(&set)].concat();
    let said = Said::from(command(&desk, &cluster.members.join(","), &options).output().expect("it runs"));
    assert!(said.code == Some(1) && said.err.contains("the 1MiB of `mock.max_bytes`"), "{said:?}");
    assert!((400..=512).contains(&cluster.state().writes.len()));
    cluster.assert_unchanged();
}

#[test]
fn the_keys_of_a_killed_run_go_with_the_command_that_it_has_printed() {
    let (desk, cluster) = (desk(&http(STATUS), ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members.join(","), &["--set", "mock.max_bytes=500KiB"]);
    signal(&child, Signal::KILL);
    let said = end(child);
    assert!(cluster.state().values.len() > 20);
    remove_keys(&desk, &said);
    cluster.assert_unchanged();
}

#[test]
fn a_run_that_cannot_remove_its_keys_prints_the_command_that_can() {
    let (desk, cluster) = (desk(NAME, ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members.join(","), &[]);
    cluster.state().flaw = Flaw::LacksDelete;
    let (said, line) = stop(&desk, child, Signal::INT, 1);
    assert!(line["warnings"].to_string().contains("keys_left"), "{line}");
    cluster.state().flaw = Flaw::None;
    remove_keys(&desk, &said);
    cluster.assert_unchanged();
}

#[test]
fn a_driver_that_dies_leaves_a_partial_result_and_no_key() {
    let (desk, cluster) = (desk(&format!("{NAME}{DRIVER}"), ""), MockCluster::start(Flaw::None));
    let child = start(&desk, &cluster, &cluster.members.join(","), &[]);
    let is_driver = |process: &rustix::process::Pid| {
        fs::read_link(format!("/proc/{}/exe", process.as_raw_nonzero()))
            .is_ok_and(|exe| exe.to_string_lossy().contains("mock-store"))
    };
    kill_process(processes_in(&desk).into_iter().find(is_driver).expect("a driver"), Signal::KILL).expect("it runs");
    let said = end(child);
    assert!(said.code == Some(1) && desk.stored("points.jsonl").contains("partial: "), "{said:?}");
    cluster.assert_unchanged();
}
