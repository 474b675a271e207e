//! Runs over several hosts that are all this machine.

use std::io::Read as _;

use quorumbench_testing::wait_until;
use rustix::process::Signal;
use support::desk::{Desk, PROGRAM, Said, end, fails, pipe_with_room, signal, whole};
use support::{edit_manifest, manifest};

use crate::support;

mod over_ssh;
mod places;
mod reaching;
mod systems;
mod trials;

const CONFIG: &str = "name = 'hosts'
[cluster]
transport = 'tokio-tcp'
machine = 'kv'
election_timeout = '10m'
[load]
rate = 1000
clients = 2
reads = 0.5
keys = 'uniform:50'
[run]
warmup = '100ms'
duration = '2m'
until_answered = 400
";

/// Runs a command that measures over hosts that are all this machine.
fn here(arguments: &[&str]) -> Said {
    Desk::new(CONFIG).run(&[arguments, &["--hosts", "here,here,here"]].concat())
}

#[test]
fn followers_relay_between_hosts() {
    let said = here(&["run", "x.toml", "--json", "--check", "--set", "relays=chain"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(whole(&said.out)["points"][0]["routing"]["relayed_frames"].as_u64() > Some(0), "{}", said.out);
}

#[test]
fn the_cores_of_a_replica_share_its_host_without_a_warning() {
    let said = here(&["run", "x.toml", "--json", "--check", "--set", "cores=2"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let point = &whole(&said.out)["points"][0];
    assert_eq!(point["hosts"]["replicas"].as_array().map(Vec::len), Some(6), "{point}");
    assert!(!point["warnings"].to_string().contains("replicas shared"), "{}", point["warnings"]);
}

#[test]
#[ignore = "long"]
fn two_builds_take_turns_on_the_hosts() {
    let desk = Desk::new(CONFIG);
    let set = ["--set", "repetitions=2", "--hosts", "here,here,here"];
    let said = desk.run(&[&["run", "x.toml", "--interleave", PROGRAM], &set[..]].concat());
    assert_eq!(said.code, Some(6), "two repetitions decide nothing: {said:?}");
    for build in ["base", "new"] {
        let manifest = manifest(&desk.only_run("results").join(build));
        assert_eq!(manifest["spec"]["cluster"]["placement"], "hosts", "{build}");
    }
}

#[test]
#[ignore = "long"]
fn automatic_repetitions_run_whole_rounds_on_the_hosts() {
    let set = [
        "protocol=raft,multipaxos",
        "repetitions=auto",
        "precision=50%",
        "budget=10m",
        "warmup=10ms",
        "until_answered=50",
    ];
    let said = here(&[&["run", "x.toml", "--json"][..], &support::set_arguments(&set)].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let document = whole(&said.out);
    let points = document["points"].as_array().expect("points");
    let rounds = |protocol: &str| points.iter().filter(|point| point["axes"]["protocol"] == protocol).count();
    assert!(rounds("raft") >= 10 && rounds("raft") == rounds("multipaxos"), "{}", said.err);
    assert!(points.iter().all(|point| point["hosts"].is_object()));
}

/// The search is interrupted, because its findings depend on the machine's speed. `tune.rs` checks findings in virtual time.
#[test]
#[ignore = "long"]
fn tune_searches_on_the_hosts() {
    let goal = ["--goal", "max-throughput", "--slo", "p99<10s", "--hosts", "here,here,here"];
    let set = support::set_arguments(&["tune=[batch.window]", "window=[1,4]"]);
    let desk = Desk::new(CONFIG);
    // The search cannot end before its standard error is read.
    let (mut reader, writer) = pipe_with_room(1500);
    let child = desk.command(&[&["tune", "x.toml"], &goal[..], &set].concat()).stderr(writer).spawn().expect("tune");
    wait_until("a step with each window", || desk.stored("steps.jsonl").matches('\n').count() >= 2);
    signal(&child, Signal::INT);
    let mut err = String::new();
    reader.read_to_string(&mut err).expect("UTF-8");
    assert!(end(child).code == Some(1) && err.contains("error: interrupted"), "{err}");
    assert_eq!(whole(&desk.stored("tune.json"))["host"]["hosts"], 3);
    for (step, window) in desk.stored("steps.jsonl").lines().map(whole).zip(["1", "4"]) {
        let run =
            desk.only_run(&desk.only_run("results").join(step["run"].as_str().expect("a folder")).to_string_lossy());
        assert_eq!(manifest(&run)["spec"]["cluster"]["placement"], "hosts");
        assert!(
            step["settings"]["batch.window"] == window && step["seen"]["throughput"].as_f64() > Some(0.0),
            "{step}"
        );
    }
}

#[test]
#[ignore = "long unless optimised"]
fn points_that_need_one_machine_are_left_out() {
    let said = here(&["run", "x.toml", "--json", "--set", "transport=[mem,tokio-tcp]"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert_eq!(whole(&said.out)["points"].as_array().map(Vec::len), Some(1));
    assert!(said.err.contains("1 of 2 points of hosts are left out"), "{said:?}");
    fails(&here(&["run", "gossip-fanout"]), 2, &["--hosts: no point of gossip-fanout can run over several hosts"]);
}

#[test]
#[ignore = "long"]
fn a_placement_that_contradicts_the_option_is_refused() {
    let threads = ["--set", "cluster.placement=threads"];
    fails(&here(&[&["run", "x.toml"], &threads[..]].concat()), 2, &["is not \"hosts\": leave out --hosts"]);
    let said = Desk::new(CONFIG).run(&["run", "x.toml", "--set", "cluster.placement=hosts"]);
    fails(&said, 2, &["is \"hosts\": name them with --hosts"]);
    // A run that began on this machine goes on here.
    let desk = Desk::new(CONFIG);
    let said = desk.run(&["run", "x.toml", "--quiet"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let run = desk.only_run("results");
    edit_manifest(&run, |manifest| manifest["state"] = "interrupted".into());
    let resumed = desk.run(&["run", "--resume", &run.display().to_string(), "--hosts", "here"]);
    fails(&resumed, 2, &["leave out --hosts"]);
}

#[test]
fn the_link_test_for_quic_ends_without_a_panic() {
    let said = here(&["run", "x.toml", "--set", "transport=quic"]);
    assert!(said.code == Some(0) && !said.err.contains("panicked"), "{said:?}");
}

#[test]
#[ignore = "long"]
fn rates_that_are_found_on_the_hosts_are_steps_of_the_ladder() {
    let steps = [
        "1", "112", "125", "14", "16", "18", "2", "224", "25", "28", "315", "355", "4", "45", "5", "56", "63", "71",
        "8", "9",
    ];
    // The window keeps the highest sustained rate, and so the load on this machine, low.
    let set = ["rate=auto", "emulation=shape", "delay=500us", "window=1", "warmup=10ms", "until_answered=20"];
    let said = here(&[&["run", "x.toml", "--json"][..], &support::set_arguments(&set)].concat());
    assert!(said.code == Some(0) && said.err.contains("searched hosts: "), "{}", said.err);
    for point in support::desk::whole(&said.out)["points"].as_array().expect("points") {
        let rate = point["axes"]["rate"].to_string();
        assert!(point["hosts"].is_object() && steps.contains(&rate.replace('.', "").trim_matches('0')), "{rate}");
    }
}
