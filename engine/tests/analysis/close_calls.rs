//! The answer where the values alone do not decide: no setting is eligible, all tie, or one wins by luck.

use serde_json::json;

use super::best::findings;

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
fn a_queue_limit_that_sheds_a_little_less_than_the_nearest_is_named() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost.command = '500us'
        batch.commands = 1
        shedding = { policy = 'queue', max_queue = [20, 100] }
        load.rate = 1_000
        run.duration = '6s'
        faults = [{ at = '1s', kind = 'load', factor = 4, for = '2s' }]
        question = { metrics = ['availability', 'p99'], slo = 'p99<100ms' }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["better"]["at"]), (&json!({"max_queue": "20"}), &json!({"max_queue": "100"})));
}

#[test]
fn an_unstable_setting_that_misses_the_slo_by_less_than_the_nearest_is_named() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['60ms', '2s'], heartbeat = '25ms' }
        network = { delay = '20ms', jitter = '8ms', jitter_distribution = 'pareto' }
        load.rate = 100
        run.duration = '15s'
        faults = [{ at = '9s', kind = 'kill' }]
        question.slo = 'downtime<50ms'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["ruled_out"][0]["names"]), (&json!({"election_timeout": "2s"}), &json!(["60ms"])));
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
fn a_sweep_of_linger_shows_the_cpu_time_that_it_saves() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch.linger = ['0s', '5ms']
        load.rate = 2_000
        run.duration = '1s'";
    let cpu = findings(config, &[])["metrics"][2].take();
    let values = &cpu["rows"][0]["values"];
    assert_eq!(cpu["metric"], "cpu");
    assert!(values[0]["value"].as_f64() > values[1]["value"].as_f64());
}

#[test]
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
fn a_saga_without_anomalies_meets_the_slo_only_by_luck() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 3 }
        transactions = { scheme = ['2pc', 'saga'], accounts = 300_000, audits = 0.05 }
        load.rate = 300
        run.duration = '2s'
        question.slo = 'anomalies<=0'";
    let found = findings(config, &[]);
    assert_eq!(found["slo"]["misses"], json!([]));
    assert_eq!(found["slo"]["lucky"][0]["scope"]["at"], json!([{"scheme": ["saga"]}]));
    assert_eq!(found["best"][0]["is_only_eligible"], true);
}

#[test]
#[ignore = "long unless optimised"]
fn a_timeout_that_lost_a_healthy_leader_once_yields_to_a_longer_one_that_lost_none() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['150ms', '400ms'], heartbeat = '10ms' }
        network = { delay = '3ms', jitter = '4ms', jitter_distribution = 'pareto' }
        load.rate = 300
        run = { duration = '20s', repetitions = 5, seed = 6103 }
        faults = [{ at = '8s', kind = 'power-off' }]";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!(best["at"], json!({"election_timeout": "400ms"}));
    assert_eq!(best["ruled_out"], json!([{"names": ["150ms"], "doubt": "healthy leaders were deposed in some runs"}]));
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
        cluster = { transport = 'sim', replicas = 5, groups = 5, protocol = ['raft', 'multipaxos', 'zab'] }
        network = { nic = '100Mbit', delay = '1ms' }
        load = { rate = 650, payload = '8KiB', clients = 3 }
        run = { warmup = '300ms', duration = '7s', repetitions = 3 }
        faults = [{ at = '1s', kind = ['pause', 'isolate'], target = 'leader', for = '1s' }]";
    let tie_break = findings(config, &[])["best"][0]["tie_break"].take();
    assert_eq!((&tie_break["best"], &tie_break["values"][0]["name"]), (&json!([{"protocol": "raft"}]), &json!("raft")));
}
