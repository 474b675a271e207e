//! Splits, lost majorities and clients that give up, held against what the protocols promise.

use std::time::Duration;

use quorumbench_harness::check::witness::Claim;
use quorumbench_harness::cluster::{Fault, FaultKind, SplitReport, VotersUp};

use crate::support::desk::{Desk, fails};
use crate::support::story::Story;
use crate::support::{UNTIL_ANSWERED, checked};

const VIRTUAL: [&str; 3] = ["transport=sim", "rate=100", "repetitions=1"];

fn split(story: &Story, point: usize) -> SplitReport {
    story.points[point].faults[0].split.expect("a split")
}

#[test]
#[ignore = "long"]
fn only_the_majority_answers_and_the_old_leaders_tail_is_rolled_back() {
    let story = Story::checked("split-brain", &VIRTUAL);
    story.says("On the small side, downtime of 2.00 s ");
    story.says("Small-answered: raft 0*, multipaxos 0*, zab 0*");
    for (index, point) in story.points.iter().enumerate() {
        let SplitReport { small, large } = split(&story, index);
        assert_eq!([small.replicas, small.clients, large.replicas, large.clients], [2, 2, 3, 3]);
        assert_eq!((small.answered, small.stale_ns, large.stale_ns), (0, None, None), "nothing is read");
        assert!(small.refused > 0 && small.errors > small.sent / 2, "{small:?}");
        assert!(small.uncommitted > Some(0) && small.rolled_back == small.uncommitted, "{small:?}");
        assert!(large.answered > large.sent * 3 / 4 && large.rolled_back == Some(0), "{large:?}");
        let fault = &point.faults[0];
        assert!(fault.leader_ns.is_some() && fault.catch_up_ns.is_some_and(|ns| ns < 1_000_000_000), "{fault:?}");
    }
}

#[test]
#[ignore = "long"]
fn consensus_stays_consistent_through_a_split_and_replicas_that_merge_stay_available() {
    let story = Story::of("minority", &VIRTUAL);
    story.says("On the small side, downtime of 2.00 s after the network partition began.");
    story.says("4 of 6 points (protocol=raft, multipaxos, zab or nwr) are affected");
    for (index, point) in story.points.iter().enumerate().filter(|(_, point)| point.axis("protocol").ends_with("store"))
    {
        let SplitReport { small, large } = split(&story, index);
        assert_eq!(point.availability, Some(1.0));
        for side in [small, large] {
            // Only a command in the last moment of the split is answered after it.
            assert!(side.sent > 50 && side.answered + 1 >= side.sent && side.refused == 0, "{side:?}");
            assert!(side.stale_ns.is_some_and(|ns| (1_800_000_000..2_000_000_000).contains(&ns)), "{side:?}");
        }
        assert!(point.faults[0].catch_up_ns.is_some_and(|ns| ns < 1_000_000_000), "{:?}", point.faults);
    }
}

#[test]
fn an_even_split_has_no_majority() {
    let story = Story::checked("split-brain", &[&VIRTUAL[..], &["protocol=raft", "replicas=4", "clients=2"]].concat());
    story.opens_with("Problems: No majority: 2 of 4 voters were up after the network partition began.");
    story.says("Other problems: Downtime of 2.");
    assert_eq!(story.points[0].faults[0].minority(), Some(VotersUp { up: 2, of: 4 }));
    assert_eq!(split(&story, 0).small.clients, 1);
}

#[test]
#[ignore = "long unless optimised"]
fn stale_reads_on_the_small_side_miss_the_writes_of_the_new_leader() {
    let set = ["protocol=raft", "machine=kv", "load.reads=0.5", "reads.mode=stale"];
    let story = Story::checked("split-brain", &[&VIRTUAL[..], &set].concat());
    let SplitReport { small, large } = split(&story, 0);
    let elected_ns = story.points[0].faults[0].leader_ns.expect("an election");
    let stale_ns = small.stale_ns.expect("reads are answered");
    assert!((1_500_000_000..2_000_000_000).contains(&(elected_ns + stale_ns)), "{small:?}");
    assert_eq!(large.stale_ns, Some(0));
}

#[test]
#[ignore = "long"]
fn no_acknowledged_write_is_lost_in_any_split() {
    let splits = (0..8).map(|nth| {
        let (at, replicas) = (100 + nth * 150, 1 + nth % 4);
        format!("[[faults]]\nat = '{at}ms'\nkind = 'split'\ntarget = 'any'\nreplicas = {replicas}\nfor = '130ms'\n")
    });
    let config = "name = 'any'
        cluster = { transport = 'sim', replicas = 5, machine = 'kv', election_timeout = '30ms', heartbeat = '10ms' }
        load = { rate = 300, clients = 5, reads = 0.5, keys = 'uniform:4', resend = '10ms', timeout = ['0s', '40ms'] }
        run = { warmup = '10ms', duration = '1500ms' }\n";
    let config = config.to_owned() + &splits.collect::<Vec<_>>().concat();
    let story = Story::of_text(&config, &["protocol=[raft,multipaxos,zab,paxos]"]);
    for point in &story.points {
        assert!(point.checked_commands >= point.commands - point.errors, "every answered command was verified");
        for fault in &point.faults {
            assert_eq!(fault.split.map(|split| split.small.answered), Some(0), "{fault:?}");
        }
    }
}

