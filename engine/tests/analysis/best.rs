//! The first lines of an answer: the best settings, the effect of each axis, and the assumptions behind them.

use std::fs;

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, whole};
use crate::support::simulated_run::{CLUSTER, SimulatedRun};
use crate::support::{edit_points, set_arguments};

/// A leader whose CPU cannot take 20,000 slots a second.
pub(super) const BATCHES: &str = "name = 'x'
    cluster.transport = 'sim'
    network.delay = '250us'
    cost.slot = '80us'
    batch = { commands = [1, 16, 128], linger = ['0us', '2ms'] }
    load.rate = 20_000
    run = { warmup = '50ms', duration = '200ms' }
    question = { metrics = ['p99'], by = ['commands', 'linger'] }";

/// Values that fill the leader's NIC at about 600 commands/s, and at twice that if it sends to half of its followers.
const RELAYS: &str = "name = 'x'
    cluster = { transport = 'sim', replicas = 7, relays = ['off', 'thrifty', 'tree:2'] }
    network = { delay = '250us', nic = '1Gbit' }
    load = { rate = [300, 1000], payload = '32KiB' }
    run = { warmup = '200ms', duration = '1s' }";

const CURVES: &str = "name = 'x'
    cluster = { transport = 'sim', replicas = 5, relays = ['off', 'chain'] }
    network = { delay = '500us', nic = '100Mbit' }
    load = { rate = 'auto', payload = '8KiB' }
    run = { warmup = '100ms', duration = '1s' }";

/// Five replicas of Multi-Paxos, of which the leader has one neighbour.
pub(super) const FLEXIBLE: &str = "name = 'x'
    cluster = { transport = 'sim', protocol = 'multipaxos', replicas = 5, election_timeout = '600ms', leader = 0 }
    quorum = { phase1 = 4, phase2 = [2, 3] }
    network = { round_trips = 'a-b 10ms, a-c 60ms, b-c 66ms', regions = 'a+b+c+c+c', client_regions = 'a' }
    load.rate = 200
    run = { warmup = '500ms', duration = '9s' }
    question.metrics = ['p50', 'downtime']\n";

/// A leader that is paused once, and so replaced after a random timeout of 300 to 600 ms.
pub(super) const FAILOVER: &str = "name = 'x'
    cluster.transport = 'sim'
    load.rate = 300
    run = { warmup = '100ms', duration = '3s' }
    faults = [{ at = '500ms', kind = 'pause', for = '1s' }]\n";

pub(super) fn findings(config: &str, set: &[&str]) -> Json {
    let said = Desk::new(config).run(&[&["run", "x.toml", "--quiet", "--json"], &set_arguments(set)[..]].concat());
    whole(&said.out)["findings"].take()
}

pub(super) fn kinds_of_problems(findings: &Json) -> Vec<&str> {
    findings["problems"].as_array().unwrap().iter().filter_map(|problem| problem["kind"].as_str()).collect()
}

#[test]
#[ignore = "long unless optimised"]
fn a_value_that_cannot_carry_the_load_is_the_largest_effect_and_never_the_best() {
    let ran = SimulatedRun::of(BATCHES, &[]);
    ran.begins("Best: ");
    assert_eq!(ran.best()["at"], json!({"commands": "16", "linger": "0s"}));
    assert_eq!(ran.best()["tied"], json!([{"commands": "128", "linger": "0s"}]));
    assert_eq!(ran.document["findings"]["what_matters"][0]["axes"], json!(["commands"]));
    assert_eq!(ran.largest("commands")["failing"], json!([{"names": ["1"], "doubt": "overloaded"}]));
}

#[test]
#[ignore = "long unless optimised"]
fn the_order_of_a_list_changes_nothing() {
    let orders =
        [["protocol=raft,multipaxos,zab", "commands=[16,128]"], ["protocol=zab,multipaxos,raft", "commands=[128,16]"]];
    let [one, other] = orders.map(|set| findings(BATCHES, &[&set[..], &["rate=2000"]].concat()));
    assert_eq!(one["best"], other["best"]);
    let gossip =
        "name = 'x'\ncluster = { protocol = 'gossip', transport = 'population', nodes = 100 }\ngossip.trials = 5";
    let orders = [["k=1,2", "exchange=push,pull"], ["k=2,1", "exchange=pull,push"]];
    let [one, other] = orders.map(|set| findings(gossip, &set));
    assert_eq!(one["best"], other["best"]);
}

#[test]
fn the_table_shows_the_best_point_although_the_question_leaves_out_its_axis() {
    let ran = SimulatedRun::of(BATCHES, &["by=commands", "rate=2000"]);
    assert_eq!(ran.document["findings"]["metrics"][0]["fixed"], json!({"linger": "0s"}));
}

