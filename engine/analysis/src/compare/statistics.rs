//! Statistics for comparing two samples: whether they differ, by how much, and how many observations would decide it.
//!
//! An observation is a run, not a request: a run's percentile is one number. Observations are few, often five or ten,
//! and not normally distributed, so all methods use ranks or resampling.
#![expect(clippy::disallowed_methods, reason = "the bootstrap sorts thousands of samples")]

use quorumbench_config::sorting::SharedSort;

/// Returns the two-sided p-value of the Mann-Whitney test (Mann and Whitney, *On a test of whether one of two random
/// variables is stochastically larger than the other*, 1947): the chance that the ranks of two samples from one
/// distribution are at least as far apart. Equal values share the mean of their ranks, and all ways to distribute
/// these ranks are counted. The result is exact; from 60 values in both samples together, it uses the normal
/// distribution. 1 if either sample is empty.
pub(crate) fn mann_whitney(first: &[f64], second: &[f64]) -> f64 {
    let all: Vec<f64> = first.iter().chain(second).copied().collect();
    let ranks = doubled_ranks(&all);
    if all.len() < 2 * MANY { dealt_exactly(&ranks, first.len()) } else { dealt_normally(&ranks, first.len()) }
}

/// Sample size from which test statistics and medians are practically normally distributed. Exact counting takes time
/// with the fourth power of the size.
const MANY: usize = 30;

/// Returns the exact two-sided p-value for the sum of the first `size` ranks, among all ways to choose as many.
fn dealt_exactly(ranks: &[usize], size: usize) -> f64 {
    let total = ranks.iter().sum::<usize>();
    let sum = ranks[..size].iter().sum::<usize>();
    // ways[size][sum]: the number of ways in which `size` of the ranks so far add up to `sum`.
    let mut ways = vec![vec![0.0_f64; total + 1]; size + 1];
    ways[0][0] = 1.0;
    for &rank in ranks {
        for size in (1..=size).rev() {
            let (smaller, larger) = ways.split_at_mut(size);
            for (from, count) in smaller[size - 1][..=total - rank].iter().enumerate() {
                larger[0][from + rank] += count;
            }
        }
    }
    let deals = &ways[size];
    let (low, all): (f64, f64) = (deals[..=sum].iter().sum(), deals.iter().sum());
    let high: f64 = deals[sum..].iter().sum();
    (2.0 * low.min(high) / all).min(1.0)
}

/// Returns the same p-value by the normal distribution, with the variance of a sum drawn without replacement,
/// corrected for ties.
fn dealt_normally(ranks: &[usize], size: usize) -> f64 {
    let (all, size) = (ranks.len() as f64, size as f64);
    let mean = ranks.iter().sum::<usize>() as f64 / all;
    let squares: f64 = ranks.iter().map(|&rank| (rank as f64 - mean).powi(2)).sum();
    let sum = ranks[..size as usize].iter().sum::<usize>() as f64;
    normal_chance(sum - size * mean, size * (all - size) / (all * (all - 1.0)) * squares)
}

/// Returns the two-sided p-value of the signed-rank test (Wilcoxon, *Individual comparisons by ranking methods*,
/// 1945): the chance that the ranks of differences are at least as uneven if both signs are equally likely. Zero
/// differences are left out, as in the paper. Equal differences share the mean of their ranks, and all signs of these
/// ranks are counted. The result is exact; from 30 differences, it uses the normal distribution. 1 without a
/// difference.
pub(crate) fn signed_rank(differences: &[f64]) -> f64 {
    let differences: Vec<f64> = differences.iter().copied().filter(|difference| *difference != 0.0).collect();
    let sizes: Vec<f64> = differences.iter().map(|difference| difference.abs()).collect();
    let ranks = doubled_ranks(&sizes);
    let positive: usize = ranks.iter().zip(&differences).filter(|(_, by)| **by > 0.0).map(|(rank, _)| rank).sum();
    if ranks.len() < MANY { signed_exactly(&ranks, positive) } else { signed_normally(&ranks, positive) }
}

