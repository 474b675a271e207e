//! Settings of transactions.

use std::time::Duration;

use quorumbench_protocols::commit::{Decider, Rules, Scheme, Termination, Work};
use serde::{Deserialize, Serialize};

use crate::spec::names::choices;

/// Transactions over the consensus groups, with the machine `bank`. `docs/transactions.md` has the rules.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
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

impl Transactions {
    /// The most bytes of a command to a participant.
    pub(crate) const MAX_COMMAND_BYTES: usize = 72;

    /// The number of customers. Each has two accounts in every group.
    pub(crate) fn customers(&self, groups: u16) -> u32 {
        self.accounts / 2 / u32::from(groups)
    }
}

choices!(Decider, Scheme, Termination, Work);
