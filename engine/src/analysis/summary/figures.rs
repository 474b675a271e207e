//! Tables of results over many trials, with a row for each point and repetition.

use serde_json::{Map, Value as Json};

use super::Order;
use crate::results::{ConvergenceResult, DetectionResult, EpidemicResult, Spread};
use crate::spec::Spec;
use crate::text::{digits, terminal, two_digits};

/// Result shown in a row.
pub(super) trait Line {
    /// Returns the point's coordinates and the number of the repetition.
    fn place(&self) -> (&Map<String, Json>, usize);
    /// Returns a coordinate as text.
    fn axis(&self, name: &str) -> String;
}

impl Line for EpidemicResult {
    fn place(&self) -> (&Map<String, Json>, usize) {
        (&self.axes, self.repetition)
    }

    fn axis(&self, name: &str) -> String {
        self.axis(name)
    }
}

impl Line for ConvergenceResult {
    fn place(&self) -> (&Map<String, Json>, usize) {
        (&self.axes, self.repetition)
    }

    fn axis(&self, name: &str) -> String {
        self.axis(name)
    }
}

impl Line for DetectionResult {
    fn place(&self) -> (&Map<String, Json>, usize) {
        (&self.axes, self.repetition)
    }

    fn axis(&self, name: &str) -> String {
        self.axis(name)
    }
}

/// Column of figures, named as in the report.
pub(super) struct Column<R> {
    pub(super) title: &'static str,
    /// Priority for removal on narrow terminals; the highest rank goes first.
    pub(super) rank: u8,
    pub(super) of: fn(&R) -> Option<String>,
}

/// Formats a table for `width` columns, its rows in the order of the config, without empty columns; `None` without rows.
pub(super) fn table<R: Line>(results: &[R], spec: &Spec, columns: &[Column<R>], width: usize) -> Option<String> {
    let axes: Vec<_> = results.iter().map(|row| row.place().0).collect();
    let mut rows: Vec<(Option<usize>, &R)> = Order::of(spec).places(&axes, &[]).into_iter().zip(results).collect();
    rows.sort_by_key(|(place, row)| (*place, row.place().1));
    let rows: Vec<&R> = rows.into_iter().map(|(_, row)| row).collect();
    let axis = |axis: &str| terminal::Column {
        title: axis.to_owned(),
        cells: rows.iter().map(|row| super::coordinate_text(row.axis(axis))).collect(),
        is_figure: false,
        rank: 0,
    };
    let figure = |column: &Column<R>| terminal::Column {
        title: column.title.to_owned(),
        cells: rows.iter().map(|row| (column.of)(row).unwrap_or_default()).collect(),
        is_figure: true,
        rank: column.rank,
    };
    let names = spec.varied().into_iter().map(axis);
    let figures = columns.iter().map(figure).filter(|column| !column.is_empty());
    (!rows.is_empty()).then(|| terminal::table(names.chain(figures).collect(), width))
}

/// Formats the mean, with half of its 95 % interval unless that is zero.
pub(super) fn with_interval(figure: &Spread) -> String {
    match figure.half_interval.filter(|&half| half > 0.0) {
        Some(half) => {
            let half = two_digits(half);
            // The mean has no more decimals than the interval.
            let decimals = half.split_once('.').map_or(0, |(_, decimals)| decimals.len());
            let mean = if half.contains('e') { digits(figure.mean) } else { format!("{:.decimals$}", figure.mean) };
            format!("{mean} \u{b1}{half}")
        }
        None => digits(figure.mean),
    }
}

/// Formats a share in percent, with half of its interval.
pub(super) fn percent(share: &Spread) -> String {
    let half_interval = share.half_interval.map(|half| half * 100.0);
    format!("{} %", with_interval(&Spread { mean: share.mean * 100.0, half_interval, ..*share }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mean_has_as_many_digits_as_its_interval() {
        let text = |mean: f64, half: f64| {
            with_interval(&Spread { mean, sd: 0.0, p50: mean, p99: mean, max: mean, half_interval: Some(half) })
        };
        assert_eq!(
            [text(6.5, 0.98), text(1.34, 0.0392), text(812.3, 14.0)],
            ["6.50 \u{b1}0.98", "1.340 \u{b1}0.039", "812 \u{b1}14"]
        );
        assert_eq!(text(17.83, 0.0), "17.83");
    }
}
