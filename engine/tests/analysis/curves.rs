//! `load.rate = "auto"` in virtual time: max throughputs against arithmetic, and the commands that take such runs.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, PROGRAM, Said, fails, whole};
use crate::support::reported::lines;
use crate::support::{edit_manifest, edit_points, manifest, set_arguments};

/// A window of 4 batches of 64 commands, and a round trip of 4.2 ms: about 60,000 commands/s. Full batches are quick to compute.
const CONFIG: &str = "name = 'x'
cluster = { transport = 'sim', election_timeout = '2s', heartbeat = '500ms' }
batch = { window = 4, commands = 64 }
network = { delay = '2100us' }
load = { rate = 'auto' }
run = { warmup = '50ms', duration = '300ms' }
";

fn run(desk: &Desk, flags: &[&str], set: &[&str]) -> Said {
    desk.run(&[&["run", "x.toml", "--quiet"], flags, &set_arguments(set)].concat())
}

fn document(desk: &Desk, flags: &[&str], set: &[&str]) -> Json {
    let said = run(desk, &[&["--json"], flags].concat(), set);
    assert_eq!(said.code, Some(0), "{}", said.err);
    whole(&said.out)
}

fn folder(desk: &Desk, document: &Json) -> PathBuf {
    desk.path(document["run"].as_str().expect("a folder"))
}

/// Checks that the only curve ends at one of these steps, because of the cluster, and that this is all the news.
#[track_caller]
fn assert_max_throughput(set: &[&str], steps: [f64; 2]) {
    let document = document(&Desk::new(CONFIG), &[], set);
    let (curve, answer) = (&document["curves"][0], &document["answer"]);
    assert!(steps.iter().any(|&step| curve["highest_rate"] == step) && curve["limit"] == "cluster", "{curve}");
    let [max_throughput, max] = ["highest_rate", "max_throughput"].map(|field| curve[field].as_f64().expect("a rate"));
    assert!((0.97..1.15).contains(&(max / max_throughput)), "{curve}");
    assert!(answer[1].as_str().is_some_and(|text| text.starts_with("Max throughput: ")), "{answer}");
    assert_eq!(document["findings"]["metrics"][0]["rows"][0]["values"][0]["is_lower_bound"], false, "{answer}");
}

#[test]
#[ignore = "long"]
fn three_frames_a_command_set_a_max_throughput_that_no_closed_loop_reaches() {
    assert_max_throughput(&["frame=5us", "commands=1", "window=2048", "delay=50us"], [56_000.0, 63_000.0]);
}

#[test]
#[ignore = "long"]
fn a_window_in_each_round_trip_sets_the_max_throughput_however_short_the_run_is() {
    assert_max_throughput(&["delay=20ms", "window=64", "commands=4"], [5_600.0, 6_300.0]);
    assert_max_throughput(&["delay=200ms", "window=64", "commands=4", "duration=1s"], [560.0, 630.0]);
    assert_max_throughput(&["delay=47ms", "window=1", "commands=1", "duration=5s"], [9.0, 10.0]);
}

#[test]
#[ignore = "long"]
fn a_disks_bandwidth_sets_the_max_throughput() {
    let disk = ["sync=1ms", "disk_bandwidth=20MiB", "payload=1KiB", "commands=16", "window=128", "delay=50us"];
    assert_max_throughput(&disk, [18_000.0, 20_000.0]);
}

