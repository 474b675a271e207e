//! Warnings of epidemics, which every answer names.

use quorumbench_config::spec::Point;
use quorumbench_config::spec::metrics::Metric;
use quorumbench_config::text::{bytes_text, share_text};
use quorumbench_harness::diagnosis::doubts::{
    Found, Source, WarningKind, WarningSeverity, found, loss_or_violation, warning,
};
use quorumbench_harness::diagnosis::rules::trials::{missed_cycles, of_trials};
use quorumbench_harness::results::{PointWarning, Real};
use serde_json::Value as Json;

use super::keys::{INTERVAL, UPDATE_RATE};
use super::results::Timed;
use super::settings::Gossip;

pub(super) const SPLIT_VIEW: WarningKind = warning(
    "split_view",
    "the overlay was not connected, so some nodes could not be reached",
    "raise gossip.view_size",
)
.told("");

const LOCAL_HOPS: WarningKind = warning(
    "local_hops",
    "over a tenth of the messages of eager push stayed within a worker, where they take no time",
    "raise cluster.workers, or set network.emulation and a delay",
)
.told_last();

const NIC_TOO_SLOW: WarningKind = warning(
    "nic_too_slow",
    "gossip.updates_per_second needs more bandwidth than a NIC has; the times are those of a single update",
    "measure that rate with load.stream",
)
.marks(WarningSeverity::Failing, "beyond the NIC")
.told("");

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    loss_or_violation(REACH, None, "missed nodes"),
    SPLIT_VIEW,
    found("stream-residue", Source::Line(missed_by_stream))
        .marks(WarningSeverity::Failing, "missed nodes").unless_shared().measured_by(&["stream-residue"]).reaches(hides_missed_nodes),
    LOCAL_HOPS,
    NIC_TOO_SLOW,
];

/// The share of messages on the transport below which those in memory decide the time of eager push.
const MIN_TRAVELLED: f64 = 0.9;

/// The metrics that say how many nodes an update must reach.
#[rustfmt::skip]
const REACH: &[&str] = &[
    "residue", "residue-max", "coverage", "reached-all", "others-residue", "newcomers-told", "time-to-half", "time-to-95", "time-to-99",
    "time-to-all",
];

/// Returns the warnings about a point on a real transport.
pub(super) fn warnings(point: &Point, real: Option<&Real>) -> Vec<PointWarning> {
    let Some(real) = real else { return Vec::new() };
    let is_eager = Gossip::of(point).style.is_eager();
    let mut warnings = of_trials(real);
    // The workers of eager push and of a stream are late by their own load, which is what their times measure.
    if !is_eager && !point.is_stream() {
        warnings.extend(missed_cycles(real, &INTERVAL));
    }
    if is_eager && real.link.is_none() && real.travelled < MIN_TRAVELLED {
        warnings.push(LOCAL_HOPS.warn(
            "messages within a worker overtake those on the transport, so times are too short; raise cluster.workers, \
             or set network.emulation and a delay",
        ));
    }
    warnings
}

/// Warns if a rate of updates that the config states is more than the NICs could carry.
pub(super) fn nic_too_slow(point: &Point, timed: &Timed) -> Option<PointWarning> {
    let (needed, nic) = (timed.node_bytes_per_s?.mean, point.nic()? as f64);
    (needed > nic && point.coordinate(&UPDATE_RATE) != UPDATE_RATE.default_value().as_ref()).then(|| {
        let [needed, nic] = [needed, nic].map(bytes_text);
        NIC_TOO_SLOW.warn(format!(
            "{UPDATE_RATE} needs {needed}/s of a NIC that has {nic}/s; the times are those of a single update, \
             so measure that rate with load.stream"
        ))
    })
}

fn missed_by_stream(line: &Json) -> Option<Found> {
    let residue = line["stream"]["residue"].as_f64().filter(|&residue| residue > 0.0)?;
    Some(Found { size: Some(residue), text: format!("updates missed {} of the nodes", share_text(residue)) })
}

/// Returns true for a percentile that would be infinite if it counted the nodes that an update never reached.
fn hides_missed_nodes(line: &Json, metric: Metric) -> bool {
    metric.quantile().is_some_and(|quantile| line["stream"]["residue"].as_f64() > Some(1.0 - quantile))
}
