//! Replicas and clients in regions, round trips from a table, and latency by region against arithmetic.

use std::fs;

use quorumbench_config::spec::Spec;

use crate::support::desk::{Desk, fails};
use crate::support::reported::lines;
use crate::support::simulated_run::SimulatedRun;

const CLUSTER: &str = "name = 'x'
    cluster = { transport = 'sim', machine = 'kv', election_timeout = '2s', heartbeat = '100ms' }
    load = { rate = 60, resend = '3s' }
    run = { warmup = '1s', duration = '5s' }\n";
const FAR: &str = "network.round_trips = 'a-b 80ms, a-c 140ms, b-c 200ms'\n";
const TABLE: &str =
    "Source,East US,West Europe,Japan East,Nowhere\nEast US,,81,140,\nWest Europe,79,,200,?\nJapan East,140,200,,";
const STALE: [&str; 2] = ["reads=1", "mode=stale"];

fn run(more: &str, set: &[&str]) -> SimulatedRun {
    SimulatedRun::of(&format!("{CLUSTER}{FAR}{more}"), set)
}

/// Returns a percentile in a, b and c, in whole milliseconds.
fn by_region(ran: &SimulatedRun, percentile: &str) -> Vec<u64> {
    let line = &lines(&ran.desk.only_run("results"))[0];
    let regions = line["regions"]["each"].as_object().expect("regions").values();
    regions.map(|region| region["response_ns"][percentile].as_u64().expect("a time") / 1_000_000).collect()
}

#[test]
fn one_way_delays_are_half_of_the_round_trips() {
    let points = |value: &str| {
        Spec::parse(&format!("{CLUSTER}network.round_trips = '{value}'"), "x", &[]).expect(value).points()
    };
    let file = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&file, "from,to,one-way ms\na,b,40").expect("written");
    for value in ["one-way: a-b 40ms".to_owned(), format!("one-way:{}", file.path().display())] {
        assert_eq!(points(&value)[0].network.round_trips, points("a-b 80ms")[0].network.round_trips);
    }
}

#[test]
fn a_config_picks_regions_by_their_ip_addresses() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&file, "from,to,rtt\n192.0.2.1,192.0.2.2,10\n192.0.2.1,2001:DB8:0::1,30").expect("written");
    let table = file.path().display().to_string();
    for round_trips in [&table, "2001:db8::1-192.0.2.1 30ms"] {
        let network = format!("network = {{ round_trips = '{round_trips}', regions = '2001:db8::1+192.0.2.1' }}");
        let points = Spec::parse(&format!("{CLUSTER}{network}"), "x", &[]).expect(round_trips).points();
        let regions = points[0].network.round_trips.as_ref().expect("regions");
        assert_eq!(regions.to_string(), "2001:db8::1-192.0.2.1 30ms");
    }
}

#[test]
fn a_write_takes_the_way_to_the_leader_and_its_quorum() {
    let ran = run("", &["client_regions=all"]);
    assert_eq!(by_region(&ran, "p50"), [80, 160, 220]);
    ran.says("p50 by region: a 80.2 ms, b 160 ms, c 220 ms");
    let chart = &ran.page["sections"]
        .as_array()
        .expect("sections")
        .iter()
        .find(|it| it["id"] == "regions")
        .expect("one")["bars"][0];
    assert_eq!(chart["groups"][0]["bars"].as_array().map(Vec::len), Some(3));
    assert_eq!(by_region(&run("", &["client_regions=all", "leader=c"]), "p50"), [280, 340, 140]);
}

#[test]
fn a_majority_in_one_region_commits_there() {
    assert_eq!(by_region(&run("", &["regions=b,b,a", "client_regions=a,b,c"]), "p50"), [80, 0, 200]);
}

#[test]
#[ignore = "long"]
fn reads_go_to_the_nearest_replica_unless_a_key_says_otherwise() {
    let set = [&STALE[..], &["client_regions=all"]].concat();
    assert_eq!(by_region(&run("", &set), "max"), [0, 0, 0]);
    assert_eq!(by_region(&run("", &[&set[..], &["nearest=false"]].concat()), "p90"), [140, 200, 200]);
}

#[test]
#[ignore = "long"]
fn reads_go_to_the_next_nearest_replica_after_a_death() {
    let fault = "faults = [{ at = '0s', kind = 'kill', target = 'c' }]";
    assert_eq!(by_region(&run(fault, &[&STALE[..], &["client_regions=all"]].concat()), "p90"), [0, 0, 140]);
}

