//! The settings that an answer rules out, the nearest if none is left, and the guarantees that the best gives up.

use serde_json::{Value as Json, json};

use super::best::{BATCHES, findings};

/// A leader that completes about two thirds of its load, and rejects what does not fit into its queue.
const SHEDDING: &str = "name = 'x'
    cluster.transport = 'sim'
    cost.command = '100us'
    load.rate = 15_000
    shedding = { policy = 'queue', max_queue = [100, 1000] }
    run = { warmup = '100ms', duration = '500ms' }";

#[test]
fn a_queue_that_is_still_filling_does_not_win_by_availability() {
    let best = findings(SHEDDING, &[])["best"][0].take();
    assert_eq!(best["at"], json!({"max_queue": "100"}));
    assert_eq!(best["ruled_out"], json!([{"names": ["1,000"], "doubt": "a queue was still growing"}]));
}

#[test]
#[ignore = "long unless optimised"]
fn a_timeout_that_deposes_leaders_before_the_fault_does_not_win_by_downtime() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['30ms', '300ms'], heartbeat = '10ms' }
        network = { delay = '2ms', jitter = '4ms', jitter_distribution = 'pareto' }
        load.rate = 500
        run = { warmup = '200ms', duration = '4s', repetitions = 3 }
        faults = [{ at = '2s', kind = 'kill' }]";
    assert_eq!(findings(config, &[])["best"][0]["at"], json!({"election_timeout": "300ms"}));
}

#[test]
#[ignore = "long unless optimised"]
fn of_settings_with_the_same_downtime_one_that_loses_no_command_is_the_best() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        load = { rate = 1000, timeout = ['50ms', '1s'] }
        run = { warmup = '100ms', duration = '2s' }
        faults = [{ at = '500ms', kind = 'kill' }]
        question.metrics = ['downtime']";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["is_only_eligible"]), (&json!({"client_timeout": "1s"}), &json!(true)));
    // Lost commands rule no setting out if all settings lose some.
    assert!(findings(config, &["load.timeout=50ms,60ms"])["best"][0]["obstacle"].is_null());
}

#[test]
fn a_write_quorum_of_all_replicas_is_named_as_giving_up_fault_tolerance() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv' }
        quorum = { write = [2, 3], read = 1 }
        network = { round_trips = 'a-b 20ms, a-c 80ms, b-c 90ms', client_regions = 'all' }
        load = { clients = 3, rate = 600, reads = 0.8, keys = 'uniform:50' }
        run = { warmup = '200ms', duration = '1s' }";
    let best = findings(config, &[])["best"][0].take();
    let sacrifice = json!({"axis": "write", "value": "3", "consequence": "one failed replica stops writes"});
    assert_eq!(best["sacrifices"], json!([sacrifice]));
}

#[test]
fn an_axis_names_the_value_that_misses_the_slo_by_another_metric() {
    let found = findings(BATCHES, &["commands=16", "rate=2000", "by=linger", "metrics=throughput", "slo=p99<2ms"]);
    assert_eq!(found["what_matters"][0]["largest"]["missing_slo"], json!([{"names": ["2ms"], "doubt": "p99"}]));
}

const POLICIES: &str = "name = 'x'
    cluster.transport = 'sim'
    network.delay = '1ms'
    batch = { commands = 1, window = 4 }
    load = { rate = 3000, timeout = '200ms' }
    shedding = { policy = ['none', 'queue', 'rate'], max_queue = 40, max_rate = 1500 }
    run = { warmup = '200ms', duration = '1s' }
    question.metrics = ['p99']";

#[test]
#[ignore = "long unless optimised"]
fn policies_that_all_shed_load_are_ranked_although_a_candidate_collapses_without_rejecting() {
    let best = findings(POLICIES, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["obstacle"]), (&json!({"policy": "rate"}), &Json::Null));
}

#[test]
fn of_failing_settings_the_nearest_has_values_within_the_slo() {
    let best = findings(POLICIES, &["slo=p99<10ms"])["best"][0].take();
    assert_eq!((&best["at"], &best["obstacle"]["doubt"]), (&json!({"policy": "rate"}), &json!("rejected commands")));
}

