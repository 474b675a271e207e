//! The rates that measured curves lack: where a max throughput or the highest rate within an SLO may still lie, and one that overloads.

use quorumbench_config::spec::curve_id;
use quorumbench_harness::results::StoredRun;

use super::curves::Step;
use super::limits::Limits;
use super::points::{BadLine, Group, groups};

/// A rate that a curve lacks.
#[derive(Debug)]
pub struct Gap {
    /// The [identity](curve_id) of the curve.
    pub curve: String,
    pub wanted: Wanted,
}

#[derive(Clone, Copy, Debug)]
pub enum Wanted {
    /// A rate between the highest that passed, and the next that was measured. There is no next if the highest was sustained,
    /// although the search saw it fail.
    Between(f64, Option<f64>),
    /// About this rate.
    Near(f64),
}

pub fn gaps(run: &StoredRun, limits: Option<&Limits>) -> Result<Vec<Gap>, BadLine> {
    let mut gaps = Vec::new();
    for curve in groups(std::slice::from_ref(run))?.iter().flat_map(Group::curves) {
        let gap = |passed: &Step<'_>| {
            let high = curve.steps.iter().map(|step| step.rate).find(|&rate| rate > passed.rate);
            let gap =
                Gap { curve: curve_id(&passed.point().results[0].axes), wanted: Wanted::Between(passed.rate, high) };
            (high.is_some() || passed.point().search_end.is_some()).then_some(gap)
        };
        let within = limits.and_then(|limits| limits.highest_within(&curve));
        gaps.extend(curve.highest_sustained().into_iter().chain(within).filter_map(gap));
        let near = |rate| Gap { curve: curve_id(&curve.lightest().results[0].axes), wanted: Wanted::Near(rate) };
        gaps.extend(curve.lacking_rates().into_iter().chain(curve.lacking_overload).map(near));
    }
    Ok(gaps)
}
