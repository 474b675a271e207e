//! Warnings of transactions: those that every answer names, and those about their timeouts.

use quorumbench_protocols::commit::Scheme;

use super::timing::Transfer;
use crate::diagnosis::doubts::{WarningKind, WarningSeverity, loss_or_violation, warning};
use crate::results::{PointRecord, PointWarning};
use crate::spec::{Point, Transactions, duration_text};
use crate::text::{thousands, time_text};

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("short_vote_timeout", "votes take longer than their timeout, so attempts abort", "raise transactions.vote_timeout").told(""),
    warning("short_recheck", "many transactions take so long that other clients treat them as abandoned",
        "raise transactions.recheck").marks(WarningSeverity::Doubtful, "running transactions count as abandoned").told(""),
    loss_or_violation(&["lost-notices"], None, "lost notifications"),
    loss_or_violation(&["manual"], None, "needed manual repair"),
];

pub(super) fn warnings(point: &Point, result: &PointRecord) -> Vec<PointWarning> {
    let Some(transactions) = &result.transactions else { return Vec::new() };
    let Transactions { recheck, vote_timeout, rules, .. } = point.transactions;
    let slowest = Transfer::of(point).slowest();
    let is_common =
        |count: u64| result.faults.is_empty() && count as f64 > MAX_LATE_SHARE * transactions.counts.users as f64;
    let mut warnings = Vec::new();
    if slowest.voted >= vote_timeout {
        warnings.push(PointWarning::new(
            "short_vote_timeout",
            format!(
                "transactions.vote_timeout is {}, but votes take {}, so that attempts abort; raise it",
                duration_text(vote_timeout),
                time_text(slowest.voted.as_nanos() as f64)
            ),
        ));
    } else if is_common(transactions.counts.timeouts) {
        warnings.push(PointWarning::new(
            "short_vote_timeout",
            format!(
                "without any fault, {} attempts still lacked a vote after transactions.vote_timeout, \
             {}; raise it",
                thousands(transactions.counts.timeouts as f64),
                duration_text(vote_timeout)
            ),
        ));
    }
    let is_slow = result.faults.is_empty() && u128::from(transactions.settled_ns.p50) > recheck.as_nanos()
        || is_common(transactions.in_doubt);
    if rules.scheme != Scheme::None && (is_slow || slowest.settled > recheck) {
        warnings.push(PointWarning::new(
            "short_recheck",
            format!(
                "transactions.recheck is {}, which is shorter than many transactions, so other clients \
             would treat them as abandoned; raise it",
                duration_text(recheck)
            ),
        ));
    }
    warnings
}

/// The share of transactions that may outlast a timeout without a fault, and without a warning.
const MAX_LATE_SHARE: f64 = 0.1;
