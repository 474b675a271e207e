//! Ranges and ticks of axes.

use quorumbench_config::sorting::SharedSort;
use quorumbench_config::spec::metrics::{Metric, Scale};
use quorumbench_config::text::{digits, short_time_text, thousands, three_digits, time_text, trimmed};

use super::document::{Axis, ReportUnit};
use crate::lists::bounds;

/// Ratio of the largest value to the lower quartile from which an axis is logarithmic.
const WIDE: f64 = 20.0;
/// Ratio of its ends below which a logarithmic axis has ten ticks for each power of ten.
const NARROW: f64 = 5.0;
/// Fewest ticks whose distances show that an axis is logarithmic. An axis with fewer grows to the next ticks.
const MIN_LOG_TICKS: usize = 3;
/// Greatest factor by which a logarithmic axis reaches below its values for a tick.
const MAX_TICK_RATIO: f64 = 2.5;
/// Most values of a config that each get a tick.
const MAX_TICKS: usize = 12;
/// Ratio of the largest to the smallest value of a config from which their axis may be logarithmic.
const MIN_LOG_RATIO: f64 = 8.0;
/// Room beyond the outermost values, as a share of the distance between them.
const MARGIN: f64 = 0.05;
/// Room between zero and the rest of a logarithmic axis, as a share of that rest.
const ZERO_GAP: f64 = 0.15;

impl Axis {
    /// Creates an axis from zero to beyond all `values`, with round steps.
    pub(super) fn linear(label: &str, unit: ReportUnit, values: impl IntoIterator<Item = f64>) -> Self {
        let most = values.into_iter().filter(|value| value.is_finite()).fold(0.0, f64::max);
        let most = if most.is_normal() { most } else { 1.0 };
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
        let margin = (most / least).powf(MARGIN).max(1.15);
        let (min, max) = (least / margin, most * margin);
        let (first, last) = (min.log10().floor() as i32, max.log10().ceil() as i32);
        let times: &[f64] = match max / min {
            ..NARROW => &[1.0, 1.2, 1.5, 2.0, 2.5, 3.0, 4.0, 5.0, 6.0, 8.0],
            NARROW..30.0 => &[1.0, 2.0, 3.0, 5.0],
            30.0..3000.0 => &[1.0, 2.0, 5.0],
            _ => &[1.0],
        };
        let round = |exponent: i32| times.iter().map(move |times| times * 10_f64.powi(exponent));
        let all: Vec<f64> = (first..=last).flat_map(round).collect();
        // The lowest values are often the commonest, and need a tick below them.
        let nearby = all.iter().rfind(|tick| (least / MAX_TICK_RATIO..=least).contains(tick));
        let min = nearby.map_or(min, |tick| tick.min(min));
        let below = all.iter().copied().filter(|&tick| tick <= min).fold(min, |_, tick| tick);
        let above = all.iter().copied().find(|&tick| tick >= max).unwrap_or(max);
        let inside = |from: f64, to: f64| all.iter().copied().filter(|tick| (from..=to).contains(tick)).collect();
        let ticks: Vec<f64> = inside(min, max);
        let (min, max, ticks) =
            if ticks.len() < MIN_LOG_TICKS { (below, above, inside(below, above)) } else { (min, max, ticks) };
        let every = ticks.len().div_ceil(MAX_TICKS);
        Self { label: label.into(), unit, log: true, min, max, ticks: ticks.into_iter().step_by(every).collect() }
    }

    /// Creates an axis that is logarithmic if a linear one would flatten a quarter of the values.
    pub(super) fn fitting(label: &str, unit: ReportUnit, values: &[f64]) -> Self {
        let mut positive: Vec<f64> = values.iter().copied().filter(|&value| value > 0.0).collect();
        positive.shared_sort_by(f64::total_cmp);
        if positive.last().is_some_and(|&most| most > WIDE * positive[(positive.len() - 1) / 4]) {
            Self::log(label, unit, positive).with_zero_of(values)
        } else {
            Self::linear(label, unit, positive)
        }
    }

    /// Creates an axis that need not begin at zero, so that small differences show. It is logarithmic for wide ones.
    pub fn around(label: &str, unit: ReportUnit, values: impl IntoIterator<Item = f64>) -> Self {
        let values: Vec<f64> = values.into_iter().collect();
        let [least, most] = bounds(values.iter().copied());
        let is_count = unit == ReportUnit::Number && values.iter().all(|value| value.fract() == 0.0 && *value < 100.0);
        if is_count || !(least > 0.0 && most < 2.0 * least) {
            return if least > 0.0 && most > NARROW * least {
                Self::log(label, unit, values)
            } else {
                Self::fitting(label, unit, &values)
            };
        }
        let margin = (0.1 * (most - least)).max(MARGIN * most);
        let (min, max) = (least - margin, most + margin);
        let step = Self::linear(label, unit, [max - min]).ticks[1];
        let ticks = ((min / step).ceil() as u32..=(max / step) as u32).map(|count| f64::from(count) * step).collect();
        Self { label: label.into(), unit, log: false, min, max, ticks }
    }

    /// Returns the label of a tick: its name, if the values from 1 on have `names`.
    pub(super) fn tick_text(&self, value: f64, names: &[String]) -> String {
        let name = (value as usize).checked_sub(1).and_then(|index| names.get(index));
        name.cloned().unwrap_or_else(|| self.unit.tick(value))
    }

