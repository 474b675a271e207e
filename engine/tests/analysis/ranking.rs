//! The metric by which settings are ranked, the evidence for a winner or a tie, and tie-breaks.

use serde_json::json;

use super::best::{FLEXIBLE, findings};
use crate::support::desk::{Desk, whole};
use crate::support::simulated_run::SimulatedRun;

/// Returns a run in which basic Paxos takes a round trip more than the other protocols.
fn candidates(set: &[&str]) -> SimulatedRun {
    SimulatedRun::of_cluster("", &[&["protocol=raft,paxos", "delay=1ms", "rate=50", "duration=500ms"], set].concat())
}

#[test]
#[ignore = "long unless optimised"]
fn a_limit_in_flight_that_is_compared_is_no_lower_bound() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        network.delay = '5ms'
        load = { in_flight_limit = [16, 512], rate = [1000, 4000] }
        run = { warmup = '100ms', duration = '1s' }
        question.slo = 'p99<40ms'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["undecided"]), (&json!({"in_flight_limit": "512"}), &json!([])));
}

#[test]
#[ignore = "long unless optimised"]
fn curves_name_the_winner_at_light_load_if_that_is_another() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost = { slot = '1ms', command = '250us' }
        batch = { commands = 16, linger = ['0us', '2ms'] }
        load.rate = 'auto'
        run = { warmup = '300ms', duration = '2s', seed = 1522, repetitions = 2 }";
    let best = findings(config, &[])["best"].take();
    assert_eq!([&best[1]["at"]["linger"], &best[2]["at"]["linger"]], ["2ms", "0s"], "{best:#}");
}

#[test]
fn a_slow_replica_is_judged_by_the_tail_latency() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost.sync = '1ms'
        storage.blocking = [false, true]
        load.rate = 300
        run = { warmup = '100ms', duration = '2s' }
        faults = [{ at = '500ms', kind = 'slow-disk', extra = '40ms', for = '500ms' }]";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["at"]), (&json!("p99"), &json!({"blocking": "false"})));
}

#[test]
fn the_polling_interval_of_an_outbox_is_chosen_by_the_time_to_settle() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 2 }
        transactions = { scheme = 'outbox', relay = ['10ms', '100ms'] }
        cost.sync = '1ms'
        load = { rate = 100, arrival = 'constant' }
        run = { warmup = '100ms', duration = '2s' }";
    let tie_break = findings(config, &[])["best"][0]["tie_break"].take();
    assert_eq!((&tie_break["metric"], &tie_break["best"]), (&json!("settled"), &json!([{"relay": "10ms"}])));
}

#[test]
#[ignore = "long unless optimised"]
fn read_modes_are_compared_by_the_latency_of_reads() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'kv' }
        network.delay = '5ms'
        reads.mode = ['index', 'lease']
        load = { rate = 300, reads = 0.3 }
        run = { warmup = '500ms', duration = '1s' }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["at"]), (&json!("read-p50"), &json!({"mode": "lease"})));
    let closed = config.replace("rate = 300", "arrival = 'closed', outstanding = 4");
    assert_eq!(findings(&closed, &[])["best"][0]["metric"], "throughput");
}

#[test]
#[ignore = "long unless optimised"]
fn a_linger_that_misses_the_slo_at_light_loads_does_not_win() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost = { slot = '1ms', command = '100us' }
        batch = { commands = 16, linger = ['0us', '20ms'] }
        load.rate = 'auto'
        run = { warmup = '200ms', duration = '2s' }
        question.slo = 'p99<15ms'";
    let found = findings(config, &[]);
    assert!(found["slo"]["curves"][1]["except"].as_array().unwrap().len() > 1, "{}", found["slo"]);
    let best = &found["best"][0];
    assert_eq!((&best["at"], &best["is_only_eligible"]), (&json!({"linger": "0s"}), &json!(true)));
}

#[test]
fn quorums_within_a_limit_on_stale_reads_are_ranked_by_latency() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv' }
        quorum = { write = 1, read = [1, 3] }
        network = { delay = '5ms', jitter = '3ms' }
        load = { rate = 500, clients = 3, reads = 0.7, keys = 'uniform:20' }
        run = { warmup = '100ms', duration = '2s' }
        question.slo = 'stale-reads<50%'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["at"]), (&json!("p50"), &json!({"read": "1"})));
}

#[test]
#[ignore = "long unless optimised"]
fn a_downtime_near_the_usual_latency_of_the_other_setting_does_not_lose() {
    let config = FLEXIBLE
        .replace("question.metrics = ['p50', 'downtime']", "faults = [{ at = '6s', kind = 'kill', target = 1 }]");
    assert_eq!(findings(&config, &[])["best"][0]["at"], json!({"phase2": "2"}));
}

