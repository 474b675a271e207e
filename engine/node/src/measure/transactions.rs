//! Measurements of transactions, beyond the response times of their users.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use hdrhistogram::Histogram;
use quorumbench_protocols::Nanos;
use quorumbench_protocols::commit::{Outcome, Reason, TxnId, Verdict};
use quorumbench_transports::combine;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use crate::measure::{Window, add, histogram};

/// Measurements of the transactions of one or more clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransactionRecording {
    pub counts: TransactionCounts,
    pub calls: CallCounts,
    /// The calls of transactions that were old enough for recovery, which `calls` leaves out.
    shared_fates: BTreeMap<TxnId, CallFates>,
    pub backlog: Backlog,
    /// Times from a user's intended start until the last change of a balance by the last attempt.
    #[serde(with = "crate::measure::v2")]
    pub settled: Histogram<u64>,
    /// Times from the reply with which a branch took its locks to the reply with which it released them.
    #[serde(with = "crate::measure::v2")]
    pub held: Histogram<u64>,
    /// Transactions that another client found undecided after `recheck`, each with the highest age at which it was not settled.
    pub in_doubt: BTreeMap<TxnId, u64>,
    /// The outcomes that recoveries saw.
    pub recovered: BTreeMap<TxnId, Outcome>,
    /// Transactions that committed at one participant and aborted at another.
    pub split: BTreeSet<TxnId>,
    /// Transactions that were not settled when the run ended.
    pub unsettled: BTreeSet<TxnId>,
    /// The encoded notes for the check; empty unless the run is checked.
    #[serde(skip)]
    pub transcript: BytesMut,
}

/// Counts over the users who were to begin in the window. A user tries again after a conflict, a timeout or a recovery.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema, FromBytes, IntoBytes, Immutable,
)]
#[repr(C)]
pub struct TransactionCounts {
    /// Users who began.
    pub users: u64,
    /// Users whose first attempt met a lock conflict.
    pub refused: u64,
    /// Users who still met a lock conflict after half of `recheck`.
    pub blocked: u64,
    /// Attempts after a user's first.
    pub retries: u64,
    /// Attempts that committed.
    pub committed: u64,
    /// Attempts that met a lock conflict.
    pub conflicts: u64,
    /// Attempts that would have overdrawn an account.
    pub(crate) overdrafts: u64,
    /// Attempts that another client's recovery aborted.
    pub barred: u64,
    /// Attempts that lacked a vote after `vote_timeout`.
    pub timeouts: u64,
    /// Attempts that the application rolled back.
    pub rollbacks: u64,
    /// Audits that committed.
    pub audits: u64,
    /// Audits that found a wrong sum.
    pub anomalies: u64,
    /// Commands that went through a log.
    pub records: u64,
    /// Logged commands that a user waited for.
    pub awaited_records: u64,
    /// Commands that were answered without a log.
    pub questions: u64,
}

/// Counts of calls, over the transactions that were to begin in the window.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct CallCounts {
    pub compensated: u64,
    pub repeated: u64,
    pub manual: u64,
    pub given_up: u64,
    pub reconciled: u64,
    pub lost: u64,
}

/// The participants of one transaction, by what became of the calls to them. Several clients may work on an old transaction,
/// and the union of their sets counts each call once.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
pub struct CallFates {
    pub manual: u64,
    pub given_up: u64,
    pub reconciled: u64,
    /// Given up for good, by one client. Another may still deliver.
    pub dropped: u64,
    pub delivered: u64,
}

/// The change in the number of rows, in each of some equal parts of the window. Unlike their peaks, those of clients add up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Backlog(Vec<i64>);

const BACKLOG_PARTS: usize = 1024;

impl TransactionRecording {
    /// Records that a transaction in doubt was not settled at this age.
    pub fn doubted(&mut self, txn: TxnId, age_ns: u64) {
        let longest = self.in_doubt.entry(txn).or_default();
        *longest = age_ns.max(*longest);
    }

