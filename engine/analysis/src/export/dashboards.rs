//! Formats of services that draw charts: Bencher and github-action-benchmark.

use quorumbench_config::sorting::InsertAll;
use quorumbench_harness::results::StoredRun;
use serde_json::{Map, Value as Json, json};

use super::document::{ExportFile, Labels, Summary, percent_encoded, summaries};
use quorumbench_config::spec::metrics::Metric;

/// Returns Bencher's metric format. Names begin with the experiment's, because a project has a single list of benchmarks.
pub(super) fn bencher(run: &StoredRun, metrics: &[Metric]) -> Vec<ExportFile> {
    let labels = Labels::of([run]);
    let mut benchmarks = Map::new();
    for (point, lines) in &run.points {
        let measure = |summary: Summary| {
            let value = json!({"value": summary.value, "lower_value": summary.least, "upper_value": summary.most});
            (measure(summary.metric).to_owned(), value)
        };
        let measures: Map<String, Json> = summaries(lines, metrics).into_iter().map(measure).insert_all();
        if !measures.is_empty() {
            let label = labels.name(run, point);
            let name = if label == run.name() { label } else { format!("{}/{label}", run.name()) };
            benchmarks.insert(name, measures.into());
        }
    }
    if benchmarks.is_empty() {
        return Vec::new();
    }
    vec![ExportFile::new("bencher.json", format!("{:#}\n", Json::from(benchmarks)))]
}

/// Returns Bencher's name of a metric. Bencher has units for two names: `throughput` a second, and `latency` in ns.
fn measure(metric: Metric) -> &'static str {
    if metric.name == "p50" { "latency" } else { metric.name }
}

/// Returns two files for github-action-benchmark: `customSmallerIsBetter` and `customBiggerIsBetter`.
pub(super) fn github_action(run: &StoredRun, metrics: &[Metric]) -> Vec<ExportFile> {
    let labels = Labels::of([run]);
    let mut files = [("smaller-is-better.json", Vec::new()), ("bigger-is-better.json", Vec::new())];
    for (point, lines) in &run.points {
        // The action shows a name in a table's cell, between backticks.
        let name = percent_encoded(&labels.name(run, point), |c| matches!(c, '|' | '`') || c.is_control());
        for summary in summaries(lines, metrics) {
            let (_, entries) = &mut files[usize::from(summary.metric.more_is_better)];
            entries.push(entry(&name, &summary));
        }
    }
    let document = |(name, entries)| ExportFile::new(name, format!("{:#}\n", Json::Array(entries)));
    files.into_iter().filter(|(_, entries)| !entries.is_empty()).map(document).collect()
}

fn entry(label: &str, summary: &Summary) -> Json {
    let Summary { metric, value, least, most, repetitions } = summary;
    json!({
        "name": format!("{label} {}", metric.name),
        "value": value,
        "unit": metric.unit.name(),
        "range": format!("{least} to {most}"),
        "extra": format!("{} of {repetitions} repetitions", metric.combine.name()),
    })
}
