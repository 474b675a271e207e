//! The problems that an answer finds without a stored warning, such as outages and overloads.

use serde_json::Value as Json;

use super::best::{FAILOVER, FLEXIBLE, findings, kinds_of_problems};
use crate::support::desk::Desk;
use crate::support::set_arguments;
use crate::support::simulated_run::{CLUSTER, FOLLOWERS_DIE, OPEN, SimulatedRun};

#[test]
#[ignore = "long unless optimised"]
fn a_fault_that_leaves_too_few_voters_for_an_election_is_a_problem_although_the_leader_survives() {
    let kill = |targets: &str| {
        findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = {targets} }}]"), &[])
    };
    assert!(kinds_of_problems(&kill("[3, 4]")).contains(&"no_election"));
    assert!(!kinds_of_problems(&kill("4")).contains(&"no_election"));
}

#[test]
#[ignore = "long unless optimised"]
fn a_client_timeout_at_the_median_latency_is_no_overload() {
    let found = findings(FAILOVER, &["load.timeout=10ms", "delay=4ms", "jitter=1ms", "duration=30s"]);
    let kinds = kinds_of_problems(&found);
    assert!(kinds.contains(&"errors") && !kinds.contains(&"early_overload"), "{kinds:?}");
}

#[test]
fn commands_that_wait_for_the_limit_in_flight_name_it_first() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        load = { rate = 2500, in_flight_limit = 8, timeout = '1s' }
        cost.sync = '4ms'
        run.duration = '3s'";
    let found = findings(config, &[]);
    let generator = found["problems"].as_array().unwrap().iter().find(|it| it["kind"] == "generator").unwrap();
    assert!(generator["description"].as_str().unwrap().contains("load.in_flight_limit"));
}

#[test]
fn a_named_overload_counts_every_listed_rate() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost.command = ['500us', '2ms']
        load.rate = [1_000, 4_000]
        run = { warmup = '100ms', duration = '1s' }";
    let found = findings(config, &[]);
    let overload = found["problems"].as_array().unwrap().iter().find(|it| it["kind"] == "overload").unwrap();
    assert_eq!(overload["scope"]["count"], 3);
}

#[test]
#[ignore = "long unless optimised"]
fn a_slow_follower_keeps_p99_and_a_slow_leader_does_not() {
    let config = |target: &str| {
        format!(
            "name = 'x'
            cluster.transport = 'sim'
            cost.command = '100us'
            load.rate = 1_000
            run.duration = '3s'
            faults = [{{ at = '1s', kind = 'slow', factor = 3, target = '{target}' }}]"
        )
    };
    assert_eq!(findings(&config("follower"), &[])["faults_kept_p99"], true);
    assert_eq!(findings(&config("leader"), &[])["faults_kept_p99"], false);
}

#[test]
#[ignore = "long"]
fn a_terminal_has_every_problem_and_the_labels_in_their_order() {
    let desk = Desk::new(&format!("{CLUSTER}{FOLLOWERS_DIE}"));
    let set = [
        "protocol=raft,multipaxos,zab",
        "replicas=3,5",
        "rate=1000",
        "commands=1",
        "cost.frame=1us,1ms",
        "duration=1200ms",
    ];
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set_arguments(&set)[..]].concat());
    let (answer, _) = said.out.rsplit_once("\n\n").expect("the paths");
    let labelled = answer.lines().filter(|line| line.starts_with(|c: char| c.is_alphabetic() || c == '─'));
    let labels: Vec<&str> = labelled.map(|line| line.split_once("  ").map_or("table", |(label, _)| label)).collect();
    assert_eq!(labels, ["Best", "table", "Problems", "Caveats", "Basis"], "{answer}");
    let words = answer.split_whitespace().collect::<Vec<_>>().join(" ");
    let stored: Json = serde_json::from_str(&desk.stored("findings.json")).expect("findings");
    let problems = stored["findings"]["problems"].as_array().expect("problems");
    assert!(problems.len() > 3 && words.contains("Problems No majority"), "{answer}");
    // The table has the downtime of each setting.
    for problem in problems.iter().filter(|problem| problem["kind"] != "outage") {
        assert!(words.contains(&problem["description"].as_str().expect("a text")[1..]), "{problem}: {answer}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn an_outage_long_after_the_recovery_is_not_the_faults() {
    // A lossy link deposes leaders now and then.
    let set =
        ["rate=200", "loss=0.05", "replicas=5", "election_timeout=60ms", "heartbeat=25ms", "delay=1ms", "duration=20s"];
    let faults = "faults = [{ at = '100ms', kind = 'kill', target = 'follower' }]";
    for faults in ["", faults] {
        let ran = SimulatedRun::of_cluster(faults, &set);
        ran.says(" s, and not caused by a fault)");
        let point = &ran.document["points"][0];
        assert!(point["other_outage"]["length_ns"].as_u64() > Some(25_000_000), "{}", point["other_outage"]);
    }
}

#[test]
fn one_outage_counts_for_one_fault() {
    let faults =
        "faults = [{ at = '500ms', kind = 'kill' }, { at = '600ms', kind = 'slow-link', target = 2, extra = '1us' }]";
    let ran = SimulatedRun::of_cluster(faults, &[OPEN]);
    let [first, second] =
        [0, 1].map(|fault| ran.document["points"][0]["faults"][fault]["gap_ns"].as_f64().expect("a gap"));
    assert!(first >= 100e6 && second < 50e6 && ran.values("no-service")[0] > 300e6, "{first}, {second}");
}

#[test]
#[ignore = "long unless optimised"]
fn overload_is_named_beside_a_lost_majority_and_a_time_limit() {
    let slow = ["sync=20ms", "commands=1", "window=2", OPEN];
    SimulatedRun::of_cluster(FOLLOWERS_DIE, &slow).says(" commands/s completed before the first fault");
    SimulatedRun::of_cluster("", &[&slow[..], &["load.timeout=1s"]].concat()).says("Overloaded: ");
    SimulatedRun::of_cluster("", &[OPEN, "delay=1ms", "jitter=300us", "load.timeout=2800us"]).never_says("Overloaded");
}

#[test]
fn a_wait_for_a_block_is_no_outage() {
    let faults = "faults = [{ at = '1s', kind = 'slow-link', target = 2, extra = '1us', for = '1s' }]";
    SimulatedRun::of_cluster(faults, &["protocol=nakamoto", "rate=50", "resend=1m", "duration=6s"])
        .never_says("Downtime of");
}

#[test]
fn a_replica_that_stays_behind_is_named() {
    let link = "links = [{ from = 'replicas', to = 2, bandwidth = '100KB' }]";
    SimulatedRun::of_cluster(link, &["rate=200", "payload=1KB", "cluster.leader=0"])
        .says("Problems: Replica 2 fell behind");
}
