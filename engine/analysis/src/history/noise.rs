//! Noise of a series from run to run, and the outliers in it.

use quorumbench_config::sorting::SharedSort;

use crate::compare::statistics::median;

/// Estimate of the variance of a series' values.
#[derive(Clone, Copy, Debug)]
pub(super) struct Noise {
    variance: f64,
    /// Degrees of freedom.
    freedom: f64,
}

impl Noise {
    /// Estimates the noise from the differences between neighbours, of which a step changes only one. A long series that
    /// swings over several runs has the noise of values further apart.
    pub(super) fn of_neighbours(values: &[f64]) -> Self {
        let differences = |apart: usize| -> Vec<f64> {
            values.windows(apart + 1).map(|run| (run[apart] - run[0]).abs() / std::f64::consts::SQRT_2).collect()
        };
        let mut near = differences(1);
        let typical = median(&near) / NORMAL_MEDIAN;
        near.retain(|&each| each <= MAX_DIFFERENCE * typical);
        let noise = Self::of_errors(&near, 0);
        let far = if values.len() < MIN_SWINGING { 0.0 } else { median(&differences(3)) };
        Self { variance: noise.variance.max(far * far), ..noise }
    }

    /// Estimates the noise from the errors of a fit with some parameters.
    pub(super) fn of_errors(errors: &[f64], parameters: usize) -> Self {
        let freedom = errors.len().saturating_sub(parameters).max(1) as f64;
        let squares: f64 = errors.iter().map(|error| error * error).sum();
        Self { variance: (squares / freedom).max(MIN_DEVIATION.powi(2)), freedom }
    }

    /// Moves the estimates of similar series towards each other, as far as chance explains their differences (Smyth, *Linear
    /// models and empirical Bayes methods for assessing differential expression in microarray experiments*, 2004, section 6.2).
    pub(super) fn pool(all: &mut [&mut Self]) {
        if all.len() < MIN_POOLED {
            return;
        }
        let count = all.len() as f64;
        let logs: Vec<f64> = all.iter().map(|noise| noise.variance.ln() + noise.freedom.recip()).collect();
        let mean = logs.iter().sum::<f64>() / count;
        let spread = logs.iter().map(|log| (log - mean).powi(2)).sum::<f64>() / (count - 1.0);
        let by_chance = all.iter().map(|noise| 2.0 / noise.freedom).sum::<f64>() / count;
        let freedom = (2.0 / (spread - by_chance).max(0.0)).min(MAX_POOLED_FREEDOM);
        let shared = freedom * (mean - freedom.max(1.0).recip()).exp();
        for noise in all {
            noise.variance = (noise.freedom * noise.variance + shared) / (noise.freedom + freedom);
            noise.freedom += freedom;
        }
    }

    /// Widens the noise if the series keeps jumping between speeds, which the typical difference of neighbours does not show.
    pub(super) fn with_speeds(self, values: &[f64]) -> Self {
        let gaps = SPEEDS.iter().map(|speeds| {
            let sizes = MIN_JUMP * self.deviation()..speeds.max_ratio.ln();
            let times = (values.len() / speeds.max_period).max(speeds.min_returns);
            let [up, down] = [1.0, -1.0].map(|sign| {
                let mut jumps: Vec<f64> = values.windows(2).map(|pair| sign * (pair[1] - pair[0])).collect();
                jumps.retain(|jump| sizes.contains(jump));
                jumps.shared_sort_by(f64::total_cmp);
                jumps.into_iter().nth_back(times - 1).unwrap_or(0.0)
            });
            up.min(down)
        });
        Self { variance: gaps.map(|gap| (gap / 2.0).powi(2)).fold(self.variance, f64::max), ..self }
    }

    pub(super) fn deviation(self) -> f64 {
        self.variance.sqrt()
    }

    /// Returns the square of the distance that noise exceeds as rarely as a normal variable does `deviations`. This
    /// approximates Student's t (Wallace, *Bounds on normal approximations to Student's and the chi-square distributions*, 1959).
    pub(super) fn squared_limit(self, deviations: f64) -> f64 {
        let freedom = self.freedom.max(2.0);
        self.variance * freedom * (deviations.powi(2) / (freedom - 0.5)).exp_m1()
    }

