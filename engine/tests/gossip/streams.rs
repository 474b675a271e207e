//! Gossip in seconds and bytes, under a stream of updates, and under limits on shares, against arithmetic.

use serde_json::Value as Json;

use crate::support::desk::{Desk, fails, whole};
use crate::support::reported::report;
use crate::support::{edit_manifest, edit_points};

const BLIND: &str = "interest = 'blind', k = 1";

fn desk(cluster: &str, gossip: &str, rest: &str) -> Desk {
    Desk::new(&format!("name = 'x'\ncluster = {{ protocol = 'gossip', {cluster} }}\ngossip = {{ {gossip} }}\n{rest}"))
}

fn json(desk: &Desk, arguments: &[&str], code: i32) -> Json {
    let said = desk.run(&[arguments, &["--json", "--quiet"]].concat());
    assert_eq!(said.code, Some(code), "{said:?}");
    whole(&said.out)
}

fn points(cluster: &str, gossip: &str, rest: &str) -> Vec<Json> {
    json(&desk(cluster, gossip, rest), &["run", "x.toml"], 0)["points"].as_array().expect("points").clone()
}

fn number(line: &Json, place: &str) -> f64 {
    line.pointer(place).and_then(Json::as_f64).unwrap_or_else(|| panic!("no {place} in {line}"))
}

#[track_caller]
fn assert_near(line: &Json, place: &str, expected: f64, tolerance: f64) {
    let value = number(line, place);
    assert!((value / expected - 1.0).abs() <= tolerance, "{place} is {value}, not {expected}, at {}", line["axes"]);
}

#[test]
fn anti_entropy_sends_a_digest_and_a_response_for_each_contact() {
    let gossip =
        "style = 'anti-entropy', exchange = 'push-pull', fanout = 3, interval = '100ms', payload = '0B', trials = 5";
    for line in points("transport = ['population', 'sim'], nodes = 100", gossip, "") {
        let seconds = number(&line, "/epidemic/last_ns") / 1e9;
        let updates = 64.0 * number(&line, "/epidemic/traffic/mean") / seconds;
        assert_near(&line, "/timed/bytes_per_s/mean", 30.0 * 132.0 + updates, 0.03);
        // An idle node's digest lists the update.
        let per_update = 64.0 * number(&line, "/epidemic/traffic/mean");
        assert_near(&line, "/timed/node_bytes_per_s/mean", 30.0 * 136.0 + per_update, 1e-9);
    }
}

#[test]
#[ignore = "long"]
fn a_population_has_the_times_and_bytes_of_nodes_that_exchange_messages() {
    for gossip in [
        "k = 5",
        "k = 3, exchange = 'pull'",
        "k = 3, rounds = 'asynchronous', rumors = 3, loss = 0.1",
        "style = 'anti-entropy'",
        "style = 'anti-entropy', exchange = 'push-pull', crash = 0.01",
        "style = 'anti-entropy', exchange = 'pull', rumors = 8",
        "style = 'median-counter'",
        "style = 'plumtree', broadcasts = 3",
    ] {
        let lines = points("transport = ['population', 'sim'], nodes = 300", &format!("{gossip}, trials = 60"), "");
        for place in ["/timed/half/ns/mean", "/timed/last_ns/mean", "/timed/bytes/mean", "/timed/bytes_per_s/mean"] {
            assert_near(&lines[0], place, number(&lines[1], place), 0.1);
        }
    }
}

