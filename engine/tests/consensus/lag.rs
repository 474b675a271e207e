//! A replica that is behind at the end of a point fails it only if the replica is slow.

use quorumbench_harness::results::PointWarning;

use crate::support::{run_spec, spec};

const LOSSY: &str = "cluster.election_timeout = '1s'\ncluster.heartbeat = '100ms'
    network = { delay = '25ms', client_delay = '1ms', loss = 0.01 }
    load = { arrival = 'closed', outstanding = 256, payload = '256B', resend = '5s' }
    run = { warmup = '1500ms', duration = '5s', repetitions = 2 }";

/// Returns the codes of the warnings about lag, over all points of a config.
fn codes(config: &str) -> Vec<String> {
    let points = run_spec(&spec(&format!("cluster.transport = 'sim'\n{config}"))).points();
    let codes = points.iter().flat_map(|point| &point.warnings).map(PointWarning::code);
    codes.filter(|code| code.starts_with("replica_")).map(str::to_owned).collect()
}

#[test]
fn the_last_round_of_a_closed_loop_is_no_lag() {
    let config = "cluster.replicas = [5, 7]\nnetwork = { nic = '100Mbit', delay = '500us' }
        load = { arrival = 'closed', payload = '4KiB' }\nrun.repetitions = 1";
    assert_eq!(codes(config), Vec::<String>::new());
}

#[test]
fn the_lag_of_an_equal_follower_on_lossy_links_is_a_note() {
    assert_eq!(codes(LOSSY), ["replica_lagged"; 2]);
}

#[test]
fn a_follower_with_a_slow_disk_or_link_of_its_own_is_behind() {
    for own in [
        "disks = [{ replica = 2, disk_bandwidth = '20KB' }]",
        "disks = [{ replica = 2, sync = '4s' }]",
        "links = [{ from = 0, to = 2, bandwidth = '20KB' }]",
        "links = [{ from = 0, to = 2, loss = 0.1 }]",
    ] {
        assert_eq!(codes(&format!("{LOSSY}\n{own}")), ["replica_behind"; 2], "{own}");
    }
}
