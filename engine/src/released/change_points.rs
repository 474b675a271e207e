//! Change points of any series, by e-divisive means. `history` itself does not use them.
//!
//! Matteson and James, *A nonparametric approach for multiple change point analysis of multivariate data* (Journal of
//! the American Statistical Association, 2014), with alpha = 1: a series is divided where the energy distance of both
//! sides is largest, as long as a permutation test finds that chance would hardly make it so large. `MongoDB` and
//! Netflix find regressions this way (Daly et al., *The use of change point detection to identify software
//! performance regressions in a continuous integration system*, ICPE 2020).

use quorumbench_protocols::Prng;

use crate::analysis::history::clusters;

/// Returns the change points of `series`, in order: the index of the first value after each change. `significance` is
/// the chance of a false change in each test; `seed` determines the permutations.
///
/// Long series are divided in overlapping windows of 512 values, so that the time grows linearly with their length.
///
/// ```
/// use quorumbench::analysis::history::change_points;
///
/// let p99 = [10.0, 10.1, 9.9, 10.2, 10.0, 10.1, 9.8, 12.1, 12.0, 12.2, 11.9, 12.1, 12.0, 12.2];
/// assert_eq!(change_points(&p99, 0.01, 1), [7]);
/// ```
pub fn change_points(series: &[f64], significance: f64, seed: u64) -> Vec<usize> {
    divide_by_windows(series, WINDOW, significance, seed)
}

/// Largest number of values divided together.
const WINDOW: usize = 512;

fn divide_by_windows(series: &[f64], window: usize, significance: f64, seed: u64) -> Vec<usize> {
    let mut start = 0;
    let mut changes = Vec::new();
    loop {
        let end = series.len().min(start + window);
        let found = divide(&series[start..end], significance, seed).into_iter().map(|at| start + at);
        if end == series.len() {
            changes.extend(found);
            return changes;
        }
        // Too few values follow a change near the end to judge it, so the next window covers it too.
        let known = changes.len();
        changes.extend(found.filter(|&at| at <= end - window / 4));
        start = changes[known..].last().copied().unwrap_or(end - window / 2);
    }
}

/// Divides a series that fits into one window.
fn divide(series: &[f64], significance: f64, seed: u64) -> Vec<usize> {
    let mut prng = Prng::new(seed);
    let mut changes = Vec::new();
    while let Some(best) = best_division(series, &changes) {
        let mut shuffled = series.to_vec();
        let mut as_far = 0_usize;
        // Section 2.4: the series itself counts as one of the permutations.
        let is_by_chance = |as_far: usize| (as_far + 1) as f64 / (PERMUTATIONS + 1) as f64 > significance;
        for _ in 0..PERMUTATIONS {
            clusters(&changes, series.len()).for_each(|(from, to)| prng.shuffle(&mut shuffled[from..to]));
            as_far += usize::from(best_division(&shuffled, &changes).is_some_and(|by_chance| by_chance.q >= best.q));
            if is_by_chance(as_far) {
                return changes;
            }
        }
        changes.push(best.at);
        changes.sort_unstable();
    }
    changes
}

/// Number that gives enough precision to p-values near 0.01.
const PERMUTATIONS: usize = 999;

/// Best place to divide a stretch between two changes.
#[derive(Clone, Copy)]
struct Division {
    at: usize,
    /// Scaled energy distance of both sides.
    q: f64,
}

/// Returns the division with the largest distance over all stretches; `None` if no stretch has two values.
fn best_division(series: &[f64], changes: &[usize]) -> Option<Division> {
    let best = |(from, to)| {
        let Division { at, q } = best_of(&series[from..to])?;
        Some(Division { at: from + at, q })
    };
    clusters(changes, series.len()).filter_map(best).max_by(|one, other| one.q.total_cmp(&other.q))
}

