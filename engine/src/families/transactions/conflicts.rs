//! `[transactions]`: combinations of settings that are refused.

use std::time::Duration;

use quorumbench_protocols::commit::{Members, Scheme, Work};

use super::keys::{ACCOUNTS, CROSS, PARTICIPANTS, VOTE_TIMEOUT};
use super::settings::Transactions;
use crate::spec::conflict::{Conflict, excluded};
use crate::spec::keys::{BYTES, COPIES, ENTRY, GROUPS, LINGER, MACHINE, PAYLOAD, PROTOCOL};
use crate::spec::{Batch, Key, MachineName, Point, duration_text};

/// Finds a setting that transactions cannot have.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.has_transactions() {
        return None;
    }
    let Transactions { participants, accounts, cross, .. } = point.transactions;
    let (protocol, groups) = (point.cluster.protocol, point.cluster.groups);
    let min_bytes = Batch::HEADER_BYTES + Batch::PREFIX_BYTES + Transactions::MAX_COMMAND_BYTES;
    let bank = format!("{MACHINE} \"{}\"", MachineName::Bank);
    let (key, wrong, help): (&'static Key, String, String) = if !protocol.has_log() {
        let help = format!("use a consensus protocol; {COPIES} = 1 leaves out replication");
        (&PROTOCOL, format!("\"{protocol}\", which keeps no log for a participant"), help)
    } else if groups > Members::MAX {
        (&GROUPS, format!("{groups}, each a participant"), format!("it can be at most {}", Members::MAX))
    } else if cross > 0.0 && participants > groups {
        let help = format!("set it to at least {participants}, or {CROSS} to 0");
        (&GROUPS, format!("{groups}, too few for {PARTICIPANTS} {participants}"), help)
    } else if point.transactions.customers(groups) == 0 {
        (&ACCOUNTS, format!("{accounts}: each group needs two"), format!("set it to at least {}", 2 * groups))
    } else if point.batch.bytes < min_bytes {
        (&BYTES, "too small for one command".into(), format!("set it to at least \"{min_bytes}B\""))
    } else if voting_time(point) >= point.transactions.vote_timeout {
        let help = format!("votes take {} on the links alone; set it well above", duration_text(voting_time(point)));
        (&VOTE_TIMEOUT, "so short that every attempt would abort".into(), help)
    } else {
        let why = format!("{bank}, whose coordinators write and time their own commands");
        return excluded(point, &[&PAYLOAD, &LINGER, &ENTRY], &MACHINE, &why);
    };
    Some(Conflict { keys: [key, &MACHINE], message: format!("{bank} with {key} {wrong}"), help })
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
