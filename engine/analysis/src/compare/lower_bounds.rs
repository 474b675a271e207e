//! Values that are only lower bounds, such as a downtime that lasted until the run ended.

use quorumbench_config::spec::metrics::Metric;
use quorumbench_harness::diagnosis::doubts::is_cut_short;
use quorumbench_harness::results::StoredRun;
use serde_json::Value as Json;

use crate::estimate::Estimate;

/// Returns true if the value of some repetitions could be larger, because the run or the clients gave up waiting.
pub(crate) fn is_lower_bound<'a>(run: &StoredRun, metric: Metric, lines: impl IntoIterator<Item = &'a Json>) -> bool {
    // The failed commands of a measured program did not time out, and are judged by their share.
    if run.manifest.get("program").is_some() {
        return false;
    }
    let mut least = Vec::new();
    let mut most = Vec::new();
    for line in lines {
        let Some(value) = metric.rank_value(line) else { continue };
        least.push(value);
        most.push(if is_cut_short(line, metric) { f64::INFINITY } else { value });
    }
    let combined = |values| Estimate::of(metric, values).map(|estimate| estimate.value);
    least != most && combined(least) < combined(most)
}

/// Formats a value, with "at least" if it is a lower bound.
pub(crate) fn text(metric: Metric, value: f64, is_lower_bound: bool) -> String {
    if is_lower_bound { format!("at least {}", metric.text(value)) } else { metric.text(value) }
}