/// Returns the exact two-sided p-value for ranks with a positive sign that add up to `positive`, among all signs.
fn signed_exactly(ranks: &[usize], positive: usize) -> f64 {
    // chances[sum]: the share of all signs for which the positive ranks add up to `sum`.
    let mut chances = vec![0.0_f64; ranks.iter().sum::<usize>() + 1];
    chances[0] = 1.0;
    for &rank in ranks {
        for sum in (0..chances.len()).rev() {
            let without = chances[sum];
            chances[sum] = f64::midpoint(without, if sum < rank { 0.0 } else { chances[sum - rank] });
        }
    }
    let [low, high]: [f64; 2] = [chances[..=positive].iter().sum(), chances[positive..].iter().sum()];
    (2.0 * low.min(high)).min(1.0)
}

/// Returns the same p-value by the normal distribution.
fn signed_normally(ranks: &[usize], positive: usize) -> f64 {
    let sum = ranks.iter().sum::<usize>() as f64;
    let squares: f64 = ranks.iter().map(|&rank| (rank as f64).powi(2)).sum();
    normal_chance(positive as f64 - sum / 2.0, squares / 4.0)
}

/// Returns the two-sided p-value for a sum of doubled ranks at this distance from its mean. Such sums move in steps
/// of two, so half a step is subtracted for continuity.
fn normal_chance(distance: f64, variance: f64) -> f64 {
    if variance > 0.0 { beyond((distance.abs() - 1.0).max(0.0) / variance.sqrt()) } else { 1.0 }
}

/// Returns the chance that a normal variable is at least this many standard deviations from its mean, on either side.
fn beyond(deviations: f64) -> f64 {
    libm::erfc(deviations / std::f64::consts::SQRT_2)
}

/// Returns the number of standard deviations that a normal variable exceeds, on either side, with this chance: the
/// inverse of [`beyond`].
pub(crate) fn deviations(chance: f64) -> f64 {
    bisect([0.0, 40.0], |deviations| beyond(deviations) > chance)
}

/// Returns the smallest value of a range that is not too low.
fn bisect([mut low, mut high]: [f64; 2], is_too_low: impl Fn(f64) -> bool) -> f64 {
    for _ in 0..60 {
        let middle = f64::midpoint(low, high);
        if is_too_low(middle) { low = middle } else { high = middle }
    }
    high
}

/// Returns twice the rank of each value, which is a whole number even for shared ranks.
fn doubled_ranks(all: &[f64]) -> Vec<usize> {
    let sorted = sorted(all);
    let rank = |value: &f64| {
        let below = sorted.partition_point(|other| other.total_cmp(value).is_lt());
        let up_to = sorted.partition_point(|other| other.total_cmp(value).is_le());
        below + up_to + 1
    };
    all.iter().map(rank).collect()
}

/// Relation between the observations of two sides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Design {
    /// Independent samples, judged by `mann_whitney` and the ratio of their medians.
    Samples,
    /// Pairs of observations taken next to each other, so that disturbances of both cancel out. Judged by
    /// `signed_rank` of the logarithms of their ratios, and by the median ratio. Both sides have equally many.
    Pairs,
}

impl Design {
    /// Returns the chance that two sides without a difference are as far apart.
    pub(super) fn p(self, base: &[f64], new: &[f64]) -> f64 {
        match self {
            Self::Samples => mann_whitney(base, new),
            Self::Pairs => signed_rank(&ratios(base, new).map(f64::ln).collect::<Vec<_>>()),
        }
    }

    /// Returns the ratio of new to base with its 95 % interval, by the percentile bootstrap. With a single
    /// observation, the interval is unbounded.
    ///
    /// # Panics
    /// If either sample is empty.
    pub fn ratio(self, base: &[f64], new: &[f64]) -> (f64, [f64; 2]) {
        if base.len().min(new.len()) < 2 {
            return (ratio(median(base), median(new)), [0.0, f64::INFINITY]);
        }
        match self {
            Self::Samples => (ratio(median(base), median(new)), ratio_interval(base, new)),
            Self::Pairs => {
                let ratios: Vec<f64> = ratios(base, new).collect();
                (median(&ratios), median_interval(&ratios))
            }
        }
    }

    /// Returns the smallest p-value that this many observations on each side can give: that of completely separate sides.
    fn least_p(self, observations: usize) -> f64 {
        match self {
            // 2 / C(2n, n)
            Self::Samples => (1..=observations).fold(2.0, |p, k| p * k as f64 / (observations + k) as f64),
            // 2 / 2^n
            Self::Pairs => (1..=observations).fold(2.0, |p, _| p / 2.0),
        }
    }
}

