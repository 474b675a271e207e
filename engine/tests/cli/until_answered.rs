//! Points that end on their answers, in virtual time.

use std::time::Duration;

use quorumbench_harness::cluster::{EventKind, Fault, FaultKind, Measured, Target};

use crate::support::desk::{Desk, fails};
use crate::support::measure;
use crate::support::story::Story;

const MS: u64 = 1_000_000;

/// Measures one command per millisecond, each answered after 2 ms, until 100 are answered.
fn paced(duration: &str, faults: &[Fault]) -> Measured {
    measure(&config(duration), faults)
}

fn config(duration: &str) -> String {
    format!(
        "cluster = {{ transport = 'sim', election_timeout = '300ms', heartbeat = '10ms' }}
        load = {{ arrival = 'constant', rate = 1000, resend = '10ms' }}
        network = {{ delay = '1ms', client_delay = '0us' }}
        run = {{ warmup = '50ms', duration = '{duration}', until_answered = 100 }}"
    )
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// Returns the first event of a kind in the window, in milliseconds.
fn first_ms(outcome: &Measured, name: &str) -> u64 {
    let event = outcome.events.iter().find(|event| event.at_ns >= 0 && event.kind.name() == name);
    event.unwrap_or_else(|| panic!("no {name} in {:?}", outcome.events)).at_ns.cast_unsigned() / MS
}

#[test]
fn the_window_closes_on_the_answers_and_its_figures_are_of_that_length() {
    let outcome = paced("1m", &[]);
    let (tally, length_ms) = (outcome.recording.tally, outcome.window_ns / MS);
    assert!((101..=104).contains(&length_ms), "{length_ms} ms");
    assert!(tally.completed.abs_diff(length_ms) <= 1 && tally.intended.abs_diff(length_ms) <= 1, "{tally:?}");
    assert!(outcome.busiest.commands.abs_diff(length_ms) <= 1, "{:?}", outcome.busiest);
    assert_eq!((tally.unanswered, outcome.recording.intervals.len()), (0, 1));
}

#[test]
fn at_the_limit_waiting_faults_never_begin_and_the_result_says_so() {
    for (duration, is_cut_short) in [("40ms", true), ("1m", false)] {
        let config = format!("name = 'x'\n{}\nfaults = [{{ at = '10ms', kind = 'kill' }}]", config(duration));
        let story = Story::of_text(&config, &[]);
        let point = &story.points[0];
        assert_eq!([point.window_ns == 40 * MS, point.faults[0].at_ns.is_none()], [is_cut_short; 2], "{duration}");
        assert_eq!(story.said.contains("not_settled"), is_cut_short, "{}", story.said);
    }
}

#[test]
fn a_replica_that_was_removed_while_it_was_down_is_not_waited_for() {
    let faults = "faults = [{ at = '0s', kind = 'kill', target = 1, for = '20ms' }, { at = '10ms', kind = 'remove', target = 1 }]";
    let story = Story::of_text(&format!("name = 'x'\n{}\n{faults}", config("5s")), &[]);
    assert!(story.points[0].window_ns < 500 * MS, "{:?}", story.points[0].events);
}

#[test]
fn no_answers_are_awaited_from_a_majority_that_is_no_quorum() {
    let flexible = config("5s").replace("transport", "protocol = 'multipaxos', transport")
        + "\nquorum = { phase1 = 1, phase2 = 3 }";
    let outcome = measure(&flexible, &[Fault::new(Duration::ZERO, FaultKind::Kill).on(Target::Id(1)).lasting(ms(50))]);
    assert_eq!(first_ms(&outcome, "restarted"), first_ms(&outcome, "killed") + 50);
}

#[test]
fn each_step_of_a_fault_waits_for_answers_to_commands_sent_after_the_last() {
    let outcome = paced("1m", &[Fault::new(Duration::ZERO, FaultKind::Kill).lasting(ms(1))]);
    let [killed, leader, restarted] = ["killed", "leader", "restarted"].map(|name| first_ms(&outcome, name));
    assert!((101..=104).contains(&killed) && leader > killed + 280, "{:?}", outcome.events);
    assert!((leader..leader + 110).contains(&restarted), "{:?}", outcome.events);
    // The commands of the last round trip before the restart were held back, and are sent after it.
    assert!((96..110).contains(&(outcome.window_ns / MS - restarted)), "{:?}", outcome.events);
    assert!(outcome.faults[0].catch_up_ns.is_some() && outcome.faults[0].gap_ns > Some(280 * MS));
}

#[test]
fn faults_keep_their_order_and_at_least_their_distances() {
    let pause = Fault::new(ms(500), FaultKind::Pause).on(Target::Id(2)).lasting(ms(1000));
    let slow = Fault::new(ms(501), FaultKind::Slow { factor: 2 }).on(Target::Id(1));
    let outcome = paced("1m", &[pause, slow]);
    let [paused, slowed, resumed] = ["paused", "slowed", "resumed"].map(|name| first_ms(&outcome, name));
    assert!(paused == 500 && (600..606).contains(&slowed) && resumed == slowed + 999, "{:?}", outcome.events);
}

#[test]
fn a_fault_that_waits_for_its_target_does_not_hold_up_the_end_that_frees_it() {
    let pause = |at| Fault::new(ms(at), FaultKind::Pause).on(Target::Id(2)).lasting(ms(200));
    let outcome = paced("1m", &[pause(0), pause(100)]);
    assert_eq!(outcome.events.iter().filter(|event| event.kind == EventKind::Resumed).count(), 2);
    assert!(outcome.window_ns < 1000 * MS, "{} ns", outcome.window_ns);
}

#[test]
#[ignore = "long unless optimised"]
fn no_answers_are_awaited_without_a_majority() {
    let kills = [1, 2].map(|id| Fault::new(Duration::ZERO, FaultKind::Kill).on(Target::Id(id)));
    let for_good = paced("1m", &kills);
    assert!(
        (2000..2005).contains(&(for_good.window_ns / MS - first_ms(&for_good, "killed"))),
        "{}",
        for_good.window_ns
    );
    assert!(for_good.recording.tally.unanswered >= 2000 && for_good.faults[0].throughput_back_ns.is_none());
    let for_a_while = paced("1m", &kills.map(|kill| kill.lasting(ms(50))));
    assert_eq!(first_ms(&for_a_while, "restarted"), first_ms(&for_a_while, "killed") + 50);
    assert_eq!(for_a_while.recording.tally.unanswered, 0);
}

#[test]
fn the_key_is_refused_without_clients_and_named_when_two_runs_differ_in_it() {
    let desk = Desk::new(
        "name = 'x'\ncluster.transport = 'sim'\nload.rate = 500\nrun = { warmup = '1ms', duration = '50ms' }",
    );
    fails(&desk.run(&["run", "swim", "--set", "until_answered=5"]), 2, &["`run.until_answered` does nothing with"]);
    let [whole, short] = ["0", "5"].map(|answers| {
        let said = desk.run(&["run", "x.toml", "--out", answers, "--set", &format!("until_answered={answers}")]);
        assert_eq!(said.code, Some(0), "{said:?}");
        desk.only_run(answers).display().to_string()
    });
    let said = desk.run(&["compare", &whole, &short]).out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(said.contains("run.until_answered is none in base and 5 in new"), "{said}");
}
