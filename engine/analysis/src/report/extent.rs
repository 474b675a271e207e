//! The values that an axis makes room for. An overloaded point or a wild repetition may lie beyond them.

use super::document::{Dot, ReportUnit};
use crate::lists::bounds;

/// Largest factor by which overloaded points and ranges extend an axis.
const MAX_STRETCH: f64 = 2.5;

/// A median with its range.
#[derive(Clone, Copy)]
pub(super) struct Spread {
    pub(super) value: f64,
    pub(super) range: Option<[f64; 2]>,
    pub(super) is_overloaded: bool,
}

/// Returns the values for a vertical axis.
pub(super) fn of_heights<'a>(unit: ReportUnit, dots: impl Iterator<Item = &'a Dot>) -> Vec<f64> {
    of(unit, dots.map(|dot| Spread { value: dot.y, range: dot.y_range, is_overloaded: dot.is_overloaded() }))
}

/// Returns the medians, and what lies near them. A time under overload only tells the length of the run, so it counts as a
/// median only if there is no other.
pub(super) fn of(unit: ReportUnit, spreads: impl Iterator<Item = Spread>) -> Vec<f64> {
    let spreads: Vec<Spread> = spreads.collect();
    let counts_all = unit != ReportUnit::Nanoseconds || spreads.iter().all(|spread| spread.is_overloaded);
    let medians = spreads.iter().filter(|spread| counts_all || !spread.is_overloaded).map(|spread| spread.value);
    let [least, most] = bounds(medians.filter(|&value| value > 0.0));
    let near = if most > 0.0 { least / MAX_STRETCH..=most * MAX_STRETCH } else { 0.0..=f64::MAX };
    let ends = spreads.iter().filter_map(|spread| spread.range).flatten().filter(|end| near.contains(end));
    spreads.iter().map(|spread| spread.value.min(*near.end())).chain(ends).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reach(unit: ReportUnit, spreads: &[Spread]) -> Vec<f64> {
        bounds(of(unit, spreads.iter().copied())).to_vec()
    }

    const HELD: Spread = Spread { value: 10.0, range: Some([9.0, 12.0]), is_overloaded: false };
    const OVERLOADED: Spread = Spread { value: 5000.0, range: None, is_overloaded: true };

    #[test]
    fn overload_bounds_times_only_beside_another_line() {
        assert_eq!(reach(ReportUnit::Nanoseconds, &[HELD, OVERLOADED]), [9.0, 25.0]);
        assert_eq!(reach(ReportUnit::Nanoseconds, &[OVERLOADED]), [5000.0, 5000.0]);
        assert_eq!(reach(ReportUnit::PerSecond, &[HELD, OVERLOADED]), [9.0, 5000.0]);
    }

    #[test]
    fn a_wild_range_counts_only_if_all_medians_are_zero() {
        let wild = Spread { range: Some([0.0, 900.0]), ..HELD };
        assert_eq!(reach(ReportUnit::Number, &[HELD, wild]), [9.0, 12.0]);
        assert_eq!(reach(ReportUnit::Number, &[Spread { value: 0.0, ..wild }]), [0.0, 900.0]);
    }
}
