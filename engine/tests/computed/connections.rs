//! One connection carries at most one window per round trip.

use super::answered::Answered;

const FAR: &str = "name = 'x'\nnetwork.delay = '150ms'\nbatch.commands = 1\nrun = { warmup = '2s', duration = '6s' }
    cluster = { replicas = 2, transport = 'sim', election_timeout = '20s', heartbeat = '1s' }
    load = { arrival = 'closed', outstanding = 384, payload = '64KiB' }";

/// 80 % of 4 MiB in 300 ms are 171 values of 64 KiB a second.
#[test]
fn a_far_link_carries_one_send_buffer_per_round_trip() {
    for more in ["nic=off", "nic=10Gbit"] {
        let ran = Answered::of(FAR, &[more]);
        ran.has("/completed_per_s", 165.0..177.0);
        ran.says("Bottleneck: TCP's send buffer: the connection from replica 0 to replica 1");
        ran.says("Raise network.send_buffer");
    }
    Answered::of(FAR, &["send_buffer=8MiB"]).has("/completed_per_s", 330.0..354.0);
    Answered::of(FAR, &["send_buffer=off"]).says("Bottleneck: load.outstanding");
}

#[test]
fn a_frame_that_is_larger_than_the_buffer_takes_several_round_trips() {
    Answered::of(FAR, &["outstanding=1", "send_buffer=32KiB"]).has("/response_ns/p50", 900e6..905e6);
}

#[test]
fn a_lossy_link_is_limited_by_its_congestion_window() {
    let ran =
        Answered::of_cluster("network = { delay = '15ms', loss = 0.01 }", &["rate=2000", "payload=512B", "resend=1s"]);
    ran.says("Bottleneck: the congestion window");
    ran.says("Lower network.loss");
}
