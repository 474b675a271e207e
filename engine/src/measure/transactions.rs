//! Measurements of transactions, beyond the response times of their users.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BytesMut;
use hdrhistogram::Histogram;
use quorumbench_protocols::commit::{Reason, TxnId, Verdict};
use quorumbench_transports::combine;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use zerocopy::{FromBytes, Immutable, IntoBytes};

use super::{add, histogram};

/// Measurements of the transactions of one or more clients.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TransactionRecording {
    pub(crate) counts: TransactionCounts,
    /// Times from a user's intended start until all participants have finished the last attempt.
    #[serde(with = "super::v2")]
    pub(crate) settled: Histogram<u64>,
    /// Times from the reply with which a branch took its locks to the reply with which it released them.
    #[serde(with = "super::v2")]
    pub(crate) held: Histogram<u64>,
    /// Transactions that another client found undecided after `recheck`, each with the highest age at which it was not settled.
    pub(crate) in_doubt: BTreeMap<TxnId, u64>,
    /// Transactions that committed at one participant and aborted at another.
    pub(crate) split: BTreeSet<TxnId>,
    /// Transactions that were not settled when the run ended.
    pub(crate) unsettled: BTreeSet<TxnId>,
    /// The encoded notes for the check; empty unless the run is checked.
    #[serde(skip)]
    pub(crate) transcript: BytesMut,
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
    pub overdrafts: u64,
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

impl TransactionRecording {
    /// Records that a transaction in doubt was not settled at this age.
    pub(crate) fn doubted(&mut self, txn: TxnId, age_ns: u64) {
        let longest = self.in_doubt.entry(txn).or_default();
        *longest = age_ns.max(*longest);
    }

    /// Adds another client's measurements.
    pub(super) fn merge(&mut self, other: &Self) {
        self.counts = combine(self.counts, &other.counts, |a, b| a + b);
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
            settled: histogram(),
            held: histogram(),
            in_doubt: BTreeMap::new(),
            split: BTreeSet::new(),
            unsettled: BTreeSet::new(),
            transcript: BytesMut::new(),
        }
    }
}

impl TransactionCounts {
    /// The counter of attempts with this verdict.
    pub(crate) fn of(&mut self, verdict: Verdict) -> &mut u64 {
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
