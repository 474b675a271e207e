//! `[transactions]`: combinations of settings that are refused.

use std::time::Duration;

use quorumbench_config::spec::checks::conflict::{Conflict, excluded};
use quorumbench_config::spec::keys::{
    BYTES, COPIES, ENTRY, GROUPS, LINGER, MACHINE, PAYLOAD, POLICY, PROTOCOL, RESEND,
};
use quorumbench_config::spec::{Batch, Key, MachineName, Point, duration_text};
use quorumbench_config::text::time_text;
use quorumbench_node::replica::machine::bank::commands::MAX_COMMAND_BYTES;
use quorumbench_protocols::commit::{Members, Scheme};

use super::keys::{ACCOUNTS, CROSS, FAILING_STEP, PARTICIPANTS, READ_ONLY, RECHECK, ROLLBACK, VOTE_TIMEOUT};
use super::settings::Transactions;
use super::timing::{Transfer, Trips};

/// Finds a setting that transactions cannot have.
pub(super) fn conflict(point: &Point) -> Option<Conflict> {
    if !point.has_transactions() {
        return None;
    }
    let settings = Transactions::of(point);
    let Transactions { participants, accounts, cross, .. } = settings;
    let (protocol, groups) = (point.cluster.protocol, point.cluster.groups);
    let min_bytes = Batch::HEADER_BYTES + Batch::PREFIX_BYTES + MAX_COMMAND_BYTES;
    let bank = format!("{MACHINE} \"{}\"", MachineName::Bank);
    let (key, wrong, help): (&'static Key, String, String) = if !protocol.has_log() {
        let help = format!("use a consensus protocol; {COPIES} = 1 leaves out replication");
        (&PROTOCOL, format!("\"{protocol}\", which keeps no log for a participant"), help)
    } else if !point.load.retries {
        (&RESEND, "\"off\", which would leave transactions undecided".into(), "leave it out".into())
    } else if groups > Members::MAX {
        (&GROUPS, format!("{groups}, each a participant"), format!("it can be at most {}", Members::MAX))
    } else if cross > 0.0 && participants > groups {
        let help = format!("set it to at least {participants}, or {CROSS} to 0");
        (&GROUPS, format!("{groups}, too few for {PARTICIPANTS} {participants}"), help)
    } else if let Some(step) = point.get::<Option<u16>>(&FAILING_STEP).filter(|&step| step > participants) {
        (
            &FAILING_STEP,
            format!("{step}, beyond {PARTICIPANTS} {participants}"),
            format!("it can be at most {participants}"),
        )
    } else if point.get::<u16>(&READ_ONLY) >= participants {
        let wrong = format!("that leaves none of {PARTICIPANTS} {participants} to write");
        (&READ_ONLY, wrong, format!("it can be at most {}", participants - 1))
    } else if settings.customers(groups) == 0 {
        (&ACCOUNTS, format!("{accounts}: each group needs two"), format!("set it to at least {}", 2 * groups))
    } else if point.batch.bytes < min_bytes {
        (&BYTES, "too small for one command".into(), format!("set it to at least \"{min_bytes}B\""))
    } else if voting_time(point) >= settings.vote_timeout {
        let help =
            format!("votes take at least {}; set it well above", time_text(voting_time(point).as_nanos() as f64));
        let timeout = duration_text(settings.vote_timeout);
        (&VOTE_TIMEOUT, format!("{timeout}, so short that every attempt would abort"), help)
    } else if let Some(settled) = outlasts_recheck(point) {
        let scheme = settings.rules.scheme;
        let help = format!(
            "a transaction of {scheme} can take {} without a fault; set it well above",
            time_text(settled.as_nanos() as f64)
        );
        let recheck = duration_text(settings.recheck);
        (&RECHECK, format!("{recheck}, so short that recovery would treat running transactions as abandoned"), help)
    } else if cross == 0.0 && !settings.rules.is_xa() && settings.rollback > 0.0 {
        return excluded(
            point,
            &[&ROLLBACK],
            &CROSS,
            &format!("{CROSS} 0: a transfer within one participant never rolls back"),
        );
    } else {
        let why = format!("{bank}, whose coordinators write and time their own commands");
        return excluded(point, &[&PAYLOAD, &LINGER, &ENTRY, &POLICY], &MACHINE, &why);
    };
    Some(Conflict { keys: [key, &MACHINE], message: format!("{bank} with {key} {wrong}"), help })
}

/// Returns the time that votes certainly take. Schemes with locks are refused for their links alone, and otherwise warned.
fn voting_time(point: &Point) -> Duration {
    let mut transfer = Transfer::of(point);
    if !transfer.settings.rules.scheme.has_locks() {
        return transfer.slowest().voted;
    }
    if transfer.participants == 1 || transfer.calls.sequencing.serial {
        return Duration::ZERO;
    }
    transfer.calls.step = Duration::ZERO;
    transfer.committed(Trips::on_links(point)).voted
}

/// Returns the time of a transaction without a fault, if recovery would take it for abandoned. Schemes with locks are warned.
fn outlasts_recheck(point: &Point) -> Option<Duration> {
    let Transactions { rules, recheck, cross, .. } = Transactions::of(point);
    let is_refused = (rules.scheme.has_script() || rules.scheme == Scheme::Tcc) && cross > 0.0;
    Some(Transfer::of(point).slowest().settled).filter(|&settled| is_refused && settled >= recheck)
}
