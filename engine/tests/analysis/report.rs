//! Reports: every figure matches the stored points, the page loads nothing else, and names are never interpreted as code.

use std::fs;
use std::path::Path;
use std::process::Output;

use quorumbench_analysis::report::Report;
use quorumbench_analysis::report::document::{Chart, ChartGroup, LegendEntry, Section};
use serde_json::{Value as Json, json};
use support::reported::{
    failover, fanouts, gossip, hostile_name, inside, lines, loops, make_hostile, reconciliation, report, sweep,
};
use support::{edit_manifest, edit_points};

use crate::support;
use crate::support::desk::{all_text, program};

mod charts;

fn section<'a>(report: &'a Report, id: &str) -> &'a Section {
    let section = report.document().sections.iter().find(|section| section.id == id);
    section.unwrap_or_else(|| panic!("no section {id}"))
}

fn sections(report: &Report) -> Vec<&str> {
    report.document().sections.iter().map(|section| section.id).collect()
}

fn names(figure: &ChartGroup) -> Vec<&str> {
    figure.legend.iter().map(|key| key.name.as_str()).collect()
}

/// Compares two figures bit by bit.
fn exactly(one: f64, other: f64) -> bool {
    one.to_bits() == other.to_bits()
}

/// Returns the values of all repetitions in a chart, sorted.
fn drawn(chart: &Chart) -> Vec<[f64; 2]> {
    let mut runs: Vec<[f64; 2]> =
        chart.series.iter().flat_map(|series| &series.dots).flat_map(|dot| dot.runs.clone()).collect();
    runs.sort_by(|a, b| a.partial_cmp(b).expect("numbers"));
    runs
}

/// Returns the same values from the stored points, sorted.
fn stored(lines: &[Json], x: &str, y: &str) -> Vec<[f64; 2]> {
    let at = |line: &Json, pointer: &str| line.pointer(pointer).and_then(Json::as_f64).expect("a metric");
    let mut pairs: Vec<[f64; 2]> = lines.iter().map(|line| [at(line, x), at(line, y)]).collect();
    pairs.sort_by(|a, b| a.partial_cmp(b).expect("numbers"));
    pairs
}

#[test]
#[ignore = "long"]
fn a_sweep_is_drawn_as_it_was_stored() {
    let ran = sweep();
    let dir = &ran.finished.dir;
    let report = report(&[dir]);
    let expected = [
        "answer",
        "costs",
        "latency",
        "percentiles",
        "timeline",
        "stages",
        "nodes",
        "matrix",
        "config",
        "host",
        "doctor",
        "summary",
    ];
    assert_eq!(sections(&report), expected, "what there is, and nothing else");

    let lines = lines(dir);
    let [figure] = &section(&report, "latency").charts[..] else { panic!("one metric") };
    assert_eq!(names(figure), ["echo (baseline)", "raft", "zab"]);
    assert_eq!(figure.legend.iter().map(|key| key.dash).collect::<Vec<_>>(), [1, 0, 3], "each has its own dashes");
    let colours = |legend: &[LegendEntry]| legend.iter().map(|key| key.colour).collect::<Vec<_>>();
    assert_eq!(colours(&section(&report, "answer").bars[0].legend), colours(&figure.legend), "bars and lines alike");
    for (chart, percentile) in figure.charts.iter().zip(["p50", "p99"]) {
        assert_eq!(drawn(chart), stored(&lines, "/completed_per_s", &format!("/response_ns/{percentile}")));
        for series in &chart.series {
            let labels: Vec<&str> = series.dots.iter().map(|dot| dot.label.as_str()).collect();
            assert_eq!(labels, ["rate=100", "rate=400"], "in the order of what was offered");
            for dot in &series.dots {
                let [low, high] = dot.y_range.expect("two repetitions");
                assert!(low <= dot.y && dot.y <= high && exactly(dot.y, f64::midpoint(dot.runs[0][1], dot.runs[1][1])));
                // A p99 of fewer than a thousand commands is marked.
                let is_marked = dot.doubts.iter().any(|doubt| doubt.starts_with("too_few_samples:"));
                assert_eq!(is_marked, percentile == "p99" && dot.label == "rate=100", "{dot:?}");
            }
        }
    }
    // The page embeds exactly the same data.
    let page = inside(&report.html());
    assert_eq!(page, serde_json::to_value(report.document()).expect("JSON"));
}

