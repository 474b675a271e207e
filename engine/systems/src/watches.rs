//! The events of watchers, held against the writes: their delays, and the promises of etcd's API guarantees for watches.

use hdrhistogram::Histogram;
use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::Time;
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less};
use quorumbench_harness::cluster::{RecordedOperation, WatchEvent, WatcherReport};
use quorumbench_node::measure::histogram;
use rustc_hash::FxHashMap;

pub(crate) const TABLES: &[Table] = &[Table {
    section: "system",
    title: "From a write to each watcher",
    legend: &[],
    needs: Needs::Own(&HAS_WATCHERS),
    metrics: METRICS,
}];

const HAS_WATCHERS: Requirement = Requirement { text: "etcd.watchers", is_met: |point| point.watchers() > 0 };

#[rustfmt::skip]
const METRICS: &[Metric] = &[
    less("watch-p50", "/system/watch/delay_ns/p50", Time, "median time from sending a write until a watcher has it")
        .rank(0).compared(),
    less("watch-p99", "/system/watch/delay_ns/p99", Time, "p99 of the time from sending a write until a watcher has it")
        .rank(0).compared(),
    less("watch-max", "/system/watch/delay_ns/max", Time, "longest time from sending a write until a watcher has it")
        .rank(1),
];

/// The findings about the events of all watchers.
#[derive(Debug)]
pub(crate) struct WatchFindings {
    /// Times from the sending of writes until their events.
    pub(crate) delays: Histogram<u64>,
    /// Acknowledged writes that a watcher never got.
    pub(crate) missing: u64,
    /// The first event that came twice or too late, or else the first that is missing, in words.
    pub(crate) violation: Option<String>,
}

/// Examines the events of each watcher, whose watches cover one of so many `prefixes` each. Only writes that were sent at a time
/// that `is_measured` have a delay.
///
/// A delay counts from the client's first attempt to send the write, so it includes retries and downtime. If a watcher
/// cannot keep its watch open at the end, its last events are unchecked, which is no violation.
pub(crate) fn examine(
    history: &[RecordedOperation],
    watchers: &[WatcherReport],
    prefixes: u64,
    is_measured: impl Fn(u64) -> bool,
) -> WatchFindings {
    let mut found = WatchFindings { delays: histogram(), missing: 0, violation: None };
    for (watcher, WatcherReport { events, has_gap, failure }) in watchers.iter().enumerate() {
        let mut note = |key: u64, version: u64, what: &str| {
            found.violation.get_or_insert_with(|| {
                format!("the event of key {key} at revision {version} {what} watcher {watcher}")
            });
        };
        let (mut last, mut arrivals) = (vec![0; prefixes as usize], FxHashMap::default());
        for &WatchEvent { key, version, at_ns } in events {
            let last = &mut last[(key % prefixes) as usize];
            if arrivals.contains_key(&(key, version)) {
                note(key, version, "was repeated to");
            } else if version < *last {
                note(key, version, "came out of order to");
            }
            arrivals.entry((key, version)).or_insert(at_ns);
            *last = version.max(*last);
        }
        for write in history.iter().filter(|operation| operation.is_write) {
            let Some(version) = write.version else { continue };
            match arrivals.get(&(write.key, version)) {
                Some(at_ns) if is_measured(write.sent_ns) => {
                    found.delays.saturating_record(at_ns.saturating_sub(write.sent_ns) + write.waited_ns);
                }
                Some(_) => {}
                None if *has_gap => found.missing += 1,
                None => {
                    found.missing += 1;
                    let is_last = version > last[(write.key % prefixes) as usize];
                    if is_last && failure.is_some() {
                        continue;
                    }
                    note(
                        write.key,
                        version,
                        if is_last { "is missing, like all later ones, at" } else { "is missing at" },
                    );
                }
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Examines a watcher that gets these of four writes to two prefixes, each 10 ns after it was sent.
    fn found(versions: &[u64]) -> WatchFindings {
        found_after(versions, None)
    }

    fn found_after(versions: &[u64], failure: Option<String>) -> WatchFindings {
        let write = |version| RecordedOperation {
            key: version,
            is_write: true,
            sent_ns: version,
            version: Some(version),
            ..RecordedOperation::default()
        };
        let events = versions.iter().map(|&version| WatchEvent { key: version, version, at_ns: version + 10 });
        examine(
            &[1, 2, 3, 4].map(write),
            &[WatcherReport { events: events.collect(), has_gap: false, failure }],
            2,
            |sent_ns| sent_ns > 1,
        )
    }

    #[test]
    fn a_failed_watcher_excuses_only_the_events_after_its_last() {
        let cut_short = found_after(&[1, 2], Some("reset".into()));
        assert_eq!((cut_short.missing, cut_short.violation), (2, None));
        assert!(found_after(&[2, 3], Some("reset".into())).violation.is_some());
    }

    #[test]
    fn events_are_ordered_only_within_a_prefix() {
        let WatchFindings { delays, missing, violation } = found(&[2, 4, 1, 3]);
        assert_eq!((delays.len(), delays.max(), missing, violation), (3, 10, 0, None));
    }

    #[test]
    fn the_event_of_a_write_with_an_unknown_outcome_is_no_violation() {
        assert_eq!(found(&[1, 2, 3, 4, 5]).violation, None);
    }

    #[test]
    fn an_event_that_is_missing_repeated_or_out_of_order_is_named() {
        for (versions, what) in [
            (&[2, 3, 4][..], "1 is missing at"),
            (&[1, 2, 4], "3 is missing, like all later ones, at"),
            (&[1, 2, 3, 3, 4], "3 was repeated"),
            (&[3, 1, 2, 4], "1 came out"),
        ] {
            assert!(found(versions).violation.is_some_and(|violation| violation.contains(what)), "{versions:?}");
        }
    }
}
