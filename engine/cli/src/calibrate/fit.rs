//! Fits the CPU costs to the work of replicas, by least squares on relative errors.

use quorumbench_harness::cluster::Work;

/// The keys of the costs, in the order of all arrays here.
pub(super) const NAMES: [&str; COSTS] = ["turn", "frame", "kib", "send", "slot", "command"];
const COSTS: usize = 6;

/// Nanoseconds for each unit of work.
pub(super) type Costs = [f64; COSTS];

/// The work of some replicas for each nanosecond of their CPU time. True costs predict 1.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample(pub(super) [f64; COSTS]);

impl Sample {
    /// Adds up the work and the CPU time of replicas; `None` if they served no command.
    pub(super) fn of(replicas: impl Iterator<Item = (Work, u64)>) -> Option<Self> {
        let (mut sums, mut all_ns) = ([0.0; COSTS], 0);
        for (Work { turns, frames, bytes, sends, slots, commands }, cpu_ns) in
            replicas.filter(|(work, _)| work.commands > 0)
        {
            let units =
                [turns as f64, frames as f64, bytes as f64 / 1024.0, sends as f64, slots as f64, commands as f64];
            sums = std::array::from_fn(|cost| sums[cost] + units[cost]);
            all_ns += cpu_ns;
        }
        (all_ns > 0).then(|| Self(sums.map(|sum| sum / all_ns as f64)))
    }

    /// Returns the predicted CPU time over the measured one.
    pub(super) fn ratio(&self, costs: &Costs) -> f64 {
        self.0.iter().zip(costs).map(|(units, ns)| units * ns).sum()
    }
}

/// Returns the costs, none of them negative, that predict the samples best. It tries each subset of them.
pub(super) fn fit(samples: &[Sample]) -> Costs {
    let error = |costs: &Costs| samples.iter().map(|sample| (sample.ratio(costs) - 1.0).powi(2)).sum::<f64>();
    let fits = (1..1_u32 << COSTS).map(|subset| solve(samples, subset));
    let valid = fits.filter(|costs| costs.iter().all(|ns| ns.is_finite() && *ns >= 0.0));
    valid.min_by(|a, b| error(a).total_cmp(&error(b))).unwrap_or_default()
}

/// Solves the normal equations for the costs whose bits are set in `subset`, by Gauss-Jordan elimination. The matrix is positive
/// definite, and so needs no pivoting.
fn solve(samples: &[Sample], subset: u32) -> Costs {
    let is_used = |cost: usize| subset >> cost & 1 == 1;
    let unit =
        |sample: &Sample, cost: usize| sample.0.get(cost).map_or(1.0, |&units| if is_used(cost) { units } else { 0.0 });
    let mut rows: [[f64; COSTS + 1]; COSTS] = std::array::from_fn(|row| {
        std::array::from_fn(|column| samples.iter().map(|sample| unit(sample, row) * unit(sample, column)).sum())
    });
    for pivot in (0..COSTS).filter(|&cost| is_used(cost)) {
        let divided = rows[pivot].map(|value| value / rows[pivot][pivot]);
        rows = rows.map(|row| std::array::from_fn(|column| row[column] - row[pivot] * divided[column]));
        rows[pivot] = divided;
    }
    rows.map(|row| row[COSTS])
}

#[cfg(test)]
mod tests {
    use quorumbench_protocols::Prng;

    use super::*;

    fn samples(costs: &Costs) -> Vec<Sample> {
        let mut prng = Prng::new(1);
        let sample = |_| {
            let work = Sample(std::array::from_fn(|_| 1.0 + prng.below(1000) as f64));
            Sample(work.0.map(|units| units / work.ratio(costs)))
        };
        (0..20).map(sample).collect()
    }

    #[test]
    fn exact_samples_return_their_costs() {
        for costs in [[5000.0, 150.0, 200.0, 3000.0, 900.0, 40.0], [0.0, 150.0, 0.0, 3000.0, 0.0, 0.0]] {
            let fitted = fit(&samples(&costs));
            assert!(fitted.iter().zip(costs).all(|(fitted, ns)| (fitted - ns).abs() < 0.01), "{fitted:?}");
        }
    }

    #[test]
    fn no_cost_is_negative() {
        let fitted = fit(&samples(&[5000.0, -5.0, 200.0, 3000.0, 900.0, 40.0]));
        assert!(fitted[1] == 0.0 && (fitted[0] - 5000.0).abs() < 50.0, "{fitted:?}");
    }
}
