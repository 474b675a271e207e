//! Results of transactions, and the figures that theory predicts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::measure::{TransactionCounts, TransactionRecording};
use crate::results::Percentiles;
use crate::spec::Point;

/// Figures of a point's transactions. A user is one transaction with its retries, and counts as one command of the
/// point.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct TransactionResult {
    /// From a user's intended start until every participant has finished.
    pub settled_ns: Percentiles,
    /// Time for which a branch held its accounts, as its coordinator saw it.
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
    /// Predicted figures; null with audits or rollbacks, or if only some transfers cross participants.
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
    /// Returns the figures of a run of `point` with a window of `window_ns`.
    pub fn of(point: &Point, recording: &TransactionRecording, window_ns: u64) -> Self {
        let counts = recording.counts;
        let mean = |count: u64| count as f64 / counts.users as f64;
        let held_ns = Percentiles::from(&recording.held);
        Self {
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
            theory: TransactionTheory::of(point, held_ns.mean * held_ns.count as f64 / window_ns as f64),
        }
    }
}

impl TransactionTheory {
    /// Returns the predictions for a point. `measured_branches` held locks on average.
    fn of(point: &Point, measured_branches: f64) -> Option<Self> {
        let settings = point.transactions;
        if settings.audits + settings.rollback + settings.cross.fract() > 0.0 {
            return None;
        }
        let participants = if settings.cross > 0.0 { u32::from(settings.participants) } else { 1 };
        let costs = settings.rules.costs(participants);
        let trips = Trips::of(point);
        let asking_ns = trips.filter(|_| costs.questions > 0).map_or(0, |trips| trips.question_ns);
        let rounds_ns = |rounds: u32| trips.filter(|_| rounds > 0).map(|trips| u64::from(rounds) * trips.round_ns);
        let accounts = 2 * settings.customers(point.cluster.groups) * u32::from(point.cluster.groups);
        // A question can meet a lock too. A transfer within one participant takes two accounts.
        let looks = participants.max(2) + costs.questions;
        let held_ns = rounds_ns(costs.rounds_settled - 1);
        // Little's law: n λ H.
        let predicted =
            held_ns.zip(point.load.arrival.rate()).map(|(ns, rate)| f64::from(participants) * rate * ns as f64 / 1e9);
        let open_branches = predicted.unwrap_or(measured_branches);
        Some(Self {
            answered_ns: rounds_ns(costs.rounds_answered).map(|ns| asking_ns + ns),
            settled_ns: rounds_ns(costs.rounds_settled).map(|ns| asking_ns + ns),
            held_ns,
            awaited_records: costs.awaited_records,
            records: costs.records,
            messages: costs.messages(),
            refused: 1.0 - (-f64::from(looks) * open_branches / f64::from(accounts)).exp(),
        })
    }
}

/// The times from a coordinator to an idle participant and back.
#[derive(Clone, Copy)]
struct Trips {
    /// Without the log.
    question_ns: u64,
    /// Through the log.
    round_ns: u64,
}

impl Trips {
    /// Adds up delays and syncs, each with the turn that follows it.
    fn of(point: &Point) -> Option<Self> {
        let Point { network, cost, .. } = point;
        let question = 2 * (network.client_delay + cost.turn);
        let sync = (cost.sync + cost.turn) * u32::from(!cost.sync.is_zero());
        let replication = 2 * (network.usual.delay + cost.turn) * u32::from(point.quorums().phase2() > 1);
        let is_even = network.round_trips.is_none() && network.links.is_empty() && network.usual.jitter.is_zero();
        (point.is_virtual() && !point.cluster.protocol.is_leaderless() && is_even).then_some(Self {
            question_ns: question.as_nanos() as u64,
            round_ns: (question + sync + replication).as_nanos() as u64,
        })
    }
}