#[test]
#[ignore = "long"]
fn a_narrow_link_has_the_curve_of_pollaczek_and_khinchine() {
    let desk = Desk::new(&format!("{CONFIG}links = [{{ from = 'clients', bandwidth = '1MB' }}]"));
    let free = ["protocol=echo", "delay=0", "client_delay=0", "turn=0", "frame=0", "kib=0", "window=2048"];
    let document = document(&desk, &[], &[&free[..], &["payload=900B", "commands=1", "duration=60s"]].concat());
    let max_throughput = &document["curves"][0]["highest_rate"];
    assert!(*max_throughput == 900.0 || *max_throughput == 1000.0, "{max_throughput}");
    let points = document["points"].as_array().expect("points");
    for rate in [100.0, 400.0, 800.0] {
        let point = points.iter().find(|point| point["offered_per_s"] == rate).expect("a step of the curve");
        let busy = rate * 992e-6;
        let expected = 992e3 * (1.0 + busy / (2.0 * (1.0 - busy)));
        let mean = point["response_ns"]["mean"].as_f64().expect("a mean");
        assert!((mean / expected - 1.0).abs() < 0.05, "{mean} for {expected} at {rate}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn each_curve_has_its_own_max_throughput_its_own_letter_and_one_row() {
    let desk = Desk::new(CONFIG);
    let said = run(&desk, &[], &["window=[1,4]"]);
    let has_row = |max_throughput: &str| said.out.lines().filter(|line| line.contains(max_throughput)).count() == 1;
    assert!(said.code == Some(0) && has_row(" 15,100/s ±") && has_row(" 60,800/s ±"), "{}", said.out);
    for part in [" a ", " b\n", "a: window=1   b: window=4", "window=4 has the highest max throughput;"] {
        assert!(said.out.contains(part), "no {part:?} in {}", said.out);
    }
    let answer = said.out.lines().skip_while(|line| !line.starts_with("Best")).count();
    assert!(answer <= 18 && said.out.lines().count() <= 40, "{}", said.out);
    assert!(said.out.lines().all(|line| line.chars().count() <= 80), "{}", said.out);
    let findings = &whole(&desk.stored("findings.json"))["findings"];
    let ratio = findings["what_matters"][0]["largest"]["ratio"].as_f64().expect("a ratio").recip();
    assert_eq!(format!("{ratio:.2}"), "4.01");
    let curves = manifest(&desk.only_run("results"))["scouted"].clone();
    assert_eq!([&curves[0]["top"], &curves[1]["top"]], [14_000.0, 56_000.0]);
}

#[test]
#[ignore = "long"]
fn a_limit_of_the_client_is_never_told_as_the_protocols() {
    let slow_client = ["protocol=echo", "groups=3", "frame=47us", "commands=1", "window=2048"];
    for (set, limit) in [(&["in_flight_limit=100"][..], "in_flight_limit"), (&slow_client, "generator")] {
        let document = document(&Desk::new(CONFIG), &[], set);
        assert_eq!(document["curves"][0]["limit"], limit);
        assert!(document["answer"][1].to_string().contains("Max throughput: at least "), "{}", document["answer"]);
    }
    assert_max_throughput(&["in_flight_limit=1000"], [50_000.0, 56_000.0]);
}

#[test]
#[ignore = "long"]
fn the_highest_rate_within_an_slo_is_found_to_a_step() {
    // An M/D/1 queue with a service time of 1.0 ms has a mean of 1.45 ms at 474 commands/s.
    let queue = ["window=1", "commands=1", "delay=500us", "client_delay=0", "turn=0", "frame=0", "duration=20s"];
    let document = document(&Desk::new(CONFIG), &["--slo", "mean<1450us"], &queue);
    assert_eq!(document["slo"]["curves"], json!([{"axes": {}, "highest_rate": 450.0, "at_least": false}]));
    assert!(document["curves"][0]["rates"].to_string().contains("400.0,450.0,500.0,630.0"), "{}", document["curves"]);
}

#[test]
#[ignore = "long"]
fn a_dead_follower_doubles_the_rate_that_the_leaders_nic_carries() {
    let desk = Desk::new(&format!("{CONFIG}faults = [{{ at = '10ms', kind = 'kill', target = 'follower' }}]"));
    let document = document(&desk, &[], &["nic=100Mbit", "payload=4KiB", "delay=100us", "window=64", "duration=2s"]);
    // 12.5 MB/s carry 2,860 commands of 4 KiB with their headers.
    assert_eq!(document["curves"][0]["highest_rate"], 2_800.0, "{}", document["curves"]);
}

#[test]
#[ignore = "long"]
fn the_interval_of_a_disk_has_its_bandwidth_although_short_windows_underrate_it() {
    let desk = Desk::new(
        "name = 'x'
        cluster.transport = 'sim'
        cost = { sync = '1ms', disk_bandwidth = '10MB' }
        load = { rate = 'auto', payload = '4KiB' }
        run = { warmup = '100ms', repetitions = 12 }",
    );
    for duration in ["duration=100ms", "duration=500ms", "duration=5s"] {
        let curve = &document(&desk, &[], &[duration])["curves"][0];
        let [low, high] = [0, 1].map(|end| curve["max_throughput_interval"][end].as_f64().expect("an end"));
        assert!((low..high).contains(&2_410.0), "{duration}: {curve}");
    }
}

#[test]
#[ignore = "long"]
fn an_slo_fails_a_searched_curve_only_if_no_rate_keeps_it_and_a_listed_one_at_any_rate() {
    let desk = Desk::new(CONFIG);
    for (slo, rate, code, words) in [
        ("p99<50ms", "rate=auto", 0, "met up to 56,000/s with raft"),
        ("p99<1ms", "rate=auto", 4, "no rate of a curve meets it: p99 is "),
        ("throughput>99000", "rate=auto", 4, "no rate of a curve meets it: throughput is 55,600/s at rate=56,000"),
        ("p99<50ms", "rate=[1000,90000]", 4, "met up to 1,000/s with raft"),
    ] {
        let said = run(&desk, &["--verbose", "--slo", slo], &[rate]);
        let text = said.out.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(said.code == Some(code) && text.contains(words), "{said:?}");
    }
}

#[test]
#[ignore = "long"]
fn a_dry_run_counts_curves_and_a_point_is_one_of_them() {
    let desk = Desk::new(CONFIG);
    let set = ["window=[1,4]", "arrival=[poisson,closed]"];
    let plan = run(&desk, &["--dry-run"], &set).out;
    assert!(plan.starts_with("x: 2 points and about ten rates for each of 2 curves x 1 repetitions"), "{plan}");
    let document = document(&desk, &["--point", "3", "--point", "4"], &set);
    let points = document["points"].as_array().expect("points");
    assert!(points.iter().all(|point| point["axes"]["window"] == 4));
    assert_eq!(points.iter().filter(|point| point["axes"]["arrival"] == "closed").count(), 1);
    assert_eq!(document["curves"][0]["highest_rate"], 56_000.0);
}

#[test]
#[ignore = "long"]
fn a_fault_that_costs_answers_at_every_rate_is_told_and_leaves_the_max_throughput_to_the_probes() {
    let desk = Desk::new(&format!("{CONFIG}faults = [{{ at = '100ms', kind = 'pause', for = '100ms' }}]"));
    let document = document(&desk, &["--slo", "no-service<1s"], &["load.timeout=30ms"]);
    let (curve, answer) = (&document["curves"][0], document["answer"].to_string());
    assert!(curve["highest_rate"] == 56_000.0 && curve["limit"] == "cluster", "{curve}");
    assert!(
        answer.contains("Commands that failed or got no response in time")
            && answer.contains("max throughput was measured without faults"),
        "{answer}"
    );
}

#[test]
#[ignore = "long"]
fn a_curve_without_any_limit_ends_and_claims_none() {
    let free = ["protocol=echo", "delay=0", "client_delay=0", "turn=0", "frame=0", "kib=0"];
    let document = document(&Desk::new(CONFIG), &[], &free);
    assert!(document["curves"][0]["limit"].is_null(), "{}", document["curves"]);
    assert!(document["answer"][1].to_string().contains("Max throughput: at least "), "{}", document["answer"]);
}

#[test]
fn auto_is_refused_where_it_would_harm_or_mislead() {
    let desk = Desk::new("name = 'x'\nload.rate = 'auto'");
    for (set, why) in [
        (&["rate=[auto,100]"][..], "beside other values"),
        (&["rate=often"], "`auto` or a number"),
        (&["protocol=tendermint"], "bursts"),
        (&["protocol=etcd", "etcd.endpoints=127.0.0.1:1"], "your own etcd cluster"),
        (&["replicas=1,2,3,4,5", "commands=1,2,3,4,5", "clients=1,2,3,4,5"], "125 curves"),
    ] {
        fails(&run(&desk, &["--dry-run"], set), 2, &[why]);
    }
}

#[test]
#[ignore = "long"]
fn a_resumed_run_keeps_its_rates_and_searches_only_if_it_has_none() {
    let desk = Desk::new(CONFIG);
    let first = document(&desk, &[], &[]);
    let dir = folder(&desk, &first);
    let resume = |kept: usize| {
        let text: Vec<String> = lines(&dir).iter().take(kept).map(|line| format!("{line}\n")).collect();
        fs::write(dir.join("points.jsonl"), text.concat()).expect("written");
        let said = desk.run(&["run", "--json", "--resume", &dir.to_string_lossy()]);
        assert_eq!(whole(&said.out)["curves"], first["curves"]);
        said.err.contains("searched")
    };
    assert!(!resume(3));
    edit_manifest(&dir, |manifest| {
        manifest["spec"]["load"]["rate"] = "auto".into();
        manifest["points"] = Json::Null;
        manifest.as_object_mut().expect("an object").remove("scouted");
    });
    assert!(resume(0));
}

#[test]
#[ignore = "long"]
fn a_max_throughput_that_is_two_steps_lower_is_worse_and_rates_of_one_run_are_no_mismatch() {
    let desk = Desk::new(CONFIG);
    let [base, one_step, two_steps] = ["delay=2100us", "delay=2400us", "delay=2650us"].map(|delay| {
        let dir = folder(&desk, &document(&desk, &[], &[delay]));
        edit_points(&dir, |_, line| line["axes"]["delay"] = "2ms".into());
        dir.to_string_lossy().into_owned()
    });
    // The latencies have one repetition, so only a worse row decides the comparison.
    for (runs, code, verdict) in
        [([&base, &one_step], 6, "same"), ([&base, &two_steps], 3, "worse"), ([&two_steps, &base], 6, "better")]
    {
        let said = desk.run(&["compare", runs[0], runs[1], "--json"]);
        let row = &whole(&said.out)["rows"][0];
        assert!(said.code == Some(code) && row["metric"] == "highest-rate" && row["verdict"] == verdict, "{said:?}");
    }
    let series = whole(&desk.run(&["history", "--json", "--metric", "throughput"]).out)["series"].clone();
    assert!(series[0]["metric"] == "highest-rate" && series[1].is_null(), "{series}");
    assert_eq!([0, 1, 2].map(|run| &series[0]["values"][run]["value"]), [56_000.0, 50_000.0, 45_000.0]);
}

#[test]
#[ignore = "long"]
fn interleaved_builds_get_the_same_rates_and_the_base_never_sees_auto() {
    let desk = Desk::new(CONFIG);
    let old = format!("if echo \"$*\" | cat - \"$2\" | grep -q 'rate.*auto'; then exit 2; fi\nexec {PROGRAM} \"$@\"");
    let said = run(&desk, &["--interleave", &desk.script("old", &old).to_string_lossy()], &["rate=auto"]);
    assert!(said.code == Some(0) && said.out.contains("highest-rate") && !said.out.contains("only in"), "{said:?}");
    let rates = |side| {
        lines(&desk.only_run("results").join(side)).iter().map(|line| line["axes"]["rate"].clone()).collect::<Vec<_>>()
    };
    assert!(rates("base") == rates("new") && rates("base").contains(&json!(71_000)), "{:?}", rates("base"));
}

#[test]
#[ignore = "long"]
fn a_search_sets_its_own_rates() {
    let search = ["tune", "x.toml", "--quiet", "--goal", "max-throughput", "--slo", "p99<20ms"];
    let said = Desk::new(CONFIG).run(&[&search[..], &set_arguments(&["tune=[window]", "window=[1,2]"])].concat());
    assert!(said.code == Some(0) && said.out.contains("window=2"), "{said:?}");
}
