//! The trend of a figure over an amount, such as nodes or batch size, and the value at which the amount stops paying.

use std::cmp::Ordering;

use quorumbench_harness::results::doubts::TroubleSeverity;
use quorumbench_harness::spec::duration_ns;
use quorumbench_harness::text::{bytes_text, short_time_text, three_digits};

use super::cells::{Cell, Cells, Row};
use super::difference::{Difference, Evidence};
use super::findings::{Law, MIN_GAIN};
use crate::analysis::lists::bounds;
use crate::analysis::points::{amount, contenders};

/// Greatest distance of a value from a law of growth, as a share of the range of all values.
const MAX_MISFIT: f64 = 0.05;

/// The trend of one row.
pub(super) struct Trend<'a> {
    pub(super) row: &'a Row<'a>,
    /// The cells that show it, by rising amount.
    pub(super) line: Vec<&'a Cell<'a>>,
    /// The cells whose figure tells only how long an overloaded run was, and a last one that is too noisy, each with that doubt.
    pub(super) left_out: Vec<(&'a Cell<'a>, &'static str)>,
    /// The first cell and the last. If these do not differ, the second is the one that is least like the first.
    pub(super) ends: [&'a Cell<'a>; 2],
    pub(super) difference: Difference,
}

impl<'a> Trend<'a> {
    /// Returns `None` unless the row has two values.
    pub(super) fn of(cells: &Cells<'_>, row: &'a Row<'a>) -> Option<Self> {
        let axis = cells.quantity()?;
        let valued = row.cells.iter().filter(|cell| cell.estimate.is_some() && amount(cell.point.axis(axis)).is_some());
        let mut line = contenders(valued, |cell| cell.point);
        let failing = |cell: &Cell<'_>| {
            let mut troubles = cell.doubts.iter().map(|doubt| doubt.trouble);
            troubles.find(|it| it.severity == TroubleSeverity::Failing && !it.compares_if_shared).map(|it| it.mark)
        };
        let mut left_out: Vec<_> = line.iter().filter_map(|&cell| Some((cell, failing(cell)?))).collect();
        if cells.figure.is_of_faults() || line.len() - left_out.len() < 2 {
            left_out.clear();
        } else {
            line.retain(|cell| failing(cell).is_none());
        }
        let (&first, later) = line.split_first()?;
        let all: Vec<_> = later.iter().map(|&cell| (cell, Difference::of(cells, [first, cell]))).collect();
        let unlikeness = |(_, difference): &&(&Cell<'_>, Difference)| match difference.evidence {
            Evidence::Same(share) => (0, share),
            Evidence::Noisy | Evidence::Bounded => (1, 0.0),
            Evidence::Differs => (2, difference.ratio.ln().abs()),
        };
        let least_like = all.iter().max_by(|a, b| unlikeness(a).partial_cmp(&unlikeness(b)).unwrap_or(Ordering::Equal));
        let &(last, difference) = all.last().filter(|(_, it)| it.evidence == Evidence::Differs).or(least_like)?;
        // A statement about a part of the range must not hide a larger change beyond it.
        if let Some(&(end, _)) = all.last().filter(|(_, it)| it.evidence == Evidence::Noisy)
            && difference.evidence == Evidence::Differs
        {
            left_out.push((end, "too noisy to tell"));
        }
        Some(Self { row, line, left_out, ends: [first, last], difference })
    }

    /// Returns the value at which the amount stops paying, if that is inside the range.
    pub(super) fn knee(&self, cells: &Cells<'_>) -> Option<Law> {
        let line = self.exact_line()?;
        let gains = |from: &Cell<'_>, to: &Cell<'_>| {
            let gain = (to.value() - from.value()) * if cells.figure.more_is_better { 1.0 } else { -1.0 };
            gain > 0.0 && gain >= MIN_GAIN * from.value().min(to.value())
        };
        let enough = (0..line.len()).find(|&at| !line[at + 1..].iter().any(|later| gains(line[at], later)))?;
        let (knee, last) = (line[enough], line[line.len() - 1]);
        if enough + 1 == line.len()
            || !gains(line[0], knee)
            || knee.handicap(line, |it| it.severity == TroubleSeverity::Failing).is_some()
        {
            None
        } else if gains(last, knee) && Difference::of(cells, [knee, last]).evidence == Evidence::Differs {
            Some(Law::Optimum { at: knee.name.clone() })
        } else {
            let is_level = line[enough..].iter().all(|cell| cell.value().total_cmp(&knee.value()).is_eq());
            Some(Law::Plateau { from: knee.name.clone(), gain: if is_level { 0.0 } else { MIN_GAIN } })
        }
    }

    /// Returns a law of growth that all values follow.
    pub(super) fn growth(&self, axis: &str) -> Option<Law> {
        let dot = |cell: &&Cell<'_>| Some([amount(cell.point.axis(axis))?, cell.value()]);
        let dots: Vec<[f64; 2]> = self.exact_line()?.iter().filter_map(dot).collect();
        let [low, high] = bounds(dots.iter().map(|dot| dot[1]));
        if high <= low * (1.0 + MIN_GAIN) {
            return None;
        }
        let (least, most) = (dots[0][0], dots[dots.len() - 1][0]);
        let factor = if most / least >= 100.0 { 10.0_f64 } else { 2.0 };
        if let Some(slope) = slope(&dots, false, false) {
            let size = 10.0_f64.powf(((most - least) / 2.0).log10().floor());
            let step = match self.line[self.line.len() - 1].point.axis(axis) {
                text if text.parse::<f64>().is_ok() => three_digits(size),
                text if duration_ns(text).is_ok() => short_time_text(size),
                _ => bytes_text(size),
            };
            Some(Law::Linear { step, adds: slope * size })
        } else if let Some(slope) = slope(&dots, true, false) {
            Some(Law::Logarithmic { factor, adds: slope * factor.ln() })
        } else {
            slope(&dots, true, true).map(|slope| Law::Power { factor, times: factor.powf(slope) })
        }
    }

    /// Returns the cells if they are enough for a shape, and none is a lower bound.
    fn exact_line(&self) -> Option<&[&'a Cell<'a>]> {
        (self.line.len() > 2 && self.line.iter().all(|cell| cell.is_exact())).then_some(&self.line)
    }
}

/// Returns the slope from the first dot to the last on these scales, if all dots are near that line.
fn slope(dots: &[[f64; 2]], log_x: bool, log_y: bool) -> Option<f64> {
    let scaled = |&[x, y]: &[f64; 2]| [if log_x { x.ln() } else { x }, if log_y { y.ln() } else { y }];
    let ([x0, y0], [x1, y1]) = (scaled(dots.first()?), scaled(dots.last()?));
    let slope = (y1 - y0) / (x1 - x0);
    // On a linear scale, values of several decades would all be near the first.
    let is_near = |dot: &[f64; 2]| {
        let [x, y] = scaled(dot);
        let misfit = (y0 + slope * (x - x0) - y).abs();
        misfit <= MAX_MISFIT * (y1 - y0).abs() && misfit <= 2.0 * MAX_MISFIT * if log_y { 1.0 } else { y }
    };
    dots.iter().all(is_near).then_some(slope)
}