#[test]
#[ignore = "long"]
fn percentiles_are_those_of_the_lines() {
    let ran = sweep();
    let report = report(&[&ran.finished.dir]);
    let [figure] = &section(&report, "percentiles").charts[..] else { panic!("one metric") };
    assert_eq!(names(figure).len(), 6, "a line a point");
    let all = drawn(&figure.charts[0]);
    for line in lines(&ran.finished.dir) {
        for (nines, pointer) in [(2.0, "p50"), (10.0, "p90"), (100.0, "p99")] {
            let value = line["response_ns"][pointer].as_f64().expect("a percentile");
            let found = all.iter().any(|&[x, y]| (x / nines - 1.0).abs() < 1e-9 && exactly(y, value));
            assert!(found, "{pointer} = {value}");
        }
    }
}

#[test]
#[ignore = "long"]
fn events_are_marked_at_their_time() {
    let ran = failover();
    let report = report(&[&ran.finished.dir]);
    let [figure] = &section(&report, "timeline").charts[..] else { panic!("one metric") };
    assert_eq!(names(figure), ["raft", "zab"]);
    let ([throughput, p99, waits], []) = figure.charts.as_chunks::<2>() else { panic!("three plots of two rows") };
    let expected: Vec<(f64, String)> = lines(&ran.finished.dir)
        .iter()
        .flat_map(|line| line["events"].as_array().cloned().unwrap_or_default())
        .filter(|event| (0..=5_000_000_000).contains(&event["at_ns"].as_i64().expect("a time")))
        .map(|event| (event["at_ns"].as_f64().expect("a time") / 1e9, event["kind"].to_string()))
        .collect();
    assert!(expected.iter().any(|(_, kind)| kind == "\"killed\"") && expected.len() >= 6, "{expected:?}");
    for rows in [throughput, p99, waits] {
        let marks: Vec<_> = rows.iter().flat_map(|row| &row.marks).collect();
        assert_eq!(marks.len(), expected.len());
        assert!(expected.iter().all(|(at, _)| marks.iter().any(|mark| exactly(mark.x, *at))));
    }
    let throughput: Vec<_> = throughput.iter().flat_map(|row| &row.series).collect();
    assert_eq!(throughput.iter().map(|series| series.dots.len()).collect::<Vec<_>>(), [5 * 20, 5 * 20]);
    assert!(p99.iter().all(|row| row.series.len() == 2), "the outage breaks each line");
    // A table has the outcome of each fault.
    let [table, _phases] = &section(&report, "faults").tables[..] else { panic!("two tables") };
    let gaps: Vec<Option<f64>> = table.rows.iter().map(|row| row.cells[0].value).collect();
    let stored: Vec<Option<f64>> = ["raft", "zab"]
        .iter()
        .flat_map(|protocol| {
            lines(&ran.finished.dir).into_iter().filter(move |line| line["axes"]["protocol"] == **protocol)
        })
        .map(|line| line["faults"][0]["gap_ns"].as_f64())
        .collect();
    assert!(gaps == stored && gaps.iter().all(Option::is_some), "{gaps:?} {stored:?}");
    // The chart over time includes every answered command.
    let answered: f64 = throughput.iter().flat_map(|series| &series.dots).map(|dot| dot.y / 20.0).sum();
    let stored: f64 =
        lines(&ran.finished.dir).iter().map(|line| line["completed_per_s"].as_f64().expect("a rate") * 5.0).sum();
    assert!((answered - stored).abs() < 1e-6, "{answered} {stored}");
}

