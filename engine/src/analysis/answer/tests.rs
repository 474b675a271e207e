//! Tests with made-up points, whose best is known.

use serde_json::{Value as Json, json};

use super::{answer, partial};
use crate::results::{CONVERGENCE_SCHEMA, Cost, EPIDEMIC_SCHEMA, POINT_SCHEMA, Percentiles, PointResult, Spread};

/// Returns a point of a closed loop with this throughput and p50.
fn closed(axes: &Json, per_s: f64, p50_us: u64) -> PointResult {
    let times = Percentiles { p50: p50_us * 1000, p99: p50_us * 3000, count: 1_000_000, ..Percentiles::default() };
    let line = json!({
        "schema": POINT_SCHEMA, "name": "x", "repetition": 0, "world": "real", "seed": 1,
        "axes": axes, "offered_per_s": null, "completed_per_s": per_s,
        "commands": per_s as u64, "errors": 0, "shed": 0, "late": 0, "resent": 0, "window_ns": 1_000_000_000,
        "response_ns": times, "service_ns": times, "send_lag_ns": times,
        "cost": Cost::default(), "floor": null, "warnings": [], "events": [],
        "core_round_trip_ns": [0.0, 0.0],
        "histograms": {"response": "", "service": "", "send_lag": ""},
    });
    serde_json::from_value(line).expect("a point")
}

/// Returns a point of an open loop that answered `carried` of `rate`.
fn open(axes: &Json, rate: f64, carried: f64, p50_us: u64) -> PointResult {
    let mut axes = axes.clone();
    axes["rate"] = json!(rate);
    let mut point = closed(&axes, carried, p50_us);
    (point.offered_per_s, point.commands) = (Some(rate), rate as u64);
    if carried < rate * 0.9 {
        point.warnings.push("overloaded: the queue grew".into());
    }
    point
}

/// Returns repetitions of a point with these throughputs.
fn repeated(axes: &Json, rates: &[f64]) -> Vec<PointResult> {
    let run = |(repetition, &per_s): (usize, &f64)| PointResult { repetition, ..closed(axes, per_s, 1000) };
    rates.iter().enumerate().map(run).collect()
}

fn of_points(points: &[PointResult]) -> Vec<String> {
    answer(points, &[], &[], &[])
}

#[test]
fn the_fastest_protocol_is_named_with_its_lead_and_its_spread() {
    let raft = repeated(&json!({"protocol": "raft"}), &[400_000.0, 412_000.0, 424_000.0]);
    let multipaxos = repeated(&json!({"protocol": "multipaxos"}), &[310_000.0, 317_000.0, 320_000.0]);
    let expected = "raft is fastest: 412,000 commands/s (\u{b1}3 % over 3 repetitions), 1.3 times multipaxos.";
    assert_eq!(of_points(&[raft, multipaxos].concat()), [expected]);
}

#[test]
fn overlapping_repetitions_are_no_order() {
    let raft = repeated(&json!({"protocol": "raft"}), &[90_000.0, 110_000.0]);
    let zab = repeated(&json!({"protocol": "zab"}), &[95_000.0, 97_000.0]);
    let paxos = repeated(&json!({"protocol": "paxos"}), &[50_000.0, 50_000.0]);
    let expected = "raft and zab tie: 100,000 and 96,000 commands/s (\u{b1}10 % over 2 repetitions); paxos 50,000.";
    assert_eq!(of_points(&[raft, zab, paxos].concat()), [expected]);
}

#[test]
fn a_small_difference_cannot_be_told_from_one_repetition() {
    let points = [closed(&json!({"protocol": "raft"}), 100.0, 9), closed(&json!({"protocol": "zab"}), 95.0, 9)];
    let said = of_points(&points);
    assert_eq!(said[0], "raft and zab cannot be told apart from one repetition: 100 and 95 commands/s.");
}