#[test]
fn a_flexible_quorum_that_a_fault_puts_out_of_reach_stands_above_the_best() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'multipaxos', replicas = 3 }
        quorum = { phase1 = 3, phase2 = [1, 2] }
        load.rate = 500
        run = { warmup = '100ms', duration = '2s' }
        faults = [{ at = '200ms', kind = 'pause', for = '1s' }]";
    let problem = findings(config, &[])["problems"][0].take();
    assert_eq!((&problem["kind"], &problem["is_grave"]), (&json!("no_quorum"), &json!(true)), "{problem}");
}

#[test]
fn an_slo_on_closed_loops_names_the_highest_throughput_that_meets_it() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch = { commands = 8, window = 8 }
        network.delay = '500us'
        load = { arrival = 'closed', outstanding = [8, 32, 2048] }
        run = { warmup = '100ms', duration = '200ms' }
        question.slo = 'p99<5ms'";
    assert_eq!(findings(config, &[])["slo"]["fastest"]["at"], json!({"outstanding": "32"}));
}

#[test]
fn detection_is_compared_in_time_if_the_period_varies() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'swim', nodes = 10 }
        swim = { period = ['100ms', '500ms'], trials = 3 }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["at"]), (&json!("all-know-time"), &json!({"period": "100ms"})));
}

#[test]
#[ignore = "long unless optimised"]
fn stalls_at_the_end_of_a_short_run_miss_the_slo_and_crown_no_protocol() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = ['raft', 'zab'] }
        network = { delay = '1ms', loss = 0.05 }
        load.rate = 2000
        run = { warmup = '200ms', duration = '2s', repetitions = 4, seed = 745 }
        question.slo = 'p99<20ms'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!(best["obstacle"]["kind"], "misses_slo");
    assert_eq!(best["tied"].as_array().map(Vec::len), Some(1), "{best}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_curve_whose_low_rates_have_too_few_commands_says_so() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = 15 }
        network = { nic = '1Gbit', delay = '200us' }
        load = { payload = '8KiB', rate = 'auto' }
        run = { warmup = '200ms', duration = '200ms', seed = 6 }
        question.slo = 'p99<4ms'";
    assert_eq!(findings(config, &[])["slo"]["misses"][0]["cause"]["cause"], "too_few_commands");
}

#[test]
fn of_queue_limits_that_shed_no_more_than_they_must_the_nearest_has_the_lowest_latency() {
    let set = ["max_queue=[1,40,80]", "delay=200us", "slo=p99<100ms"];
    assert_eq!(findings(SHEDDING, &set)["best"][0]["at"], json!({"max_queue": "40"}));
}

#[test]
fn a_queue_limit_that_sheds_and_misses_the_slo_is_not_the_nearest_by_availability() {
    let set = ["max_queue=[40,400]", "metrics=availability", "slo=p99<20ms"];
    assert_eq!(findings(SHEDDING, &set)["best"][0]["at"], json!({"max_queue": "40"}));
}

#[test]
fn shedding_shows_its_cost_in_the_tail() {
    let spike = "faults = [{ at = '200ms', kind = 'load', factor = 3, for = '200ms' }]";
    let found = findings(&format!("{SHEDDING}\n{spike}"), &["rate=5000"]);
    assert!(found["best"][0]["values"].as_array().is_some_and(|all| all.iter().any(|it| it[0] == "p99")), "{found}");
}

const QUORUMS: &str = "name = 'x'
    cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv' }
    quorum = { write = 2, read = [1, 2] }
    network.delay = '2ms'
    load = { rate = 100, reads = 0.8, keys = 'uniform:1000' }
    run = { warmup = '100ms', duration = '1s' }
    question.metrics = ['p50']";

#[test]
fn quorums_that_need_not_overlap_give_up_freshness_and_the_alternative_is_named() {
    let best = findings(QUORUMS, &[])["best"][0].take();
    assert_eq!((&best["sacrifices"][0]["value"], &best["alternatives"][0]["at"]), (&json!("1"), &json!({"read": "2"})));
}

#[test]
#[ignore = "long unless optimised"]
fn the_alternatives_to_stale_reads_are_leases_and_then_reads_that_need_no_clock() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'kv' }
        reads.mode = ['stale', 'lease', 'index']
        network = { round_trips = 'a-b 30ms, a-c 80ms, b-c 100ms', client_regions = 'all' }
        load = { rate = 300, clients = 3, reads = 0.9 }
        run = { warmup = '1s', duration = '1s' }";
    let alternatives = findings(config, &["election_timeout=1s"])["best"][0]["alternatives"].take();
    assert_eq!([0, 1].map(|index| &alternatives[index]["at"]["mode"]), ["lease", "index"]);
}

