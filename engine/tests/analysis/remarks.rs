//! The facts that an answer adds to its best settings, because a reader would decide wrongly without them.

use serde_json::{Value as Json, json};

use super::best::findings;
use crate::support::desk::Desk;

/// Five replicas of Multi-Paxos, of which the leader has one neighbour.
const FLEXIBLE: &str = "name = 'x'
    cluster = { transport = 'sim', protocol = 'multipaxos', replicas = 5, election_timeout = '600ms', leader = 0 }
    quorum = { phase1 = 4, phase2 = [2, 3] }
    network = { round_trips = 'a-b 10ms, a-c 60ms, b-c 66ms', regions = 'a+b+c+c+c', client_regions = 'a' }
    load.rate = 200
    run = { warmup = '500ms', duration = '9s' }
    question.metrics = ['p50', 'downtime']\n";

/// A leader that is paused once, and so replaced after a random timeout of 300 to 600 ms.
const FAILOVER: &str = "name = 'x'
    cluster.transport = 'sim'
    load.rate = 300
    run = { warmup = '100ms', duration = '3s' }
    faults = [{ at = '500ms', kind = 'pause', for = '1s' }]\n";

fn kinds_of_problems(findings: &Json) -> Vec<&str> {
    findings["problems"].as_array().unwrap().iter().filter_map(|problem| problem["kind"].as_str()).collect()
}

#[test]
fn a_median_from_before_a_failover_comes_with_the_latency_after_it() {
    let found = findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill' }}]"), &[]);
    assert_eq!(found["best"][0]["at"], json!({"phase2": "2"}));
    assert!(found["best"][0]["p99_across_fault"][0]["after_ns"][0].as_f64() > Some(60e6), "the new leader is far away");
    assert!(kinds_of_problems(&found).contains(&"stays_slow"));

    let recovered = findings(FAILOVER, &[]);
    assert!(!kinds_of_problems(&recovered).contains(&"stays_slow"));
}

#[test]
fn no_cluster_wins_if_none_came_back() {
    let found = findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = [0, 4] }}]"), &[]);
    assert_eq!(found["best"][0]["obstacle"]["doubt"], "down until the run ended");
    assert_eq!(found["best"][0]["has_effect"], false);
}

#[test]
fn a_fault_that_leaves_too_few_voters_for_an_election_is_a_problem_although_the_leader_survives() {
    let kill = |targets: &str| {
        findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = {targets} }}]"), &[])
    };
    assert!(kinds_of_problems(&kill("[3, 4]")).contains(&"no_election"));
    assert!(!kinds_of_problems(&kill("4")).contains(&"no_election"));
}

#[test]
fn a_client_timeout_that_another_election_could_outlast_has_an_alternative() {
    let best =
        findings(&format!("{FAILOVER}question.metrics = ['errors']"), &["load.timeout=590ms,1s"])["best"][0].take();
    assert_eq!(best["sacrifices"][0]["value"], "590ms");
    assert_eq!(best["alternatives"][0]["at"], json!({"client_timeout": "1s"}));
}

#[test]
fn two_repetitions_of_a_failover_meet_an_slo_narrowly_if_a_timeout_could_miss_it() {
    let narrow = |slo: &str| {
        let slo = findings(&format!("{FAILOVER}question.slo = '{slo}'"), &["repetitions=2"])["slo"].take();
        assert_eq!(slo["misses"], json!([]));
        slo["narrow"].as_array().unwrap().len()
    };
    assert_eq!([narrow("downtime<590ms"), narrow("downtime<1s")], [1, 0]);
}

#[test]
fn five_short_elections_do_not_rule_out_one_of_twice_the_timeout() {
    let slo = findings(&format!("{FAILOVER}question.slo = 'downtime<590ms'"), &["repetitions=5"])["slo"].take();
    assert_eq!((&slo["misses"], slo["narrow"].as_array().unwrap().len()), (&json!([]), 1));
}

#[test]
fn the_fastest_closed_loop_within_an_slo_comes_with_the_next_that_misses_it() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        load = { arrival = 'closed', outstanding = [4, 16, 64] }
        cost = { command = '200us', sync = '2ms' }
        run = { warmup = '100ms', duration = '500ms' }
        question.slo = 'p99<10ms'";
    let slo = findings(config, &[])["slo"].take();
    assert_eq!(slo["fastest"]["at"], json!({"outstanding": "16"}));
    assert_eq!(slo["above_fastest"]["at"], json!({"outstanding": "64"}));
}

