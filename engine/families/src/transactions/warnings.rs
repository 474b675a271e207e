//! Warnings of transactions: those that every answer names, and those about their timeouts.

use quorumbench_config::spec::duration_text;
use quorumbench_config::text::{thousands, time_text};
use quorumbench_harness::diagnosis::doubts::{Repetition, WarningKind, WarningSeverity, loss_or_violation, warning};
use quorumbench_harness::results::PointRecord;
use quorumbench_protocols::commit::Scheme;

use super::results::TransactionResult;
use super::settings::Transactions;
use super::timing::Transfer;

#[rustfmt::skip]
pub(super) const WARNING_KINDS: &[WarningKind] = &[
    warning("short_vote_timeout", "votes take longer than their timeout, so attempts abort", "raise transactions.vote_timeout")
        .told("").raised_by(short_vote_timeout),
    warning("short_recheck", "many transactions take so long that other clients treat them as abandoned",
        "raise transactions.recheck").marks(WarningSeverity::Doubtful, "running transactions count as abandoned").told("")
        .raised_by(short_recheck),
    loss_or_violation(&["lost-notices"], None, "lost notifications"),
    loss_or_violation(&["manual"], None, "needed manual repair"),
];

fn short_vote_timeout(Repetition { point, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    let transactions = &TransactionResult::of(point, measured)?;
    let Transactions { vote_timeout, .. } = Transactions::of(point);
    let timeout = duration_text(vote_timeout);
    let voted = Transfer::of(point).slowest().voted;
    if voted >= vote_timeout {
        let voted = time_text(voted.as_nanos() as f64);
        return Some(format!(
            "transactions.vote_timeout is {timeout}, but votes take {voted}, so that attempts abort; raise it"
        ));
    }
    is_common(record, transactions, transactions.counts.timeouts).then(|| {
        let attempts = thousands(transactions.counts.timeouts as f64);
        format!(
            "without any fault, {attempts} attempts still lacked a vote after transactions.vote_timeout, {timeout}; raise it"
        )
    })
}

fn short_recheck(Repetition { point, measured, record, .. }: &Repetition<'_>) -> Option<String> {
    let transactions = &TransactionResult::of(point, measured)?;
    let Transactions { recheck, rules, .. } = Transactions::of(point);
    let is_slow = record.faults.is_empty() && u128::from(transactions.settled_ns.p50) > recheck.as_nanos()
        || is_common(record, transactions, transactions.in_doubt);
    (rules.scheme != Scheme::None && (is_slow || Transfer::of(point).slowest().settled > recheck)).then(|| {
        format!(
            "transactions.recheck is {}, which is shorter than many transactions, so other clients would treat them as \
             abandoned; raise it",
            duration_text(recheck)
        )
    })
}

/// Returns whether so many transactions outlasted a timeout that neither chance nor a fault explains it.
fn is_common(record: &PointRecord, transactions: &TransactionResult, late: u64) -> bool {
    record.faults.is_empty() && late as f64 > MAX_LATE_SHARE * transactions.counts.users as f64
}

/// The share of transactions that may outlast a timeout without a fault, and without a warning.
const MAX_LATE_SHARE: f64 = 0.1;
