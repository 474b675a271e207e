//! Gossip and SWIM as processes, and over hosts that are all this machine.

use quorumbench_testing::wait_until;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, end, whole};

const GOSSIP: &str = "name = 'x'
cluster = { protocol = 'gossip', transport = ['tcp', 'quic'], nodes = 60 }
gossip = { style = 'anti-entropy', exchange = 'push-pull', interval = '20ms', trials = 2 }
";

const SWIM: &str = "name = 'x'
cluster = { protocol = 'swim', transport = ['tcp', 'quic'], nodes = 12 }
swim = { period = '20ms', suspicion = 3, periods_after = 20, rejoin = true, lifeguard = true, newcomers = 2, trials = 2 }
";

fn points(config: &str, arguments: &[&str]) -> Vec<Json> {
    let said = Desk::new(config).run(&[&["run", "x.toml", "--json"], arguments].concat());
    let points = whole(&said.out)["points"].as_array().cloned().unwrap_or_default();
    assert_eq!(points.len(), 2, "{said:?}");
    points
}

#[test]
fn an_update_reaches_the_nodes_of_all_processes() {
    for point in points(GOSSIP, &["--set", "placement=processes", "--set", "hosts=3"]) {
        assert_eq!(
            (&point["epidemic"]["residue"]["max"], &point["real"]["hosts"]),
            (&json!(0.0), &json!(3)),
            "{point}"
        );
        assert!(point["real"]["travelled"].as_f64() > Some(0.5) && point["real"]["malformed"] == 0, "{point}");
        assert!(point["axes"]["placement"] == "processes" && point["hosts"].is_null(), "{point}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_point_stores_the_host_of_each_process() {
    for config in [GOSSIP, SWIM] {
        for point in points(config, &["--hosts", "here,here,here", "--set", "hosts=4"]) {
            assert_eq!(point["hosts"]["names"], json!(["here", "here", "here", "here"]), "{point}");
            assert!(point["hosts"]["clock_error_ns"].is_u64() && point["real"]["malformed"] == 0, "{point}");
        }
    }
}

#[test]
fn a_mesh_forwards_large_updates_over_each_transport() {
    let config = "name = 'x'
        cluster = { protocol = 'gossip', transport = ['tcp', 'quic'], nodes = 6, hosts = 2 }
        gossip = { style = 'mesh', payload = '40kB', trials = 2 }";
    for point in points(config, &[]) {
        assert!(point["epidemic"]["residue"]["max"] == 0.0 && point["real"]["malformed"] == 0, "{point}");
        assert!(point["real"]["travelled"].as_f64() > Some(0.4) && point["timed"]["all"]["reached"] == 1.0, "{point}");
    }
}

#[test]
#[ignore = "long"]
fn each_update_of_a_stream_reaches_the_nodes_of_all_hosts() {
    for gossip in ["style = 'eager-push'", "interest = 'blind', interval = '20ms', max_message = '1kB'"] {
        let config = format!(
            "name = 'x'
            cluster = {{ protocol = 'gossip', transport = ['tcp', 'quic'], nodes = 8, hosts = 2 }}
            load = {{ stream = true, arrival = 'constant', rate = 40 }}
            gossip = {{ fanout = 7, {gossip} }}
            run = {{ warmup = '210ms', duration = '500ms' }}"
        );
        for point in points(&config, &["--hosts", "here,here"]) {
            assert!(point["commands"] == 20 && point["response_ns"]["count"] == 20 * 7, "{point}");
            assert_eq!(point["stream"]["hosts"]["names"], json!(["here", "here"]), "{point}");
        }
    }
}

#[test]
fn a_dry_run_says_where_the_nodes_go() {
    let said = Desk::new(SWIM).run(&["run", "x.toml", "--dry-run", "--hosts", "n[1-3]"]);
    assert!(said.code == Some(0) && said.out.contains("nodes on n1, n2, n3, in turn"), "{said:?}");
}

#[test]
fn a_process_that_dies_is_named_and_takes_the_others_along() {
    let desk = Desk::new(GOSSIP);
    let set = ["transport=tcp", "placement=processes", "hosts=3", "interval=1s", "trials=100"];
    let run =
        desk.command(&[&["run", "x.toml"][..], &crate::support::set_arguments(&set)].concat()).spawn().expect("a run");
    let children = || -> Vec<i32> {
        let listed = std::fs::read_to_string(format!("/proc/{0}/task/{0}/children", run.id())).unwrap_or_default();
        let is_host = |pid: &&str| {
            std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("host "))
        };
        listed.split_whitespace().filter(is_host).map(|pid| pid.parse().expect("a process id")).collect()
    };
    wait_until("three hosts", || children().len() == 3);
    let hosts = children();
    kill_process(Pid::from_raw(hosts[1]).expect("a process id"), Signal::KILL).expect("its own process");
    let said = end(run);
    assert!(said.code == Some(1) && said.err.contains("host 1 (process"), "{said:?}");
    assert!(hosts.iter().all(|pid| !std::path::Path::new(&format!("/proc/{pid}")).exists()), "{hosts:?}");
}