    /// Returns the values with each outlier replaced by the level around it. One or two values in a row can be outliers, except
    /// for the first two and the last two if they agree.
    pub(super) fn without_outliers(self, values: &[f64]) -> Vec<f64> {
        let len = values.len();
        let agree = |pair: &[f64]| (pair[1] - pair[0]).abs() <= MAX_DISAGREEMENT * self.deviation();
        let clean = |(index, &value): (usize, &f64)| {
            let is_near = |others: &[f64]| (value - median(others)).abs() <= MIN_OUTLIER * self.deviation();
            let from = index.saturating_sub(AROUND / 2).min(len.saturating_sub(AROUND));
            let around = &values[from..len.min(from + AROUND)];
            // Beside a step, only one side has the value's level.
            let before = index.checked_sub(SIDE).map(|from| &values[from..index]);
            let mut sides = before.into_iter().chain(values.get(index + 1..=index + SIDE));
            let is_of_end = || len > 1 && (index < 2 && agree(values) || index + 2 >= len && agree(&values[len - 2..]));
            if is_near(around) || sides.any(is_near) || is_of_end() { value } else { median(around) }
        };
        values.iter().enumerate().map(clean).collect()
    }
}

/// Finds a rise in logarithms that jump between speeds, whose wide noise would hide it: the series has stayed above its earlier
/// speed for longer than `chance` allows, given how often it was there before.
pub(super) fn lasting_rise(values: &[f64], chance: f64) -> Option<usize> {
    let noise = Noise::of_neighbours(values);
    if noise.with_speeds(values).variance <= noise.variance {
        return None;
    }
    let mut floor = f64::INFINITY;
    for at in (1..values.len()).rev() {
        floor = floor.min(values[at]);
        if floor - values[at - 1] <= MIN_JUMP * noise.deviation() {
            continue;
        }
        let before = &values[at.saturating_sub(MAX_RECENT)..at];
        let spells = before.split(|&value| value <= f64::midpoint(floor, values[at - 1])).map(<[f64]>::len);
        let high: usize = spells.clone().sum();
        let outlasts = values.len() - at >= MIN_SPELLS * spells.max().unwrap_or_default();
        // The chance that a random order ends with so many high values.
        let by_chance: f64 = (1..=(values.len() - at).min(MAX_RECENT))
            .map(|later| (high + later) as f64 / (before.len() + later) as f64)
            .product();
        if outlasts && 2 * high < before.len() && by_chance <= chance {
            return Some(at);
        }
    }
    None
}

/// The evidence that jumps are a machine's speeds, and neither rare outliers nor reverted commits.
struct Speeds {
    /// Largest jump that counts.
    max_ratio: f64,
    /// Fewest jumps in each direction.
    min_returns: usize,
    /// Most runs for each such pair of jumps.
    max_period: usize,
}

/// Larger jumps need more evidence, because they hide larger regressions.
///
/// Jumps count as noise once the series has jumped and returned twice, or three times for jumps of 1.5x to 3x. The
/// price is that a regression which resembles two reverted ones may go unnoticed.
const SPEEDS: [Speeds; 2] = [
    Speeds { max_ratio: 1.5, min_returns: 2, max_period: 25 },
    Speeds { max_ratio: 3.0, min_returns: 3, max_period: 7 },
];
/// Median of the size of a standard normal variable.
const NORMAL_MEDIAN: f64 = 0.6745;
/// Fewest values in which a swing is told from a step.
const MIN_SWINGING: usize = 20;
/// Largest difference between neighbours that is noise, in standard deviations.
const MAX_DIFFERENCE: f64 = 4.0;
/// Least jump between two speeds of a machine, in standard deviations.
const MIN_JUMP: f64 = 4.0;
/// Most values on each side of a rise that are compared.
const MAX_RECENT: usize = 50;
/// Least length of a rise, in multiples of the longest earlier one, since slow runs may come in spells.
const MIN_SPELLS: usize = 4;
/// Least noise of a series. Stored percentiles have three digits.
const MIN_DEVIATION: f64 = 0.001;
/// Fewest series that share their estimates.
const MIN_POOLED: usize = 4;
/// Most degrees of freedom that other series add: their noise is partly the same, that of the night.
const MAX_POOLED_FREEDOM: f64 = 30.0;
/// Least distance of an outlier from its level, in standard deviations.
const MIN_OUTLIER: f64 = 3.5;
/// Greatest distance between two values of one level, in standard deviations.
const MAX_DISAGREEMENT: f64 = 4.0;
/// Values whose median is the level at the middle one.
const AROUND: usize = 5;
/// Values whose median is the level on one side of another.
const SIDE: usize = 3;