#[test]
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
fn an_axis_without_an_effect_on_the_ranked_metric_names_one_on_another() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 3 }
        transactions = { scheme = '2pc', accounts = [60, 6000] }
        network = { delay = '1ms', client_delay = '1ms' }
        load.rate = 400
        run = { warmup = '100ms', duration = '2s' }
        question.metrics = ['p50', 'p99']";
    let axis = findings(config, &[])["what_matters"][0].take();
    assert_eq!(axis["largest"]["verdict"], "same");
    assert_eq!(
        (&axis["elsewhere"][0]["metric"], &axis["elsewhere"][0]["worst"]["name"]),
        (&json!("p99"), &json!("60"))
    );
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
fn a_client_timeout_at_the_median_latency_is_no_overload() {
    let found = findings(FAILOVER, &["load.timeout=10ms", "delay=4ms", "jitter=1ms", "duration=30s"]);
    let kinds = kinds_of_problems(&found);
    assert!(kinds.contains(&"errors") && !kinds.contains(&"early_overload"), "{kinds:?}");
}

#[test]
fn clients_that_cannot_send_the_load_are_named_beside_the_nearest_setting() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = 9, copies = 3, groups = [9, 18] }
        network.nic = '50Mbit'
        load = { rate = 1000, payload = '8KiB' }
        run = { warmup = '200ms', duration = '1s' }";
    assert_eq!(findings(config, &[])["best"][0]["limited_by_generator"].as_array().unwrap().len(), 2);
}

#[test]
#[ignore = "long unless optimised"]
fn tune_says_that_its_best_value_is_the_largest_that_it_tried() {
    let config = "name = 'x'
        tune = ['batch.commands']
        cluster.transport = 'sim'
        cost = { slot = '1ms', command = '100us' }
        batch.commands = [1, 4]
        run = { warmup = '100ms', duration = '500ms' }";
    let said = Desk::new(config).run(&["tune", "x.toml", "--goal", "max-throughput", "--slo", "p99<50ms"]);
    assert!(said.out.contains("batch.commands=4 is the largest value"), "{}", said.out);
}

#[test]
fn an_availability_of_the_whole_run_comes_with_the_share_that_a_spike_leaves() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost.command = '1ms'
        batch.commands = 1
        load.rate = 500
        shedding = { policy = 'queue', max_queue = [10, 100] }
        run = { warmup = '100ms', duration = '5s' }
        faults = [{ at = '1s', kind = 'load', factor = 4, for = '1s' }]";
    let share = findings(config, &[])["best"][0]["completed_in_fault"].as_f64().unwrap();
    assert!((0.45..0.6).contains(&share), "1,000 of 2,000 commands/s, and not {share}");
}

#[test]
fn transactions_that_wait_for_each_other_name_their_locks() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 4 }
        transactions = { scheme = '2pc', accounts = 40 }
        network = { delay = '2ms', client_delay = '1ms' }
        load = { rate = 600, clients = 2 }
        run = { warmup = '100ms', duration = '2s' }";
    assert_eq!(findings(config, &[])["bottlenecks"][0]["bottleneck"]["resource"], "locks");
}

#[test]
fn a_queue_that_grows_slowly_is_an_overload_under_an_slo_too() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = [3, 7] }
        network.nic = '100Mbit'
        load = { rate = 1000, payload = '2KiB', arrival = 'constant' }
        run = { warmup = '100ms', duration = '3s' }
        question.slo = 'p99<10ms'";
    let axis = findings(config, &[])["what_matters"][0].take();
    assert_eq!(axis["largest"]["failing"], json!([{"names": ["7"], "doubt": "overloaded"}]));
}

#[test]
fn an_overloaded_cluster_that_never_came_back_is_called_down() {
    let config = format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = [0, 4] }}]");
    let best = findings(&config, &["cost.command=10ms"])["best"][0].take();
    assert_eq!((&best["obstacle"]["kind"], &best["has_effect"]), (&json!("outage"), &json!(false)));
}

