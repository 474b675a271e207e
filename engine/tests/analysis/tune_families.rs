//! Searches in virtual time, one for each family, whose answers follow from the protocols.

use crate::support::desk::{Desk, whole};

/// Replicas are slow, so that runs at their highest rates are short.
const COMMANDS: &str =
    "cost = { frame = '100us' }\nbatch = { commands = 1 }\nrun = { warmup = '100ms', duration = '1s' }";

/// Returns the recommended settings.
fn recommended(config: &str, goal: &str, slo: &str) -> String {
    let desk = Desk::new(&format!("name = 'x'\n{config}"));
    let said = desk.run(&["tune", "x.toml", "--goal", goal, "--slo", slo, "--json", "--quiet", "--accept-send-lag"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    whole(&said.out)["recommendation"].as_str().unwrap_or_else(|| panic!("{said:?}")).to_owned()
}

#[test]
#[ignore = "long"]
fn swim_gets_the_longest_period_that_is_fast_enough_with_a_suspicion_that_kills_nobody() {
    let config = "tune = ['period', 'suspicion']
        cluster = { protocol = 'swim', transport = 'sim', nodes = 30 }
        network = { loss = 0.05 }
        swim = { period = ['100ms', '200ms', '1s'], suspicion = [0, 15] }";
    let settings = recommended(config, "min-traffic", "all-know-time<5s,false-deaths<=0");
    assert_eq!(settings, "--set swim.period=200ms --set swim.suspicion=15");
}

#[test]
#[ignore = "long"]
fn replicas_that_reconcile_send_operations_and_peel_back() {
    for (protocol, key, values, best) in [
        ("crdt", "crdt.sync", "['state', 'op']", "op"),
        ("database", "database.digest", "['whole', 'peel-back']", "peel-back"),
    ] {
        let config = format!(
            "tune = ['{key}']\n{key} = {values}\ncluster = {{ protocol = '{protocol}', transport = 'sim', nodes = 8 }}
            replication = {{ trials = 2, updates = 50, elements = 100 }}"
        );
        assert_eq!(recommended(&config, "min-traffic", "rounds-to-agree<50"), format!("--set {key}={best}"));
    }
}

#[test]
#[ignore = "long"]
fn families_with_commands_get_the_settings_that_meet_limits_on_their_own_figures() {
    for (config, slo, expected) in [
        (
            "tune = ['quorum.read']\ncluster = { protocol = 'nwr', transport = 'sim', machine = 'kv' }
            quorum = { write = 1 }\nload = { reads = 0.5, keys = 'uniform:2', clients = 3 }
            network = { round_trips = 'a-b 2ms, a-c 40ms, b-c 40ms', client_regions = 'all' }",
            "p99<200ms,stale-reads<=0",
            "quorum.read=3",
        ),
        (
            "tune = ['scheme']\ncluster = { transport = 'sim', machine = 'bank', groups = 2 }
            transactions = { scheme = ['2pc', 'implicit'], cross = 1.0 }",
            "p99<200ms,awaited-records<2.5",
            "transactions.scheme=implicit",
        ),
        (
            "tune = ['replicas']\ncluster = { protocol = 'tendermint', transport = 'sim', replicas = [7, 4] }",
            "p99<500ms,height-messages<60",
            "cluster.replicas=4",
        ),
    ] {
        assert_eq!(recommended(&format!("{config}\n{COMMANDS}"), "max-throughput", slo), format!("--set {expected}"));
    }
}

/// Returns the words of a search's outcome, and its page.
fn searched(config: &str, options: &[&str]) -> (String, String) {
    let desk = Desk::new(&format!("name = 'x'\n{config}"));
    let said = desk.run(&[&["tune", "x.toml", "--accept-send-lag", "--goal"], options].concat());
    assert!(said.code == Some(0) && said.err.lines().count() <= 6, "{said:?}");
    let folder = desk.only_run("results");
    std::fs::remove_file(folder.join("report.html")).expect("a search writes its page");
    assert_eq!(desk.run(&["report", &folder.to_string_lossy()]).code, Some(0));
    let page = std::fs::read_to_string(folder.join("report.html")).expect("a page");
    (said.out.split_whitespace().collect::<Vec<_>>().join(" "), page)
}

#[test]
#[ignore = "long"]
fn the_lowest_p99_at_a_light_load_is_without_lingering() {
    let config =
        "tune = ['linger']\ncluster.transport = 'sim'\nload.rate = 1000\nbatch.linger = '2ms'\nrun.duration = '1s'";
    let (said, page) = searched(config, &["min-p99", "--set", "linger=[4ms,2ms,1ms,500us,10us]"]);
    assert!(said.contains("Recommended --set batch.linger=10us p99 "), "{said}");
    assert!(said.contains("at 1,000 commands/s") && page.contains("batch.linger=10us (recommended)"), "{said}");
}

#[test]
#[ignore = "long"]
fn a_config_without_keys_to_tune_gets_its_highest_rate() {
    let (said, _) =
        searched(&format!("cluster.transport = 'sim'\n{COMMANDS}"), &["max-throughput", "--slo", "p99<50ms"]);
    assert!(said.contains("SLO p99<50ms is met Throughput ") && said.contains("/s is sustained"), "{said}");
}

#[test]
fn the_page_of_a_search_for_the_least_fanout_plots_the_metric_of_the_slo() {
    let desk = Desk::new(
        "name = 'x'
        cluster = { protocol = 'gossip', transport = 'population', nodes = 30 }
        gossip = { style = 'rumor', exchange = 'push', interest = 'blind', stop = 'counter', k = 1, trials = 20 }",
    );
    assert_eq!(desk.run(&["tune", "x.toml", "--goal", "min-fanout", "--slo", "residue<10%", "--quiet"]).code, Some(0));
    let page = desk.stored("report.html");
    assert!(page.contains("residue over fanout") && page.contains("SLO: residue"));
}

/// With fan-out f, all of n nodes hear a rumor with the chance exp(-n exp(-f)) (Kermarrec et al. 2003): for 100 nodes, 96.7 % with
/// 8, and 99.8 % with 11. Partners differ, which lowers f a little.
#[test]
#[ignore = "long"]
fn the_least_fanout_that_reaches_everyone_is_near_the_logarithm_of_nodes_and_odds() {
    let config = "cluster = { protocol = 'gossip', transport = 'population', nodes = 100 }
        gossip = { style = 'rumor', exchange = 'push', interest = 'blind', stop = 'counter', k = 1, trials = 1000 }";
    let (said, _) = searched(config, &["min-fanout", "--slo", "reached-all>=99%"]);
    assert!((9..=10).any(|fanout| said.contains(&format!("is met Fanout {fanout} Basis"))), "{said}");
}