    /// Creates an axis through the values of a config, on the scale that spaces them more evenly.
    pub(super) fn through(label: &str, unit: ReportUnit, mut values: Vec<f64>) -> Self {
        values.shared_sort_by(f64::total_cmp);
        let [first, last] = bounds(values.iter().copied());
        let [least, _] = bounds(values.iter().copied().filter(|&value| value > 0.0));
        let linear = Self::linear(label, unit, [last]);
        let log = Self::log(label, unit, [least, last]).with_zero_of(&values);
        let is_log = last >= MIN_LOG_RATIO * least && log.narrowest_gap(&values) > linear.narrowest_gap(&values);
        let margin = MARGIN * (last - first);
        match (is_log, values.len() <= MAX_TICKS && margin > 0.0) {
            (true, true) => Self { ticks: values, ..log },
            (false, true) => Self { min: (first - margin).max(0.0), max: last + margin, ticks: values, ..linear },
            (true, false) => log,
            (false, false) => linear,
        }
    }

    /// Gives zero a place at the lower end of a logarithmic axis, if it is among the values.
    fn with_zero_of(mut self, values: &[f64]) -> Self {
        if values.contains(&0.0) {
            self.min /= (self.max / self.min).powf(ZERO_GAP);
            self.ticks.insert(0, 0.0);
        }
        self
    }

    /// Returns the label, with a note if the axis is logarithmic.
    pub(super) fn caption(&self) -> String {
        if self.log && self.unit != ReportUnit::Nines {
            format!("{} (log scale)", self.label)
        } else {
            self.label.clone()
        }
    }

    /// Returns the unlabelled ticks that show a logarithmic scale. They leave out the gap above zero.
    pub(super) fn minor_ticks(&self) -> Vec<f64> {
        if !self.log || self.unit == ReportUnit::Nines {
            return Vec::new();
        }
        let gap = if self.holds(0.0) { ZERO_GAP } else { 0.0 };
        let exponents = self.min.log10().floor() as i32..=self.max.log10().floor() as i32;
        let ticks = exponents.flat_map(|exponent| (1..10).map(move |times| f64::from(times) * 10_f64.powi(exponent)));
        ticks.filter(|&tick| self.share(tick) > gap && tick <= self.max).collect()
    }

    /// Returns whether the axis has a place for a value.
    pub(super) fn holds(&self, value: f64) -> bool {
        value <= self.max && (value >= self.min || self.ticks.first() == Some(&0.0))
    }

    /// Returns the place of a value from 0 to 1, cut off at the ends of the axis.
    pub(super) fn share(&self, value: f64) -> f64 {
        let inside = value.clamp(self.min, self.max);
        if self.log {
            (inside / self.min).log(self.max / self.min)
        } else {
            (inside - self.min) / (self.max - self.min)
        }
    }

    fn narrowest_gap(&self, sorted: &[f64]) -> f64 {
        sorted.windows(2).map(|pair| self.share(pair[1]) - self.share(pair[0])).fold(1.0, f64::min)
    }
}

impl ReportUnit {
    pub fn of(metric: Metric) -> Self {
        match metric.scale {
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
            Self::Number if value.abs() >= 99.95 => trimmed(&digits(value)),
            Self::Number => three_digits(value),
        }
    }

    /// Formats a value as briefly as possible, for a tick.
    pub(super) fn tick(self, value: f64) -> String {
        match self {
            _ if value == 0.0 => "0".into(),
            Self::PerSecond | Self::Number if value >= 10_000.0 && value % 100.0 == 0.0 || value % 1000.0 == 0.0 => {
                thousands_short(value)
            }
            Self::PerSecond => trimmed(&format!("{value:.3}")),
            Self::Seconds => format!("{} s", trimmed(&format!("{value:.3}"))),
            Self::Bytes if value % 1_048_576.0 == 0.0 => format!("{} MiB", value / 1_048_576.0),
            Self::Bytes if value % 1024.0 == 0.0 && value % 1000.0 != 0.0 => format!("{} KiB", value / 1024.0),
            Self::Bytes if value >= 1000.0 && value % 100.0 == 0.0 => {
                let mut text = thousands_short(value);
                text.insert(text.len() - 1, ' ');
                text + "B"
            }
            Self::Bytes => format!("{} B", Self::Number.tick(value)),
            Self::Nanoseconds => short_time_text(value),
            Self::Share => format!("{} %", trimmed(&format!("{:.6}", value * 100.0))),
            Self::Number if value >= 0.001 => trimmed(&format!("{value:.4}")),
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
    fn the_values_of_a_config_get_the_scale_that_spaces_them_evenly() {
        let cases: [(&[f64], bool); 5] = [
            (&[3.0, 5.0, 9.0], false),
            (&[1.0, 2.0, 3.0, 4.0, 5.0, 6.0, 7.0, 8.0], false),
            (&[0.0, 0.1, 0.2], false),
            (&[1.0, 8.0, 64.0, 256.0], true),
            (&[0.0, 1e5, 1e6, 1e7], true),
        ];
        for (values, is_log) in cases {
            let axis = Axis::through("", ReportUnit::Number, values.to_vec());
            assert_eq!((axis.log, &axis.ticks[..]), (is_log, values));
            assert!(values.iter().all(|&value| axis.holds(value)) && axis.narrowest_gap(values) > 0.1, "{axis:?}");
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
            (ReportUnit::Bytes, 20_000.0, "20 kB"),
            (ReportUnit::Bytes, 1500.0, "1.5 kB"),
            (ReportUnit::Bytes, 16_384.0, "16 KiB"),
            (ReportUnit::Number, 16_384.0, "16384"),
        ];
        for (unit, value, text) in ticks {
            assert_eq!(unit.tick(value), text);
        }
    }
}
