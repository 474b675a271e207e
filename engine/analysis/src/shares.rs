//! Confidence intervals of shares that trials estimate, such as the trials that reached every node.

use quorumbench_config::spec::metrics::{Metric, ResultKind};
use serde_json::Value as Json;

use super::ratios::student;

/// A share with its 99 % confidence interval.
///
/// Trials are added until the interval lies on one side of a limit. Each look is a further chance to err, and at this level ten
/// of them together call a missed limit met in at most 5 % of all cases.
///
/// Proving a share of 99.9 % takes at least 6,600 trials.
#[derive(Clone, Copy, Debug)]
pub struct ShareEstimate {
    pub(crate) value: f64,
    /// The ends of the interval.
    pub worst: f64,
    pub(super) best: f64,
    pub trials: u64,
}

impl ShareEstimate {
    /// Returns the estimate of a share of the trials of a line, or of a mean of shares over them.
    pub(super) fn of(metric: Metric, line: &Json) -> Option<Self> {
        let trials = line[ResultKind::of(line).key]["trials"].as_u64()?;
        let started = trials.saturating_sub(line["reach"]["never_started"].as_u64().unwrap_or_default()).max(1);
        let value = metric.of(line)?;
        let [low, high] = if metric.is_share_of_trials {
            wilson(value, started as f64)
        } else {
            // Trials that all agree have no spread, but still tell only so much about rare cases among their nodes.
            let [low, high] = wilson(value, started as f64 * line["axes"]["nodes"].as_f64().unwrap_or(1.0));
            let factor = student((started as usize - 1).clamp(1, MAX_FREEDOM), 0.01) / Z95;
            let margin = metric.half_interval(line).map_or(1.0, |half| half * factor);
            [low.min(value - margin).max(0.0), high.max(value + margin).min(1.0)]
        };
        let [worst, best] = if metric.more_is_better { [low, high] } else { [high, low] };
        Some(Self { value, worst, best, trials })
    }

    /// Returns the trials to try next, if the interval contains a `limit`.
    pub(super) fn trials_to_decide(&self, limit: f64) -> usize {
        let is_met = (limit - self.value) * (self.worst - self.value) > 0.0;
        let excess = (if is_met { self.worst } else { self.best } - self.value) / (limit - self.value);
        // The interval shrinks with the root of the trials, and in proportion to them while no case has occurred.
        let factor = if self.value > 0.0 && self.value < 1.0 { 1.5 * excess * excess } else { 2.0 * excess };
        (self.trials as f64 * if factor < MAX_GROWTH { factor.max(2.0) } else { MAX_GROWTH }) as usize
    }
}

/// Returns the score interval of a share of so many independent cases (Wilson, JASA 22, 1927).
fn wilson(share: f64, cases: f64) -> [f64; 2] {
    let weight = Z99 * Z99 / cases;
    let half = (weight * share * (1.0 - share) + weight * weight / 4.0).sqrt();
    [-half, half].map(|half| ((share + weight / 2.0 + half) / (1.0 + weight)).clamp(0.0, 1.0))
}

const Z95: f64 = 1.959_964;
const Z99: f64 = 2.575_829;
/// Degrees of freedom beyond which Student's t no longer changes.
const MAX_FREEDOM: usize = 500;
const MAX_GROWTH: f64 = 8.0;

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_share_just_below_its_limit_is_rarely_called_met_however_often_one_looks() {
        let (metric, limit) = (Metric::known("reached-all"), 0.95);
        let mut prng = Prng::new(1);
        let mut is_called_met = |truth: f64| {
            let (mut trials, mut complete, mut wanted) = (0, 0, 10);
            while wanted < 10_000 {
                complete += (trials..wanted).filter(|_| prng.unit() < truth).count();
                trials = wanted;
                let line =
                    json!({"epidemic": {"trials": trials}, "reach": {"complete": complete as f64 / trials as f64}});
                let estimate = ShareEstimate::of(metric, &line).expect("a share");
                if estimate.worst >= limit || estimate.best < limit {
                    return estimate.worst >= limit;
                }
                wanted = estimate.trials_to_decide(limit);
            }
            false
        };
        assert!((0..400).filter(|_| is_called_met(0.9499)).count() <= 20);
        assert!((0..100).all(|_| is_called_met(0.99)));
    }
}
