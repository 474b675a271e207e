//! NICs, costs of CPU and disks in virtual time, against arithmetic and against measurements of real TCP.

use std::fs;

use serde_json::Value as Json;

use crate::support::desk::{Desk, fails};
use crate::support::reported::lines;
use crate::support::set_arguments;
use crate::support::simulated_run::SimulatedRun;

const SIM: &str = "name = 'x'\ncluster.transport = 'sim'\nrun = { warmup = '200ms', duration = '2s' }\n";
const FREE: [&str; 3] = ["turn=0s", "frame=0s", "kib=0s"];
const ONE_AT_A_TIME: [&str; 2] = ["arrival=closed", "outstanding=1"];
const SATURATED: [&str; 5] = ["arrival=closed", "outstanding=64", "commands=8", "payload=1KiB", "card=100Mbit"];

fn run(more: &str, set: &[&[&str]]) -> SimulatedRun {
    SimulatedRun::of(&format!("{SIM}{more}"), &set.concat())
}

fn stored(ran: &SimulatedRun) -> Vec<Json> {
    lines(&ran.desk.only_run("results"))
}

#[track_caller]
fn assert_near(ran: &SimulatedRun, place: &str, expected: &[f64], tolerance: f64) {
    let mut lines = stored(ran);
    lines.sort_by_key(|line| line["axes"]["replicas"].as_u64());
    let values: Vec<f64> = lines.iter().map(|line| line.pointer(place).and_then(Json::as_f64).expect(place)).collect();
    let is_near = |(value, expected): (&f64, &f64)| (value / expected - 1.0).abs() <= tolerance;
    assert!(values.len() == expected.len() && values.iter().zip(expected).all(is_near), "{values:?}, not {expected:?}");
}

/// The throughputs are those of real TCP under `tc`, as `scripts/measurements/nics.py` measures them.
#[test]
#[ignore = "long unless optimised"]
fn the_leaders_nic_is_shared_by_its_followers() {
    let ran = run("", &[&SATURATED, &["replicas=3,5,9"]]);
    assert_near(&ran, "/completed_per_s", &[5684.0, 2862.0, 1434.0], 0.05);
    ran.says("Bottleneck: the leader's NIC");
    ran.never_says("no NIC");
}

#[test]
#[ignore = "long unless optimised"]
fn a_nic_holds_over_links_that_lose_packets() {
    assert_near(&run("", &[&SATURATED, &["loss=0.001", "duration=5s"]]), "/completed_per_s", &[5684.0], 0.1);
}

/// The open slots of 32 MiB take about one election timeout over a NIC, and those of 128 MiB four. No batch times out.
#[test]
#[ignore = "long unless optimised"]
fn every_protocol_recovers_with_large_values_in_flight_and_without_a_flood_of_copies() {
    let kill = "faults = [{ at = '1s', kind = 'kill', target = 'leader' }]";
    let load = ["arrival=closed", "outstanding=[32,128]", "payload=1MiB", "card=1Gbit", "warmup=3s", "duration=10s"];
    let lines = stored(&run(kill, &[&load, &["protocol=raft,multipaxos,zab", "resend=10s"]]));
    assert_eq!(lines.len(), 6);
    for line in lines {
        let number = |place: &str| line.pointer(place).and_then(Json::as_f64).expect(place);
        let (axes, outstanding) = (&line["axes"], number("/axes/outstanding"));
        let crossing_ns = outstanding * f64::from(1 << 20) * 8.0;
        assert!(number("/faults/0/gap_ns") < 1.5e9 + 2.0 * crossing_ns, "{axes}: {}", line["faults"]);
        assert_eq!(line["errors"], 0, "{axes}");
        assert!(number("/resent") <= 4.0 * outstanding, "{axes}: {}", line["resent"]);
        assert!(number("/nodes/leader_bytes_per_s") <= 125e6, "{axes}: {}", line["nodes"]);
    }
}

#[test]
fn clients_share_the_nic_of_the_replica_that_they_send_to() {
    let ran = run("", &[&SATURATED, &["protocol=echo", "replicas=1", "clients=8"]]);
    assert_near(&ran, "/completed_per_s", &[12.5e6 / 1039.0 * 1448.0 / 1538.0], 0.02);
    ran.says("replica 0 received at 100 % of its NIC bandwidth of 12.5 MB/s");
}

