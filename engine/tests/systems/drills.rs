//! Drills on a running etcd: the downtime that its own clients see, and the result that is left however a drill ends.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use quorumbench_testing::{skip, wait_until};
use rustix::process::Signal;
use serde_json::Value as Json;

use crate::support::desk::{Desk, PROGRAM, Said, fails, signal, whole};
use crate::support::mock_etcd::{self, Flaw};
use crate::support::servers::{Etcd, ZooKeeper, are_installed};
use crate::support::set_arguments;
use crate::support::story::number;

const CONFIG: &str = "name = 'x'
cluster = { protocol = 'etcd' }
load = { rate = 100, arrival = 'constant' }
run = { warmup = '0s', duration = '3m' }
";

/// A checked run in the background, which ends with its test.
struct Drill<'a> {
    desk: &'a Desk,
    child: Option<Child>,
}

impl<'a> Drill<'a> {
    fn start(desk: &'a Desk, flags: &[&str], set: &[&str]) -> Self {
        Self::of(desk, desk.command(&["run", "x.toml", "--quiet", "--check"]).args(flags).args(set_arguments(set)))
    }

    fn of(desk: &'a Desk, command: &mut Command) -> Self {
        let _ = fs::remove_dir_all(desk.path("results"));
        Self { desk, child: Some(command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts")) }
    }

    #[track_caller]
    fn stop(self, code: i32) -> Json {
        self.child.iter().for_each(|child| signal(child, Signal::INT));
        self.result(code)
    }

    /// Waits for this exit code, and returns the stored result.
    #[track_caller]
    fn result(mut self, code: i32) -> Json {
        let said = Said::from(self.child.take().expect("it runs").wait_with_output().expect("it ends"));
        assert_eq!(said.code, Some(code), "{said:?}");
        let line = whole(&self.desk.stored("points.jsonl"));
        assert_eq!(said.out.contains("Partial result"), is_warned(&line, "partial"), "{said:?}");
        line
    }
}

impl Drop for Drill<'_> {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

fn is_warned(line: &Json, code: &str) -> bool {
    line["warnings"].as_array().expect("warnings").iter().filter_map(Json::as_str).any(|text| text.starts_with(code))
}

#[test]
fn a_run_without_an_end_stops_at_the_guards_limit_and_leaves_its_result() {
    let desk = Desk::new(CONFIG);
    let endpoints = format!("etcd.endpoints={}", mock_etcd::start(Flaw::None));
    let line =
        Drill::start(&desk, &["--until-stopped"], &[&endpoints, "payload=1KiB", "etcd.max_bytes=100KiB"]).result(1);
    assert!(is_warned(&line, "partial") && number(&line, "/system/check/operations") >= 40.0, "{line}");
    assert_eq!(whole(&desk.run(&["report", "--json"]).out)["partial"], true);
    fails(&desk.run(&["run", "my-etcd", "--until-stopped", "--set", &endpoints]), 2, &["one point"]);
}

#[test]
fn an_slo_judges_a_wait_that_is_usual_for_its_cluster() {
    let desk = Desk::new(CONFIG);
    let endpoints = format!("etcd.endpoints={}", mock_etcd::start(Flaw::Slow));
    let set = set_arguments(&[&endpoints, "rate=3", "until_answered=3"]);
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--verbose", "--slo", "downtime<150ms"], &set[..]].concat());
    assert!(said.code == Some(4) && said.out.contains("By member:"), "{said:?}");
    let line = whole(&desk.stored("points.jsonl"));
    assert!(number(&line, "/longest_wait/length_ns") >= mock_etcd::SLOW_WRITE.as_nanos() as f64, "{line}");
    assert_eq!(whole(&desk.run(&["report", "--json"]).out)["partial"], false);
}

#[test]
fn a_checked_drill_without_a_fault_has_lost_no_write() {
    let endpoints = format!("etcd.endpoints={}", mock_etcd::start(Flaw::None));
    let desk = Desk::new(CONFIG);
    let line = Drill::start(&desk, &["--slo", "lost<=0"], &[&endpoints, "until_answered=5"]).result(0);
    assert_eq!(line["system"]["check"]["lost_writes"], 0);
}

/// Returns the bytes in the files of a folder, without the zeros for which a log has reserved room.
fn written_bytes(folder: &Path) -> usize {
    let files = fs::read_dir(folder).expect("a folder").map(|entry| fs::read(entry.expect("a file").path()));
    let zeros = [0; 4096];
    let written = |bytes: Vec<u8>| bytes.chunks(zeros.len()).filter(|&page| page != &zeros[..page.len()]).count();
    files.map(|bytes| written(bytes.expect("it is readable")) * zeros.len()).sum()
}

#[test]
#[ignore = "long"]
fn endless_overwrites_stop_before_the_log_on_disk_passes_its_limit() {
    const MAX_BYTES: usize = 4 << 20;
    if !are_installed() {
        return;
    }
    let (etcd, zookeeper) = (Etcd::plain(CONFIG, 1, &[]), ZooKeeper::start(CONFIG, 96, ""));
    for (system, desk, address, log) in [
        ("etcd", &etcd.desk, etcd.address(0), "m0.etcd/member/wal"),
        ("zookeeper", &zookeeper.desk, &zookeeper.address, "data/version-2"),
    ] {
        let own = [format!("{system}.endpoints={address}"), format!("{system}.max_log_bytes={MAX_BYTES}B")];
        let load = [&*format!("protocol={system}"), &own[0], &own[1], "keys=uniform:10", "payload=8KiB", "rate=400"]
            .map(String::from);
        let line = Drill::start(desk, &["--until-stopped"], &load.each_ref().map(String::as_str)).result(1);
        assert!(line["warnings"].to_string().contains(&format!("`{system}.max_log_bytes`")), "{line}");
        let bytes = written_bytes(&desk.path(log));
        assert!((MAX_BYTES * 3 / 4..=MAX_BYTES).contains(&bytes), "{system} has logged {bytes} bytes");
    }
}

#[test]
#[ignore = "long"]
fn a_frozen_follower_is_downtime_and_a_lost_majority_leaves_a_partial_result() {
    if !are_installed() {
        return;
    }
    let cluster = Etcd::plain(CONFIG, 3, &[]);
    let leader = cluster.leader();
    let follower = (leader + 1) % 3;
    let drill = Drill::start(&cluster.desk, &["--until-stopped", "--slo", "downtime<500ms"], &[&cluster.setting()]);
    cluster.wait_for_writes(leader, 30);
    cluster.signal(follower, Signal::STOP);
    cluster.wait_for_writes(leader, 30);
    // A stall of the machine can only lengthen the freeze.
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.signal(follower, Signal::CONT);
    cluster.wait_for_writes(follower, 30);
    let line = drill.stop(4);
    assert!(number(&line["system"]["members"][cluster.address(follower)], "/downtime_ns") >= 1e9, "{line}");
    assert!(!is_warned(&line, "partial"), "{line}");

    let drill = Drill::start(&cluster.desk, &[], &[&cluster.setting(), "etcd.routing=leader"]);
    cluster.wait_for_writes(leader, 30);
    cluster.kill(leader);
    cluster.kill(follower);
    let is_leaderless = || cluster.status((leader + 2) % 3).is_some_and(|status| status["leader"].is_null());
    wait_until("the last member has noticed", is_leaderless);
    let line = drill.stop(1);
    assert!(["partial", "keys_left", "unchecked", "endpoint_lost"].iter().all(|code| is_warned(&line, code)), "{line}");
    assert!(line["system"]["check"]["lost_writes"].is_null(), "{line}");
}

#[test]
#[ignore = "long"]
fn an_interrupted_drill_keeps_its_downtime_and_names_each_lost_write() {
    if !are_installed() {
        return;
    }
    let cluster = Etcd::plain(CONFIG, 1, &[]);
    for (loses_data, code) in [(false, 1), (true, 5)] {
        let drill = Drill::start(&cluster.desk, &[], &[&cluster.setting()]);
        cluster.wait_for_writes(0, 30);
        cluster.kill(0);
        if loses_data {
            fs::remove_dir_all(cluster.desk.path("m0.etcd")).expect("it has data");
        }
        cluster.launch(0, "etcd", "new");
        cluster.wait_for_writes(0, 30);
        let line = drill.stop(code);
        assert!(is_warned(&line, "partial") && number(&line, "/faults/0/gap_ns") > 0.0, "{line}");
        assert_eq!(
            [is_warned(&line, "violated"), line["system"]["check"]["lost"][0]["at_ns"].is_number()],
            [loses_data; 2]
        );
    }
    let resumed = cluster.desk.run(&["run", "--resume", &cluster.desk.only_run("results").to_string_lossy()]);
    assert_eq!(resumed.code, Some(5), "{resumed:?}");
}

#[test]
#[ignore = "long"]
fn a_member_is_found_again_at_a_new_address() {
    if !are_installed() {
        return;
    }
    if !Command::new("unshare").args(["-rm", "true"]).output().is_ok_and(|output| output.status.success()) {
        return skip("mounts", "this user may not create a mount namespace");
    }
    let mut cluster = Etcd::plain(CONFIG, 1, &[]);
    let address = cluster.address(0).to_owned();
    let (host, port) = address.split_once(':').expect("a port");
    let desk = Desk::new(CONFIG);
    fs::write(desk.path("hosts"), format!("{host} member.test\n")).expect("written");
    fs::write(desk.path("nsswitch.conf"), "hosts: files\n").expect("written");
    let script = r#"for file in hosts nsswitch.conf; do mount --bind $file /etc/$file || exit; done; exec "$@""#;
    let mut command = Command::new("unshare");
    command.current_dir(&desk.folder).args(["-rm", "sh", "-c", script, "sh", PROGRAM, "run", "x.toml", "--quiet"]);
    let drill =
        Drill::of(&desk, command.args(["--until-stopped", "--set", &format!("etcd.endpoints=member.test:{port}")]));
    cluster.wait_for_writes(0, 30);
    let new_host = format!("{host}0");
    cluster.endpoints[0] = format!("http://{new_host}:{port}");
    cluster.launch(0, "etcd", "existing");
    fs::write(desk.path("hosts"), format!("{new_host} member.test\n")).expect("written");
    cluster.wait_for_writes(0, 30);
    assert!(!is_warned(&drill.stop(0), "keys_left"));
}