fn ratios(base: &[f64], new: &[f64]) -> impl Iterator<Item = f64> {
    base.iter().zip(new).map(|(&base, &new)| ratio(base, new))
}

/// Corrects p-values for multiple tests (Benjamini and Hochberg, *Controlling the false discovery rate*, 1995). Of
/// the tests with a corrected value below q, at most a share of q is false, on average.
pub(crate) fn benjamini_hochberg(ps: &[f64]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..ps.len()).collect();
    order.shared_sort_by(|&a, &b| ps[a].total_cmp(&ps[b]));
    let (mut corrected, mut least) = (vec![1.0; ps.len()], 1.0_f64);
    for (rank, &index) in order.iter().enumerate().rev() {
        least = least.min(ps[index] * ps.len() as f64 / (rank + 1) as f64);
        corrected[index] = least;
    }
    corrected
}

/// Returns the median; for an even number of values, the mean of the middle two.
///
/// # Panics
/// If there are no values.
pub fn median(values: &[f64]) -> f64 {
    let sorted = sorted(values);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

fn sorted(values: &[f64]) -> Vec<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    sorted
}

/// Returns `new` over `base`; 1 if they are equal, even for zeros.
pub fn ratio(base: f64, new: f64) -> f64 {
    if base.total_cmp(&new).is_eq() { 1.0 } else { new / base }
}

/// Returns the 95 % interval of the ratio of medians, `new` over `base`, by the percentile bootstrap (Efron and
/// Tibshirani, *An Introduction to the Bootstrap*, 1993, chapter 13). No samples are drawn, because the bootstrap
/// distribution of medians is known (Efron, *Bootstrap methods: another look at the jackknife*, 1979, section 3).
///
/// # Panics
/// If either sample is empty.
pub(crate) fn ratio_interval(base: &[f64], new: &[f64]) -> [f64; 2] {
    let (base, new) = (drawn_medians(base), cumulative(drawn_medians(new)));
    let least = |values: &[(f64, f64)]| values.first().expect("a median").0;
    let most = |values: &[(f64, f64)]| values.last().expect("a median").0;
    let ends = [ratio(most(&base), least(&new)), ratio(least(&base), most(&new))];
    // Chance that the ratio of a bootstrap sample is at most this large.
    let chance = |ratio: f64| {
        let below = |base: f64| new.partition_point(|(value, _)| *value <= ratio * base).checked_sub(1);
        base.iter().map(|&(value, chance)| chance * below(value).map_or(0.0, |last| new[last].1)).sum::<f64>()
    };
    [0.025, 0.975].map(|quantile| {
        let [low, mut high] = ends;
        if high.is_infinite() {
            let largest = new.iter().rev().map(|(value, _)| *value).find(|value| value.is_finite()).unwrap_or_default();
            high =
                largest / base.iter().map(|(value, _)| *value).find(|&value| value > 0.0).unwrap_or(f64::MIN_POSITIVE);
            if chance(high) < quantile {
                return f64::INFINITY;
            }
        }
        bisect([low, high], |ratio| chance(ratio) < quantile)
    })
}

/// Returns the 95 % interval of a median, by the same bootstrap.
pub(crate) fn median_interval(sample: &[f64]) -> [f64; 2] {
    let medians = cumulative(drawn_medians(sample));
    let at = |quantile| medians.iter().find(|&&(_, chance)| chance >= quantile).or(medians.last());
    [0.025, 0.975].map(|quantile| at(quantile).expect("a median").0)
}

/// Adds to the chance of each value those of all before it.
fn cumulative(mut chances: Vec<(f64, f64)>) -> Vec<(f64, f64)> {
    (1..chances.len()).for_each(|at| chances[at].1 += chances[at - 1].1);
    chances
}

/// Returns the possible medians of bootstrap samples, which are drawn with replacement and have the size of `sample`,
/// in order and with the chance of each.
fn drawn_medians(sample: &[f64]) -> Vec<(f64, f64)> {
    let sorted = sorted(sample);
    if sorted.len() < MANY { medians_exactly(&sorted) } else { medians_normally(&sorted) }
}

