//! The chart follows the axis: lines over numbers, panels on shared scales, and axes that outliers do not stretch.

use std::collections::BTreeSet;

use quorumbench_analysis::report::Report;
use quorumbench_analysis::report::document::{Chart, ReportUnit};
use serde_json::json;

use super::{drawn, names, section, sections, stored};
use crate::support::reported::{fanouts, lines, report, sizes};
use crate::support::{Ran, edit_points, run_spec, spec};

fn image(report: &Report, name: &str) -> String {
    report.charts().into_iter().find(|(own, _)| own == name).expect(name).1
}

fn titles(charts: &[Chart]) -> Vec<&str> {
    charts.iter().map(|chart| chart.title.as_str()).collect()
}

/// Runs a cluster in virtual time for a moment, with these further lines in its config.
fn briefly(config: &str) -> Ran {
    run_spec(&spec(&format!(
        "cluster.transport = 'sim'
        run = {{ warmup = '50ms', duration = '200ms', repetitions = 3 }}
        {config}"
    )))
}

#[test]
#[ignore = "long unless optimised"]
fn cluster_sizes_stand_side_by_side_on_shared_scales() {
    let report = report(&[&sizes().finished.dir]);
    let [figure] = &section(&report, "latency").charts[..] else { panic!("one metric") };
    assert_eq!(names(figure), ["raft", "zab"]);
    let expected = [3, 9].map(|size| format!("Median latency by throughput, replicas={size}"));
    assert_eq!(titles(&figure.charts[..2]), expected);
    for [small, large] in figure.charts.as_chunks::<2>().0 {
        assert_eq!(json!([small.x, small.y]), json!([large.x, large.y]));
    }
    let svg = image(&report, "latency-1-1");
    assert!(svg.contains(">replicas=3<") && svg.contains(">replicas=9<"));
}

#[test]
#[ignore = "long unless optimised"]
fn an_overloaded_point_is_marked_and_does_not_stretch_the_axis() {
    let report = report(&[&sizes().finished.dir]);
    let chart = &section(&report, "latency").charts[0].charts[0];
    let (last, held) = chart.series[0].dots.split_last().expect("dots");
    assert!(last.doubts[0].starts_with("overloaded:") && last.y > 5.0 * chart.y.max, "{last:?}");
    assert!(held.iter().all(|dot| dot.y < chart.y.max && dot.doubts.is_empty()), "{held:?}");
    let svg = image(&report, "latency-1-1");
    assert_eq!(svg.matches("class=\"arrow\"").count(), 6);
    assert!(svg.contains("Cross: overloaded.") && svg.contains(&ReportUnit::Nanoseconds.text(last.y)));
    assert!(image(&report, "percentiles-4").contains(" ms to "), "a line beyond the axis has its values too");
}

#[test]
fn curves_that_leave_the_axis_far_apart_have_a_label_each() {
    let ran = briefly(
        "cluster.replicas = [3, 9]\nnetwork.nic = '100Mbit'\nload = { rate = [100, 200, 3000], payload = '4KiB' }",
    );
    let report = report(&[&ran.finished.dir]);
    let chart = &section(&report, "latency").charts[0].charts[0];
    let svg = image(&report, "latency-1-1");
    assert_eq!(chart.series.len(), 2);
    for last in chart.series.iter().filter_map(|series| series.dots.last()) {
        assert!(
            last.y > chart.y.max && svg.contains(&format!(">{}<", ReportUnit::Nanoseconds.text(last.y))),
            "{last:?}"
        );
    }
}

#[test]
fn a_wild_repetition_is_marked_and_does_not_stretch_the_axis() {
    let ran = briefly("load.rate = [200, 400]");
    edit_points(&ran.finished.dir, |index, line| {
        if index == 0 {
            line["response_ns"]["p50"] = 1_000_000_000.into();
        }
    });
    let report = report(&[&ran.finished.dir]);
    let chart = &section(&report, "latency").charts[0].charts[0];
    assert!(drawn(chart).iter().any(|[_, y]| *y >= 1e9));
    assert!(chart.y.max < 1e6 && section(&report, "answer").bars[0].max < 1e6);
    for name in ["latency-1-1", "answer-1"] {
        assert_eq!(image(&report, name).matches("class=\"arrow\"").count(), 1, "{name}");
    }
}

#[test]
#[ignore = "long unless optimised"]
fn the_highest_rate_is_drawn_over_the_replicas() {
    let report = report(&[&sizes().finished.dir]);
    let chart = &section(&report, "capacity").charts[0].charts[0];
    let max_throughputs: Vec<[f64; 2]> =
        chart.series.iter().flat_map(|line| &line.dots).map(|dot| [dot.x, dot.y]).collect();
    assert_eq!(max_throughputs, [[3.0, 616.0], [9.0, 100.0], [3.0, 584.0], [9.0, 100.0]]);
    assert_eq!(chart.series[0].dots[0].label, "did not sustain 2,000 /s");
}

