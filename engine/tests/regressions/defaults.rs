//! Defaults that changed between runs: `compare` and `history` name them, and do not blame the code.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, Said, fails, whole};
use crate::support::{edit_manifest, edit_points};

const CONFIG: &str = "name = 'x'
cluster.transport = 'sim'
load.rate = 500
run = { warmup = '10ms', duration = '100ms', repetitions = 6 }
";

fn measured(config: &str) -> Desk {
    let desk = Desk::new(config);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet"]).code, Some(0));
    desk
}

/// Copies the desk's run as that of a night, with its p99 so many times as long.
fn night(desk: &Desk, day: usize, factor: u64) -> PathBuf {
    let dir = desk.path(&format!("nights/{day}"));
    fs::create_dir_all(&dir).expect("a folder");
    for file in ["manifest.json", "points.jsonl"] {
        fs::copy(desk.only_run("results").join(file), dir.join(file)).expect("copied");
    }
    edit_manifest(&dir, |manifest| manifest["started"] = json!(format!("2026-01-{day:02}T03:00:00Z")));
    edit_points(&dir, |_, line| {
        line["response_ns"]["p99"] = json!(line["response_ns"]["p99"].as_u64().map(|ns| ns * factor));
    });
    dir
}

fn compare(desk: &Desk) -> Said {
    desk.run(&["compare", "nights/1", "nights/2", "--json", "--metric", "p99"])
}

fn set_heartbeat(run: &Path) {
    edit_manifest(run, |manifest| manifest["spec"]["cluster"]["heartbeat"] = "3s".into());
    edit_points(run, |_, line| line["axes"]["heartbeat"] = "3s".into());
}

fn change_default_heartbeat(run: &Path) {
    set_heartbeat(run);
    edit_manifest(run, |manifest| manifest["defaults"]["cluster"]["heartbeat"] = "3s".into());
}