#[test]
fn the_check_finds_an_acknowledged_write_that_a_split_lost() {
    let split = Fault::new(Duration::from_millis(20), FaultKind::Split { replicas: None });
    let faults = [split.lasting(Duration::from_millis(300))];
    let set = ["transport=sim", "duration=400ms", "delay=5ms", "client_delay=5ms"];
    let (outcome, mut trace) = checked::checked(&set, &faults);
    let point = &checked::spec(&set).points()[0];
    let claim = Claim::of(point, outcome.recording.tally.completed).under(&faults, point);
    // Every replica forgets the later half of the batches.
    let kept = trace.clients.iter().flat_map(|client| &client.asked).filter(|asked| asked.commands > 0).count() / 2;
    trace.replicas.iter_mut().for_each(|replica| replica.applied.truncate(kept));
    let breach = trace.verify_claim(point.cluster.machine, claim).expect_err("writes are lost");
    assert_eq!(breach.property(), "nothing acknowledged is lost");
}

#[test]
#[ignore = "long"]
fn a_client_waits_no_longer_than_its_limit() {
    let story = Story::checked("client-timeout", &VIRTUAL);
    story.says("share of commands that did not fail, time out or get rejected");
    story.opens_with("Best: client_timeout=3s ");
    // Two fifths of the commands in 2 of 5 s wait for the end of the split, and others for an election.
    for (limit, limit_ns, shares) in [("100ms", 1e8, 0.72..0.86), ("1s", 1e9, 0.88..0.95), ("3s", 3e9, 1.0..1.1)] {
        let point = story.points.iter().find(|point| point.axis("client_timeout") == limit).expect("a point");
        assert!(shares.contains(&point.availability.expect("a limit")), "{limit}: {:?}", point.availability);
        assert!(point.response_ns.max as f64 <= limit_ns * 1.002, "{:?}", point.response_ns);
    }
}

#[test]
fn a_client_that_gives_up_before_it_resends_finds_the_new_leader() {
    let set = ["protocol=raft", "resend=10s", "load.timeout=50ms"];
    let large = split(&Story::checked("split-brain", &[&VIRTUAL[..], &set].concat()), 0).large;
    assert!(large.answered > large.sent / 2, "{large:?}");
}

#[test]
fn the_third_death_of_five_ends_the_service() {
    let story = Story::checked("lost-majority", &[&VIRTUAL[..], &["protocol=raft"]].concat());
    story.opens_with("Problems: No majority: 2 of 5 voters were up after a replica died (fault 3 of 3).");
    story.says("Other problems: Downtime of ");
    story.says(", until the run ended, after a replica died (fault 3 of 3).");
    assert!(story.said.contains("3. kill: no majority") && !story.said.contains("overloaded"), "{}", story.said);
}

#[test]
#[ignore = "long"]
fn processes_are_split_too() {
    let config = format!("{FIVE}faults = [{{ at = '0s', kind = 'split', for = '300ms' }}]");
    let real = ["transport=tcp", "placement=processes", "rate=1000", "load.timeout=0s"];
    let SplitReport { small, large } = split(&Story::of_text(&config, &[&real[..], UNTIL_ANSWERED].concat()), 0);
    assert!(small.sent > 0 && small.answered == 0 && large.answered > 0, "{small:?} {large:?}");
}

const FIVE: &str = "name = 'five'
    cluster = { transport = 'sim', replicas = 5, election_timeout = '100ms', heartbeat = '20ms' }
    load = { rate = 200, clients = 5, resend = '20ms', timeout = '50ms' }
    run = { warmup = '100ms', duration = '2s' }\n";

#[test]
fn a_split_and_other_faults_do_not_hide_each_other() {
    let faults = "faults = [
        { at = '200ms', kind = 'split', for = '600ms' },
        { at = '700ms', kind = 'kill', target = 1 },
        { at = '1200ms', kind = 'kill', target = 2 },
        { at = '1400ms', kind = 'kill', target = 3 },
        { at = '1500ms', kind = 'kill', target = 3 },
    ]";
    let story = Story::of_text(&format!("{FIVE}{faults}"), &[]);
    story.opens_with("Problems: No majority: 2 of 5 voters were up");
    story.says("Fault 5 never began");
    story.says("On the small side, downtime of ");
    assert!(story.points[0].faults[0].catch_up_ns.is_some());
}

#[test]
fn a_client_that_gives_up_leaves_a_dead_entry() {
    let config = format!("{FIVE}faults = [{{ at = '200ms', kind = 'kill', target = 4 }}]");
    let availability = Story::of_text(&config, &["entry=forward", "resend=10s"]).points[0].availability;
    assert!(availability > Some(0.95), "{availability:?}");
}

#[test]
fn no_answer_is_stale_without_a_write() {
    let story = Story::of("minority", &[&VIRTUAL[..], &["protocol=crdt-store", "load.reads=0.999999"]].concat());
    assert_eq!(split(&story, 0).small.stale_ns, Some(0));
}

#[test]
fn a_split_needs_replicas_and_clients_on_both_sides() {
    let desk = Desk::new("");
    fails(&desk.run(&["run", "split-brain", "--set", "clients=1"]), 2, &["each side needs one"]);
    fails(&desk.run(&["run", "split-brain", "--set", "replicas=2"]), 2, &["2 voters out of 2"]);
}