/// In a closed loop, throughput decides and not response time: each protocol is listed with its own.
#[test]
fn no_protocol_is_credited_with_a_rate_that_it_did_not_reach() {
    let reached = [("raft", 92_611.0), ("multipaxos", 60_614.0), ("zab", 41_164.0)];
    let points: Vec<_> = reached.iter().map(|(name, rate)| closed(&json!({"protocol": name}), *rate, 9000)).collect();
    assert_eq!(of_points(&points)[0], "raft is fastest: 92,611 commands/s, 1.5 times multipaxos and 2.2 times zab.");
}

#[test]
fn a_log_on_a_disk_has_its_price_in_throughput_and_p50() {
    let point = |durability: &str, commands: u64, per_s, p50_us| {
        closed(&json!({"protocol": "raft", "durability": durability, "commands": commands}), per_s, p50_us)
    };
    let points = [
        point("none", 64, 100_000.0, 1000),
        point("fsync", 64, 62_000.0, 1900),
        point("none", 1, 10_000.0, 100),
        point("fsync", 1, 1000.0, 1000),
    ];
    let said = of_points(&points);
    let expected = "fsync costs 38 % of throughput and 900 us of p50; raft carries 100,000 commands/s without a log on a disk \
                    with batches of 64.";
    assert_eq!(said[0], expected);
    assert_eq!(said[1], "Over all 2 settings, fsync costs between 38 % and 90 % of throughput.");
}

#[test]
fn a_sweep_says_where_the_gain_ends() {
    let rates = [(1, 10_000.0), (4, 40_000.0), (16, 97_000.0), (64, 100_000.0)];
    let point = |(commands, per_s): &(u64, f64)| closed(&json!({"protocol": "raft", "commands": commands}), *per_s, 9);
    let points: Vec<_> = rates.iter().map(point).collect();
    let expected = "raft carries 97,000 commands/s with batches of 16, 9.7 times what it does with batches of 1; more gains \
                    less than 10 %.";
    assert_eq!(of_points(&points)[0], expected);
    let expected = "raft carries 97,000 commands/s with batches of 16, 9.7 times what it does with batches of 1; the gain has \
                    not ended there.";
    assert_eq!(of_points(&points[..3])[0], expected);
}

#[test]
fn a_sweep_that_only_lowers_throughput_is_told_from_its_best_end() {
    let rates = [(3, 100_000.0), (5, 80_000.0), (7, 60_000.0)];
    let point = |(replicas, per_s): &(u64, f64)| closed(&json!({"protocol": "raft", "replicas": replicas}), *per_s, 9);
    let points: Vec<_> = rates.iter().map(point).collect();
    assert_eq!(
        of_points(&points)[0],
        "raft carries 100,000 commands/s with 3 replicas, and 40 % less with 7 replicas."
    );
}

#[test]
fn an_open_loop_ranks_by_the_rate_sustained_and_then_by_latency() {
    let point = |protocol: &str, rate, carried, p50_us| open(&json!({"protocol": protocol}), rate, carried, p50_us);
    let points = [
        point("raft", 1000.0, 998.0, 100),
        point("raft", 5000.0, 4990.0, 200),
        point("zab", 1000.0, 999.0, 90),
        point("zab", 5000.0, 3000.0, 9000),
    ];
    let expected = "raft keeps up with 5,000 commands/s, with a p50 of 200 us; zab keeps up with only 1,000.";
    assert_eq!(of_points(&points)[0], expected);
    let both = [point("raft", 5000.0, 4990.0, 200), point("zab", 5000.0, 4990.0, 300)];
    assert_eq!(of_points(&both)[0], "raft answers soonest at 5,000 commands/s: p50 200 us, zab 300 us.");
    let neither = [point("raft", 5000.0, 3200.0, 200), point("zab", 5000.0, 2000.0, 300)];
    assert_eq!(of_points(&neither)[0], "Nothing kept up with the rate: raft carried 3,200 commands/s at most.");
}