#[test]
#[ignore = "long"]
fn loops_of_both_kinds_never_share_a_chart() {
    let ran = loops();
    let report = report(&[&ran.finished.dir]);
    let figures = &section(&report, "percentiles").charts;
    let titles: Vec<&str> = figures.iter().map(|figure| figure.title.as_str()).collect();
    assert_eq!(titles, ["Open loop", "Closed loop"]);
    assert!(figures.iter().all(|figure| figure.charts[0].series.len() == 4));
    assert!(!sections(&report).contains(&"latency"), "one load each makes no line");
    let heat = section(&report, "heatmap");
    let titles: Vec<&str> = heat.tables.iter().map(|table| table.title.as_str()).collect();
    let expected = ["commands/s", "p99", "p50", "p99"].map(|figure| format!("{figure}, commands by window"));
    assert_eq!(titles, expected);
    for table in &heat.tables {
        assert_eq!((table.rows.len(), table.columns.len()), (2, 2));
        let shades = || table.rows.iter().flat_map(|row| &row.cells).filter_map(|cell| cell.shade);
        assert!(shades().count() == 4 && shades().any(|shade| shade == 0.0), "the best is not shaded");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn gossip_stands_beside_its_theory() {
    let ran = gossip();
    let report = report(&[&ran.finished.dir]);
    assert_eq!(
        sections(&report),
        ["answer", "epidemics", "coverage", "sweep", "rounds", "config", "host", "doctor", "summary"]
    );
    let lines = lines(&ran.finished.dir);
    let [figure] = &section(&report, "rounds").charts[..] else { panic!("one metric") };
    assert_eq!(names(figure), ["push", "pull", "push: theory", "pull: theory"]);
    let measured = stored(&lines, "/axes/nodes", "/epidemic/rounds_last/mean");
    assert_eq!(drawn(&figure.charts[0]), measured);
    let theory: Vec<f64> = figure.charts[0].series[2].dots.iter().map(|dot| dot.y).collect();
    assert_eq!(theory.len(), 3);
    assert!(theory.iter().all(|&rounds| lines.iter().any(|line| line["epidemic"]["theory"]["rounds_last"] == rounds)));

    let [figure] = &section(&report, "coverage").charts[..] else { panic!("one metric") };
    assert_eq!(figure.legend.len(), 6);
    let curve: Vec<f64> =
        lines[0]["epidemic"]["curve"].as_array().expect("a curve").iter().filter_map(Json::as_f64).collect();
    let all = drawn(&figure.charts[0]);
    assert!(curve.iter().enumerate().all(|(round, share)| all.contains(&[round as f64, *share])));
}

#[test]
fn replicas_that_reconcile_have_a_table_of_bytes() {
    let ran = reconciliation();
    let report = report(&[&ran.finished.dir]);
    assert_eq!(sections(&report), ["answer", "convergence", "config", "host", "doctor", "summary"]);
    let [table] = &section(&report, "convergence").tables[..] else { panic!("one table") };
    let bytes: Vec<Option<f64>> = table.rows.iter().map(|row| row.cells[0].value).collect();
    let stored = lines(&ran.finished.dir);
    assert_eq!(bytes.len(), stored.len());
    for line in &stored {
        assert!(bytes.contains(&line["convergence"]["bytes"]["all"]["mean"].as_f64()));
    }
}

#[test]
fn without_a_question_the_title_names_the_axes() {
    let ran = reconciliation();
    edit_manifest(&ran.finished.dir, |manifest| {
        manifest["name"] = "merging".into();
        manifest["question"] = Json::Null;
    });
    assert_eq!(report(&[&ran.finished.dir]).document().title, "Results of \u{201c}merging\u{201d}, by crdt_sync");
}

#[test]
#[ignore = "long"]
fn the_table_with_the_answers_first_figure_follows_the_answer() {
    let ran = failover();
    let report = report(&[&ran.finished.dir]);
    assert_eq!(sections(&report)[..7], ["answer", "faults", "timeline", "percentiles", "stages", "nodes", "costs"]);
    assert_eq!(section(&report, "faults").tables[0].columns[0].title, "downtime");
}

#[test]
fn asked_figures_are_the_first_columns_and_have_intervals() {
    let ran = fanouts();
    let report = report(&[&ran.finished.dir]);
    let table = &section(&report, "epidemics").tables[0];
    assert_eq!(table.columns[0].title, "traffic");
    let cell = &table.rows[1].cells[0];
    let (low, high) = cell.text.split_once(" to ").expect("an interval");
    assert!(low.parse().ok() <= cell.value && cell.value <= high.parse().ok(), "{cell:?}");
}

/// Returns the names of all rows in a section, each after the title of its table.
fn keys(report: &Report, id: &str) -> Vec<String> {
    let tables = section(report, id).tables.iter();
    tables.flat_map(|table| table.rows.iter().map(|row| format!("{} {}", table.title, row.names[0]))).collect()
}

#[test]
fn the_config_has_only_keys_that_apply() {
    let ran = fanouts();
    let shown = keys(&report(&[&ran.finished.dir]), "config");
    for key in ["[gossip] fanout", "[gossip] k", "[cluster] nodes", "[run] seed"] {
        assert!(shown.iter().any(|each| each == key), "{key}: {shown:?}");
    }
    for key in [
        "[swim]",
        "[crdt]",
        "[load] rate",
        "[load] clients",
        "[batch]",
        "[cluster] election_timeout",
        "[gossip] graft_timeout",
    ] {
        assert!(!shown.iter().any(|each| each.starts_with(key)), "{key}: {shown:?}");
    }
}

#[test]
fn a_config_that_cannot_be_read_is_shown_whole() {
    let ran = fanouts();
    edit_manifest(&ran.finished.dir, |manifest| manifest["spec"]["cluster"]["protocol"] = "unknown".into());
    let shown = keys(&report(&[&ran.finished.dir]), "config");
    assert!(shown.iter().any(|key| key == "[cluster] election_timeout"), "{shown:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn findings_about_sockets_and_disks_need_a_point_that_uses_them() {
    let ran = fanouts();
    let findings = ["cpu.smt", "nic.queues", "disk.scheduler"].map(|check| json!({"check": check, "level": "note"}));
    let doctor = json!({"findings": findings, "deltas": {"seconds": 1, "tcp_errors": 0}});
    edit_manifest(&ran.finished.dir, |manifest| manifest["doctor"] = doctor.clone());
    let shown = || {
        let report = report(&[&ran.finished.dir]);
        let rows = section(&report, "doctor").tables.iter().flat_map(|table| &table.rows);
        rows.map(|row| row.names[0].clone()).collect::<Vec<_>>()
    };
    assert_eq!(shown(), ["cpu.smt", "seconds"]);
    edit_points(&ran.finished.dir, |_, line| {
        line["world"] = "real".into();
        line["axes"]["transport"] = "tokio-tcp".into();
        line["axes"]["durability"] = "none".into();
    });
    assert_eq!(shown(), ["cpu.smt", "nic.queues", "seconds", "tcp_errors"]);
    edit_points(&ran.finished.dir, |_, line| line["axes"]["durability"] = "fsync".into());
    assert_eq!(shown(), ["cpu.smt", "nic.queues", "disk.scheduler", "seconds", "tcp_errors"]);
}

#[test]
fn the_report_ends_with_the_doctors_findings() {
    let ran = reconciliation();
    let finding =
        json!({"check": "cpu.governor", "level": "warn", "what": "powersave", "cost": "speed", "todo": "tuned-adm"});
    let doctor = json!({"findings": [finding], "deltas": {"steal_ms": 12}});
    edit_manifest(&ran.finished.dir, |manifest| manifest["doctor"] = doctor.clone());
    let report = report(&[&ran.finished.dir]);
    assert_eq!(sections(&report).into_iter().rfind(|id| *id != "summary"), Some("doctor"));
    let [findings, deltas] = &section(&report, "doctor").tables[..] else { panic!("two tables") };
    let said: Vec<&str> = findings.rows[0].cells.iter().map(|cell| cell.text.as_str()).collect();
    assert_eq!(
        (findings.rows[0].names[0].as_str(), said),
        ("cpu.governor", vec!["warn", "powersave", "speed", "tuned-adm"])
    );
    assert_eq!((deltas.rows[0].names[0].as_str(), deltas.rows[0].cells[0].text.as_str()), ("steal_ms", "12"));
}

#[test]
#[ignore = "long"]
fn several_runs_stand_side_by_side() {
    let (one, other) = (sweep(), sweep());
    let report = report(&[&one.finished.dir, &other.finished.dir]);
    let figures = &section(&report, "latency").charts;
    let lines: usize = figures.iter().map(|figure| figure.legend.len()).sum();
    assert_eq!(lines, 6, "a line a run and protocol");
    assert_eq!(report.document().asked.len(), 2);
    let host = &section(&report, "host").tables[0];
    assert_eq!(host.columns.len(), 2);
}

#[test]
#[ignore = "long"]
fn each_of_several_runs_has_its_answer_before_any_has_the_rest() {
    let (one, other) = (sweep(), sweep());
    let alone = report(&[&one.finished.dir]);
    let first = alone.document().answer[0].clone();
    assert!(first.starts_with("Best: "), "{first}");
    let both = report(&[&one.finished.dir, &other.finished.dir]);
    for (ran, answer) in [&one, &other].into_iter().zip(&both.document().answer) {
        let folder = ran.finished.dir.file_name().expect("a name").to_string_lossy();
        let is_named = [format!("{}: ", ran.finished.dir.display()), format!("{folder}: ")]
            .iter()
            .any(|name| answer.strip_prefix(name.as_str()).is_some_and(|answer| answer == first));
        assert!(is_named, "{answer}");
    }
}

#[test]
#[ignore = "long"]
fn charts_of_an_earlier_report_do_not_stay() {
    let at = tempfile::tempdir().expect("a folder");
    let draw = |ran: &Path| {
        let output = quorumbench(&["report", ran.to_str().expect("UTF-8"), "--svg", "charts", "--json"], at.path());
        assert!(output.status.success(), "{}", all_text(&output));
        let document: Json = serde_json::from_slice(&output.stdout).expect("one document");
        ["charts", "removed"].map(|key| serde_json::from_value::<Vec<String>>(document[key].clone()).expect("paths"))
    };
    let there = || {
        let files = fs::read_dir(at.path().join("charts")).expect("a folder");
        let names = files.map(|file| format!("charts/{}", file.expect("readable").file_name().to_string_lossy()));
        let mut names: Vec<String> = names.collect();
        names.sort();
        names
    };
    let others = ["charts/latency-1-old.svg", "charts/latency-1.png", "charts/notes-1.svg", "charts/rounds.svg"];
    fs::create_dir(at.path().join("charts")).expect("created");
    others.iter().for_each(|other| fs::write(at.path().join(other), "mine").expect("written"));
    let mut before = Vec::new();
    // Runs with charts of each kind.
    for ran in [sweep(), failover(), gossip(), reconciliation()] {
        let [charts, removed] = draw(&ran.finished.dir);
        before.retain(|chart| !charts.contains(chart));
        before.sort();
        assert_eq!(removed, before);
        let mut expected = [charts.clone(), others.map(str::to_owned).to_vec()].concat();
        expected.sort();
        assert_eq!(there(), expected);
        before = charts;
    }
    assert_eq!(before, ["charts/summary-1.svg"]);
}

#[test]
#[ignore = "long"]
fn the_page_asks_for_nothing_and_runs_only_what_it_came_with() {
    let ran = sweep();
    let html = report(&[&ran.finished.dir]).html();
    assert!(html.contains("default-src 'none'"));
    assert!(!html.contains("unsafe-"), "neither scripts nor styles but its own");
    let markup = without_scripts(&html);
    for attribute in ["src=", "href=", "url(", "@import"] {
        assert!(!markup.contains(attribute), "{attribute}");
    }
}

/// Returns a page without the content of its scripts.
fn without_scripts(html: &str) -> String {
    let mut rest = html;
    let mut markup = String::new();
    while let Some((before, after)) = rest.split_once("<script") {
        markup += before;
        rest = after.split_once("</script>").expect("it ends").1;
    }
    markup + rest
}

#[test]
#[ignore = "long"]
fn hostile_names_are_only_names() {
    let ran = sweep();
    make_hostile(&ran.finished.dir);
    let report = report(&[&ran.finished.dir]);
    let html = report.html();
    let name = hostile_name();
    assert!(!html.contains("<img"), "no name is markup");
    assert_eq!(html.matches("<script").count(), 3 + library_mentions(), "nor a script");
    let page = inside(&html);
    assert_eq!(page["sections"][2]["figures"][0]["legend"][2]["name"], name.as_str(), "it is there, whole");
    for (_, svg) in report.charts() {
        let read = roxmltree::Document::parse(&svg).expect("XML");
        assert!(read.descendants().all(|node| !node.has_tag_name("script") && !node.has_tag_name("img")));
    }
}

/// Returns how often the plotting library contains a script tag.
fn library_mentions() -> usize {
    include_str!("../../analysis/src/report/assets/vendor/uPlot.iife.min.js").matches("<script").count()
}

#[test]
#[ignore = "long"]
fn every_chart_is_an_svg_with_its_lines() {
    for ran in [sweep(), failover(), gossip()] {
        let report = report(&[&ran.finished.dir]);
        let figures: Vec<&ChartGroup> = report.document().sections.iter().flat_map(|section| &section.charts).collect();
        let described = report.document().sections.iter().flat_map(|section| &section.bars);
        let (bars, charts): (Vec<_>, Vec<_>) =
            report.charts().into_iter().partition(|(name, _)| described.clone().any(|bars| bars.id == *name));
        for ((name, svg), described) in bars.iter().zip(described) {
            let read = roxmltree::Document::parse(svg).expect("XML");
            let texts: Vec<&str> = read.descendants().filter_map(|node| node.text()).map(str::trim).collect();
            let each = described.groups.iter().flat_map(|group| &group.bars).map(|bar| bar.value);
            let sums = described.groups.iter().map(|group| group.bars.iter().map(|bar| bar.value).sum());
            let values: Vec<f64> = if name.starts_with("stages-") { sums.collect() } else { each.collect() };
            for value in values {
                let value = described.unit.text(value);
                assert!(texts.contains(&value.as_str()), "{name}: no {value} in {texts:?}");
            }
        }
        let mut images = charts.iter().peekable();
        for figure in figures {
            let own: Vec<_> = std::iter::from_fn(|| images.next_if(|(name, _)| name.starts_with(&figure.id))).collect();
            let plots: Vec<&[Chart]> = figure.charts.chunk_by(|a, b| a.y.label == b.y.label).collect();
            assert_eq!(own.len(), plots.len(), "{}", figure.id);
            for ((name, svg), panels) in own.into_iter().zip(plots) {
                has_lines(name, svg, figure, panels);
            }
        }
        assert!(images.next().is_none());
    }
}

fn has_lines(name: &str, svg: &str, figure: &ChartGroup, panels: &[Chart]) {
    let read = roxmltree::Document::parse(svg).expect("XML");
    let texts: Vec<&str> = read.descendants().filter_map(|node| node.text()).collect();
    let series: Vec<_> = panels.iter().flat_map(|chart| &chart.series).collect();
    for key in series.iter().map(|series| &figure.legend[series.key]) {
        assert!(texts.contains(&key.name.as_str()), "{name}: {}", key.name);
    }
    if series.iter().all(|series| !series.dense) {
        let measured = series.iter().filter(|series| !figure.legend[series.key].name.ends_with("theory"));
        let markers = read.descendants().filter(|node| node.attribute("class") == Some("marker")).count();
        assert_eq!(markers, measured.map(|series| series.dots.len() + 1).sum::<usize>(), "{name}: dots and legend");
    }
    let lines = read.descendants().filter(|node| node.has_tag_name("polyline"));
    let drawn: usize = lines.filter_map(|line| Some(line.attribute("points")?.matches(' ').count())).sum();
    let pieces: usize = series.iter().map(|series| series.dots.len().saturating_sub(1)).sum();
    assert!(drawn >= pieces, "{name}: {drawn} of {pieces}");
}

fn quorumbench(arguments: &[&str], folder: &Path) -> Output {
    program().args(arguments).current_dir(folder).output().expect("it runs")
}

#[test]
#[ignore = "long"]
fn it_says_where_everything_is() {
    let ran = sweep();
    let dir = ran.finished.dir.to_str().expect("UTF-8");
    let at = ran.out.path();
    let output = quorumbench(&["report", dir, "--out", "page.html", "--svg", "charts/new", "--json"], at);
    assert!(output.status.success(), "{}", all_text(&output));
    let document: Json = serde_json::from_slice(&output.stdout).expect("one document");
    assert_eq!(document["page"], "page.html");
    let charts = document["charts"].as_array().expect("charts");
    assert!(!charts.is_empty());
    for chart in charts {
        let svg = fs::read_to_string(at.join(chart.as_str().expect("a path"))).expect("a chart");
        assert!(svg.starts_with("<svg"), "{chart}");
    }
    assert!(fs::read_to_string(at.join("page.html")).expect("a page").starts_with("<!DOCTYPE html>"));
    // The default output is the run's folder, and an existing report is replaced.
    for _ in 0..2 {
        assert!(quorumbench(&["report", dir], at).status.success());
        assert!(ran.finished.dir.join("report.html").exists());
    }
    assert!(!ran.finished.dir.join("report.html.new").exists(), "nothing is left beside it");
}

#[test]
#[ignore = "long"]
fn a_failed_report_names_the_cause_and_keeps_existing_files() {
    let ran = sweep();
    let dir = ran.finished.dir.to_str().expect("UTF-8");
    let at = ran.out.path();
    let fails = |arguments: &[&str], why: &str| {
        let output = quorumbench(arguments, at);
        assert_eq!(output.status.code(), Some(1), "{}", all_text(&output));
        assert!(all_text(&output).contains(why), "{}", all_text(&output));
    };
    fails(&["report", "nowhere"], "give it the folder of a run");
    fails(&["report", dir, "--out", "no/such/folder/page.html"], "choose another place with --out");
    let points = ran.finished.dir.join("points.jsonl");
    let whole = fs::read_to_string(&points).expect("points");
    fs::write(&points, "").expect("it can be written");
    fails(&["report", dir], "no point has finished yet");
    fs::write(&points, whole.replacen("\"completed_per_s\"", "\"completed\"", 1)).expect("it can be written");
    fails(&["report", dir], "has an invalid line");
}

#[test]
fn a_run_leaves_its_report_beside_its_results() {
    let at = tempfile::tempdir().expect("a folder");
    let config = at.path().join("question.toml");
    let text = "# Is it drawn?\nname = \"drawn\"\ncluster = { protocol = \"echo\", transport = \"sim\" }\n\
                load = { arrival = \"closed\", outstanding = 2 }\nrun = { warmup = \"1ms\", duration = \"20ms\" }\n";
    fs::write(&config, text).expect("it can be written");
    let output = quorumbench(&["run", "question.toml", "--quiet"], at.path());
    assert!(output.status.success(), "{}", all_text(&output));
    let run =
        fs::read_dir(at.path().join("results")).expect("results").next().expect("a run").expect("readable").path();
    let page = inside(&fs::read_to_string(run.join("report.html")).expect("a report"));
    assert_eq!(page["asked"][0], "drawn: Is it drawn?");
    assert_eq!(page["title"], "Is it drawn?");
    assert_eq!(page["sections"][2]["id"], "percentiles");
}