/// An edit that makes a run one of a later program, and the words for it.
type Change = (fn(&Path), &'static str);

const CHANGES: [Change; 3] = [
    (
        |run| edit_points(run, |_, line| line["chosen"]["window"] = 7777.into()),
        "the default of batch.window changed from ",
    ),
    (
        |run| edit_points(run, |_, line| line["chosen"]["novel"] = "on".into()),
        "novel changed from an unrecorded value to on",
    ),
    (change_default_heartbeat, "the default of cluster.heartbeat changed from 50ms to 3s"),
];

#[test]
fn compare_names_a_changed_default_and_leaves_its_doubling_undecided() {
    let desk = measured(CONFIG);
    // Earlier releases did not record their defaults.
    edit_manifest(&night(&desk, 1, 1), |manifest| _ = manifest.as_object_mut().expect("an object").remove("defaults"));
    night(&desk, 2, 2);
    assert_eq!(compare(&desk).code, Some(3));
    for (change, words) in CHANGES {
        change(&night(&desk, 2, 2));
        let said = compare(&desk);
        let document = whole(&said.out);
        assert!(said.code == Some(6) && document["notes"].to_string().contains(words), "{said:?}");
        assert!(document["inconclusive"] == true && document["rows"][0]["changed_default"] == true, "{said:?}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_notice_of_commits_is_named_only_for_protocols_that_changed_it() {
    let desk = measured(&format!("{CONFIG}cluster.protocol = ['raft', 'zab', 'paxos']"));
    edit_points(&night(&desk, 1, 1), |_, line| {
        line["chosen"].as_object_mut().expect("an object").remove("commit_notice").expect("it is recorded");
    });
    night(&desk, 2, 2);
    let document = whole(&compare(&desk).out);
    assert!(document["notes"].to_string().contains("commit_notice changed from immediate to piggyback"), "{document}");
    for row in document["rows"].as_array().expect("rows") {
        assert_eq!(row["changed_default"], row["point"]["protocol"] == "zab", "{row}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_habits_that_zab_had_before_they_became_keys_are_named() {
    let desk = measured(&format!(
        "{CONFIG}cluster.protocol = ['raft', 'zab']\ncluster.machine = 'kv'\nreads.mode = 'index'
        faults = [{{ at = '50ms', kind = 'kill', target = 'follower' }}]"
    ));
    edit_points(&night(&desk, 1, 1), |_, line| {
        let axes = line["axes"].as_object_mut().expect("an object");
        axes.remove("on_disconnect");
        if axes["protocol"] == "zab" {
            axes.remove("followers");
        }
    });
    night(&desk, 2, 2);
    let document = whole(&compare(&desk).out);
    for change in
        ["on_disconnect changed from elect to wait in 1 of 2", "followers changed from true to false in 1 of 2"]
    {
        assert!(document["notes"].to_string().contains(change), "{document}");
    }
}

#[test]
fn a_value_that_a_config_sets_is_no_default() {
    let desk = measured(CONFIG);
    night(&desk, 1, 1);
    set_heartbeat(&night(&desk, 2, 1));
    fails(
        &desk.run(&["compare", "nights/1", "nights/2", "--fail-on", "worse"]),
        2,
        &["heartbeat is 50ms in base and 3s in new"],
    );
    assert_eq!(whole(&compare(&desk).out)["differences"][0]["name"], "cluster.heartbeat");
}

#[test]
fn a_changed_default_does_not_excuse_the_points_that_set_the_key() {
    let desk = measured(&format!("{CONFIG}batch.window = [0, 4]"));
    night(&desk, 1, 1);
    edit_points(&night(&desk, 2, 2), |_, line| {
        line.pointer_mut("/chosen/window").into_iter().for_each(|window| *window = 7777.into());
    });
    let said = compare(&desk);
    let rows = whole(&said.out)["rows"].clone();
    let excused = [0, 1].map(|row| json!([rows[row]["point"]["window"], rows[row]["changed_default"]]));
    assert_eq!((said.code, excused), (Some(3), [json!(["auto", true]), json!(["4", false])]));
    let exported = desk.run(&["export", "nights/1", "--format", "benchstat"]).out;
    assert!(exported.contains("window=4"), "{exported}");
}

#[test]
#[ignore = "long unless optimised"]
fn history_names_a_changed_default_and_still_finds_a_later_change() {
    let desk = measured(CONFIG);
    let history = |change: fn(&Path), factors: [u64; 3]| {
        let nights: Vec<_> = (0..21).map(|day| night(&desk, day + 1, factors[day / 7])).collect();
        nights[7..].iter().for_each(|night| change(night));
        whole(&desk.run(&["history", "nights", "--json", "--metric", "p99"]).out)
    };
    for (change, words) in CHANGES {
        let document = history(change, [9, 1, 2]);
        let series = document["series"].as_array().expect("series");
        let changes: Vec<&Json> =
            series.iter().flat_map(|series| series["changes"].as_array().expect("changes")).collect();
        assert!(changes.len() == 1 && changes[0]["ratio"] == 2.0, "{changes:?}");
        assert!(document["notes"].to_string().contains(words), "{}", document["notes"]);
    }
    let steady = history(change_default_heartbeat, [1, 1, 1]);
    assert_eq!(steady["series"][0]["values"].as_array().map(Vec::len), Some(21), "the series goes on");
}

#[test]
fn a_changed_default_leaves_a_short_history_undecided() {
    for (change, code) in [(change_default_heartbeat as fn(&Path), 6), (|_| (), 3)] {
        let desk = measured(CONFIG);
        night(&desk, 1, 1);
        night(&desk, 2, 1);
        change(&night(&desk, 3, 10));
        let said = desk.run(&["history", "nights", "--metric", "p99", "--fail-on", "worse"]);
        assert_eq!(said.code, Some(code), "{said:?}");
    }
}

#[test]
fn the_defaults_of_snapshots_are_named_only_where_one_may_have_been_taken() {
    let changes = [
        "snapshot_basis changed from kept",
        "snapshot_slots changed from 1048576",
        "snapshot_bytes changed from 256MiB",
    ];
    // With commands of 16 bytes, the threshold of slots comes first.
    for (commands, named) in [(50, 0), (2_000_000, 2), (20_000_000, 3)] {
        let desk = measured(&format!("{CONFIG}cost.sync = '1ms'\ncluster.machine = 'kv'"));
        let nights = [night(&desk, 1, 1), night(&desk, 2, 2)];
        for (key, value) in [("snapshot_bytes", json!("256MiB")), ("snapshot_slots", json!(1_048_576))] {
            edit_manifest(&nights[0], |manifest| {
                manifest["spec"]["cluster"][key] = value.clone();
                manifest["defaults"]["cluster"][key] = value.clone();
            });
            edit_points(&nights[0], |_, line| line["axes"][key] = value.clone());
        }
        nights.iter().for_each(|night| edit_points(night, |_, line| line["commands"] = json!(commands)));
        let said = compare(&desk);
        for (index, change) in changes.into_iter().enumerate() {
            assert_eq!(said.out.contains(change), index < named, "{change}: {said:?}");
        }
    }
}
