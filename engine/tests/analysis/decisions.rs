//! Design questions: the one ranking behind an answer, its table and `tune`, and the charts with which a report opens.

use std::fs;

use serde_json::{Value as Json, json};

use crate::support::desk::{Desk, fails, whole};
use crate::support::reported::{inside, report};
use crate::support::set_arguments;
use crate::support::simulated_run::SimulatedRun;

/// A sweep in which only the window matters. A window of 1 is overloaded.
pub(super) const WINDOWS: &str = "name = 'windows'
    cluster = { protocol = ['raft', 'zab'], replicas = [3, 5], transport = 'sim', machine = 'kv' }
    batch = { window = [1, 4, 16], commands = 1 }
    network.delay = '2ms'
    load = { rate = 500, reads = 0.5, keys = 'uniform:100' }
    run = { warmup = '50ms', duration = '1s', repetitions = 1 }
    question.slo = 'write-p99<30ms,errors<=0'";

const RUMOR: &str = "name = 'rumor'
    cluster = { protocol = 'gossip', transport = 'population', nodes = 200 }
    gossip = { interest = 'blind', k = 3, fanout = 3, interval = '100ms', loss = 0.02, trials = 20 }";

/// Returns the folder and the JSON of a run, whose SLO may be missed.
fn run(config: &str, set: &[&str]) -> (Desk, Json) {
    let desk = Desk::new(config);
    let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], &set_arguments(set)[..]].concat());
    assert!(matches!(said.code, Some(0 | 4)), "{said:?}");
    (desk, whole(&said.out))
}

#[test]
fn the_cheapest_period_within_an_slo_on_speed_wins_unless_the_question_asks_for_speed() {
    let config = "name = 'x'
        cluster = { protocol = 'swim', transport = 'sim', nodes = 10 }
        swim = { period = ['250ms', '500ms', '4s'], trials = 3 }
        question.slo = 'all-know-time<12s'";
    let best = |set| run(config, set).1["findings"]["best"][0]["at"]["period"].take();
    assert_eq!([best(&[]), best(&["metrics=all-know-time"])], ["500ms", "250ms"]);
}

#[test]
fn the_batches_that_save_most_cpu_time_within_an_slo_win() {
    let config = "name = 'x'
        cluster.transport = 'sim'
        batch.linger = ['0us', '2ms', '20ms']
        load.rate = 2000
        run = { warmup = '50ms', duration = '300ms', repetitions = 1 }
        question.slo = 'p99<10ms'";
    let best = run(config, &[]).1["findings"]["best"][0].take();
    assert_eq!([&best["metric"], &best["at"]["linger"]], ["cpu", "2ms"]);
}

#[test]
fn a_longer_outage_is_not_cheaper() {
    let fault = "faults = [{ at = '500ms', kind = 'kill' }]\nquestion.slo = 'downtime<2500ms'";
    let ran =
        SimulatedRun::of_cluster(fault, &["election_timeout=150ms,1s", "rate=300", "duration=3s", "repetitions=3"]);
    assert_eq!([&ran.best()["metric"], &ran.best()["at"]["election_timeout"]], ["no-service", "150ms"]);
}

#[test]
fn run_and_tune_both_choose_the_longest_interval_of_equal_bandwidth_within_the_slo() {
    let (intervals, slo) = ("interval=1ms,10ms,100ms,1s", "time-to-97.5<2s");
    let (desk, document) = run(&format!("tune = ['gossip.interval']\n{RUMOR}"), &[intervals, &format!("slo={slo}")]);
    assert_eq!(document["findings"]["best"][0]["at"], json!({"interval": "100ms"}));
    assert!(document["findings"]["basis"]["caveats"].to_string().contains("arrive within their round"));
    let list = "tune = ['gossip.interval']\n".to_owned() + &RUMOR.replace("'100ms'", "['1ms', '10ms', '100ms', '1s']");
    fs::write(desk.path("x.toml"), list).expect("written");
    let said = desk.run(&["tune", "x.toml", "--quiet", "--goal", "min-node-bandwidth", "--slo", slo]);
    assert!(said.out.lines().any(|it| it.starts_with("Recommended") && it.ends_with("interval=100ms")), "{said:?}");
}

