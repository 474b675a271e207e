//! Reads any percentile of some times from a stored line.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use parking_lot::Mutex;
use serde_json::Value as Json;

use crate::text::histograms::decode_histogram;

/// Returns the percentile at a place such as `/response_ns/p95`: the stored one, or else that of the histogram.
pub fn percentile_at(line: &Json, place: &str) -> Option<u64> {
    if let Some(stored) = line.pointer(place) {
        return stored.as_u64();
    }
    let (times, percent) = split_place(place)?;
    if times == WORST {
        let key = &place[WORST.len()..];
        let regions = line["regions"]["each"].as_object()?.keys();
        return regions.filter_map(|name| percentile_at(line, &format!("/regions/each/{name}/response_ns{key}"))).max();
    }
    // A histogram of commands that were all given up only tells how long the run was. Such times have no p99.
    line.pointer(times)?["p99"].as_u64()?;
    // The only kind of operation has no histogram of its own.
    let is_only_kind = times.starts_with("/operations/") && line["operations"]["mixed"] == false;
    let histogram = histogram_of(if is_only_kind { "/response_ns" } else { times })?;
    value_at(line.pointer(&histogram)?.as_str()?, quantile(percent))
}

pub(super) const PHASE_PLACE: &str = "/phases/";

/// Returns the place of a phase, and a place within it. Any other place is within the whole line.
pub(super) fn split_phase(place: &str) -> (&str, &str) {
    place.split_at(
        place.strip_prefix(PHASE_PLACE).and_then(|rest| rest.find('/')).map_or(0, |end| PHASE_PLACE.len() + end),
    )
}

/// Splits a place such as `/response_ns/p99_9` into that of the times and the percent.
pub(super) fn split_place(place: &str) -> Option<(&str, f64)> {
    let (times, key) = place.rsplit_once('/')?;
    Some((times, percent(&key.strip_prefix('p')?.replace('_', "."))?))
}

/// Moves the decimal point, since a division would not give the quantile of a stored percentile to the last bit.
pub(super) fn quantile(percent: f64) -> f64 {
    format!("{percent}e-2").parse().unwrap_or(f64::NAN)
}

pub(super) fn percent(digits: &str) -> Option<f64> {
    if digits.chars().all(|c| c.is_ascii_digit() || c == '.') { digits.parse().ok() } else { None }
}

/// Returns the place of the histogram of some times.
pub(super) fn histogram_of(times: &str) -> Option<String> {
    match times {
        "/response_ns" => Some("/histograms/response".into()),
        "/send_lag_ns" => Some("/histograms/send_lag".into()),
        "/storage/write_ns" => Some("/storage/write_histogram".into()),
        _ => Some(format!("{}/histogram", times.strip_suffix("/response_ns")?)),
    }
}

/// Returns a quantile of an encoded histogram. Results are cached, because an answer asks for each value many times.
fn value_at(encoded: &str, quantile: f64) -> Option<u64> {
    static CACHE: Mutex<BTreeMap<u64, Option<u64>>> = Mutex::new(BTreeMap::new());
    let key = BuildHasherDefault::<DefaultHasher>::new().hash_one((encoded, quantile.to_bits()));
    *CACHE.lock().entry(key).or_insert_with(|| Some(decode_histogram(encoded)?.value_at_quantile(quantile)))
}

/// The place of the highest percentiles of any region.
pub(super) const WORST: &str = "/regions/worst";
