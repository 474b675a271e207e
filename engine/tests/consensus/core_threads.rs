//! The threads of nodes: one for each, or one for each core. The unit tests of `cluster/core_thread.rs` check how the CPU time
//! of a shared thread is divided.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::thread;

use quorumbench_cli::run::{self, Experiment, NoObserver};
use quorumbench_config::spec::Spec;
use quorumbench_harness::results::PointRecord;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::Value as Json;
use support::desk::{Desk, Said};
use support::{spec_with, uring_works};

use crate::support;

const CONFIG: &str = "name = 'shared'
    cluster = { protocol = 'raft', transport = 'mem', threads = 'shared', election_timeout = '10m' }
    batch = { commands = 4 }
    load = { arrival = 'closed', outstanding = 16 }
    run = { warmup = '20ms', duration = '2m', until_answered = 200 }";

/// Runs `work` on at most `cores` cores. Returns its result with the number of cores that it had.
fn on_cores<T: Send>(cores: usize, work: impl FnOnce() -> T + Send) -> (T, usize) {
    let pinned = || {
        let (allowed, mut few) = (sched_getaffinity(None).expect("the kernel says"), CpuSet::new());
        (0..CpuSet::MAX_CPU).filter(|&core| allowed.is_set(core)).take(cores).for_each(|core| few.set(core));
        sched_setaffinity(None, &few).expect("they are ours");
        (work(), few.count() as usize)
    };
    thread::scope(|scope| scope.spawn(pinned).join().expect("the work is done"))
}

/// Measures and checks one point on at most `cores` cores. Returns it with the number of cores that it had.
fn run_on(cores: usize, config: &str, set: &[&str]) -> (PointRecord, usize) {
    let spec = spec_with(config, &[], set);
    on_cores(cores, || {
        let out = tempfile::tempdir().expect("a temporary folder");
        let config = Path::new("shared.toml");
        let experiment = Experiment { spec: &spec, config, out: out.path(), command_line: Vec::new(), check: true };
        let finished = run::run(&experiment, &AtomicBool::new(false), &mut NoObserver).expect("it runs");
        assert!(finished.failure.is_none(), "{set:?}: {:?}", finished.failure);
        let point: PointRecord = support::lines(&finished).remove(0);
        support::assert_no_hang(point.window_ns);
        point
    })
}

fn orders_and_accounts(cores: usize, set: &[&str]) {
    let (point, cores) = run_on(cores, CONFIG, set);
    assert_eq!(point.chosen.get("threads"), Some(&Json::from(cores)), "{set:?}");
    assert!(point.checked && point.commands >= 200 && point.errors == 0, "{set:?}: {:?}", point.warnings);
    let cost = &point.cost;
    let (replicas, clients) = (cost.replica_cpu_ns_per_command, cost.client_cpu_ns_per_command);
    assert!(replicas > 0.0 && clients > 0.0, "{set:?}: {cost:?}");
}

#[test]
fn all_nodes_share_the_only_core() {
    orders_and_accounts(1, &[]);
}

#[test]
fn nodes_on_two_threads_order_one_command_at_a_time() {
    orders_and_accounts(2, &["protocol=zab", "outstanding=1"]);
}

#[test]
#[ignore = "long"]
fn nodes_share_threads_over_sockets_and_in_every_way_to_wait() {
    orders_and_accounts(2, &["transport=quic", "protocol=multipaxos"]);
    orders_and_accounts(1, &["transport=quic", "wait=spin"]);
    orders_and_accounts(2, &["machine=kv", "reads=0.5", "pin=off"]);
    orders_and_accounts(2, &["machine=bank", "groups=2"]);
    orders_and_accounts(2, &["wait=yield", "replicas=5", "clients=2"]);
    if uring_works() {
        orders_and_accounts(2, &["transport=uring", "protocol=zab", "replicas=7"]);
        orders_and_accounts(1, &["transport=uring", "payload=256KiB", "bytes=1MiB", "commands=1", "outstanding=4"]);
    }
}

/// Runs a sweep on one core, with a thread for each node. Returns the output and the stored points.
fn sweep(set: &[&str]) -> (Said, Vec<PointRecord>) {
    let desk = Desk::new(&CONFIG.replace("threads = 'shared', ", ""));
    let mut command = desk.command(&[&["run", "x.toml", "-q", "-v"], &support::set_arguments(set)[..]].concat());
    let (said, _) = on_cores(1, || Said::from(command.output().expect("the program")));
    assert_eq!(said.code, Some(0), "{said:?}");
    (said, support::points_on_disk(&desk.only_run("results")))
}