/// Returns the same by the normal distribution: the median is at most a value if half of those drawn are. For an even
/// size, where the median lies between two neighbours, one of them is taken.
fn medians_normally(sorted: &[f64]) -> Vec<(f64, f64)> {
    let count = sorted.len() as f64;
    let mut below = 0.0;
    let median = |(place, &value): (usize, &f64)| {
        let share = (place + 1) as f64 / count;
        let deviations = (share - 0.5) / (share * (1.0 - share) / count).sqrt();
        let up_to = libm::erfc(-deviations / std::f64::consts::SQRT_2) / 2.0;
        let chance = up_to - below;
        below = up_to;
        (value, chance)
    };
    sorted.iter().enumerate().map(median).collect()
}

fn medians_exactly(sorted: &[f64]) -> Vec<(f64, f64)> {
    let count = sorted.len();
    let share = |values: usize| values as f64 / count as f64;
    // The chance that the middle value, or the lower of the middle two, is the value at this place.
    let middle = count.div_ceil(2);
    let is_at = |place: usize| at_least(middle, count, share(place + 1)) - at_least(middle, count, share(place));
    if count % 2 == 1 {
        return sorted.iter().enumerate().map(|(place, &value)| (value, is_at(place))).collect();
    }
    // Half of the drawn values end at the lower place, and the other half begins at the upper one.
    let half = middle as f64;
    let ends_at = |place: usize| share(place + 1).powf(half) - share(place).powf(half);
    let choices = choose(count, middle);
    let mut medians = Vec::with_capacity(count * (count + 1) / 2);
    for (lower, &value) in sorted.iter().enumerate() {
        let mut apart = 0.0;
        for (upper, &other) in sorted.iter().enumerate().skip(lower + 1) {
            let chance = choices * ends_at(lower) * ends_at(count - 1 - upper);
            medians.push((f64::midpoint(value, other), chance));
            apart += chance;
        }
        medians.push((value, is_at(lower) - apart));
    }
    medians.sort_unstable_by(|(value, _), (other, _)| value.total_cmp(other));
    medians
}

/// Returns the chance of at least `least` successes in `count` trials, each with this chance.
fn at_least(least: usize, count: usize, chance: f64) -> f64 {
    let exactly =
        |hits: usize| choose(count, hits) * chance.powf(hits as f64) * (1.0 - chance).powf((count - hits) as f64);
    (least..=count).map(exactly).sum()
}

/// Returns the binomial coefficient: the number of ways to choose `some` of `count`.
fn choose(count: usize, some: usize) -> f64 {
    (0..some.min(count - some)).fold(1.0, |ways, taken| ways * (count - taken) as f64 / (taken + 1) as f64)
}

/// Estimates how many observations on each side would lead to a verdict in four of five cases.
///
/// An interval narrows with the square root of their number. If nothing changed, it must lie within `threshold`, with
/// room for a median that is off by chance. If a change is already certain, it must stay significant among the
/// `tests` that are judged together.
pub(crate) fn observations_needed(
    design: Design,
    observations: usize,
    interval: [f64; 2],
    threshold: f64,
    tests: usize,
) -> usize {
    let error = standard_error(design, observations, interval, tests);
    let effect = (f64::midpoint(interval[0], interval[1]) - 1.0).abs();
    let has_changed = !(interval[0] <= 1.0 && 1.0 <= interval[1]) && effect > threshold;
    let narrower = if has_changed {
        (deviations(ALPHA / tests as f64) + deviations(2.0 * MISSED)) * error / effect
    } else {
        (deviations(ALPHA) + deviations(MISSED)) * error / threshold
    };
    let narrowed = if narrower.is_finite() { (observations as f64 * narrower.powi(2)).ceil() } else { 0.0 };
    // Larger numbers are of no use: nobody would wait for them, so the noise must be reduced instead.
    (narrowed.min(10_000.0) as usize).max(least_observations(design, tests)).max(observations + 1)
}

