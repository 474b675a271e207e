//! Tables whose figures are medians, as of faults and of transactions.

use super::row::Row;
use crate::analysis::lists::median;
use crate::spec::Spec;
use crate::text::{NONE, terminal};

/// Row of a table, whose figures are medians over its `items`.
pub(super) struct Line<'a, T> {
    pub(super) row: &'a Row<'a>,
    pub(super) name: String,
    pub(super) items: Vec<T>,
}

/// Figure of an item, named as in the report.
pub(super) struct Column<T> {
    title: &'static str,
    of: fn(&T) -> Option<f64>,
    text: fn(f64) -> String,
    /// Priority for removal on narrow terminals; the highest rank goes first.
    rank: u8,
}

impl<T> Column<T> {
    pub(super) const fn new(title: &'static str, rank: u8, text: fn(f64) -> String, of: fn(&T) -> Option<f64>) -> Self {
        Self { title, of, text, rank }
    }

    /// Returns the cells for these lines, if any of their medians `matters`.
    pub(super) fn filled(&self, lines: &[Line<'_, T>], matters: fn(f64) -> bool) -> Option<terminal::Column> {
        let medians = lines.iter().map(|line| median(&line.items.iter().filter_map(self.of).collect::<Vec<_>>()));
        let cells = medians.clone().map(|median| median.map_or_else(|| NONE.to_owned(), self.text));
        medians.flatten().any(matters).then(|| terminal::Column::figures(self.title, self.rank, cells))
    }
}

/// Returns a column for each axis that varies.
pub(super) fn axes<T>(lines: &[Line<'_, T>], spec: &Spec) -> Vec<terminal::Column> {
    let column = |axis| terminal::Column::names(axis, lines.iter().map(|line| line.row.coordinate(axis)));
    spec.varied().into_iter().map(column).collect()
}
