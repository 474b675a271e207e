//! Outages in virtual time: their figures are the protocol's, and not those of the client, its timers or the model.

use quorumbench_harness::results::PointRecord;

use crate::support::story::Story;

const MS: u64 = 1_000_000;
const LEADERS: &str = "protocol=[raft,multipaxos,zab]";
const ETCD: [&str; 2] = ["election_timeout=1s", "heartbeat=100ms"];

/// Runs a small cluster with default clients through these faults, and checks its history.
fn through(faults: &str, set: &[&str]) -> Story {
    let config =
        "name = 'outage'\ncluster.transport = 'sim'\nload.rate = 200\nrun = { warmup = '200ms', duration = '3s' }";
    Story::of_text(&format!("{config}\nfaults = [{faults}]"), set)
}

/// Returns the longest gap between answers after the first fault.
fn gap_ms(point: &PointRecord) -> u64 {
    point.faults[0].gap_ns.expect("the fault began") / MS
}

#[test]
fn zab_leaves_a_killed_leader_at_once_and_a_silent_one_after_its_timeout() {
    let zookeeper = [
        "protocol=zab",
        "on_disconnect=elect",
        "election_timeout=10s",
        "heartbeat=1s",
        "duration=13s",
        "rate=50",
        "arrival=constant",
    ];
    let ran = through("{ at = '1s', kind = ['kill', 'pause', 'power-off'], for = '11500ms' }", &zookeeper);
    let [killed, paused, powered_off] = ["kill", "pause", "power-off"].map(|kind| gap_ms(ran.at("fault_kind", kind)));
    assert!((200..300).contains(&killed), "one wait for a better vote: {killed}");
    assert!((10_000..11_000).contains(&paused) && powered_off == paused, "{paused} {powered_off}");
}