#[test]
#[ignore = "long unless optimised"]
fn a_curve_that_missed_nodes_at_a_light_load_does_not_win() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'gossip', nodes = 30 }
        network = { delay = '15ms', nic = '5Mbit' }
        load = { stream = true, rate = 'auto' }
        gossip = { style = 'mesh', view_size = [3, 5, 8], payload = '2kB' }
        run = { duration = '4s', seed = 3523 }
        question.slo = 'p99<300ms'";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!(best["at"], json!({"view_size": "5"}));
    assert_eq!(best["ruled_out"], json!([{"names": ["3"], "doubt": "missed nodes"}]));
}

#[test]
fn a_timeout_that_meets_the_slo_in_most_elections_is_nearer_than_one_that_never_does() {
    let config = format!("{FAILOVER}question.slo = 'downtime<450ms'");
    let best = findings(&config, &["election_timeout=300ms,460ms", "repetitions=5"])["best"][0].take();
    assert_eq!(best["obstacle"]["kind"], "misses_slo");
    assert_eq!((&best["at"], &best["tied"]), (&json!({"election_timeout": "300ms"}), &json!([])));
}

#[test]
#[ignore = "long unless optimised"]
fn tune_names_a_cheaper_candidate_that_a_single_false_death_ruled_out() {
    let config = "name = 'x'
        tune = ['swim.period', 'swim.suspicion']
        cluster = { transport = 'sim', protocol = 'swim', nodes = 40 }
        swim = { period = ['200ms', '500ms', '1s'], suspicion = [2, 4, 8], trials = 20 }
        network = { loss = 0.05, delay = '2ms' }
        run.seed = 3428";
    let slo = "all-know-time-p99<8s,false-deaths<=0";
    let said = Desk::new(config).run(&["tune", "x.toml", "--goal", "min-traffic", "--slo", slo]);
    assert!(said.out.contains("swim.period=500ms swim.suspicion=8 is better"), "{}", said.out);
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
fn axes_are_judged_by_the_metric_that_keeps_every_setting_from_the_slo() {
    let config = format!("{FAILOVER}question = {{ metrics = ['p50', 'downtime'], slo = 'downtime<100ms' }}");
    let found = findings(&config, &["election_timeout=150ms,400ms"]);
    assert_eq!(found["what_matters"][0]["largest"]["metric"], "no-service");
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
fn election_timeouts_without_a_fault_are_judged_by_elections() {
    let config = "name = 'x'
        cluster = { transport = 'sim', election_timeout = ['200ms', '1s'] }
        load.rate = 100
        run = { warmup = '100ms', duration = '1s' }";
    let best = findings(config, &[])["best"][0].take();
    assert_eq!((&best["metric"], &best["values"][0][1]["value"]), (&json!("elections"), &json!(0.0)));
    assert_eq!(best["stable_for_ns"], 1_000_000_000);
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
fn a_p99_that_only_the_failover_spoils_comes_with_the_p99_before_it() {
    let before_ns = |slo: &str| {
        let found = findings(&format!("{FAILOVER}question.slo = '{slo}'"), &["delay=1ms"]);
        found["slo"]["misses"][0]["p99_before_fault_ns"].as_f64()
    };
    assert!(before_ns("p99<50ms").is_some_and(|ns| (2e6..2.5e6).contains(&ns)), "a round trip to a follower");
    assert_eq!(before_ns("p99<1ms"), None);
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
fn no_errors_are_a_narrow_margin_if_another_election_could_outlast_the_client_timeout() {
    let slo = findings(&format!("{FAILOVER}question.slo = 'errors<=0'"), &["load.timeout=590ms,1s"])["slo"].take();
    assert_eq!(slo["misses"], json!([]));
    assert_eq!(slo["may_time_out_at"]["count"], 1);
}

#[test]
fn a_median_that_only_the_near_regions_meet_names_the_worst_region() {
    let config = "name = 'x'
        cluster = { transport = 'sim', leader = 'a' }
        network = { round_trips = 'a-b 10ms, a-c 60ms, b-c 66ms', client_regions = 'all' }
        load = { rate = 300, clients = 3 }
        run = { warmup = '1s', duration = '1s' }
        question.slo = 'p50<40ms'";
    let slo = findings(config, &[])["slo"].take();
    assert_eq!((&slo["misses"], &slo["slow_parts"][0]["metric"]), (&json!([]), &json!("worst-region-p50")));
}

#[test]
fn an_alternative_avoids_the_last_sacrifice_although_it_ties_with_the_best() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv', replicas = 5 }
        quorum = { write = [3, 5], read = [1, 3] }
        network = { delay = '5ms', jitter = '3ms' }
        load = { rate = [400, 500], clients = 5, reads = 0.7, keys = 'uniform:20' }
        run = { warmup = '100ms', duration = '4s' }
        question.metrics = ['read-p50']";
    let alternatives = findings(config, &[])["best"][0]["alternatives"].take();
    assert_eq!([0, 1].map(|index| &alternatives[index]["at"]["read"]), ["1", "3"], "{alternatives}");
}

#[test]
fn a_downtime_that_only_the_large_side_of_a_partition_meets_says_so() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        load = { rate = 300, clients = 3 }
        run = { warmup = '100ms', duration = '4s' }
        faults = [{ at = '500ms', kind = 'split', target = 'leader', for = '2s' }]
        question.slo = 'downtime<1s'";
    let slo = findings(config, &[])["slo"].take();
    assert_eq!((&slo["misses"], &slo["cut_off_at"]["count"]), (&json!([]), &json!(1)));
}

#[test]
fn a_closed_loop_at_hot_keys_is_not_told_to_add_commands() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'kv' }
        load = { arrival = 'closed', outstanding = 32, rmw = 1.0, keys = ['uniform:4', 'uniform:1000'] }
        network.delay = '2ms'
        run = { warmup = '100ms', duration = '1s' }";
    let bottlenecks = findings(config, &[])["bottlenecks"].take();
    assert_eq!([0, 1].map(|index| &bottlenecks[index]["bottleneck"]["name"]), ["hot keys", "load.outstanding"]);
}

