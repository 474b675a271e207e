//! The verdict of an SLO, and the remarks on it: narrow margins, luck, and the parts of a cluster that miss it.

use serde_json::json;

use super::best::{FAILOVER, findings};
use crate::support::desk::whole;
use crate::support::simulated_run::{LEADER_DIES, SimulatedRun};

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
fn a_p99_that_only_the_failover_spoils_comes_with_the_p99_before_it() {
    let before_ns = |slo: &str| {
        let found = findings(&format!("{FAILOVER}question.slo = '{slo}'"), &["delay=1ms"]);
        found["slo"]["misses"][0]["p99_before_fault_ns"].as_f64()
    };
    assert!(before_ns("p99<50ms").is_some_and(|ns| (2e6..2.5e6).contains(&ns)), "a round trip to a follower");
    assert_eq!(before_ns("p99<1ms"), None);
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
#[ignore = "long unless optimised"]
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

#[test]
#[ignore = "long unless optimised"]
fn a_saga_that_has_no_anomalies_only_by_luck_misses_the_slo() {
    let config = "name = 'x'
        cluster = { transport = 'sim', machine = 'bank', groups = 3 }
        transactions = { scheme = ['2pc', 'saga'], accounts = 300_000, audits = 0.05 }
        load.rate = 300
        run.duration = '2s'
        question.slo = 'anomalies<=0'";
    let found = findings(config, &[]);
    assert_eq!(found["slo"]["misses"][0]["cause"]["value"], 0.0);
    assert_eq!(found["slo"]["misses"][0]["scope"]["at"], json!([{"scheme": ["saga"]}]));
    assert_eq!(found["best"][0]["is_only_eligible"], true);
}

#[test]
#[ignore = "long unless optimised"]
fn an_slo_that_another_election_may_miss_has_a_narrow_margin() {
    let set = ["rate=500", "election_timeout=150ms,300ms", "repetitions=4", "slo=downtime<600ms"];
    let ran = SimulatedRun::of_cluster(LEADER_DIES, &set);
    ran.says("downtime<600ms is met");
    ran.says("the margin is narrow at election_timeout=300ms: downtime is ");
    assert_eq!(ran.document["findings"]["slo"]["narrow"][0]["scope"]["count"], 1);
}

#[test]
#[ignore = "long unless optimised"]
fn one_repetition_has_a_narrow_margin_only_if_an_election_decides_it() {
    let paused = |timeout: &str| {
        let fault = "faults = [{ at = '500ms', kind = 'pause', for = '400ms' }]";
        SimulatedRun::of_cluster(fault, &["rate=500", "slo=downtime<450ms", "repetitions=1", timeout])
    };
    paused("election_timeout=230ms").says("in a single repetition, and another may miss the SLO");
    paused("election_timeout=1s").never_says("narrow");
}

#[test]
#[ignore = "long unless optimised"]
fn a_rate_with_rejected_commands_is_not_sustained_and_an_slo_says_why_it_is_missed() {
    const CONFIG: &str = "name = 'x'
        cluster.transport = 'sim'
        network.delay = '1ms'
        batch = { commands = 1, window = 2 }
        load = { rate = [500, 1500], timeout = '250ms' }
        shedding = { policy = ['none', 'queue'], max_queue = 50 }
        run = { warmup = '200ms', duration = '1s' }";
    let ran = SimulatedRun::of(CONFIG, &[]);
    assert_eq!(ran.document["findings"]["metrics"][0]["metric"], "availability");
    ran.never_says("Max throughput");
    let said = ran.desk.run(&["run", "x.toml", "--quiet", "--json", "--slo", "p99<100ms"]);
    let missed = whole(&said.out)["slo"]["missed"].clone();
    assert!(missed[0].to_string().contains("at least 250 ms at rate=1,500, policy=none"), "{missed}");
    assert!(missed[1].to_string().contains("policy=queue, but that does not count (rejected commands; "), "{missed}");
}