#[test]
#[ignore = "long unless optimised"]
fn coinciding_lines_differ_without_colour() {
    let ran = sizes();
    edit_points(&ran.finished.dir, |_, line| {
        if line["axes"]["replicas"] == 3 && line["axes"]["rate"] == 2000 {
            line["completed_per_s"] = 600.0.into();
        }
    });
    let svg = image(&report(&[&ran.finished.dir]), "capacity-1");
    let read = roxmltree::Document::parse(&svg).expect("XML");
    let markers = read.descendants().filter(|node| node.attribute("class") == Some("marker"));
    let shapes: BTreeSet<&str> = markers.clone().map(|node| node.tag_name().name()).collect();
    let radii: Vec<f64> = markers.filter_map(|node| node.attribute("r")?.parse().ok()).collect();
    assert_eq!(shapes.len(), 2);
    assert!(radii[1] > radii[0] + 1.0, "a covered circle is larger than the legend's: {radii:?}");
    assert!(svg.contains("stroke-dasharray") && svg.contains("Nearly equal: raft; zab."));
}

#[test]
#[ignore = "long unless optimised"]
fn a_number_a_size_and_a_time_each_give_lines() {
    for (axis, unit, ticks) in [
        ("batch.commands = [64, 1, 8]", ReportUnit::Number, [1.0, 8.0, 64.0]),
        ("load.payload = ['16B', '1KiB', '4KiB']", ReportUnit::Bytes, [16.0, 1024.0, 4096.0]),
        ("network.delay = ['0s', '100us', '2ms']", ReportUnit::Nanoseconds, [0.0, 1e5, 2e6]),
    ] {
        let report = report(&[&briefly(&format!("load.rate = 200\n{axis}")).finished.dir]);
        let chart = &section(&report, "sweep").charts[0].charts[0];
        assert_eq!((chart.x.unit, &chart.x.ticks[..]), (unit, &ticks[..]));
        assert_eq!(chart.series[0].dots.iter().map(|dot| dot.x).collect::<Vec<_>>(), ticks);
    }
}

#[test]
#[ignore = "long unless optimised"]
fn ids_give_no_lines_and_a_word_among_numbers_is_a_level() {
    let leaders = briefly("load.rate = 200\ncluster.leader = [0, 1, 2]");
    assert!(!sections(&report(&[&leaders.finished.dir])).contains(&"sweep"));
    let report = report(&[&briefly("load.rate = 200\nnetwork.bandwidth = ['off', '1MiB', '8MiB']").finished.dir]);
    let figure = &section(&report, "sweep").charts[0];
    assert_eq!(names(figure), ["raft", "raft, bandwidth=off"]);
    let Chart { x, series, .. } = &figure.charts[0];
    assert_eq!(series[1].dots.iter().map(|dot| dot.x).collect::<Vec<_>>(), [x.min, x.max]);
}

#[test]
fn the_questions_figures_run_over_its_axis_as_they_were_stored() {
    let ran = fanouts();
    let report = report(&[&ran.finished.dir]);
    let figure = &section(&report, "sweep").charts[0];
    assert_eq!(figure.title, "k=1");
    assert_eq!(figure.charts.iter().map(|chart| chart.y.label.as_str()).collect::<Vec<_>>(), ["traffic", "residue"]);
    let mut lines = lines(&ran.finished.dir);
    lines.retain(|line| line["axes"]["k"] == 1);
    assert_eq!(drawn(&figure.charts[0]), stored(&lines, "/axes/fanout", "/epidemic/traffic/mean"));
}

#[test]
fn a_row_names_its_own_fault_in_labels_that_do_not_collide() {
    let ran = run_spec(&spec(
        "cluster = { replicas = 5, transport = 'sim' }
        network = { round_trips = 'a b 1ms, a c 1ms, b c 1ms' }
        load = { rate = 100 }
        run = { warmup = '100ms', duration = '3s', repetitions = 2 }
        faults = [{ at = '1s', kind = ['kill', 'power-off'], target = 'b', for = '100ms' }]",
    ));
    let report = report(&[&ran.finished.dir]);
    let rows = &section(&report, "timeline").charts[0].charts[..2];
    let first: Vec<&str> = rows.iter().map(|row| row.marks[0].text.as_str()).collect();
    assert_eq!(first, ["#1, #4 killed", "#1, #4 powered off"]);
    let svg = image(&report, "timeline-1-1");
    let read = roxmltree::Document::parse(&svg).expect("XML");
    let labels = read.descendants().filter(|node| node.text().is_some_and(|text| text.starts_with('#')));
    let baselines: Vec<&str> = labels.filter_map(|label| label.attribute("y")).collect();
    assert!(baselines.len() >= 6 && BTreeSet::from_iter(&baselines).len() == baselines.len(), "{baselines:?}");
}

#[test]
#[ignore = "long unless optimised"]
fn a_long_run_is_drawn_in_longer_steps_with_all_its_commands() {
    let ran = run_spec(&spec(
        "cluster = { protocol = 'echo', transport = 'sim' }
        load = { rate = 2 }
        run = { duration = '10m' }",
    ));
    let report = report(&[&ran.finished.dir]);
    let chart = &section(&report, "timeline").charts[0].charts[0];
    assert_eq!(chart.title, "Throughput over time, in steps of 4 s, echo (baseline)");
    let mean = chart.series[0].dots.iter().map(|dot| dot.y).sum::<f64>() / 150.0;
    assert!((mean - lines(&ran.finished.dir)[0]["completed_per_s"].as_f64().expect("a rate")).abs() < 1e-9);
}