#[test]
fn the_table_has_the_winner_of_a_tie_break() {
    let question = "question = { metrics = ['time-to-99', 'node-bandwidth'], by = ['fanout'], slo = 'time-to-99<2s' }";
    let (_, document) = run(&format!("{RUMOR}\n{question}"), &["k=1,4", "fanout=2,8", "trials=80"]);
    let best = &document["findings"]["best"][0];
    assert_eq!([&best["at"], &best["tie_break"]["metric"]], [&json!({"k": "1", "fanout": "8"}), &json!("time-to-99")]);
    let cells = document["cells"].as_array().expect("cells");
    assert!(cells.iter().any(|cell| cell["axes"] == json!({"k": 1, "fanout": 8})), "{cells:?}");
}

#[test]
fn all_winners_lead_the_candidates_of_a_report() {
    let (desk, document) = run(RUMOR, &["k=3,4", "fanout=4,8", "metrics=residue,time"]);
    let best = &document["findings"]["best"][0]["tie_break"]["best"];
    let html = fs::read_to_string(desk.only_run("results").join("report.html")).expect("a report");
    let table = html.split_once("Candidates").expect("a table").1;
    let rows = table.split("[&#34;k=").skip(1).take(best.as_array().expect("winners").len());
    assert_eq!(rows.map(|row| row.contains("fanout=8")).collect::<Vec<_>>(), [true; 2], "{best}");
}

#[test]
fn gossip_has_the_time_to_any_share_that_is_asked_for() {
    let times =
        |set| SimulatedRun::of(RUMOR, set).cells().iter().filter_map(|it| it["value"].as_f64()).collect::<Vec<_>>();
    let (listed, derived) = (
        times(&["metrics=time-to-50,time-to-95,time-to-99"]),
        times(&["metrics=time-to-75,time-to-94.9,time-to-99.5"]),
    );
    assert!(
        [listed[0], derived[0], listed[1], listed[2], derived[2]].is_sorted_by(|a, b| a < b),
        "{listed:?} {derived:?}"
    );
    assert_eq!(derived[1].to_bits(), listed[1].to_bits(), "both are 190 of 200 nodes");
    let desk = Desk::new(RUMOR);
    let code = |slo| desk.run(&["run", "x.toml", "--quiet", "--slo", slo]).code;
    assert_eq!(["time-to-98<2s", "time-to-98<100ms", "time-to-101<2s"].map(code), [0, 4, 2].map(Some));
}

#[test]
fn a_size_that_missed_no_node_by_chance_is_not_set_apart_but_a_high_loss_is() {
    let sizes = SimulatedRun::of(RUMOR, &["nodes=20,2000"]);
    let residues = sizes.values("residue");
    assert!(residues[0] == 0.0 && residues[1] > 0.0, "{residues:?}");
    assert_eq!([&sizes.largest("nodes")["metric"], &sizes.largest("nodes")["failing"]], [&json!("rounds"), &json!([])]);
    sizes.spans("nodes", ["20", "2,000"], 1.8..3.0);
    let losses = SimulatedRun::of(RUMOR, &["gossip.loss=0,0.7", "metrics=rounds"]);
    assert_eq!(losses.largest("gossip_loss")["failing"][0]["names"], json!(["0.7"]));
}

#[test]
fn a_slow_disk_comes_with_the_assumption_that_the_leader_does_not_wait_for_it() {
    let fault = "faults = [{ at = '100ms', kind = 'slow-disk', target = 'leader', extra = '50ms', for = '200ms' }]";
    let has_caveat = |set: &[&str]| {
        let ran = SimulatedRun::of_cluster(fault, &[&["sync=1ms", "duration=500ms"], set].concat());
        ran.answer.iter().any(|text| text.starts_with("Caveats") && text.contains("storage.blocking"))
    };
    assert_eq!(
        [has_caveat(&[]), has_caveat(&["blocking=true"]), has_caveat(&["blocking=false,true"])],
        [true, false, false]
    );
}

#[test]
fn a_placement_that_stops_with_one_region_says_so() {
    let config = "name = 'x'
        cluster = { transport = 'sim', replicas = 5, election_timeout = '2s', heartbeat = '200ms', leader = 'a' }
        network = { round_trips = 'a-b 80ms, a-c 150ms, b-c 220ms', client_regions = ['a'] }
        load.rate = 50
        run = { warmup = '1s', duration = '2s' }";
    let ran = SimulatedRun::of(config, &["regions=a+a+a+b+c,a+a+b+b+c"]);
    assert_eq!(ran.best()["sacrifices"][0]["value"], "a+a+a+b+c");
    assert_eq!(ran.best()["alternatives"][0]["at"], json!({"regions": "a+a+b+b+c"}));
    let said = Desk::new(config).run(&["run", "x.toml", "--quiet", "--set", "leader=a,b"]);
    assert!(said.out.lines().any(|line| line.starts_with(" leader  ")), "{}", said.out);
}