/// Returns the smallest change that this many observations on each side detect in four of five cases, as a share: 0.1
/// for a tenth. The change is the only one among `tests` that are judged together. Infinite if no change could be
/// detected.
pub(crate) fn detectable_change(
    design: Design,
    observations: usize,
    interval: [f64; 2],
    threshold: f64,
    tests: usize,
) -> f64 {
    let error = standard_error(design, observations, interval, tests);
    if observations < least_observations(design, tests) || !error.is_finite() {
        return f64::INFINITY;
    }
    let room = deviations(2.0 * MISSED);
    ((deviations(ALPHA / tests as f64) + room) * error).max(threshold + room * error)
}

/// Returns the standard error of a ratio with this 95 % interval. An allowance covers small samples, whose spread is
/// uncertain and whose ranks are coarse.
fn standard_error(design: Design, observations: usize, interval: [f64; 2], tests: usize) -> f64 {
    let few = least_observations(design, tests) as f64 / observations as f64;
    (1.0 + ALLOWANCE * few) * (interval[1] - interval[0]) / 2.0 / deviations(ALPHA)
}

/// Allowance for small samples, found by simulation: with it, the recommended numbers lead to a verdict as often as
/// intended.
const ALLOWANCE: f64 = 0.4;

/// Accepted chance of missing a change, or its absence.
const MISSED: f64 = 0.2;

/// Returns the smallest number of observations on each side that can show any effect, however large, if it is the
/// only one among `tests` that are judged together.
pub fn least_observations(design: Design, tests: usize) -> usize {
    (2..64).find(|&count| design.least_p(count) * (tests as f64) < ALPHA).unwrap_or(64)
}