#[test]
fn settings_that_tie_come_with_the_conditions_of_their_lowest_and_highest_value() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = ['raft', 'multipaxos'] }
        network.delay = ['5ms', '1ms']
        load.rate = 200
        run.duration = '1s'";
    let ends = findings(config, &[])["best"][0]["extremes"][0][1].take();
    assert_eq!([&ends[0]["name"], &ends[1]["name"]], ["delay=1ms", "delay=5ms"]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_median_between_two_regions_decides_nothing() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = 5, leader = ['a', 'b'], election_timeout = '2s' }
        network.round_trips = 'a-b 50ms, a-c 80ms, a-d 200ms, b-c 125ms, b-d 165ms, c-d 170ms'
        network.regions = 'a+a+b+c+d'
        network.client_regions = 'all'
        load = { rate = 400, clients = 4 }
        run = { warmup = '3s', duration = '3s' }";
    for seed in ["seed=1", "seed=2", "seed=3"] {
        assert_eq!(findings(config, &[seed])["best"][0]["metric"], "mean");
        let best = findings(config, &[seed, "question.metrics=p50"])["best"][0].take();
        assert_eq!(best["has_effect"], false, "{seed}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_curve_that_ties_under_load_and_loses_at_a_light_one_comes_with_the_winner_there() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch.linger = ['0s', '1ms', '5ms']
        cost = { slot = '300us', command = '100us' }
        load = { rate = 'auto', clients = 4 }
        run = { warmup = '200ms', duration = '1s', seed = 6414 }";
    let found = findings(config, &[]);
    assert_eq!(found["best"][1]["tie_break"]["best"], json!([{"linger": "5ms"}]));
    let lightest = &found["best"][2];
    assert_eq!((&lightest["at"], &lightest["tied"]), (&json!({"linger": "0s"}), &json!([])));
}

#[test]
#[ignore = "long"]
fn a_tie_break_quotes_the_value_of_its_winner() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch.linger = ['6ms', '0ms', '3ms']
        load.rate = 100
        run = { warmup = '300ms', duration = '100s', repetitions = 3 }
        faults = [{ at = '1s', kind = ['pause', 'isolate'], target = 'leader', for = '1s' }]";
    let tie_break = findings(config, &[])["best"][0]["tie_break"].take();
    assert_eq!((&tie_break["best"], &tie_break["values"][0]["name"]), (&json!([{"linger": "0s"}]), &json!("0s")));
}

#[test]
#[ignore = "long unless optimised"]
fn of_the_quorums_without_stale_reads_the_fastest_is_named() {
    const CONFIG: &str = "name = 'x'
        cluster = { protocol = 'nwr', transport = 'sim', machine = 'kv' }
        quorum = { write = [1, 3], read = [1, 3] }
        network = { delay = '1ms', jitter = '1ms' }
        load = { rate = 2000, clients = 3, reads = 0.8, keys = 'uniform:2' }
        run = { warmup = '50ms', duration = '500ms' }
        question = { metrics = ['mean', 'stale-reads'], slo = 'stale-reads<=0' }";
    let desk = Desk::new(CONFIG);
    let said = desk.run(&["run", "x.toml", "--quiet", "--json"]);
    assert_eq!(said.code, Some(4), "{}", said.err);
    // Most commands are reads, so these should be the cheap ones.
    let best = &whole(&said.out)["findings"]["best"][0];
    assert!(best["metric"] == "mean" && best["at"] == json!({"write": "3", "read": "1"}), "{best}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_winner_has_its_lead_and_one_seed_says_that_it_is_one() {
    for (ran, is_single) in [(candidates(&[]), true), (candidates(&["repetitions=4"]), false)] {
        assert_eq!(
            [&ran.best()["at"], &ran.best()["next"]["at"]],
            [&json!({"protocol": "raft"}), &json!({"protocol": "paxos"})]
        );
        ran.spans("protocol", ["raft", "paxos"], 1.9..2.0);
        let span = ran.largest("protocol");
        assert!(span["is_of_one_repetition"] == is_single && span["interval"].is_null() == is_single, "{span}");
    }
}

#[test]
fn a_tie_needs_evidence() {
    let ran = candidates(&["protocol=raft,zab", "repetitions=4"]);
    let zab = json!([{"protocol": "zab"}]);
    assert!(ran.best()["tied"] == zab && ran.best()["within"].as_f64() < Some(0.01), "{}", ran.best());
    let findings = ran.findings_after(|_, line| {
        let is_raft = line["axes"]["protocol"] == "raft";
        let ms =
            if is_raft { [3, 4, 6, 7] } else { [2, 5, 7, 9] }[line["repetition"].as_u64().expect("a number") as usize];
        line["response_ns"]["p50"] = (ms * 1_000_000).into();
    });
    assert_eq!([&findings["best"][0]["tied"], &findings["best"][0]["undecided"]], [&json!([]), &zab]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_disturbance_takes_a_winner_away_only_if_it_is_unequal() {
    let busy = json!(["busy_machine: other programs took 80 % of the cores"]);
    for (disturbed, is_decided) in [([4, 4], true), ([0, 2], true), ([0, 3], false)] {
        let findings = candidates(&["repetitions=4"]).findings_after(|_, line| {
            if line["repetition"].as_u64() < Some(disturbed[usize::from(line["axes"]["protocol"] == "paxos")]) {
                line["warnings"] = busy.clone();
            }
        });
        assert_eq!(findings["problems"][0]["kind"], "busy_machine");
        assert_eq!(findings["best"][0]["undecided"] == json!([]), is_decided, "{disturbed:?}");
    }
}
