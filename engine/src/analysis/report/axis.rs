//! Ranges and ticks of axes.

use super::document::{Axis, ReportUnit};
use crate::analysis::lists::bounds;
use crate::figures::{Figure, Scale};
use crate::text::{digits, short_time_text, thousands, time_text, trimmed};

/// Ratio of the largest to the smallest value from which an axis is logarithmic.
const WIDE: f64 = 30.0;
/// Ratio of its ends below which a logarithmic axis has ten ticks for each power of ten.
const NARROW: f64 = 5.0;
/// Fewest ticks whose distances show that an axis is logarithmic. An axis with fewer grows to the next ticks.
const MIN_LOG_TICKS: usize = 3;

impl Axis {
    /// Creates an axis from zero to beyond all `values`, with round steps.
    pub(super) fn linear(label: &str, unit: ReportUnit, values: impl IntoIterator<Item = f64>) -> Self {
        let most = values.into_iter().filter(|value| value.is_finite()).fold(0.0, f64::max);
        let most = if most > 0.0 { most } else { 1.0 };
        let power = 10_f64.powf((most / 5.0).log10().floor());
        let step = [1.0, 2.0, 5.0, 10.0].map(|times| times * power).into_iter().find(|step| most / step <= 6.0);
        let step = step.unwrap_or(10.0 * power);
        let count = (most / step * 1.000_001).floor() as u32 + 1;
        let ticks: Vec<f64> = (0..=count).map(|tick| f64::from(tick) * step).collect();
        let max = most * 1.06;
        let ticks = ticks.into_iter().filter(|&tick| tick <= max).collect();
        Self { label: label.into(), unit, log: false, min: 0.0, max, ticks }
    }

    /// Creates a logarithmic axis from below all positive `values` to above them.
    pub(super) fn log(label: &str, unit: ReportUnit, values: impl IntoIterator<Item = f64>) -> Self {
        let positive = values.into_iter().filter(|&value| value > 0.0 && value.is_finite());
        let [least, most] = bounds(positive);
        let (least, most) = if most > 0.0 { (least, most) } else { (1.0, 10.0) };
        let (min, max) = (least / 1.15, most * 1.15);
        let (first, last) = (min.log10().floor() as i32, max.log10().ceil() as i32);
        let times: &[f64] = match last - first {
            _ if max < NARROW * min => &[1.0, 1.2, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0],
            ..=4 => &[1.0, 2.0, 5.0],
            _ => &[1.0],
        };
        let round = |exponent: i32| times.iter().map(move |times| times * 10_f64.powi(exponent));
        let all: Vec<f64> = (first..=last).flat_map(round).collect();
        let below = all.iter().copied().filter(|&tick| tick <= min).fold(min, |_, tick| tick);
        let above = all.iter().copied().find(|&tick| tick >= max).unwrap_or(max);
        let inside = |from: f64, to: f64| all.iter().copied().filter(|tick| (from..=to).contains(tick)).collect();
        let ticks: Vec<f64> = inside(min, max);
        let (min, max, ticks) =
            if ticks.len() < MIN_LOG_TICKS { (below, above, inside(below, above)) } else { (min, max, ticks) };
        let every = ticks.len().div_ceil(12);
        Self { label: label.into(), unit, log: true, min, max, ticks: ticks.into_iter().step_by(every).collect() }
    }

    /// Creates an axis that is logarithmic if the values are far apart.
    pub(super) fn fitting(label: &str, unit: ReportUnit, values: &[f64]) -> Self {
        let positive = || values.iter().copied().filter(|&value| value > 0.0);
        let [least, most] = bounds(positive());
        if most > WIDE * least { Self::log(label, unit, positive()) } else { Self::linear(label, unit, positive()) }
    }

    /// Returns the label, with a note if the axis is logarithmic.
    pub(super) fn caption(&self) -> String {
        if self.log { format!("{} (log scale)", self.label) } else { self.label.clone() }
    }

    /// Returns the ends of the drawn axis, as logarithms if it is logarithmic.
    pub(super) fn range(&self) -> [f64; 2] {
        [self.place(self.min), self.place(self.max)]
    }

    /// Returns the place of a value on the drawn axis, cut off at its ends.
    pub(super) fn place(&self, value: f64) -> f64 {
        let inside = value.clamp(self.min, self.max);
        if self.log { inside.log10() } else { inside }
    }
}

