//! Batches that clients or the leader form: what they carry, and how long commands wait for them.

use crate::support::desk::Desk;
use crate::support::reported::lines;
use crate::support::simulated_run::{SimulatedRun, THREE_PROTOCOLS};

const LINGER: &str = "network.delay = '1ms'\nbatch.linger = '5ms'\nload.arrival = 'closed'";
/// A commit takes 10 ms, and the next one waits for it.
const ONE_SLOT: &str = "network.delay = '5ms'\nbatch = { window = 1, formed_by = 'leader' }
    load = { arrival = 'closed', outstanding = 64, clients = 64 }\nrun = { warmup = '100ms', duration = '500ms' }\n";

#[test]
fn one_user_waits_for_the_whole_linger() {
    let ran = SimulatedRun::of_cluster(LINGER, &["outstanding=1", "formed_by=client,leader"]);
    ran.has("/response_ns/mean", 7.1e6..7.2e6);
    ran.has("/completed_per_s", 138.0..142.0);
    assert!(ran.lines().iter().all(|line| line["limit"]["name"] == "batch.linger"), "{:?}", ran.answer);
}

#[test]
fn the_latency_of_a_closed_loop_accounts_for_all_its_users() {
    let ran = SimulatedRun::of_cluster(LINGER, &["outstanding=127", "duration=500ms"]);
    let users = ran.numbers("/completed_per_s")[0] * ran.numbers("/response_ns/mean")[0] / 1e9;
    assert!((users / 127.0 - 1.0).abs() < 0.02, "{users}");
    ran.says("Bottleneck: batch.linger");
}

#[test]
fn a_batch_that_is_full_by_its_bytes_does_not_linger() {
    let ran = SimulatedRun::of_cluster(LINGER, &["outstanding=1", "payload=40KiB", "formed_by=client,leader"]);
    ran.has("/response_ns/mean", 2.1e6..2.2e6);
}

#[test]
fn lease_reads_do_not_wait_for_the_spacing_of_writes() {
    let mixed =
        "cluster.machine = 'kv'\nreads.mode = 'lease'\nload.reads = 0.5\nload.keys = 'uniform:10'\nload.rate = 2000";
    for scarce in [&["sync=8ms", "disk_bandwidth=3MB", "payload=1500B"][..], &["window=2", "network.delay=30ms"]] {
        let ran = SimulatedRun::of_cluster(mixed, &[scarce, &["duration=500ms", "resend=1s"]].concat());
        ran.has("/operations/each/read/response_ns/p99", 100e3..150e3);
    }
}

/// The leader is 28 % busy, so M/D/1 gives a wait of 0.1 ms, besides 0.55 ms of work and two round trips.
#[test]
#[ignore = "long unless optimised"]
fn many_clients_do_not_space_their_batches_for_a_leader_that_has_time() {
    let ran = SimulatedRun::of_cluster("cost = { slot = '500us', command = '50us' }", &["rate=500", "clients=1,16,64"]);
    ran.has("/response_ns/mean", 0.8e6..1.05e6);
}

