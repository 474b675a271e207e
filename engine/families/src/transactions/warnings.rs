//! Warnings of transactions: those that every answer names, and those about their timeouts.

use quorumbench_config::spec::{Point, duration_text};
use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, loss_or_violation, warning};
use quorumbench_harness::diagnosis::rules::elections::TIMEOUT_TOO_SHORT;
use quorumbench_harness::results::PointWarning;
use quorumbench_protocols::commit::Scheme;

use super::keys::{RECHECK, VOTE_TIMEOUT};
use super::results::TransactionResult;
use super::settings::Transactions;
use super::timing::Transfer;

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("short_recheck", "many transactions take so long that other clients treat them as abandoned",
        "leave out the time that the config sets for that, or lower the load").marks(WarningSeverity::Doubtful, "running transactions count as abandoned").told("")
        .raised_by(short_recheck),
    loss_or_violation(&["lost-notices"], None, "lost notifications"),
    loss_or_violation(&["manual"], None, "needed manual repair"),
];

/// Warns of attempts that abort because of the `transactions.vote_timeout` that the config sets.
pub(super) fn short_vote_timeout(
    point: &Point,
    measured: &Measured,
    transactions: &TransactionResult,
) -> Option<PointWarning> {
    if point.is_auto(&VOTE_TIMEOUT) {
        return None;
    }
    let Transactions { vote_timeout, .. } = Transactions::of(point);
    let timeout = duration_text(vote_timeout);
    let voted = Transfer::of(point).slowest().voted;
    if voted >= vote_timeout {
        let voted = time_text(voted.as_nanos() as f64);
        return Some(TIMEOUT_TOO_SHORT.warn(format!(
            "transactions.vote_timeout is {timeout}, but votes take {voted}, so that attempts abort; raise it"
        )));
    }
    is_common(measured, transactions, transactions.counts.timeouts).then(|| {
        let attempts = thousands(transactions.counts.timeouts as f64);
        TIMEOUT_TOO_SHORT.warn(format!(
            "without any fault, {attempts} attempts still lacked a vote after transactions.vote_timeout, {timeout}; raise it"
        ))
    })
}

fn short_recheck(Repetition { point, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    let transactions = &TransactionResult::of(point, measured)?;
    let Transactions { recheck, rules, .. } = Transactions::of(point);
    let is_slow = record.faults.is_empty() && u128::from(transactions.settled_ns.p50) > recheck.as_nanos()
        || is_common(measured, transactions, transactions.in_doubt);
    (rules.scheme != Scheme::None && (is_slow || Transfer::of(point).slowest().settled > recheck)).then(|| {
        format!(
            "transactions.recheck is {}, which is shorter than many transactions, so other clients would treat them as \
             abandoned; {}",
            duration_text(recheck),
            if point.is_auto(&RECHECK) { "lower the load" } else { "raise it" }
        )
    })
}

/// Returns whether so many transactions outlasted a timeout that neither chance nor a fault explains it.
fn is_common(measured: &Measured, transactions: &TransactionResult, late: u64) -> bool {
    measured.faults.is_empty() && late as f64 > MAX_LATE_SHARE * transactions.counts.users as f64
}

/// The share of transactions that may outlast a timeout without a fault, and without a warning.
const MAX_LATE_SHARE: f64 = 0.1;