#[test]
#[ignore = "long unless optimised"]
fn a_best_that_depends_on_the_rate_has_a_row_for_each_under_any_number_of_seeds() {
    for repetitions in ["repetitions=1", "repetitions=2", "repetitions=3"] {
        let found = findings(RELAYS, &["metrics=p50", repetitions]);
        let rows = found["best"].as_array().expect("rows").iter();
        let rows: Vec<Json> = rows.map(|best| json!([best["scope"]["at"], best["at"], best["undecided"]])).collect();
        let row = |rate, relays| json!([[{"rate": [rate]}], {"relays": relays}, []]);
        assert_eq!(rows, [row("300", "thrifty"), row("1000", "tree:2")], "{repetitions}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn lower_bounds_ask_for_no_more_repetitions() {
    assert_eq!(
        SimulatedRun::of(RELAYS, &[]).best()["metric"],
        "p50",
        "unless the question asks for them, they are details"
    );
    let ran = SimulatedRun::of(RELAYS, &["metrics=throughput"]);
    assert!(ran.best()["metric"] == "max-throughput" && ran.best()["has_lower_bounds"] == true, "{}", ran.best());
    ran.never_says("repetitions=");
}

#[test]
#[ignore = "long unless optimised"]
fn if_no_point_is_eligible_the_nearest_is_named() {
    let missed = findings(BATCHES, &["slo=p99<100us", "commands=16"]);
    assert_eq!(missed["best"][0]["obstacle"]["kind"], "misses_slo");
    assert_eq!([&missed["best"][0]["at"], &missed["slo"]["misses"][0]["at"]], [&json!({"linger": "0s"}); 2]);
    let overloaded = findings(BATCHES, &["commands=1,2", "linger=0us", "rate=40000"]);
    assert_eq!(overloaded["best"][0]["obstacle"]["kind"], "overload");
    assert_eq!(overloaded["best"][0]["at"], json!({"commands": "2"}));
}

#[test]
fn no_outage_is_a_downtime_of_zero() {
    let faults = "faults = [{ at = '500ms', kind = 'kill', target = ['leader', 'follower'] }]";
    let ran = SimulatedRun::of_cluster(faults, &["rate=100,1000", "duration=1500ms", "by=rate,fault_target"]);
    let comparisons = ran.document["comparisons"].as_array().expect("comparisons");
    let is_of_gaps = |it: &&Json| it["figure"] == "no-service" && it["axes"]["fault_target"] == "follower";
    let of_gaps: Vec<&Json> = comparisons.iter().filter(is_of_gaps).collect();
    assert!(!of_gaps.is_empty() && of_gaps.iter().all(|it| it["verdict"] == "same"), "{comparisons:?}");
}

#[test]
fn a_further_metric_chooses_among_settings_that_tie() {
    let config = "name = 'x'\ncluster = { protocol = 'gossip', transport = 'population', nodes = 50 }
        gossip = { fanout = [20, 30], interest = 'blind', k = 1, trials = 20 }\nquestion.metrics = ['residue', 'traffic']";
    let tie_break = SimulatedRun::of(config, &[]).best()["tie_break"].clone();
    assert_eq!((&tie_break["metric"], &tie_break["best"]), (&json!("traffic"), &json!([{"fanout": "20"}])));
    assert_eq!([&tie_break["values"][0]["value"], &tie_break["values"][1]["value"]], [20.0, 30.0]);
}

#[test]
#[ignore = "long unless optimised"]
fn a_best_that_gives_up_a_guarantee_says_so() {
    let set = ["machine=kv", "reads=0.9", "mode=index,stale", "delay=5ms", "rate=200", "duration=600ms"];
    assert_eq!(SimulatedRun::of_cluster("", &set).best()["sacrifices"][0]["value"], "stale");
}

#[test]
fn every_metric_of_the_question_has_its_values_in_the_terminal() {
    let desk = Desk::new(&format!("{CLUSTER}question.metrics = ['throughput', 'p99', 'wire-bytes']"));
    let set = set_arguments(&["protocol=raft,paxos", "rate=[200,400]", "duration=600ms"]);
    let said = desk.run(&[&["run", "x.toml", "--quiet"], &set[..]].concat()).out;
    let head = ["rate", "protocol", "throughput", "p99", "wire-bytes"];
    assert!(said.lines().any(|line| line.split_whitespace().eq(head)), "{said}");
    assert_eq!(said.lines().filter(|line| line.contains(" us") && line.contains(" B")).count(), 4, "{said}");
}

#[test]
#[ignore = "long unless optimised"]
fn curves_are_ranked_within_the_slo_and_compared_at_equal_load() {
    let plain = findings(CURVES, &[]);
    assert!(plain["best"][0]["at"]["relays"] == "chain" && plain["best"][1].is_null(), "{}", plain["best"]);
    // A chain adds a hop, which takes longer than this SLO leaves.
    let within = findings(CURVES, &["slo=p50<4ms", "metrics=p50"]);
    assert!(within["best"][0]["metric"] == "slo-rate" && within["best"][1]["metric"] == "p50", "{}", within["best"]);
    assert!(within["best"][1]["part"].as_str().is_some_and(|part| part.starts_with("at ")), "{}", within["best"]);
}

#[test]
#[ignore = "long unless optimised"]
fn markdown_has_a_row_for_each_curve_and_only_a_few_charts_are_saved() {
    let ran = SimulatedRun::of(CURVES, &[]);
    let markdown = ran.desk.run(&["report", "--markdown"]).out;
    let table: Vec<&str> = markdown.lines().filter(|line| line.starts_with('|')).collect();
    assert!(
        table.len() == 4 && table[0].contains("| max throughput |") && table[0].contains("| p50 at "),
        "{markdown}"
    );
    assert_eq!(ran.desk.run(&["report", "--svg", "charts"]).code, Some(0));
    assert!(fs::read_dir(ran.desk.path("charts")).expect("charts").count() < 15);
}

#[test]
#[ignore = "long unless optimised"]
fn a_prediction_names_the_demand_on_each_resource_without_a_limit() {
    let demands = |more: &[&str]| {
        let set = [&["rate=60000", "payload=2KiB", "warmup=5ms", "duration=50ms"], more].concat();
        let mut caveats = findings(CLUSTER, &set)["basis"]["caveats"].take();
        let unlimited = caveats.as_array_mut().expect("caveats").iter().filter(|it| it["caveat"] == "unlimited");
        unlimited.map(|it| (it["resource"].to_string(), it["demand"].as_f64().expect("a number"))).collect::<Vec<_>>()
    };
    let expected = [("disk", 60e3 * 2048.0), ("nic", 2.0 * 60e3 * 2048.0), ("cpu", 60e3)];
    let found = demands(&[]);
    assert_eq!(found.len(), expected.len(), "{found:?}");
    for ((resource, demand), (name, arithmetic)) in found.iter().zip(expected) {
        assert!(resource.contains(name) && (demand / arithmetic - 1.0).abs() < 0.1, "{found:?}");
    }
    assert_eq!(demands(&["disk_bandwidth=1GB", "nic=10Gbit", "cost.command=1us"]), []);
}

#[test]
fn conditions_that_only_some_points_met_are_not_equal() {
    let set = ["protocol=raft,zab", "delay=5ms", "rate=100", "duration=200ms"];
    let found = SimulatedRun::of_cluster("", &set).findings_after(|_, line| {
        if line["axes"]["protocol"] == "zab" {
            line["axes"].as_object_mut().expect("axes").remove("delay");
        }
    });
    assert_eq!(found["not_equal"][0]["settings"], json!({"delay": "5ms"}));
    assert_eq!(found["not_equal"][0]["scope"]["at"], json!([{"protocol": ["zab"]}]));
    assert!(found["basis"]["settings"]["delay"].is_null(), "{}", found["basis"]);
}

#[test]
fn a_measured_run_names_its_check_and_has_no_figures_on_a_busy_machine() {
    let ran = SimulatedRun::of_cluster("", &["protocol=raft,zab", "rate=100", "duration=200ms"]);
    let run = ran.desk.only_run("results");
    let resumed = |others_share: f64, more: &[&str]| {
        edit_points(&run, |_, line| {
            line["world"] = json!("real");
            line["checked"] = json!(true);
            line["interference"] = json!({"others_share": others_share, "stolen_share": 0.0});
        });
        let mut command = ran.desk.command(&[&["run", "--resume", run.to_str().expect("UTF-8")], more].concat());
        let output = command.env_remove("QUORUMBENCH_IGNORE_BUSY").output().expect("it runs");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    let idle = whole(&resumed(0.05, &["--json"]))["findings"].take();
    assert!(
        idle["too_busy"].is_null()
            && idle["basis"]["caveats"] == json!([{"caveat": "no_faults"}, {"caveat": "checked"}]),
        "{idle}"
    );
    let busy = whole(&resumed(0.8, &["--json"]))["findings"].take();
    assert!(busy["too_busy"] == 0.8 && busy["best"] == json!([]) && busy["metrics"] == json!([]), "{busy}");
    let shown = resumed(0.8, &[]);
    assert!(shown.contains("transport=sim") && !shown.contains(" us"), "{shown}");
    assert!(busy["is_verified"] == true && shown.contains("--check"), "{shown}");
}

#[test]
#[ignore = "long unless optimised"]
fn p99_is_not_back_before_the_writes_are() {
    let set =
        ["machine=kv", "reads=0.9", "mode=stale", "rate=1000", "clients=4", "election_timeout=150ms", "delay=1ms"];
    let ran = SimulatedRun::of_cluster("faults = [{ at = '500ms', kind = 'kill' }]", &set);
    let outage_ns = ran.numbers("/effects/0/outage/length_ns")[0];
    ran.has("/faults/0/p99_back_ns", outage_ns..outage_ns + 100e6);
}

#[test]
#[ignore = "long unless optimised"]
fn tune_recommends_the_same_in_any_order_and_names_its_problems() {
    let desk = Desk::new(
        "name = 'x'\ntune = ['election_timeout']\ncluster = { transport = 'sim', heartbeat = '20ms' }\nload.rate = 200
        network = { delay = '5ms', jitter = '5ms', jitter_distribution = 'pareto' }\nrun.duration = '10s'
        faults = [{ at = '7s', kind = 'kill' }]",
    );
    let [up, down] = ["50ms,100ms,800ms", "800ms,100ms,50ms"].map(|values| {
        let set = format!("election_timeout={values}");
        whole(&desk.run(&["tune", "x.toml", "--quiet", "--json", "--goal", "min-downtime", "--set", &set]).out)
    });
    assert_eq!(up["outcome"], down["outcome"]);
    let contenders = up["outcome"]["contenders"].as_array().expect("finalists");
    assert!(up["recommendation"].is_string() && contenders.iter().all(|it| it["is_default"] == false), "{up}");

    let command =
        ["tune", "x.toml", "--quiet", "--json", "--goal", "min-downtime", "--set", "election_timeout=45ms,46ms"];
    let deposed = whole(&desk.run(&command).out);
    assert!(deposed["recommendation"].is_null(), "{deposed}");
    let short = whole(&desk.run(&[&command[..], &["--slo", "elections<=1000"]].concat()).out);
    assert!(short["problems"].as_array().is_some_and(|problems| !problems.is_empty()), "{short}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_recheck_that_abandons_running_transactions_is_ruled_out() {
    let lines =
        "cluster.machine = 'bank'\ncluster.groups = 3\ntransactions = { recheck = ['5ms', '300ms'], accounts = 600 }
        faults = [{ at = '1s', kind = 'kill', target = 'client' }]";
    let set = ["delay=1ms", "client_delay=1ms", "clients=2", "rate=400", "duration=3s", "metrics=longest-doubt"];
    assert_eq!(SimulatedRun::of_cluster(lines, &set).best()["at"]["recheck"], "300ms");
}

#[test]
#[ignore = "long unless optimised"]
fn a_setting_that_only_ties_and_has_the_longer_tail_is_not_the_best_at_every_rate() {
    let config = "name = 'x'\ncluster = { transport = 'sim', protocol = 'gossip', nodes = 60 }
        gossip = { style = 'mesh', view_size = [3, 4, 8], payload = '10KiB' }\nnetwork = { delay = '20ms', nic = '20Mbit' }
        load = { stream = true, rate = [20, 60] }\nrun = { duration = '5s', repetitions = 2, seed = 4780 }";
    let ran = SimulatedRun::of(config, &[]);
    let rows = ran.document["findings"]["best"].as_array().expect("rows");
    assert_eq!(rows.iter().map(|row| &row["at"]["view_size"]).collect::<Vec<_>>(), ["4", "3"]);
}

#[test]
#[ignore = "long unless optimised"]
fn the_fan_out_with_the_highest_throughput_is_followed_by_one_that_reaches_the_nodes() {
    let config = "name = 'x'\ncluster = { transport = 'sim', protocol = 'gossip', nodes = 32 }
        gossip = { style = 'eager-push', fanout = [2, 6], payload = '1kB' }\nnetwork = { delay = '10ms', nic = '2Mbit' }
        load = { stream = true, rate = 'auto' }\nrun = { duration = '5s', repetitions = 1 }";
    assert_eq!(SimulatedRun::of(config, &[]).best()["alternatives"][0]["at"]["fanout"], "6");
}

#[test]
fn a_rate_limit_is_the_bottleneck_of_clients_that_retry() {
    let set = ["policy=rate", "max_rate=300", "on_rejection=retry", "rate=1200", "load.timeout=300ms", "duration=2s"];
    assert_eq!(SimulatedRun::of_cluster("", &set).lines()[0]["limit"]["resource"], "rate_limit");
}
