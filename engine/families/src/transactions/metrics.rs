//! Metrics of transactions, beside those of all commands.

use quorumbench_config::spec::metrics::Requirement;
use quorumbench_config::spec::metrics::Scale::{Number, Share, Time};
use quorumbench_config::spec::metrics::{Metric, Needs, Table, less, more};

pub(super) const TABLES: &[Table] = &[
    transactions("Each command is a transaction. Time to settle and lock time, with theory for an idle cluster", TIMES),
    transactions("Log records and messages per transaction, with theory without retries", RECORDS),
    transactions("Lock conflicts, and retries per transaction", CONFLICTS),
    transactions("Compensations, retries and unfinished rows", REPAIRS),
    transactions("Transactions that were delayed or went wrong", MISHAPS),
];

const fn transactions(title: &'static str, metrics: &'static [Metric]) -> Table {
    Table { section: "transactions", title, legend: &[], needs: Needs::Own(&HAS_BANK), metrics }
}

const HAS_BANK: Requirement = Requirement {
    text: "cluster.machine \"bank\"",
    is_met: |point| point.cluster.protocol.orders() && point.has_transactions(),
};

#[rustfmt::skip]
const TIMES: &[Metric] = &[
    less("settled", "/transactions/settled_ns/p50", Time,
        "median time until all participants have finished a transaction")
        .rank(0).theory("/transactions/theory/settled_ns").or_theory("/settlement/theory/settled_ns"),
    less("settled-p99", "/transactions/settled_ns/p99", Time,
        "p99 of the time until all participants have finished a transaction"),
    less("held", "/transactions/held_ns/p50", Time, "median time for which accounts are locked or reserved")
        .rank(0).theory("/transactions/theory/held_ns"),
];

#[rustfmt::skip]
const RECORDS: &[Metric] = &[
    less("records", "/transactions/per_user/records", Number, "log records per transaction")
        .rank(0).theory("/transactions/theory/records").or_theory("/settlement/theory/records"),
    less("awaited-records", "/transactions/per_user/awaited_records", Number,
        "log records that a user waits for per transaction")
        .rank(0).theory("/transactions/theory/awaited_records"),
    less("transaction-messages", "/transactions/per_user/messages", Number, "commands and responses per transaction")
        .rank(0).theory("/transactions/theory/messages"),
];

#[rustfmt::skip]
const CONFLICTS: &[Metric] = &[
    less("refused", "/transactions/per_user/refused", Share, "share of first attempts that hit a lock conflict")
        .rank(0).compared().theory("/transactions/theory/refused").unless_zero(),
    less("retries", "/transactions/per_user/retries", Number, "retries per transaction")
        .rank(0).unless_zero(),
];

#[rustfmt::skip]
const REPAIRS: &[Metric] = &[
    less("compensated", "/settlement/compensated", Number, "saga steps that were compensated")
        .rank(0).summed().unless_zero().theory("/settlement/theory/compensated"),
    less("repeated", "/settlement/repeated", Number, "calls to participants that were retried")
        .rank(1).summed().unless_zero().theory("/settlement/theory/repeated"),
    less("manual", "/settlement/manual", Number, "confirms and cancels that ran out of retries")
        .rank(0).summed().unless_zero().theory("/settlement/theory/manual"),
    less("given-up-notices", "/settlement/given_up", Number, "notifications that ran out of retries")
        .rank(5).summed().unless_zero(),
    more("reconciled", "/settlement/reconciled", Number, "notifications that their receiver fetched by reconciliation")
        .rank(4).summed().unless_zero(),
    less("lost-notices", "/settlement/lost", Number, "notifications that never arrived")
        .rank(0).summed().unless_zero().theory("/settlement/theory/lost"),
    less("backlog", "/settlement/backlog", Number, "largest backlog of unfinished rows, over all participants")
        .rank(0).at_worst(),
];

#[rustfmt::skip]
const MISHAPS: &[Metric] = &[
    less("in-doubt", "/transactions/in_doubt", Number, "in-doubt transactions that another client found")
        .rank(0).unless_zero(),
    less("longest-doubt", "/transactions/longest_doubt_ns", Time, "longest time that a transaction was in doubt")
        .rank(1).at_worst(),
    more("recovered-commits", "/settlement/recovered_commits", Number, "in-doubt transactions that recovery committed")
        .rank(3).summed().unless_zero(),
    less("recovered-aborts", "/settlement/recovered_aborts", Number, "in-doubt transactions that recovery aborted")
        .rank(3).summed().unless_zero(),
    less("blocked", "/transactions/counts/blocked", Number, "users who waited long for locked accounts").rank(2).unless_zero(),
    less("timeouts", "/transactions/counts/timeouts", Number, "attempts that timed out waiting for a vote")
        .rank(3).unless_zero(),
    less("rollbacks", "/transactions/counts/rollbacks", Number, "attempts that the application rolled back")
        .rank(1).unless_zero().theory("/settlement/theory/rollbacks"),
    less("unsettled", "/transactions/unsettled", Number, "transactions that some participant never finished")
        .rank(0).summed().unless_zero(),
    less("split", "/transactions/split", Number, "transactions that committed at one participant and aborted at another")
        .rank(0).summed().unless_zero(),
    more("audits", "/transactions/counts/audits", Number, "audits that committed").rank(1).summed().unless_zero(),
    less("anomalies", "/transactions/counts/anomalies", Number, "audits that saw a half-finished transfer")
        .rank(0).summed().compared().measured_if("/transactions/counts/audits").only_with("transactions.audits")
        .theory("/settlement/theory/anomalies"),
];
