//! The shares of stale blocks, of a selfish miner, and of double spends that succeed.

use std::time::Duration;

use quorumbench_config::spec::Point;
use quorumbench_config::spec::settings::byzantine::ByzantineName;
use schemars::JsonSchema;
use serde::Serialize;

use super::super::keys::{CONFIRMATIONS, INTERVAL, first_share};

/// Predictions from the config, in virtual time and without faults; null where there is none.
#[derive(Default, Serialize, JsonSchema)]
pub(super) struct ForksTheory {
    /// `x / (1 + x)` without a Byzantine miner, where x is the mean delay between the miners of two blocks, in intervals, and at most 0.25.
    stale_blocks: Option<f64>,
    /// The mining power, or the revenue of selfish mining by Eyal and Sirer. Both need delays far below the interval.
    #[serde(rename = "liar_share")]
    byzantine_share: Option<f64>,
    /// Rosenfeld's chance of a double spend, likewise.
    double_spends: Option<f64>,
}

impl ForksTheory {
    pub(super) fn of(point: &Point) -> Self {
        if !point.is_virtual() || !point.faults().is_empty() || point.has_unsteady_links() {
            return Self::default();
        }
        let (replicas, first) = (point.cluster.replicas, first_share(point));
        let power = |miner: usize| if miner == 0 { first } else { (1.0 - first) / (replicas - 1) as f64 };
        let delay = |from: usize, to: usize| point.way(from, to).delay + point.way(from, to).jitter;
        let pairs =
            || (0..replicas).flat_map(|from| (0..replicas).map(move |to| (from, to))).filter(|(from, to)| from != to);
        let interval: Duration = point.get(&INTERVAL);
        let x: f64 =
            pairs().map(|(from, to)| power(from) * power(to) * delay(from, to).div_duration_f64(interval)).sum();
        let is_quick = x <= MAX_QUICK_DELAY;
        match point.byzantine() {
            ByzantineName::Selfish => {
                // Honest miners that see the Byzantine miner's answer to a block before the block itself.
                let misled =
                    pairs().filter(|&(from, to)| from > 0 && to > 0 && delay(from, 0) + delay(0, to) < delay(from, to));
                let gamma = misled.count() as f64 / (replicas - 1).pow(2) as f64;
                Self { byzantine_share: is_quick.then(|| selfish_share(first, gamma)), ..Self::default() }
            }
            ByzantineName::DoubleSpend => Self {
                double_spends: is_quick.then(|| double_spend(first, point.get(&CONFIRMATIONS))),
                ..Self::default()
            },
            ByzantineName::None | ByzantineName::Twins => Self {
                stale_blocks: (x <= MAX_DELAY).then_some(x / (1.0 + x)),
                byzantine_share: is_quick.then_some(first),
                double_spends: None,
            },
        }
    }
}

/// Eyal & Sirer, *Majority is not Enough*, FC 2014, equation 8.
///
/// `alpha` is the attacker's share of the mining power, and `gamma` the share of honest miners that extend its block in
/// a tie. `gamma` is 0 if all delays are equal, and (n - 2)/(n - 1) if the attacker's links have no delay.
pub(super) fn selfish_share(alpha: f64, gamma: f64) -> f64 {
    let won = alpha * (1.0 - alpha).powi(2) * (4.0 * alpha + gamma * (1.0 - 2.0 * alpha)) - alpha.powi(3);
    won / (1.0 - alpha * (1.0 + (2.0 - alpha) * alpha))
}

/// Rosenfeld, *Analysis of hashrate-based double-spending*, 2014, equation 1. It equals the regularized beta function
/// `I(4q(1 - q); z, 1/2)`, and is twice the chance that the Byzantine miner mines z blocks before the others do.
///
/// Nakamoto's paper uses an approximation, which gives 13.2 % instead of 15.6 % for q = 0.3 and z = 6. A risk below
/// 0.1 % needs 6 confirmations at q = 0.1 and 32 at q = 0.3, where Nakamoto's table has 5 and 24.
pub(super) fn double_spend(power: f64, confirmations: u32) -> f64 {
    let z = f64::from(confirmations);
    let logarithm = |others: f64| {
        libm::lgamma(z + others) - libm::lgamma(z) - libm::lgamma(others + 1.0)
            + z * libm::log(power)
            + others * libm::log(1.0 - power)
    };
    2.0 * (0..confirmations).map(|others| libm::exp(logarithm(others.into()))).sum::<f64>()
}

/// Mean delays, in intervals, up to which the share of stale blocks holds, and the formulas that ignore forks.
const MAX_DELAY: f64 = 0.25;
const MAX_QUICK_DELAY: f64 = 0.01;