#[test]
fn a_large_frame_on_an_idle_path_pays_for_its_bytes_once() {
    let ran = run("", &[&ONE_AT_A_TIME, &FREE, &["protocol=echo", "replicas=1", "payload=1MB", "card=100Mbit"]]);
    assert_near(&ran, "/response_ns/p50", &[80e6 * 1538.0 / 1448.0], 0.005);
}

#[test]
fn an_overloaded_nic_deposes_no_leader() {
    let ran = run("", &[&["card=100Mbit", "payload=4KiB", "rate=5000", "replicas=5"]]);
    ran.says("Bottleneck: the leader's NIC");
    assert!(
        stored(&ran)[0]["events"].as_array().expect("events").iter().all(|event| event["at_ns"].as_i64() < Some(0))
    );
}

#[test]
fn a_dead_follower_takes_none_of_the_leaders_nic() {
    let ran = run("faults = [{ at = '0s', kind = 'kill', target = 'follower' }]", &[&SATURATED]);
    assert_near(&ran, "/completed_per_s", &[2.0 * 5684.0], 0.05);
}

#[test]
fn a_sweep_without_a_nic_says_what_it_leaves_out() {
    run("", &[&["replicas=3,5", "rate=100"]]).says("sending more takes no time; set network.nic");
    let gossip = "name = 'x'\ncluster = { protocol = 'gossip', transport = 'sim', nodes = 50 }\ngossip.trials = 2";
    SimulatedRun::of(gossip, &["fanout=1,2"]).says("sending more takes no time");
}

#[test]
#[ignore = "long unless optimised"]
fn a_nic_gives_a_large_fanout_a_price() {
    let config =
        "name = 'x'\ncluster = { protocol = 'gossip', transport = 'sim', nodes = 200 }\nquestion.figures = 'rounds'
        gossip = { style = 'rumor', exchange = 'push', trials = 4, fanout = 16, payload = '10KB', interval = '10ms' }";
    let rounds = SimulatedRun::of(config, &["card=1MB,1GB"]).values("rounds");
    assert!(rounds[0] > 2.0 * rounds[1], "{rounds:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_send_is_charged_for_each_peer_of_a_turn_and_a_command_for_each_replica() {
    for (batches, place) in [(1.0, "outstanding=1"), (16.0, "outstanding=16")] {
        let set = ["protocol=echo", "replicas=1", "arrival=closed", "commands=1", "send=16us", "command=1us", place];
        assert_near(&run("", &[&FREE, &set]), "/cost/replica_cpu_ns_per_command", &[16e3 / batches + 1e3], 0.01);
    }
    let ran = run("", &[&FREE, &["replicas=3,5", "command=10us", "rate=1000"]]);
    assert_near(&ran, "/cost/replica_cpu_ns_per_command", &[30e3, 50e3], 0.01);
    let ran = run("", &[&FREE, &["slot=80us", "arrival=closed", "outstanding=8", "commands=8"]]);
    assert_near(&ran, "/cost/replica_cpu_ns_per_command", &[30e3], 0.01);
}

#[test]
#[ignore = "long unless optimised"]
fn leader_and_followers_apply_commands_at_the_same_time() {
    let ran = run("", &[&["command=200us", "rate=4000,6000"]]);
    assert_eq!(stored(&ran).iter().filter(|line| line["limit"]["resource"] == "cpu").count(), 1, "{:?}", ran.answer);
}

const ONE_DISK: [&str; 3] = ["replicas=1", "client_delay=0s", "duration=20s"];

#[test]
#[ignore = "long unless optimised"]
fn syncs_have_the_percentiles_of_a_file_which_the_stored_run_does_not_need() {
    let desk = Desk::new(&format!("{SIM}cost.sync = 'fio.json'"));
    let fio =
        r#"{"jobs": [{"sync": {"lat_ns": {"percentile": {"50.0": 1000000, "90.0": 2000000, "99.0": 8000000}}}}]}"#;
    fs::write(desk.path("fio.json"), fio).expect("written");
    let set = [&ONE_AT_A_TIME[..], &FREE, &ONE_DISK].concat();
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set_arguments(&set)[..]].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    let run = desk.only_run("results");
    let line = &lines(&run)[0];
    for (name, ns) in [("p50", 1e6), ("p90", 2e6), ("p99", 8e6)] {
        assert!((line["response_ns"][name].as_f64().expect(name) / ns - 1.0).abs() < 0.1, "{}", line["response_ns"]);
    }
    fs::remove_file(desk.path("fio.json")).expect("removed");
    assert_eq!(line["axes"]["sync"], "p50 1ms, p90 2ms, p99 8ms");
    assert_eq!(desk.run(&["report", run.to_str().expect("UTF-8")]).code, Some(0));
    fails(&desk.run(&["run", "x.toml"]), 2, &["`cost.sync` cannot read `fio.json`"]);
}

