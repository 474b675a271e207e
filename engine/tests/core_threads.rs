//! Closed loops with more nodes than cores: the nodes of a core take turns on one thread. The unit tests of
//! `cluster/core_thread.rs` check how its CPU time is divided.

use crate::support;

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::thread;

use quorumbench::results::PointResult;
use quorumbench::run::{self, Experiment, NoObserver};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::Value as Json;
use support::desk::{Desk, Said};
use support::{spec_with, uring_works};

const CONFIG: &str = "name = 'shared'
    cluster = { protocol = 'raft', transport = 'mem', election_timeout = '10m' }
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
fn run_on(cores: usize, config: &str, set: &[&str]) -> (PointResult, usize) {
    let spec = spec_with(config, &[], set);
    on_cores(cores, || {
        let out = tempfile::tempdir().expect("a temporary folder");
        let config = Path::new("shared.toml");
        let experiment = Experiment { spec: &spec, config, out: out.path(), command_line: Vec::new(), check: true };
        let mut finished = run::run(&experiment, &AtomicBool::new(false), &mut NoObserver).expect("it runs");
        assert!(finished.failure.is_none(), "{set:?}: {:?}", finished.failure);
        support::assert_no_hang(finished.points[0].window_ns);
        finished.points.remove(0)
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
    orders_and_accounts(2, &["wait=yield", "replicas=5", "clients=2"]);
    if uring_works() {
        orders_and_accounts(2, &["transport=uring", "protocol=zab", "replicas=7"]);
        orders_and_accounts(1, &["transport=uring", "payload=256KiB", "bytes=1MiB", "commands=1", "outstanding=4"]);
    }
}

#[test]
fn a_node_keeps_its_own_thread_if_the_config_needs_or_asks_for_that() {
    let faulty = format!("{CONFIG}\n[[faults]]\nat = '100ms'\nkind = 'pause'\ntarget = 'follower'\nfor = '50ms'");
    let open = CONFIG.replace("arrival = 'closed', outstanding = 16", "rate = 5000");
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
