//! Replicas that are added, removed and replaced under load.

use quorumbench_harness::cluster::VotersUp;

use crate::support::PATIENT;
use crate::support::desk::{Desk, fails};
use crate::support::story::Story;

const STEADY: &str = "name = 'steady'
    cluster = { transport = 'sim', machine = 'kv', election_timeout = '100ms', heartbeat = '20ms' }
    load = { arrival = 'constant', rate = 500, reads = 0.5, keys = 'uniform:50', resend = '20ms' }
    run = { warmup = '100ms', duration = '2s' }\n";

#[test]
#[ignore = "long unless optimised"]
fn every_change_is_committed_and_new_members_catch_up() {
    let story = Story::checked("members", &["transport=sim", "rate=500", "repetitions=1", "delay=5ms"]);
    story.says("Change: ");
    story.says("duration of a membership change");
    let point = &story.points[0];
    assert_eq!((point.errors, point.axis("replicas").as_str()), (0, "3"));
    // Round trips of 10 ms: one for each entry that changes the members, and up to three for a learner to catch up.
    for (fault, (voters, round_trips)) in point.faults.iter().zip([(3, 6..9), (3, 4..7), (3, 2..4), (4, 1..2)]) {
        assert_eq!(fault.voters, Some(VotersUp { up: voters, of: voters }));
        assert!(fault.change_ns.is_some_and(|ns| round_trips.contains(&(ns / 10_000_000))), "{fault:?}");
        // About a thousand keys have a value of 16 bytes by then.
        assert_eq!(fault.catch_up_bytes > Some(15_000), fault.kind != "remove", "{fault:?}");
        assert_eq!(fault.leader_ns.is_some(), fault.kind == "remove", "{fault:?}");
    }
}

#[test]
fn a_cluster_whose_dead_replica_was_replaced_survives_another_death() {
    let faults = "faults = [
        { at = '300ms', kind = 'kill', target = 2 },
        { at = '500ms', kind = 'replace', target = 2 },
        { at = '1s', kind = 'kill', target = 1 },
    ]";
    let point = Story::of_text(&format!("{STEADY}{faults}"), &[]).points.remove(0);
    assert_eq!((point.errors, point.faults[2].voters), (0, Some(VotersUp { up: 2, of: 3 })));
}

#[test]
#[ignore = "long"]
fn service_goes_on_without_any_of_the_first_replicas() {
    for joint in [false, true] {
        let kills = [0, 1, 2].map(|id| format!("{{ at = '1s', kind = 'kill', target = {id} }},")).concat();
        let faults = format!("faults = [{{ at = '300ms', kind = 'replace', replicas = 3, joint = {joint} }}, {kills}]");
        let point = Story::of_text(&format!("{STEADY}{faults}"), &[]).points.remove(0);
        assert_eq!((point.errors, point.faults[3].voters), (0, Some(VotersUp { up: 3, of: 3 })));
    }
}

#[test]
#[ignore = "long"]
fn a_process_with_a_log_is_replaced_under_check() {
    let config = format!("{STEADY}faults = [{{ at = '100ms', kind = 'replace', target = 'follower' }}]");
    let real = ["transport=tcp", "placement=processes", "durability=page-cache", "segment=256KiB"];
    let point = Story::of_text(&config, &[&real[..], PATIENT].concat()).points.remove(0);
    assert!(point.faults[0].change_ns.is_some() && point.faults[0].catch_up_bytes > Some(0), "{:?}", point.faults);
    assert!(point.errors == 0 && point.checked_commands >= point.commands, "every command was verified");
}

#[test]
fn a_change_that_cannot_be_made_is_refused_with_its_reason() {
    let desk = Desk::new(&format!("{STEADY}faults = [{{ at = '0s', kind = 'remove', every = '100ms', times = 3 }}]"));
    fails(&desk.run(&["run", "x.toml"]), 2, &["1 voters out of 1"]);
    fails(&desk.run(&["run", "members", "--set", "protocol=zab"]), 2, &["\"zab\"", "use raft"]);
    fails(&desk.run(&["run", "members", "--set", "groups=2"]), 2, &["several consensus groups"]);
}
