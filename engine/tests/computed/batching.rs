//! Batches that clients or the leader form: what they carry, and how long commands wait for them.

use super::answered::{Answered, THREE_PROTOCOLS};
use crate::support::desk::Desk;
use crate::support::reported::lines;

const LINGER: &str = "network.delay = '1ms'\nbatch.linger = '5ms'\nload.arrival = 'closed'";
/// A commit takes 10 ms, and the next one waits for it.
const ONE_SLOT: &str = "network.delay = '5ms'\nbatch = { window = 1, formed_by = 'leader' }
    load = { arrival = 'closed', outstanding = 64, clients = 64 }\nrun = { warmup = '100ms', duration = '500ms' }\n";

#[test]
fn one_user_waits_for_the_whole_linger() {
    let ran = Answered::of_cluster(LINGER, &["outstanding=1", "formed_by=client,leader"]);
    ran.has("/response_ns/mean", 7.1e6..7.2e6);
    ran.has("/completed_per_s", 138.0..142.0);
    assert!(ran.lines().iter().all(|line| line["limit"]["name"] == "batch.linger"), "{:?}", ran.answer);
}

#[test]
fn the_latency_of_a_closed_loop_accounts_for_all_its_users() {
    let ran = Answered::of_cluster(LINGER, &["outstanding=127", "duration=500ms"]);
    let users = ran.numbers("/completed_per_s")[0] * ran.numbers("/response_ns/mean")[0] / 1e9;
    assert!((users / 127.0 - 1.0).abs() < 0.02, "{users}");
    ran.says("Bottleneck: batch.linger");
}

#[test]
fn a_batch_that_is_full_by_its_bytes_does_not_linger() {
    let ran = Answered::of_cluster(LINGER, &["outstanding=1", "payload=40KiB", "formed_by=client,leader"]);
    ran.has("/response_ns/mean", 2.1e6..2.2e6);
}

#[test]
fn lease_reads_do_not_wait_for_the_spacing_of_writes() {
    let mixed =
        "cluster.machine = 'kv'\nreads.mode = 'lease'\nload.reads = 0.5\nload.keys = 'uniform:10'\nload.rate = 2000";
    for scarce in [&["sync=8ms", "disk_bandwidth=3MB", "payload=1500B"][..], &["window=2", "network.delay=30ms"]] {
        let ran = Answered::of_cluster(mixed, &[scarce, &["duration=500ms", "resend=1s"]].concat());
        ran.has("/operations/each/read/response_ns/p99", 100e3..150e3);
    }
}

/// The leader is 28 % busy, so M/D/1 gives a wait of 0.1 ms, besides 0.55 ms of work and two round trips.
#[test]
fn many_clients_do_not_space_their_batches_for_a_leader_that_has_time() {
    let ran = Answered::of_cluster("cost = { slot = '500us', command = '50us' }", &["rate=500", "clients=1,16,64"]);
    ran.has("/response_ns/mean", 0.8e6..1.05e6);
}

#[test]
fn many_clients_fill_a_slot_at_the_leader_as_one_client_does() {
    Answered::of_protocols(ONE_SLOT, &["clients=1", "formed_by=client"]).has("/completed_per_s", 6100.0..6401.0);
    Answered::of_protocols(ONE_SLOT, &[]).has("/completed_per_s", 6100.0..6401.0);
}

#[test]
fn a_short_linger_keeps_clients_together_whose_requests_arrive_apart() {
    Answered::of_protocols(ONE_SLOT, &["protocol=raft", "jitter=10us"]).says("Raise batch.window or batch.linger");
    let ran = Answered::of_protocols(ONE_SLOT, &["protocol=raft", "jitter=10us", "batch.linger=300us"]);
    ran.has("/completed_per_s", 6100.0..6401.0);
}

#[test]
fn a_slot_keeps_within_its_commands_and_bytes() {
    Answered::of_protocols(ONE_SLOT, &["protocol=raft", "commands=8"]).has("/cost/commands_per_slot", 8.0..8.01);
    let ran = Answered::of_protocols(ONE_SLOT, &["protocol=raft", "payload=1000B", "bytes=4200B"]);
    ran.has("/cost/commands_per_slot", 4.0..4.01);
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
    let ran = Answered::of_cluster("cost.sync = '200ms'", &["rate=200", "payload=8000B", "commands=1"]);
    ran.has("/nodes/each/3/sent_bytes_per_s", 1.4e6..2.1e6);
}
