//! `nwr`, against the figures of `docs/protocols/quorums.md`. Every run is checked.

use crate::support::UNTIL_ANSWERED;
use crate::support::desk::{Desk, fails};
use crate::support::story::{Story, assert_near, number};

#[test]
#[ignore = "long"]
fn shares_and_times_are_those_of_the_model() {
    let story = Story::checked("quorums", &["repetitions=1"]);
    for (axes, [stale, inverted], [read_ms, write_ms]) in [
        ("read=1 write=1", [25.4, 3.7], [0.0, 0.0]),
        ("read=1 write=2", [8.8, 3.7], [0.0, 60.0]),
        ("read=2 write=1", [8.3, 0.7], [60.0, 0.0]),
        ("read=2 write=2", [0.0, 0.7], [60.0, 60.0]),
    ] {
        let of = |key: &str| number(story.line(axes), &format!("/quorum/{key}"));
        assert!((100.0 * of("stale_reads") - stale).abs() < 0.5, "{axes}: {}", of("stale_reads"));
        assert!((100.0 * of("inverted_reads") - inverted).abs() < 0.5, "{axes}: {}", of("inverted_reads"));
        assert!((of("read_ns") / 1e6 - read_ms).abs() < 1.8 && (of("write_ns") / 1e6 - write_ms).abs() < 1.8, "{axes}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn overlapping_quorums_are_linearizable_only_with_a_cure() {
    let set = ["write=2", "read=2", "confirm=[none,write-back,metadata]", "duration=2s", "repetitions=1"];
    let story = Story::checked("quorums", &set);
    for (confirm, is_linearizable) in [("none", false), ("write-back", true), ("metadata", true)] {
        let line = story.line(&format!("confirm={confirm}"));
        assert_near(line, "/quorum/stale_reads", 0.0, 0.0);
        assert_eq!(line["quorum"]["linearizable"], is_linearizable, "{confirm}");
    }
    story.opens_with("Problems: Not linearizable: ");
}

#[test]
#[ignore = "long"]
fn both_cures_hold_through_a_split_a_pause_and_a_restart() {
    let config = "
        name = 'x'
        cluster = { protocol = 'nwr', replicas = 5, machine = 'kv', transport = 'sim' }
        quorum.confirm = ['write-back', 'metadata']
        network = { delay = '5ms', jitter = '3ms' }
        load = { rate = 500, clients = 5, reads = 0.5, keys = 'uniform:50' }
        run = { duration = '10s', repetitions = 3 }
        faults = [
            { at = '1s', kind = 'split', target = 0, for = '2s' },
            { at = '4s', kind = 'pause', target = 2, for = '1500ms' },
            { at = '7s', kind = 'kill', target = 1, for = '1s' },
        ]";
    for line in Story::of_text(config, &[]).lines {
        assert_eq!((&line["quorum"]["linearizable"], &line["errors"]), (&true.into(), &0.into()), "{}", line["axes"]);
    }
}

#[test]
fn a_cure_is_refused_where_quorums_do_not_overlap() {
    let said = Desk::new("").run(&["run", "quorums", "--set", "confirm=write-back"]);
    fails(&said, 2, &["a read can still miss a completed write"]);
}

#[test]
#[ignore = "long"]
fn replicas_in_processes_wait_for_both_quorums() {
    let real =
        ["transport=tokio-tcp", "placement=processes", "emulation=shape", "round_trips=a-b 4ms, a-c 4ms, b-c 4ms"];
    let set = [&real[..], &["write=2", "read=2", "confirm=write-back", "repetitions=1"], UNTIL_ANSWERED].concat();
    let line = &Story::checked("quorums", &set).lines[0];
    assert!(number(line, "/quorum/read_ns") >= 4e6 && number(line, "/quorum/write_ns") >= 4e6, "{}", line["quorum"]);
}

#[test]
fn too_few_replicas_for_a_write_are_named_as_the_cause_of_an_outage() {
    let config = "name = 'x'
        cluster = { protocol = 'nwr', replicas = 5, transport = 'sim', machine = 'kv' }
        quorum = { write = [2, 3] }
        load = { rate = 200 }
        run = { warmup = '100ms', duration = '2s' }
        faults = [{ at = '500ms', kind = 'kill', target = [0, 1, 2] }]";
    let story = Story::of_text(config, &[]);
    let lacks_quorum = |write| story.at("write", write).is_warned("no_majority");
    assert_eq!(["2", "3"].map(lacks_quorum), [false, true]);
}
