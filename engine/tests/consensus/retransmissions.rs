//! Protocols and clients send again only what is lost, so that no queue keeps itself alive.

use quorumbench_harness::cluster::{Extras, Measured};

use crate::support::{run_spec, spec};

/// Links of 10 Mbit/s that the load fills to a third or so. A burst of half a second leaves a queue of several seconds.
const CONFIG: &str = "
network = { delay = '5ms', bandwidth = '10Mbit' }
run = { warmup = '500ms', duration = '30s' }
faults = [{ at = '0s', kind = 'load', factor = FACTOR, for = '500ms' }]
cluster.transport = 'sim'
load.payload = '1KB'
";

fn measure(settings: &str, factor: u32) -> Measured {
    let spec = spec(&format!("{}{settings}", CONFIG.replace("FACTOR", &factor.to_string())));
    let point = &spec.points()[0];
    let never = std::sync::atomic::AtomicBool::new(false);
    quorumbench_harness::cluster::measure(point, spec.run(), 1, point.faults(), Extras::default(), &never, &mut |_| ())
        .expect("it runs")
}

/// Checks that the last seconds after a burst are like those without one, and that few bytes were sent twice.
#[track_caller]
fn assert_recovers(settings: &str, most_bytes: f64) {
    let [calm, burst] = [1, 40].map(|factor| measure(settings, factor));
    let last_p50 = |outcome: &Measured| {
        let last = outcome.recording.intervals.iter().rev().take(5);
        last.map(|interval| interval.response.value_at_quantile(0.5) as f64).sum::<f64>()
    };
    let bytes = |outcome: &Measured| {
        let sent: u64 = outcome.totals.iter().map(|stats| stats.message_bytes).sum();
        sent as f64 / outcome.recording.tally.intended as f64
    };
    assert_eq!(burst.recording.tally.unanswered, 0, "{settings}");
    let (latency, bytes) = (last_p50(&burst) / last_p50(&calm), bytes(&burst) / bytes(&calm));
    assert!(latency < 1.25 && bytes < most_bytes, "{settings}: {latency} times the p50, {bytes} times the bytes");
}

#[test]
#[ignore = "long unless optimised"]
fn a_log_sends_nothing_twice_in_a_burst() {
    for protocol in ["raft", "multipaxos", "zab", "star"] {
        assert_recovers(&format!("cluster.protocol = '{protocol}'\nload.rate = 300"), 1.05);
    }
    assert_recovers("cluster.protocol = 'paxos'\nload.rate = 100", 1.05);
}

#[test]
#[ignore = "long"]
fn reads_beside_the_log_are_not_sent_again_while_their_queue_moves() {
    let reads =
        "cluster.machine = 'kv'\nload.rate = 400\nload.reads = 0.9\nload.keys = 'uniform:10'\nreads.mode = 'index'";
    for protocol in ["raft", "multipaxos", "zab"] {
        assert_recovers(&format!("cluster.protocol = '{protocol}'\n{reads}"), 1.05);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn stores_recover_from_a_burst() {
    let load = "cluster.machine = 'kv'\nload.rate = 300\nload.reads = 0.3\nload.keys = 'uniform:10'";
    for protocol in ["nwr", "crdt-store", "gossip-store"] {
        assert_recovers(&format!("cluster.protocol = '{protocol}'\n{load}"), 1.1);
    }
}

/// Blocks that outlast their rounds, or lose a race, are sent in vain by these protocols' own rules.
#[test]
#[ignore = "long"]
fn chains_recover_from_a_burst() {
    for protocol in ["'tendermint'\nchain.signatures = 'none'", "'nakamoto'"] {
        assert_recovers(&format!("cluster.replicas = 4\nload.rate = 150\ncluster.protocol = {protocol}"), 2.5);
    }
}

#[test]
fn a_long_round_trip_or_a_slow_disk_multiplies_no_bytes() {
    for slow in ["network.delay = '100ms'", "cost.sync = '200ms'"] {
        let config = format!(
            "cluster = {{ transport = 'sim', protocol = ['raft', 'multipaxos', 'zab'], election_timeout = '2s' }}
            load = {{ rate = 200, payload = '4KB' }}
            run = {{ warmup = '1s', duration = '5s' }}
            {slow}"
        );
        for point in run_spec(&spec(&config)).points() {
            let copies = point.cost.wire_bytes_per_command / 4000.0;
            assert!((2.8..3.4).contains(&copies), "{slow}, {}: {copies}", point.axis("protocol"));
        }
    }
}
