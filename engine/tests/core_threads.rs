//! Closed loops with more nodes than cores: the nodes of a core take turns on one thread.

use crate::support;

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::AtomicBool;
use std::thread;

use quorumbench::results::PointResult;
use quorumbench::run::{self, Experiment, NoObserver};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::Value as Json;
use support::desk::{PROGRAM, Said};
use support::{spec_with, uring_works};

const CONFIG: &str = "name = 'shared'
    cluster = { protocol = 'raft', transport = 'mem', election_timeout = '2s' }
    batch = { commands = 4 }
    load = { arrival = 'closed', outstanding = 16 }
    run = { warmup = '20ms', duration = '1s' }";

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
fn run_on(cores: usize, config: &str, set: &[&str]) -> (PointResult, usize) {
    let spec = spec_with(config, &[], set);
    on_cores(cores, || {
        let out = tempfile::tempdir().expect("a temporary folder");
        let config = Path::new("shared.toml");
        let experiment = Experiment { spec: &spec, config, out: out.path(), command_line: Vec::new(), check: true };
        let mut finished = run::run(&experiment, &AtomicBool::new(false), &mut NoObserver).expect("it runs");
        assert!(finished.failure.is_none(), "{set:?}: {:?}", finished.failure);
        finished.points.remove(0)
    })
}

fn orders_and_accounts(cores: usize, set: &[&str]) {
    let (point, cores) = run_on(cores, CONFIG, set);
    assert_eq!(point.chosen.get("threads"), Some(&Json::from(cores)), "{set:?}");
    assert!(point.checked && point.commands > 0 && point.errors == 0, "{set:?}: {:?}", point.warnings);
    let cost = &point.cost;
    let (replicas, clients) = (cost.replica_cpu_ns_per_command, cost.client_cpu_ns_per_command);
    assert!(replicas > 0.0 && clients > 0.0, "{set:?}: {cost:?}");
    // Other tests add to the process's CPU time, so only the cores bound that of the nodes. A stall delays their last reading.
    let busy_cores = (replicas + clients) * point.completed_per_s / 1e9;
    assert!(busy_cores < 1.5 * cores as f64, "{set:?}: a thread is counted once, and not {busy_cores} cores");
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
    orders_and_accounts(2, &["wait=yield", "replicas=5", "clients=2"]);
    if uring_works() {
        orders_and_accounts(2, &["transport=uring", "protocol=zab", "replicas=7"]);
        orders_and_accounts(1, &["transport=uring", "payload=256KiB", "bytes=1MiB", "commands=1", "outstanding=4"]);
    }
}

#[test]
fn a_node_keeps_its_own_thread_if_the_config_needs_or_asks_for_that() {
    let faulty = format!("{CONFIG}\n[[faults]]\nat = '100ms'\nkind = 'pause'\ntarget = 'follower'\nfor = '50ms'");
    let open = CONFIG.replace("arrival = 'closed', outstanding = 16", "rate = 500");
    let cases: [(&str, &[&str]); 5] = [
        (CONFIG, &["pin=spread"]),
        (CONFIG, &["transport=tokio-tcp"]),
        (CONFIG, &["machine=kv"]),
        (&faulty, &[]),
        (&open, &[]),
    ];
    thread::scope(|scope| {
        for (config, set) in cases {
            scope.spawn(move || assert_eq!(run_on(1, config, set).0.chosen.get("threads"), None, "{config} {set:?}"));
        }
    });
}

#[test]
fn an_error_on_a_shared_thread_names_its_node_and_the_remedy() {
    if !uring_works() {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    fs::write(folder.path().join("x.toml"), CONFIG).expect("the folder is ours");
    let mut errors = Vec::new();
    // Enough descriptors for the replicas' ports, and too few for the rings and connections of all nodes.
    for limit in 17..=22 {
        let script = format!("ulimit -n {limit} && exec \"$@\"");
        let mut command = Command::new("sh");
        command.args(["-c", &script, "sh", PROGRAM, "run", "x.toml", "--set", "transport=uring"]).current_dir(&folder);
        let (said, _) = on_cores(1, || Said::from(command.output().expect("a shell")));
        let error = said.err.lines().find(|line| line.starts_with("error: ")).expect("an error");
        assert!(error.ends_with("`ulimit -n`"), "{limit}: {error}");
        errors.push(error.to_owned());
    }
    // The thread is named after replica 0, and the client is its second node.
    assert!(errors.iter().any(|error| error.starts_with("error: client 0: ")), "{errors:#?}");
}