#[test]
fn clients_enter_at_their_nearest_replica_where_none_leads() {
    let ran = run("", &["protocol=nwr", "write=2", "read=2", "client_regions=c,b,a"]);
    assert_eq!(by_region(&ran, "p50"), [80, 80, 140]);
}

#[test]
fn a_split_keeps_a_regions_clients_with_its_replicas() {
    let fault = "faults = [{ at = '0s', kind = 'split', target = 'c' }]";
    let ran = run(fault, &["client_regions=all", "timeout=1s"]);
    assert_eq!(by_region(&ran, "p50"), [80, 160, 1000]);
}

#[test]
fn a_limit_can_name_a_region() {
    let desk = Desk::new(&format!("{CLUSTER}{FAR}network.client_regions = 'all'"));
    let slo = |limits| desk.run(&["run", "x.toml", "--quiet", "--verbose", "--slo", limits]);
    assert_eq!(slo("p50<200ms,p90@A<100ms,worst-region-p99<300ms").code, Some(0));
    let missed = slo("p50@c<200ms");
    assert!(missed.code == Some(4) && missed.out.contains("p50@c is 220 ms"), "{missed:?}");
    let run = desk.path("results").read_dir().expect("runs").flatten().next().expect("a run").path();
    assert!(
        desk.run(&["export", run.to_str().expect("UTF-8"), "--format", "csv", "--metric", "p50@c"])
            .out
            .contains("p50@c")
    );
    let idle = desk.run(&["run", "x.toml", "--set", "arrival=closed", "--set", "outstanding=2"]);
    fails(&idle, 2, &["leaves some of the 3 places"]);
    fails(&slo("p50@d<1s"), 2, &["no client is in d, only in a, b and c"]);
}

#[test]
fn a_config_picks_its_regions_from_a_file_beside_it_and_is_whole_without() {
    let desk = Desk::new("");
    fs::create_dir(desk.path("mine")).expect("a folder");
    let config =
        "network = { round_trips = 'pings.csv', regions = ['eastus', 'West Europe'], client_regions = 'Japan East' }";
    fs::write(desk.path("mine/x.toml"), format!("{CLUSTER}{config}")).expect("written");
    let utf16 = format!("\u{feff}{}", TABLE.replace('\n', "\r\n")).encode_utf16().flat_map(u16::to_le_bytes).collect();
    let specs = [TABLE.as_bytes().to_vec(), utf16].map(|bytes: Vec<u8>| {
        fs::write(desk.path("mine/pings.csv"), bytes).expect("written");
        Spec::load(&desk.path("mine/x.toml"), &[]).unwrap_or_else(|error| panic!("{error}"))
    });
    fails(&desk.run(&["run", "mine/x.toml", "--set", "regions=West Europe,Nowhere"]), 2, &["`?` in line 3, column 5"]);
    fs::remove_file(desk.path("mine/pings.csv")).expect("removed");
    let resolved = specs[1].resolved();
    assert_eq!(
        resolved["network"]["round_trips"],
        "eastus West-Europe 80ms, eastus Japan-East 140ms, West-Europe Japan-East 200ms"
    );
    assert_eq!(Spec::from_resolved(&resolved, "manifest.json").map(|spec| spec.points()), Ok(specs[0].points()));
}

#[test]
fn a_list_of_regions_is_one_placement_and_a_list_of_lists_an_axis() {
    let parse = |text: &str| Spec::parse(text, "x", &[]).unwrap_or_else(|error| panic!("{error}"));
    for (regions, points, clients) in [("['a', 'b']", 1, 2), ("[['a'], ['b']]", 2, 1), ("['a+b', 'all']", 2, 6)] {
        let spec = parse(&format!("{CLUSTER}{FAR}network.client_regions = {regions}"));
        assert_eq!((spec.points().len(), spec.points()[0].load.clients), (points, clients), "{regions}");
        assert_eq!(parse(&spec.to_toml()).points(), spec.points());
        assert_eq!(Spec::from_resolved(&spec.resolved(), "x").map(|spec| spec.points()), Ok(spec.points()));
    }
}

#[test]
fn a_list_with_each_pair_once_is_one_cluster() {
    let points =
        |pairs: &str| Spec::parse(&format!("{CLUSTER}network.round_trips = {pairs}"), "x", &[]).expect(pairs).points();
    assert_eq!(points("['a-b 80ms', 'a-c 140ms', 'b-c 200ms']"), points("'a-b 80ms, a-c 140ms, b-c 200ms'"));
    assert_eq!(points("['a-b 80ms', 'a-b 140ms']").len(), 2);
}
