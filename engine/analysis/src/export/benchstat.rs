//! Go's benchmark format for benchstat (golang.org/design/14313-benchmark-format, with unit lines).

use std::fmt::Write as _;

use quorumbench_config::spec::metrics::ResultKind;
use quorumbench_harness::results::StoredRun;

use super::document::{ExportFile, Labels, percent_encoded};
use quorumbench_config::spec::metrics::{Metric, Unit};

/// Returns a line for each point and repetition, after the properties of the host by which benchstat groups.
pub(super) fn benchstat(run: &StoredRun, metrics: &[Metric]) -> Vec<ExportFile> {
    let host = |name: &str| run.fingerprint.get(name).map_or("unknown", String::as_str);
    let mut text = format!("pkg: quorumbench/{}\ncpu: {}\n", word(run.name()), host("cpu"));
    let metrics = || metrics.iter().copied();
    for metric in metrics() {
        let better = if metric.more_is_better { "higher" } else { "lower" };
        let _ = writeln!(text, "Unit {} better={better}", unit(metric));
    }
    let labels = Labels::of([run]);
    let mut any = false;
    for (point, lines) in &run.points {
        for line in lines {
            let values: Vec<String> =
                metrics().filter_map(|metric| Some(format!("{} {}", metric.of(line)?, unit(metric)))).collect();
            let count = ["/commands", "/epidemic/trials", "/convergence/trials", "/detection/trials"];
            let count = count.iter().find_map(|pointer| line.pointer(pointer)?.as_u64()).unwrap_or(1).max(1);
            if !values.is_empty() {
                // benchstat takes a dash and digits at the end for the number of cores, so they must be there.
                let (name, cores) = (labels.joined(run, point, word), host("cores"));
                let _ = writeln!(
                    text,
                    "Benchmark{}/{name}-{cores} {count} {}",
                    ResultKind::of(line).benchmark,
                    values.join(" ")
                );
                any = true;
            }
        }
    }
    if any { vec![ExportFile::new("bench.txt", text)] } else { Vec::new() }
}

fn unit(metric: Metric) -> String {
    match metric.unit {
        Unit::PerSecond => "commands/s".into(),
        Unit::Nanoseconds => format!("{}-ns/op", metric.name),
        Unit::Number => metric.name.into(),
    }
}

/// Encodes a text as one part of a benchmark's name, which must not contain spaces or slashes.
fn word(text: &str) -> String {
    percent_encoded(text, |c| c == '/' || c.is_whitespace() || c.is_control())
}