/// Accepted chance of a false alarm.
pub(crate) const ALPHA: f64 = 0.05;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    fn close(value: f64, expected: f64) {
        assert!((value - expected).abs() < 5e-9, "{value} is not {expected}");
    }

    #[test]
    fn mann_whitney_gives_the_published_values() {
        let range = |from: f64| (0..6).map(|step| from + f64::from(step)).collect::<Vec<_>>();
        close(mann_whitney(&range(1.0), &range(2.5)), 0.240_259_74);
        close(mann_whitney(&[1.0, 2.0, 3.0, 4.0, 5.0], &[6.0, 7.0, 8.0, 9.0, 10.0]), 0.007_936_508);
        close(mann_whitney(&[19.0, 22.0, 16.0, 29.0, 24.0], &[20.0, 11.0, 17.0, 12.0]), 0.111_111_111);
    }

    #[test]
    fn equal_values_share_their_ranks() {
        close(mann_whitney(&[1.0, 1.0, 1.0], &[1.0, 1.0, 1.0]), 1.0);
        // By hand: the ranks are 1, 3, 3 and 3, 5.5, 5.5. Of the 20 ways to distribute them, three have a sum of at
        // most 7: the 1 and two of the three 3s. So p = 2 * 3 / 20.
        close(mann_whitney(&[1.0, 2.0, 2.0], &[2.0, 3.0, 3.0]), 0.3);
        close(mann_whitney(&[], &[1.0]), 1.0);
    }

    #[test]
    fn signed_rank_gives_the_published_values() {
        // Darwin's maize: Fisher, The Design of Experiments, section 17; the exact p is also in scipy's documentation.
        let maize = [6.0, 8.0, 14.0, 16.0, 23.0, 24.0, 28.0, 29.0, 41.0, -48.0, 49.0, 56.0, 60.0, -67.0, 75.0];
        close(signed_rank(&maize), 0.041_259_765_625);
        // By hand: the ranks are 1.5, 1.5 and 3. Of the eight combinations of signs, three have a positive sum of at
        // most 1.5.
        close(signed_rank(&[1.0, -1.0, -2.0, 0.0]), 0.75);
        close(signed_rank(&[0.0, 0.0]), 1.0);
        close(signed_rank(&[]), 1.0);
    }

    /// Returns values with ties, of which the first half tends to be larger.
    fn tied(prng: &mut Prng, count: usize, shift: f64) -> Vec<f64> {
        (0..count).map(|at| (prng.unit() * 40.0 + if at < count / 2 { shift } else { 0.0 }).round()).collect()
    }

    #[test]
    #[ignore = "long"]
    fn normal_tests_agree_with_exact_ones() {
        let mut prng = Prng::new(1);
        for shift in [0.0, 3.0, 6.0, 9.0, 12.0] {
            for count in [2 * MANY, 2 * MANY + 10] {
                let ranks = doubled_ranks(&tied(&mut prng, count, shift));
                let [exact, normal] = [dealt_exactly, dealt_normally].map(|dealt| dealt(&ranks, count / 2));
                assert!((exact - normal).abs() < 0.05 * exact.max(0.05), "Mann-Whitney, {count}: {exact} and {normal}");
            }
            let differences: Vec<f64> = tied(&mut prng, MANY, shift).iter().map(|value| value - 20.5).collect();
            let ranks = doubled_ranks(&differences.iter().map(|by| by.abs()).collect::<Vec<_>>());
            let positive = ranks.iter().zip(&differences).filter(|(_, by)| **by > 0.0).map(|(rank, _)| rank).sum();
            let [exact, normal] = [signed_exactly, signed_normally].map(|signed| signed(&ranks, positive));
            assert!((exact - normal).abs() < 0.05 * exact.max(0.05), "signed rank: {exact} and {normal}");
        }
    }

    #[test]
    fn normal_medians_agree_with_exact_ones() {
        for count in [MANY, MANY + 1] {
            let sorted: Vec<f64> = (0..count).map(|value| value as f64).collect();
            let up_to = |medians: &[(f64, f64)], bound: f64| -> f64 {
                medians.iter().filter(|(value, _)| *value <= bound).map(|(_, chance)| chance).sum()
            };
            let (exact, normal) = (medians_exactly(&sorted), medians_normally(&sorted));
            for &bound in &sorted {
                // The normal approximation takes either value for a median between two.
                let exact = f64::midpoint(up_to(&exact, bound), up_to(&exact, bound + 0.5));
                let normal = up_to(&normal, bound);
                assert!((exact - normal).abs() < 0.01, "median of {count} up to {bound}: {exact} and {normal}");
            }
        }
    }

    /// Exact counting of a thousand values would take days.
    #[test]
    fn a_thousand_repetitions_are_judged() {
        let mut prng = Prng::new(2);
        let mut sample = |typical: f64| (0..1000).map(|_| typical + prng.unit()).collect::<Vec<f64>>();
        let (base, new) = (sample(10.0), sample(10.5));
        for design in [Design::Samples, Design::Pairs] {
            let (ratio, [low, high]) = design.ratio(&base, &new);
            assert!(design.p(&base, &new) < 1e-9 && design.p(&base, &base) > 0.99);
            assert!((1.04..1.06).contains(&ratio) && low > 1.04 && high < 1.06, "{design:?}: {low} to {high}");
        }
    }

    #[test]
    fn pairs_see_through_what_both_suffer() {
        // Levels vary threefold, and each new value is a tenth higher.
        let base = [100.0, 300.0, 120.0, 250.0, 90.0, 280.0, 110.0, 200.0];
        let noise = [1.0, 1.01, 0.99, 1.02, 0.98, 1.0, 1.01, 0.99];
        let new: Vec<f64> = base.iter().zip(noise).map(|(level, noise)| level * 1.1 * noise).collect();
        assert!(Design::Samples.p(&base, &new) > 0.3);
        assert!(Design::Pairs.p(&base, &new) < 0.01);
        let (ratio, [low, high]) = Design::Pairs.ratio(&base, &new);
        assert!((1.09..1.11).contains(&ratio) && low > 1.07 && high < 1.13, "{ratio}: {low} to {high}");
    }

    #[test]
    fn the_least_p_is_that_of_samples_apart() {
        for count in 1..8 {
            let low: Vec<f64> = (0..count).map(f64::from).collect();
            let high: Vec<f64> = low.iter().map(|value| value + 100.0).collect();
            close(Design::Samples.least_p(count as usize), mann_whitney(&low, &high));
            close(Design::Pairs.least_p(count as usize), signed_rank(&high));
        }
    }

    #[test]
    fn few_pairs_show_nothing() {
        assert_eq!([1, 4, 24].map(|tests| least_observations(Design::Pairs, tests)), [6, 8, 10]);
        assert_eq!(least_observations(Design::Samples, 1), 4);
    }

    #[test]
    fn benjamini_hochberg_gives_the_published_values() {
        // Benjamini and Hochberg 1995, section 3.2: at 5 % the first four of these fifteen are rejected.
        let ps = [
            0.0001, 0.0004, 0.0019, 0.0095, 0.0201, 0.0278, 0.0298, 0.0344, 0.0459, 0.3240, 0.4262, 0.5719, 0.6528,
            0.7590, 1.0,
        ];
        let corrected = benjamini_hochberg(&ps);
        assert_eq!(corrected.iter().filter(|&&p| p < ALPHA).count(), 4, "{corrected:?}");
        close(corrected[0], 0.0015);
        close(corrected[3], 0.035_625);
        let reversed: Vec<f64> = ps.iter().rev().copied().collect();
        let mut again = benjamini_hochberg(&reversed);
        again.reverse();
        assert_eq!(again, corrected);
    }

    /// Compares the chances with a count of all n^n samples that can be drawn.
    #[test]
    fn medians_have_the_chances_of_all_draws() {
        for sample in
            [vec![3.0], vec![1.0, 2.0], vec![1.0, 2.0, 4.0], vec![1.0, 2.0, 4.0, 8.0], vec![1.0, 2.0, 2.0, 5.0, 9.0]]
        {
            let count = sample.len();
            let draws = count.pow(count as u32);
            let drawn =
                |draw: usize| (0..count).map(|at| sample[draw / count.pow(at as u32) % count]).collect::<Vec<_>>();
            let medians: Vec<f64> = (0..draws).map(|draw| median(&drawn(draw))).collect();
            let all = drawn_medians(&sample);
            close(all.iter().map(|(_, chance)| chance).sum(), 1.0);
            for bound in all.iter().map(|(value, _)| *value) {
                let counted = medians.iter().filter(|&&median| median <= bound).count() as f64 / draws as f64;
                let said = all.iter().filter(|(value, _)| *value <= bound).map(|(_, chance)| chance).sum();
                close(said, counted);
            }
        }
    }

    #[test]
    #[expect(clippy::float_cmp, reason = "no rounding is involved")]
    fn intervals_hold_the_ratio_and_know_zero() {
        let (base, new) = ([10.0, 11.0, 12.0, 13.0, 14.0], [20.0, 22.0, 24.0, 26.0, 28.0]);
        let [low, high] = ratio_interval(&base, &new);
        assert!(low < 2.0 && 2.0 < high && low > 1.4 && high < 2.8, "{low} to {high}");
        assert_eq!(ratio_interval(&[5.0; 4], &[10.0; 6]), [2.0, 2.0]);
        assert_eq!(ratio_interval(&[0.0; 4], &[1.0; 4]), [f64::INFINITY; 2]);
        assert_eq!(ratio_interval(&[0.0; 3], &[0.0; 3]), [1.0, 1.0]);
        assert_eq!(ratio(0.0, 3.0), f64::INFINITY);
    }

    #[test]
    fn few_observations_ask_for_more() {
        // Three against three can never show anything; with twenty tests at once, at least six are needed.
        assert_eq!(observations_needed(Design::Samples, 3, [0.999, 1.001], 0.05, 1), 4);
        assert_eq!(observations_needed(Design::Samples, 3, [0.999, 1.001], 0.05, 20), 6);
        // Half the interval takes four times as many observations.
        let [wide, narrow] =
            [0.1, 0.05].map(|half| observations_needed(Design::Samples, 20, [1.0 - half, 1.0 + half], 0.02, 1) as f64);
        assert!((wide / narrow - 4.0).abs() < 0.01, "{wide} and {narrow}");
        // A certain change must be significant among the others, whatever the threshold.
        assert!(observations_needed(Design::Samples, 8, [1.3, 1.5], 0.05, 100) < 20);
    }

    #[test]
    fn the_detectable_change_is_infinite_with_too_few_observations() {
        let seen = |observations, interval| detectable_change(Design::Pairs, observations, interval, 0.05, 1);
        assert!(seen(5, [0.99, 1.01]).is_infinite(), "five pairs show nothing");
        assert!(seen(8, [0.0, f64::INFINITY]).is_infinite() && seen(8, [f64::INFINITY; 2]).is_infinite());
        assert!(seen(8, [1.0, 1.0]) <= 0.05, "what was simulated shows all that anybody minds");
        assert!(seen(8, [0.9, 1.1]) > seen(8, [0.95, 1.05]) && seen(8, [0.9, 1.1]) > seen(16, [0.9, 1.1]));
    }
}
