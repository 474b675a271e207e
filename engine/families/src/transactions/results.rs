//! Results of transactions, and the figures that theory predicts.

use quorumbench_config::spec::Point;
use quorumbench_harness::cluster::Measured;
use quorumbench_harness::family::{Findings, LinePart};
use quorumbench_harness::results::{Percentiles, PointRecord};
use quorumbench_node::measure::transactions::TransactionCounts;
use schemars::{JsonSchema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::keys::READ_ONLY;
use super::settings::Transactions;
use super::timing::{Transfer, Trips};

pub(super) const PART: LinePart = LinePart {
    key: "transactions",
    of: |point, measured, _| {
        Ok(TransactionResult::of(point, measured).map(|result| {
            let warnings = Vec::from_iter(super::warnings::short_vote_timeout(point, measured, &result));
            Findings { value: json!(result), warnings, ..Findings::default() }
        }))
    },
    schema: SchemaGenerator::subschema_for::<TransactionResult>,
};

/// Figures of a point's transactions. A user is one transaction with its retries, and counts as one command of the
/// point.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionResult {
    /// From a user's intended start until the last change of a balance; without transactions that lost a notification.
    pub settled_ns: Percentiles,
    /// Time for which a branch locked or reserved its accounts, as its coordinator saw it.
    pub held_ns: Percentiles,
    /// Means over the users, retries included; null without users.
    pub per_user: Option<PerUser>,
    /// The counts behind these means, and others.
    pub counts: TransactionCounts,
    /// Transactions of the whole run that another client found undecided after `recheck`.
    pub in_doubt: u64,
    /// The longest time for which a transaction in doubt stayed unsettled; null without any.
    pub longest_doubt_ns: Option<u64>,
    /// Transactions of the whole run that were seen to commit at one participant and abort at another.
    pub split: u64,
    /// Transactions that were not settled when the run ended.
    pub unsettled: u64,
    /// Predicted figures; null with audits, rollbacks or branches that only read, or if only some transfers cross participants.
    pub theory: Option<TransactionTheory>,
}

/// Means over the users.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct PerUser {
    /// Share whose first attempt met a lock conflict.
    pub refused: f64,
    /// Attempts after the first.
    pub retries: f64,
    /// Log records that the user waited for.
    pub awaited_records: f64,
    /// All log records.
    pub records: f64,
    /// Commands and replies between coordinator and participants, however they were batched.
    pub messages: f64,
}

/// Predictions for a transfer that waits for no other. Times are given for virtual time with a leader and even links.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionTheory {
    /// Time until answered.
    pub answered_ns: Option<u64>,
    /// Time until settled.
    pub settled_ns: Option<u64>,
    /// Time for which accounts are held; null if none are.
    pub held_ns: Option<u64>,
    /// Log records that the user waits for.
    pub awaited_records: u32,
    /// All log records.
    pub records: u32,
    /// Commands and replies.
    pub messages: u32,
    /// Share of refused first attempts, `1 - exp(-n² λ H / K)`, with the rate and the hold time of this theory. Without
    /// that time, and in a closed loop, it takes the measured ones.
    /// Three-phase commit looks at each account twice, which doubles the exponent.
    pub refused: f64,
}

impl TransactionResult {
    /// Reads the figures from a stored line; `None` where clients sent single commands.
    pub fn in_record(record: &PointRecord) -> Option<Self> {
        record.parts.read(PART.key)
    }

    /// Returns the figures of a run of `point`; `None` where clients sent single commands.
    pub fn of(point: &Point, measured: &Measured) -> Option<Self> {
        let recording = measured.recording.transactions.as_deref()?;
        let counts = recording.counts;
        let mean = |count: u64| count as f64 / counts.users as f64;
        let held_ns = Percentiles::from(&recording.held);
        Some(Self {
            settled_ns: Percentiles::from(&recording.settled),
            held_ns,
            per_user: (counts.users > 0).then(|| PerUser {
                refused: mean(counts.refused),
                retries: mean(counts.retries),
                awaited_records: mean(counts.awaited_records),
                records: mean(counts.records),
                messages: mean(2 * (counts.records + counts.questions)),
            }),
            counts,
            in_doubt: recording.in_doubt.len() as u64,
            longest_doubt_ns: recording.in_doubt.values().copied().max(),
            split: recording.split.len() as u64,
            unsettled: recording.unsettled.len() as u64,
            theory: TransactionTheory::of(point, held_ns.mean * held_ns.count as f64 / measured.window_ns as f64),
        })
    }
}

impl TransactionTheory {
    /// Returns the predictions for a point. `measured_branches` held locks on average.
    ///
    /// The measured share of refusals can be higher for two reasons. Calls that wait for room in `batch.window` hold
    /// their other locks longer, and retries take locks too, especially if `retry` is short.
    fn of(point: &Point, measured_branches: f64) -> Option<Self> {
        let settings = Transactions::of(point);
        if settings.audits + settings.rollback + settings.cross.fract() > 0.0 || point.get::<u16>(&READ_ONLY) > 0 {
            return None;
        }
        let transfer = Transfer::of(point);
        let Transfer { participants, costs, calls, .. } = transfer;
        let timing = Trips::of(point).map(|trips| transfer.committed(trips));
        let steady = timing.filter(|_| calls.failures == 0.0);
        let held = steady.map(|timing| timing.held).filter(|held| !held.is_zero());
        let accounts = 2 * settings.customers(point.cluster.groups) * u32::from(point.cluster.groups);
        // A question can meet a lock too. A transfer within one participant takes two accounts.
        let looks = if settings.rules.scheme.has_locks() { participants.max(2) + costs.questions } else { 0 };
        // Little's law: n λ H.
        let predicted =
            held.zip(point.load.arrival.rate()).map(|(held, rate)| f64::from(participants) * rate * held.as_secs_f64());
        let open_branches = predicted.unwrap_or(measured_branches);
        // Branches that are called in turn have no middle one if their number is even.
        let has_median = !calls.sequencing.serial || participants % 2 == 1;
        Some(Self {
            answered_ns: timing.map(|timing| timing.answered.as_nanos() as u64),
            settled_ns: steady.map(|timing| timing.settled.as_nanos() as u64),
            held_ns: held.filter(|_| has_median).map(|held| held.as_nanos() as u64),
            awaited_records: costs.awaited_records,
            records: costs.records,
            messages: costs.messages(),
            refused: 1.0 - (-f64::from(looks) * open_branches / f64::from(accounts)).exp(),
        })
    }
}
