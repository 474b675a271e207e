//! Loaded stores, kinds of operation, mixes of keys and sizes, and YCSB's files, against arithmetic.

use std::fs;

use quorumbench_config::spec::Spec;
use serde_json::Value as Json;

use crate::support::desk::{Desk, fails, whole};
use crate::support::simulated_run::SimulatedRun;
use crate::support::story::{Story, number};
use crate::support::{edit_points, set_arguments};

const CLUSTER: &str = "name = 'x'
    cluster = { transport = 'sim', machine = 'kv' }
    load = { rate = 1000, keys = 'uniform:1000' }
    run = { warmup = '100ms', duration = '2s' }\n";
const MIXED: [&str; 4] = ["load.reads=0.2", "inserts=0.1", "cas=0.2", "rmw=0.3"];

/// Returns the lines of a run that `--check` has verified.
fn checked(more: &str, set: &[&str]) -> Vec<Json> {
    let lines = Story::of_text(&format!("{CLUSTER}{more}"), set).lines;
    assert!(lines.iter().all(|line| line["checked"] == true));
    lines
}

fn count(line: &Json, kind: &str) -> f64 {
    number(line, &format!("/operations/each/{kind}/response_ns/count"))
}

#[track_caller]
fn assert_near(value: f64, expected: f64, tolerance: f64) {
    assert!((value / expected - 1.0).abs() <= tolerance, "{value} is not {expected}");
}

#[test]
fn reads_find_their_values_unless_preloading_is_off() {
    let lines = checked("", &["load.reads=1", "mode=index", "payload=10KB", "preload=auto,false", "duration=300ms"]);
    for line in &lines {
        let is_loaded = line["chosen"]["preload"] == "on";
        assert_eq!(line["operations"]["empty_reads"], f64::from(!is_loaded));
        assert_eq!(number(line, "/cost/wire_bytes_per_command") > 10_000.0, is_loaded);
    }
    assert_ne!(lines[0]["operations"]["preloaded_keys"], lines[1]["operations"]["preloaded_keys"]);
}

#[test]
#[ignore = "long unless optimised"]
fn every_protocol_and_store_is_preloaded_also_after_a_restart() {
    let faults = "faults = [{ at = '100ms', kind = 'kill', target = 0, for = '100ms' }, \
                  { at = '900ms', kind = 'kill', target = 1 }]";
    let all = ["protocol=raft,multipaxos,zab,paxos,nwr,crdt-store", "load.reads=0.9", "rate=200", "clients=3"];
    for line in Story::of_text(&format!("{CLUSTER}{faults}"), &all).lines {
        assert_eq!(line["operations"]["empty_reads"], 0.0, "{}", line["axes"]["protocol"]);
    }
    let sharded = ["replicas=5", "groups=4", "copies=3", "load.reads=0.5", "duration=300ms"];
    assert_eq!(checked("", &sharded)[0]["operations"]["empty_reads"], 0.0);
}

#[test]
fn a_run_says_how_many_keys_fit_into_its_limit() {
    let ran = SimulatedRun::of(CLUSTER, &["load.reads=1", "payload=60B", "preload_limit=75KB"]);
    ran.says("only 250 of 1,000 keys fit into load.preload_limit");
    assert_near(number(&ran.document["points"][0], "/operations/empty_reads"), 0.75, 0.05);
}

#[test]
fn compare_names_an_older_run_whose_store_was_empty() {
    let desk = Desk::new(CLUSTER);
    for out in ["old", "new"] {
        let set = set_arguments(&["load.reads=0.5", "duration=50ms"]);
        assert_eq!(desk.run(&[&["run", "x.toml", "--quiet", "--out", out], &set[..]].concat()).code, Some(0));
    }
    edit_points(&desk.only_run("old"), |_, line| {
        drop(line["chosen"].as_object_mut().expect("choices").remove("preload"));
    });
    let said = desk.run(&["compare", "old", "new", "--json"]);
    let notes = whole(&said.out)["notes"].to_string();
    assert!(notes.contains("the default of load.preload changed from off to on"), "{notes}");
    assert!(said.out.contains("write-p99"));
}

