//! A percentile that no table lists, such as p95, in each place that takes a metric.

use quorumbench_harness::results::decode_histogram;

use crate::support::desk::{Desk, fails, whole};
use crate::support::reported::{lines, report};
use crate::support::repository::root;

/// A tenth of the syncs take 20 ms, and the others about 1 ms.
const CONFIG: &str = "name = 'x'
    cluster.transport = 'sim'
    cost.sync = 'p50 1ms, p90 1100us, p91 20ms'
    load.rate = 500
    run = { warmup = '50ms', duration = '1s' }\n";

#[test]
fn an_slo_is_judged_by_the_percentile_of_the_histogram() {
    let desk = Desk::new(CONFIG);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet"]).code, Some(0));
    let line = &lines(&desk.only_run("results"))[0];
    let times = decode_histogram(line["histograms"]["response"].as_str().expect("a text")).expect("a histogram");
    let p95 = times.value_at_quantile(0.95);
    for (sign, code) in [("<=", 0), ("<", 4)] {
        let said = desk.run(&["run", "x.toml", "--quiet", "--slo", &format!("p95{sign}{p95}ns")]);
        assert_eq!(said.code, Some(code), "{said:?}");
    }
    fails(&desk.run(&["run", "x.toml", "--slo", "p100<1s"]), 2, &["above 0 and below 100"]);
}

#[test]
fn a_percentile_of_the_question_is_shown_and_compared() {
    let desk = Desk::new(&format!("{CONFIG}question.metrics = ['p75']"));
    for out in ["base", "new"] {
        assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--out", out]).code, Some(0));
    }
    let report = report(&[&desk.only_run("base")]);
    let tables = report.document().sections.iter().flat_map(|section| &section.tables);
    assert!(tables.flat_map(|table| &table.columns).any(|column| column.title == "p75"));
    let comparison = whole(&desk.run(&["compare", "base", "new", "--json"]).out);
    assert!(comparison["rows"].as_array().expect("rows").iter().any(|row| row["metric"] == "p75"), "{comparison}");
}

#[test]
fn a_run_of_an_earlier_release_has_any_percentile() {
    let run = root().join("engine/tests/data/stored/runs/18ab0b5-faults");
    let line = &lines(&run)[0];
    let times = decode_histogram(line["histograms"]["response"].as_str().expect("a text")).expect("a histogram");
    let said = Desk::new("").run(&["export", run.to_str().expect("a path"), "--format", "csv", "--metric", "p99.5"]);
    assert!(said.out.contains(&format!(",p99.5,{},", times.value_at_quantile(0.995))), "{said:?}");
}

#[test]
fn each_region_has_any_percentile() {
    let desk = Desk::new(
        "name = 'x'
        cluster = { transport = 'sim', election_timeout = '2s' }
        network = { round_trips = 'a-b 20ms, a-c 100ms, b-c 100ms', client_regions = 'all' }
        load.rate = 300
        run = { warmup = '300ms', duration = '1s' }",
    );
    for (slo, code) in [("p95@a<30ms", 0), ("p95@c<30ms", 4), ("worst-region-p95<30ms", 4), ("worst-region-p95<1s", 0)]
    {
        assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--slo", slo]).code, Some(code), "{slo}");
    }
}
