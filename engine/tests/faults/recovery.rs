//! Replicas that fall behind and catch up: the three protocols take alike long, and lag counts what is durable.

use crate::support::simulated_run::SimulatedRun;

/// The 6 MB that the follower lacks take 3.3 s of the third of the NIC that the load leaves.
#[test]
#[ignore = "long unless optimised"]
fn a_follower_catches_up_at_the_free_bandwidth_without_a_series_of_elections() {
    let config = "network.nic = '50Mbit'\nrun.duration = '10s'
        faults = [{ at = '1s', kind = 'partition', target = 'follower', for = '3s' }]";
    for load in [["payload=16000B", "rate=125"], ["payload=2000B", "rate=900"]] {
        let ran = SimulatedRun::of_protocols(config, &load);
        ran.has("/faults/0/catch_up_ns", 2e9..5e9);
        assert!(ran.elections() <= 1, "{}", ran.elections());
    }
}

#[test]
#[ignore = "long unless optimised"]
fn an_election_ends_although_a_batch_takes_longer_than_a_heartbeat() {
    let config = "network.nic = '100Mbit'\nload = { arrival = 'closed', outstanding = 8, payload = '1MiB' }
        run = { warmup = '3s', duration = '15s' }\nfaults = [{ at = '1s', kind = 'kill' }]";
    let ran = SimulatedRun::of_protocols(config, &[]);
    ran.has("/faults/0/gap_ns", 0.0..2.5e9);
    assert_eq!(ran.elections(), 1);
}

/// Each case has a follower that is away for 3 s, and the time that the free bandwidth or the window allows for its return.
#[test]
#[ignore = "long"]
fn no_protocol_catches_up_much_slower_than_its_links_allow() {
    let config = "run.duration = '10s'\nfaults = [{ at = '1s', kind = 'kill', target = 'follower', for = '3s' }]";
    for (set, seconds) in [
        (&["network.delay=5ms", "window=8", "rate=2000"][..], 0.38),
        (&["network.delay=40ms", "payload=16KiB", "rate=1000"], 1.9),
        (&["network.delay=40ms", "commands=1", "rate=60000", "duration=6s"], 0.8),
        (&["fault_kind=pause", "nic=100Mbit", "payload=64KiB", "rate=50"], 1.1),
    ] {
        SimulatedRun::of_protocols(config, set).has("/faults/0/catch_up_ns", 0.7e9 * seconds..2e9 * seconds);
    }
    SimulatedRun::of_protocols(config, &["groups=3", "nic=100Mbit", "payload=64KiB", "rate=50"])
        .has("/faults/0/catch_up_ns", 1e9..4e9);
}

const SLOW_DISK: &str = "cost = { sync = '500us', disk_bandwidth = '20MB' }\nload.payload = '8000B'
    disks = [{ replica = 2, disk_bandwidth = '3MB' }]\n";

#[test]
#[ignore = "long unless optimised"]
fn a_follower_whose_disk_cannot_keep_up_is_behind() {
    for line in SimulatedRun::of_protocols(SLOW_DISK, &["rate=[250,750]", "duration=1s"]).lines() {
        let is_warned = line["warnings"].to_string().contains("check that replica and its disk");
        assert_eq!(is_warned, line["axes"]["rate"] == 750, "{}: {}", line["axes"], line["warnings"]);
    }
}

/// The follower lacks 3 MB, which its disk writes in a second.
#[test]
fn a_replica_has_caught_up_only_when_its_disk_has() {
    let config = format!("{SLOW_DISK}faults = [{{ at = '0s', kind = 'partition', target = 2, for = '3s' }}]");
    SimulatedRun::of_protocols(&config, &["arrival=constant", "rate=125", "duration=6s"])
        .has("/faults/0/catch_up_ns", 1e9..2e9);
}
