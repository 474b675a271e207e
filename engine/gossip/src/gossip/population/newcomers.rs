//! Figures of newcomers, apart from those of the nodes that were there from the start.

use quorumbench_harness::results::Spread;

use super::trial::EpidemicTrial;
use crate::gossip::results::Newcomers;
use crate::gossip::settings::Gossip;

/// Figures of one update, named as in [`Newcomers`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrivals {
    coverage: f64,
    wait: Option<f64>,
    others_residue: f64,
    others_rounds_mean: Option<f64>,
}

impl Arrivals {
    /// Returns `None` without newcomers.
    pub(super) fn of(trial: &EpidemicTrial, nodes: usize, gossip: &Gossip) -> Option<Self> {
        if gossip.newcomers == 0 {
            return None;
        }
        let told = trial.newcomer_arrivals.len() as u64;
        let others = trial.reached() - told;
        let their_parts: u64 = trial.newcomer_arrivals.iter().map(|&part| part as u64 + 1).sum();
        let all_parts: u64 = (1..).zip(&trial.arrivals).map(|(part, arrived)| part * arrived).sum();
        Some(Self {
            coverage: told as f64 / gossip.newcomers as f64,
            wait: mean_round(trial, their_parts, told).map(|round| round - gossip.newcomers_after as f64),
            others_residue: 1.0 - others as f64 / (nodes - gossip.newcomers) as f64,
            // The origin is reached without an arrival.
            others_rounds_mean: mean_round(trial, all_parts - their_parts, others - 1),
        })
    }
}

fn mean_round(trial: &EpidemicTrial, parts: u64, arrivals: u64) -> Option<f64> {
    (arrivals > 0).then(|| parts as f64 / (arrivals * trial.parts) as f64)
}

/// Combines the figures of all updates; `None` if there are none.
pub(super) fn metrics(all: &[Arrivals]) -> Option<Newcomers> {
    Some(Newcomers {
        coverage: Spread::of(all.iter().map(|each| each.coverage).collect())?,
        wait: Spread::of(all.iter().filter_map(|each| each.wait).collect()),
        others_residue: Spread::of(all.iter().map(|each| each.others_residue).collect())?,
        others_rounds_mean: Spread::of(all.iter().filter_map(|each| each.others_rounds_mean).collect()),
    })
}