#[test]
fn quorums_that_need_not_overlap_do_not_win_under_an_slo_that_allows_no_stale_read() {
    let found = findings(QUORUMS, &["slo=stale-reads<=0"]);
    let [best, missing] = [&found["best"][0]["at"], &found["slo"]["misses"][0]["at"]];
    assert_eq!([best, missing], [&json!({"read": "2"}), &json!({"read": "1"})]);
}

#[test]
fn a_size_that_loses_its_majority_fails_and_has_the_last_row() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = ['raft', 'zab'], replicas = [3, 5] }
        load.rate = 100
        run = { warmup = '100ms', duration = '4s' }
        faults = [{ at = '200ms', kind = 'power-off', target = [0, 1], for = '2s' }]";
    let found = findings(config, &[]);
    assert_eq!([0, 1].map(|row| &found["best"][row]["scope"]["at"][0]["replicas"][0]), ["5", "3"]);
    assert_eq!(found["what_matters"][0]["largest"]["failing"], json!([{"names": ["3"], "doubt": "lost the quorum"}]));
}

#[test]
fn a_client_timeout_below_the_latency_is_no_overload() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        network.delay = '2ms'
        load = { rate = 300, timeout = ['3ms', '2s'] }
        run = { warmup = '100ms', duration = '2s' }
        faults = [{ at = '1s', kind = 'kill' }]";
    let found = findings(config, &[]);
    assert_eq!(found["what_matters"][0]["largest"]["failing"][0]["doubt"], "every command timed out");
    assert!(!found["problems"].to_string().contains("early_overload"), "{}", found["problems"]);
}

#[test]
#[ignore = "long unless optimised"]
fn elections_that_a_crash_does_not_explain_are_a_problem() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['80ms', '400ms'], heartbeat = '10ms' }
        network = { delay = '15ms', jitter = '5ms', jitter_distribution = 'pareto' }
        load = { rate = 300, resend = '200ms' }
        run = { warmup = '1s', duration = '5s', repetitions = 3 }
        faults = [{ at = '1s', kind = 'power-off' }]";
    let problems = findings(config, &[])["problems"].take();
    let deposed = problems.as_array().expect("problems").iter().find(|it| it["kind"] == "deposed").expect("deposed");
    assert_eq!(deposed["scope"]["at"], json!([{"election_timeout": ["80ms"]}]));
}

#[test]
fn the_main_metric_decides_if_all_settings_within_the_slo_tie_by_the_next() {
    let set = ["commands=16", "rate=2000", "metrics=p99,throughput", "slo=p99<20ms"];
    assert_eq!(findings(BATCHES, &set)["best"][0]["metric"], "p99");
}

#[test]
fn gossip_under_an_slo_on_its_reach_is_ranked_by_bandwidth() {
    let config = "name = 'x'
        cluster = { protocol = 'gossip', transport = 'sim', nodes = 30 }
        gossip = { style = 'eager-push', fanout = [1, 8, 16], trials = 20 }
        question.slo = 'residue<5%'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["at"]), (&json!("node-bandwidth"), &json!({"fanout": "8"})));
}

#[test]
fn an_slo_that_two_conditions_limit_is_met_at_few_rules() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        network.delay = ['1ms', '2ms', '3ms']
        cost.sync = ['1ms', '3ms']
        load.rate = 200
        run = { warmup = '100ms', duration = '500ms' }
        question.slo = 'p50<6500us'";
    assert_eq!(findings(config, &[])["slo"]["met_at"]["at"].as_array().map(Vec::len), Some(2));
}

#[test]
#[ignore = "long unless optimised"]
fn a_stream_that_wins_although_it_misses_nodes_is_marked() {
    let config = "name = 'x'
        cluster = { protocol = 'gossip', transport = 'sim', nodes = 20 }
        gossip = { style = 'eager-push', fanout = [2, 8], payload = '1kB' }
        network = { delay = '10ms', nic = '2Mbit' }
        load = { stream = true, rate = 'auto' }
        run = { warmup = '500ms', duration = '2s' }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["at"], &best["values"][0][1]["doubts"]), (&json!({"fanout": "2"}), &json!(["missed nodes"])));
}
