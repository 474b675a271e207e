//! Small configs in which snapshots stall a slow disk.

use super::run::warning;
use crate::support::simulated_run::SimulatedRun;

#[test]
fn a_snapshot_that_stalls_a_slow_disk_is_named_with_the_time_of_its_bytes() {
    let lines = "cluster.machine = 'kv'\ncluster.snapshot_slots = 100\ncluster.snapshot_basis = 'delivered'
        cost.disk_bandwidth = '4MB'\nload = { rate = 100, payload = '8KiB', keys = 'uniform:50' }";
    let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "warmup=2s", "duration=2s"]);
    ran.has("/stalls/0/longest_ns", 95e6..110e6);
    assert!(warning(&ran.lines()[0], "snapshot_stall").is_some_and(|text| text.contains("snapshot_slots")));
}

#[test]
#[ignore = "long unless optimised"]
fn snapshots_that_make_each_other_due_after_a_fault_name_the_setting() {
    let lines = "cluster.machine = 'kv'\nstorage.blocking = true\ncost = { sync = '1ms', disk_bandwidth = '4MB' }
        load = { rate = 330, payload = '8KiB', inserts = 0.4, keys = 'uniform:200' }
        faults = [{ at = '1s', kind = 'isolate', target = 'follower', for = '2s' }]";
    let storm = SimulatedRun::of_protocols(lines, &["duration=25s", "snapshot_bytes=4MiB"]);
    for line in &storm.lines() {
        assert!(warning(line, "snapshot_storm").is_some_and(|text| text.contains("cluster.snapshot_bytes")));
    }

    // The load reaches 64 MiB once, and the default never.
    let [advised, default] = ["snapshot_bytes=64MiB", "snapshot_bytes=auto"]
        .map(|threshold| SimulatedRun::of_protocols(lines, &["duration=25s", threshold]));
    default.has("/errors", 0.0..1.0);
    assert!(advised.lines().iter().chain(&default.lines()).all(|line| warning(line, "snapshot_storm").is_none()));
}

/// Only a backlog that nothing limits starts this storm, and clients with a timeout hold back nothing.
#[test]
#[ignore = "long unless optimised"]
fn a_snapshot_storm_counts_what_the_load_writes_until_the_disk_has_caught_up() {
    let lines = "cluster.machine = 'kv'\ncost = { sync = '1ms', disk_bandwidth = '10MB' }
        load = { rate = 1_200, payload = '4KiB', keys = 'uniform:1000', preload = 'on' }
        faults = [{ at = '2s', kind = 'pause', for = '1s' }]";
    let storm_with = |setting| {
        let ran = SimulatedRun::of_protocols(
            lines,
            &["protocol=raft", "warmup=0s", "duration=20s", "window=65536", "load.timeout=60s", setting],
        );
        warning(&ran.lines()[0], "snapshot_storm").map(str::to_owned)
    };
    // The load writes 2 MB during a snapshot of 0.4 s, and leaves half of the disk to make up for it.
    assert!(storm_with("snapshot_bytes=3MiB").is_some_and(|text| text.contains("cluster.snapshot_bytes")));
    assert!(storm_with("snapshot_slots=50").is_some_and(|text| text.contains("cluster.snapshot_slots")));
    assert_eq!(storm_with("snapshot_bytes=8MiB"), None);
}

#[test]
#[ignore = "long unless optimised"]
fn a_storm_after_a_lost_quorum_is_told_from_the_loss_that_all_points_share() {
    let lines = "cluster.machine = 'kv'\ncluster.snapshot_bytes = ['3MiB', '64MiB']
        cost = { sync = '1ms', disk_bandwidth = '10MB' }
        load = { rate = 1_200, payload = '4KiB', keys = 'uniform:1000', preload = 'on' }
        faults = [{ at = '2s', kind = 'pause', target = [0, 1], for = '1s' }]";
    let ran = SimulatedRun::of_protocols(
        lines,
        &["protocol=raft", "warmup=0s", "duration=20s", "window=65536", "load.timeout=60s"],
    );
    // The storm's longest outage comes long after the pause, whose own second is no throughput of zero.
    ran.has("/effects/0/completed_per_s", 1000.0..1201.0);
    assert_eq!(ran.best()["has_lost_quorum"], true);
    ran.says("fell behind without a quorum");
    ran.never_says("3MiB (lost the quorum)");
}

#[test]
#[ignore = "long unless optimised"]
fn a_simulated_disk_takes_the_snapshots_of_a_real_one() {
    let lines =
        "cluster.machine = 'kv'\ncluster.snapshot_bytes = '1MiB'\ncost = { sync = '1ms', disk_bandwidth = '20MB' }
        load = { arrival = 'closed', outstanding = 128, payload = '1KiB', keys = 'uniform:4000', preload = 'on' }";
    let throughput = |basis| {
        let ran = SimulatedRun::of_protocols(lines, &["protocol=raft", "warmup=500ms", "duration=2s", basis]);
        ran.lines()[0]["completed_per_s"].as_f64().expect("a number")
    };
    let auto = throughput("snapshot_basis=auto");
    assert_eq!(auto.to_bits(), throughput("snapshot_basis=delivered").to_bits());
    assert!(throughput("snapshot_basis=kept") > 2.0 * auto);
}

#[test]
#[ignore = "long"]
fn by_default_snapshots_take_a_fifth_of_a_disk_however_large_the_state_is() {
    let lines = "cluster.machine = 'kv'\ncluster.replicas = 1\ncost.disk_bandwidth = '100MB'
        load = { arrival = 'closed', outstanding = 32, payload = '32KiB', keys = 'uniform:8000', preload = 'on' }";
    let settings = ["protocol=raft", "warmup=3s", "duration=26s", "snapshot_bytes=auto,256MiB"];
    let lines = SimulatedRun::of_protocols(lines, &settings).lines();
    let [auto, fixed] = ["auto", "256MiB"].map(|threshold| {
        let line = lines.iter().find(|line| line["axes"]["snapshot_bytes"] == threshold).expect("a point");
        line["completed_per_s"].as_f64().expect("a number") * 32_768.0 / 100e6
    });
    assert!((0.75..0.85).contains(&auto) && (0.45..0.55).contains(&fixed), "{auto} and {fixed}");
}
