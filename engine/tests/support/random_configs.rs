//! Random configs of every subject that has commands, with every kind of fault.

use std::fmt::Write as _;

use quorumbench_config::spec::Spec;
use quorumbench_protocols::Prng;

pub fn pick<T: Copy>(prng: &mut Prng, choices: &[T]) -> T {
    choices[prng.below(choices.len() as u64) as usize]
}

const SUBJECTS: [&str; 12] =
    ["log", "reads", "groups", "shards", "bank", "stores", "quorums", "chains", "liars", "sagas", "editors", "regions"];

/// Draws a valid config of the seed's subject, in which one axis is compared, perhaps at two rates.
pub fn config(seed: u64, prng: &mut Prng) -> String {
    let family = SUBJECTS[seed as usize % SUBJECTS.len()];
    let mut configs = std::iter::repeat_with(|| draw(prng, family)).take(1000);
    configs
        .find(|config| Spec::parse(config, "x", &[]).is_ok())
        .unwrap_or_else(|| panic!("no config of {family} is valid"))
}

fn draw(prng: &mut Prng, family: &str) -> String {
    let replicas = if family == "shards" { 6 } else { pick(prng, &[3, 5]) };
    let clients = pick(prng, &[1, 2, 3]);
    let (axis, protocols, more) = match family {
        "stores" => ("protocol", "['raft', 'crdt-store', 'gossip-store']", "cluster.machine = 'kv'"),
        "reads" => {
            ("mode", "'raft'", "cluster.machine = 'kv'\nload.reads = 0.8\nreads.mode = ['index', 'lease', 'stale']")
        }
        "groups" => ("protocol", "['raft', 'zab']", "cluster.groups = 3"),
        "shards" => ("protocol", "['raft', 'multipaxos']", "cluster.groups = 2\ncluster.copies = 3"),
        "bank" => (
            "scheme",
            "'raft'",
            "cluster.machine = 'bank'\ncluster.groups = 2\ntransactions.scheme = ['2pc', 'implicit']",
        ),
        "quorums" => {
            ("protocol", "['raft', 'nwr']", "cluster.machine = 'kv'\nload.reads = 0.5\nload.keys = 'uniform:10'")
        }
        "chains" => ("protocol", "['raft', 'tendermint', 'nakamoto']", "chain.signatures = 'none'"),
        "liars" => ("protocol", "['raft', 'zab', 'tendermint']", "chain.signatures = 'none'\ncluster.liar = 'twins'"),
        "sagas" => (
            "scheme",
            "'raft'",
            "cluster.machine = 'bank'\ncluster.groups = 2\ntransactions = { scheme = ['tcc', 'saga'], accounts = 20, audits = 0.1 }",
        ),
        "editors" => ("protocol", "['crdt-store', 'gossip-store']", "cluster.machine = 'text'"),
        "regions" => {
            ("protocol", "['raft', 'zab']", "cluster.leader = 0\nnetwork.round_trips = 'a b 4ms, a c 4ms, b c 4ms'")
        }
        _ => ("protocol", pick(prng, &["['raft', 'multipaxos', 'zab']", "['raft', 'paxos']"]), ""),
    };
    let load = pick(prng, &["rate = 300", "rate = [200, 400]", "arrival = 'closed'\nload.outstanding = 6"]);
    let mut config = format!(
        "name = 'drawn'\ncluster.transport = 'sim'\ncluster.protocol = {protocols}\ncluster.replicas = {replicas}\n{more}\n\
         load.{load}\nload.clients = {clients}\nload.resend = '50ms'\nnetwork.client_delay = '5ms'\n\
         cluster.heartbeat = '30ms'\n\
         run = {{ warmup = '100ms', duration = '2s', repetitions = {}, seed = {} }}\n",
        pick(prng, &[1, 2, 4, 4]),
        prng.below(1000),
    );
    config += if family == "chains" { "" } else { "cluster.election_timeout = '150ms'\n" };
    // Replicas that are so slow never finish the elections of three groups.
    if ["log", "reads", "shards", "bank", "stores", "quorums"].contains(&family) {
        config += pick(prng, &["", "", "", "cost.turn = '4ms'\ncost.frame = '2ms'\n"]);
    }
    config += pick(prng, &["", "cost.sync = '100us'\n"]);
    if family != "bank" {
        config += pick(prng, &["", "load.timeout = '300ms'\n"]);
    }
    let metric = pick(prng, &["", "'p50'", "'p99', 'throughput'", "'no-service', 'errors'"]);
    if !metric.is_empty() {
        let _ = writeln!(config, "question = {{ figures = [{metric}], by = ['{axis}', 'rate'] }}");
    }
    let mut kinds = vec!["kill", "kill", "final kill", "final kill", "pause", "partition", "slow-link", "slow-disk"];
    kinds.extend([
        "power-off",
        "restart",
        "transfer",
        "slow",
        "split",
        "cut",
        "loss",
        "load",
        "add",
        "remove",
        "replace",
    ]);
    if prng.below(5) == 0 {
        kinds = vec!["final kill"];
    }
    for _ in 0..prng.below(6) {
        let (at, length, target) = (200 + 100 * prng.below(11), 100 + 100 * prng.below(6), prng.below(replicas));
        let rest = match pick(prng, &kinds) {
            "final kill" => "kind = 'kill'".to_owned(),
            kind @ ("restart" | "transfer" | "add" | "remove" | "replace") => format!("kind = '{kind}'"),
            kind @ ("slow" | "load") => format!("kind = '{kind}'\nfor = '{length}ms'\nfactor = 3"),
            "loss" => format!("kind = 'loss'\nfor = '{length}ms'\nloss = 0.2"),
            kind if kind.starts_with("slow") => format!("kind = '{kind}'\nfor = '{length}ms'\nextra = '20ms'"),
            kind => format!("kind = '{kind}'\nfor = '{length}ms'"),
        };
        let whom = match rest.split('\'').nth(1) {
            Some("cut" | "loss") => format!("from = {target}\nto = 'replicas'"),
            Some("load" | "add" | "transfer") => String::new(),
            _ => format!("target = {target}"),
        };
        let _ = writeln!(config, "[[faults]]\nat = '{at}ms'\n{whom}\n{rest}");
    }
    config
}

