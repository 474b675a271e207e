//! CPU-bound throughput is what the costs allow: leader and followers work at the same time.

use quorumbench_protocols::Prng;

use crate::support::random_configs::pick;
use crate::support::simulated_run::SimulatedRun;
use crate::support::tries;

const SLOW: &str = "network.delay = '12ms'\ncost.command = '400us'\nrun = { warmup = '1s', duration = '2s' }\n";

#[test]
#[ignore = "long unless optimised"]
fn at_four_fifths_of_a_cpu_the_tail_latency_stays_near_the_round_trip() {
    SimulatedRun::of_protocols(SLOW, &["rate=2000"]).has("/response_ns/p99", 24e6..45e6);
}

/// A command takes 60 us for its frames, and 400 us to apply.
#[test]
#[ignore = "long unless optimised"]
fn an_overloaded_leader_keeps_its_max_throughput() {
    let ran = SimulatedRun::of_protocols(SLOW, &["protocol=raft", "rate=8000", "commands=1", "frame=20us"]);
    ran.has("/completed_per_s", 2050.0..2175.0);
    ran.says("Overloaded");
}

#[test]
#[ignore = "long unless optimised"]
fn no_load_deposes_a_leader() {
    for load in [
        &["commands=64"][..],
        &["commands=4096", "bytes=1MiB"],
        &["commands=1", "cost.command=0s", "frame=100us"],
        &["commands=1", "cost.command=0s", "frame=100us", "entry=forward", "clients=3"],
        &["machine=kv", "keys=uniform:100", "reads=0.9", "mode=index"],
    ] {
        let ran =
            SimulatedRun::of_protocols(SLOW, &[&["arrival=closed", "outstanding=4096", "duration=5s"], load].concat());
        assert_eq!(ran.elections(), 0, "{load:?}");
        ran.says("the leader's CPU");
    }
}

/// A replica handles the bytes of its own group three times, and those of the other two once: 1,875 commands/s in all.
#[test]
#[ignore = "long unless optimised"]
fn overloaded_groups_keep_their_max_throughput() {
    let set = ["kib=20us", "payload=16KiB", "clients=3", "groups=3", "rate=2500", "duration=2s"];
    SimulatedRun::of_protocols("", &set).has("/completed_per_s", 1700.0..1900.0);
}

/// A new member needs a snapshot, because the others have trimmed their logs.
#[test]
fn a_leader_whose_state_machine_is_never_idle_takes_snapshots() {
    let config = format!("{SLOW}faults = [{{ at = '200ms', kind = 'add' }}]");
    let ran = SimulatedRun::of_protocols(&config, &["protocol=raft", "arrival=closed", "outstanding=512"]);
    ran.has("/faults/0/change_ns", 0.0..1e9);
}

#[test]
#[ignore = "long"]
fn max_throughput_is_within_a_tenth_of_arithmetic() {
    let mut wrong = Vec::new();
    for seed in 0..tries(40, 6) {
        let prng = &mut Prng::new(seed);
        let protocol = pick(prng, &["raft", "multipaxos", "zab"]);
        let replicas = pick(prng, &[3.0, 3.0, 5.0, 9.0]);
        let commands = pick(prng, &[1.0, 8.0, 64.0]);
        let payload = pick(prng, &[16.0, 200.0, 1000.0]);
        let delay_us = pick(prng, &[50.0, 1000.0, 12_000.0]);
        let (turn, send) = (pick(prng, &[2.0, 5.0, 20.0]), pick(prng, &[0.0, 4.0]));
        let (frame, kib) = (pick(prng, &[0.15, 2.0, 20.0]), pick(prng, &[0.2, 5.0]));
        let (slot, command) = (pick(prng, &[0.0, 50.0]), pick(prng, &[40.0, 130.0, 400.0]));

        // The leader receives each batch, sends it to each follower, and applies it.
        let batch_kib = (64.0 + 24.0 + commands * (4.0 + payload)) / 1024.0;
        let batch_us: f64 = replicas * (frame + kib * batch_kib) + slot + commands * command;
        let expected = 1e6 * commands / batch_us;
        let is_closed = prng.below(2) == 0;
        let load = if is_closed { "arrival = 'closed', outstanding = 2048" } else { "rate = 'auto'" };
        let config = format!(
            "name = 'x'\ncluster = {{ protocol = '{protocol}', replicas = {replicas}, transport = 'sim' }}
            cost = {{ turn = '{turn}us', send = '{send}us', frame = '{frame}us', kib = '{kib}us', slot = '{slot}us', command = '{command}us' }}
            network.delay = '{delay_us}us'\nbatch.commands = {commands}\nload = {{ {load}, payload = '{payload}B' }}
            run = {{ warmup = '1s', duration = '2s', repetitions = 1 }}"
        );
        let ran = SimulatedRun::of(&config, &[]);
        let found = ran.document["curves"][0]["max_throughput"].as_f64().unwrap_or(ran.numbers("/completed_per_s")[0]);
        println!("seed {seed}: {:.3} of arithmetic, {load}", found / expected);
        if (found / expected - 1.0).abs() > 0.1 || ran.elections() > 0 {
            wrong.push(format!("{found:.0}/s instead of {expected:.0}/s, {} elections:\n{config}", ran.elections()));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
}
