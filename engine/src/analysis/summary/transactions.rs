//! Tables of transactions, shown below the table of commands.

use super::medians::{self, Line, axes};
use super::row::Row;
use crate::results::{Percentiles, PointResult, TransactionResult};
use crate::spec::Spec;
use crate::text::terminal::{self, wrap};
use crate::text::{thousands, time_text, trimmed};

/// A figure from the response times and the transactions of a repetition.
type Column = medians::Column<(Percentiles, TransactionResult)>;

/// Formats the tables that have any figure, for `width` columns. Columns with nothing but zeros are left out.
pub(crate) fn transactions(rows: &[Row<'_>], spec: &Spec, width: usize) -> Vec<String> {
    let item = |run: &&PointResult| Some((run.response_ns, run.transactions.clone()?));
    let line = |row| Line { row, name: String::new(), items: row.runs.iter().filter_map(item).collect() };
    let lines: Vec<_> = rows.iter().map(line).filter(|line| !line.items.is_empty()).collect();
    let table = |&(title, columns): &(&str, &[Column])| {
        let figures: Vec<_> =
            columns.iter().filter_map(|column| column.filled(&lines, |median| median > 0.0)).collect();
        figures.first().filter(|first| first.title != THEORY)?;
        Some(format!("{}\n{}", wrap(title, width, ""), terminal::table([axes(&lines, spec), figures].concat(), width)))
    };
    TABLES.iter().filter_map(table).collect()
}

const THEORY: &str = "theory";

const TABLES: [(&str, &[Column]); 4] = [
    (
        "Each command above is a transaction. Its p50, and theory for an idle cluster:",
        &[
            Column::new("answered", 0, time_text, |&(response, _)| p50(response)),
            Column::new(THEORY, 1, time_text, |(_, of)| Some(of.theory?.answered_ns? as f64)),
            Column::new("settled", 0, time_text, |(_, of)| p50(of.settled_ns)),
            Column::new(THEORY, 2, time_text, |(_, of)| Some(of.theory?.settled_ns? as f64)),
            Column::new("held", 0, time_text, |(_, of)| p50(of.held_ns)),
            Column::new(THEORY, 3, time_text, |(_, of)| Some(of.theory?.held_ns? as f64)),
        ],
    ),
    (
        "Log records and messages of a transaction, and theory without retries:",
        &[
            Column::new("records", 0, mean_text, |(_, of)| Some(of.per_user?.records)),
            Column::new(THEORY, 3, mean_text, |(_, of)| Some(of.theory?.records.into())),
            Column::new("awaited", 0, mean_text, |(_, of)| Some(of.per_user?.awaited_records)),
            Column::new(THEORY, 1, mean_text, |(_, of)| Some(of.theory?.awaited_records.into())),
            Column::new("messages", 0, mean_text, |(_, of)| Some(of.per_user?.messages)),
            Column::new(THEORY, 2, mean_text, |(_, of)| Some(of.theory?.messages.into())),
        ],
    ),
    (
        "First attempts that met a lock, and retries of a transaction:",
        &[
            Column::new("refused", 0, share_text, |(_, of)| Some(of.per_user?.refused)),
            Column::new(THEORY, 0, share_text, |(_, of)| Some(of.theory?.refused)),
            Column::new("retries", 0, mean_text, |(_, of)| Some(of.per_user?.retries)),
        ],
    ),
    (
        "Transactions that were delayed or went wrong:",
        &[
            Column::new("in doubt", 0, thousands, |(_, of)| Some(of.in_doubt as f64)),
            Column::new("longest", 1, time_text, |(_, of)| Some(of.longest_doubt_ns? as f64)),
            Column::new("blocked", 2, thousands, |(_, of)| Some(of.counts.blocked as f64)),
            Column::new("timeouts", 3, thousands, |(_, of)| Some(of.counts.timeouts as f64)),
            Column::new("rollbacks", 4, thousands, |(_, of)| Some(of.counts.rollbacks as f64)),
            Column::new("unsettled", 0, thousands, |(_, of)| Some(of.unsettled as f64)),
            Column::new("split", 0, thousands, |(_, of)| Some(of.split as f64)),
            Column::new("anomalies", 0, thousands, |(_, of)| Some(of.counts.anomalies as f64)),
        ],
    ),
];

fn p50(times: Percentiles) -> Option<f64> {
    times.if_any().map(|times| times.p50 as f64)
}

fn mean_text(mean: f64) -> String {
    trimmed(&format!("{mean:.2}"))
}

fn share_text(share: f64) -> String {
    format!("{:.2} %", share * 100.0)
}