#[test]
fn a_slow_disk_delays_commits_only_if_the_quorum_needs_it() {
    let set = [&ONE_AT_A_TIME[..], &FREE, &["sync=1ms", "replicas=2,3", "delay=0s", "client_delay=0s"]];
    let ran = run("disks = [{ replica = 1, sync = '10ms' }]", &set);
    assert_near(&ran, "/response_ns/p50", &[10e6, 1e6], 0.01);
}

#[test]
fn a_config_with_real_logs_runs_in_virtual_time_and_says_what_syncs_take() {
    let said = Desk::new("").run(&["run", "failover", "--set", "transport=sim", "--set", "rate=200", "--point", "1"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    assert!(
        said.err.split_whitespace().collect::<Vec<_>>().join(" ").contains("no time, until you set `cost.sync`"),
        "{said:?}"
    );
}

#[test]
#[ignore = "long unless optimised"]
fn a_calibration_on_simulated_runs_returns_their_costs() {
    let costs =
        ["turn=70us", "frame=1500ns", "kib=2us", "send=30us", "slot=9us", "command=4us", "disk_bandwidth=125MB"];
    let set = [&costs[..], &["transport=sim", "sync=p50 1ms, p99 8ms", "warmup=20ms", "duration=200ms"]].concat();
    let said = Desk::new("").run(&[&["calibrate", "--quiet"], &set_arguments(&set)[..]].concat());
    assert_eq!(said.code, Some(0), "{said:?}");
    for (key, value) in costs.iter().filter_map(|cost| cost.split_once('=')) {
        assert!(said.out.contains(&format!("\n{key} = \"{value}\"\n")), "{key}: {}", said.out);
    }
    assert!(said.out.contains("p50 1ms") && said.out.contains("on validation runs: 0 %"), "{}", said.out);
    let desk = Desk::new(&(Desk::new("").run(&["list", "capacity"]).out + &said.out));
    assert_eq!(desk.run(&["run", "x.toml", "--dry-run"]).code, Some(0));
}

#[test]
fn a_calibration_refuses_what_it_cannot_measure() {
    for (set, why) in [
        ("replicas=4", "chosen for you"),
        ("protocol=raft,zab", "no list"),
        ("protocol=paxos", "fitted to a leader"),
        ("wait=spin", "always busy"),
    ] {
        fails(&Desk::new("").run(&["calibrate", "--set", set]), 2, &[why]);
    }
}

#[test]
#[ignore = "long"]
fn zookeepers_table_is_predicted_within_a_quarter() {
    let ran = SimulatedRun::bundled("zookeeper-2010", &["repetitions=1"]);
    assert_near(&ran, "/completed_per_s", &[21e3, 18e3, 14e3, 12e3, 8e3], 0.25);
    let largest = &ran.document["findings"]["metrics"][0]["rows"][0]["values"][4];
    assert!(largest["name"] == "13" && largest["reference"] == 8000.0, "{largest}");
    ran.says("against the reference of 8,000");
}

#[test]
#[ignore = "long"]
fn capacity_names_the_limit_of_each_curve() {
    let ran = SimulatedRun::bundled("capacity", &["protocol=raft", "replicas=3,25"]);
    ran.says("Bottleneck: the leader's NIC");
    ran.says("Basis: a simulated NIC was within about 5 % of real TCP");
}
