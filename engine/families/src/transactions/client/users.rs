//! The users of a client: each asks for one transaction, and tries again until the answer is final.

use std::collections::BTreeMap;

use quorumbench_node::measure::TransactionCounts;
use quorumbench_protocols::commit::{Coordinator, Plan, Reason, Verdict};
use quorumbench_protocols::{Nanos, Prng};

use super::transfers::Transfers;
use crate::transactions::settings::Transactions;

/// A user who waits for an answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct User {
    pub(super) intended: Nanos,
    /// The start of the first attempt.
    pub(super) began: Nanos,
    /// The user was to begin in the window.
    pub(super) counts: bool,
    /// The time at which the user gives up; [`Nanos::NEVER`] without a limit.
    pub(super) expires_at: Nanos,
    pub(super) setbacks: Setbacks,
    refusals: u32,
    is_blocked: bool,
}

/// The setbacks of the batches that held a user's commands.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Setbacks {
    pub(super) refused: bool,
    pub(super) resent: bool,
}

/// The users who have no attempt under way.
#[derive(Debug)]
pub(super) struct Users {
    settings: Transactions,
    /// Users by the time of their next attempt, and then by the order of their arrival here.
    waiting: BTreeMap<(Nanos, u64), (User, Plan)>,
    arrivals: u64,
    prng: Prng,
}

const MAX_DOUBLINGS: u32 = 5;

impl User {
    pub(super) fn new(intended: Nanos, began: Nanos, counts: bool, timeout_ns: u64) -> Self {
        let expires_at = intended.later(timeout_ns);
        Self { intended, began, counts, expires_at, setbacks: Setbacks::default(), refusals: 0, is_blocked: false }
    }
}

impl Users {
    pub(super) fn new(settings: Transactions, prng: Prng) -> Self {
        Self { settings, waiting: BTreeMap::new(), arrivals: 0, prng }
    }

    /// Counts an attempt's verdict, and returns whether it is final. Otherwise the user tries again after a pause.
    pub(super) fn on_verdict(
        &mut self,
        now: Nanos,
        mut user: User,
        (verdict, coordinator): (Verdict, &Coordinator),
        counts: &mut TransactionCounts,
    ) -> bool {
        let weight = u64::from(user.counts);
        *counts.of(verdict) += weight;
        match verdict {
            Verdict::Committed => {
                if self.settings.audits > 0.0
                    && let Some(sum) = Transfers::audited_sum(coordinator.plan())
                {
                    counts.audits += weight;
                    counts.anomalies += weight * u64::from(sum != coordinator.sum());
                }
                return true;
            }
            Verdict::Aborted(Reason::Funds | Reason::Rollback) => return true,
            Verdict::Aborted(Reason::Conflict) => {
                let is_blocked = now >= user.began + self.settings.recheck.as_nanos() as u64 / 2;
                counts.refused += weight * u64::from(user.refusals == 0);
                counts.blocked += weight * u64::from(is_blocked && !user.is_blocked);
                user.is_blocked = is_blocked;
            }
            Verdict::Aborted(Reason::Barred | Reason::Timeout) => {}
        }
        let mean_ns = (self.settings.retry.as_nanos() as u64) << user.refusals.min(MAX_DOUBLINGS);
        counts.retries += weight;
        user.refusals += 1;
        self.arrivals += 1;
        let at = user.expires_at.min(now + self.prng.below(2 * mean_ns));
        self.waiting.insert((at, self.arrivals), (user, coordinator.plan().clone()));
        false
    }

    /// Removes a user whose pause is over.
    pub(super) fn take_due(&mut self, now: Nanos) -> Option<(User, Plan)> {
        Some(self.waiting.first_entry().filter(|first| first.key().0 <= now)?.remove())
    }

    pub(super) fn next_at(&self) -> Nanos {
        self.waiting.first_key_value().map_or(Nanos::NEVER, |(&(at, _), _)| at)
    }
}
