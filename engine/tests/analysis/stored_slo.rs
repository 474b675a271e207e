//! An SLO in a config and in a report, and what a chart says once it is saved.

use std::collections::BTreeMap;

use quorumbench_analysis::report::Report;

use crate::support::desk::{Desk, fails, whole};
use crate::support::reported::report;

/// A p99 of about 3 ms with the first disk, and of about 17 ms with the second.
const DISKS: &str = "name = 'x'
    cluster.transport = 'sim'
    cost.sync = ['1ms', '8ms']
    load.rate = 1000
    run = { warmup = '50ms', duration = '200ms' }\n";

/// A curve that ends at the NIC, at about 1,400 commands/s.
const CURVE: &str = "name = 'x'
    cluster.transport = 'sim'
    network.nic = '100Mbit'
    load = { rate = 'auto', payload = '4KiB' }
    run = { warmup = '200ms', duration = '2s' }\n";

fn report_of(desk: &Desk) -> Report {
    report(&[&desk.only_run("results")])
}

fn charts_with(report: &Report, text: &str) -> Vec<String> {
    let has_text = |svg: &str| {
        let lines = svg.lines().filter_map(|line| line.strip_suffix("</text>")?.split_once('>'));
        lines.map(|(_, words)| words).collect::<Vec<_>>().join(" ").replace("&lt;", "<").contains(text)
    };
    report.charts().into_iter().filter(|(_, svg)| has_text(svg)).map(|(name, _)| name).collect()
}

#[test]
fn a_missed_slo_leads_the_report_and_is_a_line_in_the_charts_of_its_metric() {
    let desk = Desk::new(DISKS);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--slo", "p99<10ms"]).code, Some(4));
    let report = report_of(&desk);
    let answer = &report.document().answer;
    assert_eq!(answer[0], "SLO: p99<10ms is missed at 1 of 2 points, and met at sync=1ms");
    assert!(answer[1].starts_with("SLO: p99 is ") && answer[1].contains("sync=8ms"), "{answer:?}");
    assert_eq!(charts_with(&report, "SLO: p99 < 10.0 ms"), ["answer-1", "sweep-1-1", "summary-1"]);
    let charts: BTreeMap<_, _> = report.charts().into_iter().collect();
    assert!(["answer-1", "sweep-1-1", "summary-1"].iter().all(|name| charts[*name].contains("stroke=\"#b3261e\"")));
}

#[test]
fn the_percentile_of_an_slo_gets_a_chart_over_throughput() {
    let desk = Desk::new(DISKS);
    let said = desk.run(&["run", "x.toml", "--quiet", "--slo", "p95<30ms", "--set", "rate=500,1000"]);
    assert_eq!(said.code, Some(0), "{said:?}");
    let charts = charts_with(&report_of(&desk), "SLO: p95 < 30.0 ms");
    assert!(charts.contains(&"latency-1-3".into()), "{charts:?}");
}

#[test]
fn beside_an_slo_the_line_on_a_bar_reaches_to_the_worst_repetition() {
    let desk = Desk::new(DISKS);
    let said =
        desk.run(&["run", "x.toml", "--json", "--slo", "p99<1s", "--set", "repetitions=10", "--set", "sync=1ms"]);
    let document = whole(&said.out);
    let points = document["points"].as_array().expect("points");
    let worst = points.iter().filter_map(|point| point["response_ns"]["p99"].as_f64()).fold(0.0, f64::max);
    let report = report_of(&desk);
    let bar = &report.document().sections[0].bars[0].groups[0].bars[0];
    assert_eq!(bar.range.map(|[_, high]| high), Some(worst));
}

#[test]
#[ignore = "long unless optimised"]
fn a_config_holds_its_slo_and_the_flag_replaces_it() {
    let desk = Desk::new(&format!("{DISKS}question.slo = ['p99<10ms', 'errors<=0']"));
    let judged = |more: &[&str]| {
        let said = desk.run(&[&["run", "x.toml", "--quiet", "--json"], more].concat());
        (said.code, whole(&said.out)["slo"]["limits"].as_str().map(str::to_owned))
    };
    assert_eq!(judged(&[]), (Some(4), Some("p99<10ms,errors<=0".into())));
    let resumed = desk.run(&["run", "--resume", &desk.only_run("results").to_string_lossy()]);
    assert_eq!(resumed.code, Some(4));
    assert_eq!(judged(&["--slo", "p99<1s"]), (Some(0), Some("p99<1s".into())));
    assert_eq!(judged(&["--set", "slo=p99<=1s,errors<=0"]), (Some(0), Some("p99<=1s,errors<=0".into())));
    assert_eq!(judged(&["--set", "slo=[]"]), (Some(0), None));
    let planned = desk.run(&["tune", "x.toml", "--goal", "max-throughput", "--set", "sync=1ms", "--dry-run"]);
    assert!(planned.out.contains("p99<10ms"), "{planned:?}");
}

#[test]
fn a_wrong_slo_in_a_config_is_refused_before_the_run() {
    for (slo, cause) in [("'p99>5ms'", "the wrong way round"), ("'downtime<1s'", "does not have"), ("5", "in quotes")] {
        let desk = Desk::new(&format!("{DISKS}question.slo = {slo}"));
        fails(&desk.run(&["run", "x.toml", "--dry-run"]), 2, &["`question.slo`", cause]);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn a_curve_leads_with_its_rate_within_the_slo_and_doubts_no_overload_that_it_provoked() {
    let desk = Desk::new(CURVE);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--slo", "p50<20ms"]).code, Some(0));
    let report = report_of(&desk);
    let document = report.document();
    assert!(
        document.answer[..2].join(" ").starts_with("SLO: p50<20ms is met SLO: met up to "),
        "{:?}",
        document.answer
    );
    assert!(desk.stored("points.jsonl").contains("overloaded"));
    assert!(document.badges.iter().all(|badge| !badge.text.contains("doubtful")), "{:?}", document.badges);
    assert_eq!(document.sections[0].bars[0].title, "Max throughput");
    assert!(charts_with(&report, "SLO: p50 < 20.0 ms").contains(&"latency-1-1".to_owned()));
}

#[test]
fn every_saved_chart_says_that_it_is_simulated_and_under_which_conditions() {
    let desk = Desk::new(DISKS);
    assert_eq!(desk.run(&["run", "x.toml", "--quiet", "--set", "nic=1Gbit"]).code, Some(0));
    let report = report_of(&desk);
    let caption = "Simulated, with protocol=raft, replicas=3, rate=1,000, payload=16B and nic=1Gbit.";
    assert_eq!(charts_with(&report, caption).len(), report.charts().len(), "{}", report.charts()[0].1);
}
