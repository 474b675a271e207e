//! `[transactions]`: the scheme of atomic commit, and the transfers that clients ask for.

use std::time::Duration;

use quorumbench_protocols::commit::{Members, Rules, Scheme, Work};
use serde::{Deserialize, Serialize};

use super::expand::{Conflict, excluded};
use super::keys::{self, Key};
use super::names::MachineName;
use super::point::{Batch, Point};
use super::units::duration_text;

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

impl Point {
    /// Returns whether clients run transactions instead of single commands.
    pub fn has_transactions(&self) -> bool {
        self.cluster.machine == MachineName::Bank
    }
}

/// Finds a setting that transactions cannot have.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.has_transactions() {
        return None;
    }
    let Transactions { participants, accounts, cross, .. } = point.transactions;
    let (protocol, groups) = (point.cluster.protocol, point.cluster.groups);
    let min_bytes = Batch::HEADER_BYTES + Batch::PREFIX_BYTES + Transactions::MAX_COMMAND_BYTES;
    let bank = format!("{} \"{}\"", keys::MACHINE, MachineName::Bank);
    let (key, wrong, help): (&'static Key, String, String) = if !protocol.has_log() {
        let help = format!("use a consensus protocol; {} = 1 leaves out replication", keys::COPIES);
        (&keys::PROTOCOL, format!("\"{protocol}\", which keeps no log for a participant"), help)
    } else if groups > Members::MAX {
        (&keys::GROUPS, format!("{groups}, each a participant"), format!("it can be at most {}", Members::MAX))
    } else if cross > 0.0 && participants > groups {
        let help = format!("set it to at least {participants}, or {} to 0", keys::CROSS);
        (&keys::GROUPS, format!("{groups}, too few for {} {participants}", keys::PARTICIPANTS), help)
    } else if point.transactions.customers(groups) == 0 {
        (&keys::ACCOUNTS, format!("{accounts}: each group needs two"), format!("set it to at least {}", 2 * groups))
    } else if point.batch.bytes < min_bytes {
        (&keys::BYTES, "too small for one command".into(), format!("set it to at least \"{min_bytes}B\""))
    } else if voting_time(point) >= point.transactions.vote_timeout {
        let help = format!("votes take {} on the links alone; set it well above", duration_text(voting_time(point)));
        (&keys::VOTE_TIMEOUT, "so short that every attempt would abort".into(), help)
    } else {
        let why = format!("{bank}, whose coordinators write and time their own commands");
        return excluded(
            point,
            &[&keys::PAYLOAD, &keys::LINGER, &keys::CLIENT_TIMEOUT, &keys::ENTRY],
            &keys::MACHINE,
            &why,
        );
    };
    Some(Conflict { keys: [key, &keys::MACHINE], message: format!("{bank} with {key} {wrong}"), help })
}

/// Returns the time that the rounds before a decision take to the nearest replica; zero if they cannot time out.
fn voting_time(point: &Point) -> Duration {
    let rules = point.transactions.rules;
    let rounds = match rules.scheme {
        _ if !point.has_links() || point.transactions.cross <= 0.0 => 0,
        Scheme::TwoPhase if rules.work != Work::Before => 1,
        Scheme::TwoPhase | Scheme::ThreePhase => 2,
        _ => 0,
    };
    let client = point.cluster.replicas;
    let round_trips = (0..client).map(|replica| point.way(client, replica).delay + point.way(replica, client).delay);
    round_trips.min().unwrap_or_default() * rounds
}
