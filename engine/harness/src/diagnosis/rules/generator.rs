//! A load generator that could not offer its load.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::metrics::{Metric, percentile_at};
use quorumbench_config::text::time_text;
use serde_json::Value as Json;

use super::overload::stops_client;
use crate::cluster::Measured;
use crate::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, warning};
use crate::diagnosis::warnings;

pub(crate) const GENERATOR_LIMITED: WarningKind = warning(
    warnings::GENERATOR_LIMITED,
    "in an open loop, most of a percentile is send lag, and only such percentiles are marked; in a closed loop, a \
     client thread was over 90 % busy, or waited for a core over 10 % of the time although each node had one",
    "add cores or hosts for the clients, and leave out any limit that the config sets on them",
)
.marks(WarningSeverity::Disturbing, "limited by the generator")
.unless_shared()
.reaches(is_late)
.of_overload()
.noise()
.of_generator()
.raised_by(generator_limited);

/// Warns if metrics show the load generator rather than the cluster: in an open loop when most of a response time is
/// the generator's own delay, in a closed loop when a client thread has no time to spare. One thread both sends and
/// receives, so late sends also mean late receipts.
fn generator_limited(Repetition { point, measured, .. }: &Repetition<'_>) -> Option<String> {
    if stops_client(point, measured) {
        None
    } else if point.load.arrival.is_open() {
        sent_late(point, measured)
    } else if measured.quota.is_some() {
        // A throttled client waits like all other nodes.
        None
    } else {
        busy_client(point, measured)
    }
}

fn sent_late(point: &Point, measured: &Measured) -> Option<String> {
    // Lingering batches are late on purpose.
    let linger = if point.batches_at_leader() { 0 } else { point.batch.linger.as_nanos() as u64 };
    let late = |&(name, quantile): &(&str, f64)| {
        let response = measured.recording.response.value_at_quantile(quantile);
        let lag = measured.recording.send_lag.value_at_quantile(quantile).saturating_sub(linger);
        let [of, lag_text] = [response, lag].map(|ns| time_text(ns as f64));
        is_mostly_lag(response, lag).then(|| format!("{lag_text} of a {name} of {of}"))
    };
    let late: Vec<String> = [("p50", 0.5), ("p90", 0.9), ("p99", 0.99)].iter().filter_map(late).collect();
    (!late.is_empty()).then(|| format!("commands were sent late by {}", late.join(", ")))
}

/// Returns true if the load generator's own delay makes up most of a response time at the same percentile.
pub(crate) fn is_mostly_lag(response_ns: u64, lag_ns: u64) -> bool {
    lag_ns > response_ns / 2
}

fn busy_client(point: &Point, measured: &Measured) -> Option<String> {
    let busy = measured.clients.busiest_cpu_ns as f64 / measured.window_ns as f64;
    if busy > 0.9 {
        return Some(format!("a client thread was {:.0} % busy", busy * 100.0));
    }
    // Nodes that outnumber the cores must wait for one. The bottleneck is then the machine, and not the load generator.
    if point.nodes() > measured.cores && point.started_replicas() > 0 {
        return None;
    }
    let share = measured.client_core_wait().filter(|&share| share > MAX_CORE_WAIT)?;
    Some(format!("a client thread waited for a core {:.0} % of the time, and read responses late", share * 100.0))
}

/// Largest share of the window that a client thread may wait for a core; about the same share of answers is received late.
const MAX_CORE_WAIT: f64 = 0.1;

/// Returns whether the generator's delay reaches a metric.
pub(crate) fn is_late(line: &Json, metric: Metric) -> bool {
    let is_lag = |key: &str| {
        let lag_ns = percentile_at(line, &format!("/send_lag_ns/{key}"));
        is_mostly_lag(metric.of(line).unwrap_or(0.0) as u64, lag_ns.unwrap_or(0))
    };
    let overall = metric.operation().map_or(metric, |(_, overall)| Metric::known(overall));
    line["axes"]["arrival"] == "closed" || overall.percentile().is_some_and(is_lag)
}
