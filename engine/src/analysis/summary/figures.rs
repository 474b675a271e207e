//! Tables of results over many trials, with a row for each point and repetition.

use super::order::Order;
use super::row::{Coordinates, coordinate_text};
use crate::results::{Spread, axis_text};
use crate::spec::Spec;
use crate::text::{digits, terminal, two_digits};

/// Layout of the table for results of type `R`.
pub(crate) struct Table<R: 'static> {
    pub(super) title: &'static str,
    pub(super) legend: &'static str,
    /// Returns a result's coordinates and the number of its repetition.
    pub(super) place: fn(&R) -> (&Coordinates, usize),
    pub(super) columns: &'static [Column<R>],
}

/// Column of figures, named as in the report.
pub(super) struct Column<R> {
    title: &'static str,
    /// Priority for removal on narrow terminals; the highest rank goes first.
    rank: u8,
    of: fn(&R) -> Option<String>,
}

impl<R> Column<R> {
    pub(super) const fn new(title: &'static str, rank: u8, of: fn(&R) -> Option<String>) -> Self {
        Self { title, rank, of }
    }
}

impl<R> Table<R> {
    /// Formats title, table and legend for `width` columns; `None` without results.
    pub(crate) fn text(&self, results: &[R], spec: &Spec, width: usize) -> Option<String> {
        let legend = terminal::wrap(&format!(" {}", self.legend), width, " ");
        Some(format!("{}, means over the trials:\n{}\n{legend}", self.title, self.bare(results, spec, width)?))
    }

    /// Formats the table alone: its rows in the order of the config, without empty columns.
    pub(super) fn bare(&self, results: &[R], spec: &Spec, width: usize) -> Option<String> {
        let (axes, repetitions): (Vec<_>, Vec<_>) = results.iter().map(self.place).unzip();
        let places = Order::of(spec).places(&axes, &[]);
        let mut rows: Vec<usize> = (0..results.len()).collect();
        rows.sort_by_key(|&row| (places[row], repetitions[row]));
        let axis =
            |axis| terminal::Column::names(axis, rows.iter().map(|&row| coordinate_text(axis_text(axes[row], axis))));
        let figure = |&Column { title, rank, of }: &Column<R>| {
            terminal::Column::figures(title, rank, rows.iter().map(|&row| of(&results[row]).unwrap_or_default()))
        };
        let names = spec.varied().into_iter().map(axis);
        let figures = self.columns.iter().map(figure).filter(|column| !column.is_empty());
        (!rows.is_empty()).then(|| terminal::table(names.chain(figures).collect(), width))
    }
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
