//! Raises the warnings of a repetition, by walking their table.

use super::repetition::Repetition;
use super::table::{named, warning_kinds};
use crate::diagnosis::rules::overload::is_sustained;
use crate::diagnosis::warnings::{GENERATOR_LIMITED, OVERLOADED, UNANSWERED, is_short, warnings};
use crate::results::{PointRecord, PointWarning};
use crate::sorting::SharedSort;

impl Repetition<'_> {
    /// Returns the record with all its warnings: the released ones, those of each row's rule, and those that checks have `found`.
    pub fn with_warnings(mut self, found: Vec<PointWarning>) -> PointRecord {
        debug_assert!(found.iter().all(|warning| named(warning.code()).is_some()), "{found:?}");
        self.add_released();
        let mut raised: Vec<_> = found.into_iter().map(|warning| ((place_of(FOUND), 0), warning)).collect();
        for kind in warning_kinds() {
            // A check knows better than a rule why it has verified nothing.
            let is_found = raised.iter().any(|(_, warning)| warning.code() == kind.code);
            if !is_found && let Some(text) = kind.rule.and_then(|rule| rule(&self)) {
                raised.push((self.place(kind.code), kind.warn(text)));
            }
        }
        raised.shared_sort_by_key(|(place, _)| *place);
        self.record.warnings.extend(raised.into_iter().map(|(_, warning)| warning));
        self.record
    }

    /// Adds the released warnings, without those that more than their `Outcome` disproves.
    fn add_released(&mut self) {
        let Self { point, measured, record, disk, .. } = self;
        let released = warnings(point, &measured.outcome, *disk, record.core_round_trip_ns);
        record.warnings = released.iter().map(|warning| warning.with_group(&measured.outcome)).collect();
        // A throttled client waits like all other nodes.
        if measured.quota.is_some() && !point.load.arrival.is_open() {
            record.warnings.retain(|warning| warning.code() != GENERATOR_LIMITED);
        }
        // Commands that a system has failed have a warning of their own, and build no queue.
        let has_server_error = measured.server_error().is_some();
        if has_server_error {
            record.warnings.retain(|warning| warning.code() != UNANSWERED);
        }
        let ended = (measured.outcome.recording.tally.completed + record.errors) as f64;
        if is_sustained(point, record) == Some(true) || has_server_error && !is_short(ended, record.commands as f64) {
            record.warnings.retain(|warning| warning.code() != OVERLOADED);
        }
    }

    /// Returns the place of a warning in a stored line. Stalls have the order of the line's `stalls`.
    fn place(&self, code: &str) -> (usize, usize) {
        match self.measured.stalls.iter().position(|stall| stall.cause.code() == code) {
            Some(index) => (place_of(STALLS), index),
            None => (place_of(code), 0),
        }
    }
}

fn place_of(code: &str) -> usize {
    STORED_ORDER.iter().position(|&other| other == code).unwrap_or(STORED_ORDER.len())
}

/// The order in which lines store these warnings, after the released ones. It keeps a simulated line the same in every release.
/// A new warning needs no entry: it follows all of these.
#[rustfmt::skip]
const STORED_ORDER: &[&str] = &[
    "limit_reached", "cpu_quota", OVERLOADED, "rerouted", "nothing_relayed", "partly_relayed", "forwarded", "endpoint_lost",
    "new_leader", "proxied", "role_unknown", "login_expired", "unknown_writes", "keys_left", "throttled", "cached_reads", FOUND,
    "unreplicated", "local_reads", "serial_server", "no_keep_alive", "server_errors", "leaders_concentrated", "early_overload",
    "malformed_frames", "unchecked", "timeout_too_short", "hot_key", "replica_behind", "replica_lagged", "slow_start",
    "unsettled_connection", "late_heartbeats", "short_vote_timeout", "short_recheck", "window_limited", "livelock",
    "more_proposers", "resend_limited", "idle_cpu", "partly_preloaded", "capped_setting", "shared_hosts", "local_client",
    "client_beside_replica", "small_datagrams", "loose_clocks", STALLS, "snapshot_storm", "partial", "violated",
];
/// The entries for all warnings of checks, and for all about stalls.
const FOUND: &str = "(found)";
const STALLS: &str = "(stalls)";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::diagnosis::tests::simulate;

    #[test]
    fn each_code_in_the_stored_order_has_a_rule() {
        for code in STORED_ORDER.iter().filter(|code| ![FOUND, STALLS].contains(code)) {
            assert!(named(code).is_some_and(|kind| kind.rule.is_some()), "{code}");
        }
    }

    #[test]
    fn released_warnings_come_first_and_the_others_not_by_their_gravity() {
        let config = "cluster.machine = 'kv'\nrun.until_answered = 5000
            load = { rate = 200, reads = 1, payload = '960B', keys = 'uniform:100', preload_limit = '75KB' }";
        let record = simulate(config, &[]);
        let codes: Vec<_> = record.warnings.iter().map(PointWarning::code).collect();
        assert_eq!(codes, ["too_few_samples", "limit_reached", "partly_preloaded"]);
    }
}
