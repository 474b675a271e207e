//! One connection carries at most one window per round trip.

use crate::support::simulated_run::SimulatedRun;

const FAR: &str = "name = 'x'\nnetwork.delay = '150ms'\nbatch.commands = 1\nrun = { warmup = '2s', duration = '6s' }
    cluster = { replicas = 2, transport = 'sim', election_timeout = '20s', heartbeat = '1s' }
    load = { arrival = 'closed', outstanding = 384, payload = '64KiB' }";

/// 80 % of 4 MiB in 300 ms are 171 values of 64 KiB a second.
#[test]
fn a_far_link_carries_one_send_buffer_per_round_trip() {
    for more in ["nic=off", "nic=10Gbit"] {
        let ran = SimulatedRun::of(FAR, &[more]);
        ran.has("/completed_per_s", 165.0..177.0);
        ran.says("Bottleneck: TCP's send buffer: the connection from replica 0 to replica 1");
        ran.says("Raise network.send_buffer");
    }
    SimulatedRun::of(FAR, &["send_buffer=8MiB"]).has("/completed_per_s", 330.0..354.0);
    SimulatedRun::of(FAR, &["send_buffer=off"]).says("Bottleneck: load.outstanding");
}

#[test]
fn a_frame_that_is_larger_than_the_buffer_takes_several_round_trips() {
    SimulatedRun::of(FAR, &["outstanding=1", "send_buffer=32KiB"]).has("/response_ns/p50", 900e6..905e6);
}

#[test]
fn a_lossy_link_is_limited_by_its_congestion_window() {
    let ran = SimulatedRun::of_cluster(
        "network = { delay = '15ms', loss = 0.01 }",
        &["rate=2000", "payload=512B", "resend=1s"],
    );
    ran.says("Bottleneck: the congestion window");
    ran.says("Try BBR: set transport.congestion");
}

/// CUBIC's mean window at 150 ms and 0.01 % loss is 254 packets, or 37 values a second (RFC 8312, section 5.1).
#[test]
#[ignore = "long"]
fn a_connection_that_has_not_settled_says_so() {
    let unsettled = |run: [&str; 2]| {
        let ran = SimulatedRun::of(FAR, &[&["delay=75ms", "network.loss=0.0001", "client_loss=0"][..], &run].concat());
        let line = ran.lines().remove(0);
        (line["warnings"].to_string().contains("not_settled"), line["completed_per_s"].as_f64().expect("a rate"))
    };
    let (is_warned, rate) = unsettled(["warmup=1s", "duration=3s"]);
    assert!(is_warned && rate > 80.0, "{rate}");
    let (is_warned, rate) = unsettled(["warmup=60s", "duration=120s"]);
    assert!(!is_warned && (25.0..60.0).contains(&rate), "{rate}");
}

/// The link carries about 980 of these commands a second for good.
#[test]
fn an_open_loop_beyond_the_steady_rate_of_a_connection_says_so() {
    let set = ["rate=1500", "payload=1KiB", "warmup=200ms", "duration=3s"];
    SimulatedRun::of_cluster("network = { delay = '30ms', loss = 0.001, client_loss = 0.0 }", &set)
        .says("has not settled");
}

/// By Little's law, 1,024 commands in flight give 11,350 a second at 90 ms, and 7,000 at 146 ms.
#[test]
fn a_window_is_long_enough_for_a_far_link() {
    for (delay, rate) in [("delay=45ms", 11_350.0), ("delay=73ms", 7_000.0)] {
        let ran = SimulatedRun::bundled(
            "peak",
            &[
                "protocol=raft",
                "transport=sim",
                "repetitions=1",
                "outstanding=1024",
                "warmup=auto",
                "duration=auto",
                "precision=1%",
                delay,
            ],
        );
        ran.has("/completed_per_s", 0.99 * rate..1.01 * rate);
    }
}

#[test]
fn the_loss_of_a_clients_own_link_is_a_setting_of_its_own() {
    let p99 = |set: &str| {
        let ran = SimulatedRun::of_cluster("network.delay = '100us'", &["rate=500", "duration=2s", set]);
        ran.numbers("/response_ns/p99")[0]
    };
    assert!(p99("client_loss=0.05") > 2.0 * p99("client_loss=0"));
}