impl ReportUnit {
    pub(super) fn of(figure: Figure) -> Self {
        match figure.scale {
            Scale::PerSecond => Self::PerSecond,
            Scale::Time => Self::Nanoseconds,
            Scale::Share | Scale::Percent => Self::Share,
            Scale::Times => Self::Times,
            Scale::Bytes => Self::Bytes,
            Scale::Number => Self::Number,
        }
    }

    /// Formats a value with its unit.
    pub fn text(self, value: f64) -> String {
        match self {
            Self::PerSecond => format!("{} /s", thousands(value)),
            Self::Nanoseconds => time_text(value),
            Self::Seconds => format!("{} s", digits(value)),
            Self::Nines => format!("p{}", trimmed(&format!("{:.6}", 100.0 - 100.0 / value))),
            Self::Share => format!("{} %", trimmed(&digits(value * 100.0))),
            Self::Times if value < 10.0 => format!("{value:.2}x"),
            Self::Times if value < 100.0 => format!("{value:.1}x"),
            Self::Times => format!("{value:.0}x"),
            Self::Bytes => format!("{} B", digits(value)),
            Self::Number => trimmed(&digits(value)),
        }
    }

    /// Formats a value as briefly as possible, for a tick.
    pub(super) fn tick(self, value: f64) -> String {
        match self {
            Self::PerSecond | Self::Number if value >= 10_000.0 => thousands_short(value),
            Self::PerSecond => trimmed(&format!("{value:.3}")),
            Self::Seconds => format!("{} s", Self::Number.tick(value)),
            Self::Bytes => format!("{} B", Self::Number.tick(value)),
            Self::Nanoseconds => short_time_text(value),
            Self::Share => format!("{} %", trimmed(&format!("{:.6}", value * 100.0))),
            Self::Number if value == 0.0 || value >= 0.001 => trimmed(&format!("{value:.4}")),
            Self::Nines | Self::Times | Self::Number => self.text(value),
        }
    }
}

/// Formats a large number briefly, such as `20k` or `1.5M`.
fn thousands_short(value: f64) -> String {
    let (value, unit) = match value {
        _ if value >= 1e9 => (value / 1e9, "G"),
        _ if value >= 1e6 => (value / 1e6, "M"),
        _ => (value / 1e3, "k"),
    };
    format!("{}{unit}", trimmed(&format!("{value:.2}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_axis_holds_its_values_and_has_labels() {
        for values in
            [vec![], vec![0.0], vec![3.0], vec![120.0, 130.0], vec![1e-7, 1.0], vec![1.0, 1e9], vec![f64::NAN]]
        {
            for axis in [
                Axis::linear("", ReportUnit::Number, values.clone()),
                Axis::log("", ReportUnit::Number, values.clone()),
                Axis::fitting("", ReportUnit::Number, &values),
            ] {
                assert!(axis.min < axis.max && (2..=14).contains(&axis.ticks.len()), "{values:?}: {axis:?}");
                assert!(axis.ticks.iter().all(|tick| (axis.min..=axis.max).contains(tick)), "{axis:?}");
                let holds = |value: &f64| (axis.min..=axis.max).contains(value) || axis.log && *value <= 0.0;
                assert!(values.iter().filter(|value| !value.is_nan()).all(holds), "{values:?}: {axis:?}");
            }
        }
    }

    #[test]
    fn a_logarithmic_axis_says_so_and_has_three_ticks() {
        for values in [[1.13e6, 2.26e6], [120.0, 130.0], [1.3, 8.0], [3.0, 3.0], [1.0, 1e9]] {
            let axis = Axis::log("p50", ReportUnit::Nanoseconds, values);
            assert!(axis.ticks.len() >= MIN_LOG_TICKS, "{axis:?}");
            assert_eq!(axis.caption(), "p50 (log scale)");
        }
    }

    #[test]
    fn labels_are_short() {
        let ticks = [
            (ReportUnit::PerSecond, 20_000.0, "20k"),
            (ReportUnit::PerSecond, 1_500_000.0, "1.5M"),
            (ReportUnit::Nanoseconds, 1e6, "1 ms"),
            (ReportUnit::Nanoseconds, 2.5e9, "2.5 s"),
            (ReportUnit::Nines, 2.0, "p50"),
            (ReportUnit::Nines, 1000.0, "p99.9"),
            (ReportUnit::Share, 0.2, "20 %"),
            (ReportUnit::Number, 0.5, "0.5"),
            (ReportUnit::Seconds, 1.5, "1.5 s"),
            (ReportUnit::Bytes, 20_000.0, "20k B"),
        ];
        for (unit, value, text) in ticks {
            assert_eq!(unit.tick(value), text);
        }
    }
}