#[test]
#[ignore = "long unless optimised"]
fn reads_do_not_hide_slow_writes() {
    let config = format!("{CLUSTER}network.delay = '35ms'\nreads.mode = 'stale'\n");
    for keys in ["keys=uniform:1000", "keys=hotspot:1000"] {
        let ran = SimulatedRun::of(&config, &["load.reads=0.995", keys]);
        ran.says("p50 by operation: read 111 us, write 70.1 ms");
        let judged =
            |slo| ran.desk.run(&["run", "x.toml", "-q", "--set", "load.reads=0,0.995", "--set", keys, "--slo", slo]);
        assert_eq!(judged("read-p99<1ms").code, Some(0), "a point without reads has no slow ones");
        assert_eq!(judged("write-p50<1ms").code, Some(4));
        fails(&judged("cas-p99<1ms"), 2, &["needs compare-and-swaps"]);
    }
}

#[test]
#[ignore = "long"]
fn the_kinds_add_up_to_all_commands_also_when_many_are_given_up() {
    let faults = "faults = [{ at = '1s', kind = 'kill', target = [0, 1] }]";
    for load in [&["load.reads=0.3"][..], &["load.reads=0.3", "payload=0B"], &MIXED] {
        for pace in
            [&["in_flight_limit=50"][..], &["timeout=100ms"], &["arrival=closed", "outstanding=8", "client_delay=2ms"]]
        {
            let line = &checked(faults, &[load, pace].concat())[0];
            let kinds = line["operations"]["each"].as_object().expect("kinds");
            let sum = |place: &str| kinds.values().map(|kind| number(kind, place)).sum::<f64>();
            assert_eq!(
                ["/response_ns/count", "/errors"].map(|it| sum(it) as u64),
                ["/commands", "/errors"].map(|it| number(line, it) as u64)
            );
            assert!(sum("/errors") > 0.0);
            assert_near(count(line, "read") / number(line, "/commands"), number(line, "/axes/reads"), 0.15);
        }
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_read_modify_write_takes_a_read_and_a_write_and_retries_until_it_has_written() {
    let set =
        ["rmw=1", "client_delay=5ms", "rate=100", "keys=uniform:4", "on_conflict=retry,fail,overwrite", "duration=10s"];
    let lines = checked("", &set);
    let line = |rule: &str| lines.iter().find(|line| line["axes"]["on_conflict"] == rule).expect(rule);
    for rule in ["fail", "overwrite"] {
        assert_near(number(line(rule), "/operations/each/rmw/response_ns/max"), 20.3e6, 0.02);
    }
    // A write succeeds if no other one did in the round trip since its read: Erlang's loss formula with one server.
    assert_near(number(line("fail"), "/operations/conflicts"), 0.25 / 1.25, 0.2);
    assert!(line("overwrite")["operations"]["conflicts"].is_null());
    let tries = 1.0 / (1.0 - number(line("retry"), "/operations/conflicts"));
    assert_near(number(line("retry"), "/response_ns/mean"), (1.0 + tries) * 10.13e6, 0.02);
}

#[test]
#[ignore = "long unless optimised"]
fn a_compare_and_swap_fails_if_another_client_wrote_last() {
    for line in checked("", &["cas=1", "keys=uniform:10", "rate=200", "duration=10s", "clients=1,2"]) {
        let conflicts = number(&line, "/operations/conflicts");
        // With two clients, one fails if the other has written since its own last try.
        let expected = if line["axes"]["clients"] == 1 { 0.0 } else { 1.0 / 3.0 };
        assert!((conflicts - expected).abs() < 0.04, "{conflicts}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_mixed_load_stays_linearizable_over_groups_and_a_failover() {
    let set =
        ["protocol=raft,zab", "mode=log,index", "groups=3", "clients=2", "keys=latest:100", "payload=9% 3KB,91% 8B"];
    for line in checked("faults = [{ at = '300ms', kind = 'kill', for = '500ms' }]", &[&MIXED[..], &set].concat()) {
        assert!(line["errors"] == 0 && line["operations"]["empty_reads"] == 0.0);
        for (kind, share) in [("read", 0.2), ("write", 0.2), ("insert", 0.1), ("cas", 0.2), ("rmw", 0.3)] {
            assert_near(count(&line, kind) / number(&line, "/commands"), share, 0.2);
        }
    }
}

#[test]
fn the_key_picks_the_group() {
    // Keys 0, 9, 18 and so on have this share of the weights 1 / (key + 1)^3.
    let line = &checked("", &["groups=9", "keys=zipf:1000:3", "duration=1s"])[0];
    assert_near(number(line, "/operations/hottest_group"), 0.833, 0.04);
}

#[test]
#[ignore = "long unless optimised"]
fn a_mix_of_payloads_sends_its_mean_and_needs_no_other_key() {
    let set = ["protocol=echo", "machine=null,kv", "payload=90% 200B + 10% 100KB", "rate=2000"];
    for line in checked("", &set) {
        assert_near(number(&line, "/cost/wire_bytes_per_command"), 10_180.0 + 160.0, 0.15);
    }
}

#[test]
fn a_file_of_ycsb_is_its_workload_however_it_was_saved() {
    let desk = Desk::new("name = 'x'\nload.ycsb = 'mine'");
    let text =
        "# Mine\r\nrecordcount = 1000\r\nReadProportion: 0.5\r\nupdateproportion .5\r\nrequestdistribution=zipfian\r\n";
    let utf16: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let built_in = Spec::parse("name = 'x'", "x.toml", &["ycsb=workloada".into()]).expect("a config");
    for bytes in [text.as_bytes(), &utf16] {
        fs::write(desk.path("mine"), bytes).expect("written");
        assert_eq!(Spec::load(&desk.path("x.toml"), &[]).expect("a config").points(), built_in.points());
    }
    let larger = Spec::load(&desk.path("x.toml"), &["ycsb=b recordcount=1e5 fieldlength=7".into()]).expect("a config");
    let points = Spec::from_resolved(&larger.resolved(), "manifest.json").expect("it reads back").points();
    assert_eq!((points[0].load.keys.count(), points[0].load.payload, points[0].load.reads), (100_000, 70, 0.95));
    assert_eq!(points, larger.points());
}

#[test]
#[ignore = "long unless optimised"]
fn the_bundled_workloads_have_ycsb_s_operations_and_suit_etcd() {
    let set = [
        "transport=sim",
        "protocol=raft",
        "mode=index",
        "repetitions=1",
        "outstanding=4",
        "duration=100ms",
        "warmup=0s",
    ];
    let story = Story::checked("ycsb", &set);
    for (workload, kind, share) in [("a", "write", 0.5), ("b", "read", 0.95), ("d", "read", 0.95), ("f", "rmw", 0.5)] {
        let line = story.line(&format!("ycsb=workload{workload}"));
        assert_near(count(line, kind) / number(line, "/commands"), share, 0.1);
        assert_eq!(line["operations"]["empty_reads"], 0.0);
    }
    let config = include_str!("../../../bench-configs/ycsb.toml");
    assert_eq!(Spec::parse(config, "ycsb", &["protocol=etcd".into()]).expect("a config").points().len(), 5 * 2);
}

#[test]
fn a_load_that_cannot_run_is_refused_with_its_cause() {
    for (set, cause) in [
        (&["load.reads=0.6", "rmw=0.5"][..], "add up to more than 1"),
        (&["cas=1", "payload=4B"], "first 8 bytes are its version"),
        (&["rmw=1", "protocol=nwr"], "set `load.on_conflict` to \"overwrite\""),
        (&["on_conflict=fail"], "does nothing without read-modify-writes"),
        (&["ycsb=workloade"], "`scanproportion=0.95` is not supported"),
        (&["ycsb=a", "keys=uniform:5"], "give the workload a property"),
        (&["ycsb=./none"], "cannot read `none`"),
    ] {
        let set: Vec<String> = set.iter().map(ToString::to_string).collect();
        let error = Spec::parse(CLUSTER, "x.toml", &set).expect_err(cause).to_string();
        assert!(error.contains(cause), "{error}");
    }
}