/// Draws a config of gossip, SWIM or CRDTs, with an axis of names and an axis of amounts.
pub fn config_with_trials(seed: u64, prng: &mut Prng) -> String {
    let (protocol, metrics, table) = match seed % 3 {
        0 => (
            "gossip",
            "'traffic', 'rounds', 'residue'",
            format!(
                "exchange = ['push', 'pull', 'push-pull']\nk = {}\ntrials = 20",
                pick(prng, &["1", "[2, 4]", "[1, 3, 9]"])
            ),
        ),
        1 => (
            "swim",
            "'messages-per-period', 'first-detection'",
            format!("lifeguard = [false, true]\nslow_nodes = {}\ntrials = 8", pick(prng, &["0", "[0, 2]"])),
        ),
        _ => (
            "crdt",
            "'bytes-per-update', 'rounds-to-agree'",
            format!(
                "sync = ['state', 'delta', 'op']\ntype = {}\n[replication]\nupdates = 30\ntrials = 5",
                pick(prng, &["'or-set'", "['g-counter', 'lww-map']"])
            ),
        ),
    };
    format!(
        "name = 'drawn'\nquestion.metrics = [{metrics}]\nrun.seed = {}\n\
         cluster = {{ protocol = '{protocol}', transport = 'sim', nodes = {} }}\n[{protocol}]\n{table}\n",
        prng.below(1000),
        pick(prng, &["[8, 16]", "[6, 12, 24]"]),
    )
}