#[test]
#[ignore = "long unless optimised"]
fn the_program_chooses_alike_for_all_transports_machines_and_logs() {
    let (said, points) = sweep(&["transport=[mem,tokio-tcp]", "machine=[null,kv]", "durability=[none,page-cache]"]);
    assert_eq!(points.len(), 8);
    for point in &points {
        let mut expected = serde_json::json!({"pin": "off", "window": 512, "commit_notice": "piggyback"});
        if point.axes["machine"] == "kv" {
            expected["preload"] = "off".into();
        }
        if let Some(congestion) = &point.tcp_congestion {
            expected["congestion"] = congestion.as_str().into();
        }
        expected["clients"] = 1.into();
        assert_eq!(Json::from(point.chosen.clone()), expected, "{:?}", point.axes);
        assert_eq!(point.axes["threads"], "own");
    }
    assert!(!said.out.contains(" window  "), "{}", said.out);
}

#[test]
#[ignore = "long unless optimised"]
fn large_values_over_sockets_unpin_all_points_of_a_config_with_too_few_cores() {
    for (set, expected) in [
        (["transport=[mem,tokio-tcp]", "payload=[16B,8KiB]"], "off"),
        (["transport=tokio-tcp", "payload=8191B"], "spread"),
        (["transport=tokio-tcp", "payload=99.9% 16B + 0.1% 16KiB"], "spread"),
        (["transport=mem", "payload=8KiB"], "spread"),
    ] {
        let (_, points) = sweep(&set);
        assert!(!points.is_empty() && points.iter().all(|point| point.chosen["pin"] == expected), "{set:?}");
    }
}

#[test]
fn a_choice_that_differs_between_rows_stands_in_the_table() {
    let (said, _) = sweep(&["commands=[1,8]", "pin=[auto,off]"]);
    let names = |line: &str| line.split_whitespace().take(3).collect::<Vec<_>>().join(" ");
    let rows: Vec<String> = said.out.lines().map(names).collect();
    for row in ["pin commands window", "off 1 2,048", "spread 8 256"] {
        assert!(rows.iter().any(|each| each == row), "{row}: {}", said.out);
    }
}

#[test]
fn points_that_need_a_thread_for_each_node_refuse_to_share() {
    let faulty = format!("{CONFIG}\n[[faults]]\nat = '100ms'\nkind = 'pause'\ntarget = 'follower'\nfor = '50ms'");
    let cases: [(&str, &[&str], &str); 7] = [
        (CONFIG, &["transport=[mem,tokio-tcp]", "threads=[own,shared]"], "`cluster.transport` \"tokio-tcp\""),
        (CONFIG, &["transport=quic", "placement=processes"], "`cluster.placement`"),
        (CONFIG, &["transport=uring", "zero_copy_threshold=1KiB"], "`transport.zero_copy_threshold`"),
        (CONFIG, &["durability=fsync"], "`storage.durability`"),
        (CONFIG, &["emulation=shape"], "`network.emulation`"),
        (CONFIG, &["arrival=poisson"], "`load.arrival`"),
        (&faulty, &[], "[[faults]]"),
    ];
    for (config, set, named) in cases {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let error = Spec::parse(config, "x.toml", &set).expect_err(named).to_string();
        assert!(error.contains(&format!("`cluster.threads` \"shared\" with {named}")), "{error}");
    }
}

#[test]
fn an_error_on_a_shared_thread_names_its_node_and_the_remedy() {
    if !uring_works() {
        return;
    }
    let desk = Desk::new(CONFIG);
    let mut errors = Vec::new();
    // Enough descriptors for the replicas' ports, and too few for the rings and connections of all nodes.
    for limit in 17..=22 {
        let mut command = desk.limited("-n", &limit.to_string(), &["run", "x.toml", "--set", "transport=uring"]);
        let (said, _) = on_cores(1, || Said::from(command.output().expect("a shell")));
        let error = said.err.lines().find(|line| line.starts_with("error: ")).expect("an error");
        assert!(error.ends_with("`ulimit -n`"), "{limit}: {error}");
        errors.push(error.to_owned());
    }
    // The thread is named after replica 0, and the client is its second node.
    assert!(errors.iter().any(|error| error.starts_with("error: client 0: ")), "{errors:#?}");
}
