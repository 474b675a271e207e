//! The stretches of measured curves in which a top, or the highest rate within an SLO, may still lie.

use quorumbench_harness::results::StoredRun;
use quorumbench_harness::spec::curve_id;

use super::curves::Step;
use super::limits::Limits;
use super::points::{BadLine, Group, groups};

/// The stretch between the highest rate of a curve that passed, and the next that was measured.
#[derive(Debug)]
pub(crate) struct Gap {
    /// The [identity](curve_id) of the curve.
    pub(crate) curve: String,
    pub(crate) low: f64,
    /// `None` if the highest rate held, although the scout saw it fail.
    pub(crate) high: Option<f64>,
}

pub(crate) fn gaps(run: &StoredRun, limits: Option<&Limits>) -> Result<Vec<Gap>, BadLine> {
    let mut gaps = Vec::new();
    for curve in groups(std::slice::from_ref(run))?.iter().flat_map(Group::curves) {
        let gap = |passed: &Step<'_>| {
            let high = curve.steps.iter().map(|step| step.rate).find(|&rate| rate > passed.rate);
            let gap = Gap { curve: curve_id(&passed.point().results[0].axes), low: passed.rate, high };
            (high.is_some() || passed.point().scouted_end.is_some()).then_some(gap)
        };
        let within = limits.and_then(|limits| limits.highest_within(&curve));
        gaps.extend(curve.top().into_iter().chain(within).filter_map(gap));
    }
    Ok(gaps)
}
