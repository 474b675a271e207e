//! Epidemics on hosts. A trial is over at the end of the cycle in which nothing more can happen.

mod broadcasters;
mod host;
mod meter;
mod progress;
#[cfg(test)]
mod tests;

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use meter::Observed;
pub(super) use meter::StreamCounts;
use progress::Nodes;
pub(super) use progress::Progress;
use quorumbench_config::spec::Point;
use quorumbench_config::text::thousands;
use quorumbench_harness::cluster::DriveError;
use quorumbench_harness::results::Real;
use quorumbench_harness::runner::parallel;
use quorumbench_protocols::{Nanos, Prng};

use super::results::{Epidemic, Theory};
use crate::gossip::conflicts::links::uses_links;
use crate::gossip::population::{Summary, Tally, TrialProgress, TrialTimes, epidemic_of};
use crate::gossip::settings::Gossip;
use crate::trials::hosts::{Costs, Handler, HostOutput, Hosted, Plan, Record, conduct};
use crate::trials::links::MAX_FRAMES;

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
    measure_with_costs(point, &Gossip::of(point), seed, interrupted, progress)
        .map(|(summary, costs)| (summary.epidemic, costs.real))
}

pub(super) fn measure_with_costs(
    point: &Point,
    gossip: &Gossip,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<(Summary, Costs), DriveError> {
    let mut tally = Tally::new(point.cluster.nodes, gossip);
    let costs = conduct::<Progress>(point, seed, gossip.trials, interrupted, &mut |index, record| {
        if let Some(record) = record {
            tally.add(index, &record.observed.trial, times(point, gossip, &record.observed));
        } else {
            progress(TrialProgress { finished: index, split: tally.split() });
        }
    })?;
    if costs.real.dropped_frames > 0 && costs.real.lost_connections == 0 {
        return Err(overflow(&format!(
            "a worker's send queue was full, and dropped {} messages",
            thousands(costs.real.dropped_frames as f64)
        )));
    }
    let mut summary = with_fitting_theory(point, tally.summary());
    summary.epidemic.last_ns = costs.real.last_ns.mean;
    Ok((summary, costs))
}

/// Runs the trials of a point over the links of `[network]` in virtual time, each on one host.
pub(super) fn in_virtual_time(
    point: &Point,
    gossip: &Gossip,
    seed: u64,
    threads: usize,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(TrialProgress),
) -> Result<Summary, DriveError> {
    let simulation = Simulation::new(point);
    let run = |mut prng: Prng, go_on: &dyn Fn() -> bool| {
        let observed = simulation.run(prng.next_u64(), go_on)?;
        Some((times(point, gossip, &observed), observed.trial))
    };
    let summary = epidemic_of(point.cluster.nodes, gossip, seed, threads, interrupted, progress, &|| run);
    let mut summary = with_fitting_theory(point, summary.ok_or_else(|| simulation.error())?);
    if gossip.style.is_eager() {
        // Hops have no fixed length.
        summary.epidemic.last_ns = summary.timed.last_ns.map_or(f64::NAN, |last| last.mean);
    }
    Ok(summary)
}

/// Runs the stream of a point, and calls `progress` every few milliseconds. Only a real transport has costs.
pub(super) fn stream(
    point: &Point,
    seed: u64,
    interrupted: &AtomicBool,
    progress: &mut dyn FnMut(),
) -> Result<(StreamCounts, Option<Costs>), DriveError> {
    let mut counts = StreamCounts::default();
    if point.is_virtual() {
        let simulation = Simulation::new(point);
        let run = |_, go_on: &dyn Fn() -> bool| simulation.run(seed, go_on);
        let has_ended =
            parallel::run(1, 1, interrupted, &mut |_| progress(), &|| run, &mut |_, observed| counts = observed.stream);
        return if has_ended { Ok((counts, None)) } else { Err(simulation.error()) };
    }
    let costs = conduct::<Progress>(point, seed, 1, interrupted, &mut |_, record| match record {
        Some(record) => counts = record.observed.stream.clone(),
        None => progress(),
    })?;
    Ok((counts, Some(costs)))
}

/// A point with all nodes on one host, whose clock jumps to the next event.
struct Simulation {
    point: Point,
    has_overflowed: AtomicBool,
}

impl Simulation {
    fn new(point: &Point) -> Self {
        let mut point = point.clone();
        point.cluster.workers = 1;
        Self { point, has_overflowed: AtomicBool::new(false) }
    }

    /// Runs one trial, or a stream. Returns `None` if the host had to drop a message, or `go_on` returns false.
    fn run(&self, seed: u64, go_on: &dyn Fn() -> bool) -> Option<Observed> {
        let go_on = &|| go_on() && !self.has_overflowed.load(Ordering::Relaxed);
        let record =
            match Progress::host(0, &self.point, &Plan { number: 1, first_cycle: Nanos(1), seed }, &|| Nanos::ZERO) {
                Nodes::Broadcast(host) => host.simulate(go_on)?,
                Nodes::Epidemic(mut host) => self.run_cycles(&mut host, go_on)?,
            };
        if record.passed.full > 0 {
            self.has_overflowed.store(true, Ordering::Relaxed);
            return None;
        }
        Some(record.observed)
    }

    fn run_cycles(&self, host: &mut host::Host<'_>, go_on: &dyn Fn() -> bool) -> Option<Record<Observed>> {
        let mut progress = Progress::new(&self.point);
        let mut output = HostOutput::default();
        while go_on() {
            let now = host.next_at();
            host.handle(&|| now, &mut Vec::new(), &mut output);
            for checkpoint in output.checkpoints.drain(..) {
                if checkpoint.record.passed.full > 0 || progress.is_over(&[&checkpoint.status]) {
                    return Some(checkpoint.record);
                }
            }
        }
        None
    }

    /// Says why a run has no result.
    fn error(&self) -> DriveError {
        if self.has_overflowed.load(Ordering::Relaxed) {
            overflow(&format!("over {} messages, or 256 MiB of digests, were under way", thousands(MAX_FRAMES as f64)))
        } else {
            DriveError::Interrupted
        }
    }
}

/// Fails a point whose messages we have dropped. Its residue would look like that of the protocol.
fn overflow(cause: &str) -> DriveError {
    let remedy = "lower cluster.nodes, gossip.fanout or the number of updates";
    DriveError::at("a limit of quorumbench was reached")(io::Error::other(format!("{cause}; {remedy}")))
}

fn times(point: &Point, gossip: &Gossip, observed: &Observed) -> TrialTimes {
    TrialTimes::recorded(point.cluster.nodes, gossip, &observed.trial, &observed.timings)
}

/// Removes the predictions over links with latency, which no published theory covers.
fn with_fitting_theory(point: &Point, mut summary: Summary) -> Summary {
    if uses_links(point) {
        summary.epidemic.theory = Theory::default();
    }
    summary
}