#[test]
fn one_protocol_stands_beside_its_floor_at_each_rate() {
    let point = |rate: f64, p50_us, ratio: f64| {
        let mut point = open(&json!({"protocol": "raft"}), rate, rate, p50_us);
        point.floor = Some(crate::results::Floor { echo_p50_ratio: Some(ratio), ..Default::default() });
        point
    };
    let said = of_points(&[point(1000.0, 100, 2.0), point(5000.0, 300, 3.0)]);
    let expected = [
        "Replication costs 50 us of p50 at 1,000 commands/s and 200 us at 5,000: raft over one server (echo).",
        "raft keeps up with 5,000 commands/s, the highest rate tried, with a p50 of 300 us and a p99 of 900 us.",
    ];
    assert_eq!(said[..2], expected);
}

#[test]
fn protocols_that_chance_led_from_elsewhere_do_not_compare() {
    let point = |protocol: &str, leader: usize, p50_us| {
        let mut point = open(&json!({"protocol": protocol}), 1000.0, 1000.0, p50_us);
        let mut start = vec![0; 3];
        start[leader] = 1;
        let regions = ["virginia", "ireland", "tokyo"].map(str::to_owned).to_vec();
        point.leaders = Some(crate::results::Leaders { end: start.clone(), start, regions, uneven: true });
        point
    };
    let said = of_points(&[point("raft", 0, 71_000), point("zab", 1, 139_000)]);
    assert!(said[0].starts_with("Chance gave them other leaders"), "{said:?}");
    let said = of_points(&[point("raft", 0, 71_000), point("raft", 1, 295_000), point("zab", 1, 139_000)]);
    let expected = "zab answers soonest at 1,000 commands/s led by ireland: p50 139 ms, raft 295 ms.";
    assert_eq!(said[0], expected);
}

/// Returns a point of four seconds with kills: for each, its time, the gap, and the time until a new leader, in
/// milliseconds.
fn killed(protocol: &str, rate: f64, kills: &[(u64, u64, Option<u64>)]) -> PointResult {
    let mut point = open(&json!({"protocol": protocol}), rate, rate, 100);
    (point.window_ns, point.commands) = (4_000_000_000, (4.0 * rate) as u64);
    let fault = |(at_ms, gap_ms, leader_ms): &(u64, u64, Option<u64>)| {
        let fault = json!({
            "kind": "kill", "target": 0, "at_ns": at_ms * 1_000_000, "gap_ns": gap_ms * 1_000_000,
            "leader_ns": leader_ms.map(|ms| ms * 1_000_000), "unknown": 0, "resent": 0,
        });
        serde_json::from_value(fault).expect("a fault")
    };
    point.faults = kills.iter().map(fault).collect();
    point
}

const RAN_ONCE: &str = "Each point ran once, which tells little of an outage: election timeouts are random.";

#[test]
fn a_fault_is_told_by_the_time_without_service() {
    let raft = killed("raft", 1000.0, &[(500, 460, Some(310))]);
    let expected = ["No service for 460 ms after the leader died, 310 ms of it until a new leader.", RAN_ONCE];
    assert_eq!(of_points(std::slice::from_ref(&raft)), expected);
    let both = of_points(&[raft, killed("zab", 1000.0, &[(500, 800, Some(600))])]);
    let expected = [
        "raft: no service for 460 ms after the leader died, 310 ms of it until a new leader.",
        "No service by protocol: raft 460 ms, zab 800 ms.",
        RAN_ONCE,
    ];
    assert_eq!(both, expected);
}

#[test]
fn gaps_that_chance_makes_between_arrivals_are_no_outage() {
    let said = of_points(&[killed("raft", 10.0, &[(500, 678, None)])]);
    assert_eq!(said, ["Service went on after a replica died: its longest gap, 678 ms, is usual at this load."]);
    let said = of_points(&[killed("raft", 1000.0, &[(500, 678, None)])]);
    assert_eq!(said[0], "No service for 678 ms after a replica died.");
}

