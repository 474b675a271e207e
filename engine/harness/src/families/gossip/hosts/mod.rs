//! Epidemics on hosts. A trial is over at the end of the cycle in which nothing more can happen.

mod host;
mod progress;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use quorumbench_protocols::{Nanos, Prng};

use crate::cluster::DriveError;
use crate::families::gossip::population::{EpidemicTrial, Tally, TrialProgress, epidemic_of};
use crate::families::gossip::results::Reach;
use crate::results::{Epidemic, Real, Theory};
use crate::spec::Point;
use crate::trials::hosts::{Costs, Handler, HostOutput, Hosted, Plan, Record, conduct};

pub(super) use progress::Progress;

/// Runs the trials of a point that gossips on a real transport. All randomness but that of timing comes from `seed`.
///
/// `progress` receives the progress every few milliseconds, on the calling thread.
///
/// # Errors
/// [`DriveError`]; no thread, no process and no socket is left behind.
pub fn measure(
    point: &Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<(Epidemic, Real), DriveError> {
    measure_with_costs(point, seed, interrupted, progress).map(|((epidemic, _), costs)| (epidemic, costs.real))
}

pub(super) fn measure_with_costs(
    point: &Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<((Epidemic, Reach), Costs), DriveError> {
    let mut tally = Tally::new(point.cluster.nodes, &point.gossip);
    let costs = conduct::<Progress>(point, seed, point.gossip.trials, interrupted, &mut |index, record| {
        if let Some(record) = record {
            tally.add(index, &record.observed);
        } else {
            progress(TrialProgress { finished: index, split: tally.split() });
        }
    })?;
    let epidemic = tally.epidemic();
    // No published theory covers links with latency.
    let theory = if point.gossips_over_links() { Theory::default() } else { epidemic.theory };
    Ok(((Epidemic { last_ns: costs.real.last_ns.mean, theory, ..epidemic }, tally.reach()), costs))
}

/// Runs the trials of a point over the links of `[network]` in virtual time, each on one host. Also returns the frames for
/// which the links had no room; `None` if `interrupted`.
pub(super) fn in_virtual_time(
    point: &Point,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Option<((Epidemic, Reach), u64)> {
    let mut point = point.clone();
    point.cluster.replicas = 1;
    let dropped_frames = AtomicU64::new(0);
    let run = |mut prng: Prng, go_on: &dyn Fn() -> bool| {
        let record = virtual_trial(&point, prng.next_u64(), go_on)?;
        dropped_frames.fetch_add(record.passed.full, Ordering::Relaxed);
        Some(record.observed)
    };
    let (epidemic, reach) =
        epidemic_of(point.cluster.nodes, &point.gossip, seed, threads, interrupted, progress, &|| run)?;
    Some(((Epidemic { theory: Theory::default(), ..epidemic }, reach), dropped_frames.into_inner()))
}

/// Runs one trial on a clock that jumps to the next event. Returns `None` if `go_on`, called between events, returns false.
fn virtual_trial(point: &Point, seed: u64, go_on: &dyn Fn() -> bool) -> Option<Record<EpidemicTrial>> {
    let mut host = Progress::host(0, point, &Plan { number: 1, first_cycle: Nanos(1), seed }, &|| Nanos::ZERO);
    let mut progress = Progress::new(point);
    let mut output = HostOutput::default();
    while go_on() {
        let now = host.next_at();
        host.handle(&|| now, &mut Vec::new(), &mut output);
        if let Some(last) = output.checkpoints.drain(..).find(|checkpoint| progress.is_over(&[&checkpoint.status])) {
            return Some(last.record);
        }
    }
    None
}