/// Finds the pair of neighbouring stretches X and Y with the largest scaled distance (equations 5 and 7 of the
/// paper). X begins with `values`, and Y may end anywhere. Sums of distances are updated from place to place, so the
/// whole search takes n^2 steps.
fn best_of(values: &[f64]) -> Option<Division> {
    let len = values.len();
    let distance = |one: usize, other: usize| (values[one] - values[other]).abs();
    // Sums of distances from each value to all before it, and to those in X.
    let before: Vec<f64> = (0..len).map(|at| (0..at).map(|other| distance(at, other)).sum()).collect();
    let mut to_x = vec![0.0_f64; len];
    let (mut within_x, mut best) = (0.0, None::<Division>);
    for at in 1..len {
        within_x += before[at - 1];
        to_x.iter_mut().enumerate().skip(at).for_each(|(other, sum)| *sum += distance(at - 1, other));
        let (mut between, mut within_y) = (0.0, 0.0);
        for end in at..len {
            between += to_x[end];
            within_y += before[end] - to_x[end];
            let (x, y) = (at as f64, (end + 1 - at) as f64);
            let mean_within =
                |sum: f64, count: f64| if count > 1.0 { 2.0 * sum / (count * (count - 1.0)) } else { 0.0 };
            let energy = 2.0 * between / (x * y) - mean_within(within_x, x) - mean_within(within_y, y);
            let q = x * y / (x + y) * energy;
            if best.is_none_or(|best| q > best.q) {
                best = Some(Division { at, q });
            }
        }
    }
    best
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns values around each level, as many as given, with a noise of 2 %.
    fn steps(levels: &[(usize, f64)], seed: u64) -> Vec<f64> {
        let mut prng = Prng::new(seed);
        let mut noisy = |level: f64| level * (1.0 + 0.02 * ((0..12).map(|_| prng.unit()).sum::<f64>() - 6.0));
        levels.iter().flat_map(|&(count, level)| vec![level; count]).map(&mut noisy).collect()
    }

    #[test]
    #[ignore = "long"]
    fn changes_are_found_where_they_are() {
        for seed in 0..10 {
            let series = steps(&[(20, 100.0), (15, 112.0), (25, 95.0)], seed);
            let found = change_points(&series, 0.01, 1);
            assert!(found.len() == 2, "{seed}: {found:?}");
            assert!(found.iter().zip([20, 35]).all(|(at, change)| at.abs_diff(change) <= 1), "{seed}: {found:?}");
        }
    }

    #[test]
    fn changes_of_a_long_series_are_found_in_any_window() {
        let levels = [(75, 100.0), (41, 112.0), (88, 95.0), (50, 105.0)];
        let found = divide_by_windows(&steps(&levels, 1), 64, 0.001, 1);
        assert!(found.len() == 3, "{found:?}");
        assert!(found.iter().zip([75, 116, 204]).all(|(at, change)| at.abs_diff(change) <= 1), "{found:?}");
    }

    #[test]
    fn a_constant_series_rarely_has_change_points() {
        let alarms = (0..100).filter(|&seed| !change_points(&steps(&[(30, 100.0)], seed), 0.01, 1).is_empty()).count();
        assert!(alarms <= 4, "{alarms} of 100");
        assert!(change_points(&[5.0; 40], 0.01, 1).is_empty());
        assert!(change_points(&[5.0], 0.01, 1).is_empty() && change_points(&[], 0.01, 1).is_empty());
    }

    /// Computes the distance by its definition, from every pair of stretches and every pair of values.
    #[test]
    fn carried_sums_are_those_of_the_definition() {
        let values = steps(&[(5, 10.0), (4, 30.0)], 3);
        let mean = |one: &[f64], other: &[f64]| {
            one.iter().map(|a| other.iter().map(|b| (a - b).abs()).sum::<f64>()).sum::<f64>()
        };
        let within =
            |all: &[f64]| if all.len() > 1 { mean(all, all) / (all.len() * (all.len() - 1)) as f64 } else { 0.0 };
        let mut largest = (f64::MIN, 0);
        for at in 1..values.len() {
            for end in at + 1..=values.len() {
                let (left, right) = (&values[..at], &values[at..end]);
                let (many, few) = (left.len() as f64, right.len() as f64);
                let energy = 2.0 * mean(left, right) / (many * few) - within(left) - within(right);
                let q = many * few / (many + few) * energy;
                if q > largest.0 {
                    largest = (q, at);
                }
            }
        }
        let found = best_of(&values).expect("a division");
        assert_eq!(found.at, largest.1);
        assert!((found.q - largest.0).abs() < 1e-9, "{} {}", found.q, largest.0);
    }
}