#[test]
fn the_worst_of_several_outages_comes_first() {
    let said = of_points(&[killed("raft", 1000.0, &[(500, 300, Some(200)), (2000, 407, Some(370))])]);
    let expected = "No service for 407 ms after the leader died (fault 2 of 2), 370 ms of it until a new leader.";
    assert_eq!(said[0], expected);
    let said = of_points(&[killed("raft", 1000.0, &[(500, 407, Some(370)), (2000, 2000, None)])]);
    let expected = "Service did not come back after a replica died (fault 2 of 2): none for 2 s, up to the end.";
    assert_eq!(said[0], expected);
}

#[test]
fn an_open_loop_compares_protocols_in_one_setting() {
    let point = |protocol: &str, replicas: u64, p50_us| {
        open(&json!({"protocol": protocol, "replicas": replicas}), 9500.0, 9500.0, p50_us)
    };
    let points = [point("raft", 3, 2590), point("raft", 5, 3050), point("zab", 3, 3150), point("zab", 5, 2360)];
    let expected = "zab answers soonest at 9,500 commands/s with 5 replicas: p50 2.36 ms, raft 3.05 ms.";
    assert_eq!(of_points(&points)[0], expected);
}

#[test]
fn replication_has_no_price_without_echo() {
    let mut point = open(&json!({"protocol": "raft"}), 1000.0, 1000.0, 100);
    point.floor = Some(crate::results::Floor { echo_p50_ratio: None, ..Default::default() });
    assert_eq!(of_points(&[point]), ["raft keeps up with 1,000 commands/s, with a p50 of 100 us and a p99 of 300 us."]);
}

#[test]
fn a_program_of_another_project_answers_by_its_name_and_its_own_axes() {
    let point = |clients: u64, per_s| closed(&json!({"arrival": "closed", "clients_of_mine": clients}), per_s, 100);
    let expected = "x carries 2,000 commands/s with clients_of_mine=64, 2.0 times what it does with clients_of_mine=1; the gain \
                    has not ended there.";
    assert_eq!(of_points(&[point(1, 1000.0), point(64, 2000.0)])[0], expected);
    assert_eq!(of_points(&[point(1, 1000.0)]), ["x carries 1,000 commands/s, with a p50 of 100 us."]);
}

#[test]
fn a_server_that_answered_nothing_is_named() {
    let points = [closed(&json!({"protocol": "raft"}), 100.0, 9), closed(&json!({"protocol": "zab"}), 0.0, 0)];
    assert_eq!(of_points(&points)[1], "zab answered nothing.");
    assert_eq!(of_points(&points[1..]), ["No command was answered."]);
}

#[test]
fn a_sweep_of_payloads_names_where_bytes_begin_to_limit() {
    let rates = [("16B", 2_000_000.0), ("256B", 1_350_000.0), ("1KiB", 676_000.0), ("16KiB", 61_000.0)];
    let point = |(payload, per_s): &(&str, f64)| closed(&json!({"protocol": "raft", "payload": payload}), *per_s, 9);
    let points: Vec<_> = rates.iter().map(point).collect();
    assert_eq!(of_points(&points)[0], "From payloads of 1KiB on, bytes limit raft, not commands: 692 MB/s there.");
    assert_eq!(of_points(&points[..2])[0], "Commands limit raft, not bytes, up to payloads of 256B.");
}

#[test]
fn transports_are_ranked_at_each_distance() {
    let point = |transport: &str, delay: &str, p50_us| {
        open(&json!({"protocol": "echo", "transport": transport, "client_delay": delay}), 1000.0, 1000.0, p50_us)
    };
    let points = [
        point("tcp", "100us", 250),
        point("quic", "100us", 400),
        point("tcp", "25ms", 70_000),
        point("quic", "25ms", 51_000),
    ];
    assert_eq!(of_points(&points)[1], "Soonest by client delay: tcp (250 us) with 100us, quic (51 ms) with 25ms.");
}

