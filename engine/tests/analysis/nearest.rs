//! The settings that an answer names if none is eligible.

use serde_json::json;

use super::best::{FAILOVER, FLEXIBLE, findings};

#[test]
fn no_cluster_wins_if_none_came_back() {
    let found = findings(&format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = [0, 4] }}]"), &[]);
    assert_eq!(found["best"][0]["obstacle"]["doubt"], "down until the run ended");
    assert_eq!(found["best"][0]["has_effect"], false);
}

#[test]
fn an_overloaded_cluster_that_never_came_back_is_called_down() {
    let config = format!("{FLEXIBLE}faults = [{{ at = '6s', kind = 'kill', target = [0, 4] }}]");
    let best = findings(&config, &["cost.command=10ms"])["best"][0].take();
    assert_eq!((&best["obstacle"]["kind"], &best["has_effect"]), (&json!("outage"), &json!(false)));
}

#[test]
#[ignore = "long unless optimised"]
fn a_timeout_that_meets_the_slo_in_most_elections_is_nearer_than_one_that_never_does() {
    let config = format!("{FAILOVER}question.slo = 'downtime<450ms'");
    let best = findings(&config, &["election_timeout=300ms,460ms", "repetitions=5"])["best"][0].take();
    assert_eq!(best["obstacle"]["kind"], "misses_slo");
    assert_eq!((&best["at"], &best["tied"]), (&json!({"election_timeout": "300ms"}), &json!([])));
}

#[test]
#[ignore = "long unless optimised"]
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
