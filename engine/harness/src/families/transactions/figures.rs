//! Figures of transactions, beside those of all commands.

use crate::figures::Scale::{Number, Share, Time};
use crate::figures::{Figure, Needs, Table, less, more};
use crate::registry::Requirement;

pub(super) const TABLES: &[Table] = &[
    transactions("Each command is a transaction. Its later times, and theory for an idle cluster", TIMES),
    transactions("Log records and messages of a transaction, and theory without retries", RECORDS),
    transactions("First attempts that met a lock, and retries of a transaction", CONFLICTS),
    transactions("Compensations, retries and unfinished rows", REPAIRS),
    transactions("Transactions that were delayed or went wrong", MISHAPS),
];

const fn transactions(title: &'static str, figures: &'static [Figure]) -> Table {
    Table { section: "transactions", title, legend: "", needs: Needs::Own(&HAS_BANK), figures }
}

const HAS_BANK: Requirement = Requirement {
    text: "cluster.machine \"bank\"",
    is_met: |point| point.cluster.protocol.orders() && point.has_transactions(),
};

#[rustfmt::skip]
const TIMES: &[Figure] = &[
    less("settled", "/transactions/settled_ns/p50", Time, "median time until all participants have finished")
        .rank(0).theory("/transactions/theory/settled_ns").or_theory("/settlement/theory/settled_ns"),
    less("settled-p99", "/transactions/settled_ns/p99", Time, "99th percentile of the times until settled"),
    less("held", "/transactions/held_ns/p50", Time, "median time for which accounts are locked or reserved")
        .rank(0).theory("/transactions/theory/held_ns"),
];

#[rustfmt::skip]
const RECORDS: &[Figure] = &[
    less("records", "/transactions/per_user/records", Number, "log records of a transaction")
        .rank(0).theory("/transactions/theory/records").or_theory("/settlement/theory/records"),
    less("awaited-records", "/transactions/per_user/awaited_records", Number, "log records that a user waits for")
        .rank(0).theory("/transactions/theory/awaited_records"),
    less("transaction-messages", "/transactions/per_user/messages", Number, "commands and replies of a transaction")
        .rank(0).theory("/transactions/theory/messages"),
];

#[rustfmt::skip]
const CONFLICTS: &[Figure] = &[
    less("refused", "/transactions/per_user/refused", Share, "first attempts that met a lock")
        .rank(0).compared().theory("/transactions/theory/refused").unless_zero(),
    less("retries", "/transactions/per_user/retries", Number, "attempts of a transaction after its first")
        .rank(0).unless_zero(),
];

#[rustfmt::skip]
const REPAIRS: &[Figure] = &[
    less("compensated", "/settlement/compensated", Number, "steps of sagas that were undone")
        .rank(0).summed().unless_zero().theory("/settlement/theory/compensated"),
    less("repeated", "/settlement/repeated", Number, "calls that were made again")
        .rank(1).summed().unless_zero().theory("/settlement/theory/repeated"),
    less("manual", "/settlement/manual", Number, "confirms and cancels that ran out of tries")
        .rank(0).summed().unless_zero().theory("/settlement/theory/manual"),
    less("given-up-notices", "/settlement/given_up", Number, "notifications that ran out of tries")
        .rank(5).summed().unless_zero(),
    more("reconciled", "/settlement/reconciled", Number, "notifications that their receiver fetched")
        .rank(4).summed().unless_zero(),
    less("lost-notices", "/settlement/lost", Number, "notifications that never arrived")
        .rank(0).summed().unless_zero().theory("/settlement/theory/lost"),
    less("backlog", "/settlement/backlog", Number, "most unfinished rows at a time").rank(0).at_worst(),
];

#[rustfmt::skip]
const MISHAPS: &[Figure] = &[
    less("in-doubt", "/transactions/in_doubt", Number, "transactions that another client found undecided")
        .rank(0).unless_zero(),
    less("longest-doubt", "/transactions/longest_doubt_ns", Time, "highest age of a transaction in doubt").rank(1).at_worst(),
    more("recovered-commits", "/settlement/recovered_commits", Number, "transactions in doubt that committed")
        .rank(3).summed().unless_zero(),
    less("recovered-aborts", "/settlement/recovered_aborts", Number, "transactions in doubt that aborted")
        .rank(3).summed().unless_zero(),
    less("blocked", "/transactions/counts/blocked", Number, "users who waited long for locked accounts").rank(2).unless_zero(),
    less("timeouts", "/transactions/counts/timeouts", Number, "attempts that lacked a vote for too long").rank(3).unless_zero(),
    less("rollbacks", "/transactions/counts/rollbacks", Number, "attempts that the application rolled back")
        .rank(1).unless_zero().theory("/settlement/theory/rollbacks"),
    less("unsettled", "/transactions/unsettled", Number, "transactions that never settled").rank(0).summed().unless_zero(),
    less("split", "/transactions/split", Number, "transactions that committed at one participant and aborted at another")
        .rank(0).summed().unless_zero(),
    more("audits", "/transactions/counts/audits", Number, "audits that committed").rank(1).summed().unless_zero(),
    less("anomalies", "/transactions/counts/anomalies", Number, "audits that saw a transfer half done")
        .rank(0).summed().compared().measured_if("/transactions/counts/audits").only_with("transactions.audits")
        .theory("/settlement/theory/anomalies"),
];