#[test]
fn an_answer_from_some_of_the_points_is_called_partial() {
    let lines = || vec!["raft is fastest.".to_owned(), "It is.".to_owned()];
    assert_eq!(partial(lines(), 3, 8), ["Partial, from 3 of 8 points: raft is fastest.", "It is."]);
    assert_eq!(partial(lines(), 8, 8), lines());
    assert!(partial(Vec::new(), 0, 8).is_empty());
}

#[test]
fn one_rate_is_not_called_rates() {
    let points = [
        open(&json!({"protocol": "raft"}), 5000.0, 4990.0, 200),
        open(&json!({"protocol": "zab"}), 5000.0, 2000.0, 300),
    ];
    assert_eq!(of_points(&points)[0], "raft keeps up with 5,000 commands/s, with a p50 of 200 us; zab does not.");
}

fn spread(mean: f64) -> Spread {
    Spread { mean, sd: 0.0, p50: mean, p99: mean, max: mean, half_interval: None }
}

#[test]
fn an_epidemic_is_told_in_rounds_and_updates() {
    let epidemic = |nodes: u64, residue: f64, rounds: f64, traffic: f64| {
        let line = json!({
            "schema": EPIDEMIC_SCHEMA, "name": "x", "repetition": 0, "world": "population", "seed": 1,
            "axes": {"protocol": "gossip", "nodes": nodes},
            "epidemic": {
                "nodes": nodes, "trials": 9, "rounds_last": spread(rounds), "rounds_mean": null,
                "residue": spread(residue), "traffic": spread(traffic), "redundancy": spread(0.0),
                "coverage": spread(1.0 - residue), "bytes_per_node": spread(64.0), "last_ns": 1.0, "curve": [0.1, 1.0],
                "theory": {"rounds_last": null, "residue": null, "residue_of_traffic": null},
            },
        });
        serde_json::from_value(line).expect("an epidemic")
    };
    let one = answer(&[], &[epidemic(1000, 0.0, 15.4, 3.1)], &[], &[]);
    assert_eq!(one, ["Everyone knows after 15.4 rounds, with 3.1 updates sent a node."]);
    let two = answer(&[], &[epidemic(1000, 0.0, 15.4, 3.1), epidemic(100, 0.02, 9.0, 3.0)], &[], &[]);
    assert_eq!(two[1], "Instead among 100 nodes: 2 % never hear, 3 updates a node.");
}

#[test]
fn replicas_that_reconcile_are_told_by_rounds_and_bytes() {
    let convergence = |sync: &str, bytes: f64| {
        let parts =
            json!({"all": spread(bytes), "payload": spread(1.0), "metadata": spread(1.0), "digest": spread(0.0)});
        let line = json!({
            "schema": CONVERGENCE_SCHEMA, "name": "x", "repetition": 0, "world": "virtual", "seed": 1,
            "axes": {"protocol": "crdt", "crdt_sync": sync},
            "convergence": {
                "nodes": 5, "trials": 2, "settled": 2, "updates": spread(50.0), "rounds": spread(4.0), "bytes": parts,
                "elements": spread(1.0), "letters": spread(1.0), "merged": spread(1.0), "redundancy": spread(0.0),
                "catch_up": null, "join": null, "database": null,
            },
        });
        serde_json::from_value(line).expect("a convergence")
    };
    let said = answer(&[], &[], &[convergence("state", 900.0), convergence("delta", 210.0)], &[]);
    let expected = [
        "All agree after 4 rounds, with 210 bytes sent for an update (best: with crdt_sync=delta).",
        "Bytes by crdt sync: 900 with state, 210 with delta.",
    ];
    assert_eq!(said, expected);
}