#[test]
#[ignore = "long unless optimised"]
fn many_clients_fill_a_slot_at_the_leader_as_one_client_does() {
    SimulatedRun::of_protocols(ONE_SLOT, &["clients=1", "formed_by=client"]).has("/completed_per_s", 6100.0..6401.0);
    SimulatedRun::of_protocols(ONE_SLOT, &[]).has("/completed_per_s", 6100.0..6401.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_short_linger_keeps_clients_together_whose_requests_arrive_apart() {
    SimulatedRun::of_protocols(ONE_SLOT, &["protocol=raft", "jitter=10us"]).says("Raise batch.window or batch.linger");
    let ran = SimulatedRun::of_protocols(ONE_SLOT, &["protocol=raft", "jitter=10us", "batch.linger=300us"]);
    ran.has("/completed_per_s", 6100.0..6401.0);
}

#[test]
#[ignore = "long unless optimised"]
fn a_slot_keeps_within_its_commands_and_bytes() {
    SimulatedRun::of_protocols(ONE_SLOT, &["protocol=raft", "commands=8"]).has("/cost/commands_per_slot", 8.0..8.01);
    let ran = SimulatedRun::of_protocols(ONE_SLOT, &["protocol=raft", "payload=1000B", "bytes=4200B"]);
    ran.has("/cost/commands_per_slot", 4.0..4.01);
}

/// A command takes 1,032 bytes in a slot. So four followers and this NIC allow 12.5 MB/s / (4 × 1,032 B × 1.05) = 2,880/s.
#[test]
#[ignore = "long unless optimised"]
fn the_leader_gets_each_command_alone_however_slow_it_is() {
    let config = "cluster.replicas = 5\nnetwork.nic = '100Mbit'\nbatch.formed_by = 'leader'\nload.payload = '1000B'";
    for load in [&["rate=4000"][..], &["rate=4000", "in_flight_limit=256"], &["arrival=closed", "outstanding=256"]] {
        let ran = SimulatedRun::of_cluster(config, &[load, &["resend=1s", "duration=500ms"]].concat());
        ran.has("/completed_per_s", 2600.0..2950.0);
        let [sent, completed] = ["/nodes/each/5/sent_bytes_per_s", "/completed_per_s"].map(|it| ran.numbers(it)[0]);
        assert!(sent / completed > 1080.0, "{load:?}: each command has a header, but takes {} B", sent / completed);
    }
}

/// The NIC allows 6,100 commands/s in full slots, and 1,800/s in a slot each.
#[test]
#[ignore = "long unless optimised"]
fn a_leader_whose_nic_is_full_fills_its_slots_under_the_default_window() {
    let config = "cluster.replicas = 5\nnetwork.nic = '10Mbit'\nbatch.formed_by = 'leader'\nload.clients = 4
        run = { warmup = '1s', duration = '1s' }\n";
    let ran = SimulatedRun::of_protocols(config, &["rate=3500"]);
    ran.has("/completed_per_s", 3300.0..3700.0);
    ran.has("/response_ns/p99", 0.0..200e6);
    SimulatedRun::of_protocols(config, &["protocol=raft", "rate=8000"]).has("/completed_per_s", 5200.0..6150.0);
}

/// A commit takes one and a half syncs.
#[test]
fn a_client_takes_no_slow_disk_for_an_outage() {
    let ran = SimulatedRun::of_cluster("cost.sync = '60ms'", &["rate=500", "resend=1s", "warmup=500ms"]);
    ran.has("/stages/mean/client_ns", 0.0..1e6);
}

/// Full batches of ZAB take 100 us for each command, and 26 frames for 64 of them: 7,100 commands/s, if no frame serves two.
#[test]
#[ignore = "long unless optimised"]
fn a_cpu_is_not_saturated_by_the_acknowledgements_of_partial_batches() {
    let config = "cluster.replicas = 9\nnetwork.delay = '1ms'\ncost = { frame = '100us', command = '100us' }
        load.clients = 4\nrun = { warmup = '500ms', duration = '1s' }";
    let ran = SimulatedRun::of_protocols(config, &["rate=630,4000"]);
    ran.has("/nodes/leader_busy", 0.0..0.95);
    ran.has("/response_ns/p99", 0.0..60e6);
}

/// Each replica applies the commands of all three groups, which takes 70 % of its CPU.
#[test]
#[ignore = "long unless optimised"]
fn a_cpu_is_not_saturated_by_the_partial_batches_of_other_groups() {
    let config = "cluster.groups = 3\ncost = { slot = '500us', command = '100us' }\nload.rate = 7000
        run = { warmup = '500ms', duration = '1s' }";
    let ran = SimulatedRun::of_protocols(config, &[]);
    ran.has("/completed_per_s", 6700.0..7300.0);
    ran.has("/response_ns/p99", 0.0..30e6);
}

#[test]
#[ignore = "long unless optimised"]
fn shared_slots_are_linearizable_through_a_failover() {
    let desk = Desk::new(&format!(
        "{THREE_PROTOCOLS}cluster.machine = 'kv'\n{ONE_SLOT}faults = [{{ at = '100ms', kind = 'kill', for = '700ms' }}]"
    ));
    let said =
        desk.run(&["run", "x.toml", "--check", "--set=duration=1500ms", "--set=reads=0.5", "--set=keys=uniform:5"]);
    assert_eq!(said.code, Some(0), "{}", said.err);
    for line in lines(&desk.only_run("results")) {
        assert!(line["checked_commands"].as_u64() > Some(2000) && line["errors"] == 0, "{}", line["axes"]);
    }
}

#[test]
#[ignore = "long"]
fn tune_moves_the_batches_of_many_clients_to_the_leader() {
    let desk = Desk::new(
        "name = 'x'\ntune = ['batch.formed_by']\ncluster.transport = 'sim'\nnetwork.delay = '5ms'\nload.clients = 16
        batch = { window = 1, formed_by = ['client', 'leader'] }\nrun = { warmup = '200ms', duration = '1s' }",
    );
    let said = desk.run(&["tune", "x.toml", "--goal", "max-throughput", "--slo", "p99<50ms", "--quiet"]);
    assert!(said.out.contains("--set batch.formed_by=leader"), "{}{}", said.out, said.err);
}

/// Each sync takes longer than `load.resend`.
#[test]
fn a_slow_leader_is_not_sent_every_batch_again() {
    let ran = SimulatedRun::of_cluster("cost.sync = '200ms'", &["rate=200", "payload=8000B", "commands=1"]);
    ran.has("/nodes/each/3/sent_bytes_per_s", 1.4e6..2.1e6);
}