    /// Counts the calls of a transaction that this client is done with. Others may work on it if it `is_shared`.
    #[inline]
    pub fn add_fates(&mut self, txn: TxnId, fates: CallFates, is_shared: bool) {
        if is_shared && fates != CallFates::default() {
            let known = self.shared_fates.entry(txn).or_default();
            *known = combine(*known, &fates, |a, b| a | b);
        } else if fates.manual | fates.given_up != 0 {
            self.calls.add(fates);
        }
    }

    /// Returns the counts of all calls.
    pub fn call_counts(&self) -> CallCounts {
        let mut counts = self.calls;
        self.shared_fates.values().for_each(|&fates| counts.add(fates));
        counts
    }

    /// Adds another client's measurements.
    pub fn merge(&mut self, other: &Self) {
        self.counts = combine(self.counts, &other.counts, |a, b| a + b);
        self.calls = combine(self.calls, &other.calls, |a, b| a + b);
        other.shared_fates.iter().for_each(|(&txn, &fates)| self.add_fates(txn, fates, true));
        self.backlog.merge(&other.backlog);
        self.recovered.extend(&other.recovered);
        add(&mut self.settled, &other.settled);
        add(&mut self.held, &other.held);
        other.in_doubt.iter().for_each(|(&txn, &age_ns)| self.doubted(txn, age_ns));
        self.split.extend(&other.split);
        self.unsettled.extend(&other.unsettled);
        self.transcript.extend_from_slice(&other.transcript);
    }
}

impl Default for TransactionRecording {
    fn default() -> Self {
        Self {
            counts: TransactionCounts::default(),
            calls: CallCounts::default(),
            shared_fates: BTreeMap::new(),
            backlog: Backlog::default(),
            settled: histogram(),
            held: histogram(),
            in_doubt: BTreeMap::new(),
            recovered: BTreeMap::new(),
            split: BTreeSet::new(),
            unsettled: BTreeSet::new(),
            transcript: BytesMut::new(),
        }
    }
}

impl CallCounts {
    fn add(&mut self, fates: CallFates) {
        self.manual += u64::from(fates.manual.count_ones());
        self.given_up += u64::from(fates.given_up.count_ones());
        self.reconciled += u64::from(fates.reconciled.count_ones());
        self.lost += u64::from((fates.dropped & !fates.delivered).count_ones());
    }
}

impl Backlog {
    /// Counts a row that was opened (1) or closed (-1). One before the window counts in its first part.
    #[inline]
    pub fn add(&mut self, now: Nanos, window: Window, rows: i64) {
        self.0.resize(BACKLOG_PARTS, 0);
        let part = now.saturating_since(window.from) / window.length_ns().div_ceil(BACKLOG_PARTS as u64).max(1);
        if let Some(change) = self.0.get_mut(part as usize) {
            *change += rows;
        }
    }

    pub fn peak(&self) -> u64 {
        let levels = self.0.iter().scan(0, |rows, change| {
            *rows += change;
            Some(*rows)
        });
        levels.fold(0, i64::max).cast_unsigned()
    }

    fn merge(&mut self, other: &Self) {
        self.0.resize(self.0.len().max(other.0.len()), 0);
        self.0.iter_mut().zip(&other.0).for_each(|(sum, change)| *sum += change);
    }
}

impl TransactionCounts {
    /// The counter of attempts with this verdict.
    pub fn of(&mut self, verdict: Verdict) -> &mut u64 {
        match verdict {
            Verdict::Committed => &mut self.committed,
            Verdict::Aborted(Reason::Conflict) => &mut self.conflicts,
            Verdict::Aborted(Reason::Funds) => &mut self.overdrafts,
            Verdict::Aborted(Reason::Barred) => &mut self.barred,
            Verdict::Aborted(Reason::Timeout) => &mut self.timeouts,
            Verdict::Aborted(Reason::Rollback) => &mut self.rollbacks,
        }
    }
}
