//! Settings of transactions.

use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_protocols::commit::{Rules, Sequencing};

use super::keys;

/// Transactions over the consensus groups, with the machine `bank`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Transactions {
    /// The scheme and its variants.
    pub rules: Rules,
    /// Share of transfers over several participants.
    pub cross: f64,
    /// Participants of such a transfer.
    pub participants: u16,
    /// Accounts over all groups.
    pub accounts: u32,
    /// Share of transactions that are audits.
    pub audits: f64,
    /// Share of transactions that the application rolls back.
    pub rollback: f64,
    /// Time from its start after which a coordinator stops waiting for votes.
    pub vote_timeout: Duration,
    /// Age at which any client completes an undecided transaction.
    pub recheck: Duration,
    /// Mean pause of a user after the first refusal.
    pub retry: Duration,
}

/// The order, duration and failures of the calls of a transaction.
#[derive(Clone, Copy, Debug)]
pub(super) struct CallSettings {
    pub(super) sequencing: Sequencing,
    pub(super) step: Duration,
    pub(super) relay: Duration,
    pub(super) failures: f64,
    pub(super) tries: u32,
    pub(super) reconcile: Duration,
    retry: Duration,
}

impl Transactions {
    /// Returns the settings of a point. Timers that its config leaves open follow the times of an idle cluster.
    pub fn of(point: &Point) -> Self {
        super::timing::Transfer::of(point).settings
    }

    /// Reads the settings of a point, with the least value of each timer that is `auto`.
    pub(super) fn read(point: &Point) -> Self {
        Self {
            rules: Rules {
                scheme: point.get(&keys::SCHEME),
                decider: point.get(&keys::DECIDE),
                work: point.get(&keys::WORK),
                termination: point.get(&keys::TERMINATION),
                mutant: point.mutant,
            },
            cross: point.get(&keys::CROSS),
            participants: point.get(&keys::PARTICIPANTS),
            accounts: point.get(&keys::ACCOUNTS),
            audits: point.get(&keys::AUDITS),
            rollback: point.get(&keys::ROLLBACK),
            vote_timeout: point.get(&keys::VOTE_TIMEOUT),
            recheck: point.get(&keys::RECHECK),
            retry: point.get(&keys::RETRY),
        }
    }

    /// The number of customers. Each has two accounts in every group.
    pub(crate) fn customers(&self, groups: u16) -> u32 {
        self.accounts / 2 / u32::from(groups)
    }
}

impl CallSettings {
    pub(super) fn of(point: &Point) -> Self {
        let sequencing = Sequencing {
            serial: point.get(&keys::SERIAL),
            marks: point.get(&keys::MARKS),
            handover: point.get(&keys::HANDOVER),
            failing_step: point.get::<Option<u16>>(&keys::FAILING_STEP).map(|step| step as u8 - 1),
        };
        Self {
            sequencing,
            step: point.get(&keys::STEP),
            relay: point.get(&keys::RELAY),
            failures: point.get(&keys::FAILURES),
            tries: point.get(&keys::TRIES),
            reconcile: point.get(&keys::RECONCILE),
            retry: point.get(&keys::RETRY),
        }
    }

    /// Returns the pause after a call has failed so many times, at least once. It starts at `retry`, and doubles up to
    /// one minute.
    pub(super) fn pause(&self, failures: u32) -> Duration {
        self.retry.saturating_mul(2_u32.saturating_pow(failures - 1)).min(MAX_PAUSE)
    }
}

const MAX_PAUSE: Duration = Duration::from_secs(60);