#[test]
fn a_downtime_near_the_usual_latency_of_the_other_setting_does_not_lose() {
    let config = FLEXIBLE
        .replace("question.metrics = ['p50', 'downtime']", "faults = [{ at = '6s', kind = 'kill', target = 1 }]");
    assert_eq!(findings(&config, &[])["best"][0]["at"], json!({"phase2": "2"}));
}

#[test]
fn a_sacrifice_names_the_other_setting_that_it_needs() {
    let config = format!("{FAILOVER}question.metrics = ['errors']").replace("'pause', for = '1s'", "'kill'");
    let best = findings(&config, &["load.timeout=590ms,1s", "on_disconnect=wait,elect"])["best"][0].take();
    assert_eq!(best["sacrifices"][0]["beside"], json!({"on_disconnect": "wait"}));
}

#[test]
fn a_rate_far_beyond_a_disk_gives_only_a_lower_bound() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        cost = { sync = '1ms', disk_bandwidth = '2MB' }
        load = { rate = [100, 1000], payload = '4KiB' }
        run = { warmup = '100ms', duration = '3s' }";
    assert_eq!(findings(config, &[])["metrics"][0]["rows"][0]["values"][0]["is_lower_bound"], true);
}

#[test]
fn a_share_of_stale_reads_just_below_its_limit_is_a_narrow_margin() {
    let config = "name = 'x'
        cluster = { transport = 'sim', protocol = 'nwr', machine = 'kv' }
        quorum = { write = 1, read = 1 }
        network = { delay = '5ms', jitter = '3ms' }
        load = { rate = 500, clients = 3, reads = 0.7, keys = 'uniform:20' }
        run = { warmup = '100ms', duration = '2s', repetitions = 3 }
        question.metrics = ['stale-reads']\n";
    let worst = findings(config, &[])["metrics"][0]["rows"][0]["values"][0]["interval"][1].as_f64().unwrap();
    let narrow = |limit: f64| {
        let slo = findings(&format!("{config}question.slo = 'stale-reads<{limit:.5}'"), &[])["slo"].take();
        assert_eq!(slo["misses"], json!([]));
        slo["narrow"].as_array().unwrap().len()
    };
    assert_eq!([narrow(1.01 * worst), narrow(0.99)], [1, 0]);
}
