//! Histograms in the formats of `HdrHistogram`'s own tools.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::{Duration, SystemTime};

use hdrhistogram::Histogram;
use quorumbench_harness::results::{StoredRun, decode_histogram, log_head, log_line};
use serde_json::Value as Json;

use super::document::{ExportFile, Labels};

/// Returns a log with the three histograms of each point and repetition, tagged with their names. Their times follow
/// one another.
pub(super) fn hlog(run: &StoredRun) -> Vec<ExportFile> {
    let start = humantime::parse_rfc3339_weak(run.started()).unwrap_or(SystemTime::UNIX_EPOCH);
    let (mut log, mut since) = (log_head(start), Duration::ZERO);
    let labels = Labels::of([run]);
    let mut any = false;
    for (point, lines) in &run.points {
        let label = labels.name(run, point);
        for line in lines {
            let length = Duration::from_nanos(line.get("window_ns").and_then(Json::as_u64).unwrap_or_default());
            for metric in ["response", "service", "send_lag"] {
                let Some(histogram) = stored(line, metric) else { continue };
                log.extend(log_line(&histogram, since, length, &format!("{label}/{metric}")));
                any = true;
            }
            since += length;
        }
    }
    let text = String::from_utf8(log).expect("an interval log is UTF-8");
    if any { vec![ExportFile::new("latency.hlog", text)] } else { Vec::new() }
}

/// Returns a file with the percentiles of response times for each point and repetition.
pub(super) fn hgrm(run: &StoredRun) -> Vec<ExportFile> {
    let labels = Labels::of([run]);
    let (mut documents, mut taken) = (Vec::new(), BTreeSet::new());
    for (point, lines) in &run.points {
        let name = free_name(&mut taken, &file_name(&labels.name(run, point)));
        for (number, line) in lines.iter().enumerate() {
            let name = format!("{name}-{number}.hgrm");
            documents.extend(stored(line, "response").map(|histogram| ExportFile::new(name, distribution(&histogram))));
        }
    }
    documents
}

/// Returns `name`, or `name` with a number if it is taken: different labels may have the same file name.
fn free_name(taken: &mut BTreeSet<String>, name: &str) -> String {
    let others = (2..).map(|number| format!("{name}_{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(others);
    names.find(|name| taken.insert(name.clone())).expect("the numbered names are unbounded")
}

/// Returns a histogram of a result line, unless it has no samples.
fn stored(line: &Json, metric: &str) -> Option<Histogram<u64>> {
    let samples = line.pointer(&format!("/{metric}_ns/count")).and_then(Json::as_u64);
    decode_histogram(line.get("histograms")?.get(metric)?.as_str()?).filter(|_| samples != Some(0))
}

/// Stored nanoseconds in a plotted microsecond.
const UNIT_NS: f64 = 1000.0;
/// Steps for each half of the remaining distance to 100 %, as in other implementations of `HdrHistogram`.
const TICKS: u32 = 5;

/// Formats percentiles like Java's `outputPercentileDistribution`.
fn distribution(histogram: &Histogram<u64>) -> String {
    let mut text = format!("{:>12} {:>14} {:>10} {:>14}\n\n", "Value", "Percentile", "TotalCount", "1/(1-Percentile)");
    let mut counted = 0;
    for step in histogram.iter_quantiles(TICKS) {
        counted += step.count_since_last_iteration();
        let (value, quantile) = (step.value_iterated_to() as f64 / UNIT_NS, step.quantile_iterated_to());
        let _ = if quantile < 1.0 {
            writeln!(text, "{value:12.3} {quantile:2.12} {counted:10} {:14.2}", 1.0 / (1.0 - quantile))
        } else {
            writeln!(text, "{value:12.3} {quantile:2.12} {counted:10}")
        };
    }
    let [mean, deviation, max] =
        [histogram.mean(), histogram.stdev(), histogram.max() as f64].map(|value| value / UNIT_NS);
    // The smallest power of two with room for twice the precision.
    let sub_buckets = (2 * 10_u64.pow(histogram.sigfig().into())).next_power_of_two();
    let _ = writeln!(text, "#[Mean    = {mean:12.3}, StdDeviation   = {deviation:12.3}]");
    let _ = writeln!(text, "#[Max     = {max:12.3}, Total count    = {:12}]", histogram.len());
    let _ = writeln!(text, "#[Buckets = {:12}, SubBuckets     = {sub_buckets:12}]", histogram.buckets());
    text
}

/// Turns a label into a part of a file's name.
fn file_name(label: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || matches!(c, '=' | '.' | '-' | '_') { c } else { '_' };
    label.chars().map(plain).take(120).collect()
}