#[test]
fn a_burst_has_its_recovery_time() {
    let fault = "faults = [{ at = '1s', kind = 'load', factor = 3, for = '1s' }]";
    let ran = SimulatedRun::of_cluster(fault, &["cost.command=2ms", "rate=300", "duration=6s"]);
    assert!(matches!(ran.values("p99-back")[..], [ns] if ns > 2e9), "{:?}", ran.answer);
}

#[test]
fn reads_by_read_index_are_attributed() {
    let set = ["machine=kv", "keys=uniform:100", "reads.mode=index", "load.reads=0.8", "delay=500us", "duration=200ms"];
    let ran = SimulatedRun::of_cluster("", &set);
    let [reads, others] = ["read_ns", "other_ns"].map(|stage| ran.numbers(&format!("/stages/mean/{stage}"))[0]);
    assert!(reads > 0.7e6 && others == 0.0, "{reads} {others}");
}

#[test]
fn a_workload_that_cannot_be_read_is_the_only_error() {
    let said = Desk::new("").run(&["run", "ycsb", "--set", "ycsb=./missing", "--dry-run"]);
    fails(&said, 2, &["missing"]);
    assert!(!said.err.contains("reads.mode"), "{}", said.err);
}

#[test]
fn a_report_opens_with_the_metric_of_its_slo_over_the_axis_that_matters() {
    let (desk, _) = run(WINDOWS, &[]);
    let report = report(&[&desk.only_run("results")]);
    let summary = report.document().sections.iter().find(|section| section.id == "summary").expect("a summary");
    let [chart] = &summary.charts[0].charts[..] else { panic!("one chart") };
    assert_eq!([&chart.x.label, &chart.y.label], ["window", "write p99"]);
    assert_eq!(chart.series.iter().map(|line| line.dots.len()).collect::<Vec<_>>(), [3]);

    let count = |options: &[&str]| {
        let said = desk.run(&[&["report", "--json", "--svg", "charts"], options].concat());
        whole(&said.out)["charts"].as_array().expect("charts").len()
    };
    assert!(count(&["--all-charts"]) > 10 && (1..=10).contains(&count(&[])));
    assert!(fs::read_to_string(desk.path("charts/summary-1.svg")).expect("a chart").contains("SLO: write-p99"));
}

#[test]
fn runs_side_by_side_have_names_and_share_a_chart_only_for_one_question() {
    let desk = Desk::new(RUMOR);
    for (name, set) in [("small", "nodes=20,40"), ("large", "nodes=[80,160]"), ("fanouts", "fanout=3,4")] {
        let said =
            desk.run(&["run", "x.toml", "--quiet", "--out", name, "--set", set, "--set", &format!("name={name}")]);
        assert_eq!(said.code, Some(0), "{said:?}");
    }
    let legends = |runs: &[&str]| {
        let said = desk.run(&[&["report", "--side-by-side", "--out", "page.html"], runs].concat());
        assert_eq!(said.code, Some(0), "{said:?}");
        let page = inside(&fs::read_to_string(desk.path("page.html")).expect("a page"));
        let sections = page["sections"].as_array().expect("sections");
        let summary = sections.iter().find(|section| section["id"] == "summary").expect("a summary");
        let names = |figure: &Json| {
            figure["legend"].as_array().expect("a legend").iter().map(|it| it["name"].clone()).collect()
        };
        let legends: Vec<Vec<Json>> = summary["figures"].as_array().expect("figures").iter().map(names).collect();
        (legends, sections.iter().filter(|section| section["figures"][0].is_object()).count())
    };
    let (shared, sections) = legends(&["old=small", "large"]);
    assert!(shared[0].contains(&json!("old")) && shared[0].contains(&json!("large")) && sections > 1, "{shared:?}");
    let (apart, sections) = legends(&["small", "fanouts"]);
    assert_eq!((apart.len(), sections), (2, 1), "{apart:?}");
    fails(&desk.run(&["report", "old=small", "large"]), 2, &["--side-by-side"]);
    fails(&desk.run(&["report", "--side-by-side", "a=small", "a=large"]), 2, &["same name"]);
}
