//! The results that only a running cluster has: each member's service, each election, and each lost write.
//!
//! A drill that is interrupted or fails stores a partial result, unless it ends before its warm-up does. `--resume`
//! keeps that result, and `report --json` has `"partial": true`. In a run with several points, an interrupted point
//! without any fault is dropped, so that `--resume` measures it in full. An answer that cannot be printed, as after the
//! loss of the terminal, gives exit code 1.

use std::collections::BTreeMap;

use quorumbench_config::sorting::InsertAll;
use quorumbench_harness::cluster::{FaultReport, RecordedOperation, SystemReport};
use quorumbench_harness::results::Percentiles;
use quorumbench_protocols::Nanos;
use schemars::JsonSchema;
use serde::Serialize;

/// The requests that one endpoint got in the window. Each retry is a request.
#[derive(Serialize, JsonSchema)]
pub(crate) struct MemberLine {
    /// Times from sending a request until its response or its failure.
    response_ns: Percentiles,
    /// Requests that failed, or lost their connection.
    errors: u64,
    /// The longest time in which commands for this member waited and none succeeded; 0 below 100 ms.
    downtime_ns: u64,
    /// True if that time lasted until the end of the window, and so is a lower bound.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    downtime_lasted: bool,
    /// The total time in which it did not respond to requests for its status.
    unreachable_ns: u64,
}

/// An election after the start of the window.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ElectionLine<'a> {
    /// The time at which the run learned of it, from the start of the window.
    at_ns: i64,
    term: u64,
    /// The new leader's endpoint; null if it has none of its own.
    leader: Option<&'a str>,
}

/// An acknowledged write that was missing at the end.
#[derive(Serialize, JsonSchema)]
pub(crate) struct LostWrite {
    key: u64,
    /// The time of its acknowledgement, from the start of the window; negative for an earlier write.
    pub(crate) at_ns: i64,
    /// The revision or version that the acknowledgement had.
    version: Option<u64>,
}

pub(crate) fn members(report: &SystemReport) -> BTreeMap<&str, MemberLine> {
    let Some(window) = report.window else { return BTreeMap::new() };
    let lines = report.by_member.requests.iter().enumerate().map(|(endpoint, requests)| {
        let waits = report.by_member.waits.iter().filter(|wait| wait.endpoint == endpoint);
        let longest = waits.filter(|wait| wait.length_within(window) >= MIN_DOWNTIME_NS);
        let longest = longest.max_by_key(|wait| wait.length_within(window));
        let absences = report.absences.iter().filter(|absence| absence.endpoint == endpoint);
        MemberLine {
            response_ns: Percentiles::from(&requests.latencies),
            errors: requests.errors,
            downtime_ns: longest.map_or(0, |wait| wait.length_within(window)),
            downtime_lasted: longest.is_some_and(|wait| wait.during.end >= window.until),
            unreachable_ns: absences
                .map(|absence| window.overlap_ns(absence.from, absence.until.unwrap_or(Nanos::NEVER)))
                .sum(),
        }
    });
    report.endpoints.iter().map(String::as_str).zip(lines).insert_all()
}

pub(crate) fn elections(report: &SystemReport) -> Vec<ElectionLine<'_>> {
    let lines = report.elections.iter().skip(1).map(|election| ElectionLine {
        at_ns: since_start(report, election.at.0),
        term: election.term,
        leader: election.leader.map(|leader| report.endpoints[leader].as_str()),
    });
    lines.filter(|line| line.at_ns >= 0).collect()
}

pub(crate) fn lost_writes(report: &SystemReport, writes: &[RecordedOperation]) -> Vec<LostWrite> {
    let lost = writes.iter().map(|write| LostWrite {
        key: write.key,
        at_ns: since_start(report, write.answered_ns.unwrap_or(write.sent_ns)),
        version: write.version,
    });
    lost.collect()
}

/// Counts each lost write for the first fault whose downtime ended after it, or else for the last fault. A mere stall gets it
/// only if no other fault follows. One that a deposed leader may have acknowledged counts for the fault that deposed it.
pub(crate) fn lost_by_fault(report: &SystemReport, lost: &[LostWrite], faults: &[FaultReport]) -> Vec<Option<u64>> {
    let contests = report.elections.iter().filter(|election| election.contested_until > election.at);
    let contests: Vec<_> = contests
        .map(|it| since_start(report, it.at.0)..since_start(report, it.contested_until.0 + MAX_POLL_PAUSE_NS))
        .collect();
    let start_ns = |fault: &FaultReport| fault.at_ns.unwrap_or(0);
    let mut counts = vec![0; faults.len()];
    for write in lost {
        let ends_later = |fault: &FaultReport| start_ns(fault) + fault.gap_ns.unwrap_or(0).cast_signed() > write.at_ns;
        let cause = || faults.iter().position(|fault| ends_later(fault) && !fault.is_stall);
        let index = match contests.iter().find(|contest| contest.contains(&write.at_ns)) {
            Some(contest) => faults.iter().rposition(|fault| start_ns(fault) <= contest.start),
            None => cause().or_else(|| faults.iter().position(ends_later)),
        };
        if let Some(index) = index.or(faults.len().checked_sub(1)) {
            counts[index] += 1;
        }
    }
    counts.into_iter().map(Some).collect()
}

fn since_start(report: &SystemReport, at_ns: u64) -> i64 {
    at_ns.cast_signed() - report.window.map_or(0, |window| window.from.0.cast_signed())
}

/// The longest time between two reports of a member's status.
const MAX_POLL_PAUSE_NS: u64 = 500_000_000;
/// The shortest wait that a member's row shows. Busy machines cause shorter ones.
const MIN_DOWNTIME_NS: u64 = 100_000_000;

#[cfg(test)]
mod tests {
    use quorumbench_config::spec::FaultKind;
    use quorumbench_harness::cluster::reports::system::Election;
    use quorumbench_node::measure::Window;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_write_to_a_deposed_leader_counts_for_its_election_and_any_other_for_the_next_fault() {
        let election = |at, until| Election {
            at: Nanos(at * SECOND),
            term: at,
            leader: None,
            contested_until: Nanos(until * SECOND),
        };
        let report = SystemReport {
            window: Some(Window { from: Nanos::ZERO, until: Nanos(60 * SECOND) }),
            elections: vec![election(0, 0), election(5, 15), election(30, 30)],
            ..SystemReport::default()
        };
        let faults = [5, 30].map(|at| FaultReport {
            at_ns: Some((at * SECOND).cast_signed()),
            ..FaultReport::none(FaultKind::Kill, None)
        });
        let lost = [4, 6, 14, 29].map(|at| LostWrite { key: at, at_ns: (at * SECOND).cast_signed(), version: None });
        assert_eq!(lost_by_fault(&report, &lost, &faults), [Some(3), Some(1)]);
    }

    #[test]
    fn a_stall_gets_a_lost_write_only_if_no_other_fault_follows() {
        let faults = [(10, true), (20, false), (30, true), (40, true)].map(|(at_ns, is_stall)| FaultReport {
            at_ns: Some(at_ns),
            is_stall,
            ..FaultReport::none(FaultKind::Kill, None)
        });
        let lost = [9, 19, 29].map(|at_ns| LostWrite { key: 0, at_ns, version: None });
        assert_eq!(lost_by_fault(&SystemReport::default(), &lost, &faults), [0, 2, 1, 0].map(Some));
    }
}
