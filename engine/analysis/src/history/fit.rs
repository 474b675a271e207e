//! Divides a series into stretches that are level or drift.
//!
//! The division has the least sum of squared errors, plus a penalty for each change: optimal partitioning (Jackson et al.,
//! *An algorithm for optimal partitioning of data on an interval*, 2005). Only a few beginnings of the last stretch stay
//! candidates, so the time grows in proportion to the values.

/// Values between two changes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Stretch {
    pub(super) from: usize,
    /// Index after the last value.
    pub(super) to: usize,
    /// Level before the first value.
    origin: f64,
    /// Change from one value to the next; zero unless the stretch drifts.
    slope: f64,
}

impl Stretch {
    pub(super) const fn level(from: usize, to: usize, origin: f64) -> Self {
        Self { from, to, origin, slope: 0.0 }
    }

    pub(super) fn drifts(&self) -> bool {
        self.slope != 0.0
    }

    /// Returns the fitted value at an index of the series.
    pub(super) fn at(&self, index: usize) -> f64 {
        self.origin + self.slope * (index + 1 - self.from) as f64
    }
}

/// Divides values. A change must lower the sum of squared errors by `penalty`.
pub(super) fn stretches(values: &[f64], penalty: f64) -> Vec<Stretch> {
    let mut best: Vec<Division> = Vec::with_capacity(values.len());
    let mut candidates: Vec<Candidate> = Vec::new();
    for (index, &value) in values.iter().enumerate() {
        candidates.push(match best.last() {
            Some(before) => Candidate::new(index, before.cost + penalty, before.last.at(index - 1)),
            None => Candidate::new(0, 0.0, value),
        });
        candidates.iter_mut().for_each(|candidate| candidate.push(value));
        let divisions: Vec<Division> = candidates.iter().map(|candidate| candidate.division(penalty)).collect();
        let by_cost = |one: &usize, other: &usize| divisions[*one].cost.total_cmp(&divisions[*other].cost);
        best.push(divisions[(0..divisions.len()).min_by(by_cost).unwrap_or_default()]);
        if candidates.len() > MAX_CANDIDATES {
            candidates.remove((0..MAX_CANDIDATES / 2).max_by(by_cost).unwrap_or_default());
        }
    }
    let last = |len: usize| Some(best[len.checked_sub(1)?].last);
    let mut stretches: Vec<Stretch> = std::iter::successors(last(values.len()), |after| last(after.from)).collect();
    stretches.reverse();
    stretches
}

/// Divides values with `penalty` or a higher one, whichever explains them best if the noise may be autocorrelated. So a slow
/// swing stays noise, and a sharp step does not.
pub(super) fn stretches_without_swings(values: &[f64], mut penalty: f64) -> Vec<Stretch> {
    let mut best = (f64::INFINITY, Vec::new());
    for _ in 0..MAX_PENALTIES {
        let found = stretches(values, penalty);
        let changes = found.len() - 1 + usize::from(found[0].drifts());
        let cost = deviance(&errors(values, &found)) + CHANGE_COST * (values.len() as f64).ln() * changes as f64;
        if cost < best.0 || best.1.is_empty() {
            best = (cost, found);
        }
        if changes == 0 {
            break;
        }
        penalty *= 3.0;
    }
    best.1
}

/// Returns the distance of each value from its stretch.
pub(super) fn errors(values: &[f64], stretches: &[Stretch]) -> Vec<f64> {
    stretches.iter().flat_map(|stretch| (stretch.from..stretch.to).map(|at| values[at] - stretch.at(at))).collect()
}

/// Returns minus twice the log-likelihood of errors under an AR(1) model, apart from a constant.
fn deviance(errors: &[f64]) -> f64 {
    let squares: f64 = errors.iter().map(|error| error * error).sum();
    let products: f64 = errors.windows(2).map(|pair| pair[0] * pair[1]).sum();
    let correlation = (products / squares.max(f64::EPSILON)).clamp(0.0, MAX_CORRELATION);
    let unexplained = 1.0 - correlation.powi(2);
    let innovations: f64 = errors.windows(2).map(|pair| (pair[1] - correlation * pair[0]).powi(2)).sum();
    errors.len() as f64 * (innovations + errors[0].powi(2) * unexplained).max(f64::EPSILON).ln() - unexplained.ln()
}

/// The cheapest division of the values up to some index.
#[derive(Clone, Copy)]
struct Division {
    cost: f64,
    last: Stretch,
}

/// A possible beginning of the last stretch, with sums of the values since. These are taken relative to `origin`.
struct Candidate {
    from: usize,
    /// Cost of all earlier stretches and changes.
    cost: f64,
    /// Level at the end of the stretch before.
    origin: f64,
    count: usize,
    sum: f64,
    squares: f64,
    /// Sum of each value times its number, from 1.
    products: f64,
}

impl Candidate {
    const fn new(from: usize, cost: f64, origin: f64) -> Self {
        Self { from, cost, origin, count: 0, sum: 0.0, squares: 0.0, products: 0.0 }
    }

    fn push(&mut self, value: f64) {
        let value = value - self.origin;
        self.count += 1;
        self.sum += value;
        self.squares += value * value;
        self.products += value * self.count as f64;
    }

    /// Returns the better of a level and a drift. A drift goes on from the level before it, unless it begins the series.
    fn division(&self, penalty: f64) -> Division {
        let count = self.count as f64;
        let mean = self.sum / count;
        let last = Stretch::level(self.from, self.from + self.count, self.origin + mean);
        let level = Division { cost: self.cost + self.squares - mean * self.sum, last };
        if self.count < MIN_DRIFT {
            return level;
        }
        let drift = if self.from == 0 {
            let middle = f64::midpoint(count, 1.0);
            let covariance = self.products - middle * self.sum;
            let slope = covariance / (count * (count * count - 1.0) / 12.0);
            let last = Stretch { origin: last.origin - slope * middle, slope, ..last };
            Division { cost: level.cost - slope * covariance + penalty, last }
        } else {
            let slope = self.products / (count * (count + 1.0) * (2.0 * count + 1.0) / 6.0);
            let last = Stretch { origin: self.origin, slope, ..last };
            Division { cost: self.cost + self.squares - slope * self.products, last }
        };
        if drift.cost + DRIFT_PENALTY * penalty < level.cost { drift } else { level }
    }
}

/// Greatest correlation of neighbouring runs that counts as noise.
pub(super) const MAX_CORRELATION: f64 = 0.8;
/// Most penalties that are tried, each three times the last.
const MAX_PENALTIES: usize = 6;
/// Deviance that a change must explain, in logarithms of the number of values. A higher cost has fewer false alarms, and
/// finds drifts later.
const CHANGE_COST: f64 = 5.5;
/// Beginnings that are kept: the latest half, and the best of the earlier ones.
const MAX_CANDIDATES: usize = 48;
/// Fewest values of a drift.
const MIN_DRIFT: usize = 6;
/// Further penalty of a drift, as a share of that of a change. In doubt a change is a step, which names a commit.
const DRIFT_PENALTY: f64 = 0.1;