#[test]
#[ignore = "long unless optimised"]
fn waiting_commands_are_answered_within_a_few_round_trips_of_a_new_leader() {
    let set = [&ETCD[..], &[LEADERS, "delay=1ms", "client_delay=1ms", "duration=4s", "arrival=constant"]].concat();
    for point in
        through("{ at = '1s', kind = ['kill', 'pause', 'power-off', 'partition'], for = '2500ms' }", &set).points
    {
        let leader_ms = point.faults[0].leader_ns.expect("another leads") / MS;
        // Commands are 5 ms apart, and a round trip takes 2 ms.
        assert!(gap_ms(&point) <= leader_ms + 20, "{:?}: {:?}", point.axes, point.faults);
        assert!(point.response_ns.max / MS <= leader_ms + 20, "{:?}: {:?}", point.axes, point.response_ns);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn clients_leave_a_silent_reader_or_proposer_long_before_they_would_resend() {
    let reads = [
        "protocol=zab",
        "followers=true",
        "leader=2",
        "machine=kv",
        "load.reads=0.5",
        "keys=uniform:1000",
        "mode=[index,stale]",
    ];
    for set in [&reads[..], &["protocol=paxos"]] {
        for point in through("{ at = '1s', kind = ['pause', 'partition'], target = 0, for = '1500ms' }", set).points {
            assert!(point.errors == 0 && point.response_ns.max < 250 * MS, "{:?}: {:?}", point.axes, point.response_ns);
        }
    }
}

#[test]
fn a_home_that_is_cut_off_is_given_up_after_two_election_timeouts() {
    let ran = through("{ at = '1s', kind = 'cut', from = 0, to = 'replicas' }", &["protocol=paxos"]);
    assert!((600..700).contains(&gap_ms(&ran.points[0])), "{}", ran.said);
}

#[test]
#[ignore = "long unless optimised"]
fn clients_do_not_circle_among_removed_members() {
    let set = [&ETCD[..], &["entry=[leader,redirect]", "rate=1000"]].concat();
    for point in through("{ at = '1s', kind = 'replace', replicas = 2, joint = [false, true] }", &set).points {
        assert!(gap_ms(&point) < 50, "{:?}: {:?}", point.axes, point.faults);
    }
}

#[test]
fn clients_of_one_proposer_return_to_it_after_a_split() {
    let set = ["protocol=paxos", "clients=3", "delay=3ms", "resend=50ms", "duration=10s"];
    let ran = through("{ at = '500ms', kind = 'split', target = 0, for = '300ms' }", &set);
    assert!(ran.points[0].cost.rounds_per_slot < Some(1.2), "{:?}", ran.points[0].cost);
}

#[test]
fn a_lost_batch_is_sent_again_to_a_home_that_serves_others() {
    let set = ["protocol=paxos", "clients=3", "arrival=closed", "outstanding=3", "client_delay=3ms", "resend=200ms"];
    let ran = through("{ at = '500ms', kind = 'split', target = 1, for = '20ms' }", &set);
    assert!(ran.points[0].resent > 0 && ran.points[0].response_ns.max < 200 * MS, "{}", ran.said);
}

#[test]
fn a_far_leader_works_off_the_backlog_with_the_default_window() {
    let set = [&ETCD[..], &["round_trips=a-b 80ms, a-c 140ms, b-c 200ms", "rate=1000", "warmup=1s", "duration=8s"]];
    let ran = through("{ at = '1s', kind = 'kill' }", &set.concat());
    let fault = &ran.points[0].faults[0];
    assert!(fault.throughput_back_ns.is_some_and(|back| back < 5_000 * MS), "{fault:?}");
}

#[test]
fn a_window_that_keeps_a_far_replica_behind_is_named() {
    let ran = through("", &["round_trips=a-b 1ms, a-c 200ms, b-c 200ms", "batch.commands=1", "batch.window=[2,32]"]);
    assert_eq!(["2", "32"].map(|window| ran.at("window", window).is_warned("window_limited")), [true, false]);
}

#[test]
fn a_restarted_leader_is_a_follower() {
    for point in through("{ at = '1s', kind = 'restart' }", &[LEADERS, "cost.sync=1ms"]).points {
        assert!(point.faults[0].leader_ns.is_some(), "{:?}: {:?}", point.axes, point.faults);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn no_acknowledged_write_is_lost_when_all_replicas_lose_power() {
    let set = [LEADERS, "machine=kv", "load.reads=0.5", "keys=uniform:1000", "cost.sync=5ms", "snapshot_slots=100"];
    for point in through("{ at = '1s', kind = 'power-off', target = [0, 1, 2], for = '300ms' }", &set).points {
        assert!(point.checked && point.errors == 0 && gap_ms(&point) >= 295, "{:?}: {:?}", point.axes, point.faults);
    }
}

#[test]
fn lost_packets_delay_commands_and_lose_none() {
    let set = [&ETCD[..], &["delay=40ms", "network.loss=[0,0.05]", "rate=1000", "warmup=1s", "batch.window=4096"]];
    let ran = through("", &set.concat());
    let [clean, lossy] = ["0", "0.05"].map(|loss| ran.at("loss", loss));
    assert!(lossy.completed_per_s > 0.9 * clean.completed_per_s && lossy.resent == 0, "{}", ran.said);
    assert!(
        (clean.response_ns.p50 + 20 * MS..3 * clean.response_ns.p50).contains(&lossy.response_ns.p50),
        "{}",
        ran.said
    );
}

#[test]
#[ignore = "long unless optimised"]
fn throughput_that_stays_low_is_never_back() {
    let set = ["rate=1000", "cost.sync=1ms", "batch.commands=1", "batch.window=4", "repetitions=6", "duration=5s"];
    for point in through("{ at = '1s', kind = 'slow-link', extra = '3500us' }", &set).points {
        assert!(point.completed_per_s < 950.0, "{}", point.completed_per_s);
        assert_eq!((point.faults[0].throughput_back_ns, point.faults[0].p99_back_ns), (None, None));
    }
}

#[test]
fn nothing_is_back_after_the_majority_has_died() {
    let ran = through("{ at = '1s', kind = 'kill', target = [1, 2] }", &["load.timeout=[498ms,500ms]"]);
    for point in &ran.points {
        assert_eq!((point.faults[0].throughput_back_ns, point.faults[0].p99_back_ns), (None, None));
    }
}

#[test]
fn random_arrivals_are_no_effect_of_a_harmless_fault() {
    let ran = through("{ at = '1s', kind = 'remove', target = 'follower' }", &["rate=100", "repetitions=6"]);
    for point in &ran.points {
        assert_eq!(point.faults[0].throughput_back_ns, Some(0), "{:?}", point.faults);
        assert!(point.faults[0].dip_percent.is_some_and(|dip| dip <= 2), "{:?}", point.faults);
    }
}

#[test]
fn availability_of_a_closed_loop_is_a_share_of_time() {
    let set = ["arrival=closed", "outstanding=4", "client_delay=2ms", "load.timeout=200ms", "duration=4s"];
    let ran = through("{ at = '1s', kind = 'kill', target = [1, 2], for = '2s' }", &set);
    let availability = ran.points[0].availability.expect("there is a time limit");
    assert!((0.35..0.56).contains(&availability), "{availability}");
}

#[test]
#[ignore = "long"]
fn a_replica_catches_up_although_a_snapshot_takes_longer_than_the_next_one() {
    let load = ["machine=kv", "rate=1000", "payload=2KB", "keys=uniform:2000", "bandwidth=5MB", "snapshot_slots=500"];
    let set = [&load[..], &[LEADERS, "warmup=3s", "duration=9s"]].concat();
    let faults =
        "{ at = '1s', kind = 'kill', target = 'follower', for = '2s' }, { at = '8s', kind = 'kill', target = 2 }";
    for point in through(faults, &[&set[..], &["leader=0"]].concat()).points {
        assert!(point.faults[0].catch_up_ns.is_some(), "{:?}: {:?}", point.axes, point.faults);
        assert!(point.faults[1].gap_ns < Some(50 * MS), "it can stand in: {:?}: {:?}", point.axes, point.faults);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_replica_that_keeps_up_has_caught_up_with_its_event() {
    let faults = "{ at = '1s', kind = ['kill', 'pause', 'partition'], target = 'follower', for = '500ms' }";
    for point in through(faults, &[LEADERS]).points {
        let event = point.events.iter().find(|event| event.kind == "caught-up").expect("it catches up");
        let fault = &point.faults[0];
        assert_eq!(fault.catch_up_ns, fault.until_ns.map(|ended| event.at_ns.abs_diff(ended)), "{:?}", point.axes);
    }
}

#[test]
fn a_removal_takes_one_round_trip() {
    let ran = through("{ at = '1s', kind = 'remove', target = 'follower' }", &["delay=[100us,300us]"]);
    for delay_us in [100, 300] {
        let change_us = ran.at("delay", &format!("{delay_us}us")).faults[0].change_ns.expect("it ends") / 1000;
        assert!((2 * delay_us..3 * delay_us).contains(&change_us), "{change_us} us at {delay_us} us");
    }
}

#[test]
fn faults_at_one_instant_count_each_command_once() {
    let ran =
        through("{ at = '1s', kind = 'kill', target = 0 }, { at = '1s', kind = 'kill', target = 1 }", &["replicas=5"]);
    let point = &ran.points[0];
    let resent: u64 = point.faults.iter().map(|fault| fault.resent).sum();
    let due_in_outage = 200.0 * gap_ms(point) as f64 / 1e3;
    assert!((0.7..1.3).contains(&(resent as f64 / due_in_outage)), "{:?}", point.faults);
}

const SHARDS: [&str; 2] = ["machine=bank", "groups=2"];

#[test]
#[ignore = "long unless optimised"]
fn an_abort_after_a_timeout_passes_the_check() {
    let set = [&SHARDS[..], &["election_timeout=2s", "scheme=2pc", "rate=100"]].concat();
    assert!(through("{ at = '2s', kind = 'slow-link', target = 1, extra = '200ms' }", &set).points[0].checked);
}

#[test]
fn the_time_of_a_client_that_is_down_is_not_available() {
    let set = [&SHARDS[..], &["arrival=closed", "outstanding=2", "delay=2ms", "load.timeout=100ms"]].concat();
    for point in through("{ at = '1s', kind = ['kill', 'pause'], target = 'client', for = '1s' }", &set).points {
        assert!(point.availability.is_some_and(|share| (0.6..0.67).contains(&share)), "{:?}", point.availability);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn users_of_transactions_resend_and_give_up() {
    let ran = through("{ at = '1s', kind = 'kill', target = 0 }", &[&SHARDS[..], &["load.timeout=100ms"]].concat());
    let point = &ran.points[0];
    assert!(point.resent > 0 && point.errors > 0, "{}", ran.said);
    assert!(point.availability.is_some_and(|share| (0.7..0.97).contains(&share)), "{:?}", point.availability);
}

#[test]
fn the_gap_of_a_fault_is_that_of_the_groups_that_it_stops() {
    let ran = through("{ at = '1s', kind = 'kill', target = 0 }", &["groups=3"]);
    assert!(gap_ms(&ran.points[0]) >= 250, "{:?}", ran.points[0].faults);
}

#[test]
fn a_leader_that_only_renews_its_ballot_is_no_new_leader() {
    let set = ["protocol=multipaxos", "round_trips=a-b 20ms, a-c 60ms, b-c 60ms"];
    for point in through("{ at = '1s', kind = ['pause', 'partition', 'kill'], target = 2, for = '1s' }", &set).points {
        let has_changed = point.events.iter().any(|event| event.kind == "leader" && event.node != 0);
        assert_eq!(
            [point.is_warned("leader_changed"), point.faults[0].leader_ns.is_some()],
            [has_changed; 2],
            "{:?}",
            point.events
        );
    }
}