#[test]
fn a_sweep_of_intervals_is_answered_and_drawn_in_times() {
    let gossip = "style = 'anti-entropy', interval = ['50ms', '1s'], trials = 5";
    let desk = desk("transport = 'population', nodes = [50, 200]", gossip, "question.metrics = ['rounds']");
    let cells = json(&desk, &["run", "x.toml"], 0)["cells"].as_array().expect("cells").clone();
    assert!(!cells.is_empty() && cells.iter().all(|cell| cell["figure"] == "time"), "{cells:?}");
    assert!(
        report(&[&desk.only_run("results")])
            .html()
            .replace("&#34;", "\"")
            .contains(r#""leading":["summary","tradeoff","rounds""#)
    );
    fails(&desk.run(&["tune", "x.toml", "--goal", "min-rounds"]), 2, &["rounds of different lengths"]);
}

#[test]
fn compare_leaves_out_rounds_of_different_lengths() {
    let desk = desk("transport = 'population', nodes = 50", "style = 'anti-entropy', trials = 5", "");
    let [base, new] = ["50ms", "1s"].map(|interval| {
        json(&desk, &["run", "x.toml", "--set", &format!("interval={interval}"), "--out", interval], 0);
        desk.only_run(interval).display().to_string()
    });
    let said = desk.run(&["compare", &base, &new, "--json"]);
    assert!(said.out.contains("\"time\"") && !said.out.contains("\"rounds\""), "{said:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_slower_rumor_is_no_cheaper() {
    let gossip = "interest = 'blind', k = 3, fanout = 2, trials = 5, updates_per_second = 10";
    let desk = desk("transport = 'population', nodes = 200", gossip, "run.repetitions = 6");
    for interval in ["100ms", "500ms"] {
        let run = json(&desk, &["run", "x.toml", "--set", &format!("interval={interval}"), "--out", interval], 0);
        assert_near(&run, "/points/0/timed/node_bytes_per_s/mean", 10.0 * 6.0 * 128.0, 0.01);
    }
    for metrics in [&[][..], &["--metric", "bytes-per-second"]] {
        let said = desk.run(&[&["compare", "100ms", "500ms", "--across-settings", "--json"], metrics].concat());
        let rows = whole(&said.out)["rows"].as_array().expect("rows").clone();
        assert!(rows.iter().any(|row| row["metric"] == "node-bandwidth"), "{rows:?}");
        assert!(rows.iter().all(|row| row["verdict"] != "better"), "{rows:?}");
    }
    let both = "interval=[100ms,500ms]";
    let sweep = json(&desk, &["run", "x.toml", "--set", both, "--set", "question.metrics=[bytes-per-second]"], 0);
    assert_eq!(sweep["cells"][0]["figure"], "node-bandwidth");
    let search = json(
        &desk,
        &[
            "tune",
            "x.toml",
            "--set",
            both,
            "--set",
            "tune=[gossip.interval]",
            "--goal",
            "min-bytes-per-second",
            "--slo",
            "time-to-half<1m",
        ],
        0,
    );
    // The longer interval wins a tie, and not by its bytes.
    assert_eq!(search["recommendation"], "--set gossip.interval=500ms");
    assert!(search.to_string().contains("it ties with gossip.interval=100ms (1.00x"), "{search}");
}

#[test]
#[ignore = "long"]
fn the_recommendation_for_each_size_says_how_many_nodes_it_misses() {
    let desk =
        desk("transport = 'population', nodes = [200, 400]", &format!("{BLIND}, fanout = [3, 4], trials = 10"), "");
    let search = json(&desk, &["tune", "x.toml", "--goal", "min-node-bandwidth", "--slo", "time-to-half<1m"], 0);
    assert_eq!(search["answer"].to_string().matches("never got the update").count(), 2, "{search}");
}

/// Compares the median time for a copy of 1 MB at 100 Mbit/s with that of real TCP.
///
/// | sender | to 10 peers | to 100 peers |
/// |---|--:|--:|
/// | simulated, `concurrent` | 0.83 s | 8.3 s |
/// | `sequential`, calculated | 0.47 s | 4.3 s |
/// | real TCP with CUBIC | 0.85 s | 8.5 s |
/// | real TCP with BBR | 0.61 to 0.76 s | 6.5 to 7.7 s |
///
/// The first command gives the simulated time for 10 peers. The real connections went through loopback with an MTU of
/// 1,500 B, limited by the second.
///
/// ```sh
/// quorumbench run gossip-blocks --set nodes=11 --set origin_fanout=10 --set view_size=4 --set delay=0s \
///   --metric time-to-half
/// tc qdisc add dev lo root tbf rate 100mbit burst 32k latency 50ms
/// ```
///
/// BBR shares the link less evenly, so its median is earlier, while its last copy is as late. With `sequential`, the
/// first peer has its copy after 85 ms however many others wait.
#[test]
fn the_copies_of_a_block_share_the_nic() {
    for (peers, expected_s) in [(10, 0.85), (100, 8.5)] {
        let gossip = format!("style = 'mesh', view_size = 4, origin_fanout = {peers}, payload = '1MB', trials = 1");
        let line = &points(&format!("transport = 'sim', nodes = {}", peers + 1), &gossip, "network.nic = '100Mbit'")[0];
        assert_near(line, "/timed/half/ns/mean", expected_s * 1e9, 0.05);
    }
}

#[test]
fn compare_names_the_order_of_copies_if_an_older_run_has_large_ones() {
    for (payload, is_named) in [("100kB", true), ("1kB", false)] {
        let gossip = format!("style = 'mesh', payload = '{payload}', trials = 1");
        let desk = desk("transport = 'sim', nodes = 20", &gossip, "network.nic = '100Mbit'");
        for out in ["old", "new"] {
            json(&desk, &["run", "x.toml", "--out", out], 0);
        }
        let forget = |keys: &mut Json| drop(keys.as_object_mut().expect("keys").remove("send_order"));
        edit_points(&desk.only_run("old"), |_, line| forget(&mut line["axes"]));
        for part in ["spec", "defaults"] {
            edit_manifest(&desk.only_run("old"), |manifest| forget(&mut manifest[part]["gossip"]));
        }
        let said = desk.run(&["compare", "old", "new", "--json"]);
        assert_eq!(said.out.contains("gossip.send_order changed from sequential to concurrent"), is_named, "{said:?}");
    }
}

/// Compares with Muhammad Umar Farooq's measurement of nim-libp2p in the Shadow simulator (*Libp2p `GossipSub`
/// IDONTWANT Message Performance Impact*, Vac Research, 2024). He had 2,000 nodes of degree 8, 50 to 150 Mbit/s, and
/// delays of 40 to 130 ms. This run uses the means:
///
/// ```sh
/// quorumbench run gossip-blocks --set nodes=2000 --set view_size=8 --set delay=85ms --set gossip.payload=500kB,1MB
/// ```
///
/// | message | bytes saved, published | bytes saved here | change of the time, in both |
/// |---|--:|--:|---|
/// | 500 kB | 18 to 21 % | 20 % | hardly any |
/// | 1 MB | 12 to 20 % | 25 % | hardly any |
///
/// Farooq attributes his smaller saving at 1 MB to IWANT requests for messages that are still arriving, and to copies
/// that are already under way. Only the latter are modelled.
#[test]
#[ignore = "long"]
fn idontwant_saves_a_fifth_of_the_bytes_as_published() {
    let gossip = "style = 'mesh', view_size = 8, idontwant = [false, true], payload = '500kB', trials = 5";
    let mut lines = points("transport = 'sim', nodes = 2000", gossip, "network = { delay = '85ms', nic = '100Mbit' }");
    lines.sort_by_key(|line| line["axes"]["idontwant"] == true);
    assert_near(&lines[1], "/timed/update_bytes/mean", 0.805 * number(&lines[0], "/timed/update_bytes/mean"), 0.04);
    assert_near(&lines[1], "/timed/last_ns/mean", number(&lines[0], "/timed/last_ns/mean"), 0.05);
}

#[test]
#[ignore = "long"]
fn a_node_that_receives_more_than_its_nic_carries_is_an_overload() {
    let gossip = "style = 'mesh', view_size = 6, idontwant = true, payload = '1MB'";
    let rest =
        "network = { delay = '50ms', nic = '100Mbit' }\nload = { stream = true, rate = 2.6 }\nrun.duration = '300s'";
    assert_eq!(points("transport = 'sim', nodes = 30", gossip, rest)[0]["limit"]["resource"], "card");
}

#[test]
fn a_stated_rate_of_updates_beyond_the_nic_is_a_problem() {
    let gossip = "style = 'mesh', payload = '1MB', trials = 1, updates_per_second = [2, 10]";
    for line in points("transport = 'sim', nodes = 20", gossip, "network.nic = '100Mbit'") {
        let is_warned = line["warnings"].to_string().contains("nic_too_slow");
        assert_eq!(is_warned, line["axes"]["updates_per_second"] == 10, "{line}");
    }
    let desk = desk("transport = 'sim', nodes = 20", gossip, "network.nic = '100Mbit'");
    for (rate, code) in [("updates_per_second=2", 0), ("updates_per_second=10", 4)] {
        assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--slo", "time<10s", "--set", rate]).code, Some(code));
    }
}

#[test]
#[ignore = "long unless optimised"]
fn updates_that_share_messages_save_cpu_time() {
    let rest = "load = { stream = true, rate = 500, arrival = 'constant' }
run.duration = '2s'";
    for (style, messages_per_s) in
        [("style = 'eager-push'".into(), 3000.0), (format!("{BLIND}, interval = '50ms'"), 120.0)]
    {
        let line =
            &points("transport = 'sim', nodes = 20", &format!("{style}, fanout = 6, message_cpu = '50us'"), rest)[0];
        assert_near(line, "/stream/cpu_share", 2.0 * messages_per_s * 50e-6, 0.03);
    }
}

#[test]
fn a_time_meets_its_limit_only_if_nearly_all_trials_come_to_it() {
    // All are reached in 81 % of the trials at a fan-out of 4, and in 99.7 % at 7.
    for (fanout, code) in [(4, 4), (7, 0)] {
        let desk = desk("transport = 'population', nodes = 20", &format!("{BLIND}, fanout = {fanout}, trials = 2"), "");
        for seed in ["seed=1", "seed=2", "seed=3"] {
            json(&desk, &["run", "x.toml", "--slo", "time-to-all<60s", "--set", seed], code);
        }
    }
}

#[test]
fn a_point_that_misses_another_limit_is_not_told_to_raise_its_trials() {
    let desk = desk("transport = 'population', nodes = 20", "style = 'anti-entropy', trials = 5", "");
    let run = json(&desk, &["run", "x.toml", "--slo", "time-to-all<1ms"], 4);
    assert_eq!(run["findings"]["slo"]["misses"].as_array().map(Vec::len), Some(1), "{}", run["answer"]);
}

#[test]
fn gigabytes_under_way_spread_like_a_hundredth_of_them() {
    let [large, small] = [("5MB", "1Gbit"), ("50kB", "10Mbit")].map(|(payload, nic)| {
        let gossip = format!("{BLIND}, fanout = 12, interval = '100ms', payload = '{payload}', trials = 2");
        // Messages of both sizes would share a NIC in different numbers of pieces.
        let gossip = format!("{gossip}, send_order = 'sequential'");
        points("transport = 'sim', nodes = 100", &gossip, &format!("network = {{ delay = '1s', nic = '{nic}' }}"))
            .remove(0)
    });
    assert_eq!(large["epidemic"]["residue"]["max"], 0.0);
    assert_near(&large, "/timed/mean_ns/mean", number(&small, "/timed/mean_ns/mean"), 0.03);
}

#[test]
#[ignore = "long"]
fn a_limit_of_the_simulator_fails_the_point_and_the_search() {
    let gossip = "style = 'eager-push', fanout = [99], rumors = 500, trials = 1";
    let desk = desk("transport = 'sim', nodes = 100", gossip, "");
    for command in [&["run", "x.toml"][..], &["tune", "x.toml", "--goal", "min-fanout", "--slo", "residue<1%"]] {
        let said = desk.run(command);
        assert!(said.code == Some(1) && said.err.contains("a limit of quorumbench was reached"), "{said:?}");
    }
}

#[test]
fn eager_push_takes_a_delay_and_a_validation_for_each_hop() {
    let gossip = "style = 'eager-push', fanout = 3, signing = '1s', validation = '20ms', trials = 20";
    let line = &points("transport = 'sim', nodes = 500", gossip, "network.delay = '100ms'")[0];
    assert_near(line, "/timed/last_ns/mean", 1e9 + 120e6 * number(line, "/epidemic/rounds_last/mean"), 1e-9);
    // The root of s = exp(-3 (1 - s)).
    assert_near(line, "/epidemic/residue/mean", 0.0595, 0.15);
    assert_near(line, "/timed/bytes/mean", 3.0 * (64.0 + 16.0 + 64.0) * number(line, "/epidemic/coverage/mean"), 1e-9);
}

/// The setting has a delay of 100 ms and 38 Mbit/s of upload bandwidth. For 10, 100 and 500 kB, the published means are
/// 508 ms, 829 ms and 1.77 s, and the published 95th percentiles are 627 ms, 1.03 s and 2.22 s.
///
/// In Waku's raw data, TCP's slow start made the first message of 500 kB take 6.6 s. Slow start is not modelled here,
/// and the published times exclude that message.
#[test]
#[ignore = "long"]
fn a_mesh_has_the_mean_arrival_times_that_waku_has_published() {
    let run = json(&Desk::new(""), &["run", "gossip-waku"], 0);
    for (payload, published_ms) in [(10e3, 508.0), (100e3, 829.0), (500e3, 1769.0)] {
        let is_it = |line: &&Json| (4.0..6.0).contains(&(number(line, "/timed/bytes/mean") / payload));
        let line = run["points"].as_array().expect("points").iter().find(is_it).expect("a point");
        assert_near(line, "/timed/mean_ns/mean", published_ms * 1e6, 0.05);
    }
}

#[test]
fn a_burst_of_updates_waits_for_room_in_messages() {
    // A message has room for ten updates, and each node must pass on nearly all.
    let gossip = format!("{BLIND}, fanout = 6, rumors = 200, max_message = '864B', trials = 1");
    let line = &points("transport = 'sim', nodes = 30", &gossip, "")[0];
    assert_near(line, "/timed/last_ns/mean", 20e9, 0.15);
}

#[test]
#[ignore = "long"]
fn the_max_throughput_of_a_stream_is_that_of_its_bottleneck() {
    let rounds = "interest = 'blind', k = 2, fanout = 3, interval = '50ms'";
    for (gossip, network, expected, bottleneck) in [
        ("style = 'eager-push', fanout = 6".into(), "nic = '1MB'", 1e6 / 6.0 / (90.0 + 64.0 + 16.0 + 1000.0), "card"),
        ("style = 'eager-push', fanout = 6".into(), "bandwidth = '30kB'", 29.0 * 30e3 / 6.0 / 1080.0, "link"),
        ("style = 'mesh', validation = '8ms'".into(), "", 125.0, "cpu"),
        (rounds.into(), "nic = '1MB'", 1e6 / 6.0 / (1016.0 * 1538.0 / 1448.0), "card"),
        (format!("{rounds}, max_message = '11kB'"), "", 10.0 / 2.0 / 0.05, "window"),
    ] {
        let rest =
            format!("network = {{ {network} }}\nload = {{ stream = true, rate = 'auto' }}\nrun.duration = '20s'");
        let lines = points("transport = 'sim', nodes = 30", &format!("{gossip}, payload = '1kB'"), &rest);
        let (overloaded, sustained): (Vec<_>, Vec<_>) = lines.iter().partition(|line| line["limit"].is_object());
        assert!(!overloaded.is_empty() && sustained.len() > 5, "{gossip}");
        for line in overloaded {
            // Just below the max throughput, queues still grow at the end of the window.
            let offered = number(line, "/offered_per_s");
            assert!(offered > 0.9 * expected, "{gossip}");
            assert_near(line, "/completed_per_s", offered.min(expected), 0.08);
            assert_eq!(line["limit"]["resource"], bottleneck, "{gossip}");
        }
        assert!(sustained.iter().all(|line| number(line, "/offered_per_s") < 1.1 * expected), "{gossip}");
    }
}

#[test]
fn a_percentile_of_a_stream_meets_no_slo_if_more_nodes_are_missed() {
    let desk = desk(
        "transport = 'sim', nodes = 50",
        "style = 'eager-push', fanout = 3",
        "load = { stream = true, rate = 10 }",
    );
    for (slo, code) in [("p50<1s", 0), ("p99<1s", 4), ("p99<1s,stream-residue<10%", 0)] {
        json(&desk, &["run", "x.toml", "--slo", slo], code);
    }
    fails(&desk.run(&["run", "x.toml", "--set", "style=anti-entropy"]), 2, &["it needs blind push"]);
    fails(&desk.run(&["run", "x.toml", "--set", "rate=auto"]), 2, &["nothing limits the throughput"]);
}

#[test]
fn a_run_adds_trials_until_a_limit_on_a_share_is_decided() {
    // A node is missed with a chance of (1 - f / 19)^19: all are reached in 98.6 % of the trials at 6, and 99.99 % at 9.
    for (fanout, code) in [(6, 4), (9, 0)] {
        let desk = desk("transport = 'population', nodes = 20", &format!("{BLIND}, fanout = {fanout}, trials = 3"), "");
        let run = json(&desk, &["run", "x.toml", "--slo", "reached-all>=99.5%"], code);
        assert!(number(&run, "/points/0/epidemic/trials") > if code == 0 { 1300.0 } else { 3.0 });
    }
}

#[test]
#[ignore = "long"]
fn one_search_proves_the_least_fan_out_of_each_size() {
    // exp(-(n - 1) (1 - f / (n - 1))^(n - 1)) is 94.4 % and 98.6 % at 5 and 6 of 20, and 94.6 % and 98.0 % at 8 and 9 of 200.
    let desk = desk("transport = 'population', nodes = [20, 200]", &format!("{BLIND}, trials = 10"), "");
    let search = json(&desk, &["tune", "x.toml", "--goal", "min-fanout", "--slo", "reached-all>=97%"], 0);
    assert_eq!(
        [0, 1].map(|at| &search["searches"][at]["recommendation"]),
        ["--set gossip.fanout=6", "--set gossip.fanout=9"]
    );
    let folder = desk.only_run("results");
    let mut stopped = search.clone();
    stopped["state"] = "interrupted".into();
    std::fs::write(folder.join("tune.json"), stopped.to_string()).expect("it is written");
    std::fs::remove_dir_all(folder.join("nodes-200")).expect("it is there");
    let resumed = json(&desk, &["tune", "--resume", folder.to_str().expect("a path")], 0);
    assert_eq!(resumed["answer"], search["answer"]);
}

#[test]
#[ignore = "long"]
fn the_search_for_the_least_bandwidth_agrees_with_a_sweep() {
    let gossip = "style = 'anti-entropy', exchange = 'push-pull', fanout = [1, 2, 4], interval = ['100ms', '250ms', '400ms', '1s']";
    let desk = desk("transport = 'population', nodes = 500", gossip, "");
    let sweep = json(&desk, &["run", "x.toml"], 0);
    let timely =
        sweep["points"].as_array().expect("points").iter().filter(|line| number(line, "/timed/p99/ns/mean") < 2e9);
    let best = &timely.min_by_key(|line| number(line, "/timed/node_bytes_per_s/mean") as u64).expect("a point")["axes"];
    let search = json(&desk, &["tune", "x.toml", "--goal", "min-bytes-per-second", "--slo", "time-to-99<2s"], 0);
    let interval = best["interval"].as_str().expect("a time");
    assert_eq!(
        search["recommendation"],
        format!("--set gossip.fanout={} --set gossip.interval={interval}", best["fanout"])
    );
}

#[test]
#[ignore = "long"]
fn only_a_long_run_that_a_population_can_answer_is_told_so() {
    for (trials, rest, is_told) in [(5000, "", true), (5, "", false), (5000, "network.delay = '300ms'", false)] {
        let desk = desk("transport = 'sim', nodes = 2000", &format!("style = 'anti-entropy', trials = {trials}"), rest);
        let said = desk.run(&["run", "x.toml", "--dry-run"]);
        assert_eq!((said.code, said.err.contains("transport=population")), (Some(0), is_told), "{said:?}");
    }
}
