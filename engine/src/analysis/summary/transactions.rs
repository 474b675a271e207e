//! Tables of transactions, shown below the table of commands.

use super::Row;
use crate::results::{Percentiles, PointResult, TransactionResult};
use crate::spec::Spec;
use crate::text::terminal::{self, wrap};
use crate::text::{NONE, thousands, time_text, trimmed};

/// A figure of transactions, named as in the report. Columns with nothing but zeros are left out.
struct Column {
    title: &'static str,
    of: fn(&PointResult, &TransactionResult) -> Option<f64>,
    text: fn(f64) -> String,
    /// Priority for removal on narrow terminals; the highest rank goes first.
    rank: u8,
}

/// Formats the tables that have any figure, for `width` columns.
pub(crate) fn transactions(rows: &[Row<'_>], spec: &Spec, width: usize) -> Vec<String> {
    let rows: Vec<&Row<'_>> = rows.iter().filter(|row| row.runs[0].transactions.is_some()).collect();
    let table = |&(title, columns): &(&str, &[Column])| {
        let figures: Vec<_> = columns.iter().filter_map(|column| column.filled(&rows)).collect();
        let names = spec.varied().into_iter().map(|axis| terminal::Column {
            title: axis.to_owned(),
            cells: rows.iter().map(|row| row.coordinate(axis)).collect(),
            is_figure: false,
            rank: 0,
        });
        figures.first().filter(|first| first.title != THEORY)?;
        Some(format!("{}\n{}", wrap(title, width, ""), terminal::table(names.chain(figures).collect(), width)))
    };
    TABLES.iter().filter_map(table).collect()
}

impl Column {
    const fn new(
        title: &'static str,
        rank: u8,
        text: fn(f64) -> String,
        of: fn(&PointResult, &TransactionResult) -> Option<f64>,
    ) -> Self {
        Self { title, of, text, rank }
    }

    fn filled(&self, rows: &[&Row<'_>]) -> Option<terminal::Column> {
        let medians = rows.iter().map(|row| row.median(|run| (self.of)(run, run.transactions.as_ref()?)));
        medians.clone().flatten().any(|median| median > 0.0).then(|| terminal::Column {
            title: self.title.to_owned(),
            cells: medians.map(|median| median.map_or_else(|| NONE.to_owned(), self.text)).collect(),
            is_figure: true,
            rank: self.rank,
        })
    }
}

const THEORY: &str = "theory";

const TABLES: [(&str, &[Column]); 4] = [
    (
        "Each command above is a transaction. Its p50, and theory for an idle cluster:",
        &[
            Column::new("answered", 0, time_text, |run, _| p50(run.response_ns)),
            Column::new(THEORY, 1, time_text, |_, of| Some(of.theory?.answered_ns? as f64)),
            Column::new("settled", 0, time_text, |_, of| p50(of.settled_ns)),
            Column::new(THEORY, 2, time_text, |_, of| Some(of.theory?.settled_ns? as f64)),
            Column::new("held", 0, time_text, |_, of| p50(of.held_ns)),
            Column::new(THEORY, 3, time_text, |_, of| Some(of.theory?.held_ns? as f64)),
        ],
    ),
    (
        "Log records and messages of a transaction, and theory without retries:",
        &[
            Column::new("records", 0, mean_text, |_, of| Some(of.per_user?.records)),
            Column::new(THEORY, 3, mean_text, |_, of| Some(of.theory?.records.into())),
            Column::new("awaited", 0, mean_text, |_, of| Some(of.per_user?.awaited_records)),
            Column::new(THEORY, 1, mean_text, |_, of| Some(of.theory?.awaited_records.into())),
            Column::new("messages", 0, mean_text, |_, of| Some(of.per_user?.messages)),
            Column::new(THEORY, 2, mean_text, |_, of| Some(of.theory?.messages.into())),
        ],
    ),
    (
        "First attempts that met a lock, and retries of a transaction:",
        &[
            Column::new("refused", 0, share_text, |_, of| Some(of.per_user?.refused)),
            Column::new(THEORY, 0, share_text, |_, of| Some(of.theory?.refused)),
            Column::new("retries", 0, mean_text, |_, of| Some(of.per_user?.retries)),
        ],
    ),
    (
        "Transactions that were delayed or went wrong:",
        &[
            Column::new("in doubt", 0, thousands, |_, of| Some(of.in_doubt as f64)),
            Column::new("longest", 1, time_text, |_, of| Some(of.longest_doubt_ns? as f64)),
            Column::new("blocked", 2, thousands, |_, of| Some(of.counts.blocked as f64)),
            Column::new("timeouts", 3, thousands, |_, of| Some(of.counts.timeouts as f64)),
            Column::new("rollbacks", 4, thousands, |_, of| Some(of.counts.rollbacks as f64)),
            Column::new("unsettled", 0, thousands, |_, of| Some(of.unsettled as f64)),
            Column::new("split", 0, thousands, |_, of| Some(of.split as f64)),
            Column::new("anomalies", 0, thousands, |_, of| Some(of.counts.anomalies as f64)),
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
