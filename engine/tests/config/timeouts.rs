//! Configs whose election timeout is too short for one slot or one election.

use serde_json::Value as Json;

use crate::support::simulated_run::only_line;

const LARGE: &str = "cluster.replicas = 5\nnetwork = { delay = '250us', nic = '10Mbit' }
    load = { rate = 0.5, arrival = 'constant', payload = '150kB' }";
const BATCHES: &str = "cluster.replicas = 9\nnetwork.nic = '10Mbit'\nload.payload = '1KiB'";

fn run(config: &str, set: &[&str]) -> Json {
    let run = "run = { warmup = '1s', duration = '6s', repetitions = 1 }";
    only_line(&format!("name = 'x'\ncluster.transport = 'sim'\n{run}\n{config}"), set)
}

/// Returns the timeout that the warning of a point suggests.
fn suggested(line: &Json) -> Option<String> {
    let mut warnings = line["warnings"].as_array().expect("warnings").iter().filter_map(Json::as_str);
    Some(warnings.find(|warning| warning.starts_with("timeout_too_short: "))?.split('"').nth(1)?.to_owned())
}

#[test]
#[cfg(feature = "raft-rs")]
fn the_elections_of_a_library_behind_a_large_value_are_the_bottleneck() {
    let line = run(LARGE, &["protocol=raft-rs", "arrival=closed", "outstanding=1"]);
    let limit = &line["limit"];
    assert!(limit["resource"] == "elections" && limit["name"] == "cluster.election_timeout", "{limit}");
    assert_eq!(suggested(&line).as_deref(), Some("1120ms"), "twice the four copies and a heartbeat");
}

#[test]
#[cfg(feature = "raft-rs")]
#[ignore = "long unless optimised"]
fn the_suggested_timeout_ends_the_elections() {
    for config in [
        LARGE.to_owned(),
        format!("{BATCHES}\nload.arrival = 'closed'\nload.outstanding = 64"),
        "links = [{ from = 'replicas', to = 'replicas', bandwidth = '100KB' }]\nload = { rate = 1, payload = '50KB' }"
            .into(),
        "cost.command = '400ms'\nload.rate = 1".into(),
    ] {
        let config = format!("cluster.protocol = 'raft-rs'\n{config}");
        let timeout = suggested(&run(&config, &[])).unwrap_or_else(|| panic!("no warning: {config}"));
        let mended = run(&config, &[&format!("election_timeout={timeout}")]);
        let events = mended["events"].as_array().expect("events");
        assert_eq!((suggested(&mended), events.len()), (None, 1), "{config}");
    }
}

#[test]
fn slow_syncs_matter_only_to_an_election() {
    let config = "cost.sync = '200ms'\nload.rate = 20";
    assert_eq!(suggested(&run(config, &[])), None);
    assert!(suggested(&run(&format!("{config}\nfaults = [{{ at = '1s', kind = 'kill' }}]"), &[])).is_some());
}

#[test]
fn slots_that_heartbeats_overtake_have_no_warning() {
    for line in [run(LARGE, &[]), run(BATCHES, &["arrival=closed"]), run(LARGE, &["protocol=star"])] {
        assert_eq!(suggested(&line), None);
    }
}
